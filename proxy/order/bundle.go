package order

import "kvorum/resp"

// A bundle is short requests that a client has sent at one time. Each server's share of them is one entry of its ConnQueue, and the client
// gets all replies in one write, as from a single server. Without bundles each request needs an entry, and each server causes a write.
//
//	client's queue   ─► bundle ─►       items    0  1  2  3  4
//	conn to server 1 ─► share  ─►       share    0 ───► 2 ► 3
//	conn to server 2 ─► share  ─►       share       1 ──────► 4
//
// A bundle knows only the usual case: replies that are short, whole, and no errors, and that come soon. For anything else it is dissolved
// into the entries that its requests would have had without it.
type bundle struct {
	entry    *call // stands for the bundle in the client's queue
	since    int64
	items    []item
	shares   []share
	requests []byte // all requests in their order
	replies  []byte // the replies in the order in which they have come
	left     int    // shares whose servers owe a reply

	older, newer *bundle // neighbours in Calls.waiting; newer also links the unused bundles
}

// item is a request of a bundle.
type item struct {
	from, to           uint16 // the request in bundle.requests
	replyFrom, replyTo uint16 // the reply in bundle.replies; replyTo is 0 until the reply has come
	next               uint16 // the next item of the same share
	command            uint16
	again              Again
}

// share is items of one command that follow each other on one connection.
type share struct {
	conn        *ConnQueue
	entry       *call  // stands for the share in the connection's queue; nil when all replies have come
	first, last uint16 // the oldest item without a reply, and the newest item
}

const (
	bundledMax  = 1 << 10  // longest request in a bundle
	bundleBytes = 16 << 10 // most bytes of a bundle's requests, and of its replies
	bundleItems = 256      // most requests in a bundle
	bundlesKept = 256      // most unused bundles that are kept
)

// bundles is a list of bundles, the oldest first.
type bundles struct{ oldest, newest *bundle }

func (l *bundles) add(b *bundle) {
	b.older, b.newer = l.newest, nil
	if b.older == nil {
		l.oldest = b
	} else {
		b.older.newer = b
	}
	l.newest = b
}

func (l *bundles) remove(b *bundle) {
	if b.older == nil {
		l.oldest = b.newer
	} else {
		b.older.newer = b.newer
	}
	if b.newer == nil {
		l.newest = b.older
	} else {
		b.newer.older = b.older
	}
}

// bundleFor returns the bundle that takes a request, which may be a new one; nil if the request needs an entry of its own.
func (cl *Client) bundleFor(r *Request) *bundle {
	if len(r.Bytes) > bundledMax {
		return nil
	}
	if c := cl.last; c != nil && c.bundle != nil {
		if b := c.bundle; b.since == r.Now && b.left > 0 && len(b.items) < bundleItems && len(b.requests)+len(r.Bytes) <= bundleBytes {
			return b
		}
	}
	if !r.Bundles {
		return nil
	}
	q := cl.calls
	b := q.freeBundles
	if b == nil {
		b = &bundle{}
	} else {
		q.freeBundles = b.newer
		q.freeBundleCount--
	}
	b.entry, b.since = q.take(), r.Now
	b.entry.bundle = b
	cl.append(b.entry)
	cl.pipelined = true
	q.waiting.add(b)
	return b
}

func (q *Calls) putBundle(b *bundle) {
	if q.freeBundleCount == bundlesKept {
		return
	}
	clear(b.shares)
	b.items, b.shares, b.requests, b.replies = b.items[:0], b.shares[:0], b.requests[:0], b.replies[:0]
	b.entry, b.left, b.older, b.newer = nil, 0, nil, q.freeBundles
	q.freeBundles = b
	q.freeBundleCount++
}

// expectIn notes that the next request of the connection is the next item of a bundle.
func (k *ConnQueue) expectIn(b *bundle, r *Request) {
	n, from := uint16(len(b.items)), len(b.requests)
	b.requests = append(b.requests, r.Bytes...)
	b.items = append(b.items, item{})
	it := &b.items[n]
	it.from, it.to, it.command, it.again = uint16(from), uint16(len(b.requests)), r.Command, r.Again
	c := k.last
	if c == nil || c.bundle != b || c.command != r.Command {
		c = k.calls.take()
		c.client, c.bundle, c.share, c.since, c.command = b.entry.client, b, uint16(len(b.shares)), r.Now, r.Command
		b.shares = append(b.shares, share{conn: k, entry: c, first: n, last: n})
		b.left++
		c.client.owed++
		k.append(c)
	}
	sh := &b.shares[c.share]
	b.items[sh.last].next, sh.last = n, n
	c.left++
	c.size += len(r.Bytes)
}

