package cluster

import (
	"strings"
	"testing"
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
