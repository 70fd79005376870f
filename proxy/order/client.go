package order

// Output is the connection of a client. *netloop.Conn has these methods and describes them.
type Output interface {
	Reply(b []byte)
	Send(b []byte)
	SendNow(b []byte)
	Give(b []byte)
	KeepOpen(on bool)
	Resume()
	Close()
	CloseAfterWrite()
}

// Owner is whoever sends the requests of a client.
type Owner interface {
	// Settled is called when no server owes the client a reply any more, if requests are set aside or
	// Client.NotifySettled is set. It must not send anything.
	Settled()
}

const (
	shortMax = 16 << 10 // longest reply that is copied so that it can be written together with others
	giveMin  = 64 << 10 // shortest held reply whose memory is given to the connection
)

// Client is the queue of one client's requests that are not answered.
type Client struct {
	Out   Output
	Owner Owner
	// Waiting is the size in bytes of the requests that servers have not answered.
	Waiting int
	// Held is the size in bytes of the replies that are held back.
	Held int
	// Sent is the size in bytes of all that was given to Out.
	Sent uint64
	// ResumeAt ends a pause of the connection when Waiting has fallen to it; -1: there is no pause.
	ResumeAt int
	// Aside is the number of requests, and parts of requests, that are set aside.
	Aside int32
	// NotifySettled asks for one call of Owner.Settled.
	NotifySettled bool

	ends        bool   // the connection ends after the last reply
	pipelined   bool   // see Pipelined
	owed        int32  // entries that are in the queues of connections
	appended    uint32 // entries that have been put into the queue; the number wraps
	removed     uint32 // entries that have left the queue; the number wraps
	calls       *Calls
	first, last *call
}

// Init prepares the queue of a new client.
func (cl *Client) Init(calls *Calls, out Output, owner Owner) {
	cl.calls, cl.Out, cl.Owner, cl.ResumeAt = calls, out, owner, -1
}

// Idle reports whether every request has been answered.
func (cl *Client) Idle() bool { return cl.first == nil }

// Owed reports whether a server owes the client a reply.
func (cl *Client) Owed() bool { return cl.owed > 0 }

// Pipelined reports whether the queue has had several requests, or the parts of one, since it was last empty. Servers may have executed
// some of them, and a client that is disconnected would send these again.
func (cl *Client) Pipelined() bool { return cl.pipelined }

// append puts an entry at the end of the queue.
func (cl *Client) append(c *call) {
	c.client = cl
	cl.pipelined = cl.last != nil
	cl.appended++
	if cl.last == nil {
		cl.first = c
		cl.Out.KeepOpen(true)
	} else {
		cl.last.next = c
	}
	cl.last = c
}

// Answer sends a reply that no server makes, or a message, behind the replies to all earlier requests. b is copied.
func (cl *Client) Answer(b []byte) {
	cl.noteOwn(b, nil, Current, 1)
	cl.Relay(b)
}

// noteOwn is told of a reply that no server has made. whole is not nil if it answers a part: the client gets one error for all of them.
func (cl *Client) noteOwn(reply []byte, whole *Split, command uint16, count int) {
	if len(reply) == 0 || reply[0] != '-' || cl.calls.OwnError == nil {
		return
	}
	if whole != nil {
		if whole.failed {
			return
		}
		whole.failed = true
	}
	cl.calls.OwnError(cl, reply, command, count)
}

// Relay does what Answer does with a server's reply, or a piece of one.
func (cl *Client) Relay(b []byte) {
	if cl.first == nil {
		cl.Sent += uint64(len(b))
		cl.Out.Send(b)
		return
	}
	c := cl.last
	if c.state != madeHere {
		c = cl.calls.take()
		c.state = madeHere
		cl.append(c)
	}
	c.hold(b)
}

// End closes the connection after the last reply.
func (cl *Client) End() {
	cl.ends = true
	if cl.first == nil {
		cl.Out.CloseAfterWrite()
	}
}

// Ending reports whether End was called.
func (cl *Client) Ending() bool { return cl.ends }

