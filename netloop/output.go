package netloop

import (
	"math"
	"slices"
	"weak"
)

const (
	chunkSize      = 16 << 10 // size of the chunks that collect small Sends
	tightMin       = 128      // size of the smallest chunk of addTight
	chunksKeep     = 64       // free chunks that a loop keeps
	queuesKeep     = 64       // free queues that a loop keeps
	sparesKeep     = 64       // large free buffers that a loop remembers
	giveMin        = 64 << 10 // output of at least this size is queued without a copy, if the queue may keep it
	batchMax       = 256      // most chunks in one system call
	shareMin       = 512      // shared output of at least this size is queued without a copy
	chunkEntrySize = 40       // bytes of one entry in outQueue.chunks
)

// outQueue is output of one connection that the socket has not taken, oldest first.
type outQueue struct {
	chunks   []chunk
	head     int    // index of the oldest unwritten chunk
	offset   int    // bytes of chunks[head] that are written already
	size     int    // unwritten bytes
	capacity int    // memory of the chunks in bytes; shared ones count in part (see share)
	blocks   int    // chunks that are deduplicated blocks, which capacity leaves out
	late     int    // most bytes that were held for the connection at a Release into this queue
	inPass   bool   // the queue has only messages, which wait for their turn in a pass (broadcast.go)
	drained  func() // called once when the queue is empty or its connection closed; may be nil
}

// chunk is a piece of output.
type chunk struct {
	b      []byte
	block  *block // the owner of b, if it is deduplicated (blocks.go)
	mem    int32  // bytes that the chunk adds to outQueue.capacity
	shared bool   // other queues hold the same bytes: nothing may be appended to them
	spare  bool   // a large buffer of the loop, which becomes a spare when it is written
}

// takeQueue returns an empty queue.
func (l *Loop) takeQueue() *outQueue {
	if n := len(l.queues); n > 0 {
		q := l.queues[n-1]
		l.queues = l.queues[:n-1]
		return q
	}
	return &outQueue{}
}

// putQueue takes back a queue that is not used any more.
func (l *Loop) putQueue(q *outQueue) {
	for _, c := range q.chunks[q.head:] {
		l.putChunk(c)
	}
	clear(q.chunks)
	q.chunks, q.head, q.offset, q.size, q.capacity = q.chunks[:0], 0, 0, 0, 0
	q.blocks, q.late, q.inPass = 0, 0, false
	if q.drained != nil {
		l.Post(q.drained)
		q.drained = nil
	}
	if len(l.queues) < queuesKeep && cap(q.chunks) <= batchMax {
		l.queues = append(l.queues, q)
	}
}

// takeChunk returns an empty chunk.
func (l *Loop) takeChunk() []byte {
	if n := len(l.chunks); n > 0 {
		chunk := l.chunks[n-1]
		l.chunks = l.chunks[:n-1]
		return chunk
	}
	return make([]byte, 0, chunkSize)
}

// putChunk takes a chunk back.
func (l *Loop) putChunk(c chunk) {
	if cap(c.b) == chunkSize && !c.shared && len(l.chunks) < chunksKeep {
		l.chunks = append(l.chunks, c.b[:0])
	}
	if c.block != nil {
		l.blocks.release(c.block)
	}
	if c.spare {
		l.spares.put(c.b)
	}
}

// spares are large buffers that are free again, oldest first. A new buffer costs more than filling it: it is
// zeroed, faulted in and collected. The references are weak, so a spare takes memory only as long as garbage would.
type spares []weak.Pointer[[]byte]

func (s *spares) put(b []byte) {
	if len(*s) == sparesKeep {
		*s = slices.Delete(*s, 0, 1)
	}
	empty := b[:0]
	*s = append(*s, weak.Make(&empty))
}

// take returns an empty buffer with a capacity of least to most bytes: the newest such spare, or else a new one.
func (s *spares) take(sizeMin, sizeMax int) []byte {
	if b := s.find(sizeMin, sizeMax); b != nil {
		return b
	}
	return make([]byte, 0, sizeMin)
}