// takeShare takes replies to the oldest entry, a share, from the front of the input, and returns their size. If the input has
// an unusual reply to the share, the bundle is dissolved.
func (k *ConnQueue) takeShare(in []byte) (consumed int) {
	c := k.first
	b, cl := c.bundle, c.client
	sh, base := &b.shares[c.share], len(b.replies)
	first, count, size := &b.items[sh.first], int32(0), 0
	for at := sh.first; count < c.left && consumed < len(in); count++ {
		n := resp.ShortReply(in[consumed:])
		if n == 0 {
			n = usualReply(in[consumed:])
		}
		if n == 0 || base+consumed+n > bundleBytes {
			break
		}
		it := &b.items[at]
		it.replyFrom, it.replyTo = uint16(base+consumed), uint16(base+consumed+n)
		consumed, size, at = consumed+n, size+int(it.to-it.from), it.next
		sh.first = at
	}
	if count > 0 {
		b.replies = append(b.replies, in[:consumed]...)
		c.left, c.size, k.Replies = c.left-count, c.size-size, k.Replies+int64(count)
		cl.holds(consumed)
		cl.waitsLess(size)
		k.observer.Answered(cl, c.command, int(count), c.since, b.requests[first.from:first.to])
	}
	switch {
	case c.left == 0:
		k.calls.put(k.remove())
		sh.entry = nil
		b.left--
		if b.left == 0 {
			k.calls.waiting.remove(b)
			cl.release()
		}
		cl.left()
	case consumed < len(in):
		k.calls.dissolve(b)
		cl.release()
	}
	return consumed
}

// usualReply returns the size of the reply at the front of the input; 0 if the reply is not whole, or is an error or a message.
func usualReply(in []byte) int {
	var cutter resp.ReplyCutter
	if in[0] == '-' || in[0] == '>' {
		return 0
	}
	if n, ended, err := cutter.Next(in); ended && err == nil {
		return n
	}
	return 0
}

// sendBundle sends the replies of the oldest entry, a bundle that has all of them.
func (cl *Client) sendBundle(c *call) {
	q, b := cl.calls, c.bundle
	replies := b.replies
	if len(b.shares) > 1 {
		replies = q.merged[:0]
		for i := range b.items {
			it := &b.items[i]
			replies = append(replies, b.replies[it.replyFrom:it.replyTo]...)
		}
		q.merged = replies
	}
	cl.Held -= len(replies)
	if c.next == nil {
		cl.sendLast(replies)
	} else {
		cl.send(replies)
	}
	q.putBundle(b)
}

// dissolve gives each request of a bundle an entry of its own. It sends nothing: the caller has to call release if the bundle may be the
// client's oldest entry.
func (q *Calls) dissolve(b *bundle) {
	var entries [bundleItems]*call
	for _, sh := range b.shares {
		if sh.entry != nil {
			q.dissolveShare(b, sh, &entries)
		}
	}
	before := b.entry // stays in the client's queue, without a reply
	cl, behind := before.client, before.next
	before.bundle, before.state = nil, madeHere
	for i, it := range b.items {
		c := entries[i]
		if c == nil {
			c = q.take()
			c.state, c.held = answered, append(c.held, b.replies[it.replyFrom:it.replyTo]...)
		} else {
			c.left, c.size = 1, int(it.to-it.from)
		}
		c.client, c.count, c.since, c.command, c.again = cl, 1, b.since, it.command, it.again
		c.request = append(c.request, b.requests[it.from:it.to]...)
		before.next, before.piece, before = c, true, c
	}
	before.next = behind
	if behind == nil {
		cl.last = before
	}
	if b.left > 0 {
		q.waiting.remove(b)
	}
	q.putBundle(b)
}

// dissolveShare puts an entry for each item without a reply in the place of a share in its ConnQueue, and notes these entries by item.
func (q *Calls) dissolveShare(b *bundle, sh share, entries *[bundleItems]*call) {
	c, behind := sh.entry, sh.entry.after
	c.client.owed += c.left - 1
	q.Awaited += int(c.left - 1)
	c.bundle, entries[sh.first] = nil, c
	for at := sh.first; at != sh.last; {
		at = b.items[at].next
		c.after = q.take()
		c, entries[at] = c.after, c.after
	}
	c.after = behind
	if behind == nil {
		sh.conn.last = c
	}
}

// dissolveAll dissolves the bundles of a client, and sends nothing.
func (cl *Client) dissolveAll() {
	for c := cl.first; c != nil; c = c.next {
		if c.bundle != nil {
			cl.calls.dissolve(c.bundle)
		}
	}
}

// FlushBundles ends the wait of replies for those to later requests of their bundles, if the requests have come at a time or before it. It returns
// the time of the oldest bundle that still waits for a server.
func (q *Calls) FlushBundles(before int64) (since int64, waits bool) {
	for b := q.waiting.oldest; b != nil; b = q.waiting.oldest {
		if b.since > before {
			return b.since, true
		}
		cl := b.entry.client
		q.dissolve(b)
		cl.release()
	}
	return 0, false
}
