package sentineltest

import (
	"strconv"
	"strings"
	"testing"
)

// startAt starts a stopped server with its own files on another port.
func (r *Ring) startAt(s *Server, port int) {
	r.T.Helper()
	s.Port = port
	if err := s.StartAgainWith("--port", strconv.Itoa(port)); err != nil {
		r.T.Fatal(err)
	}
}

func (r *Ring) kill(s *Server) {
	r.T.Helper()
	if err := s.Kill(); err != nil {
		r.T.Fatal(err)
	}
}

// writeToAll sets a key on the master, and waits until all servers have it.
func (r *Ring) writeToAll(key string) {
	r.T.Helper()
	r.Nodes[0][0].Must("SET", key, "v")
	r.awaitKey(key, r.Nodes[0]...)
}

func (r *Ring) awaitKey(key string, servers ...*Server) {
	r.T.Helper()
	for _, n := range servers {
		r.Until("that all servers have the key "+key, func() bool { return n.Ask("GET", key) == "v" })
	}
}

func TestUnrelatedServerAtTheMastersAddressIsReplacedAndKept(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]bool{"running Sentinels": false, "restarted Sentinels": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: "kkk", Masters: []string{"kkk"}, Save: true, MasterLines: []string{"down-after-milliseconds 3600000"}})
			old, other := r.Nodes[0][0], r.startNode(0, true, nil)
			r.writeToAll("ours")
			other.Must("SET", "theirs", "v")
			r.shutDown(other)
			if restarts {
				r.shutDown(r.Sentinels...)
			}
			r.kill(old)
			r.startAt(other, old.Port)
			if restarts {
				r.startAgain(r.Sentinels...)
			}

			now := r.AwaitSwitch(0, old)
			r.awaitKey("ours", now)
			for _, s := range r.Sentinels {
				r.Until("that EXPLAIN names the way to accept the server", func() bool {
					return strings.Contains(strings.Join(s.List("SENTINEL", "EXPLAIN", "m0"), " "), "send it REPLICAOF "+now.Address())
				})
			}
			if other.Info("role") != "master" || other.Ask("GET", "theirs") != "v" {
				t.Fatalf("the unrelated server was reconfigured\n%s", other.Log())
			}

			other.Must("REPLICAOF", now.Host, strconv.Itoa(now.Port))
			r.Nodes[0][0] = other
			r.AwaitHealthy()
		})
	}
}

// The master crashes with writes that its snapshot lacks.
func TestCrashedMasterDoesNotRollItsReplicasBack(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		kinds string
		swaps bool
	}{
		"at its address":                     {"kkk", false},
		"at the address of one replica":      {"kkk", true},
		"at the address of its only replica": {"kk", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: "kkk", Masters: []string{test.kinds}, Save: true})
			master, replica := r.Nodes[0][0], r.Nodes[0][1]
			r.writeToAll("saved")
			master.Must("SAVE")
			r.writeToAll("unsaved")

			r.kill(master)
			port := master.Port
			if test.swaps {
				port = replica.Port
				r.shutDown(replica)
				r.startAt(replica, master.Port)
			}
			r.startAt(master, port)
			r.AwaitHealthy()
			r.awaitKey("unsaved", r.Nodes[0]...)
		})
	}
}

func TestMasterThatCannotRecoverIsReplaced(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{
		Sentinels: "kkk", Masters: []string{"kk"}, Save: true, MasterLines: []string{"down-after-milliseconds 3600000"},
		NodeLines: []string{"user default on nopass ~* &* +@all -del"}, // so the master cannot use the replica's connection either
	})
	old, replica := r.Nodes[0][0], r.Nodes[0][1]
	r.writeToAll("saved")
	old.Must("SAVE")
	r.writeToAll("unsaved")
	replica.Must("ACL", "SETUSER", "default", "-psync", "-sync")

	r.kill(old)
	r.startAgain(old)
	w := r.Write(r.Sentinels[0], nil)
	w.AwaitMore(replica.Server)
	replica.Must("ACL", "SETUSER", "default", "+psync") // a link by SYNC would have other offsets, and never count as settled
	r.AwaitHealthy()
	w.End()
	r.awaitKey("unsaved", old, replica)
	if lost := w.Lost(replica.Server); len(lost) > 0 {
		t.Errorf("%d acknowledged writes are lost", len(lost))
	}
}
