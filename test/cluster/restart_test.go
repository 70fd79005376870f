package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// shutDown sends SIGTERM to all nodes at once, and waits until they have exited.
func (c *Cluster) shutDown(nodes ...*Node) {
	c.T.Helper()
	for _, n := range nodes {
		if err := n.Terminate(); err != nil {
			c.T.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := n.AwaitEnd(patience); err != nil {
			c.T.Fatal(err)
		}
	}
}

// A replica stops before its master, and is back long before it. It must not replace the master, which has newer data, until
// the master has had its time (TestAgeOfLoadedData in test/sim), or an operator says so.
func TestRestartOfAllNodesWaitsForTheMaster(t *testing.T) {
	t.Parallel()
	for name, comesBack := range map[string]bool{"the master comes back": true, "the master is gone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kkk", "k", "--appendonly", "yes", "--cluster-replica-validity-factor", "1000")
			master, replica, key := c.Masters[0], c.Replicas[0], c.keyOf(0)
			master.Must("SET", key, "old")
			c.Until("that the replica has the key", func() bool { return replica.Ask("DBSIZE") == "1" })
			c.shutDown(replica)
			master.Must("SET", key, "new")
			c.shutDown(c.Masters...)
			for _, n := range slices.Concat(c.Replicas, c.Masters[1:]) {
				if err := n.StartAgainWith("--cluster-node-timeout", "1000"); err != nil {
					t.Fatal(err)
				}
			}
			c.Until("that the replica says why it holds no election", func() bool {
				if replica.IsMaster() {
					t.Fatal("the replica was promoted without the last acknowledged write")
				}
				return strings.Contains(replica.Log(), "has not caught up since its start")
			})
			if !comesBack {
				var asked time.Time
				c.Until("that an operator can end the wait", func() bool {
					if time.Since(asked) > 6*time.Second { // each request begins the election anew
						replica.Ask("CLUSTER", "FAILOVER", "FORCE")
						asked = time.Now()
					}
					return replica.IsMaster()
				})
				return
			}
			if err := master.StartAgain(); err != nil {
				t.Fatal(err)
			}
			c.Until("that the last write is served", func() bool { return master.Ask("GET", key) == "new" || replica.Ask("GET", key) == "new" })
		})
	}
}
