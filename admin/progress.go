package admin

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"kvorum/admin/bar"
)

// progress shows how far transfers are. On a terminal there is one line with a bar. Elsewhere the texts of
// transfers come one after the other, in the order of the plan, even if the work is done at the same time.
type progress struct {
	out   io.Writer
	bar   *bar.Bar     // nil if the output is no terminal
	total int          // slots
	slots atomic.Int64 // slots that have moved
	keys  atomic.Int64 // keys that have moved

	mu      sync.Mutex
	texts   []strings.Builder // text of each transfer that waits for those before it
	closed  []bool
	current int // transfer whose text is written at once
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func (s *session) newProgress(transfers, slots int) *progress {
	p := &progress{out: s.Out, total: slots, texts: make([]strings.Builder, transfers), closed: make([]bool, transfers)}
	if isTerminal(s.Out) {
		p.bar = bar.Start(s.Out, p.line)
	}
	return p
}

// line returns the line for a terminal of 80 columns.
func (p *progress) line(took time.Duration) string {
	slots, keys := p.slots.Load(), p.keys.Load()
	words := fmt.Sprintf("%d/%d slots, %d keys", slots, p.total, keys)
	return bar.Text(float64(slots)/float64(max(p.total, 1)), words, keys, "keys", took)
}

func (p *progress) moved(keys int) {
	p.slots.Add(1)
	p.keys.Add(int64(keys))
}

// print adds text to what a transfer says.
func (p *progress) print(transfer int, text string) {
	if p.bar != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if transfer != p.current {
		p.texts[transfer].WriteString(text)
		return
	}
	_, _ = io.WriteString(p.out, text) // nobody could be told of the error
}

// note adds a message to what a transfer says. On a terminal the bar goes on below the message.
func (p *progress) note(transfer int, text string) {
	if p.bar != nil {
		p.bar.Note(text)
		return
	}
	p.print(transfer, text)
}

// close says that a transfer has no more text.
func (p *progress) close(transfer int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed[transfer] = true
	for p.bar == nil && p.current < len(p.closed) && p.closed[p.current] {
		p.current++
		if p.current < len(p.texts) {
			_, _ = io.WriteString(p.out, p.texts[p.current].String())
			p.texts[p.current].Reset()
		}
	}
}

// end draws the bar for the last time. Further calls do nothing.
func (p *progress) end() {
	if p.bar != nil {
		p.bar.End()
	}
}
