package cluster

import (
	"slices"
	"strconv"
	"testing"
)

// A restart with the default persistence, which is snapshots only. test/lab has the cases without Redis.

// firstTag is a hash tag of the first of three masters.
const firstTag = "{b}"

func startSaving(t *testing.T, replicas string, args ...string) *Cluster {
	t.Helper()
	return Start(t, "kkk", replicas, slices.Concat([]string{"--save", "3600 1"}, args)...)
}

// setReplicated sets a key, and waits until a replica has it.
func (c *Cluster) setReplicated(master *Node, key, value string) {
	c.T.Helper()
	conn, err := master.Dial()
	if err != nil {
		c.T.Fatal(err)
	}
	defer conn.Close()
	c.Until("that the master takes a write", func() bool {
		v, err := conn.Do("SET", key, value)
		return err == nil && !v.IsError()
	})
	if v, err := conn.Do("WAIT", "1", "0"); err != nil || v.Int < 1 {
		c.T.Fatal(v, err)
	}
}

// wantServed checks the first value that any master returns for a key.
func (c *Cluster) wantServed(key, want string) {
	c.T.Helper()
	c.Until("that a master serves "+key, func() bool {
		return slices.ContainsFunc(c.Nodes(), func(n *Node) bool {
			v, err := n.Do("GET", key)
			served := err == nil && !v.IsError()
			if served && string(v.Str) != want {
				c.T.Fatalf("%s is %q, not %q\n%s", key, v.Str, want, n.Log())
			}
			return served
		})
	})
}

// wantKeys waits until the cluster has settled, and some nodes have a number of keys.
func (c *Cluster) wantKeys(count int, nodes ...*Node) {
	c.T.Helper()
	c.AwaitSettled()
	for _, n := range nodes {
		c.Until("that "+n.ID+" has "+strconv.Itoa(count)+" keys", func() bool { return n.Ask("DBSIZE") == strconv.Itoa(count) })
	}
}

func TestCrashedMasterDoesNotRollItsRedisReplicaBack(t *testing.T) {
	t.Parallel()
	c := startSaving(t, "r")
	master, replica := c.Masters[0], c.Replicas[0]
	c.setReplicated(master, firstTag+"old", "1")
	master.Must("SAVE")
	replica.Must("SAVE")
	c.setReplicated(master, firstTag+"new", "2")
	must(t, master.Kill())
	must(t, master.StartAgain())
	c.wantServed(firstTag+"new", "2")
	c.wantKeys(2, master, replica)
}
