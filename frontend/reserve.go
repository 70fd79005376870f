package frontend

import (
	"bytes"
	"crypto/subtle"
	"slices"
	"sync/atomic"
	"time"

	"kvorum/netloop"
	"kvorum/resp"
)

// The members of a group (min-sync-replicas) must reach each other when clients have used up maxclients, or no election ends.
// So a member begins each connection with REPLCONF MEMBER and the random name of its group, which ordinary clients do not know.
// A full server sends its usual error at once, but keeps the connection on probation for a moment:
//
//	accept ─► -ERR max number of clients reached ─► the greeting of a member ─► +OK, and a session like any other
//	                                             └► other input, none in time, or too many newer connections ─► closed
//
// The greeting only takes a connection past maxclients. AUTH, ACLs and protected mode apply as always.
//
// R1: clients cannot keep members out: a connection on probation gives way to newer ones, and so does a stalled TLS handshake.
// R2: at most reserveFiles descriptors are in use above maxclients.
//
// COMPAT: maxclients-reserve: Redis closes every connection above maxclients at once.

const (
	reserveSessions   = 32 // connections of members above maxclients; a member needs about four
	reserveProbations = 32 // connections on probation, divided among the loops
	reserveHandshakes = 16 // TLS handshakes above maxclients
	reserveFiles      = reserveSessions + reserveProbations + reserveHandshakes

	probationMax = 500 * time.Millisecond // a member sends its greeting without waiting for anything
	stalledAfter = 200 * time.Millisecond // age from which a TLS handshake gives way to a new one at a full server
)

// ErrMaxClients is the error that a client gets above maxclients, as a line without its end.
const ErrMaxClients = "-ERR max number of clients reached"

// greetingHead is the part of a greeting that is the same for all groups.
var greetingHead = []byte("*3\r\n$8\r\nREPLCONF\r\n$6\r\nMEMBER\r\n")

// Reserve is the room for members above maxclients. Any goroutine may use it.
type Reserve struct {
	greeting atomic.Pointer[[]byte] // nil: the server belongs to no group, and has no reserve
	sessions atomic.Int64           // open connections that the reserve has admitted
}

// SetGroup sets the name of the server's group; "": it has none.
func (r *Reserve) SetGroup(name string) {
	if name == "" {
		r.greeting.Store(nil)
		return
	}
	greeting := resp.AppendCommandStrings(nil, "REPLCONF", "MEMBER", name)
	r.greeting.Store(&greeting)
}

// Greeting returns the request with which the members of the server's group begin their connections, nil without a group. The
// caller must not change it.
func (r *Reserve) Greeting() []byte {
	if greeting := r.greeting.Load(); greeting != nil {
		return *greeting
	}
	return nil
}

// take counts one more session, and reports false if there is no room for it.
func (r *Reserve) take() bool {
	if r.sessions.Add(1) > reserveSessions {
		r.sessions.Add(-1)
		return false
	}
	return true
}

// handshakePatience implements netloop.TLS.Patience.
func (r *Reserve) handshakePatience() time.Duration {
	if r.Greeting() == nil {
		return 0
	}
	return stalledAfter
}

// probation is a connection that was refused because of maxclients, and may still turn out to be a member's. It has no session.
// It implements Outgoing, which is how the handler serves connections without one. Only its loop touches it.
type probation struct {
	state *loopState
	conn  *netloop.Conn
	until int64 // netloop.Server.Mono at which the connection is closed
}

// mayBeMember reports whether a connection that maxclients keeps out gets a probation.
func (f *Frontend) mayBeMember(c *netloop.Conn) bool {
	_, plain := c.Data.(plainPort)
	return f.Reserve.Greeting() != nil && !plain && !c.Unix() && !f.isProtectedFrom(c)
}

// beginProbation keeps a refused connection open. On the loop.
func (state *loopState) beginProbation(c *netloop.Conn) {
	if len(state.probations) >= max(reserveProbations/len(state.f.loops), 1) {
		state.probations[0].refuse()
	}
	p := &probation{state: state, conn: c, until: state.loop.Server().Mono() + int64(probationMax)}
	c.Data = p
	state.probations = append(state.probations, p)
}

// expireProbations closes the connections that have been silent for too long. It returns the time until the next one is due, at
// most wait. On the loop.
func (state *loopState) expireProbations(nowMono int64, wait time.Duration) time.Duration {
	for len(state.probations) > 0 {
		oldest := state.probations[0]
		left := time.Duration(oldest.until - nowMono)
		switch {
		case left <= 0:
			oldest.refuse()
		case wait < 0:
			return left
		default:
			return min(left, wait)
		}
	}
	return wait
}

// end takes the connection from its loop's list, and reports whether it was still there.
func (p *probation) end() bool {
	i := slices.Index(p.state.probations, p)
	if i < 0 {
		return false
	}
	p.state.probations = slices.Delete(p.state.probations, i, i+1)
	return true
}

// refuse closes the connection, which has got its error already.
func (p *probation) refuse() {
	p.Ended()
	p.conn.CloseAfterWrite()
}

// Opened implements Outgoing. Nobody calls it, because the connection is open before its probation begins.
func (p *probation) Opened(*netloop.Conn) {}

// Heard implements Outgoing: it admits a member, and closes the connection of anybody else.
func (p *probation) Heard(in []byte) int {
	f := p.state.f
	greeting := f.Reserve.Greeting()
	// Only the head is compared piece by piece, so that nobody can guess the name from when the connection is closed.
	if len(in) < len(greeting) && bytes.HasPrefix(greetingHead, in[:min(len(in), len(greetingHead))]) {
		return 0
	}
	if subtle.ConstantTimeCompare(in, greeting) != 1 || !f.Reserve.take() {
		p.refuse()
		return len(in)
	}
	p.end()
	f.clients.Add(1)
	p.state.openSession(p.conn).reserved = true
	p.state.loop.Out = append(p.state.loop.Out, "+OK\r\n"...)
	return len(in)
}

// Ended implements Outgoing.
func (p *probation) Ended() {
	if p.end() {
		p.state.f.stats.rejected.Add(1)
	}
}
