package cluster

import (
	"strings"
	"testing"
)

// CLUSTER FLUSHSLOT deletes the keys of one slot, also on a replica that does not know the command.
func TestFlushSlot(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "rk")
	master, replica := c.Masters[0], c.Replicas[0]
	put(t, master, []int{0}, "06S", "", 250) // slot 0
	put(t, master, []int{0}, "b", "", 3)
	converse(t, master, `
		CLUSTER FLUSHSLOT 16384 => -ERR Invalid or out of range slot
		CLUSTER FLUSHSLOT 0 NOW => -ERR syntax error
		CLUSTER FLUSHSLOT 0 SYNC NOW => -ERR unknown subcommand or wrong number of arguments for 'FLUSHSLOT'
		DBSIZE => :253
		CLUSTER FLUSHSLOT 0 ASYNC => +OK
		SET @a new => +OK
		DBSIZE => :4`)
	c.Until("that the replica has the same keys", func() bool { return sizes(replica) == "db0:4" })
	converse(t, c.Replicas[1], `CLUSTER FLUSHSLOT 0 => -READONLY`)
}

// TRIMSLOTS deletes the keys of slots that a node has lost, and no others.
func TestTrimSlots(t *testing.T) {
	t.Parallel()
	n := StartNode(t, true, "--cluster-databases", "2")
	n.Must("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	c := &Cluster{T: t, Masters: []*Node{n}}
	c.AwaitHealthy()
	put(t, n, []int{0, 1}, "06S", "", 5)
	put(t, n, []int{0, 1}, "b", "", 3)
	converse(t, n, `
		CLUSTER DELSLOTS 0 1 => +OK
		TRIMSLOTS RANGE 1 0 0 => -ERR missing ranges argument
		TRIMSLOTS RANGES 2 0 0 => -ERR invalid number of ranges
		TRIMSLOTS RANGES 1 1 0 => -ERR start slot number 1 is greater than end slot number 0
		TRIMSLOTS RANGES 1 0 2 => -ERR the slot 2 is served by this node
		DBSIZE => :8
		TRIMSLOTS RANGES 2 0 0 1 1 => +OK`)
	if have := sizes(n); have != "db0:3 db1:3" {
		t.Errorf("the node has %s", have)
	}
}

// With min-sync-replicas CLUSTER FLUSHSLOT is not acknowledged before a replica has it.
func TestFlushSlotWaitsForReplicas(t *testing.T) {
	t.Parallel()
	c := Start(t, "k", "kk", "--min-sync-replicas", "1", "--min-sync-timeout", "60000", "--min-sync-lease", "0", "--cluster-node-timeout", "600000")
	master := c.Masters[0]
	for _, field := range []string{"sync_members:3", "sync_members_changing:0", "sync_promise:holds"} {
		c.Until("that INFO has "+field, func() bool { return strings.Contains(master.Ask("INFO", "replication"), field) })
	}
	master.Must("SET", "{06S}", "v")
	for _, r := range c.Replicas {
		if err := r.Pause(); err != nil {
			t.Fatal(err)
		}
	}
	master.Must("CONFIG", "SET", "min-sync-timeout", "100")
	if v, err := master.Do("CLUSTER", "FLUSHSLOT", "0"); err == nil && !v.IsError() {
		t.Errorf("the reply is %s", v.Str)
	}
	for _, r := range c.Replicas {
		if err := r.Resume(); err != nil {
			t.Fatal(err)
		}
	}
}
