package order

// Again says when a request is set aside, so that it can be sent again.
type Again uint8

// The values of Again.
const (
	Never      Again = iota
	IfRefused        // the server has said that it has not executed the request
	IfNotDone        // as IfRefused, or the request was not sent: for requests that change data
	IfNoAnswer       // as IfNotDone, or the connection has ended before the reply: for requests that only read
)

// Request is a request of a client on its way to a server.
type Request struct {
	Bytes   []byte // borrowed
	Now     int64
	Command uint16 // number of the command, for Observer
	Again   Again
	// Bundles says that more requests follow at once, and that the reply may wait for theirs until [Calls.FlushBundles].
	Bundles bool
}

// state says how far an entry is.
type state uint8

const (
	sent     state = iota // the entry is in the queue of a connection
	answered              // all replies have come
	setAside              // the entry waits for Finish; held has the reason as an error reply
	madeHere              // held has replies that no server has made
)

// call is an entry of the queues: requests of one client that one server answers one after the other, or a
// reply that was made here.
type call struct {
	fields
	// inline is the first memory of request and held: short ones then lie in the cache lines next to their entry.
	inline [2][64]byte
}

// fields are all of an entry that is set anew for each use.
type fields struct {
	client  *Client // nil if the client is gone
	next    *call   // the client's next entry
	after   *call   // the connection's next entry
	left    int32   // replies that the server still owes
	count   int32   // number of the requests
	size    int     // bytes of the requests
	since   int64   // time of the requests
	command uint16
	share   uint16 // index in bundle.shares, if the entry is a share
	again   Again
	state   state
	unknown bool     // the server may or may not have executed the request
	piece   bool     // the entry comes from a dissolved bundle and is not its last one, so Client.removed does not count it
	request []byte   // the whole request if it may be sent again, else the beginning of the first one
	held    []byte   // replies that the client does not get yet
	pieces  [][]byte // large replies that come before held

	split    *Split // the parts, if the entry stands for a request that was split; such an entry is in no ConnQueue
	whole    *Split // the request that the entry is a part of; such an entry is in no client's queue
	question *Question
	copy     *Copy   // not nil until the Copy of ExpectCopied is final
	bundle   *bundle // in a client's queue the entry stands for this bundle, in a connection's for a share of it
}

// Current stands for the command of the request that a client is being served.
const Current = 1<<16 - 1

// Calls keeps unused entries of the clients and connections of one event loop.
type Calls struct {
	// HeldMax is how many bytes of replies may be held back for one client. Beyond it the client is disconnected.
	HeldMax int
	// Awaited is the number of the entries in the queues of all connections.
	Awaited int
	// OwnError, if it is not nil, is told that count requests of a client get an error that no server has made. command is
	// Request.Command, or Current. It must not send anything.
	OwnError func(cl *Client, reply []byte, command uint16, count int)

	free      *call
	freeCount int
	splits    *Split
	merged    []byte // memory in which replies are put together

	waiting         bundles // bundles to which a server owes a reply
	freeBundles     *bundle
	freeBundleCount int
}

const (
	bufferKept = 4 << 10 // largest buffer that an unused entry keeps
	freeMax    = 4096    // most unused entries that are kept
	headMax    = 128     // bytes that are kept of a request that is never sent again
)

func (q *Calls) take() *call {
	c := q.free
	if c == nil {
		c = &call{}
		c.request, c.held = c.inline[0][:0], c.inline[1][:0]
		return c
	}
	q.free, c.next = c.next, nil
	q.freeCount--
	return c
}

// takeFor returns an entry for one request of a client.
func (q *Calls) takeFor(r *Request) *call {
	c := q.take()
	c.left, c.count, c.size, c.since, c.command, c.again = 1, 1, len(r.Bytes), r.Now, r.Command, r.Again
	if r.Again == Never {
		c.request = append(c.request, r.Bytes[:min(len(r.Bytes), headMax)]...)
	} else {
		c.request = append(c.request, r.Bytes...)
	}
	return c
}

func (q *Calls) put(c *call) {
	if q.freeCount == freeMax {
		return
	}
	held, request := emptied(c.held), emptied(c.request)
	c.fields = fields{}
	c.next, c.held, c.request = q.free, held, request
	q.free = c
	q.freeCount++
}

// emptied returns a buffer without its bytes, or nil if it is too large to be kept.
func emptied(b []byte) []byte {
	if cap(b) > bufferKept {
		return nil
	}
	return b[:0]
}

// abandon forgets an entry whose client is gone. An entry in the queue of a connection stays there until its reply has come.
func (q *Calls) abandon(c *call) {
	c.client, c.next, c.whole = nil, nil, nil
	if c.state != sent {
		q.put(c)
	}
}

// hold keeps replies until the client has got the earlier ones.
func (c *call) hold(b []byte) {
	c.reserve(len(b))
	c.held = append(c.held, b...)
	c.client.holds(len(b))
}

// drop forgets the replies that are held.
func (c *call) drop() {
	c.client.Held -= c.heldBytes()
	c.pieces, c.held = nil, c.held[:0]
}
