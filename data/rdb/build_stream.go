package rdb

import (
	"encoding/binary"

	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object/stream"
)

// streamReader reads one stream.
type streamReader struct {
	*input
	s   stream.Stream
	b   *Builder
	t   byte   // RDB type
	now int64  // Unix milliseconds
	own []byte // copy of the name of the group or consumer that is being read
}

func (b *Builder) buildStream(in *input, to target, t byte) mem.Handle {
	rec := stream.New(to.arena, to.key, to.access)
	r := &streamReader{input: in, b: b, t: t, now: b.NowMs, own: b.name}
	r.s.Open(rec, &b.buf)
	r.nodes()
	r.counters()
	for groups := r.length(); groups > 0 && r.err == nil; groups-- {
		r.group()
	}
	if t >= typeStream4 {
		r.producers()
	}
	b.name = r.own
	return rec
}

func idAt(b []byte) stream.ID {
	return stream.ID{Ms: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

func (r *streamReader) idLen() (id stream.ID) {
	id.Ms = r.length()
	id.Seq = r.length()
	return id
}

func (r *streamReader) nodes() {
	var last stream.ID
	begun := false
	for n := r.length(); n > 0 && r.err == nil; n-- {
		r.b.pause()
		name := r.element()
		if r.err != nil {
			return
		}
		if len(name) != idSize {
			r.corrupt("Stream node key entry is not the size of a stream ID")
			return
		}
		base := idAt(name)
		lp := r.b.pack.widen(r.element())
		if r.err != nil {
			return
		}
		n, ok := listpack.Entries(lp)
		if !ok {
			r.corrupt("Stream listpack integrity check failed.")
			return
		}
		found, ok := stream.CheckNode(base, lp)
		switch {
		case !ok:
			r.corrupt("Stream listpack integrity check failed.")
			return
		case begun && !last.Less(base):
			r.corrupt("Listpack re-added with existing key")
			return
		}
		if lp = r.recount(lp, n, found); lp != nil && (found.Live > 0 || !begun) { // I2 of package stream
			r.s.AddNode(base, lp)
			last, begun = found.Last, true
		}
	}
	if r.err == nil && begun {
		r.s.SetLastID(last)
	}
}

// recount returns the node lp with correct counts of its entries, whatever the input says, or nil
// if the node has no entries. n is the number of elements of lp.
func (r *streamReader) recount(lp []byte, n int, found stream.NodeCheck) []byte {
	if found.CountsMatch && found.Live+found.Dead > 0 && listpack.CountRight(lp, n) {
		return lp
	}
	r.b.mend("a node had wrong counts, it has %d entries and %d deleted ones", found.Live, found.Dead)
	if found.Live+found.Dead == 0 {
		return nil
	}
	r.b.pack.b = stream.AppendRecounted(r.b.pack.b[:0], lp, found)
	listpack.SetCount(r.b.pack.b, n)
	return r.b.pack.b
}

// counters reads the counters behind the nodes. After XDEL early versions of Redis 5.0 wrote too
// high a number of entries, so the entries that were read are counted instead.
func (r *streamReader) counters() {
	stated := r.length()
	last := r.idLen()
	length := r.s.Len()
	deleted, added := stream.ID{}, length
	if r.t >= typeStream2 {
		r.idLen() // the first id, which is known from the nodes
		deleted = r.idLen()
		added = r.length()
	}
	if r.err != nil {
		return
	}
	// COMPAT: wrong-figures: Redis keeps the wrong number, and refuses it in a stream without
	// nodes.
	if stated != length {
		r.b.mend("the stream said that it has %d entries, it has %d", stated, length)
	}
	if r.s.LastID().Less(last) {
		r.s.SetLastID(last)
	}
	r.s.SetMaxDeleted(deleted)
	r.s.SetAdded(max(added, length))
}

func (r *streamReader) group() {
	r.own = append(r.own[:0], r.element()...)
	last := r.idLen()
	read := int64(stream.ReadUnknown)
	if r.t >= typeStream2 {
		read = int64(r.length())
	}
	if r.err != nil {
		return
	}
	if r.t == typeStream1 {
		counters := r.s.Counters()
		read = counters.ReadUpTo(last)
	}
	g, ok := r.s.CreateGroup(r.own, last, read)
	if !ok {
		r.corrupt("Duplicated consumer group name %q", r.own)
		return
	}
	for n := r.length(); n > 0 && r.err == nil; n-- {
		r.b.pause()
		b := r.next(idSize)
		if r.err != nil {
			return
		}
		id := idAt(b)
		time, count := int64(r.uint64()), int64(r.length())
		if r.err != nil {
			return
		}
		if _, ok := g.AddUnassigned(id, time, count); !ok {
			r.corrupt("Duplicated global PEL entry loading stream consumer group")
		}
	}
	assigned := 0
	for n := r.length(); n > 0 && r.err == nil; n-- {
		assigned += r.consumer(g)
	}
	if r.t >= typeStream5 {
		assigned += r.released(g)
	}
	if r.err == nil && assigned != g.PendingCount() {
		r.corrupt("NACK entry without consumer")
	}
}

// released reads the pending entries without a consumer, and returns how many there are.
func (r *streamReader) released(g stream.Group) (n int) {
	for left := r.length(); left > 0 && r.err == nil; left-- {
		r.b.pause()
		b := r.next(idSize)
		if r.err != nil {
			return n
		}
		p, ok := g.Pending(idAt(b))
		if !ok || !p.Unassigned() || p.Released() {
			r.corrupt("Stream NACK zone entry not found in group global PEL, or it has a consumer")
			return n
		}
		g.Release(p, p.Count())
		n++
	}
	return n
}

// consumer reads a consumer and returns how many pending entries it got.
func (r *streamReader) consumer(g stream.Group) (assigned int) {
	r.own = append(r.own[:0], r.element()...)
	seen := int64(r.uint64())
	active := seen
	if r.t >= typeStream3 {
		active = int64(r.uint64())
	}
	if r.err != nil {
		return 0
	}
	c, ok := g.CreateConsumer(r.own, r.now)
	if !ok {
		r.corrupt("Duplicate stream consumer detected")
		return 0
	}
	c.SetSeen(seen)
	c.SetActive(active)
	for n := r.length(); n > 0 && r.err == nil; n-- {
		r.b.pause()
		b := r.next(idSize)
		if r.err != nil {
			return assigned
		}
		p, ok := g.Pending(idAt(b))
		switch {
		case !ok:
			r.corrupt("Consumer entry not found in group global PEL")
		case p.Consumer() == c:
			r.corrupt("Duplicated consumer PEL entry loading a stream consumer group")
		case p.Unassigned():
			g.Assign(p, c)
			assigned++
		default: // with several consumers for one entry Redis keeps the last one, too
			r.b.mend("entry %v was pending with %q and others", p.ID(), r.own)
			g.Assign(p, c)
		}
	}
	return assigned
}
