package stream

// ReadUnknown stands for the number of entries that a group has read if this number is not known.
const ReadUnknown = -1

// Counters tell the history of a stream. From them follows how many entries a group has still
// to read, unless deleted entries make this impossible.
type Counters struct {
	Length     uint64 // number of entries in the stream
	Added      uint64 // number of entries that were ever added
	First      ID     // id of the first entry, 0-0 if there is none
	Last       ID     // LastID of the stream
	MaxDeleted ID     // greatest id of an entry that was deleted by its id, 0-0 if there is none
}

// ReadUpTo returns how many entries were ever added with ids up to id, or ReadUnknown. The
// counters tell this number only for the id of the last entry, and, if no entry after the first
// was deleted by its id, for the first entry and ids before it.
func (c *Counters) ReadUpTo(id ID) int64 {
	switch {
	case c.Added == 0:
		return 0
	case c.Length == 0 && id.Compare(c.Last) <= 0, id == c.Last:
		return int64(c.Added)
	case c.Last.Less(id):
		return ReadUnknown
	case !c.MaxDeleted.IsZero() && !c.MaxDeleted.Less(c.First):
		return ReadUnknown
	case id.Less(c.First):
		return int64(c.Added - c.Length)
	case id == c.First:
		return int64(c.Added - c.Length + 1)
	}
	return ReadUnknown
}

// HolesFrom reports whether the stream may have a hole at id or after it: an entry that was
// deleted between others.
func (c *Counters) HolesFrom(id ID) bool {
	if c.Length == 0 || c.MaxDeleted.IsZero() || c.MaxDeleted.Less(c.First) {
		return false
	}
	return id.Compare(c.MaxDeleted) <= 0
}

// Lag returns how many entries were not delivered yet to a group. last is the last id that was
// delivered, read the number of entries that the group has read. ok is false if the number
// cannot be known.
func (c *Counters) Lag(last ID, read int64) (lag int64, ok bool) {
	switch {
	case c.Added == 0, c.Length == 0:
		return 0, true
	case last.Less(c.First) && c.MaxDeleted.Less(c.First): // trimmed entries will never be delivered
		return int64(c.Length), true
	}
	if read == ReadUnknown || c.HolesFrom(last) {
		read = c.ReadUpTo(last)
	}
	if read == ReadUnknown {
		return 0, false
	}
	return int64(c.Added) - read, true
}

// Advance returns the number of entries that a group has read once the entry id is delivered to
// it. last and read are the group's state before; id is the first entry after last. Entries that
// were removed before the group came to them count as read.
//
// COMPAT: entries-read: the count stays known if the entry that was delivered last is deleted.
func (c *Counters) Advance(last ID, read int64, id ID) int64 {
	if next, _ := last.Next(); read != ReadUnknown && !last.Less(c.First) && !c.HolesFrom(next) {
		return read + 1
	}
	if c.Added != 0 {
		return c.ReadUpTo(id)
	}
	return read
}
