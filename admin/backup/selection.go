package backup

import (
	"slices"
	"strings"

	"kvorum/base/glob"
	"kvorum/base/slot"
	"kvorum/data/rdb"
)

// Selection says which keys are restored: those that pass each field that is not nil. The zero value is a full restore, which needs
// an empty target and includes the function libraries.
type Selection struct {
	Patterns  []string // a key must match one of them
	Databases []int
	Slots     *slot.Set
}

// Partial reports whether any field is set, even if all keys pass it.
func (s *Selection) Partial() bool { return s.Patterns != nil || s.Databases != nil || s.Slots != nil }

func (s *Selection) selects(it *rdb.Item) bool {
	if s.Databases != nil && !slices.Contains(s.Databases, it.DB) {
		return false
	}
	if s.Slots != nil && !s.Slots.Has(slot.Of(it.Key)) {
		return false
	}
	return s.Patterns == nil || slices.ContainsFunc(s.Patterns, func(p string) bool { return glob.Match([]byte(p), it.Key) })
}

// mayBeIn reports whether a selected key can be in one of some slots. A pattern without wildcards is a key, so its slot is known.
func (s *Selection) mayBeIn(slots slot.Set) bool {
	if s.Slots != nil {
		for i := range slots {
			slots[i] &= s.Slots[i]
		}
	}
	mayMatch := func(p string) bool { return strings.ContainsAny(p, `*?[\`) || slots.Has(slot.Of([]byte(p))) }
	return slots.Len() > 0 && (s.Patterns == nil || slices.ContainsFunc(s.Patterns, mayMatch))
}

// needs reports whether a shard can have selected keys. Other shards are not read, so their damage does not matter.
func (s *Selection) needs(sh shard) bool {
	return s.mayBeIn(sh.Slots.set()) || s.mayBeIn(sh.Imports.set())
}
