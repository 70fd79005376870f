package frontend

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"kvorum/acl"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/resp"
)

// On the port cluster-plain-port a cluster looks like one server. A client of this port is an ordinary Client, with all limits of
// such, that also has a LocalClient. The LocalClient says which requests the engine may execute; it serves all others itself, over
// connections to the nodes. So the engine never sees a request of such a client that names no keys.

// ProxyPort is the proxy behind cluster-plain-port. It runs on the event loops of the Frontend.
type ProxyPort interface {
	// Handler gets the events of the connections for which Owns holds, and every Tick.
	netloop.Handler
	// Owns reports whether a connection is one that the proxy has made to a node.
	Owns(c *netloop.Conn) bool
	// Ready reports whether the proxy takes clients.
	Ready() bool
	// Welcome returns the LocalClient for a new connection, whose Data is its Client.
	Welcome(c *netloop.Conn) LocalClient
	// Stop is called before the event loops end, and Close afterwards.
	Stop()
	Close()
}

// LocalClient is the proxy's side of one client of the ProxyPort. Only the client's event loop uses it. proxy.LocalClient describes the methods.
type LocalClient interface {
	// The client's state at the proxy.
	Busy() bool
	Alone() bool
	Subscribed() bool
	Queued() (bytes, commands int)
	Choices() (db int, proto uint8, noTouch bool)
	Closed()

	// Direct and First choose a run of requests that the engine executes, and Ran follows. Serve takes all other requests.
	Direct(in []byte, own *slot.Set) (requests, bytes int)
	First(in []byte) (bytes int)
	Ran(count int)
	Serve(in []byte) (consumed, need int)

	// The proxy sends requests of a run again if the node has refused them, or withholds their replies.
	Recover(requests, replies []byte) bool
	Keep(requests []byte)
	Retry() bool
	Recovers() bool
	Take(replies []byte)
}

// directRun is the requests at the front of a client's input that the engine executes, although the client has a LocalClient.
type directRun struct{ requests, bytes int }

// plainPort is the Data of a connection that the plain port has accepted, until Open.
type plainPort struct{}

// EventLoops returns the event loops, on which a ProxyPort has to run. It must be called after Attach.
func (f *Frontend) EventLoops() *netloop.Server { return f.net }

// OpenPlainPort lets a proxy serve the clients of cluster-plain-port. It must be called after Attach and before Sockets.Listen.
func (f *Frontend) OpenPlainPort(p ProxyPort) { f.proxy, f.Sockets.routed.data = p, plainPort{} }

// ownedByProxy reports whether a connection is one that the proxy behind the plain port has made.
func (f *Frontend) ownedByProxy(c *netloop.Conn) bool { return f.proxy != nil && f.proxy.Owns(c) }

// proxyRefusal returns the error for a connection that has come through the plain port while the proxy takes no clients, else "".
func (f *Frontend) proxyRefusal(c *netloop.Conn) string {
	switch _, plain := c.Data.(plainPort); {
	case !plain:
		// Clients of the other ports do not depend on the proxy.
	case !f.proxy.Ready():
		return "-LOADING Redis is loading the dataset in memory\r\n"
	case f.eng.View().Fenced:
		return command.ErrFenced + "\r\n"
	}
	return ""
}

// CloseUnaware closes the clients that would not leave a fenced node by themselves: those of the plain port, and those that wait for
// messages or invalidations. Not to be called on a loop.
func (f *Frontend) CloseUnaware() {
	for _, state := range f.loops {
		state.run(func() {
			for _, cl := range state.sessions {
				if cl.local != nil || cl.Flags&(command.Subscribed|command.Tracking) != 0 {
					cl.Conn.CloseAfterWrite()
				}
			}
		})
	}
}

