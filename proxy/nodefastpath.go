package proxy

import (
	"cmp"
	"slices"

	"kvorum/acl"
	"kvorum/base/slot"
	"kvorum/netloop"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A client of the plain port is a client of the server and a session of the proxy. While the session waits for nothing, the server
// executes requests for its own keys directly, as for any client. So neither way overtakes the other.
//
// A pipeline that mixes own and other keys takes the session's way as a whole: the node's part then travels with the parts of other
// clients, and the client gets its replies in fewer writes.
//
// The node may lose a slot between Direct and the execution. Recover then puts the requests into the session's queue as if a connection had
// carried them, and the refused ones are sent again like any others. Retry does the same for requests that have changed nothing, and whose
// replies the server withholds later, because it has ceased to be the master before they were committed (min-sync-replicas).

// Host is the server's record of a client of the plain port. It is the Data of the client's connection.
type Host interface {
	// LocalClient returns what Welcome has returned; nil for a client of another port.
	LocalClient() any
	// LogIn makes the client a user of the node, or returns the error. user is "" for AUTH with a password alone.
	LogIn(user, password string) (refusal string)
	// LogOut makes the client the user default, and reports whether this user needs no password.
	LogOut() (authenticated bool)
	// Permissions returns those of the client's user at the node; nil if they allow everything.
	Permissions() *acl.Rules
	// Traffic returns the bytes of the requests that the node has executed directly, and of their replies.
	Traffic() (in, out uint64)
}

// LocalClient is a client of the plain port. Only its event loop may use it.
type LocalClient struct {
	session *session
	late    *order.ConnQueue // not nil while the server owes replies to requests that Recover has taken
	kept    []byte           // copy of the requests of the newest run, if Keep has been called for it
	writes  bool             // a request of the newest run may change data
}

// Welcome returns the LocalClient for a new connection, whose Data is its Host.
func (n *Node) Welcome(c *netloop.Conn) *LocalClient {
	s := newSession(n.pool.loopPools[c.Loop().ID], c)
	s.welcome()
	return &LocalClient{session: s}
}

// sessionOf returns the session of a connection, nil if the connection is not that of a client of the proxy.
func sessionOf(c *netloop.Conn) *session {
	switch d := c.Data.(type) {
	case *session:
		return d
	case Host:
		if g, ok := d.LocalClient().(*LocalClient); ok {
			return g.session
		}
	}
	return nil
}

// welcomeAtNode does what welcome does, for a client of the plain port.
func (s *session) welcomeAtNode(host Host) {
	s.authenticated, s.anonymous = host.LogOut(), false
	if s.authenticated {
		s.kind.Login = nobodyLoggedIn
		if s.loop.proxy.nodeSettings.Load().CertUsers {
			s.kind.Login = defaultLogin
		}
	}
}

// defaultLogin asks for the user default, which needs no password: a client must not get the user that the node's certificate names.
var defaultLogin = &backend.Login{Credentials: backend.Credentials{User: acl.DefaultName, Password: "nopass"}}

// checkAtNode does what checkAtServer does, for a client of the plain port: the node itself decides who may use its port.
func (s *session) checkAtNode(host Host, who backend.Credentials) (*backend.Login, []byte) {
	if refusal := host.LogIn(who.User, who.Password); refusal != "" {
		return nil, wire.Line(refusal)
	}
	login, rules := s.loopPool.remember(who), host.Permissions()
	myID := s.loop.proxy.commands.Find(wire.Words("CLUSTER", "MYID"))
	login.DeniedNodeID = rules != nil && myID != nil && !rules.Passes(myID.ID, nil)
	return login, nil
}

// deniedAtNode reports whether the node's permissions forbid a request to a client of the plain port. It is for requests that the proxy
// would answer itself.
func (s *session) deniedAtNode(r *rule, args [][]byte) bool {
	host, atNode := s.conn.Data.(Host)
	if !atNode {
		return false
	}
	rules := host.Permissions()
	if rules == nil {
		return false
	}
	why, _ := rules.Check(s.loop.permissions.Request(r.spec, args, int(s.kind.DB), s.loopPool.databases))
	return why != acl.Allowed
}

// Serve does what netloop.Handler.Serve does: the session gets the requests.
func (g *LocalClient) Serve(in []byte) (consumed, need int) { return g.session.serve(in) }

// Closed must be called when the connection has ended.
func (g *LocalClient) Closed() {
	g.session.closed()
	g.session.loop.runJobsSoon()
}

// Subscribed reports whether the client has subscriptions.
func (g *LocalClient) Subscribed() bool { return g.session.topics != nil }

// Queued returns the memory of the client's transaction in the proxy, and the number of its commands.
func (g *LocalClient) Queued() (bytes, commands int) {
	t := cmp.Or(g.session.txn, g.session.executing)
	if t == nil {
		return 0, 0
	}
	return t.queue.bytes(), len(t.queue.rules)
}

// Busy reports whether a request of the client has no reply yet.
func (g *LocalClient) Busy() bool { return !g.session.Idle() || g.session.job != nil }

// Alone reports whether all requests of the client have their replies. If not, the client is served again when they have.
func (g *LocalClient) Alone() bool { return g.session.alone() }

// Choices returns what the client has chosen by SELECT, HELLO and CLIENT NO-TOUCH.
func (g *LocalClient) Choices() (db int, proto uint8, noTouch bool) {
	kind := &g.session.kind
	return int(kind.DB), kind.Proto, kind.NoTouch
}

// A run is the requests at the front of a client's input that the server executes directly.

const (
	runMin = 16 // requests for own keys that are executed directly although other requests follow them
	// runBytesMax is the size in bytes of a run of several requests. The server may destroy a very large request that it executes, so
	// such a request must not share a run with one that Recover has to read.
	runBytesMax = 64 << 10
)

// Direct returns the number and the size of the requests of the next run; there may be none. own has the slots that
// the node serves and that are not moving.
func (g *LocalClient) Direct(in []byte, own *slot.Set) (requests, bytes int) {
	s := g.session
	lp := s.loop
	if s.special || g.Busy() || s.Ending() || s.parser.Pending() && !s.completes(in) || lp.proxy.node.selfConn(s.loopPool) == nil {
		return 0, 0
	}
	if s.mustAskGate() {
		return 0, 0
	}
	s.pass.clearedUpTo = 0 // the session does not count the bytes of a run
	var parser resp.Parser
	writes := false
	for bytes < len(in) {
		n, ok, _, _ := parser.Next(in[bytes:], &lp.request, &lp.limits) // the session reports what is no request
		if !ok || requests > 0 && bytes+n > runBytesMax {
			break
		}
		args := lp.request.Args
		r := s.loopPool.ruleOf(args)
		if r == nil || lp.request.Inline || !lp.hasOwnKeys(r, args, own) {
			if requests < runMin {
				return 0, 0
			}
			break
		}
		requests, bytes, writes, s.last = requests+1, bytes+n, writes || !r.reads, r.id
	}
	g.writes = writes
	return requests, bytes
}

// completes reports whether the input has the end of the request that the session's parser has begun. The parser goes on where it has
// stopped, so a request that comes in many pieces is not read again for each of them.
func (s *session) completes(in []byte) bool {
	parser := s.parser
	_, ok, _, _ := parser.Next(in, &s.loop.request, &s.loop.limits)
	if ok {
		s.parser.Reset()
	}
	return ok
}

// hasOwnKeys reports whether a request needs nothing of the proxy, and all its keys have the same slot, which is one of a set. Scripts
// need the proxy, which loads them where they are missing, and so do cursors, which it stamps.
func (lp *loop) hasOwnKeys(r *rule, args [][]byte, own *slot.Set) bool {
	if r.way > inParts || !r.keyed || r.spec.RunsScripts || r.cursor || !r.spec.ArityOK(len(args)) {
		return false
	}
	if r.oneKey && r.first > 0 && r.first < len(args) {
		return own.Has(slot.Of(args[r.first]))
	}
	keys := lp.keysOf(r, args)
	if len(keys) == 0 {
		return false
	}
	at := slot.Of(keys[0])
	for _, key := range keys[1:] {
		if slot.Of(key) != at {
			return false
		}
	}
	return own.Has(at)
}

// First makes the first request of the input a run, whatever its keys are, and returns its size. It is for a request of an earlier run
// that the server has begun and wants to get once more.
func (g *LocalClient) First(in []byte) (bytes int) {
	var parser resp.Parser
	lp := g.session.loop
	n, _, _, _ := parser.Next(in, &lp.request, &lp.limits) // after an error the server gets all input, and finds the error too
	if n == 0 {
		n = len(in)
	}
	g.writes = true
	return n
}

// Ran is told that the server has executed count requests of the newest run.
func (g *LocalClient) Ran(count int) {
	s := g.session
	g.kept = g.kept[:0]
	s.requests, s.seen = s.requests+uint64(count), s.loop.net.Now
	if !g.writes {
		return
	}
	if k := s.loop.proxy.node.selfConn(s.loopPool); k != nil && !slices.Contains(s.wrote, k) {
		s.noteWrite(k)
	}
}

// Recover looks at the replies to the requests of a run that the server has consumed; the last reply may be missing. It reports whether
// the node has refused a request that may succeed later or elsewhere. The client must not get these replies then: they have to go to
// Take, and so has the missing one.
func (g *LocalClient) Recover(requests, replies []byte) bool {
	refused := false
	for _, reply := range wire.Cut(replies) {
		refused = refused || g.Refuses(reply)
	}
	if refused {
		g.expect(requests)
	}
	return refused
}

// Keep copies the requests of the newest run for Retry. The server has executed them without a change, and has made all their replies.
func (g *LocalClient) Keep(requests []byte) {
	if len(requests) <= runBytesMax {
		g.kept = append(g.kept, requests...)
	}
}

// Retry is told that the server withholds all replies to the newest run, which has changed nothing. It reports whether the LocalClient has the
// requests. The errors in place of the replies have to go to Take then, and the requests are sent again.
func (g *LocalClient) Retry() bool {
	if g.late == nil && len(g.kept) > 0 {
		g.expect(g.kept)
	}
	return g.late != nil
}

// expect puts requests that the server has consumed into the session's queue. Their replies come through Take.
func (g *LocalClient) expect(requests []byte) {
	s := g.session
	lp := s.loop
	g.late = &order.ConnQueue{}
	g.late.Init(&lp.calls, g)
	var parser resp.Parser
	for len(requests) > 0 {
		n, _, _, _ := parser.Next(requests, &lp.request, &lp.limits) // Direct has checked the requests
		r := s.loopPool.ruleOf(lp.request.Args)
		g.late.Expect(&s.Client, &order.Request{Bytes: requests[:n], Now: lp.net.Now, Command: r.id, Again: order.IfNotDone})
		requests = requests[n:]
	}
}

// Recovers reports whether the server's replies have to go to Take.
func (g *LocalClient) Recovers() bool { return g.late != nil }

// Take gets replies, or a piece of one, after Recover or Retry.
func (g *LocalClient) Take(replies []byte) {
	if len(replies) == 0 {
		return
	}
	if _, err := g.late.Take(replies); err != nil {
		g.session.conn.Close()
	} else if g.late.Idle() {
		g.late = nil
	}
	g.session.loop.runJobsSoon()
}

// Refuses implements order.Observer.
func (g *LocalClient) Refuses(reply []byte) bool {
	return backend.RefusalOf(reply, g.session.loopPool.layout.settings) != backend.NotRefused
}

// Answered implements order.Observer.
func (*LocalClient) Answered(*order.Client, uint16, int, int64, []byte) {}
