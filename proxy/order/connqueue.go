package order

import (
	"bytes"
	"errors"
	"math"

	"kvorum/resp"
)

// ErrUnasked says that a server has sent a reply for which there is no request.
var ErrUnasked = errors.New("the server sent an unsolicited reply")

// Observer sees the replies of a connection.
type Observer interface {
	// Refuses gets each reply that is an error, and reports whether the error says that the request was not executed and may
	// succeed later or elsewhere.
	Refuses(reply []byte) bool
	// Answered is told that count requests of a client, all of one command, have their replies. request is the first of them, or
	// its beginning.
	Answered(cl *Client, command uint16, count int, since int64, request []byte)
}

// LargeMin is the size in bytes from which on a reply is large.
const LargeMin = 64 << 10

// ConnQueue is the queue of the requests that one connection to a server carries.
type ConnQueue struct {
	// CloseOnLoss lets Fail disconnect a client instead of giving it the error for a request that the server may have executed,
	// unless Client.Pipelined holds.
	CloseOnLoss bool

	// Replies is the number of replies that the server has sent.
	Replies int64
	// Large, if it is not nil, is told of a reply of at least LargeMin bytes, unless its request shares an entry with an earlier one.
	// request is as for Observer.Answered.
	Large func(command uint16, request []byte, size int)

	observer    Observer
	calls       *Calls
	first, last *call
	cutter      resp.ReplyCutter
	partial     int // bytes of the current reply that have been delivered; 0 between two replies
}

// Init prepares the queue of a new connection.
func (k *ConnQueue) Init(calls *Calls, observer Observer) { k.calls, k.observer = calls, observer }

// Idle reports whether the server has answered every request.
func (k *ConnQueue) Idle() bool { return k.first == nil }

// Since returns the time of the oldest request without a reply. The queue must not be idle.
func (k *ConnQueue) Since() int64 { return k.first.since }

// Unanswered returns how many requests the server has not answered, and their bytes. It looks at all of them.
func (k *ConnQueue) Unanswered() (requests, bytes int64) {
	for c := k.first; c != nil; c = c.after {
		requests += int64(c.left)
		bytes += int64(c.size)
	}
	return requests, bytes
}

// Expect notes that the next request of the connection comes from a client.
func (k *ConnQueue) Expect(cl *Client, r *Request) {
	cl.Waiting += len(r.Bytes)
	if b := cl.bundleFor(r); b != nil {
		k.expectIn(b, r)
		return
	}
	if c := cl.last; c != nil && c == k.last && c.since == r.Now && c.command == r.Command && c.again|r.Again == Never {
		c.left++
		c.count++
		c.size += len(r.Bytes)
		cl.pipelined = true
		return
	}
	c := k.calls.takeFor(r)
	cl.owed++
	cl.append(c)
	k.append(c)
}

// append puts an entry at the end of the queue.
func (k *ConnQueue) append(c *call) {
	if k.last == nil {
		k.first = c
	} else {
		k.last.after = c
	}
	k.last = c
	k.calls.Awaited++
}

// remove takes the oldest entry out of the queue.
func (k *ConnQueue) remove() *call {
	c := k.first
	k.first = c.after
	if k.first == nil {
		k.last = nil
	}
	c.after = nil
	k.calls.Awaited--
	return c
}

// Take delivers the replies in the input and returns how many bytes it has consumed. After an error
// the connection must be closed, and Fail be called.
func (k *ConnQueue) Take(in []byte) (consumed int, err error) {
	at, from := 0, 0 // in[from:at] belongs to the oldest entry
	for at < len(in) {
		if k.first == nil {
			return at, ErrUnasked
		}
		if k.first.bundle != nil {
			at += k.takeShare(in[at:])
			from = at
			continue
		}
		n, ended := 0, true
		if !k.cutter.Within() {
			n = resp.ShortReply(in[at:])
		}
		if n == 0 {
			if !k.cutter.Within() && in[at] == '>' {
				err = ErrUnasked // a message of a subscription
				break
			}
			if n, ended, err = k.cutter.Next(in[at:]); err != nil {
				break
			}
		}
		if !ended {
			at += n
			k.partial += n
			break
		}
		refused := in[at] == '-' && k.partial == 0 && k.takeError(in[at:at+n])
		if c := k.first; k.partial+n >= LargeMin && c.left == c.count && k.Large != nil {
			k.Large(c.command, c.request, k.partial+n)
		}
		at += n
		k.partial = 0
		k.Replies++
		k.first.left--
		if k.first.left == 0 {
			k.finish(in[from:at], refused)
			from = at
		}
	}
	if at > from {
		k.calls.deliver(k.first, in[from:at], false)
	}
	return at, err
}

