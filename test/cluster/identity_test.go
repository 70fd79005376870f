package cluster

import (
	"slices"
	"strings"
	"testing"
)

func TestPlainPortDoesNotWriteToAnotherServer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startPlain(t, "kkk", "k")
	dead, replica := c.Masters[0], c.Replicas[0]
	must(t, dead.Kill())
	must(t, dead.StartAgainWith("--cluster-enabled", "no", "--cluster-plain-port", "0", "--dir", dir))
	writer := dialPlain(t, c.Masters[1])
	c.Until("that a write is acknowledged", func() bool { return writer.ask("SET {b}k 1") == "+OK " })
	if dead.Ask("DBSIZE") != "0" || replica.Ask("DBSIZE") != "1" {
		t.Error("the write has not gone to the promoted replica")
	}
}

func TestPlainPortDoesNotAskForTheNodeIDWithoutPermission(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "")
	for _, n := range c.Masters {
		n.Must("ACL", "SETUSER", "app", "on", ">secret", "~*", "+set")
	}
	dialPlain(t, c.Masters[0]).want("AUTH app secret => +OK\nSET {a}k 1 => +OK")
	if entries := c.Masters[1].Must("ACL", "LOG").Elems; len(entries) > 0 {
		t.Errorf("ACL LOG: %v", entries)
	}
}

// A replica without min-sync-replicas may lack acknowledged writes of its shard's group.
func TestReplicaOutsideOfTheGroupIsNotPromotedAutomatically(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "kkkk")
	master, member, outsider := c.Masters[0], c.Replicas[0], c.Replicas[3]
	for _, setting := range []string{"1", "0", "1"} {
		for _, n := range []*Node{member, master} {
			n.Must("CONFIG", "SET", "min-sync-replicas", setting)
		}
		c.Until("that the outsider has the flag nofailover just while there is a group", func() bool {
			return outsider.sees("slave,nofailover") == (setting == "1")
		})
	}

	c.MissSoon()
	must(t, member.Kill())
	must(t, master.Kill())
	c.Until("that the outsider says why it holds no election", func() bool {
		if outsider.IsMaster() {
			t.Fatal("the outsider was promoted")
		}
		return strings.Contains(outsider.Log(), "is not in the group of its master")
	})
	outsider.Must("CLUSTER", "FAILOVER", "FORCE")
	c.Until("that FORCE promotes it", outsider.IsMaster)
}

// Redis logs a warning for each extension that it does not know.
func TestOnlyKvorumGetsReplicationIDsOnTheBus(t *testing.T) {
	t.Parallel()
	c := Start(t, "kr", "rkkk")
	c.Promote(c.Replicas[1], c.Masters[1])
	c.AwaitSettled()
	if i := slices.IndexFunc(c.Nodes(), func(n *Node) bool { return strings.Contains(n.Log(), "extension type 27512") }); i >= 0 {
		t.Error(c.Nodes()[i].Log())
	}
}
