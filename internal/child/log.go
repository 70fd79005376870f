package child

import (
	"bytes"
	"strings"
	"sync"
	"syscall"
)

// Log keeps the beginning and the end of what a process prints: the message of a panic comes
// before the many stacks. The zero value is empty and ready to use.
type Log struct {
	mu   sync.Mutex
	head bytes.Buffer
	last []byte

	pipes  map[syscall.RawConn]struct{} // the pipes that processes print into
	buffer []byte                       // space for one read from a pipe
}

const (
	logPart  = 256 << 10 // bytes kept of the beginning and also of the end
	tailSize = 6000      // bytes that Tail returns at the most
)

// Write implements io.Writer.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(p)
	return len(p), nil
}

// add appends to the log. l.mu is held.
func (l *Log) add(p []byte) {
	if free := logPart - l.head.Len(); free > 0 {
		take := min(free, len(p))
		l.head.Write(p[:take])
		p = p[take:]
	}
	l.last = append(l.last, p...)
	if len(l.last) > 2*logPart {
		l.last = append(l.last[:0], l.last[len(l.last)-logPart:]...)
	}
}

// Text returns all that is kept. The text includes everything that the processes of Start have printed before the call.
func (l *Log) Text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp()
	return l.head.String() + string(l.last)
}

// Tail returns the end, or a panic from its message on.
func (l *Log) Tail() string {
	text := l.Text()
	if i := strings.Index(text, "panic"); i >= 0 {
		return text[i:min(len(text), i+tailSize)]
	}
	return text[max(0, len(text)-tailSize):]
}
