package quorum

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/resp"
	rules "kvorum/rules/quorum"
)

// Members talk to each other on their ports for clients, logged in as replicas are. All requests are forms of REPLCONF, so the user
// of replication needs no further right.

const (
	dialTimeout = time.Second             // a TLS handshake and the greeting take up to three round trips
	askTimeout  = 1500 * time.Millisecond // a poll waits for half a second at the other server
	idleMax     = 16                      // connections that are kept for later requests
)

// peers are the connections to other servers.
type peers struct {
	g     *Group
	ctx   context.Context // context that ends with the server
	tasks sync.WaitGroup

	mu   sync.Mutex // guards idle
	idle []idleConn // connections without a request, the oldest first
}

type idleConn struct {
	to   rules.Address
	conn *client.Conn
}

// spawn runs a goroutine for which close waits.
func (p *peers) spawn(run func()) { p.tasks.Go(func() { p.g.Guard(run) }) }

// close waits for all goroutines, and closes all connections. The context has ended.
func (p *peers) close() {
	p.tasks.Wait()
	for _, c := range p.idle {
		c.conn.Close()
	}
}

// keepAddresses is the goroutine that resolves the members in advance. Replicas first call each other in an election, which must not
// wait for DNS.
func (p *peers) keepAddresses() {
	p.g.Frontend.Resolver.KeepCurrent(p.ctx.Done(), func() []string { return hostsOf(p.g.Status().Group.Members) })
}

func hostsOf(members []rules.Member) []string {
	hosts := make([]string, len(members))
	for i, m := range members {
		hosts[i] = m.At.Host
	}
	return hosts
}

// take returns a connection that an earlier request has left, nil if there is none.
func (p *peers) take(to rules.Address) *client.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, c := range p.idle {
		if c.to == to {
			p.idle = append(p.idle[:i], p.idle[i+1:]...)
			return c.conn
		}
	}
	return nil
}

// keep keeps a connection for later requests.
func (p *peers) keep(to rules.Address, conn *client.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, idleConn{to, conn})
	if len(p.idle) > idleMax {
		p.idle[0].conn.Close()
		p.idle = p.idle[1:]
	}
}

// request sends a request and returns its reply. If a connection that was kept turns out to be closed, as Sentinels do with all
// clients, it tries a new one.
func (p *peers) request(to rules.Address, words ...string) (reply resp.Value, err error) {
	return p.send(to, true, words)
}

// send is request. Without reuse it makes a connection for this request alone, and fails where a new replication link would.
func (p *peers) send(to rules.Address, reuse bool, words []string) (reply resp.Value, err error) {
	for {
		var conn *client.Conn
		if reuse {
			conn = p.take(to)
		}
		kept := conn != nil
		if !kept {
			conn, err = p.g.Repl.Connect(p.ctx, to.Host, to.Port, dialTimeout, !reuse)
			if err != nil {
				return reply, err
			}
			conn.SetTimeout(askTimeout)
		}
		stop := context.AfterFunc(p.ctx, func() { conn.Close() })
		reply, err = conn.Do(words...)
		stop()
		if reuse && err == nil && !reply.IsError() {
			p.keep(to, conn)
			return reply, nil
		}
		conn.Close() // an error reply ends the connection, too: the password may have changed
		var slow interface{ Timeout() bool }
		if err == nil || !kept || errors.As(err, &slow) && slow.Timeout() {
			return reply, err
		}
	}
}

// exchange carries out Ask.
func (p *peers) exchange(a rules.Ask) rules.Answered {
	e := rules.Answered{Call: a.Call}
	reply, err := p.send(a.To, !a.Fresh, []string{"REPLCONF", "GROUP", a.Message.Text()})
	switch {
	case err != nil:
		e.Reason = logx.Reason(err)
	case reply.IsError():
		e.Reason, e.Refused = explainError(string(reply.Str))
		if id, loading := strings.CutPrefix(e.Reason, loadingReply); loading {
			e.Reason, e.Loading = "it is loading its data", id
		}
	default:
		if e.Message, err = rules.ParseMessage(reply.Str); err != nil {
			e.Reason, e.Refused = "its answer cannot be read: "+err.Error(), true
		}
	}
	return e
}

// loadingReply is the error reply of a member that has not loaded its files yet. Its ID follows.
const loadingReply = "LOADING The server is loading its data as member "

// Beginnings of error replies.
var (
	transientErrors = []string{"TRYAGAIN", "LOADING", "BUSY", "ERR max number of clients"}
	authErrors      = []string{"NOAUTH", "NOPERM"}
)

// explainError returns the reason that an error reply stands for, and whether the server will go on refusing the request.
func explainError(reply string) (reason string, refused bool) {
	matches := func(prefix string) bool { return strings.HasPrefix(reply, prefix) }
	if slices.ContainsFunc(authErrors, matches) {
		return strings.TrimSuffix(reply, ".") + ": check masterauth and masteruser", true
	}
	return reply, !slices.ContainsFunc(transientErrors, matches)
}

// Exchange implements command.GroupHost.
func (g *Group) Exchange(request []byte, from string) (answer, refusal string) {
	msg, err := rules.ParseMessage(request)
	if err != nil {
		return "", "-ERR The request of a member cannot be read: " + err.Error()
	}
	if msg.At.Host == "" {
		msg.At.Host = from
	}

	timeout, refusal := askTimeout, "-TRYAGAIN The server is loading its data, or its disk is slow"
	if !g.Files.Loaded() && g.loaded.Group.Name != "" { // the sender must hear that before it gives up
		timeout, refusal = askTimeout/2, "-"+loadingReply+g.loaded.ID
	}
	a, ok := g.call(timeout, func(call rules.Call) rules.Event { return rules.Asked{Call: call, Message: msg} }).(rules.Answer)
	if !ok {
		return "", refusal
	}
	return a.Message.Text(), ""
}
