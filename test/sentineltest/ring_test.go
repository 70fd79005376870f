package sentineltest

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// mixes are rings in which only one Sentinel may start a failover, so that each kind leads one.
var mixes = []struct {
	sentinels string
	leader    int
	nodes     string
}{
	{"kkk", 1, "kkk"},
	{"krr", 1, "rkr"},
	{"krk", 2, "krk"},
	{"rkrkr", 4, "krr"},
}

// A killed master is replaced. Every Sentinel and every configuration file name the new one, the
// leader tells the steps in the documented order, and the old master returns as a replica.
//
//kvorum:also peers-long
func TestMasterIsReplaced(t *testing.T) {
	t.Parallel()
	for _, mix := range mixes {
		t.Run(fmt.Sprintf("%s-%d-%s", mix.sentinels, mix.leader, mix.nodes), func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: mix.sentinels, Leader: mix.leader, Masters: []string{mix.nodes}})
			leader, old := r.Sentinels[mix.leader-1], r.Nodes[0][0]
			events := r.Listen(leader)
			id := leader.Ask("SENTINEL", "MYID")
			if err := old.Kill(); err != nil {
				t.Fatal(err)
			}
			now := r.AwaitSwitch(0, old)
			r.Until("that the leader is done", func() bool { return events.Missing("+slave "+replicaOf(old, now)) == "" })
			other := r.Nodes[0][1]
			if other == now {
				other = r.Nodes[0][2]
			}
			was, chosen := "master m0 "+old.Address(), replicaOf(now, old)
			if missing := events.Missing(
				"+sdown "+was, "+odown "+was+" #quorum", "+new-epoch 1", "+try-failover "+was, "+vote-for-leader "+id+" 1",
				"+elected-leader "+was, "+failover-state-select-slave "+was, "+selected-slave "+chosen,
				"+failover-state-send-slaveof-noone "+chosen, "+failover-state-wait-promotion "+chosen, "+promoted-slave "+chosen,
				"+failover-state-reconf-slaves "+was, "+slave-reconf-sent "+replicaOf(other, old), "+slave-reconf-inprog "+replicaOf(other, old),
				"+slave-reconf-done "+replicaOf(other, old), "+failover-end "+was,
				"+switch-master m0 "+old.Address()+" "+now.Address(), "+slave "+replicaOf(other, now), "+slave "+replicaOf(old, now),
			); missing != "" {
				t.Errorf("no %q in its place among\n%s", missing, strings.Join(events.All(), "\n"))
			}
			r.Until("that the other replica follows", func() bool {
				return other.Info("master_port") == strconv.Itoa(now.Port) && other.Info("master_link_status") == "up"
			})
			if full := now.Info("sync_full"); full != "0" {
				t.Errorf("the other replica, %s, needed everything anew: sync_full of %s is %s\n%s\n%s", other, now, full, now.Log(), other.Log())
			}
			if err := old.Restart(); err != nil {
				t.Fatal(err)
			}
			now.Ask("SET", "k", "v")
			for _, n := range []*Server{old, other} {
				r.Until("that others follow the new master", func() bool { return n.Ask("GET", "k") == "v" && n.Info("role") == "slave" })
			}
			r.AwaitHealthy()
			for _, s := range r.Sentinels {
				r.Until("that all files name the new master", func() bool { return namesMaster(t, s, now, old, other) })
			}
		})
	}
}

// replicaOf returns the words by which events name a replica.
func replicaOf(s, master *Server) string {
	return fmt.Sprintf("slave %s:%d %s @ m0 %s", s.Host, s.Port, s.Address(), master.Address())
}

// namesMaster reports whether the configuration file of a Sentinel has the master and the replicas
// in their places.
func namesMaster(t *testing.T, s, master *Server, replicas ...*Server) bool {
	t.Helper()
	text, err := os.ReadFile(s.File())
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	have := func(want string) bool {
		return slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l+" ", want+" ") })
	}
	for _, n := range replicas {
		if !have("sentinel known-replica m0 " + n.Address()) {
			return false
		}
	}
	return have("sentinel monitor m0 "+master.Address()) && have("sentinel current-epoch 1") && have("sentinel config-epoch m0 1") &&
		!have("sentinel known-replica m0 "+master.Address())
}
