package sentineltest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// SENTINEL FAILOVER replaces a master that works, and the old one follows the new one at once.
//
//kvorum:also peers-long
func TestManualFailover(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kkk", "krr"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: kinds, Masters: []string{"kkr"}})
			leader, old := r.Sentinels[0], r.Nodes[0][0]
			w := r.Write(leader, nil)
			w.AwaitMore(old.Server)
			if have := leader.Ask("SENTINEL", "FAILOVER", "m0"); have != "OK" {
				t.Fatal(have)
			}
			now := r.AwaitSwitch(0, old)
			w.AwaitMore(now.Server)
			r.AwaitHealthy()
			w.End()
			lost := w.Lost(now.Server)
			t.Logf("%d of %d writes lost", len(lost), len(w.Acked()))
			if leader.Ours && len(lost) > 0 {
				t.Errorf("%d confirmed writes are missing", len(lost))
			}
		})
	}
}

// Sentinels that watch several masters replace all that fail, at the same time.
//
//kvorum:also peers-long
func TestSeveralMasters(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "krk", Masters: []string{"kr", "rk", "kk"}})
	for m := range 2 {
		if err := r.Nodes[m][0].Kill(); err != nil {
			t.Fatal(err)
		}
	}
	for m := range 2 {
		if now := r.AwaitSwitch(m, r.Nodes[m][0]); now != r.Nodes[m][1] {
			t.Errorf("%s is now at port %d", Name(m), now.Port)
		}
	}
	for _, s := range r.Sentinels {
		if now := r.Master(s, 2); now != r.Nodes[2][0] {
			t.Errorf("m2 has moved")
		}
	}
}

// The smallest users with which replication and failovers work. The default user keeps what the test
// itself needs, and nothing of what replicas and Sentinels do.
const (
	replicaUser  = "user replica on >PASSWORD +psync +replconf +ping +info"
	sentinelUser = "user sentinel on >PASSWORD &__sentinel__:hello +ping +info +role +publish +subscribe +multi +exec +slaveof +failover +config|rewrite +client|setname +client|kill +script|kill"
	peerUser     = "user peer on >PASSWORD &__sentinel__:hello +ping +publish +client|setname +sentinel|myid +sentinel|is-master-down-by-addr"

	nodeDefault     = "user default on nopass ~* &* +@all -psync -replconf -publish -subscribe -slaveof -multi"
	sentinelDefault = "user default on nopass ~* &* +@all -sentinel|is-master-down-by-addr"
)

// The manual has the users of TestPasswords as lines to copy.
func TestManualHasTheSmallestUsers(t *testing.T) {
	text, err := os.ReadFile("../../docs/ops/security.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{replicaUser, sentinelUser, peerUser} {
		if !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("the manual does not have the line %s", line)
		}
	}
}

// A failover works if all processes want a password, and if replicas and Sentinels have users with the
// documented permissions only.
//
//kvorum:also peers-long
func TestPasswords(t *testing.T) {
	t.Parallel()
	plans := map[string]Plan{
		"requirepass": {Masters: []string{"rkr"}, Password: "secret"},
		"users": {
			Masters:       []string{"krk"},
			NodeLines:     []string{nodeDefault, replicaUser, sentinelUser, "masteruser replica", "masterauth PASSWORD"},
			SentinelLines: []string{sentinelDefault, peerUser, "sentinel sentinel-user peer", "sentinel sentinel-pass PASSWORD"},
			MasterLines:   []string{"auth-user sentinel", "auth-pass PASSWORD"},
		},
	}
	for name, plan := range plans {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan.Sentinels = "krk"
			r := Start(t, plan)
			old := r.Nodes[0][0]
			if err := old.Kill(); err != nil {
				t.Fatal(err)
			}
			r.AwaitSwitch(0, old)
			if err := old.Restart(); err != nil {
				t.Fatal(err)
			}
			r.AwaitHealthy()
		})
	}
}

