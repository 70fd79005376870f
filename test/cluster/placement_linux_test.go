package cluster

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/deploy"
)

func hostIP(host rune) string { return "127.0.0." + strconv.Itoa(int(host-'A')+2) }

// startOnHosts starts a cluster on several loopback addresses. Each word of layout is a shard, and each letter the host of a node,
// beginning with the master.
func startOnHosts(t *testing.T, ours bool, layout string, args ...string) *Cluster {
	t.Helper()
	c := &Cluster{T: t}
	var shards [][]deploy.Node
	for hosts := range strings.FieldsSeq(layout) {
		var shard []deploy.Node
		for i, host := range hosts {
			ip := hostIP(host)
			n := StartNode(t, ours, append([]string{"--bind", "127.0.0.1", ip, "--cluster-announce-ip", ip}, args...)...)
			n.Host = ip
			shard = append(shard, n.Node)
			if i == 0 {
				c.Masters = append(c.Masters, n)
			} else {
				c.Replicas = append(c.Replicas, n)
			}
		}
		shards = append(shards, shard)
	}
	deploy.Form(shards)
	return c
}

func (c *Cluster) onHost(host rune) []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return n.Host != hostIP(host) })
}

// masterHosts returns a letter for each master, sorted.
func (c *Cluster) masterHosts() (hosts string) {
	for _, host := range "ABCD" {
		for _, n := range c.onHost(host) {
			if n.IsMaster() {
				hosts += string(host)
			}
		}
	}
	return hosts
}

// expect runs kvorum cluster on the first node, and checks its status and parts of its output.
func expect(t *testing.T, c *Cluster, command string, status int, parts ...string) {
	t.Helper()
	out, have := manage(t, true, slices.Insert(strings.Fields(command), 1, c.Masters[0].address())...)
	if have != status || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(out, part) }) {
		t.Fatalf("%s: status %d, want %d and %q:\n%s", command, have, status, parts, out)
	}
}

func expectMasters(t *testing.T, c *Cluster, want string) {
	t.Helper()
	if have := c.masterHosts(); have != want {
		t.Fatalf("the masters are on %s, want %s", have, want)
	}
}

// In this layout a master must first make room for another.
func TestSpreadRepairsAClusterWithoutLosingWrites(t *testing.T) {
	t.Parallel()
	for name, ours := range map[string]bool{"kvorum": true, "redis": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOnHosts(t, ours, "AB AB BC")
			expect(t, c, "check", 0, "[WARNING] Losing host 127.0.0.2 would stop the cluster: it has 2 of 3 masters.",
				"3 hosts by IP address", "Run: kvorum cluster spread", "cluster-spread-delay")
			expect(t, c, "spread --dry-run", 0, "Fail over from", "survives")
			expectMasters(t, c, "AAB")
			w := StartWriters(t, c, 1, 30, func(int) bool { return true })
			expect(t, c, "spread", 0, "[OK] The cluster survives the loss of any host.")
			w.End()
			if faults := w.Check(); len(faults) > 0 {
				t.Error(faults)
			}
			expectMasters(t, c, "ABC")
			expect(t, c, "spread", 0, "No planned failover")
			expect(t, c, "check --without 127.0.0.4", 1, "still has a master")
			expect(t, c, "spread --avoid 127.0.0.4", 0)
			expect(t, c, "check --without 127.0.0.4", 0, "may stop now")
		})
	}
}

func TestSpreadChecksTheReplicaThatItPromotes(t *testing.T) {
	t.Parallel()
	c := startOnHosts(t, true, "AB AC BC")
	successor := c.Replicas[1]
	successor.Must("CONFIG", "SET", "maxmemory", "1kb", "save", "3600 1")
	expect(t, c, "spread --dry-run", 0, "stays a replica: its maxmemory is too small")
	expect(t, c, "spread --dry-run --avoid 127.0.0.2", 0, "Once promoted, it will evict keys")
	successor.Must("CONFIG", "SET", "maxmemory", "0")

	file := string(successor.Must("CONFIG", "GET", "dir").Elems[1].Str) + "/dump.rdb"
	if err := errors.Join(os.RemoveAll(file), os.MkdirAll(file+"/in-the-way", 0o700)); err != nil {
		t.Fatal(err)
	}
	c.Until("that a save has failed", func() bool {
		successor.Ask("BGSAVE")
		return strings.Contains(successor.Ask("PING"), "MISCONF")
	})
	expect(t, c, "spread", 1, "--yes fails over")
	expectMasters(t, c, "AAB")
	successor.Must("CONFIG", "SET", "save", "")
}

func TestSpreadKeepsReplicasThatWritesNeed(t *testing.T) {
	t.Parallel()
	c := startOnHosts(t, true, "AA BC CB", "--min-replicas-to-write", "1")
	expect(t, c, "spread --move-replicas", 1, "would refuse all writes", "min-replicas-to-write")
	expect(t, c, "spread --avoid 127.0.0.3", 1, "fewer replicas than min-replicas-to-write")
}
