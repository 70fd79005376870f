package keycmd

import (
	"bytes"

	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
)

var clusterscanSpec = &command.Spec{
	Name: "clusterscan", Since: "9.1.0", Group: "cluster",
	Complexity: "O(N) where N is the number of elements returned.",
	Summary:    "Iterates with a cursor over the keys of a cluster, one batch per call; the cursor leads to the next node.",
	Arity:      -2, Flags: command.ReadOnly, Categories: command.CatKeyspace,
	Tips: []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
	Keys: []command.KeySpec{{Flags: command.NotKey, Index: 1, Step: 1}}, // a cursor has the slot of a key
	Args: []command.Arg{
		{Name: "cursor", Type: "string"},
		{Name: "match-pattern", Type: "pattern", Token: "MATCH", Optional: true},
		{Name: "count", Type: "integer", Token: "COUNT", Optional: true},
		{Name: "type", Type: "string", Token: "TYPE", Optional: true},
		{Name: "slot", Type: "integer", Token: "SLOT", Optional: true},
	},
	Mode: command.LocksItself, Handler: clusterscan,
}

// noSlot stands for any slot.
const noSlot = -1

// slotRange is the part of a cluster's slots that one call of CLUSTERSCAN walks over.
//
// Its cursors read fingerprint-{tag}-number. The tag has the slot in which the walk goes on, so clients
// send the next call to the node that serves this slot. The number is a cursor of that node, which knows
// it by the fingerprint; on another node the walk begins anew in the slot.
type slotRange struct {
	chosen int  // slot of the option SLOT, or noSlot
	last   int  // slot with which the call ends
	goesOn bool // behind the last slot the walk goes on with the next one

	fingerprint [fingerprintSize]byte
}

const fingerprintSize = 6

// fingerprint returns six characters that differ from server to server, and from start to start.
func fingerprint(c *command.Ctx) (f [fingerprintSize]byte) {
	sum := uint32(c.KS.Hash([]byte("clusterscan"))) | 1
	for i := range f {
		f[i] = '0' + byte(sum&63)
		sum >>= 6
	}
	return f
}

// choose reads the slot in argument i; ok is false after the error reply.
func (r *slotRange) choose(c *command.Ctx, i int) (ok bool) {
	if r.chosen != noSlot {
		c.Err("-ERR SLOT option can only be specified once")
		return false
	}
	n, ok := num.ParseInt64(c.Args[i])
	if !ok || n < 0 || n >= slot.Count {
		c.Err(command.ErrBadSlot)
		return false
	}
	r.chosen = int(n)
	return true
}

func clusterscan(c *command.Ctx) {
	if !c.InCluster() {
		c.Err(command.ErrNoCluster)
		return
	}
	r := slotRange{chosen: noSlot, fingerprint: fingerprint(c)}
	s := scanner{db: c.DB, now: c.Now, count: scanCount, slots: &r}
	if !s.parse(c) {
		return
	}
	only := onlySlot(c.KS, s.pattern)
	s.only = only
	disjoint := r.chosen != noSlot && only != noSlot && r.chosen != only // no key is in both slots
	if string(c.Args[1]) == "0" {
		r.replyStart(c, max(r.chosen, only, 0), disjoint)
		return
	}
	at, ok := s.parseCursor(c.Args[1])
	switch {
	case !ok:
		c.Err("-ERR Invalid cursor")
	case r.chosen != noSlot && at != r.chosen:
		c.Err("-ERR Cursor slot mismatch with SLOT argument")
	case only != noSlot && at != only:
		r.replyStart(c, only, disjoint || only < at)
	default:
		r.last = at
		if r.chosen == noSlot && only == noSlot {
			r.extend(c)
		}
		s.run(c)
	}
}

// replyStart replies no keys and the cursor with which a slot begins, or the end of the walk.
func (r *slotRange) replyStart(c *command.Ctx, at int, end bool) {
	c.W.Array(2)
	if end {
		c.W.BulkString("0")
	} else {
		c.W.Bulk(appendStart(nil, at))
	}
	c.W.Array(0)
}

func appendStart(dst []byte, at int) []byte {
	return append(append(append(dst, "0-{"...), slot.TagOf(at)...), "}-0"...)
}

// parseCursor reads a cursor, and returns the slot in which the walk goes on.
func (s *scanner) parseCursor(text []byte) (at int, ok bool) {
	by, rest, ok := bytes.Cut(text, []byte("-"))
	tag, number, both := bytes.Cut(rest, []byte("-"))
	if !ok || !both {
		return 0, false
	}
	at = slot.Of(tag)
	if s.cursor, ok = num.ParseCursor(number); !ok || len(number) == 0 {
		return 0, false
	}
	if !bytes.Equal(by, s.slots.fingerprint[:]) || int(s.cursor%slot.Count) != at {
		s.cursor = uint64(at)
	}
	return at, true
}

// extend lets the range go on up to the last of the following slots that the same node serves.
func (r *slotRange) extend(c *command.Ctx) {
	r.goesOn = true
	view := c.Host.Cluster.View()
	owner := view.Owner(r.last)
	for r.last+1 < slot.Count && view.Owner(r.last+1) == owner {
		r.last++
	}
}

// appendCursor appends the cursor for the next call. next is where the walk over the range goes on, 0 at its
// end.
func (r *slotRange) appendCursor(dst []byte, next uint64) []byte {
	switch {
	case next != 0:
		dst = append(append(dst, r.fingerprint[:]...), "-{"...)
		dst = append(append(dst, slot.TagOf(int(next%slot.Count))...), "}-"...)
		return num.AppendUint(dst, next)
	case r.goesOn && r.last+1 < slot.Count:
		return appendStart(dst, r.last+1)
	}
	return append(dst, '0')
}
