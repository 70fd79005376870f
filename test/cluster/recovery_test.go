package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// Restarts and changes of addresses with the default persistence, which is snapshots only.

// Hash tags of the first slot, and of other slots of the first and the second of three masters.
const (
	movingTag = "{06S}"
	firstTag  = "{b}"
	secondTag = "{c}"
)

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

// ports are where a node listens.
type ports struct{ clients, bus int }

func (n *Node) ports() ports {
	return ports{n.Port, mustNumber(string(n.Must("CONFIG", "GET", "cluster-port").Elems[1].Str))}
}

// startAt starts a stopped node with its own files at an address.
func (n *Node) startAt(t *testing.T, at ports) {
	t.Helper()
	n.Port = at.clients
	must(t, n.StartAgainWith("--port", strconv.Itoa(at.clients), "--cluster-port", strconv.Itoa(at.bus)))
}

func crashAndRestart(t *testing.T, n *Node) {
	t.Helper()
	must(t, n.Kill())
	must(t, n.StartAgain())
}

func TestCrashedMasterDoesNotRollItsShardBack(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		saves, promoted, moves bool
		replica                string
		args                   []string
	}{
		"after a snapshot":          {replica: "k", saves: true},
		"with a Redis replica":      {replica: "r", saves: true},
		"before the first snapshot": {replica: "k"},
		"without failovers":         {replica: "k", args: []string{"--cluster-replica-no-failover", "yes"}},
		"just promoted":             {replica: "k", saves: true, promoted: true},
		"at another address":        {replica: "k", saves: true, moves: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSaving(t, test.replica, test.args...)
			master, replica := c.Masters[0], c.Replicas[0]
			c.setReplicated(master, firstTag+"old", "1")
			if test.saves {
				master.Must("SAVE")
				replica.Must("SAVE")
			}
			if test.promoted {
				c.Promote(replica, master)
				master, replica = replica, master
			}
			c.setReplicated(master, firstTag+"new", "2")

			at := master.ports()
			if test.moves {
				at = ports{peer.ReservePort(t), peer.ReservePort(t)}
			}
			must(t, master.Kill())
			master.startAt(t, at)
			c.wantServed(firstTag+"new", "2")
			c.wantKeys(2, master, replica)
		})
	}
}

// Source and target crash in turn, and load snapshots from before the slot has moved.
func TestSnapshotFromBeforeAReshardingLeavesNoTrace(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		options []string
		written int // bytes after the resharding
	}{
		"atomic":      {},
		"key by key":  {options: []string{"--key-by-key"}},
		"full resync": {written: 4 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSaving(t, "kk", "--repl-backlog-size", "64kb")
			source, target := c.Masters[0], c.Masters[1]
			source.Must("MSET", movingTag+"kept", "1", movingTag+"deleted", "1")
			c.setReplicated(target, secondTag, "")
			source.Must("SAVE")
			target.Must("SAVE")
			reshard := []string{"reshard", source.address(), "--from", source.ID, "--to", target.ID, "--slots", "1", "--yes"}
			mustManage(t, true, append(reshard, test.options...)...)
			target.Must("DEL", movingTag+"deleted")
			c.wantKeys(0, source)

			for tag, master := range map[string]*Node{firstTag: source, secondTag: target} {
				c.setReplicated(master, tag, strings.Repeat("x", test.written))
				c.setReplicated(master, tag, "last")
				crashAndRestart(t, master)
				c.wantServed(tag, "last")
				c.AwaitSettled()
			}
			c.wantServed(movingTag+"kept", "1")
			c.wantKeys(1, source, c.Replicas[0])
			c.wantKeys(2, target, c.Replicas[1])
			mustManage(t, true, "check", source.address())
		})
	}
}

func TestRestartsAfterAManualFailoverLoseNothing(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(t *testing.T, c *Cluster){
		"the former master crashes": func(t *testing.T, c *Cluster) { crashAndRestart(t, c.Masters[0]) },
		"the new master crashes":    func(t *testing.T, c *Cluster) { crashAndRestart(t, c.Replicas[0]) },
		"both shut down": func(t *testing.T, c *Cluster) {
			c.shutDown(c.Masters[0], c.Replicas[0])
			must(t, c.Masters[0].StartAgain())
			must(t, c.Replicas[0].StartAgain())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSaving(t, "k")
			former, promoted := c.Masters[0], c.Replicas[0]
			c.setReplicated(former, firstTag+"old", "1")
			former.Must("SAVE")
			promoted.Must("SAVE")
			former.Must("SET", firstTag+"new", "2")
			c.Promote(promoted, former)
			restart(t, c)
			c.wantServed(firstTag+"new", "2")
			c.wantKeys(2, former, promoted)
		})
	}
}

func TestNodesSwapTheirAddresses(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]int{"two masters": 1, "a master and its replica": 3, "a master and another's replica": 4} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSaving(t, "kk")
			a, b := c.Masters[0], c.Nodes()[other]
			for _, value := range []string{"saved", "last"} {
				a.Must("SAVE")
				b.Must("SAVE")
				c.setReplicated(c.Masters[0], firstTag, value)
				c.setReplicated(c.Masters[1], secondTag, value)
			}

			atA, atB := a.ports(), b.ports()
			must(t, a.Kill())
			c.shutDown(b)
			b.startAt(t, atA)
			a.startAt(t, atB)
			c.wantServed(firstTag, "last")
			c.wantServed(secondTag, "last")
			c.wantKeys(1, c.Masters[0], c.Masters[1], c.Replicas[0], c.Replicas[1])
		})
	}
}

// The stranger answers on both ports all the time, so the failover would never come if it passed for the master.
func TestFailoverDespiteAnotherNodeAtTheMastersAddress(t *testing.T) {
	t.Parallel()
	for name, sameCluster := range map[string]bool{"of another shard": true, "of another cluster": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSaving(t, "kk")
			dead, replica, stranger := c.Masters[0], c.Replicas[0], c.Replicas[1]
			c.setReplicated(dead, firstTag, "ours")
			c.setReplicated(c.Masters[1], secondTag, "foreign")
			if !sameCluster {
				stranger = Start(t, "k", "", "--save", "3600 1").Masters[0]
				stranger.Must("SET", firstTag, "foreign")
			}

			at := dead.ports()
			c.shutDown(stranger)
			must(t, dead.Kill())
			stranger.startAt(t, at)
			c.Until("that the replica is promoted", replica.IsMaster)
			c.wantServed(firstTag, "ours")
		})
	}
}
