package child

import (
	"os"
	"syscall"
)

// A process prints into a pipe. A goroutine empties the pipe, so that the process never waits. Log.Text empties the pipe, too: otherwise a test
// could have a server's reply while the line that the server has logged before the reply is still in the pipe.

// pipeBytes is what a pipe holds at the most, with the usual size of a memory page.
const pipeBytes = 64 << 10

// openPipe returns the end of a new pipe that a process writes to, and a channel that is closed when all processes have closed this end
// and the log has everything.
func (l *Log) openPipe() (*os.File, <-chan struct{}, error) {
	r, w, err := os.Pipe() // reads of r never wait
	if err != nil {
		return nil, nil, err
	}
	raw, _ := r.SyscallConn() // fails only for a nil file
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pipes == nil {
		l.pipes, l.buffer = map[syscall.RawConn]struct{}{}, make([]byte, pipeBytes)
	}
	l.pipes[raw] = struct{}{}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = raw.Read(l.readAll) // fails only if r is closed
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.pipes, raw)
		_ = r.Close() // nothing was written to r
	}()
	return w, ended, nil
}

// readAll reads until a pipe is empty, and reports whether the pipe has ended.
func (l *Log) readAll(fd uintptr) (ended bool) {
	for {
		l.mu.Lock()
		n, err := l.readOnce(fd)
		l.mu.Unlock()
		if n <= 0 {
			return err != syscall.EAGAIN
		}
	}
}

// catchUp adds what the pipes hold now to the log. l.mu is held.
func (l *Log) catchUp() {
	for raw := range l.pipes {
		_ = raw.Control(func(fd uintptr) { // a pipe in l.pipes is open
			for n := pipeBytes; n == pipeBytes; {
				n, _ = l.readOnce(fd) // the goroutine of the pipe sees the same error
			}
		})
	}
}

// readOnce reads from a pipe without waiting, and adds the bytes to the log. l.mu is held.
func (l *Log) readOnce(fd uintptr) (int, error) {
	n, err := syscall.Read(int(fd), l.buffer)
	if n > 0 {
		l.add(l.buffer[:n])
	}
	return n, err
}
