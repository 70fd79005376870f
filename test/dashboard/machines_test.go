package dashboard

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// site is a deployment on several machines, each of which is an address of loopback: Sentinels with a master and two replicas,
// or a cluster of three masters with a replica each.
type site struct {
	t         *testing.T
	clustered bool
	ours      bool // the servers are kvorum
	servers   []*server
	sentinels []*server
}

const (
	masterName = "shop"
	nightKey   = "b" // in a cluster its slot is one of the first master's
)

func machine(number int) string { return "127.0.0." + strconv.Itoa(10+number) }

func startSite(t *testing.T, clustered, ours bool) *site {
	t.Helper()
	s := &site{t: t, clustered: clustered, ours: ours}
	if clustered {
		args := []string{"cluster", "create", "--replicas", "1", "--yes"}
		for i := range 6 {
			args = append(args, s.newServer(1+i%3).address())
		}
		if out, err := exec.Command(peer.Binary(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		deploy.AwaitSettled(t, s.servers...)
		return s
	}
	master := s.newServer(1)
	s.newServer(2).want("OK", "REPLICAOF", master.host, master.port)
	s.newServer(3).want("OK", "REPLICAOF", master.host, master.port)
	deploy.AwaitSettled(t, s.servers...)
	for i := range 3 {
		s.newSentinel(1+i, fmt.Sprintf("sentinel monitor %s %s %s 2", masterName, master.host, master.port),
			"sentinel down-after-milliseconds "+masterName+" 3000", "sentinel failover-timeout "+masterName+" 10000")
	}
	deploy.AwaitSentinels(t, masterName, s.sentinels, s.servers...)
	return s
}

// newServer starts a server that is not yet part of the deployment.
func (s *site) newServer(on int) *server {
	s.t.Helper()
	args := []string{"--repl-ping-replica-period", "1"}
	if s.clustered {
		args = slices.Concat(args, deploy.InCluster(s.t, 3000), []string{"--cluster-announce-ip", machine(on), "--cluster-allow-replica-migration", "no"})
	}
	s.servers = append(s.servers, startServer(s.t, machine(on), s.ours, args...))
	return s.servers[len(s.servers)-1]
}

func (s *site) newSentinel(on int, lines ...string) *server {
	s.t.Helper()
	n := asServer(deploy.Spec{Ours: s.ours, Host: machine(on)}.Sentinel(s.t, append(lines, "sentinel announce-ip "+machine(on))...))
	s.sentinels = append(s.sentinels, n)
	return n
}

// open starts a dashboard that knows one address, and a browser in which all is well.
func (s *site) open(args ...string) (*page, *browser) {
	s.t.Helper()
	seed := s.servers[1]
	if !s.clustered {
		seed = s.sentinels[1]
	}
	p := startPage(s.t, append(args, "--connect", seed.address())...)
	b := openBrowser(s.t, p)
	b.firstLine("All nodes are healthy")
	return p, b
}

// writer returns the server that takes a write of the night's key, as soon as there is one.
func (s *site) writer() (master *server) {
	s.t.Helper()
	wait.For(s.t, "a server takes writes", func() bool {
		at := slices.IndexFunc(s.servers, func(n *server) bool {
			return n.Alive() && (s.clustered || !strings.Contains(n.ask("INFO", "replication"), "connected_slaves:0")) && n.ask("SET", nightKey, "1") == "OK"
		})
		if at >= 0 {
			master = s.servers[at]
		}
		return at >= 0
	})
	return master
}

func (s *site) replicaOf(master *server) (replica *server) {
	s.t.Helper()
	wait.For(s.t, "a replica follows", func() bool {
		at := slices.IndexFunc(s.servers, func(n *server) bool { return n.Alive() && n.follows(master) })
		if at >= 0 {
			replica = s.servers[at]
		}
		return at >= 0
	})
	return replica
}
