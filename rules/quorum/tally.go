package quorum

import (
	"math"
	"slices"
)

// A master numbers its changes; replies wait for such a number, their position. Members confirm bytes of the stream. A Tally
// connects the two with marks, which are made before bytes are sent:
//
//	stream     ──────────────┬──────────────┬─────────────►
//	marks          position 7, time 100     position 9, time 103
//	members            B has ▲                    C has ▲          k = 1: position 9 is committed, and the lease counts from 103
//
// A member that confirms a byte grants a lease from then on. That is after the byte was first sent, so after the time of its mark.

// marksMax bounds the marks that wait for members. Further ones are merged into the last.
const marksMax = 4096

// mark says that all changes up to a position are in the stream before end, and that the bytes behind the end of the mark before
// were not sent before a time.
type mark struct {
	position uint64
	end      int64
	at       int64
}

// memberTally is what a master has heard from one member.
type memberTally struct {
	acknowledged int64
	received     int64 // offset up to which its reports have counted as progress (progress.go)
	reported     int64 // offset of its last report, which goes back on a new link
	restarts     int   // how often that has gone back since the member last got further
	advancedAt   int64 // time of its last progress
	executingAt  int64 // time at which it has last reported that it is executing
}

// Tally counts what the members have of the stream of one term. It belongs to one goroutine at a time.
type Tally struct {
	rule    Rule
	members map[string]*memberTally
	marks   []mark // marks that are not committed yet, the oldest first
	last    mark   // newest mark
	own     int64  // nothing behind this offset is committed, because the master's own disk lacks it
	sorts   []int64

	ownAdvancedAt int64 // time at which own has last grown

	Committed    uint64 // changes up to this position are committed
	CommittedEnd int64  // the stream is committed up to this offset; -1: not even what the master has inherited
	LeaseFrom    int64  // time from which the lease counts; NoLease: there is none
}

// NoLease is the beginning of a lease that was never granted.
const NoLease = math.MinInt64 / 2

// NewTally returns the Tally of a term. Up to position the master has inherited its changes. Times may have any unit.
func NewTally(r Rule, now int64, position uint64, end int64) *Tally {
	t := &Tally{rule: r, members: make(map[string]*memberTally), own: math.MaxInt64, CommittedEnd: -1, LeaseFrom: NoLease}
	t.last = mark{position, end, now}
	t.marks = append(t.marks, t.last)
	return t
}

// SetLists changes whose data count. A lease of the old lists ends.
func (t *Tally) SetLists(lists []List) {
	t.rule.Lists, t.LeaseFrom = lists, NoLease
	t.count()
}

// SetOwn says up to which offset the master's own disk has the stream, if that counts. After a power failure the AOF of the master
// is taken for the newest one, so it must have all that was shown.
func (t *Tally) SetOwn(now, offset int64) {
	if offset > t.own {
		t.ownAdvancedAt = now
	}
	t.own = offset
	t.count()
}

// Epoch returns the number of the term's epoch.
func (t *Tally) Epoch() uint64 { return t.rule.Term.Epoch.Number }

// Marked returns the offset up to which Mark has been called.
func (t *Tally) Marked() int64 { return t.last.end }

// Mark says that all changes up to a position are in the stream before an offset. It must be called before bytes behind Marked
// are sent to anybody.
func (t *Tally) Mark(now int64, position uint64, end int64) {
	n := len(t.marks)
	switch {
	case end > t.last.end && n < marksMax:
		t.last = mark{max(position, t.last.position), end, now}
		t.marks = append(t.marks, t.last)
	case n > 0:
		t.last.position, t.last.end = max(position, t.last.position), max(end, t.last.end)
		t.marks[n-1] = t.last
	default: // changes that have added nothing to the stream
		t.last.position = max(position, t.last.position)
		t.Committed = t.last.position
	}
}

// Have notes that a server has the stream up to an offset.
func (t *Tally) Have(now int64, id []byte, offset int64) {
	offset = min(offset, t.last.end)
	switch m := t.members[string(id)]; {
	case m == nil && len(t.members) < marksMax:
		t.members[string(id)] = &memberTally{acknowledged: offset, received: offset}
	case m == nil || offset <= m.acknowledged:
		return
	default:
		m.acknowledged, m.received, m.advancedAt, m.restarts = offset, max(m.received, offset), now, 0
	}
	t.count()
}

// Had returns how much of the stream a server has confirmed, -1 if it has not.
func (t *Tally) Had(id string) int64 {
	if m := t.members[id]; m != nil {
		return m.acknowledged
	}
	return -1
}

// Oldest returns the time of the oldest mark that is not committed. ok is false if all are.
func (t *Tally) Oldest() (at int64, ok bool) {
	if len(t.marks) == 0 {
		return 0, false
	}
	return t.marks[0].at, true
}

// count takes the marks away that enough members of each list have passed (Q1).
func (t *Tally) count() {
	end := t.last.end
	for i := range t.rule.Lists {
		l := &t.rule.Lists[i]
		if l.K >= len(l.IDs) {
			return
		}
		t.sorts = t.sorts[:0]
		for _, id := range l.IDs {
			if id == t.rule.Self {
				t.sorts = append(t.sorts, math.MaxInt64)
			} else {
				t.sorts = append(t.sorts, t.Had(id))
			}
		}
		slices.Sort(t.sorts)
		end = min(end, t.sorts[len(t.sorts)-1-l.K])
	}
	committedEnd := min(end, t.own)
	if committedEnd < t.rule.Term.Start {
		return // an inherited write that enough members have can still lose against another one (Q4)
	}
	t.CommittedEnd = max(t.CommittedEnd, committedEnd)
	n := 0
	for i := 0; i < len(t.marks) && t.marks[i].end <= end; i++ {
		t.LeaseFrom = t.marks[i].at // the members grant the lease, however slow the master's disk is
		if t.marks[i].end <= committedEnd {
			t.Committed, n = t.marks[i].position, i+1
		}
	}
	t.marks = slices.Delete(t.marks, 0, n)
}
