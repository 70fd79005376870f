// Package snapshot turns a walk over the keyspace, which yields all keys as they were at one
// instant (the cut), into a stream for a file or for another server.
//
//	loops, between batches ── Step ──┐
//	writers, before a change ────────┤ Visitor: copies frames, under the key's lock
//	                                 ▼
//	          buffers, one for each group of shards
//	          and one of the walk itself ───────────── full ──► queue
//	                                                              │
//	                    encoder, a goroutine in Run: Sink.Keys ◄──┘
//
// While locks are held, keys are only copied. All slower work (decompressing values, encoding the
// frames, checksums, writing) is done by one goroutine, the encoder, without a lock. If the encoder falls behind, the
// walk waits. Writers still have to copy keys before they change them, so the queue can grow;
// beyond a limit writers are slowed down (Snapshot.Delay).
//
// S1: the Sink gets every key of the cut exactly once, as it was at the cut, unless the snapshot is
// cancelled or the Sink fails. S2: the Sink is called in Run only. S3: the walk does not make the
// queue longer than walkAhead plus one step, except by large values that commands wait for.
//
// The package passes on the frames of package rdb without reading them. It opens no files, reads no
// clock and starts no goroutine.
package snapshot

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"kvorum/base/slot"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Stager copies keys into frames. Its implementation is rdb.Form.
type Stager interface {
	StageKey(dst []byte, rec mem.Handle) []byte
	StageCompressed(dst []byte, rec mem.Handle) (out []byte, trailer int, ok bool)
	StageHead(dst []byte, rec mem.Handle, items, nodes int) []byte
	StageArrays(rec mem.Handle) (head []byte, follow [][]byte)
	StageElement(dst []byte, t object.Type, timed bool, elem mem.Handle) []byte
	StageField(dst []byte, timed bool, elem mem.Handle) (out, behind []byte)
	StageNode(dst []byte, t object.Type, node mem.Handle, from int) (out []byte, next int)
	StageClaim(dst []byte, c object.Claim) []byte
	StageFollow(rec mem.Handle) [][]byte
}

// Sink receives the frames of a snapshot.
type Sink interface {
	// Keys takes the borrowed frames of one key, or of a part of one key. more says that the next
	// call continues the same key, perhaps in the middle of a long string. db is the number of the
	// database at the cut. An error ends the snapshot.
	Keys(db int, frames []byte, more bool) error
}

// ErrCancelled is the error of a snapshot that was cancelled without a reason.
var ErrCancelled = errors.New("snapshot: cancelled")

const (
	// chunkBytes is the size from which a buffer goes to the queue as a chunk.
	chunkBytes = 64 << 10
	// bufferCount is the number of buffers into which writers copy: one for each group of shards.
	bufferCount = keyspace.GroupCount
	// walkAhead is the length of the queue, in bytes, from which the walk waits. A goroutine that
	// sleeps meanwhile is woken when the encoder has worked off half of it.
	walkAhead = 8 << 20
	// wakeChunks is how many chunks are queued before the encoder is woken, because a wakeup costs
	// as much as encoding some hundred keys. The encoder is also woken at the end of a large key
	// and at the end of the walk.
	wakeChunks = 8
	// sparesMax is the number of buffers kept for reuse: enough for a queue of the usual
	// length, so that its buffers do not pile up as garbage.
	sparesMax = delayFrom / chunkBytes
	// delayFrom is the length of the queue, in bytes, from which writers are slowed down. Each
	// further delayStep bytes add delayUsec to the pause after each of their batches, up to
	// delayMax microseconds.
	delayFrom = 64 << 20
	delayStep = 1 << 20
	delayUsec = 20
	delayMax  = 5000
)