// The scripts of operators are told of events and of the new master, by the leader and by the
// others.
//
//kvorum:also peers-long
func TestScripts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	script := func(name string) (path string, lines func() []string) {
		path, out := filepath.Join(dir, name), filepath.Join(dir, name+".out")
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho \"$*\" >>"+out+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		return path, func() []string {
			b, err := os.ReadFile(out)
			if err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
			return strings.Split(strings.TrimSpace(string(b)), "\n")
		}
	}
	notify, notifications := script("notify")
	reconfigure, moves := script("reconfigure")
	r := Start(t, Plan{Sentinels: "kkr", Leader: 1, Masters: []string{"kk"}, MasterLines: []string{"notification-script " + notify, "client-reconfig-script " + reconfigure}})
	old, now := r.Nodes[0][0], r.Nodes[0][1]
	if err := old.Kill(); err != nil {
		t.Fatal(err)
	}
	r.AwaitSwitch(0, old)
	move := "start " + old.Address() + " " + now.Address()
	want := []string{"m0 leader " + move, "m0 observer " + move, "m0 observer " + move}
	r.Until("that all scripts have run", func() bool { return len(moves()) >= len(want) })
	if have := slices.Sorted(slices.Values(moves())); !slices.Equal(have, want) {
		t.Errorf("client-reconfig-script got %q, want %q", have, want)
	}
	for _, want := range []string{"+sdown master m0 " + old.Address(), "+switch-master m0 " + old.Address() + " " + now.Address()} {
		r.Until("that a notification says "+want, func() bool { return slices.Contains(notifications(), want) })
	}
}

// With host names everywhere, Sentinels show and write names, and a failover works.
func TestHostNames(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{
		Sentinels: "krk", Masters: []string{"krk"}, Host: "localhost",
		SentinelLines: []string{"sentinel resolve-hostnames yes", "sentinel announce-hostnames yes"},
		NodeLines:     []string{"replica-announce-ip localhost"},
	})
	old := r.Nodes[0][0]
	if err := old.Kill(); err != nil {
		t.Fatal(err)
	}
	r.AwaitSwitch(0, old)
	for _, s := range r.Sentinels {
		if have := s.List("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m0"); len(have) != 2 || have[0] != "localhost" {
			t.Errorf("the master is at %q, want localhost", have)
		}
	}
	if err := old.Restart(); err != nil {
		t.Fatal(err)
	}
	r.AwaitHealthy()
	// On a busy machine there may have been another failover since.
	r.Until("that two replicas follow a host name", func() bool {
		named := slices.DeleteFunc(slices.Clone(r.Nodes[0]), func(n *Server) bool { return n.Info("master_host") != "localhost" })
		return len(named) == 2
	})
}

// What SENTINEL SET has changed holds at once and after a crash.
func TestSettingsSurviveACrash(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "kr", Masters: []string{"kk"}})
	s := r.Sentinels[0]
	id, events := s.Ask("SENTINEL", "MYID"), r.Listen(s)
	if have := s.Ask("SENTINEL", "SET", "m0", "quorum", "1", "down-after-milliseconds", "600", "parallel-syncs", "3"); have != "OK" {
		t.Fatal(have)
	}
	was := "+set master m0 " + r.Nodes[0][0].Address()
	r.Until("that clients are told", func() bool {
		return events.Missing(was+" quorum 1", was+" down-after-milliseconds 600", was+" parallel-syncs 3") == ""
	})
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	state := s.Fields("SENTINEL", "MASTER", "m0")[0]
	if have := []string{s.Ask("SENTINEL", "MYID"), state["quorum"], state["down-after-milliseconds"], state["parallel-syncs"]}; !slices.Equal(have, []string{id, "1", "600", "3"}) {
		t.Errorf("after a crash: %q", have)
	}
	r.AwaitHealthy()
}

// Either kind of Sentinel leads a failover to either kind of server, and the other one agrees. The test only awaits the outcome,
// however many attempts it takes, so `make newer` runs it with each newer server.
//
//kvorum:also peers
func TestEachKindLeadsAFailover(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kr", "rk"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: kinds, Masters: []string{kinds}})
			leader := r.Sentinels[0]
			// A Sentinel undoes an unannounced promotion after four of these periods, and a Redis leader may need a second to see its own.
			r.Sentinels[1].Must("SENTINEL", "DEBUG", "PUBLISH-PERIOD", "1000")
			r.Until("that a replica is promoted", func() bool {
				fields := leader.List("SENTINEL", "MASTER", "m0")
				if at := slices.Index(fields, "config-epoch"); at >= 0 && fields[at+1] != "0" {
					return true
				}
				leader.Ask("SENTINEL", "FAILOVER", "m0") // refused while one is under way, or the replica seems silent
				return false
			})
			r.AwaitHealthy()
			r.Until("that a write to the master of both Sentinels reaches both servers", func() bool {
				now := r.Master(leader, 0)
				return now != nil && now == r.Master(r.Sentinels[1], 0) && now.Ask("SET", "k", "v") == "OK" &&
					r.Nodes[0][0].Ask("GET", "k") == "v" && r.Nodes[0][1].Ask("GET", "k") == "v"
			})
		})
	}
}
