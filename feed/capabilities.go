package feed

import (
	"sync/atomic"

	"kvorum/base/capability"
)

// A peer silently skips an effect for which it lacks the capability. While such a peer is linked, writers feed their results in a
// form that needs none. Effects from other times stay in the window as they are, so the peer must not get them by a partial resync.

// need is what the feed knows about one capability.
type need struct {
	lacking atomic.Int32 // linked peers without it
	used    atomic.Bool  // an effect has needed it since the last Restrict
	denied  atomic.Bool  // MayUse has returned false since the last Denied
	upTo    int64        // see Restrict; Feed.mu guards it
}

// MayUse declares that the caller's effect may need a capability, and reports whether all linked peers have it.
func (f *Feed) MayUse(c capability.Capability) bool {
	n := &f.needs[c]
	if n.lacking.Load() == 0 {
		if !n.used.Load() {
			n.used.Store(true)
		}
		if n.lacking.Load() == 0 { // read again: a link that begins meanwhile either sees the mark, or is seen here
			return true
		}
	}
	if !n.denied.Load() {
		n.denied.Store(true)
	}
	return false
}

// Denied reports whether MayUse has returned false since the last call.
func (f *Feed) Denied(c capability.Capability) bool { return f.needs[c].denied.Swap(false) }

// Restrict counts a replica or a master that lacks a capability, until Unrestrict. It returns the last offset of a PSYNC that effects
// with this need may follow, or 0.
func (f *Feed) Restrict(c capability.Capability) (upTo int64) {
	n := &f.needs[c]
	n.lacking.Add(1)
	// Such an effect may still be on its way to the feed, as that of a running script is. So the next byte counts, too.
	next := f.Offset() + 1
	f.mu.Lock()
	defer f.unlock()
	if n.used.Swap(false) {
		n.upTo = max(n.upTo, next)
	}
	return n.upTo
}

// Unrestrict ends what Restrict has begun.
func (f *Feed) Unrestrict(c capability.Capability) { f.needs[c].lacking.Add(-1) }