// find is take without a new buffer: it returns nil instead.
func (s *spares) find(sizeMin, sizeMax int) []byte {
	for i, ref := range slices.Backward(*s) {
		if b := ref.Value(); b != nil && cap(*b) >= sizeMin && cap(*b) <= sizeMax {
			*s = slices.Delete(*s, i, i+1)
			return *b
		}
	}
	return nil
}

// fill copies to the last chunk as much of b as fits, and returns the rest. All of b is counted.
func (q *outQueue) fill(b []byte) (rest []byte) {
	q.size += len(b)
	if n := len(q.chunks); n > q.head && !q.chunks[n-1].shared {
		last := &q.chunks[n-1].b
		fits := min(cap(*last)-len(*last), len(b))
		*last = append(*last, b[:fits]...)
		b = b[fits:]
	}
	return b
}

// addTight is add for less than chunkSize bytes, where thousands of queues may get as little. Their chunks begin small, and double.
func (q *outQueue) addTight(l *Loop, b []byte) {
	if b = q.fill(b); len(b) == 0 {
		return
	}
	size := max(len(b), tightMin)
	n := len(q.chunks)
	if n > q.head && !q.chunks[n-1].shared {
		size = max(size, 2*cap(q.chunks[n-1].b))
	}
	if size >= chunkSize || n == 0 && len(l.chunks) > 0 {
		q.put(append(l.takeChunk(), b...))
	} else {
		q.put(append(make([]byte, 0, size), b...))
	}
}

// add appends a copy of b to the queue.
func (q *outQueue) add(l *Loop, b []byte) {
	if b = q.fill(b); len(b) == 0 {
		return
	}
	switch {
	case len(b) <= chunkSize:
		q.put(append(l.takeChunk(), b...))
	case len(b) < giveMin:
		q.put(append(make([]byte, 0, len(b)), b...))
	default:
		q.put(append(l.spares.take(len(b), len(b)+len(b)/4), b...))
		q.chunks[len(q.chunks)-1].spare = true
	}
}

// giveOut is give for Loop.Out, of which the first bytes may be written already; then the queue is empty.
func (q *outQueue) giveOut(out []byte, written int) {
	q.give(out[written:])
	last := &q.chunks[len(q.chunks)-1]
	last.b, last.spare = out, true
	q.offset += written
}

// give appends b to the queue without a copy; b belongs to the queue from now on.
func (q *outQueue) give(b []byte) {
	q.size += len(b)
	q.put(b)
}

func (q *outQueue) put(b []byte) {
	q.chunks = append(q.chunks, chunk{b: b, mem: int32(min(cap(b), math.MaxInt32))})
	q.capacity += int(q.chunks[len(q.chunks)-1].mem)
}

// share appends b without a copy. b never changes any more, and owners queues hold it.
//
// COMPAT: shared-messages: each queue counts its part of the bytes, which are in memory only
// once.
func (q *outQueue) share(b []byte, owners int) {
	q.size += len(b)
	mem := int32(min(len(b)/max(owners, 1), math.MaxInt32-chunkEntrySize)) + chunkEntrySize
	q.chunks = append(q.chunks, chunk{b: b, mem: mem, shared: true})
	q.capacity += int(mem)
}

// collect appends the unwritten parts of the oldest batchMax chunks to dst. The slices are
// borrowed, but later Sends do not change their bytes.
func (q *outQueue) collect(dst [][]byte) [][]byte {
	offset := q.offset
	for _, c := range q.chunks[q.head:min(len(q.chunks), q.head+batchMax)] {
		dst = append(dst, c.b[offset:])
		offset = 0
	}
	return dst
}

// advance removes the n oldest bytes, which have been written.
func (q *outQueue) advance(l *Loop, n int) {
	q.size -= n
	n += q.offset
	for q.head < len(q.chunks) && n >= len(q.chunks[q.head].b) {
		c := &q.chunks[q.head]
		n -= len(c.b)
		q.capacity -= int(c.mem)
		if c.block != nil {
			q.blocks--
		}
		l.putChunk(*c)
		*c = chunk{}
		q.head++
	}
	q.offset = n
	if q.head > len(q.chunks)/2 { // only now, so that moving the rest costs less than writing what is gone
		rest := copy(q.chunks, q.chunks[q.head:])
		clear(q.chunks[rest:])
		q.chunks, q.head = q.chunks[:rest], 0
	}
}