// Gone must be called when the connection has ended. Replies that are still to come are dropped.
func (cl *Client) Gone() {
	cl.dissolveAll()
	for c := cl.first; c != nil; {
		next := c.next
		if c.split != nil {
			for _, part := range c.split.parts {
				cl.calls.abandon(part)
			}
			c.state = answered
		}
		cl.calls.abandon(c)
		c = next
	}
	cl.first, cl.last, cl.Held, cl.Waiting, cl.Aside, cl.owed = nil, nil, 0, 0, 0, 0
}

// holds counts bytes of replies that are held back.
func (cl *Client) holds(n int) {
	cl.Held += n
	if cl.Held > cl.calls.HeldMax {
		cl.Out.Close()
	}
}

// deliver brings replies, or a part of one, to the client of an entry, which has left its ConnQueue if done is true.
func (q *Calls) deliver(c *call, b []byte, done bool) {
	if c.copy != nil {
		c.addToCopy(b, done)
	}
	cl := c.client
	switch {
	case c.question != nil:
		q.answerQuestion(c, b, done)
	case cl == nil:
		if done {
			q.put(c)
		}
	case cl.first != c:
		c.hold(b)
		if done {
			cl.answered(c)
			cl.release() // c may have been the last part of the oldest request
			cl.left()
		}
	case !done:
		cl.send(b)
	default:
		cl.answered(c)
		cl.remove()
		if cl.first != nil {
			cl.send(b)
			cl.release()
		} else {
			cl.sendLast(b)
			cl.emptied()
		}
		cl.left()
	}
}

// send writes replies that others may follow soon.
func (cl *Client) send(b []byte) {
	cl.Sent += uint64(len(b))
	if len(b) <= shortMax {
		cl.Out.Send(b)
	} else {
		cl.Out.SendNow(b)
	}
}

// sendLast writes the last reply that the client waits for.
func (cl *Client) sendLast(b []byte) {
	cl.Sent += uint64(len(b))
	if len(b) <= shortMax {
		cl.Out.Reply(b)
	} else {
		cl.Out.SendNow(b)
	}
}

// answered notes that an entry has all its replies.
func (cl *Client) answered(c *call) {
	c.state = answered
	if c.whole != nil {
		c.whole.left--
	}
	cl.waitsLess(c.size)
	c.size = 0
}

// waitsLess notes that requests of size bytes have their replies.
func (cl *Client) waitsLess(size int) {
	cl.Waiting -= size
	if cl.Waiting <= cl.ResumeAt {
		cl.ResumeAt = -1
		cl.Out.Resume()
	}
}

// left notes that an entry has left the queue of its connection.
func (cl *Client) left() {
	cl.owed--
	if cl.owed == 0 && (cl.NotifySettled || cl.Aside > 0) {
		cl.NotifySettled = false
		cl.Owner.Settled()
	}
}

// remove takes the oldest entry out of the queue.
func (cl *Client) remove() {
	c := cl.first
	if !c.piece {
		cl.removed++
	}
	cl.first = c.next
	if cl.first == nil {
		cl.last = nil
	}
	cl.calls.put(c)
}

// release sends the held replies that are next. The queue is not empty.
func (cl *Client) release() {
	for c := cl.first; c != nil; c = cl.first {
		switch {
		case c.state == setAside, c.split != nil && c.split.left > 0, c.bundle != nil && c.bundle.left > 0:
			return
		case c.bundle != nil:
			cl.sendBundle(c)
		case c.split != nil:
			cl.sendMerged(c)
		default:
			cl.sendHeld(c)
			if c.state == sent {
				return
			}
		}
		cl.remove()
	}
	cl.emptied()
}

// sendHeld sends what is held of the replies of the oldest entry.
func (cl *Client) sendHeld(c *call) {
	cl.Held -= c.heldBytes()
	for _, piece := range c.pieces {
		cl.give(piece)
	}
	c.pieces = nil
	switch n := len(c.held); {
	case n >= giveMin:
		cl.give(c.held)
		c.held = nil
	case n > 0:
		cl.send(c.held)
		c.held = c.held[:0]
	}
}

// emptied is called when the last reply has been sent.
func (cl *Client) emptied() {
	if cl.ends {
		cl.Out.CloseAfterWrite()
		return
	}
	cl.Out.KeepOpen(false)
}
