package multiplex

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"

	"kvorum/resp"
)

// socket is one connection. One goroutine writes to it, and another one reads.
type socket struct {
	mu          sync.Mutex
	changed     sync.Cond // tells the writer of batches and of SELECT's reply, the reader of free space, and both of the end
	conn        net.Conn  // nil until the connection is made
	ended       bool
	members     []*Member        // the oldest first
	batches     []batch          // requests that are not sent yet
	owed        []pendingReplies // replies that the server owes, in their order
	selectReply []byte           // what has come of the reply to the writer's SELECT
	undelivered int              // bytes of replies for which receivers have not called done
}

// batch is what one call of Handshake or Send was given.
type batch struct {
	from      *Member
	requests  []byte
	handshake bool
}

// pendingReplies is replies that the server owes.
type pendingReplies struct {
	to      *Member // nil: the reply is that to the writer's SELECT
	replies int
}

const (
	readBytes      = 64 << 10 // buffer space for one read
	undeliveredMax = 2 << 20  // the reader waits while receivers have not dealt with so many bytes
	unknownDB      = -1
)

// FullReply begins what a server at maxclients sends to a new connection, without a request.
const FullReply = "-ERR max number of clients"

var (
	// ErrFull ends a socket that has got FullReply.
	ErrFull    = errors.New("max number of clients reached")
	errUnasked = errors.New("the server sent an unsolicited reply")
)

func newSocket() *socket {
	t := &socket{}
	t.changed.L = &t.mu
	return t
}

// run makes the connection, and uses it until it ends.
func (t *socket) run(dial func() (net.Conn, error)) {
	conn, err := dial()
	if err != nil {
		t.end(err)
		return
	}
	t.mu.Lock()
	t.conn = conn
	if t.ended {
		_ = conn.Close() // nothing was sent
	}
	for _, m := range t.members {
		m.to.Opened()
	}
	t.mu.Unlock()
	go func() { t.end(t.read(conn)) }()
	if err := t.write(conn); err != nil {
		t.end(err)
	}
}

// end closes the connection, and tells all members.
func (t *socket) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked(err)
}

func (t *socket) endLocked(err error) {
	if t.ended {
		return
	}
	t.ended = true
	if t.conn != nil {
		go t.conn.Close() // with TLS, Close waits until the server takes a last record
	}
	for _, m := range t.members {
		m.to.Ended(err)
	}
	t.members, t.batches, t.owed = nil, nil, nil
	t.changed.Broadcast()
}

func (t *socket) add(p batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ended {
		t.batches = append(t.batches, p)
		t.changed.Broadcast()
	}
}

// write sends batches until the connection has ended. The batches of one database go together, since each change of the database
// takes a round trip.
func (t *socket) write(conn net.Conn) error {
	db := 0
	for {
		rest := t.awaitBatches()
		if rest == nil {
			return nil
		}
		for len(rest) > 0 {
			var some []batch
			if some, rest = take(rest, func(p batch) bool { return !p.handshake && p.from.db == db }); some == nil {
				next := rest[0]
				some, rest = take(rest, func(p batch) bool { return p.handshake == next.handshake && p.from.db == next.from.db })
			}
			var err error
			if db, err = t.writeIn(conn, db, some); err != nil {
				return err
			}
		}
	}
}

// awaitBatches returns the batches that are not sent yet; nil when the connection has ended.
func (t *socket) awaitBatches() (all []batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.batches == nil && !t.ended {
		t.changed.Wait()
	}
	all, t.batches = t.batches, nil
	return all
}

// take divides batches into those for which a function returns true, and the others. Both keep their order.
func take(all []batch, wanted func(batch) bool) (some, rest []batch) {
	for _, p := range all {
		if wanted(p) {
			some = append(some, p)
		}
	}
	return some, slices.DeleteFunc(all, wanted)
}

