package cluster

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/test/peer"
)

// says fails unless the reply to a request contains a text.
func says(t *testing.T, n *Node, want string, words ...string) {
	t.Helper()
	if have := n.Ask(words...); !strings.Contains(have, want) {
		t.Fatalf("%v: have %q, want %q", words, have, want)
	}
}

// CLUSTER REPLICATE NO ONE leaves an empty master in a shard of its own, which can become a replica again.
func TestReplicaLeavesItsShard(t *testing.T) {
	c := Start(t, "k", "k")
	master, replica := c.Masters[0], c.Replicas[0]
	master.Must("SET", "k", "v")
	c.Until("that the replica has the key", func() bool { return sizes(replica) == "db0:1" })
	says(t, master, "OK", "CLUSTER", "REPLICATE", "NO", "ONE") // changes nothing
	says(t, replica, "wrong number", "CLUSTER", "REPLICATE", "NO", "TWO")
	says(t, replica, "OK", "CLUSTER", "REPLICATE", "NO", "ONE")
	c.Until("that the master sees an empty master in another shard", func() bool {
		v, err := master.Do("CLUSTER", "SHARDS")
		return err == nil && len(v.Elems) == 2 && !strings.Contains(master.Ask("CLUSTER", "NODES"), "slave") &&
			replica.IsMaster() && sizes(replica) == ""
	})
	says(t, replica, "role:master", "INFO", "replication")
	says(t, master, "v", "GET", "k")
	replica.Must("CLUSTER", "REPLICATE", master.ID)
	c.Until("that the replica has the key again", func() bool { return sizes(replica) == "db0:1" })
}

// A forgotten node comes back by gossip when cluster-blacklist-ttl is over.
func TestBanEndsWithItsDirective(t *testing.T) {
	c := Start(t, "kkk", "", "--cluster-blacklist-ttl", "0")
	n, other := c.Masters[0], c.Masters[1]
	n.Must("CLUSTER", "FORGET", other.ID)
	c.Until("that the node is back", func() bool { return strings.Contains(n.Ask("CLUSTER", "NODES"), other.ID) })
}

// A replica gives up a manual failover when cluster-manual-failover-timeout is over, and not after the default of 5 seconds.
func TestManualFailoverEndsWithItsDirective(t *testing.T) {
	t.Parallel()
	c := Start(t, "k", "k")
	master, replica := c.Masters[0], c.Replicas[0]
	replica.Must("CONFIG", "SET", "cluster-manual-failover-timeout", "7000", "cluster-node-timeout", "3600000")
	if err := master.Pause(); err != nil { // it never tells its offset
		t.Fatal(err)
	}
	defer func() {
		if err := master.Resume(); err != nil {
			t.Error(err)
		}
	}()
	began := time.Now()
	c.Until("that the replica begins", func() bool { return replica.Ask("CLUSTER", "FAILOVER") == "OK" })
	c.Until("that the replica gives up", func() bool { return strings.Contains(replica.Log(), "Manual failover timed out.") })
	if took := time.Since(began); took < 6*time.Second { // a slow machine only takes longer
		t.Errorf("the replica has given up after %v", took)
	}
	says(t, replica, "role:slave", "INFO", "replication")
}

// awaitTask waits until CLUSTER MIGRATION STATUS shows a migration in a state.
func awaitTask(c *Cluster, n *Node, id, state string) {
	c.Until("that the migration is "+state, func() bool {
		const stateAt = 11
		v, err := n.Do("CLUSTER", "MIGRATION", "STATUS", "ID", id)
		return err == nil && len(v.Elems) == 1 && string(v.Elems[0].Elems[stateAt].Str) == state
	})
}

// The target of a migration can begin and cancel it. The texts of the errors are those of Redis 8.8.
func TestTargetImportsSlots(t *testing.T) {
	c := Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	put(t, source, []int{0}, "06S", "", 200) // slot 0
	for request, want := range map[string]string{
		"IMPORT 1 2 3":       "wrong number of arguments for 'cluster|migration' command",
		"IMPORT 1 99999":     "Invalid or out of range slot",
		"IMPORT 5 2":         "start slot number 5 is greater than end slot number 2",
		"IMPORT 1 5 3 7":     "Slot 3 specified multiple times",
		"IMPORT 16000 16001": "this node is already the owner of the slot range",
		"IMPORT 0 16000":     "slots belong to different source nodes",
		"STATUS x":           "unknown argument",
		"CANCEL ID":          "wrong number of arguments",
	} {
		says(t, target, want, strings.Fields("CLUSTER MIGRATION "+request)...)
	}

	source.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	source.Must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
	id := string(target.Must("CLUSTER", "MIGRATION", "IMPORT", "0", "9").Str)
	if n := target.Must("FCALL", "seven", "0").Int; n != 7 {
		t.Errorf("the source's function returns %d on the target", n)
	}
	says(t, target, "already migrating slot 5", "CLUSTER", "MIGRATION", "IMPORT", "5", "20")
	if n := target.Must("CLUSTER", "MIGRATION", "CANCEL", "ID", id).Int; n != 1 {
		t.Fatalf("%d migrations are cancelled", n)
	}
	awaitTask(c, target, id, "canceled")
	awaitTask(c, source, id, "failed")
	source.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")

	c.Until("that the slots have moved", func() bool { // on a busy machine a migration may time out
		if state, _ := newestMove(t, source); state == "failed" {
			id = target.Ask("CLUSTER", "MIGRATION", "IMPORT", "5", "9", "0", "4")
		}
		state, _ := newestMove(t, target)
		return state == "success"
	})
	c.Until("that the log says why the second import brought no library", func() bool {
		return strings.Contains(target.Log(), "not imported with its slots: ERR Library lib already exists")
	})
	awaitTask(c, target, id, "completed")
	awaitTask(c, source, id, "completed")
	if have := sizes(target); have != "db0:200" {
		t.Errorf("the target has %q", have)
	}
}

