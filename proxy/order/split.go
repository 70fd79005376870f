package order

// Split is a request that several servers answer a part of. The replies are merged when they are the next ones that the client gets.
type Split struct {
	// Order has the number of the part for each key, for Elements.
	Order []uint16
	// Tag is the caller's: see Entry.Tag.
	Tag any

	merge   Merge
	client  *Client
	parts   []*call
	answers [][]byte // memory for the argument of merge
	left    int      // parts without a reply
	failed  bool     // Calls.OwnError has been told of a part
	next    *Split   // next unused one
}

const (
	orderKept  = 4096     // longest Order that is kept for reuse
	mergedKept = 64 << 10 // largest buffer for merged replies that is kept for reuse
)

// Split begins a request that is sent in parts. For each of them, in their order, ExpectPart, AnswerPart or SetPartAside must
// follow.
func (cl *Client) Split(merge Merge, parts int) *Split {
	q := cl.calls
	s := q.splits
	if s == nil {
		s = &Split{}
	} else {
		q.splits = s.next
	}
	s.merge, s.client, s.left, s.next = merge, cl, parts, nil
	c := q.take()
	c.split = s
	cl.append(c)
	cl.pipelined = true
	return s
}

// add adds the entry of the next part.
func (s *Split) add(c *call) *call {
	c.client, c.whole = s.client, s
	s.client.Waiting += c.size
	s.parts = append(s.parts, c)
	return c
}

// ExpectPart notes that the next request of the connection is the next part of a split request.
func (k *ConnQueue) ExpectPart(s *Split, r *Request) {
	s.client.owed++
	k.append(s.add(k.calls.takeFor(r)))
}

// AnswerPart answers the next part without a server. If it is the last part, s must not be used any more.
func (s *Split) AnswerPart(reply []byte) {
	cl := s.client
	cl.noteOwn(reply, s, Current, 1)
	c := s.add(cl.calls.take())
	c.hold(reply)
	c.state = madeHere
	s.left--
	cl.release()
}

// SetPartAside does for the next part what Client.SetAside does for a request.
func (s *Split) SetPartAside(r *Request, reason []byte) {
	s.add(s.client.calls.takeFor(r)).putAside(reason)
}

// sendMerged sends the reply to the oldest entry, a split request whose parts all have their replies.
func (cl *Client) sendMerged(c *call) {
	q, s := cl.calls, c.split
	if !cl.sendLargeElements(s) {
		cl.sendByMerge(s, c.next == nil)
	}
	for _, part := range s.parts {
		q.put(part)
	}
	clear(s.parts)
	clear(s.answers)
	*s = Split{Order: s.Order[:0], parts: s.parts[:0], answers: s.answers[:0], next: q.splits}
	if cap(s.Order) > orderKept {
		s.Order = nil
	}
	q.splits = s
}

// sendByMerge sends what the request's Merge makes of the replies to its parts. last says that the client waits for no other reply.
func (cl *Client) sendByMerge(s *Split, last bool) {
	q := cl.calls
	for _, part := range s.parts {
		part.join()
		s.answers = append(s.answers, part.held)
		cl.Held -= len(part.held)
	}
	q.merged = s.merge(q.merged[:0], s.answers, s.Order)
	switch {
	case cap(q.merged) > mergedKept:
		cl.give(q.merged)
		q.merged = nil
	case last:
		cl.sendLast(q.merged)
	default:
		cl.send(q.merged)
	}
}
