package keyspace

import (
	"container/heap"
	"sync/atomic"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// Large values in a walk. The walk reads them in parts, since a copy of the whole would take too
// long. Whoever meets such a value first, the walk or a writer that is about to change it, cuts it
// (data/object/cut.go) and puts it into the queue of the walk. The walk reads one queued value after the
// other, before it goes on in the tables. A queued value is found by the handle of its cut: its
// record may move, be renamed, or lose its key. A record whose key is deleted or replaced belongs
// to the walks that still read it, and is freed after them.
//
// P1: a part is guarded by the lock of the shard that its key is in, or was in last. P2: a walk
// reads one queued value at a time, the smallest first: while a value waits, writers keep copies of
// what they change in it, and in this order the values wait least, all together.

// part is a value that a walk reads in parts.
type part struct {
	walk   *Walk
	shard  atomic.Int32
	db     int // number of the database at the cut
	typ    object.Type
	timed  bool // fields of it had TTLs when it was cut
	cut    mem.Handle
	left   int              // elements, nodes, claims, arrays or bytes still to read
	size   int              // estimated size of the value in bytes
	head   []byte           // what Visitor.Head returned
	follow [][]byte         // the rest of what Visitor.Head returned as follow
	begun  bool             // Visitor.Open was called
	counts bool             // the Visitor has got the counters of a stream
	urgent bool             // a command waits until the part has been read: Urge; guarded by ks.partMu
	group  bool             // the pending entries of a stream's group are being read
	value  mem.Handle       // cut of the field value that is being read; 0: none
	node   int              // how many bytes of the next node have been read
	owners []*keylessRecord // records without a key that this part still reads
}

// keylessRecord is a record without a key, which is freed when no part needs it any more.
type keylessRecord struct {
	rec  mem.Handle
	uses int // parts that still need the record
}

// cut cuts the value of a record for the walk and queues it. It returns the bytes that the Visitor
// has kept. The lock of the record's shard is held.
func (w *Walk) cut(db, shard int, rec mem.Handle) (bytes int) {
	d := object.Load(rec)
	p := &part{walk: w, db: db, typ: d.Type(), cut: object.BeginCut(rec, w.index)}
	p.timed = d.Timed() && object.NextFieldExpiry(rec) >= 0
	p.shard.Store(int32(shard))
	unit := 1
	switch p.typ.Parts() {
	case object.InPages:
		p.left = object.CutText(p.cut)
	case object.InNodes, object.InNodesAndGroups:
		p.left, unit = object.CutNodes(p.cut), nodeBytes
	case object.InPieces:
		p.left = object.CutJSON(p.cut)
	case object.InElements:
		p.left, unit = object.Items(rec), elementBytes
	case object.InArrays:
		s := object.SketchOf(rec)
		p.left, unit = s.PagedArrays(), s.Bytes()/s.PagedArrays()
	default:
		invariants.Fail("keyspace: a walk cannot count the parts of a %s", p.typ.Name())
	}
	p.size = unit * p.left
	p.head, p.follow = w.visitor.Head(db, rec, p.left)
	if p.typ.Parts() == object.InNodesAndGroups {
		p.left += object.CutClaims(p.cut)
	}
	w.ks.partMu.Lock()
	if w.ks.parts == nil {
		w.ks.parts = make(map[mem.Handle]*part)
	}
	w.ks.parts[p.cut] = p
	heap.Push(&w.parts, p)
	w.ks.partMu.Unlock()
	bytes = len(p.head)
	for _, b := range p.follow {
		bytes += len(b)
	}
	return bytes
}

// nodeBytes is about the size of a node of a list or a stream, elementBytes that of an element of
// another collection.
const (
	nodeBytes    = 4 << 10
	elementBytes = 64
)

// partHeap is a heap of parts, the smallest first.
type partHeap []*part

func (h partHeap) Len() int           { return len(h) }
func (h partHeap) Less(i, j int) bool { return h[i].size < h[j].size }
func (h partHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *partHeap) Push(p any)        { *h = append(*h, p.(*part)) }
func (h *partHeap) Pop() any {
	n := len(*h) - 1
	p := (*h)[n]
	(*h)[n] = nil
	*h = (*h)[:n]
	return p
}

// partAfter puts large values off, since the walk may still meet smaller ones in the tables: a
// value of n bytes is read once the walk has passed n/partAfter bytes of the tables.
const partAfter = 64

// nextPart returns the queued value that the walk is to read now, nil if the walk is to go on in
// the tables. The caller holds w.mu.
func (w *Walk) nextPart() *part {
	if w.reading != nil {
		return w.reading
	}
	w.ks.partMu.Lock()
	defer w.ks.partMu.Unlock()
	if len(w.parts) == 0 || w.section < len(w.sections) && w.parts[0].size/partAfter > w.stepped {
		return nil
	}
	w.reading = heap.Pop(&w.parts).(*part)
	return w.reading
}

// Urge has the walks that still read the value of a record read it before all other values, in StepUrgent at
// the latest: a command waits for that. The lock of the record's shard is held.
func (ks *Keyspace) Urge(rec mem.Handle) {
	ks.partsOf(rec, func(p *part) {
		if !p.urgent {
			p.urgent, p.size = true, 0
			heap.Init(&p.walk.parts)
			p.walk.urgent.Add(1)
		}
	})
}

// StepUrgent is Step for values that commands wait for. It ends when none is left; before the first one, the
// walk reads the rest of the value that it has begun.
func (w *Walk) StepUrgent(budget int) (bytes int) {
	if w.urgent.Load() == 0 || !w.mu.TryLock() {
		return 0
	}
	defer w.mu.Unlock()
	defer w.count()
	for bytes < budget && w.urgent.Load() > 0 {
		p := w.nextPart()
		if p == nil {
			invariants.Fail("keyspace: %d values that commands wait for are in no queue", w.urgent.Load())
		}
		bytes += w.stepPart(p, min(budget-bytes, stepBytes))
	}
	return bytes
}

// lock locks the shard of the part. Another goroutine may be moving the part to another shard.
func (p *part) lock() (shard int) {
	for {
		shard = int(p.shard.Load())
		p.walk.ks.Lock(shard)
		if int(p.shard.Load()) == shard {
			return shard
		}
		p.walk.ks.Unlock(shard)
	}
}

// stepPart reads some of a part. It returns the bytes kept, plus some for the work.
func (w *Walk) stepPart(p *part, budget int) (bytes int) {
	if !p.begun && !w.cancelled.Load() {
		w.visitor.Open(p.db, p.head)
		p.begun = true
	}
	shard := p.lock()
	r := reader{w, p, budget, 0}
	more := false
	switch parts := p.typ.Parts(); {
	case w.cancelled.Load():
		if p.value != 0 {
			object.EndCut(p.value, object.String)
			p.value = 0
		}
		more = object.DropCut(p.cut, p.typ, w.index, dropBuckets)
		r.bytes = budget
	case parts == object.InPages:
		more = r.text(p.cut)
		p.left -= r.bytes
	case parts == object.InNodes:
		more = r.nodes()
	case parts == object.InNodesAndGroups:
		more = r.nodes() || r.groups()
	case parts == object.InPieces:
		more = r.pieces()
	case parts == object.InElements:
		more = r.table()
	case parts == object.InArrays:
		more = r.arrays()
	default:
		invariants.Fail("keyspace: a walk cannot read the parts of a %s", p.typ.Name())
	}
	if !more {
		w.endPart(p)
	}
	w.ks.Unlock(shard)
	return r.bytes
}

// dropBuckets is how many buckets of a large value one step of a cancelled walk looks at.
const dropBuckets = 256

// claimsCost is how many bytes each look at a group's pending entries counts as: some hundred
// entries may have been passed over.
const claimsCost = 8 << 10

// reader reads some of a part, until the bytes kept reach the budget. Its methods report whether
// more is left to read. The lock of the part's shard is held.
type reader struct {
	w      *Walk
	p      *part
	budget int
	bytes  int
}

// gave counts one thing that the Visitor was given, and reports whether the budget allows more. kept
// tells that a writer had kept a copy of it.
func (r *reader) gave(size int, kept bool) bool {
	r.p.left--
	r.w.inTurn.bytes += int64(size)
	r.bytes += size
	if kept {
		r.w.preserved.Add(int64(size))
	}
	return r.bytes < r.budget
}

// text reads a page of a string.
func (r *reader) text(cut mem.Handle) (more bool) {
	return object.ReadText(cut, func(page []byte, kept bool) {
		n := r.w.visitor.Bytes(page)
		r.w.inTurn.bytes += int64(n)
		r.bytes += n
		if kept {
			r.w.preserved.Add(int64(n))
		}
	})
}

// arrays reads a page of an array of a probabilistic value, and after the last page what follows the array.
func (r *reader) arrays() (more bool) {
	p := r.p
	if !r.text(object.CutArray(p.cut)) {
		object.EndArray(p.cut)
		r.bytes += r.w.visitor.Bytes(p.follow[0])
		p.follow = p.follow[1:]
		p.left--
	}
	return p.left > 0
}

// pieces reads a page of the text of a JSON document, and after the last one what follows the text.
func (r *reader) pieces() (more bool) {
	give := func(part []byte) int {
		n := r.w.visitor.Bytes(part)
		r.w.inTurn.bytes += int64(n)
		r.bytes += n
		return n
	}
	more = object.ReadPieces(r.p.cut, func(part []byte, kept bool) {
		r.p.left -= len(part)
		n := give(part)
		if kept {
			r.w.preserved.Add(int64(n))
		}
	})
	if !more {
		for _, b := range r.p.follow {
			give(b)
		}
	}
	return more
}

// nodes reads nodes of a list or a stream, or a page of a long node.
func (r *reader) nodes() (more bool) {
	return object.ReadNodes(r.p.cut, func(node mem.Handle, kept bool) (done, again bool) {
		size, next := r.w.visitor.Node(r.p.typ, node, r.p.node)
		r.p.node = next
		if next > 0 {
			r.bytes += size
			return false, r.bytes < r.budget
		}
		r.bytes += stepCost
		return true, r.gave(size, kept)
	})
}

// table reads elements, or a page of an element's value.
func (r *reader) table() (more bool) {
	p := r.p
	more = true
	for n := 0; n < stepBuckets && more && r.bytes < r.budget; n++ {
		r.bytes += stepCost
		if p.value != 0 {
			if !r.text(p.value) {
				object.EndCut(p.value, object.String)
				p.value = 0
			}
			continue
		}
		more = object.ReadCut(p.cut, r.w.index, func(e, value mem.Handle, kept bool) bool {
			p.value = value
			if value != 0 {
				r.gave(r.w.visitor.Field(p.timed, e), kept)
				return false
			}
			return r.gave(r.w.visitor.Element(p.typ, p.timed, e), kept)
		})
	}
	return more
}

// groups reads what follows the nodes of a stream: its counters, each group with its pending
// entries, and perhaps its producers.
func (r *reader) groups() (more bool) {
	p := r.p
	for r.bytes < r.budget {
		switch {
		case p.group:
			r.bytes += claimsCost
			p.group = object.ReadClaims(p.cut, r.w.index, func(c object.Claim, kept bool) bool {
				return r.gave(r.w.visitor.Claim(c), kept)
			})
		case len(p.follow) == 0:
			return false
		default:
			r.bytes += r.w.visitor.Bytes(p.follow[0])
			p.follow = p.follow[1:]
			p.group, p.counts = p.counts, true
		}
	}
	return true
}

// endPart ends a part that has been read or dropped. The lock of its shard is held.
func (w *Walk) endPart(p *part) {
	if p.begun {
		if p.left != 0 && !w.cancelled.Load() {
			invariants.Fail("keyspace: %d parts of a value are missing in a walk", p.left)
		}
		w.visitor.Close()
	}
	object.EndCut(p.cut, p.typ)
	ks := w.ks
	ks.partMu.Lock()
	delete(ks.parts, p.cut)
	if p.urgent {
		w.urgent.Add(-1)
	}
	ks.partMu.Unlock()
	w.reading = nil
	for _, o := range p.owners {
		o.uses--
		if o.uses == 0 {
			object.Uncut(o.rec)
			ks.release(o.rec)
		}
	}
}

// partsOf calls fn for the parts that read the value of a record.
func (ks *Keyspace) partsOf(rec mem.Handle, fn func(*part)) {
	c := object.CutOf(rec)
	if !c.On() {
		return
	}
	ks.partMu.Lock()
	defer ks.partMu.Unlock()
	for i := range WalksMax {
		if cut := c.Of(i); cut != 0 {
			fn(ks.parts[cut])
		}
	}
}

// moveParts tells the walks that read the value of a record that the record is in another shard
// now. The locks of both shards are held.
func (ks *Keyspace) moveParts(rec mem.Handle, shard int) {
	ks.partsOf(rec, func(p *part) { p.shard.Store(int32(shard)) })
}

// leaveToWalks hands a record whose key is gone to the walks that still have to read its value, or the
// group that it holds, and reports whether there are any. They free the record. The lock of its
// shard is held.
func (ks *Keyspace) leaveToWalks(rec mem.Handle) bool {
	o := &keylessRecord{rec: rec}
	ks.partsOf(rec, func(p *part) {
		p.owners = append(p.owners, o)
		o.uses++
	})
	return o.uses > 0
}

// partBlocks calls fn for the blocks that belong to walks.
func (ks *Keyspace) partBlocks(fn func(mem.Handle)) {
	ks.partMu.Lock()
	defer ks.partMu.Unlock()
	seen := make(map[*keylessRecord]bool)
	for _, p := range ks.parts {
		object.CutBlocks(p.cut, p.typ, fn)
		if p.value != 0 {
			object.CutBlocks(p.value, object.String, fn)
		}
		for _, o := range p.owners {
			if !seen[o] {
				seen[o] = true
				object.Blocks(o.rec, fn)
			}
		}
	}
}
