package netloop

// A message for thousands of connections costs a system call for each. So messages (Conn.Share) are written in passes, and a pass may
// take many rounds, in which other connections are served:
//
//	Share ─► queue of the Conn, Loop.broadcast.next ─► a pass begins ─► broadcast.pass ─ some in each round ─► socket
//
// All messages that a connection gets until its turn share a write. Other output does not wait for a pass: it is written in its own
// round, and takes the messages in front of it along (N3).
//
// Bound: a pass has at most the connections of the loop. The handler bounds the bytes, by adding few while Broadcasting holds.

const (
	passConnsMax = 128 // connections whose messages one round writes; about a millisecond
	ownersMany   = 16  // connections from which on even a short message is not copied for each
)

// broadcast has the connections of a loop whose queues have only messages that no write was tried for (outQueue.inPass).
type broadcast struct {
	pass []*Conn // connections of the running pass
	at   int     // index in pass of the next one to be written
	next []*Conn // connections for the next pass
}

// busy reports whether messages are still to be written.
func (b *broadcast) busy() bool { return len(b.pass)+len(b.next) > 0 }

// Broadcasting reports whether a pass has begun and not ended. The loop does not sleep meanwhile, and calls Tick between two passes.
func (l *Loop) Broadcasting() bool { return len(l.broadcast.pass) > 0 }

// Share is Send for a message: bytes that are sent to owners connections, and never change any more. It is written in the next pass.
// The connections queue the same memory, unless b is short and they are few or slow. BufferBytes counts b divided by owners for each
// connection; PendingOut counts all of b.
func (c *Conn) Share(b []byte, owners int) {
	if len(b) == 0 || c.loop.serving == c || c.Closing() {
		c.Send(b)
		return
	}
	waited := c.waits()
	few := max(owners, len(c.loop.broadcast.pass)+len(c.loop.broadcast.next)) < ownersMany // so whole chunks, which are reused, cost little
	if len(b) < shareMin && (waited || few) {
		c.queue().add(c.loop, b)
	} else {
		c.queue().addMessage(c.loop, b, owners)
	}
	c.queuedMessage(waited)
}

// addMessage appends a message for owners queues to one that is expected to be written soon.
func (q *outQueue) addMessage(l *Loop, b []byte, owners int) {
	if len(b) < shareMin && owners < ownersMany {
		q.addTight(l, b)
	} else {
		q.share(b, owners)
	}
}

// queuedMessage is queued for a message.
func (c *Conn) queuedMessage(waited bool) {
	switch {
	case waited:
		c.reportPending()
	case c.flags&flagDirty == 0 && !c.out.inPass:
		c.out.inPass = true
		c.loop.broadcast.next = append(c.loop.broadcast.next, c)
	}
}

// writeMessages does a round's part of the pass: passConnsMax connections, or fewer that have flushMax bytes together.
func (l *Loop) writeMessages() {
	b := &l.broadcast
	if len(b.pass) == 0 {
		b.pass, b.next = b.next, b.pass
	}
	for conns, bytes := 0, 0; b.at < len(b.pass) && conns < passConnsMax && bytes < flushMax; b.at++ {
		c := b.pass[b.at]
		b.pass[b.at] = nil
		if c.out != nil && c.out.inPass { // otherwise c has been written or closed meanwhile
			conns++
			bytes += c.out.size
			l.markDirty(c)
		}
	}
	if b.at == len(b.pass) {
		b.pass, b.at = b.pass[:0], 0
	}
	l.settle()
}
