package ingest

import (
	"bufio"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/admin/bar"
)

// Messages says where an import reports what it does.
type Messages struct {
	Writer          io.Writer // standard output
	Terminal        bool      // a bar shows the progress, else a line for each key
	Good, Warn, Bad func(format string, args ...any)
	OK              string // end of the line for a key, with its newline
}

// progress counts the keys of one step of an import.
type progress struct {
	total int64
	done  atomic.Int64
	bar   *bar.Bar // nil if the output is no terminal
	mu    sync.Mutex
	lines *bufio.Writer
	ok    string
}

// start begins a step with a number of keys. verb is what happens to them: "copied".
func (m *Messages) start(verb string, total int64) *progress {
	p := &progress{total: total, lines: bufio.NewWriterSize(m.Writer, batchBytes), ok: m.OK}
	if m.Terminal {
		p.bar = bar.Start(m.Writer, func(took time.Duration) string {
			done := p.done.Load()
			return bar.Text(float64(done)/float64(max(p.total, done, 1)), fmt.Sprintf("%d/%d keys %s", done, max(p.total, done), verb), done, "keys", took)
		})
	}
	return p
}

// restored shows what a master has replied to the RESTORE of a key. Replies to other requests are not shown.
func (p *progress) restored(key, to string, reply []byte) {
	if p.bar != nil || len(reply) == 0 || reply[0] == ':' {
		return
	}
	result := p.ok
	if reply[0] == '-' {
		result = string(reply[1:]) + "\n"
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range []string{"Migrating ", key, " to ", to, ": ", result} {
		_, _ = p.lines.WriteString(s) // nobody could be told of the error
	}
}

// note prints a message.
func (p *progress) note(text string) {
	if p.bar != nil {
		p.bar.Note(text)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = p.lines.WriteString(text) // nobody could be told of the error
}

// end completes the output of the step.
func (p *progress) end() {
	if p.bar != nil {
		p.bar.End()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.lines.Flush() // nobody could be told of the error
}
