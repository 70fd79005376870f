package netloop

// Held is output that must not be written yet. It has the form of unsent output, so it shares blocks and messages with other
// connections of its loop, and Release moves it to its connection without a copy. The zero value is empty. A Held that has been added
// to ends with Release or Drop. Only its loop may use it.
type Held struct {
	q       *outQueue
	replies bool // it has more than messages
}

func (h *Held) queue(l *Loop) *outQueue {
	if h.q == nil {
		h.q = l.takeQueue()
	}
	return h.q
}

// Empty reports whether nothing has been added.
func (h *Held) Empty() bool { return h.q == nil }

// Add appends a copy of b, which is deduplicated if it is large.
func (h *Held) Add(l *Loop, b []byte) {
	h.replies = true
	if len(b) < chunkSize {
		h.queue(l).addTight(l, b)
	} else {
		h.queue(l).addReply(l, b)
	}
}

// Give is Add for bytes that the caller gives away. Long ones are neither copied nor deduplicated.
func (h *Held) Give(l *Loop, b []byte) {
	if len(b) < chunkSize {
		h.Add(l, b)
		return
	}
	h.replies = true
	h.queue(l).give(b)
}

// Share appends a message, as Conn.Share does.
func (h *Held) Share(l *Loop, b []byte, owners int) { h.queue(l).addMessage(l, b, owners) }

// Drained calls fn once, on the loop, when the output has been written or dropped.
func (h *Held) Drained(l *Loop, fn func()) { h.queue(l).drained = fn }

// Pieces appends the output to dst. The bytes are borrowed.
func (h *Held) Pieces(dst [][]byte) [][]byte {
	if h.q != nil {
		for _, c := range h.q.chunks {
			dst = append(dst, c.b)
		}
	}
	return dst
}

// OwnBytes returns the memory of the output without its blocks. A message counts as in Conn.Share.
func (h *Held) OwnBytes() int {
	if h.q == nil {
		return 0
	}
	return h.q.capacity
}

// BlockShare is Conn.BlockShare for held output.
func (h *Held) BlockShare() int { return h.q.blockShare() }

// Drop discards the output.
func (h *Held) Drop(l *Loop) {
	if h.q != nil {
		l.putQueue(h.q)
	}
	*h = Held{}
}

// Release queues held output for c, which is not being served, and leaves h empty. heldBytes is how much has been held for c at this
// moment, here and elsewhere: see LateOut.
func (c *Conn) Release(h *Held, heldBytes int) {
	l := c.loop
	c.catchUp()
	if h.q == nil || c.Closing() {
		h.Drop(l)
		return
	}
	from, replies, waited := h.q, h.replies, c.waits()
	*h = Held{}
	if c.out == nil {
		c.out = from
	} else {
		c.out.takeOver(l, from, waited)
	}
	c.out.late = max(c.out.late, heldBytes)
	if replies {
		c.queued(waited)
	} else {
		c.queuedMessage(waited)
	}
}

// LateOut returns how much of PendingOut may be due to holding. Output that was held reaches the queue at once, so even a peer that
// reads faster than output is made falls behind by the most that was held at one time, until it has caught up.
func (c *Conn) LateOut() int {
	if c.out == nil {
		return 0
	}
	return min(c.out.late, c.waitingOut())
}

// takeOver appends the output of another queue, of which nothing is written, and gives that queue back. If q waits for its socket,
// which may take long, short chunks are copied: their memory can be many times their size.
func (q *outQueue) takeOver(l *Loop, from *outQueue, waits bool) {
	for _, c := range from.chunks {
		copied := len(c.b) < chunkSize
		if c.shared {
			copied = waits && len(c.b) < shareMin
		}
		if copied {
			q.addTight(l, c.b)
			l.putChunk(c)
			continue
		}
		q.chunks = append(q.chunks, c)
		q.size += len(c.b)
		q.capacity += int(c.mem)
	}
	q.blocks += from.blocks
	if from.drained != nil {
		q.drained = from.drained
	}
	from.head, from.drained = len(from.chunks), nil
	l.putQueue(from)
}
