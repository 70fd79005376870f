package logx

import (
	"bytes"
	"os"
	"sync"
	"time"
)

const (
	// fileMode is the permissions of a new log file before the umask, as with C's fopen.
	fileMode = 0o666
	// fileWait is how long a caller waits for its line to be written.
	fileWait = time.Second
	// queuedMax is how many lines wait for a stalled disk. Later ones are lost.
	queuedMax = 10_000
)

// fileQueue writes lines to the log file on another goroutine. Normally the caller waits for its line. Once a line has taken fileWait,
// nobody waits until the queue is empty again: a server whose disk hangs must still be able to fail over.
type fileQueue struct {
	mu    sync.Mutex
	lines []queuedLine // the first one is being written
}

type queuedLine struct {
	path string
	text []byte
}

// write is called by one goroutine at a time.
func (q *fileQueue) write(path string, text []byte) {
	q.mu.Lock()
	stalled := len(q.lines) > 0
	if len(q.lines) < queuedMax {
		q.lines = append(q.lines, queuedLine{path, bytes.Clone(text)})
	}
	q.mu.Unlock()
	if stalled {
		return
	}

	done := make(chan struct{})
	go q.drain(done)
	select {
	case <-done:
	case <-time.After(fileWait):
	}
}

func (q *fileQueue) drain(done chan<- struct{}) {
	defer close(done)
	q.mu.Lock()
	defer q.mu.Unlock()
	for ; len(q.lines) > 0; q.lines = q.lines[1:] {
		line := q.lines[0]
		q.mu.Unlock()
		line.write()
		q.mu.Lock()
	}
	q.lines = nil
}

func (l queuedLine) write() {
	f, err := open(l.path)
	if err != nil {
		return
	}
	_, _ = f.Write(l.text) // a failure cannot be reported anywhere
	_ = f.Close()          // likewise
}

func open(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, fileMode)
}
