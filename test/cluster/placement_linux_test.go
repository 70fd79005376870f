package cluster

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/internal/seed"
	"kvorum/test/deploy"
)

var (
	flagLayouts    = flag.Int("layouts", 1, "how many random layouts have their verdict compared with reality")
	flagLayoutSeed = flag.Uint64("layout-seed", 0, "seed of the first of them; 0: KVORUM_SEED")
	flagHostLosses = flag.Int("host-losses", 1, "how many hosts are killed after the reboots of all")
	flagDelay      = flag.Int("spread-delay", 1, "cluster-spread-delay in that test, which fails with 0")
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

func (c *Cluster) eachOnHost(host rune, do func(*Node) error) {
	c.T.Helper()
	for _, n := range c.onHost(host) {
		if err := do(n); err != nil {
			c.T.Fatal(err)
		}
	}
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

// takesAllWrites reports whether each shard acknowledges a write.
func (c *Cluster) takesAllWrites() bool {
	for shard := range c.Masters {
		key := "0"
		for i := 1; slot.Of([]byte(key))*len(c.Masters)/slot.Count != shard; i++ {
			key = strconv.Itoa(i)
		}
		if !slices.ContainsFunc(c.Nodes(), func(n *Node) bool { return n.Alive() && n.Ask("SET", key, "x") == "OK" }) {
			return false
		}
	}
	return true
}

// awaitClusterInfo waits until some nodes have a row in CLUSTER INFO.
func (c *Cluster) awaitClusterInfo(row string, nodes ...*Node) {
	c.T.Helper()
	c.Until(row, func() bool {
		return !slices.ContainsFunc(nodes, func(n *Node) bool { return !strings.Contains(n.Ask("CLUSTER", "INFO"), row) })
	})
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
	heir := c.Replicas[1]
	heir.Must("CONFIG", "SET", "maxmemory", "1kb", "save", "3600 1")
	expect(t, c, "spread --dry-run", 0, "Once promoted, it will evict keys")

	file := string(heir.Must("CONFIG", "GET", "dir").Elems[1].Str) + "/dump.rdb"
	if err := errors.Join(os.RemoveAll(file), os.MkdirAll(file+"/in-the-way", 0o700)); err != nil {
		t.Fatal(err)
	}
	c.Until("that a save has failed", func() bool {
		heir.Ask("BGSAVE")
		return strings.Contains(heir.Ask("PING"), "MISCONF")
	})
	expect(t, c, "spread", 1, "--yes fails over")
	expectMasters(t, c, "AAB")
	heir.Must("CONFIG", "SET", "save", "")
}

func TestMaintenanceOfZones(t *testing.T) {
	t.Parallel()
	c := startOnHosts(t, true, "ABC BCA CAB", "--min-sync-replicas", "1", "--cluster-spread-delay", "1", "--appendonly", "yes")
	label := func(host rune) {
		for _, n := range c.onHost(host) {
			n.Must("CONFIG", "SET", "availability-zone", string(host), "cluster-physical-host", "host-"+string(host))
		}
	}
	label('A')
	expect(t, c, "check --without A", 1, "has no availability-zone")
	label('B')
	label('C')
	c.awaitClusterInfo("cluster_survives_zone_loss:1", c.Nodes()...)
	expect(t, c, "check", 0, "3 hosts by cluster-physical-host", "survives the loss of any zone")
	expect(t, c, "check --without 127.0.0.9", 1, "The cluster has: host-A, host-B, host-C, A, B, C.")
	expect(t, c, "fix --without A", 1, "option of check")
	expect(t, c, "check --avoid A", 1, "options of spread")

	expect(t, c, "spread --avoid A", 0)
	c.awaitClusterInfo("cluster_survives_zone_loss:0", c.Nodes()...)
	for _, name := range []string{"A", "host-A", hostIP('A'), c.Masters[0].ID} {
		expect(t, c, "check --without "+name, 0)
	}
	expect(t, c, "spread", 0, "No planned failover", "--include-avoided")
	expect(t, c, "spread --avoid B", 1, "synchronous group", "await maintenance", "Nothing was changed")
	expect(t, c, "spread --avoid B --include-avoided", 0)
	expect(t, c, "check --without B", 0)
	c.eachOnHost('B', (*Node).Kill)
	c.Until("that writes continue", c.takesAllWrites)
	expect(t, c, "check --without C", 1, "down already")
	c.eachOnHost('B', (*Node).StartAgain)
	c.Until("that a master returns after the restart", func() bool { return c.masterHosts() == "ABC" })
}

func TestSpreadMovesReplicas(t *testing.T) {
	t.Parallel()
	for layout, needed := range map[string]string{"AA BC CB": "0", "AAB BCC CAB": "1"} {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			c := startOnHosts(t, true, layout, "--min-sync-replicas", needed)
			c.awaitClusterInfo("cluster_survives_host_loss:0", c.Masters[0])
			c.Until("that writes are taken", c.takesAllWrites)
			expect(t, c, "spread", 0, "No planned failover", "would stop the shard", "--move-replicas")
			expect(t, c, "spread --avoid 127.0.0.2", 1, "Nothing was changed", "--partial")
			expect(t, c, "spread --avoid 127.0.0.2 --partial --dry-run", 0)
			expect(t, c, "spread --move-replicas", 0, "one copy fewer", "Move these replicas?", "[OK] The cluster survives")
			c.awaitClusterInfo("cluster_survives_host_loss:1", c.Masters...)
			c.MissSoon()
			c.eachOnHost('A', (*Node).Kill)
			c.Until("that writes resume", c.takesAllWrites)
		})
	}
}