// listenRouted opens the sockets of cluster-plain-port, or makes them follow bind and the encryption of the node. It returns false
// after a failure, which has been logged.
func (s *Sockets) listenRouted() bool {
	at := &s.routed
	if at.data == nil {
		return true
	}
	var encryption *netloop.TLS
	if s.nodesUseTLS() {
		encryption = s.tls.tls
	}
	if at.tls != encryption {
		s.closeSockets(at.list)
		at.list, at.tls = nil, encryption
	}
	return s.listenTCP(at, int(s.cfg.Int("cluster-plain-port")))
}

// nodesUseTLS reports whether the plain port is encrypted, and the connections that pass its requests on.
func (s *Sockets) nodesUseTLS() bool {
	return s.cfg.Bool("tls-cluster") || s.cfg.Int("port") == 0 && s.cfg.Int("tls-port") != 0
}

// relistenRouted is the hook of the directives that the sockets of cluster-plain-port depend on.
func (s *Sockets) relistenRouted() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready && !s.listenRouted() {
		return errors.New(errListenBind)
	}
	return nil
}

// NodeAccess returns where the node reaches its own port for clients, and the encryption for this port and those of other nodes;
// address is "" if the node has no such port. The caller holds the lock of the configuration.
func (s *Sockets) NodeAccess() (address string, config *tls.Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := &s.plain
	if e := s.encryption.Load(); e != nil && s.nodesUseTLS() {
		at, config = &s.tls, e.Client
	}
	for _, t := range at.list {
		own := netip.MustParseAddrPort(t.Addr())
		switch ip := own.Addr(); {
		case ip.IsLoopback():
			return t.Addr(), config
		case ip.IsUnspecified() && ip.Is4():
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), own.Port()).String(), config
		case ip.IsUnspecified():
			return netip.AddrPortFrom(netip.IPv6Loopback(), own.Port()).String(), config
		case address == "":
			address = t.Addr()
		}
	}
	return address, config
}

// LocalClient implements proxy.Host.
func (cl *Client) LocalClient() any { return cl.local }

// Permissions implements proxy.Host.
func (cl *Client) Permissions() *acl.Rules { return cl.User.Limits() }

// Traffic implements proxy.Host.
func (cl *Client) Traffic() (in, out uint64) { return cl.NetIn, cl.NetOut }

// LogIn implements proxy.Host.
func (cl *Client) LogIn(user, password string) (refusal string) {
	f := cl.state.f
	users := f.eng.Users
	if user == "" {
		user = acl.DefaultName
		if users.NeedsNoPassword() {
			return errNoPassword
		}
	}
	u := users.Login([]byte(user), []byte(password))
	if u == nil {
		users.Log.Add(acl.Entry{Reason: acl.DeniedLogin, Context: "toplevel", Object: "AUTH", User: user, Client: cl.Describe()}, f.Clock.NowMs())
		return errWrongPass
	}
	cl.SetUser(u)
	cl.Flags |= command.Authenticated
	return ""
}

// Errors of LogIn, as AUTH words them.
const (
	errNoPassword = "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	errWrongPass  = "-WRONGPASS invalid username-password pair or user is disabled."
)

// LogOut implements proxy.Host.
func (cl *Client) LogOut() (authenticated bool) {
	users := cl.state.f.eng.Users
	cl.SetUser(users.Default())
	authenticated = users.Open()
	cl.Flags &^= command.Authenticated
	if authenticated {
		cl.Flags |= command.Authenticated
	}
	return authenticated
}