// Snapshot is one snapshot in progress. Any goroutine may call its methods; Step only inside a
// batch, with a pass, or while all loops are stopped.
type Snapshot struct {
	ks     *keyspace.Keyspace
	stager Stager
	walk   *keyspace.Walk

	buffers [bufferCount]buffer // buffers that writers fill, one for each group of shards
	stepped buffer              // buffer of the walk itself: Step alone uses it, and locks it only at the end
	part    part                // large key that the walk is reading

	queued  atomic.Int64 // bytes in both queues and with the encoder
	inParts atomic.Int64 // the part of queued that belongs to large keys
	peak    atomic.Int64 // largest value of queued

	mu     sync.Mutex
	queue  [][]byte // chunks of whole keys
	parts  [][]byte // chunks of keys in parts
	spares [][]byte // buffers for reuse, with the length of their last use
	closed bool     // no more chunks will come
	reason error    // why the snapshot was cancelled

	holds, running bool // the dictionaries of compressed values are held; Run is under way. Guarded by mu

	wake    chan struct{} // tells the encoder that there are chunks or an end
	drained chan struct{} // tells a sleeping walk that there may be room again
}

// buffer collects the copied keys of one group of shards, or of the walk.
type buffer struct {
	mu sync.Mutex
	b  []byte
	_  [32]byte
}

// part collects the parts of a large key that the walk is reading.
type part struct {
	open   atomic.Bool // between Open and Close
	db     int         // database of the key at the cut
	b      []byte      // present chunk
	from   int         // start of the newest part in b
	behind []byte      // frames that come behind the bytes of the present value
}

// head is the size of what precedes the frames of a key, or of a part of one, in a chunk: a word
// with the number of the database, and the length of the frames in 8 bytes.
const head = 12

// moreBit is set beside the database number if the key continues in the next part.
const moreBit = 1 << 31

// Begin makes the cut and returns its snapshot. The caller has exclusive access to the data, and
// must have some goroutine call Run. slots limits the snapshot to the keys of some slots; nil: all keys.
// Error: keyspace.ErrWalks.
func Begin(ks *keyspace.Keyspace, slots *slot.Set, st Stager) (*Snapshot, error) {
	s := &Snapshot{ks: ks, holds: true, stager: st, wake: make(chan struct{}, 1), drained: make(chan struct{}, 1)}
	var err error
	s.walk, err = ks.BeginWalkOf(slots, s)
	if err != nil {
		return nil, err
	}
	ks.Dictionaries().Hold()
	return s, nil
}

// Key implements keyspace.Visitor.
func (s *Snapshot) Key(shard, db int, rec mem.Handle, inTurn bool) (n int) {
	if inTurn {
		s.stepped.b, n = s.stage(s.stepped.b, db, rec)
		return n
	}
	b := &s.buffers[shard%bufferCount]
	b.mu.Lock()
	b.b, n = s.stage(b.b, db, rec)
	b.mu.Unlock()
	return n
}

// stage appends the frames of a key to the buffer b. It returns the buffer to continue with, nil if
// b went to the queue, and the length of the frames.
func (s *Snapshot) stage(b []byte, db int, rec mem.Handle) (after []byte, n int) {
	if b == nil {
		b = s.spare()
	}
	from := len(b)
	if object.Load(rec).Compressed() {
		b = s.stageCompressed(b, db, rec)
	} else {
		b = s.stager.StageKey(appendHead(b, db), rec)
	}
	n = closeHead(b, from)
	if len(b) >= chunkBytes {
		s.push(b)
		b = nil
	}
	return b, n
}

// Head implements keyspace.Visitor.
func (s *Snapshot) Head(_ int, rec mem.Handle, left int) (before []byte, follow [][]byte) {
	items := left
	switch object.Load(rec).Type().Parts() {
	case object.InNodes:
		items = object.Items(rec)
	case object.InNodesAndGroups, object.InPieces:
		follow = s.stager.StageFollow(rec)
	case object.InArrays:
		return s.stager.StageArrays(rec)
	}
	return s.stager.StageHead(nil, rec, items, left), follow
}

// Open implements keyspace.Visitor.
func (s *Snapshot) Open(db int, before []byte) {
	s.part.open.Store(true)
	s.part.db = db
	s.beginPart(true)
	s.part.b = append(s.part.b, before...)
}

// Close implements keyspace.Visitor.
func (s *Snapshot) Close() {
	s.endValue()
	s.endPart()
	s.beginPart(false)
	s.endPart()
	s.pushPart()
	signal(s.wake) // what is queued so far may already be enough for the encoder to work on
	s.part.open.Store(false)
}