func TestSpreadKeepsReplicasThatWritesNeed(t *testing.T) {
	t.Parallel()
	c := startOnHosts(t, true, "AA BC CB", "--min-replicas-to-write", "1")
	expect(t, c, "spread --move-replicas", 1, "would refuse all writes", "min-replicas-to-write")
	expect(t, c, "spread --avoid 127.0.0.3", 1, "fewer replicas than min-replicas-to-write")
}

var quickFailover = []string{"--cluster-node-timeout", "1500", "--appendonly", "yes"}

func TestWritesResumeAfterRebootsAndAHostLoss(t *testing.T) {
	t.Parallel()
	for layout, needed := range map[string]string{"AB BC CA": "0", "ABC BCA CAB": "1"} {
		t.Run("min-sync-replicas "+needed, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"--min-sync-replicas", needed, "--cluster-spread-delay", strconv.Itoa(*flagDelay)}, quickFailover...)
			c := startOnHosts(t, true, layout, args...)
			c.Until("that writes are taken", c.takesAllWrites)
			for i := range 3 + *flagHostLosses {
				host := rune('A' + i%3)
				c.Until("that each host has a master", func() bool { return c.masterHosts() == "ABC" })
				c.AwaitSettled()
				c.awaitClusterInfo("cluster_survives_host_loss:1", c.Nodes()...)
				began := time.Now()
				c.eachOnHost(host, (*Node).Kill)
				c.Until("that writes resume", c.takesAllWrites)
				t.Logf("writes resume %v after the loss of %c", time.Since(began), host)
				c.eachOnHost(host, (*Node).StartAgain)
				c.AwaitSettled()
			}
		})
	}
}

func TestVerdictPredictsWhetherWritesResume(t *testing.T) {
	t.Parallel()
	first := seed.Or(t, *flagLayoutSeed)
	for seed := first; seed < first+uint64(*flagLayouts); seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		needed := random.IntN(2)
		hosts := []byte(strings.Repeat("ABC", 2+needed))
		random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		layout := strings.Trim(fmt.Sprintf("%s", slices.Collect(slices.Chunk(hosts, 2+needed))), "[]")
		for _, host := range "ABC" {
			t.Run(fmt.Sprintf("seed %d %s without %c", seed, layout, host), func(t *testing.T) {
				t.Parallel()
				c := startOnHosts(t, true, layout, "--min-sync-replicas", strconv.Itoa(needed), "--min-sync-timeout", "1000")
				c.Until("that writes are taken", c.takesAllWrites)
				c.AwaitSettled()
				out, _ := manage(t, true, "check", c.Masters[0].address())
				survives := !strings.Contains(out, "Losing host "+hostIP(host))
				t.Log("predicted survival:", survives)
				c.MissSoon()
				c.eachOnHost(host, (*Node).Kill)
				if survives {
					c.Until("that writes resume", c.takesAllWrites)
					return
				}
				// Only time shows that nothing happens. Leases may still have the former node timeout.
				end := time.Now().Add((NodeTimeout + 2*soon) * time.Millisecond)
				c.Until("that a failover is overdue", func() bool { return time.Now().After(end) })
				if c.takesAllWrites() {
					t.Errorf("writes have resumed after:\n%s", out)
				}
			})
		}
	}
}
