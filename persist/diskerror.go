package persist

import (
	"cmp"
	"strings"
	"sync"
	"sync/atomic"
)

// Reasons to refuse write commands: something that could not be brought to the disk. If several
// reasons hold, clients are told the first one.
const (
	denySave = iota // the last save in the background failed
	denyAOF         // the AOF cannot be written, or the disk is too slow for it
	denyReasons
)

// denials holds the error text of each reason, "" if it does not hold. Any goroutine may change
// them.
type denials struct {
	mu    sync.Mutex
	texts [denyReasons]string
	since atomic.Int64 // monotonic ns since which some reason holds; 0: none does
}

// Refusal returns the error with which write commands are refused because of the disk, "" if they are not. Any goroutine.
func (s *Store) Refusal() string {
	d := &s.denials
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.TrimSuffix(strings.TrimPrefix(cmp.Or(d.texts[:]...), "-"), ".")
}

// denyWrites makes write commands fail with the error text. With "" the reason holds no more.
func (c *common) denyWrites(reason int, text string) {
	d := &c.denials
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.texts[reason] == text {
		return
	}
	d.texts[reason] = text
	for _, text := range d.texts {
		if text != "" {
			d.since.CompareAndSwap(0, c.clock.MonoNs())
			c.eng.RefuseWrites(text)
			return
		}
	}
	d.since.Store(0)
	c.eng.RefuseWrites("")
}
