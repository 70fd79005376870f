// Package sentineltest runs Sentinels and the data servers that they watch, as real processes: kvorum and
// the server that it is compared with, in any mix.
//
//	Sentinels "krr"     kvorum ── redis-sentinel ── redis-sentinel
//	                         ╲          │           ╱
//	Masters "kr"          m0: kvorum (master) ◄── redis-server (replica)
//
// A letter stands for each process: k for kvorum, r for the server to compare with. The masters are
// called m0, m1 and so on. Every process listens on loopback, or on a host of a network that the
// test has made, and also on a Unix socket, by which tests reach it whatever happens to the network.
//
// R1: all processes end with the test. R2: tests await conditions. A condition that does not come
// true ends the test and prints what the Sentinels have logged.
//
// Tests only; no package of the program may import it.
package sentineltest

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

const (
	// downAfter is down-after-milliseconds of all masters, unless the Plan has another value. On a busy machine
	// a Sentinel or a master may stand still for a second, and no test wants a failover because of that.
	downAfter    = 2000
	waitTimeout  = 2 * time.Minute // longest wait for one condition
	pollInterval = 10 * time.Millisecond
)

// Plan says which processes a ring has and how they are configured.
type Plan struct {
	Sentinels string   // a letter for each Sentinel
	Masters   []string // for each master a word: the letters of the master and of its replicas
	Leader    int      // number, from 1 on, of the only Sentinel that may start failovers; 0: any

	NodeLines     []string // further directives of all data servers
	SentinelLines []string // further directives of all Sentinels, which come first
	// MasterLines are further directives of all Sentinels for each master: "auth-pass x" becomes
	// "sentinel auth-pass m0 x".
	MasterLines []string
	// Password is the one that all processes want from each other and from clients; "": none.
	Password string
	// Host is how the Sentinels are told to reach the master, if this is not its IP address.
	Host string
	// Place returns the words that run a program where the i-th Sentinel or the i-th server of a
	// master belongs, and the IP address there. nil: everything is on 127.0.0.1.
	Place func(i int) (under []string, host string)
	Save  bool // the data servers save their data when they end
	// Port is the port of all data servers, if Place gives each one a host of its own; 0: free ports.
	Port int
	// Authority signs the certificates of all processes, which then use nothing but TLS; nil: no TLS.
	Authority *certstest.Authority
	// DefaultPeriods leaves the periods in which Sentinels ask and tell each other as they are. Otherwise
	// they are 200 ms, because a test does not want to wait for seconds.
	DefaultPeriods bool
}

// Server is a process of a ring.
type Server struct{ deploy.Node }

// Ring is a running ring.
type Ring struct {
	Plan
	T         testing.TB
	Sentinels []*Server
	Nodes     [][]*Server // the data servers of each master; the first one begins as the master
}

// Name returns the name of a master.
func Name(master int) string { return "m" + strconv.Itoa(master) }

// Start starts a ring and waits until every Sentinel knows all others and all replicas.
func Start(t testing.TB, p Plan) *Ring {
	t.Helper()
	r := &Ring{Plan: p, T: t}
	for _, kinds := range p.Masters {
		var group []*Server
		for i := range kinds {
			group = append(group, r.startNode(i, kinds[i] == 'k', group))
		}
		r.Nodes = append(r.Nodes, group)
	}
	for i := range p.Sentinels {
		r.Sentinels = append(r.Sentinels, r.startSentinel(i))
	}
	r.AwaitHealthy()
	return r
}

// startNode starts a data server, which follows the first one of its group.
func (r *Ring) startNode(i int, ours bool, group []*Server) *Server {
	r.T.Helper()
	spec := r.spec(i, ours)
	spec.Port, spec.File = r.Port, append([]string{"repl-ping-replica-period 1"}, r.NodeLines...)
	if len(group) > 0 {
		spec.File = append(spec.File, "replicaof "+group[0].Address())
	}
	var args []string
	if r.Password != "" {
		args = append(args, "--requirepass", r.Password, "--masterauth", r.Password)
	}
	if r.Save {
		args = append(args, "--save", "3600", "1")
	}
	return &Server{spec.Server(r.T, args...)}
}

func (r *Ring) spec(i int, ours bool) deploy.Spec {
	spec := deploy.Spec{Ours: ours, Authority: r.Authority}
	if r.Place != nil {
		spec.Under, spec.Host = r.Place(i)
	}
	return spec
}

