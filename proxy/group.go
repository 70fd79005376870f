package proxy

import (
	"slices"
	"time"

	"kvorum/proxy/dialect"
	"kvorum/proxy/order"
	"kvorum/proxy/timer"
)

// settings are the options of a pool that its backend connections follow. They never change: a reload makes new ones.
type settings struct {
	pool    string // name of the pool, for the log
	dialect dialect.Dialect

	patience     time.Duration // how long a request waits for a connection, or for a master
	replyTimeout int64         // nanoseconds for which a request waits for its reply; 0: for ever
	slowerThan   int64         // requests that take at least so many nanoseconds are reported to Owner.Slow; negative: none

	follows      bool // requests wait for the successor of a master that fails, and are sent again
	readReplicas bool // replicas answer commands that only read
	cluster      bool // the servers are the nodes of a cluster
	checkRole    bool // Sentinels name the masters, so the handshake asks for the role: see role.go
	eject        bool // errors that say that a server cannot work count as its failures
	closeOnLoss  bool // see order.Link.CloseOnLoss

	// migration is "" unless the keys migrate to a cluster, or have migrated. Connections to that cluster have it as their name.
	migration string
	// multiplexed is how many sockets of each kind all event loops and databases share to a server; 0: each has its own.
	multiplexed int
}

// isSlow reports whether a request that has taken some nanoseconds enters the slow log.
func (s *settings) isSlow(took int64) bool { return s.slowerThan >= 0 && took >= s.slowerThan }

// owner is the user of a Group: it knows the clients, and which server has which keys. The Group calls it on the event loop, and never
// for a request that simply succeeds.
type owner interface {
	// Refresh asks for the topology at once, because a server has failed.
	Refresh()
	// NoMaster returns the error reply for keys that have no master.
	NoMaster() []byte
	// SourceFor returns the local address of a connection to a server; "" for any.
	SourceFor(address string) string
	// Admits reports whether a connection that has finished its handshake may carry requests now. If not, the Owner calls Conn.Admit,
	// Conn.Fail or Conn.Close when it has decided.
	Admits(k *link) bool
	// Rejected is told that a server has rejected the Login of a connection, before the connection's requests fail.
	Rejected(k *link)
	// Sweep is called now and then while the Group has connections, and has to call Group.CloseUnused.
	Sweep()

	// FirstReply is told when a backend has answered a command for the first time.
	FirstReply(command uint16)
	// Slow is told of a request that has taken some nanoseconds, of which it has waited for the connection for queued.
	Slow(cl *order.Client, request []byte, k *link, took, queued int64)
	// LargeReply is order.Link.Large.
	LargeReply(command uint16, request []byte, size int)
}

// group is the backends of one pool on one event loop.
type group struct {
	// The Owner sets these fields.
	loop      *backendLoop
	settings  *settings
	masters   []*peer // the masters that have keys, each once; it has Nobody if a part of the keys has no master
	heldUntil int64   // when the newest pause of a migration has ended, or is to end; the time limits of requests count from here
	ended     bool    // the pool has stopped: no further connections are made

	backends     map[*endpoint]*peer
	nobody       *peer // stands for masters that are not known
	errorReplies int64 // errors that servers have replied

	owner       owner
	multiplexer *multiplexer
	sweep       timer.Timer
}

// init prepares a Group without backends. The groups of a pool on all event loops have the same Multiplexer.
func (g *group) init(lp *backendLoop, s *settings, m *multiplexer, o owner) {
	*g = group{loop: lp, settings: s, backends: map[*endpoint]*peer{}, nobody: &peer{group: g}, owner: o, multiplexer: m}
	g.sweep.Fn = o.Sweep
}

// of returns the Backend of a server.
func (g *group) of(s *endpoint) *peer {
	p := g.backends[s]
	if p == nil {
		p = &peer{group: g, server: s}
		g.backends[s] = p
	}
	return p
}

// patientUntil returns until when a request that came at a time waits for a master.
func (g *group) patientUntil(since int64) int64 {
	return max(since, g.heldUntil) + int64(g.settings.patience)
}

// closeUnused closes the connections that nobody needs. Each backend in the layout keeps its connection for ordinary requests. A backend
// outside of the layout is forgotten when it has no connections; retire is told, so that it can keep the counters.
func (g *group) closeUnused(retire func(p *peer)) {
	now := g.loop.now()
	for s, p := range g.backends {
		for _, k := range slices.Concat(p.links, p.spare) {
			outdated := k.sharing != g.sharing(k.kind)
			if p.inLayout && k.kind == (linkKind{proto: 2}) && !outdated || !k.Idle() {
				continue
			}
			if unused := time.Duration(now - k.usedAt); unused > unusedMax || !p.inLayout && unused > sweepEvery || outdated && k.state == ready {
				k.close()
			}
		}
		if !p.inLayout && len(p.open) == 0 {
			retire(p)
			delete(g.backends, s)
		}
		if len(p.open) > 0 {
			g.loop.timers.Soon(&g.sweep, sweepEvery)
		}
	}
}
