package proxy

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"time"

	"kvorum/base/ascii"
	"kvorum/base/slot"
)

// commandCounts counts requests that stand in the way of a migration.
type commandCounts struct {
	mu     sync.Mutex
	since  time.Time
	counts map[string]int64 // by the names of commands
}

// begin starts to count, unless this has happened.
func (c *commandCounts) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.since, c.counts = time.Now(), map[string]int64{}
	}
}

// reset forgets what has been counted.
func (c *commandCounts) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.counts)
}

// report returns the counts, and for how long requests have been counted.
func (c *commandCounts) report() (map[string]int64, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts), time.Since(c.since)
}

// noteSlots counts a request under a name if the pool is going to move, and the request has a key outside of the slot of first.
func (s *session) noteSlots(name string, r *rule, args [][]byte, first []byte) {
	if l := s.layout; l.options.Move == nil || l.options.Kind == Cluster {
		return
	}
	number, crossSlot := slot.Of(first), sortsByOtherKeys(r, args)
	for _, key := range s.loop.keysOf(r, args) {
		crossSlot = crossSlot || slot.Of(key) != number
	}
	if !crossSlot {
		return
	}
	if name == "" {
		name = nameOf(r.spec)
	}
	s.loopPool.pool.refused.count(name)
}

// sortsByOtherKeys reports whether a request is a SORT that a cluster refuses: one with a pattern, or even with GET #.
func sortsByOtherKeys(r *rule, args [][]byte) bool {
	if r.spec.Name != "sort" && r.spec.Name != "sort_ro" || len(args) < 4 {
		return false
	}
	return patternOption(args) != "" || slices.ContainsFunc(args[2:len(args)-1], func(word []byte) bool { return ascii.EqualFold(word, "get") })
}

// noteWatched counts a key of a further WATCH, or of the transaction, that is in another slot than the client's first watched key.
func (s *session) noteWatched(key []byte) {
	if slot.Of(key) != slot.Of(s.watch.key) {
		s.noteRefused("WATCH")
	}
}

// noteRefused counts a request under a name if the pool is going to move.
func (s *session) noteRefused(name string) {
	if s.loopPool.layout.options.awaitsMove() {
		s.loopPool.pool.refused.count(name)
	}
}

// count counts a request under a name.
func (c *commandCounts) count(name string) {
	c.begin()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[name]++
}

// noteSplitTag counts a request whose keys have the same hash tag for a cluster, but not the same old server. It works on both sides,
// yet keeps all its keys on the first key's old server, where no migration looks for them and no rollback puts them.
func (s *session) noteSplitTag(r *rule, args [][]byte, first []byte) {
	places := s.layout.oldPlaces
	if places == nil {
		return
	}
	for _, key := range s.loop.keysOf(r, args) {
		if bytes.Equal(slot.Tag(key), slot.Tag(first)) && places.Find(key) != places.Find(first) {
			s.loopPool.pool.splitTags.count(nameOf(r.spec))
			return
		}
	}
}