// takeError shows an error reply to those who want to see it, and returns what Observer.Refuses says.
func (k *ConnQueue) takeError(reply []byte) (refused bool) {
	if q := k.first.question; q != nil && q.Errors != nil {
		q.Errors.ServerError(reply)
	}
	return k.observer.Refuses(reply)
}

// finish gives the oldest entry the end of its replies.
func (k *ConnQueue) finish(b []byte, refused bool) {
	c := k.remove()
	if cl := c.client; cl != nil {
		if refused && c.again != Never {
			c.putAside(b)
			cl.left()
			return
		}
		k.observer.Answered(cl, c.command, int(c.count), c.since, c.request)
	}
	k.calls.deliver(c, b, true)
}

// EachClient calls fn with the client and the time of each entry that has a client.
func (k *ConnQueue) EachClient(fn func(cl *Client, since int64)) {
	for c := k.first; c != nil; c = c.after {
		if c.client != nil {
			fn(c.client, c.since)
		}
	}
}

// CloseClients disconnects the clients that have requests in the queue, and reports whether there are any. Fail has to follow.
func (k *ConnQueue) CloseClients() (closed bool) {
	k.EachClient(func(cl *Client, _ int64) {
		cl.Out.Close()
		closed = true
	})
	return closed
}

// Fail ends the queue because its connection has ended. Each request is set aside or gets reply, which is an error as it is
// sent. unsent says that the server has got none of the requests.
func (k *ConnQueue) Fail(reply []byte, unsent bool) { k.fail(reply, unsent, math.MaxInt64) }

// FailSent does what Fail does for the oldest requests, which are the only ones that the server may have got. Fail has to follow.
func (k *ConnQueue) FailSent(reply []byte, requests int64) { k.fail(reply, false, requests) }

func (k *ConnQueue) fail(reply []byte, unsent bool, requests int64) {
	cut := k.partial
	k.partial, k.cutter = 0, resp.ReplyCutter{}
	for ; k.first != nil && requests > 0; cut = 0 {
		if c := k.first; c.bundle != nil {
			k.calls.dissolve(c.bundle)
			c.client.release()
		}
		c := k.remove()
		requests -= int64(c.left)
		if q := c.question; q != nil {
			q.Reply, q.Lost, q.Unsent, q.Cut = q.Reply[:0], true, unsent, cut > 0
			k.calls.deliver(c, reply, true)
			continue
		}
		cl := c.client
		if cl != nil && c.uncut(cut) && (c.again == IfNoAnswer || c.again == IfNotDone && unsent) {
			c.putAside(reply)
			cl.left()
			continue
		}
		c.unknown = !unsent
		if c.unknown && k.CloseOnLoss && cl != nil && !cl.pipelined {
			cl.Out.CloseAfterWrite() // the connection drops the error
		}
		if cl != nil {
			cl.noteOwn(reply, c.whole, c.command, int(c.left))
		}
		k.calls.deliver(c, bytes.Repeat(reply, int(c.left)), true)
	}
}

// uncut forgets the n bytes of a reply whose rest will not come. If the client has got some of them already, it is
// disconnected, and uncut returns false.
func (c *call) uncut(n int) bool {
	c.join()
	if len(c.held) < n {
		c.client.Out.Close()
		return false
	}
	c.held = c.held[:len(c.held)-n]
	c.client.Held -= n
	return true
}