// direct returns the requests at the front of the input that the engine executes now, and prepares the session for them. waits says
// that the client must not be served at all now.
func (cl *Client) direct(in []byte) (run directRun, waits bool) {
	g, eng := cl.local, cl.state.f.eng
	switch {
	case cl.Flags&command.Postponed != 0 && cl.PinWait == nil: // the LocalClient has resumed the connection, after LocalClient.Recover
		cl.Conn.Pause()
		return run, true
	case cl.Flags&command.Postponed != 0, cl.Task != nil, cl.held.size > 0:
		cl.Conn.Park()
		return run, true
	case cl.PinWait != nil: // only the engine can end the wait of its request
		return directRun{1, g.First(in)}, !g.Alone()
	case cl.sliced && cl.state.f.commits.on():
		// Each further slice would wait for a commit of its own. On the LocalClient's connection to this node, they need not.
		cl.sliced = false
		return run, false
	}
	run.requests, run.bytes = g.Direct(in, &eng.View().Own)
	if run.requests == 0 {
		return run, false
	}
	db, proto, noTouch := g.Choices()
	if eng.KS.DB(db) == nil { // other nodes have more databases than this one
		return directRun{}, false
	}
	cl.DB, cl.Proto = eng.KS.DB(db), proto
	cl.Flags &^= command.NoTouch
	if noTouch {
		cl.Flags |= command.NoTouch
	}
	return run, false
}

// route gives the input to the client's LocalClient.
func (cl *Client) route(in []byte) (consumed, need int) {
	cl.LastSeen = cl.state.f.Clock.NowMs()
	return cl.local.Serve(in)
}

// ran is called when the engine has consumed requests of a run, has executed count of them, and has appended their replies to the loop's
// output from a position on. If the node has sent a request away, ran holds the replies and returns true: the LocalClient gets them when the
// log has the writes among the requests.
func (cl *Client) ran(run directRun, count int, requests []byte, from int) (held bool) {
	state, l := cl.state, cl.state.loop
	cl.local.Ran(count)
	if count == run.requests || !cl.local.Recover(requests, l.Out[from:]) {
		if state.f.commits.on() && cl.Task == nil && cl.Ran&command.Acted == 0 {
			cl.local.Keep(requests)
		}
		return false
	}
	w := cl.shows()
	cl.holdOut(from, state.worker.AOFMark().Number, &w)
	return true
}

// recoverLate has the LocalClient send a long command again that was redirected after it had left the loop. The reply then goes to the
// LocalClient. That is not possible behind replies that are still held: they would go there, too.
func (cl *Client) recoverLate(reply [][]byte) {
	if u := cl.Unfinished; u != nil && u.Refused && !cl.closed && !cl.recovers() && cl.held.size == 0 {
		cl.local.Recover(resp.AppendCommand(nil, u.Args...), reply[0])
	}
}

// retryHeld is called for held replies that will never be committed. If the client is one of the plain port and has changed nothing,
// its LocalClient sends the requests again, to whichever node is the master then, and retryHeld returns true. On the client's loop.
func (cl *Client) retryHeld() bool {
	h := cl.held.more()
	if cl.local == nil || h.wait.Wrote || h.next != nil || !cl.local.Retry() {
		return false
	}
	count := countReplies(cl.held.pieces(nil))
	refusals := bytes.Repeat([]byte(h.wait.Refusal()), count)
	cl.held.discard(cl.state.loop)
	cl.sendHeld(&held{replies: refusals, size: len(refusals)})
	return true
}

// recovers reports whether the replies of the engine go to the client's LocalClient.
func (cl *Client) recovers() bool { return cl.local != nil && cl.local.Recovers() }

// give sends a reply that was not made by Serve. The reply belongs to the connection from now on.
func (cl *Client) give(reply []byte) {
	if cl.recovers() {
		cl.local.Take(reply)
	} else {
		cl.Conn.Give(reply)
	}
}

// subscribed reports whether the client has subscriptions.
func (cl *Client) subscribed() bool {
	return cl.Flags&command.Subscribed != 0 || cl.local != nil && cl.local.Subscribed()
}

// tickLinks lets the proxy behind the plain port do its work. It returns the time until it has more, at most wait; a negative time
// means no limit.
func (f *Frontend) tickLinks(l *netloop.Loop, nowMono int64, wait time.Duration) time.Duration {
	if next := f.proxy.Tick(l, nowMono); next >= 0 && (wait < 0 || next < wait) {
		return next
	}
	return wait
}
