package edit

import (
	"bufio"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Input reads a file, mostly a terminal, and can wait for more of it without reading.
type Input struct {
	*bufio.Reader
	file  *os.File
	watch *inputWatch // nil if nobody waits
}

// NewInput returns the input of a file.
func NewInput(f *os.File) *Input { return &Input{Reader: bufio.NewReader(f), file: f} }

// Ready returns a channel that is closed when there is input, or when its end has been reached.
func (in *Input) Ready() <-chan struct{} {
	if in.Buffered() > 0 {
		now := make(chan struct{})
		close(now)
		return now
	}
	if in.watch == nil {
		in.watch = watchInput(in.file)
	}
	return in.watch.arrived
}

// Rest ends the waiting of Ready.
func (in *Input) Rest() {
	if in.watch != nil {
		in.watch.stop()
		in.watch = nil
	}
}

// inputWatch waits for input of a file without reading it, and can be ended at any time.
type inputWatch struct {
	arrived chan struct{} // closed when there is input
	ended   chan struct{} // closed when nobody waits any more
	cancel  *os.File      // the waiting ends when this end of a pipe is closed
}

// watchInput waits for input of f. If f cannot be watched, its input counts as arrived: the next read
// waits for it.
func watchInput(f *os.File) *inputWatch {
	w := &inputWatch{arrived: make(chan struct{}), ended: make(chan struct{})}
	cancelled, cancel, err := os.Pipe()
	if err != nil {
		close(w.arrived)
		close(w.ended)
		return w
	}
	w.cancel = cancel
	go func() {
		defer close(w.ended)
		defer cancelled.Close()
		if awaitInput(int(f.Fd()), int(cancelled.Fd())) {
			close(w.arrived)
		}
	}()
	return w
}

// stop ends the waiting.
func (w *inputWatch) stop() {
	if w.cancel != nil {
		_ = w.cancel.Close() // nothing was written
	}
	<-w.ended
}

// awaitInput waits until one of two descriptors has input or has reached its end. It reports whether
// that is only the first one.
func awaitInput(fd, cancelled int) bool {
	for {
		var set unix.FdSet // not poll: on macOS it does not know terminals
		set.Set(fd)
		set.Set(cancelled)
		_, err := unix.Select(max(fd, cancelled)+1, &set, nil, nil, nil)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		return err != nil || !set.IsSet(cancelled)
	}
}
