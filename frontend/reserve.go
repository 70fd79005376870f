package frontend

import (
	"slices"
	"sync/atomic"
	"time"

	"kvorum/netloop"
	"kvorum/resp"
)

// Servers must reach each other when clients have used up maxclients. Otherwise min-replicas-to-write refuses all writes, Sentinels
// take a master for dead, and no election of a group (min-sync-replicas) ends. So a full server keeps a new connection on probation
// until its first input tells who is there (identifypeer.go):
//
//	accept ─┬► a member, a replica or a Sentinel ─► a session like any other
//	        └► other input, none in time, or too many newer connections ─► -ERR max number of clients reached, closed
//
// The introduction only takes a connection past maxclients. AUTH, ACLs and protected mode apply as always.
//
// R1: clients cannot keep servers out: a connection on probation gives way to newer ones, and so does a stalled TLS handshake.
// R2: replicas and Sentinels cannot take the places of members.
// R3: at most groupFiles + reserveSessions descriptors are in use above maxclients.
//
// COMPAT: maxclients-reserve: Redis closes every connection above maxclients at once.

const (
	reserveSessions   = 32 // places for members, who need about four each, and as many for replicas and Sentinels
	reserveProbations = 32 // connections on probation, divided among the loops
	reserveHandshakes = 16 // TLS handshakes above maxclients
	// groupFiles is how many descriptors a member keeps from its clients if the limit of open files is low.
	groupFiles = reserveSessions + reserveProbations + reserveHandshakes

	probationMax = 500 * time.Millisecond // a server sends its introduction without waiting for anything
	stalledAfter = 200 * time.Millisecond // age from which a TLS handshake gives way to a new one at a full server
)

// ErrMaxClients is the error that a client gets above maxclients, as a line without its end.
const ErrMaxClients = "-ERR max number of clients reached"

// Reserve is the capacity for other servers above maxclients. Any goroutine may use it.
type Reserve struct {
	greeting       atomic.Pointer[[]byte] // nil: the server belongs to no group
	members, peers atomic.Int64           // open connections that the reserve has admitted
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

// sessions returns the count of admitted members, or that of replicas and Sentinels.
func (r *Reserve) sessions(who caller) *atomic.Int64 {
	if who == callerMember {
		return &r.members
	}
	return &r.peers
}

// take counts one more session, and reports false if there is no room for it.
func (r *Reserve) take(who caller) bool {
	if r.sessions(who).Add(1) > reserveSessions {
		r.release(who)
		return false
	}
	return true
}

// release undoes take.
func (r *Reserve) release(who caller) { r.sessions(who).Add(-1) }

// probation is a connection above maxclients that may turn out to be another server's. It has no session.
// It implements Outgoing, which is how the handler serves connections without one. Only its loop touches it.
type probation struct {
	state *loopState
	conn  *netloop.Conn
	until int64 // netloop.Server.Mono at which the connection is closed
}

// mayBeServer reports whether a connection that maxclients keeps out gets a probation.
func (f *Frontend) mayBeServer(c *netloop.Conn) bool {
	_, plain := c.Data.(plainPort)
	return !plain && !c.Unix() && !f.isProtectedFrom(c)
}

// beginProbation keeps a connection above maxclients open. On the loop.
func (state *loopState) beginProbation(c *netloop.Conn) {
	if len(state.probations) >= max(reserveProbations/len(state.f.loops), 1) {
		state.probations[0].refuse()
	}
	p := &probation{state: state, conn: c, until: state.loop.Server().Mono() + int64(probationMax)}
	c.Data = p
	state.probations = append(state.probations, p)
}

// expireProbations closes the connections that have been silent for too long. It returns the time until the next one expires, at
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

// refuse sends the error, and closes the connection.
func (p *probation) refuse() {
	p.Ended()
	p.conn.Send([]byte(errMaxClients))
	p.conn.CloseAfterWrite()
}

// Opened implements Outgoing. Nobody calls it, because the connection is open before its probation begins.
func (p *probation) Opened(*netloop.Conn) {}

// Heard implements Outgoing: it admits another server, and refuses anybody else. The introduction of a replica or a Sentinel is left
// for its session to execute.
func (p *probation) Heard(in []byte) int {
	f := p.state.f
	who := f.identify(p.conn, in)
	if who == callerUnknown {
		return 0
	}
	if who == callerClient || !f.Reserve.take(who) {
		p.refuse()
		return len(in)
	}
	p.end()
	f.clients.Add(1)
	p.state.openSession(p.conn).reservedFor = who
	if who == callerMember { // it authenticates only after the reply
		p.conn.Send([]byte("+OK\r\n"))
		return len(in)
	}
	return 0
}

// Ended implements Outgoing.
func (p *probation) Ended() {
	if p.end() {
		p.state.f.stats.rejected.Add(1)
	}
}