// writeIn sends handshakes, or other batches, for one database. db is the database that the connection has; the result is the one that
// it has afterwards.
func (t *socket) writeIn(conn net.Conn, db int, some []batch) (int, error) {
	wanted := some[0].from.db
	switch {
	case wanted == db:
	case some[0].handshake:
		db = unknownDB // the server may refuse the handshake's SELECT, and a handshake for database 0 has none
	default:
		reply, err := t.selectDB(conn, wanted)
		if err != nil {
			return db, err
		}
		if reply[0] == '-' {
			for _, p := range some {
				t.deliver(p.from, bytes.Repeat(reply, countRequests(p.requests)))
			}
			return db, nil
		}
		db = wanted
	}
	var pending []pendingReplies
	var out net.Buffers
	for _, p := range some {
		pending, out = append(pending, pendingReplies{p.from, countRequests(p.requests)}), append(out, p.requests)
	}
	t.expect(pending...)
	_, err := out.WriteTo(conn)
	return db, err
}

func (t *socket) expect(pending ...pendingReplies) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.owed = append(t.owed, pending...)
}

// selectDB sends SELECT and returns its reply. All earlier replies have been delivered then.
func (t *socket) selectDB(conn net.Conn, db int) (reply []byte, err error) {
	t.expect(pendingReplies{nil, 1})
	if _, err := conn.Write(resp.AppendCommandStrings(nil, "SELECT", strconv.Itoa(db))); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.owed) > 0 && !t.ended {
		t.changed.Wait()
	}
	reply, t.selectReply = t.selectReply, nil
	if t.ended {
		return nil, net.ErrClosed
	}
	return reply, nil
}

// anySize lets the parser accept all requests: the proxy has checked them.
var anySize = resp.Limits{MaxBulk: math.MaxInt64, MaxMultibulk: math.MaxInt32, MaxInline: resp.DefaultMaxInline}

func countRequests(b []byte) (count int) {
	var parser resp.Parser
	var request resp.Request
	for {
		n, ok, _, _ := parser.Next(b, &request, &anySize)
		if !ok {
			return count
		}
		b, count = b[n:], count+1
	}
}

// read brings replies to their members until the connection ends. It returns nil if the server has closed the connection.
func (t *socket) read(conn net.Conn) error {
	var cutter resp.ReplyCutter
	var in []byte
	for {
		in = slices.Grow(in, readBytes) // the cutter leaves only the beginning of a line, and limits its length
		n, err := conn.Read(in[len(in):cap(in)])
		in = in[:len(in)+n]
		used, problem := t.divide(&cutter, in)
		in = append(in[:0], in[used:]...)
		switch {
		case problem != nil:
			return problem
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
	}
}

// divide delivers the replies in the input, and returns how many bytes it has consumed.
func (t *socket) divide(cutter *resp.ReplyCutter, in []byte) (consumed int, err error) {
	for consumed < len(in) {
		t.mu.Lock()
		if len(t.owed) == 0 {
			t.mu.Unlock()
			if bytes.HasPrefix(in[consumed:], []byte(FullReply)) {
				return consumed, ErrFull
			}
			return consumed, errUnasked
		}
		d := t.owed[0]
		t.mu.Unlock()
		from, ended := consumed, true
		for n := 0; ended && d.replies > 0; consumed += n {
			if n, ended, err = cutter.Next(in[consumed:]); err != nil {
				return consumed, err
			} else if ended {
				d.replies--
			}
		}
		t.deliver(d.to, bytes.Clone(in[from:consumed]))
		t.settle(d)
		if !ended {
			break
		}
	}
	return consumed, nil
}

// settle notes what is left of the oldest entry of owed.
func (t *socket) settle(left pendingReplies) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.ended:
	case left.replies > 0:
		t.owed[0] = left
	case left.to == nil:
		t.changed.Broadcast()
		fallthrough
	default:
		t.owed = t.owed[1:]
	}
}

// deliver gives replies to a member, unless it has left; for nil to the writer. It waits while receivers are far behind.
func (t *socket) deliver(to *Member, replies []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.undelivered > undeliveredMax && !t.ended {
		t.changed.Wait()
	}
	if to == nil {
		t.selectReply = append(t.selectReply, replies...)
	} else if size := len(replies); size > 0 && slices.Contains(t.members, to) {
		t.undelivered += size
		to.to.Replies(replies, func() { t.delivered(size) })
	}
}

// delivered is told that a receiver has dealt with some bytes of replies.
func (t *socket) delivered(size int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.undelivered > undeliveredMax {
		t.changed.Broadcast()
	}
	t.undelivered -= size
}
