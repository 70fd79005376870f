package sentinel

import (
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
)

// CKQUORUM and EXPLAIN repeat what the members say about their group. CKQUORUM is an error when no election could succeed.
func TestGroupIsShown(t *testing.T) {
	const (
		ok       = "OK 3 usable Sentinels. Quorum and failover authorization can be reached"
		refused  = "NOQUORUM 3 usable Sentinels. The min-sync-replicas group could not fail over: "
		broken   = ". The durability guarantee of min-sync-replicas does not hold: "
		cannot   = "Failover is NOT possible now in the min-sync-replicas group: "
		healthy  = "sync_promise:holds;sync_failover_possible:1;sync_members:3;sync_replicas_needed:1"
		tooSmall = "sync_promise:holds;sync_failover_possible:0;sync_warning:add a replica"
		missing  = "an election needs 2 of the 3 members, and this Sentinel reaches 1. Start the missing members"
		down     = "down;" // the server is down, and the fields are those of its last INFO
	)
	for _, row := range []struct {
		servers           [3]string // INFO of the master and of the replicas
		ckquorum, explain string
	}{
		{[3]string{}, ok, "is healthy"},
		{[3]string{healthy, healthy, healthy}, ok, "holds"},
		{[3]string{tooSmall, tooSmall}, refused + "add a replica", cannot + "add a replica."},
		{[3]string{healthy + ";sync_warning:w"}, ok + ". Warning about min-sync-replicas: w", "Warning about min-sync-replicas: w."},
		{[3]string{"sync_promise:broken;sync_promise_reason:r;sync_failover_possible:1"}, ok + broken + "r", "ago): r."},
		{[3]string{"sync_promise:broken;sync_promise_reason:r;sync_failover_possible:0;sync_warning:w"}, refused + "w" + broken + "r", cannot + "w."},
		{[3]string{down + healthy, healthy, healthy}, ok + broken + "the master is down", "No write is acknowledged"},
		{[3]string{down + healthy, healthy, down + healthy}, refused + missing + broken + "the master is down", cannot + missing},
	} {
		var ckquorum string
		explain := explained(t, func(m *Machine, w *Watch) {
			for i, n := range w.nodes() {
				n.report = reportOf(new(nodeinfo.Parse(strings.ReplaceAll(row.servers[i], ";", "\r\n"))))
				if strings.HasPrefix(row.servers[i], down) {
					n.health.downSince = 90_000
				}
			}
			text, err := m.CheckQuorum("m1")
			ckquorum = text
			if err != nil {
				ckquorum = err.Error()
			}
		})
		if ckquorum != row.ckquorum {
			t.Errorf("%q: CKQUORUM says %q, want %q", row.servers, ckquorum, row.ckquorum)
		}
		if !strings.Contains(explain, row.explain) || strings.Contains(explain, cannot) != strings.HasPrefix(row.ckquorum, refused) {
			t.Errorf("%q: EXPLAIN should say %q:\n%s", row.servers, row.explain, explain)
		}
	}
}

// The first replica has been moved to another group. Then a server of that group gets the address of the master.
func TestReplicaOfAnotherGroupIsNotPromoted(t *testing.T) {
	info := func(role, group string) string {
		return "role:" + role + "\r\nsync_promise:holds\r\nsync_members:3\r\nsync_group:" + group
	}
	explained(t, func(_ *Machine, w *Watch) {
		nodes := w.nodes()
		want := func(when string, moved, stayed bool) {
			if a, b := nodes[1].isOfOtherGroup(), nodes[2].isOfOtherGroup(); a != moved || b != stayed {
				t.Errorf("%s: the replicas are excluded: %v and %v", when, a, b)
			}
		}
		nodes[0].readInfo(info("master", "own"))
		nodes[1].readInfo(info("slave", "other"))
		nodes[2].readInfo(info("slave", "own"))
		want("after the move", true, false)
		nodes[0].readInfo(info("slave", "other"))
		want("with a replica at the address", true, false)
		nodes[0].readInfo(info("master", "third"))
		want("with a master at the address", false, false)
	})
}

func TestWhichLoadingMasterIsReplaced(t *testing.T) {
	const member = "sync_promise:broken\r\nsync_members:3\r\nslave_priority:100\r\nsync_failover_possible:"
	for name, row := range map[string]struct {
		master, replicas string
		replaced         bool
	}{
		"restart":                   {"sync_rejoining:1", member + "1", true},
		"restore, or older release": {"", member + "1", false},
		"all have restarted":        {"sync_rejoining:1", member + "0", false},
		"all are loading":           {"sync_rejoining:1", "loading:1\r\nsync_failover_possible:1", false},
	} {
		text := explained(t, func(_ *Machine, w *Watch) {
			w.master.report = reportOf(new(nodeinfo.Parse("loading:1\r\n" + row.master)))
			for _, n := range w.replicas {
				n.report = reportOf(new(nodeinfo.Parse(row.replicas)))
			}
		})
		if !strings.Contains(text, "loading its data") || strings.Contains(text, "After 5 s it is considered down") != row.replaced {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}