// Element implements keyspace.Visitor.
func (s *Snapshot) Element(t object.Type, timed bool, elem mem.Handle) int {
	s.endValue()
	from := len(s.part.b)
	s.part.b = s.stager.StageElement(s.part.b, t, timed, elem)
	return s.added(from)
}

// Field implements keyspace.Visitor.
func (s *Snapshot) Field(timed bool, elem mem.Handle) int {
	s.endValue()
	from := len(s.part.b)
	s.part.b, s.part.behind = s.stager.StageField(s.part.b, timed, elem)
	return s.added(from)
}

// endValue appends what comes behind the bytes of a field's value, which Bytes has taken.
func (s *Snapshot) endValue() {
	s.part.b = append(s.part.b, s.part.behind...)
	s.part.behind = nil
}

// Node implements keyspace.Visitor.
func (s *Snapshot) Node(t object.Type, node mem.Handle, from int) (bytes, next int) {
	start := len(s.part.b)
	s.part.b, next = s.stager.StageNode(s.part.b, t, node, from)
	return s.added(start), next
}

// Claim implements keyspace.Visitor.
func (s *Snapshot) Claim(c object.Claim) int {
	from := len(s.part.b)
	s.part.b = s.stager.StageClaim(s.part.b, c)
	return s.added(from)
}

// Bytes implements keyspace.Visitor.
func (s *Snapshot) Bytes(b []byte) int {
	from := len(s.part.b)
	s.part.b = append(s.part.b, b...)
	return s.added(from)
}

// added sends the present chunk to the queue if it is full, and returns how many bytes came behind
// from.
func (s *Snapshot) added(from int) (bytes int) {
	bytes = len(s.part.b) - from
	if len(s.part.b) >= chunkBytes {
		s.endPart()
		s.pushPart()
		s.beginPart(true)
	}
	return bytes
}

// beginPart begins a part of the large key in the present chunk. more says that other parts follow.
func (s *Snapshot) beginPart(more bool) {
	if s.part.b == nil {
		s.part.b = s.spare()
	}
	word := s.part.db
	if more {
		word |= moreBit
	}
	s.part.from = len(s.part.b)
	s.part.b = appendHead(s.part.b, word)
}

// endPart writes the length of the newest part.
func (s *Snapshot) endPart() { closeHead(s.part.b, s.part.from) }

// pushPart puts the present chunk into the queue of parts.
func (s *Snapshot) pushPart() {
	n := int64(len(s.part.b))
	s.inParts.Add(n)
	s.count(n)
	s.mu.Lock()
	s.parts = append(s.parts, s.part.b)
	enough := worthWaking(s.parts)
	s.mu.Unlock()
	s.part.b = nil
	if enough {
		signal(s.wake)
	}
}

// appendHead appends the head of a key or of a part; closeHead writes its length later.
func appendHead(dst []byte, db int) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(db)), 0, 0, 0, 0, 0, 0, 0, 0)
}

// closeHead writes the length of the frames into their head, which begins at from, and returns it.
func closeHead(b []byte, from int) int {
	n := len(b) - from - head
	binary.LittleEndian.PutUint64(b[from+4:], uint64(n))
	return n
}

// spare returns an empty buffer, if possible a used one.
func (s *Snapshot) spare() []byte {
	s.mu.Lock()
	n := len(s.spares)
	if n == 0 {
		s.mu.Unlock()
		return make([]byte, 0, chunkBytes+chunkBytes/4)
	}
	b := s.spares[n-1]
	s.spares = s.spares[:n-1]
	s.mu.Unlock()
	// The buffer is in the cache of the encoder's CPU, or in none. Clearing it claims its cache lines
	// in bulk; small appends would stall on them one by one.
	clear(b)
	return b[:0]
}

// push puts a chunk into the queue of whole keys.
func (s *Snapshot) push(b []byte) {
	s.count(int64(len(b)))
	s.mu.Lock()
	s.queue = append(s.queue, b)
	enough := worthWaking(s.queue)
	s.mu.Unlock()
	if enough {
		signal(s.wake)
	}
}

