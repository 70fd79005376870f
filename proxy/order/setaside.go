package order

import (
	"bytes"
	"slices"
)

// SetAside adds a request to the queue that cannot be sent now. reason is an error reply.
func (cl *Client) SetAside(r *Request, reason []byte) {
	c := cl.calls.takeFor(r)
	cl.Waiting += c.size
	cl.append(c)
	c.putAside(reason)
}

// putAside makes an entry wait for Finish.
func (c *call) putAside(reason []byte) {
	if c.copy != nil {
		c.dropCopy()
	}
	c.state = setAside
	c.client.Aside++
	c.hold(reason)
}

// Entry is a request in a client's queue, or a part of one. It is valid until it has a reply and all earlier entries have one,
// or until the client is gone.
type Entry struct{ c *call }

// Entries returns the client's requests whose replies have not been sent, the oldest first. No server may owe the client a reply.
func (cl *Client) Entries() (all []Entry) {
	cl.dissolveAll()
	for c := cl.first; c != nil; c = c.next {
		switch {
		case c.split != nil:
			for _, part := range c.split.parts {
				if part.state != madeHere {
					all = append(all, Entry{part})
				}
			}
		case c.state != madeHere:
			all = append(all, Entry{c})
		}
	}
	return all
}

// Aside reports whether the request waits for Finish.
func (e Entry) Aside() bool { return e.c.state == setAside }

// Tag returns the Tag of the split request that the entry is a part of; nil if there is none.
func (e Entry) Tag() any {
	if e.c.whole == nil {
		return nil
	}
	return e.c.whole.Tag
}

// Unknown reports whether the connection ended after the request was sent, so that nobody knows whether it was executed.
func (e Entry) Unknown() bool { return e.c.unknown }

// PartlyExecuted reports whether the entry is a part of a split request of which a server may have executed another part.
func (e Entry) PartlyExecuted() bool {
	if e.c.whole == nil {
		return false
	}
	return slices.ContainsFunc(e.c.whole.parts, func(part *call) bool {
		return part.state == answered && (part.unknown || !bytes.HasPrefix(part.held, []byte("-")))
	})
}

// Again returns what Request.Again was.
func (e Entry) Again() Again { return e.c.again }

// Request returns the bytes of the request, borrowed; nil if Again is Never.
func (e Entry) Request() []byte {
	if e.c.again == Never {
		return nil
	}
	return e.c.request
}

// Reply returns the reply, borrowed; for a request that is set aside the reason.
func (e Entry) Reply() []byte {
	e.c.join()
	return e.c.held
}

// Since returns the time of the request.
func (e Entry) Since() int64 { return e.c.since }

// Reopen sets a request aside that has a reply, which is dropped. An earlier request must be set aside.
func (cl *Client) Reopen(e Entry) {
	if e.c.whole != nil {
		e.c.whole.left++
	}
	e.c.drop()
	e.c.putAside(nil)
}

// FinishOwn is Finish for a reply that no server has made.
func (cl *Client) FinishOwn(e Entry, reply []byte) {
	cl.noteOwn(reply, e.c.whole, e.c.command, 1)
	cl.Finish(e, reply)
}

// Finish gives a request that was set aside a server's reply, which is copied.
func (cl *Client) Finish(e Entry, reply []byte) {
	e.c.drop() // reply may be the dropped bytes: they are copied onto themselves
	e.c.hold(reply)
	cl.Aside--
	cl.answered(e.c)
	cl.release()
}
