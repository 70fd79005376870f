package backend

import (
	"slices"
	"time"

	"kvorum/proxy/dialect"
	"kvorum/proxy/order"
	"kvorum/proxy/timer"
)

// Settings are the options of a pool that its backend connections follow. They never change: a reload makes new ones.
type Settings struct {
	Pool    string // name of the pool, for the log
	Dialect dialect.Dialect

	WaitTimeout  time.Duration // how long a request waits for a connection, or for a master
	ReplyTimeout int64         // nanoseconds for which a request waits for its reply; 0: for ever
	SlowerThan   int64         // requests that take at least so many nanoseconds are reported to Owner.Slow; negative: none

	Follows      bool // requests wait for the successor of a master that fails, and are sent again
	ReadReplicas bool // replicas answer commands that only read
	Cluster      bool // the servers are the nodes of a cluster
	CheckRole    bool // Sentinels name the masters, so the handshake asks for the role: see role.go
	Eject        bool // errors that say that a server cannot work count as its failures
	CloseOnLoss  bool // see order.ConnQueue.CloseOnLoss

	// Migration is "" unless the keys migrate to a cluster, or have migrated. Connections to that cluster have it as their name.
	Migration string
	// Multiplexed is how many sockets of each kind all event loops and databases share to a server; 0: each has its own.
	Multiplexed int
}

// IsSlow reports whether a request that has taken some nanoseconds enters the slow log.
func (s *Settings) IsSlow(took int64) bool { return s.SlowerThan >= 0 && took >= s.SlowerThan }

// Owner is the user of a Group: it knows the clients, and which server has which keys. The Group calls it on the event loop, and never
// for a request that simply succeeds.
type Owner interface {
	// Refresh asks for the topology at once, because a server has failed.
	Refresh()
	// NoMaster returns the error reply for keys that have no master.
	NoMaster() []byte
	// SourceFor returns the local address of a connection to a server; "" for any.
	SourceFor(address string) string
	// Admits reports whether a connection that has finished its handshake may carry requests now. If not, the Owner calls Conn.Admit,
	// Conn.Fail or Conn.Close when it has decided.
	Admits(k *Conn) bool
	// Expects reports whether the node of a cluster that has an ID may be used for a connection.
	Expects(k *Conn, nodeID string) bool
	// Rejected is told that a server has rejected the Login of a connection, before the connection's requests fail.
	Rejected(k *Conn)
	// Interrupted is told of each request, with its time, whose connection has ended by a fault, before the request fails or is set aside.
	Interrupted(cl *order.Client, since int64)
	// Sweep is called now and then while the Group has connections, and has to call Group.CloseUnused.
	Sweep()

	// FirstReply is told when a backend has answered a command for the first time.
	FirstReply(command uint16)
	// Slow is told of a request that has taken some nanoseconds, of which it has waited for the connection for queued.
	Slow(cl *order.Client, request []byte, k *Conn, took, queued int64)
	// LargeReply is order.ConnQueue.Large.
	LargeReply(command uint16, request []byte, size int)
}

// Group is the backends of one pool on one event loop.
type Group struct {
	// The Owner sets these fields.
	Loop      *Loop
	Settings  *Settings
	Masters   []*Backend // the masters that have keys, each once; it has Nobody if a part of the keys has no master
	HeldUntil int64      // when the newest pause of a migration has ended, or is to end; the time limits of requests count from here
	Ended     bool       // the pool has stopped: no further connections are made

	Backends     map[*Server]*Backend
	Nobody       *Backend // stands for masters that are not known
	ErrorReplies int64    // errors that servers have replied

	DeniesEval   bool // a server has refused the newest EVAL for lack of the permission
	DeniesEvalRO bool // the same for EVAL_RO

	identityDenied map[string]int64 // by user, until when handshakes do not ask for the identity of a server

	owner       Owner
	multiplexer *Multiplexer
	sweep       timer.Timer
	refreshAt   int64 // a silent server causes no Owner.Refresh before this time
}

// Init prepares a Group without backends. The groups of a pool on all event loops have the same Multiplexer.
func (g *Group) Init(lp *Loop, s *Settings, m *Multiplexer, o Owner) {
	*g = Group{Loop: lp, Settings: s, Backends: map[*Server]*Backend{}, Nobody: &Backend{Group: g}, owner: o, multiplexer: m}
	g.identityDenied = map[string]int64{}
	g.sweep.Fn = o.Sweep
}

// Of returns the Backend of a server.
func (g *Group) Of(s *Server) *Backend {
	p := g.Backends[s]
	if p == nil {
		p = &Backend{Group: g, Server: s}
		g.Backends[s] = p
	}
	return p
}

// WaitDeadline returns until when a request that came at a time waits for a master.
func (g *Group) WaitDeadline(since int64) int64 {
	return max(since, g.HeldUntil) + int64(g.Settings.WaitTimeout)
}

// CloseUnused closes the connections that nobody needs. Each backend in the layout keeps its connection for ordinary requests. A backend
// outside of the layout is forgotten when it has no connections; retire is told, so that it can keep the counters.
func (g *Group) CloseUnused(retire func(p *Backend)) {
	now := g.Loop.Now()
	for s, p := range g.Backends {
		for _, k := range slices.Clone(p.surplus()) {
			if time.Duration(now-k.usedAt) > SweepEvery {
				k.Close()
			}
		}
		for _, k := range slices.Concat(p.Shared, p.spare) {
			outdated := k.multiplexed != g.multiplexed(k.Kind)
			if p.InLayout && k.Kind == (Kind{Proto: 2}) && !outdated || !k.Idle() {
				continue
			}
			unused := time.Duration(now - k.usedAt)
			expired := unused > 2*UnusedMax || unused > UnusedMax && k.prepareSuccessor()
			if expired || !p.InLayout && unused > SweepEvery || outdated && k.state == ready {
				k.Close()
			}
		}
		if !p.InLayout && len(p.Open) == 0 {
			retire(p)
			delete(g.Backends, s)
		}
		if len(p.Open) > 0 {
			g.Loop.Timers.Soon(&g.sweep, SweepEvery)
		}
	}
}

const (
	SweepEvery = 10 * time.Second // pause between two calls of Owner.Sweep
	UnusedMax  = time.Minute      // a connection that nobody has used for so long is closed
)