// worthWaking reports whether a queue is long enough to wake the encoder. One long chunk is enough,
// because the walk may be waiting until it is gone.
func worthWaking(queue [][]byte) bool {
	n := len(queue)
	return n >= wakeChunks || len(queue[n-1]) > 2*chunkBytes
}

// count counts n bytes that enter a queue.
func (s *Snapshot) count(n int64) {
	if n = s.queued.Add(n); n > s.peak.Load() {
		s.peak.Store(n)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Step continues the walk until about budget bytes are copied. It returns early if the queue is
// long enough or if another goroutine is in Step. bytes is how much was copied. more is false when
// the walk has ended; then only the encoder has work left.
func (s *Snapshot) Step(budget int) (bytes int, more bool) {
	if !s.HasSpace() {
		return 0, true
	}
	bytes, more = s.walk.Step(budget)
	if !more {
		s.flush()
	}
	return bytes, more
}

// StepUrgent copies values that commands wait for (keyspace.Urge), about budget bytes of them, however long the
// queue is. It returns how much was copied.
func (s *Snapshot) StepUrgent(budget int) (bytes int) { return s.walk.StepUrgent(budget) }

// HasSpace reports whether the walk may copy more. While a large key is being read only its own bytes
// count: the encoder takes no other key before its end.
func (s *Snapshot) HasSpace() bool { return s.waiting() < walkAhead }

// waiting returns the bytes that count against walkAhead.
func (s *Snapshot) waiting() int64 {
	if s.part.open.Load() {
		return s.inParts.Load()
	}
	return s.queued.Load()
}

// flush sends the last buffers to the encoder when the walk has ended. Two goroutines may notice
// the end at the same time: the locks of the buffers make each return only when everything is in
// the queue.
func (s *Snapshot) flush() {
	for i := range s.buffers {
		s.flushBuffer(&s.buffers[i])
	}
	s.flushBuffer(&s.stepped)
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	signal(s.wake)
}

func (s *Snapshot) flushBuffer(b *buffer) {
	b.mu.Lock()
	if len(b.b) > 0 {
		s.push(b.b)
	}
	b.b = nil
	b.mu.Unlock()
}

// Delay returns for how many microseconds a goroutine that changed data should pause after its
// batch, so that the encoder keeps up. Usually it costs one atomic load.
func (s *Snapshot) Delay() int64 {
	over := s.queued.Load() - delayFrom
	if over <= 0 {
		return 0
	}
	return min((over/delayStep+1)*delayUsec, delayMax)
}

// Drained returns a channel that gets a value when the encoder has made much room in the queue. A
// goroutine that does nothing but call Step waits for it.
func (s *Snapshot) Drained() <-chan struct{} { return s.drained }

// Cancel gives the snapshot up: Run soon returns the reason. The walk must still be stepped to its
// end, which is cheap. Later calls change nothing.
func (s *Snapshot) Cancel(reason error) {
	if reason == nil {
		reason = ErrCancelled
	}
	s.mu.Lock()
	if s.reason == nil {
		s.reason = reason
	}
	s.mu.Unlock()
	s.walk.Cancel()
	s.empty()
	s.unhold()
	signal(s.wake)
}

// Cancelled reports whether the snapshot was given up.
func (s *Snapshot) Cancelled() bool { return s.walk.Cancelled() }

// Walked reports whether the walk has come to its end and needs no more steps.
func (s *Snapshot) Walked() bool { return s.walk.Ended() }

// Stats holds statistics of a snapshot.
type Stats struct {
	Keys      int64 // copied so far
	Total     int64 // keys at the cut
	Bytes     int64 // length of the frames copied so far
	Preserved int64 // part of Bytes that writers copied, before they changed the keys
	Queued    int64 // bytes that wait for the encoder
	Peak      int64 // largest value of Queued so far
}

// Stats returns the present statistics.
func (s *Snapshot) Stats() Stats {
	return Stats{
		Keys: s.walk.Keys(), Total: s.walk.Total(), Bytes: s.walk.Bytes(), Preserved: s.walk.Preserved(),
		Queued: s.queued.Load(), Peak: s.peak.Load(),
	}
}