func (r *Ring) startSentinel(i int) *Server {
	r.T.Helper()
	lines := slices.Clone(r.SentinelLines)
	settings := slices.Concat([]string{"down-after-milliseconds " + strconv.Itoa(downAfter), "failover-timeout 10000"}, r.MasterLines)
	if r.Password != "" {
		lines = append(lines, "requirepass "+r.Password)
		settings = append(settings, "auth-pass "+r.Password)
	}
	quorum := len(r.Plan.Sentinels)/2 + 1
	if r.Leader != 0 && r.Leader != i+1 {
		quorum = 100 // never reached: the Sentinel votes, but starts nothing
	}
	for m, group := range r.Nodes {
		lines = append(lines, deploy.Monitor(Name(m), cmp.Or(r.Plan.Host, group[0].Host), group[0].Port, quorum, settings...)...)
	}
	s := &Server{r.spec(i, r.Plan.Sentinels[i] == 'k').Sentinel(r.T, lines...)}
	if !r.DefaultPeriods {
		s.Hasten(r.T)
	}
	return s
}

// Hasten makes a Sentinel ask and tell others five times a second, and leave TILT mode after a
// second. This has to be repeated after its restart.
func (s *Server) Hasten(t testing.TB) {
	t.Helper()
	if have := s.Ask("SENTINEL", "DEBUG", "INFO-PERIOD", "200", "PUBLISH-PERIOD", "200", "ASK-PERIOD", "200", "TILT-PERIOD", "1000"); have != "OK" {
		t.Fatalf("SENTINEL DEBUG: %q", have)
	}
}

// AwaitHealthy waits until all processes run and have settled: see topology.Settled.
func (r *Ring) AwaitHealthy() {
	r.T.Helper()
	for m, nodes := range r.Nodes {
		deploy.AwaitSentinels(r.T, Name(m), r.Sentinels, nodes...)
	}
}

// Master returns the data server that a Sentinel names as the master, or nil.
func (r *Ring) Master(s *Server, m int) *Server {
	address := s.List("SENTINEL", "GET-MASTER-ADDR-BY-NAME", Name(m))
	for _, n := range r.Nodes[m] {
		if len(address) == 2 && address[1] == strconv.Itoa(n.Port) && (r.Port == 0 || address[0] == n.Host) {
			return n
		}
	}
	return nil
}

// Write starts a client that writes to the server that one Sentinel names as the master m0. dial makes
// its connections; nil: from this process.
func (r *Ring) Write(s *Server, dial func(address string) (net.Conn, error)) *peer.Writer {
	if dial == nil {
		dial = func(address string) (net.Conn, error) { return net.DialTimeout("tcp", address, peer.WriterDialTimeout) }
	}
	connect := func() (*peer.Server, net.Conn, error) {
		master := r.Master(s, 0)
		if master == nil {
			return nil, nil, errors.New("the Sentinel names no master")
		}
		conn, err := dial(net.JoinHostPort(master.Host, strconv.Itoa(master.Port)))
		return master.Server, conn, err
	}
	return peer.StartWriter(r.T, "written-"+strconv.Itoa(s.Port), connect, r.Until)
}

// AwaitSwitch waits until every Sentinel names the same master, which is not the old one, and
// returns it.
func (r *Ring) AwaitSwitch(m int, old *Server) *Server {
	r.T.Helper()
	return r.awaitSwitch(r.Sentinels, m, old)
}

// awaitSwitch does what AwaitSwitch does for some of the Sentinels.
func (r *Ring) awaitSwitch(sentinels []*Server, m int, old *Server) (now *Server) {
	r.T.Helper()
	r.Until("that the Sentinels name one new master", func() bool {
		now = r.Master(sentinels[0], m)
		return now != nil && now != old && !slices.ContainsFunc(sentinels, func(s *Server) bool { return r.Master(s, m) != now })
	})
	return now
}

// Until waits until ok returns true.
func (r *Ring) Until(what string, ok func() bool) {
	r.T.Helper()
	wait.For(r.T, what, ok, func() {
		for i, s := range r.Sentinels {
			r.T.Logf("Sentinel %d, %s, port %d:\n%s", i+1, s.Name, s.Port, s.Log())
		}
		for m, group := range r.Nodes {
			for _, n := range group {
				r.T.Logf("%s, %s, port %d: role %s, %s %s", Name(m), n.Name, n.Port, n.Info("role"), n.Info("master_port"), n.Info("master_link_status"))
			}
		}
	})
}
