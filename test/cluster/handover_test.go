package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
)

// keyOf returns a key that a master served when the cluster was started.
func (c *Cluster) keyOf(master int) string {
	for i := 0; ; i++ {
		if key := "n" + strconv.Itoa(i); slot.Of([]byte(key))*len(c.Masters)/slot.Count == master {
			return key
		}
	}
}

// epoch returns the newest epoch that a node knows.
func (n *Node) epoch() int {
	for line := range strings.SplitSeq(n.Ask("CLUSTER", "INFO"), "\r\n") {
		if value, ok := strings.CutPrefix(line, "cluster_current_epoch:"); ok {
			epoch, _ := strconv.Atoi(value)
			return epoch
		}
	}
	return 0
}

// flagged reports whether every node that runs says that another one is down.
func (c *Cluster) flagged(down *Node) bool {
	for _, n := range c.Nodes() {
		if !n.Alive() {
			continue
		}
		for _, line := range n.Lines() {
			if f := strings.Fields(line); f[0] == down.ID && !strings.HasSuffix(f[2], ",fail") {
				return false
			}
		}
	}
	return true
}

// A master that is shut down hands over to its replica before it ends, also to a real one. No confirmed write
// is missing, and nobody elects anybody when the end of the old master is noticed.
//
//kvorum:also peers-long
func TestShutdownPromotesAReplica(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkr", "rkr")
	for i, end := range []func(n *Node) error{
		func(n *Node) error {
			if reply := n.Ask("SHUTDOWN", "FAILOVER"); reply != "" {
				return fmt.Errorf("%s\n%s", reply, n.Log())
			}
			return nil
		},
		func(n *Node) error {
			n.Must("CONFIG", "SET", "shutdown-on-sigterm", "failover")
			return n.Terminate()
		},
	} {
		old, now, key, before := c.Masters[i], c.Replicas[i], c.keyOf(i), c.Masters[2].epoch()
		writer, err := old.Dial()
		if err != nil {
			t.Fatal(err)
		}
		acked, over := int64(0), make(chan struct{})
		go func() {
			defer close(over)
			for {
				v, err := writer.Do("INCR", key)
				if err != nil || v.Type != ':' {
					return // the server is a replica now, or gone
				}
				acked = v.Int
			}
		}()
		c.Until("that the counter runs", func() bool { n, _ := strconv.Atoi(old.Ask("GET", key)); return n > 100 })
		if err := end(old); err != nil {
			t.Fatal(err)
		}
		<-over
		writer.Close()
		if err := old.AwaitEnd(waitTimeout); err != nil {
			t.Fatal(err)
		}
		if !now.IsMaster() {
			t.Errorf("the replica is not the master when the old one has ended\n%s", old.Log())
		}
		if have := now.Ask("GET", key); have != strconv.FormatInt(acked, 10) {
			t.Errorf("acknowledged up to %d, the new master has %s", acked, have)
		}
		c.Until("that all notice the end of the old master", func() bool { return c.flagged(old) })
		if after := c.Masters[2].epoch(); after != before+1 {
			t.Errorf("epoch %d before and %d after the handover: there was more than one election", before, after)
		}
	}
}

// A node that has just taken over waits until the old master is its replica, and hands over to that one.
func TestNewMasterHandsOver(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "k")
	old, now := c.Masters[0], c.Replicas[0]
	for _, n := range c.Nodes() { // nobody takes the old master for failed while it stands still
		n.Must("CONFIG", "SET", "cluster-node-timeout", "600000", "shutdown-timeout", "100", "shutdown-on-sigterm", "failover")
	}
	if err := old.Pause(); err != nil {
		t.Fatal(err)
	}
	now.Must("CLUSTER", "FAILOVER", "TAKEOVER")
	if err := now.Terminate(); err != nil {
		t.Fatal(err)
	}
	c.Until("that the new master waits or ends", func() bool { return strings.Contains(now.Log(), "Waiting for a replica") || !now.Alive() })
	if err := errors.Join(old.Resume(), now.AwaitEnd(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(now.Log(), "Another server is the master now") {
		t.Errorf("no replica has taken over\n%s\n%s", now.Log(), old.Log())
	}
}

// The master stands still while its replica asks for the pause and begins to shut down. The replica must not leave it paused, and must not
// exit with the slots either.
func TestStoppingReplicaFinishesItsFailover(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "k")
	master, replica := c.Masters[0], c.Replicas[0]
	for _, n := range c.Nodes() { // no timeout ends the pause
		n.Must("CONFIG", "SET", "cluster-node-timeout", "600000", "cluster-manual-failover-timeout", "600000", "shutdown-timeout", "100")
	}
	if err := master.Pause(); err != nil {
		t.Fatal(err)
	}
	replica.Must("CLUSTER", "FAILOVER")
	if err := replica.Terminate(); err != nil {
		t.Fatal(err)
	}
	c.Until("that the replica waits or exits", func() bool { return strings.Contains(replica.Log(), "Finishing the planned") || !replica.Alive() })
	if reply := replica.Ask("CLUSTER", "FAILOVER"); !strings.Contains(reply, "This replica is shutting down") {
		t.Errorf("another failover during the shutdown: %q", reply)
	}
	if err := errors.Join(master.Resume(), replica.AwaitEnd(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(replica.Log(), "Another server is the master now") {
		t.Fatalf("the replica has not handed the slots back\n%s", replica.Log())
	}
	c.Until("that the master takes writes", func() bool { return master.Ask("SET", c.keyOf(0), "v") == "OK" })
}
