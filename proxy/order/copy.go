package order

// Copy is the reply to a client's request, for the proxy to keep.
type Copy struct {
	// Reply is the whole reply, or the error that ConnQueue.Fail was given. It is nil if the reply has more than SizeMax bytes, and if the
	// request was set aside.
	Reply   []byte
	SizeMax int
	// Receiver is told once, when Reply is final. It must not send anything.
	Receiver interface{ Copied() }
}

// ExpectCopied does what Expect does, and lets a Copy have the reply, too.
func (k *ConnQueue) ExpectCopied(cl *Client, r *Request, to *Copy) {
	c := k.calls.takeFor(r)
	c.copy = to
	c.since-- // Expect adds later requests only to an entry of their own time
	cl.Waiting += c.size
	cl.owed++
	cl.append(c)
	k.append(c)
}

// addToCopy gives the entry's Copy the reply, or a part of it.
func (c *call) addToCopy(b []byte, done bool) {
	to := c.copy
	if len(to.Reply)+len(b) > to.SizeMax {
		c.dropCopy()
		return
	}
	to.Reply = append(to.Reply, b...)
	if done {
		c.copy = nil
		to.Receiver.Copied()
	}
}

// dropCopy tells the entry's Copy that it gets no reply.
func (c *call) dropCopy() {
	to := c.copy
	c.copy, to.Reply = nil, nil
	to.Receiver.Copied()
}

// NextMark returns the mark of the client's next request, for Passed.
func (cl *Client) NextMark() uint32 { return cl.appended + 1 }

// Passed reports whether the request with a mark, and all earlier ones, have their replies.
func (cl *Client) Passed(mark uint32) bool { return cl.first == nil || int32(cl.removed-mark) >= 0 }
