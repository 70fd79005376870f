package quorum

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

const shards = 3

// asCluster starts a cluster of three shards. At first each host has one master.
func (d *deployment) asCluster() *deployment {
	meet := ""
	for shard := range shards {
		var g group
		for host := range hosts {
			bus := strconv.Itoa(peer.ReservePort(d.t))
			m := d.start(host, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-node-timeout", "1500", "--cluster-require-full-coverage", "no")
			if g = append(g, m); meet == "" {
				meet = fmt.Sprint("CLUSTER MEET ", m.host, " ", m.port, " ", bus)
			}
		}
		g[shard].await(fmt.Sprint("CLUSTER ADDSLOTSRANGE ", shard*slot.Count/shards, " ", (shard+1)*slot.Count/shards-1), "OK")
		g[shard].want(fmt.Sprint("CLUSTER SET-CONFIG-EPOCH ", shard+1), "OK")
		d.groups = append(d.groups, g)
	}
	wait.For(d.t, "all nodes know each other", func() bool {
		all := true
		for _, m := range d.servers() {
			nodes := m.ask("CLUSTER NODES")
			if m != d.groups[0][0] && !strings.Contains(nodes, d.groups[0][0].address()) {
				m.ask(meet)
			}
			all = all && strings.Count(nodes, " connected") == shards*hosts && !strings.Contains(nodes, "handshake")
		}
		return all
	}, d.explain)
	for shard, g := range d.groups {
		for _, m := range g.without(g[shard]) {
			m.await("CLUSTER REPLICATE "+g[shard].ask("CLUSTER MYID"), "OK")
		}
	}
	d.awaitWhole()
	return d
}

// clusterKnows reports whether all nodes know that a server is a master that works, and that it has two replicas.
func (d *deployment) clusterKnows(master *member) bool {
	id := master.ask("CLUSTER MYID")
	return strings.Contains(master.ask("CLUSTER INFO"), "sync_promise:holds") && !slices.ContainsFunc(d.servers(), func(m *member) bool {
		nodes := m.ask("CLUSTER NODES")
		return strings.Count(nodes, "slave "+id) != 2 || strings.Contains(nodes, "fail") || !strings.Contains(m.ask("CLUSTER INFO"), "cluster_state:ok")
	})
}

// groupOf returns the group that has an object.
func (d *deployment) groupOf(object int) (owner group) {
	if d.sentinels != nil {
		return d.groups[0]
	}
	wait.For(d.t, "a group has the object", func() bool {
		i := slices.IndexFunc(d.groups, func(g group) bool {
			return slices.ContainsFunc(g, func(m *member) bool { return m.ask("EXISTS "+tag(object)+"none") == "0" })
		})
		if i >= 0 {
			owner = d.groups[i]
		}
		return i >= 0
	}, d.explain)
	return owner
}

// moveSlot moves the slot of the present object to another group. One of the two masters may be killed meanwhile.
func (d *deployment) moveSlot(g group, from *member) {
	others := slices.DeleteFunc(slices.Clone(d.groups), func(other group) bool { return other[0] == g[0] })
	to := others[d.random.IntN(len(others))].awaitWhole()
	number := strconv.Itoa(slot.Of([]byte(tag(int(d.object.Load())))))
	states := []string{"replicating", "failover-paused", "failover-granted", "success", "failed"}
	victim, step := []*member{nil, from, to}[d.random.IntN(3)], d.random.IntN(len(states)-1)
	reply := from.ask("CLUSTER MIGRATESLOTS SLOTSRANGE " + number + " " + number + " NODE " + to.ask("CLUSTER MYID"))
	d.t.Logf("slot %s to %s: %s; the source is killed: %v, the target: %v, at %s", number, to.address(), reply, victim == from, victim == to, states[step])
	if victim == nil || reply != "OK" {
		d.awaitWrites(5 * objectOperations)
		return
	}
	wait.For(d.t, "the move has come to "+states[step], func() bool {
		_, newest, _ := strings.Cut(from.ask("CLUSTER GETSLOTMIGRATIONS"), " state ")
		return slices.ContainsFunc(states[step:], func(state string) bool { return strings.HasPrefix(newest, state) })
	}, d.explain)
	victim.must(victim.Kill())
	if d.random.IntN(2) == 0 {
		d.awaitWrites(objectOperations)
	}
	victim.must(victim.StartAgain())
}

func TestHistoriesOfACluster(t *testing.T) {
	t.Parallel()
	newDeployment(t, true).asCluster().check(moveSlot)
}
