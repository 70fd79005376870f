package backend

import (
	"bytes"
	"slices"
	"time"

	"kvorum/base/ascii"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// Subscribers are connections of one event loop, one to each master, on which servers send messages. While they are wanted, a connection
// that ends is made anew, and a new master gets one.
type Subscribers struct {
	group     *Group
	kind      Kind
	listener  Listener
	ByBackend map[*Backend]*Subscriber
	Wanted    bool
	Standbys  []*Backend // servers besides the masters that get a connection; the Listener sets them before Maintain
	retry     timer.Timer
	pause     time.Duration // before the next attempt to make the missing connections
}

// Listener gets the messages of a set of Subscribers.
type Listener interface {
	Opened(e *Subscriber)                  // there is a new connection: the server has to be told what to send
	Received(e *Subscriber, v *resp.Value) // the server has sent something; v is borrowed
	Closed(e *Subscriber)
}

// Subscriber is the connection of a set of Subscribers to one master.
type Subscriber struct {
	set       *Subscribers
	Conn      *Conn
	pings     []ping
	complaint []byte // first error since the newest answer to PING
	awaitedAt int64  // since when pings have waited without any input from the server
	wokeAt    int64  // when the server has last ended a silence of SilenceShort; 0 if never
	backlog   int    // bytes that addToBacklog has counted since the server's last input
	unread    []byte // while the Listener receives: the input behind its value
	Works     bool   // the server has answered a PING
	Refused   bool   // the server has refused to send messages
	Kept      bool   // Maintain leaves the connection open although its server is no master; the Listener closes it
	Data      any    // for the Listener
}

// ping is a PING that has no answer yet.
type ping struct {
	sentAt int64
	done   func(complaint []byte, heard bool)
}

// SilenceShort is the time without a reply after which the proxy turns to another server, where a false alarm does no harm.
const SilenceShort = 250 * time.Millisecond

const (
	retryPauseMin = 10 * time.Millisecond
	retryPauseMax = time.Second
)

// Init prepares a set without connections. Its connections have a kind, apart from its Use.
func (es *Subscribers) Init(g *Group, kind Kind, h Listener) {
	kind.Use = Subscription
	*es = Subscribers{group: g, kind: kind, listener: h, ByBackend: map[*Backend]*Subscriber{}, pause: retryPauseMin}
	es.retry.Fn = es.Maintain
}

// Want says whether the connections are needed.
func (es *Subscribers) Want(wanted bool) {
	if wanted != es.Wanted || slices.ContainsFunc(es.group.Masters, func(p *Backend) bool { return es.ByBackend[p] == nil }) {
		es.Wanted = wanted
		es.Maintain()
	}
}

// Maintain closes the connections that are not needed, and makes those that are missing.
func (es *Subscribers) Maintain() {
	servers := slices.Concat(es.group.Masters, es.Standbys)
	for p, e := range es.ByBackend {
		if !es.Wanted || !e.Kept && !slices.Contains(servers, p) {
			e.Conn.Close()
		}
	}
	for i, p := range servers {
		if !es.Wanted || es.ByBackend[p] != nil || p.Server == nil {
			continue
		}
		kind := es.kind
		kind.Replica = i >= len(es.group.Masters)
		k, _ := p.Connect(kind)
		if k == nil {
			es.maintainLater()
			continue
		}
		k.subscriber = &Subscriber{set: es, Conn: k}
		es.ByBackend[p] = k.subscriber
		es.listener.Opened(k.subscriber)
	}
}

// maintainLater calls Maintain after a pause, which grows while connections keep failing.
func (es *Subscribers) maintainLater() {
	if es.Wanted && !es.retry.IsSet() {
		es.group.Loop.Timers.Soon(&es.retry, es.pause)
		es.pause = min(2*es.pause, retryPauseMax)
	}
}

// List returns all connections.
func (es *Subscribers) List() (all []*Subscriber) {
	for _, e := range es.ByBackend {
		all = append(all, e)
	}
	return all
}

// Send sends a request whose reply matters only if it is an error.
func (e *Subscriber) Send(args ...[]byte) {
	request := resp.AppendCommand(nil, args...)
	e.Conn.Send(request)
	e.addToBacklog(len(request))
}

// Ping calls done when the server has executed all that was sent, or the connection has ended. complaint is the first error that the server
// has sent since the PING before.
func (e *Subscriber) Ping(done func(complaint []byte, heard bool)) {
	now := e.set.group.Loop.Now()
	if len(e.pings) == 0 {
		e.awaitedAt = now
	}
	e.Send([]byte("PING"))
	e.pings = append(e.pings, ping{now, done})
	e.addToBacklog(pingBytes)
}

// Pinging reports whether the server owes the answer to a PING.
func (e *Subscriber) Pinging() bool { return len(e.pings) > 0 }

// SilentFor reports whether the server owes the answer to a PING, and has sent nothing at all for some time.
func (e *Subscriber) SilentFor(limit time.Duration) bool {
	return len(e.pings) > 0 && e.set.group.Loop.Now()-e.awaitedAt >= int64(limit)
}

// AwakeFor reports whether the server's last silence has ended at least some time ago.
func (e *Subscriber) AwakeFor(least time.Duration) bool {
	return e.wokeAt == 0 || e.set.group.Loop.Net.Now-e.wokeAt >= int64(least)
}

// serve reads what the server has sent.
func (e *Subscriber) serve(in []byte) (consumed, need int) {
	lp := e.set.group.Loop
	parser := lp.Parser
	if e.SilentFor(SilenceShort) {
		e.wokeAt = lp.Net.Now
	}
	e.awaitedAt, e.backlog = lp.Net.Now, 0
	for consumed < len(in) && !e.Conn.socket.Closing() {
		v, n, wanted, err := parser.Next(in[consumed:])
		if err != nil {
			e.Conn.Abort(err.Error())
		}
		if n == 0 {
			return consumed, wanted
		}
		e.unread = in[consumed+n:]
		e.take(&v, in[consumed:consumed+n])
		consumed, e.unread = len(in)-len(e.unread), nil
	}
	return consumed, 0
}

// TakeNext returns the next message if it has arrived and begins with head, and nil otherwise. The Listener then does not get it again.
// Only for Listener.Received, whose value it invalidates. The bytes are borrowed.
func (e *Subscriber) TakeNext(head []byte) (message []byte) {
	if !bytes.HasPrefix(e.unread, head) {
		return nil
	}
	_, n, _, _ := e.set.group.Loop.Parser.Next(e.unread) // serve meets an error again
	if n == 0 {
		return nil
	}
	message, e.unread = e.unread[:n], e.unread[n:]
	return message
}

// take handles one reply or message, whose bytes are raw.
func (e *Subscriber) take(v *resp.Value, raw []byte) {
	pong := v.Type == '+' && string(v.Str) == "PONG" || v.Type == '*' && len(v.Elems) == 2 && ascii.EqualFold(v.Elems[0].Str, "pong")
	switch {
	case pong && len(e.pings) > 0:
		done, complaint := e.pings[0].done, e.complaint
		e.Conn.Backend.noteRoundTrip(e.pings[0].sentAt)
		if !e.Works {
			e.Works, e.set.pause = true, retryPauseMin
		}
		e.pings, e.complaint = e.pings[1:], nil
		done(complaint, true)
		return
	case !v.IsError():
	case refusesPing(raw):
		e.Conn.Abort(string(v.Str))
		return
	case e.complaint == nil:
		e.complaint = bytes.Clone(raw)
	}
	e.set.listener.Received(e, v)
}

// refusesPing reports whether an error may be the reply to PING.
func refusesPing(reply []byte) bool {
	return CannotWork(reply) || bytes.HasPrefix(reply, []byte("-NOAUTH")) || bytes.HasPrefix(reply, []byte("-MASTERDOWN")) ||
		bytes.HasPrefix(reply, []byte("-MISCONF")) || bytes.Contains(reply, []byte("'ping'"))
}

// ended is called when the connection has ended.
func (e *Subscriber) ended() {
	es := e.set
	delete(es.ByBackend, e.Conn.Backend)
	for _, p := range e.pings {
		p.done(nil, false)
	}
	e.pings = nil
	es.listener.Closed(e)
	if e.Works { // the pause may have grown because of another server
		es.group.Loop.Timers.Stop(&es.retry)
		es.pause = retryPauseMin
	}
	es.maintainLater()
}