// A source that is not kvorum keeps its slots, and the error says what to do instead.
func TestImportFromAnotherServerIsRefused(t *testing.T) {
	c := Start(t, "rk", "")
	says(t, c.Masters[1], "key by key", "CLUSTER", "MIGRATION", "IMPORT", "0", "9")
}

// With TIMEOUT, CLUSTER SETSLOT waits until the replicas know of the change.
func TestSetSlotWaitsForReplicas(t *testing.T) {
	c := Start(t, "kk", "k")
	master, other, replica := c.Masters[0], c.Masters[1], c.Replicas[0]
	c.Until("that the replica follows", func() bool { return strings.Contains(master.Ask("INFO", "replication"), "state=online") })
	says(t, master, "Missing timeout value", "CLUSTER", "SETSLOT", "0", "STABLE", "TIMEOUT")
	says(t, master, "timeout is negative", "CLUSTER", "SETSLOT", "0", "STABLE", "TIMEOUT", "-1")
	says(t, master, "OK", "CLUSTER", "SETSLOT", "0", "MIGRATING", other.ID, "TIMEOUT", "0")
	if err := replica.Pause(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = replica.Resume() }() // the node is ended in any case
	says(t, master, "NOREPLICAS", "CLUSTER", "SETSLOT", "0", "STABLE", "TIMEOUT", "20")
}

// In a mixed cluster either kind of node redirects to the other one, is its replica, and takes over from it with its vote. One of two
// masters is no majority, so no replica takes over by itself, however slow the machine is. So `make newer` runs this with each
// newer server.
//
//kvorum:also peers
func TestEachKindTakesOverFromTheOther(t *testing.T) {
	t.Parallel()
	c := Start(t, "kr", "rk")
	for i, key := range []string{"b", "a"} { // in the slots 3300 and 15495
		old, now := c.Masters[i], c.Replicas[i]
		c.Until("that the master takes a write", func() bool { return old.Ask("SET", key, "before") == "OK" })
		c.Promote(now, old)
		for _, n := range c.Nodes() {
			c.Until("that every node serves the key or names its new master", func() bool {
				reply := n.Ask("GET", key)
				return n == now && reply == "before" || strings.HasSuffix(reply, " "+now.address())
			})
		}
		c.Until("that the new master takes a write", func() bool { return now.Ask("SET", "{"+key+"}2", "after") == "OK" })
		c.Until("that the old master has both keys", func() bool { return old.Ask("DBSIZE") == "2" })
	}
}

// Redis 8.8 counts no keys in a slot that it neither serves nor imports. The manager finds them all the same.
func TestManagerFindsKeysThatRedisConceals(t *testing.T) {
	peer.UseRedis8(t)
	c := Start(t, "kr", "")
	owner, other := c.Masters[0], c.Masters[1]
	other.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", owner.ID)
	c.Until("that a key has moved", func() bool {
		return owner.Ask("SET", "{06S}", "v") == "OK" && owner.Ask("MIGRATE", "127.0.0.1", strconv.Itoa(other.Port), "{06S}", "0", "60000", "REPLACE") == "OK"
	})
	other.Must("CLUSTER", "SETSLOT", "0", "STABLE")
	if out, code := manage(t, true, "check", owner.address()); code == 0 || !strings.Contains(out, "1 keys that clients do not see") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	out, code := manage(t, true, "reshard", owner.address(), "--from", owner.ID, "--to", other.ID, "--slots", "1", "--yes")
	if code == 0 || !strings.Contains(out, "1 keys in slots that it is to get") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	mustManage(t, true, "fix", owner.address(), "--misplaced", "move")
	says(t, owner, "v", "GET", "{06S}")
	says(t, other, "0", "DBSIZE")
}
