package sentineltest

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// shutDown sends SIGTERM to all servers at once, and waits until they have exited.
func (r *Ring) shutDown(servers ...*Server) {
	r.T.Helper()
	for _, s := range servers {
		if err := s.Terminate(); err != nil {
			r.T.Fatal(err)
		}
	}
	for _, s := range servers {
		if err := s.AwaitEnd(waitTimeout); err != nil {
			r.T.Fatal(err)
		}
	}
}

func (r *Ring) startAgain(servers ...*Server) {
	r.T.Helper()
	for _, s := range servers {
		if err := s.StartAgain(); err != nil {
			r.T.Fatal(err)
		}
	}
}

// restartWithoutMaster stops the replicas, lets the master acknowledge more writes, stops all the rest, and starts everything
// but the master. It returns when the Sentinels have declined to promote a replica.
func restartWithoutMaster(t *testing.T, p Plan) (*Ring, *peer.Writer) {
	p.Sentinels, p.MasterLines = "kkk", []string{"failover-timeout 3600000"}
	r := Start(t, p)
	master, replicas := r.Nodes[0][0], r.Nodes[0][1:]
	w := r.Write(r.Sentinels[0], nil)
	w.AwaitMore(master.Server)
	r.Until("that the replicas have data", func() bool {
		return !slices.ContainsFunc(replicas, func(s *Server) bool { return s.Info("db0") == "" })
	})
	r.shutDown(replicas...)
	w.AwaitMore(master.Server)
	r.shutDown(append([]*Server{master}, r.Sentinels...)...)
	w.End()
	r.startAgain(slices.Concat(replicas, r.Sentinels)...)
	r.Until("that the Sentinels have looked for a replica to promote", func() bool {
		return slices.ContainsFunc(r.Sentinels, func(s *Server) bool {
			if now := r.Master(s, 0); now != nil && now != master {
				t.Fatalf("a replica was promoted that lacks %d acknowledged writes", len(w.Lost(now.Server)))
			}
			return strings.Contains(s.Log(), "is not promoted: it has not replicated since its start")
		})
	})
	return r, w
}

func TestRestartOfAllServersLosesNothingIfTheMasterIsLast(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]Plan{
		"AOF": {Masters: []string{"kkk"}, NodeLines: []string{"appendonly yes"}},
		"RDB": {Masters: []string{"kkr"}, Save: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, w := restartWithoutMaster(t, p)
			r.startAgain(r.Nodes[0][0])
			r.AwaitHealthy()
			for _, n := range r.Nodes[0] {
				r.Until("that "+n.String()+" has all acknowledged writes", func() bool { return len(w.Lost(n.Server)) == 0 })
			}
		})
	}
}

func TestMasterThatStaysDownAfterARestartOfAllIsReplaced(t *testing.T) {
	t.Parallel()
	for name, words := range map[string][]string{
		"after the failover-timeout": {"SENTINEL", "SET", "m0", "failover-timeout", "3000"},
		"by an operator":             {"SENTINEL", "FAILOVER", "m0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, _ := restartWithoutMaster(t, Plan{Masters: []string{"kk"}, Save: true})
			s := r.Sentinels[0]
			r.Until("that EXPLAIN tells of the wait", func() bool {
				return strings.Contains(strings.Join(s.List("SENTINEL", "EXPLAIN", "m0"), " "), "A replica that has restarted is promoted in")
			})
			r.Until("that the Sentinel accepts the command", func() bool { return s.Ask(words...) == "OK" })
			r.AwaitSwitch(0, r.Nodes[0][0])
		})
	}
}

// A replica that is shutting down misses the writes of its master. This one waits for a replica of its own, which hangs.
func TestReplicaThatShutsDownCannotBePromoted(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Masters: []string{"kkk"}, NodeLines: []string{"shutdown-timeout 3600", "repl-timeout 3600"}})
	master, replica, last := r.Nodes[0][0], r.Nodes[0][1], r.Nodes[0][2]
	last.Ask("REPLICAOF", replica.Host, strconv.Itoa(replica.Port))
	r.Until("that the chain is complete", func() bool { return strings.Contains(replica.Info("slave0"), "state=online") })
	if err := last.Pause(); err != nil {
		t.Fatal(err)
	}
	master.Ask("SET", "k", "v")
	r.Until("that the replica has the key", func() bool { return replica.Ask("GET", "k") == "v" })
	if err := replica.Terminate(); err != nil {
		t.Fatal(err)
	}
	r.Until("that the shutdown waits", func() bool { return replica.Info("shutdown_in_milliseconds") != "" })
	if have := replica.Info("slave_priority"); have != "0" {
		t.Errorf("slave_priority is %q", have)
	}
	if have := replica.Ask("REPLICAOF", "NO", "ONE"); !strings.Contains(have, "shutting down") || replica.Info("role") != "slave" {
		t.Errorf("REPLICAOF NO ONE: %q, and the role is %q", have, replica.Info("role"))
	}
	if err := errors.Join(replica.Kill(), last.Kill()); err != nil {
		t.Fatal(err)
	}
}

// A replica that hangs makes both the handover and the wait for replicas run out. The second gets only what the first has left.
func TestWaitsOfAShutdownShareOneTimeout(t *testing.T) {
	t.Parallel()
	const timeoutMs = 3000
	r := Start(t, Plan{Masters: []string{"kk"}, NodeLines: []string{"shutdown-on-sigterm failover", "shutdown-timeout " + strconv.Itoa(timeoutMs/1000)}})
	master, replica := r.Nodes[0][0], r.Nodes[0][1]
	if err := replica.Pause(); err != nil {
		t.Fatal(err)
	}
	master.Ask("SET", "k", "v")
	if err := master.Terminate(); err != nil {
		t.Fatal(err)
	}
	longest := 0
	r.Until("that the master exits", func() bool {
		left, _ := strconv.Atoi(master.Info("shutdown_in_milliseconds")) // the field exists only during the wait for replicas
		longest = max(longest, left)
		return !master.Alive()
	})
	if longest > timeoutMs/2 {
		t.Errorf("after the handover the master waits for %d ms more", longest)
	}
	if err := master.AwaitEnd(waitTimeout); err != nil {
		t.Fatal(err)
	}
	if err := replica.Kill(); err != nil {
		t.Fatal(err)
	}
}
