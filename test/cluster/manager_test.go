package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/client/topology/nodetable"
	"kvorum/internal/need"
	"kvorum/test/peer"
)

// cacheDirs has a directory for each test: the imports of the test keep their notes there.
var cacheDirs sync.Map

// environment returns the variables for a command that manages a cluster.
func environment(t *testing.T) []string {
	dir, _ := cacheDirs.LoadOrStore(t, t.TempDir())
	return append(os.Environ(), "TERM=dumb", "XDG_CACHE_HOME="+dir.(string))
}

// manage runs a command of redis-cli --cluster, or of kvorum cluster if ours is set. It returns what the
// program has printed and its exit status. Questions are answered with yes.
func manage(t *testing.T, ours bool, args ...string) (string, int) {
	t.Helper()
	program, words := peer.Binary(t), append([]string{"cluster"}, args...)
	if !ours {
		program, words = need.Program(t, "redis-cli"), append([]string{"--cluster"}, args...)
	}
	cmd := exec.Command(program, words...)
	cmd.Env = environment(t)
	cmd.Stdin = strings.NewReader(strings.Repeat("yes\n", 10))
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	if _, failed := err.(*exec.ExitError); err != nil && !failed {
		t.Fatal(err)
	}
	return out.String() + errOut.String(), cmd.ProcessState.ExitCode()
}

func (n *Node) address() string { return "127.0.0.1:" + strconv.Itoa(n.Port) }

// settled waits until all nodes of a cluster know count nodes and agree about them.
func settled(c *Cluster, count int) {
	c.T.Helper()
	c.Until("that all nodes agree", func() bool {
		var tables []nodetable.Table
		for _, n := range c.Nodes() {
			tables = append(tables, n.Table())
		}
		differs := func(n nodetable.Node) bool { // also a node that c does not list
			first := tables[0].ByID(n.ID)
			return first == nil || first.MasterID != n.MasterID
		}
		return nodetable.Agree(tables) == nil &&
			!slices.ContainsFunc(tables, func(t nodetable.Table) bool { return len(t) != count || slices.ContainsFunc(t, differs) })
	})
}

// kvorum cluster prints on the same cluster what redis-cli --cluster prints. A command that changes the
// cluster is followed by one that takes the change back, so that both programs find the same.
func TestManagerPrintsWhatRedisCLIPrints(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-cli")
	c := Start(t, "rrr", "rrr")
	fill(t, client(t, c), 0, 300)
	// Each program adds a node of its own: a deleted one is banned for a minute, and Redis 8 spreads the ban to the node that has met it again.
	extras := [2]*Node{StartNode(t, false), StartNode(t, false)}
	extra := extras[0]
	a, b := c.Masters[0], c.Masters[1]
	h := a.address()
	reshard := func(from, to *Node, count int) string {
		return fmt.Sprintf("reshard %s --cluster-from %s --cluster-to %s --cluster-slots %d --cluster-yes", h, from.ID, to.ID, count)
	}
	for _, step := range [][2]string{
		{"info " + h}, {"check " + h}, {"check 127.0.0.1 " + strconv.Itoa(b.Port)}, {"check " + h + " --cluster-search-multiple-owners"},
		{"check 127.0.0.1"}, {"check " + h + " 1 2"}, {"check 127.0.0.1:1"}, {"nothing " + h}, {"check"}, {"check " + h + " --nothing"},
		{"call " + h + " config get port"}, {"call " + h + " get"}, {"call " + h + " cluster countkeysinslot 5 --cluster-only-masters"},
		{"call " + h + " config get maxmemory --cluster-only-replicas"}, {"set-timeout " + h + " 50"}, {"set-timeout " + h + " " + strconv.Itoa(NodeTimeout)},
		{"create " + h + " " + b.address()}, {"create " + extra.address() + " " + extra.address()},
		{reshard(a, b, 100), reshard(b, a, 100)}, {reshard(a, a, 1)}, {reshard(a, c.Replicas[0], 1)},
		{"reshard " + h + " --cluster-from nobody --cluster-to " + b.ID + " --cluster-slots 1 --cluster-yes"},
		{"rebalance " + h}, {"rebalance " + h + " --cluster-simulate --cluster-weight " + a.ID + "=2 " + b.ID[:10] + "=0.7"},
		{"rebalance " + h + " --cluster-weight nobody=1"}, {"rebalance " + h + " --cluster-weight " + c.Replicas[0].ID + "=.01 --cluster-use-empty-masters"},
		{"add-node NEW_ADDRESS " + h, "del-node " + h + " NEW_ID"},
		{"del-node " + h + " " + a.ID}, {"del-node " + h + " nobody"}, {"add-node " + b.address() + " " + h},
	} {
		var printed [2][2]string
		for i, ours := range []bool{false, true} {
			n := extras[i]
			expand, shorten := strings.NewReplacer("NEW_ADDRESS", n.address(), "NEW_ID", n.ID), strings.NewReplacer(n.address(), "NEW_ADDRESS", n.ID, "NEW_ID")
			for j, command := range step {
				if command == "" {
					continue
				}
				args := strings.Fields(expand.Replace(command))
				if ours { // the command line of redis-cli; without this word, a wrong one also gets its usage
					args = append([]string{"--cluster"}, args...)
				}
				text, status := manage(t, ours, args...)
				if strings.Contains(command, "NEW_") {
					text = shorten.Replace(text)
				}
				printed[i][j] = fmt.Sprintf("%sstatus %d", text, status)
				if strings.HasPrefix(command, "add-node NEW_ADDRESS") {
					settled(c, 7)
				} else {
					settled(c, 6)
				}
			}
		}
		for j, command := range step {
			if printed[0][j] != printed[1][j] {
				t.Errorf("%s\nredis-cli: %s\n\nkvorum: %s", command, printed[0][j], printed[1][j])
			}
		}
	}
	compareFixes(t, c, reshard)
}

// compareFixes has both programs fix open slots, as an interrupted move and mistakes leave them.
func compareFixes(t *testing.T, c *Cluster, reshard func(from, to *Node, count int) string) {
	a, b, d := c.Masters[0], c.Masters[1], c.Masters[2]
	h := a.address()
	settled(c, 6)
	for i, broken := range [][]string{
		{b.ID, "importing", a.ID, a.ID, "migrating", b.ID},
		{b.ID, "importing", a.ID},
		{b.ID, "importing", a.ID, d.ID, "importing", a.ID, a.ID, "migrating", d.ID},
		{a.ID, "migrating", d.ID},
	} {
		number := strconv.Itoa(200 + i)
		var printed [2]string
		for j, ours := range []bool{false, true} {
			settled(c, 6)
			for w := 0; w < len(broken); w += 3 {
				n := c.Masters[slices.IndexFunc(c.Masters, func(n *Node) bool { return n.ID == broken[w] })]
				n.Must("CLUSTER", "SETSLOT", number, broken[w+1], broken[w+2])
			}
			text, status := manage(t, ours, "fix", h)
			printed[j] = fmt.Sprintf("%sstatus %d", text, status)
			settled(c, 6)
			for _, other := range []*Node{b, d} { // the first slot goes back
				if strings.Contains(text, "to "+other.address()) {
					manage(t, false, strings.Fields(reshard(other, a, 1))...)
				}
			}
		}
		if printed[0] != printed[1] {
			t.Errorf("fix %v\nredis-cli: %s\n\nkvorum: %s", broken, printed[0], printed[1])
		}
	}
}

// The day of an operator: a cluster is created, grows, shrinks, and loses a master, with the tools of either
// side and on nodes of either side.
func TestOperatorsDay(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-cli")
	for _, tool := range []string{"kvorum", "redis-cli"} {
		for _, kind := range []string{"kvorum", "redis"} {
			t.Run(tool+" on "+kind, func(t *testing.T) {
				t.Parallel()
				operatorsDay(t, tool == "kvorum", kind == "kvorum")
			})
		}
	}
}

// mustManage is manage for commands that have to succeed.
func mustManage(t *testing.T, ours bool, args ...string) string {
	t.Helper()
	out, status := manage(t, ours, args...)
	if status != 0 {
		t.Fatalf("%v: status %d\n%s", args, status, out[max(0, len(out)-2000):])
	}
	return out
}

// created has a tool make a cluster of three masters with a replica each.
func created(t *testing.T, run func(args ...string) string, start func() *Node) *Cluster {
	t.Helper()
	c := &Cluster{T: t}
	args := []string{"create"}
	for i := range 6 {
		n := start()
		args = append(args, n.address())
		if i < 3 {
			c.Masters = append(c.Masters, n)
		} else {
			c.Replicas = append(c.Replicas, n)
		}
	}
	run(append(args, "--cluster-replicas", "1", "--cluster-yes")...)
	return c
}

func operatorsDay(t *testing.T, ourTool, ourNodes bool) {
	run := func(args ...string) string { return mustManage(t, ourTool, args...) }
	start := func() *Node { return StartNode(t, ourNodes) }
	c := created(t, run, start)
	c.AwaitHealthy()
	first := c.Masters[0]
	if !ourTool && first.IsValkey9() {
		t.Skip("redis-cli cannot drain a master of Valkey: it fails if the replicas leave during the last CLUSTER SETSLOT")
	}
	if v, err := first.Do("GET", "key1"); err != nil || string(v.Str) != "MOVED 9189 "+c.Masters[1].address() {
		t.Fatalf("GET key1: %s (%v)", v.Str, err)
	}
	r := client(t, c)
	fill(t, r, 0, 500)
	c.Until("that replicas hold the keys", func() bool {
		masters, replicas := 0, 0
		for _, n := range c.Nodes() {
			keys, _ := strconv.Atoi(n.Ask("DBSIZE"))
			if n.IsMaster() {
				masters += keys
			} else {
				replicas += keys
			}
		}
		return masters == 500 && replicas == 500
	})

	// A fourth master, with slots of all others, and its replica.
	added := start()
	run("add-node", added.address(), first.address())
	c.Masters = append(c.Masters, added)
	settled(c, 7)
	c.AwaitHealthy()
	slots := "4096"
	if !ourTool || ourNodes {
		slots = "100" // each slot costs several syncs of a disk, unless the tool and the node batch them
	}
	run("reshard", first.address(), "--cluster-from", "all", "--cluster-to", added.ID, "--cluster-slots", slots, "--cluster-yes")
	settled(c, 7)
	follower := start()
	run("add-node", follower.address(), first.address(), "--cluster-slave", "--cluster-master-id", added.ID)
	c.Replicas = append(c.Replicas, follower)
	settled(c, 8)
	c.AwaitHealthy()
	check(t, r, 500)

	// A master gives all its slots away and leaves. Its replica follows another master.
	run("rebalance", first.address(), "--cluster-weight", added.ID+"=0")
	settled(c, 8)
	run("del-node", first.address(), added.ID)
	c.Masters = c.Masters[:3]
	settled(c, 7)
	c.AwaitHealthy()
	if out := run("check", first.address()); !strings.Contains(out, "[OK] 500 keys in 3 masters.") {
		t.Error(out)
	}

	// The keys of a server that is no node of the cluster arrive.
	source, from := standalone(t, ourNodes)
	from.Set(context.Background(), "imported", 1, 0)
	run("import", first.address(), "--cluster-from", source.address(), "--cluster-copy")
	if v := r.Get(context.Background(), "imported").Val(); v != "1" {
		t.Errorf("an imported key has the value %q", v)
	}

	// A master fails, and its replica takes over.
	c.MissSoon()
	if err := c.Masters[1].Kill(); err != nil {
		t.Fatal(err)
	}
	c.Until("that a replica takes over", func() bool {
		return strings.Contains(first.Ask("CLUSTER", "INFO"), "cluster_state:ok") && slices.ContainsFunc(c.Replicas, (*Node).IsMaster)
	})
	check(t, r, 500)
	if err := r.Set(context.Background(), "key1", 1, 0).Err(); err != nil {
		t.Error(err)
	}
}

// A master is drained in one step, keys are divided evenly on request, and a plan changes nothing.
func TestDrainAndBalanceByKeys(t *testing.T) {
	t.Parallel()
	c := Start(t, "rkr", "")
	fill(t, client(t, c), 0, 3000)
	first, gone := c.Masters[0], c.Masters[2]
	keys := func(n *Node) int {
		count, _ := strconv.Atoi(n.Ask("DBSIZE")) // 0 if the node does not answer
		return count
	}
	before := keys(gone)
	drain := []string{"drain", first.address(), gone.ID}
	if out := mustManage(t, true, append(drain, "--dry-run")...); keys(gone) != before || !strings.Contains(out, "Moving 2731 slots from "+gone.address()) {
		t.Fatalf("the node has %d keys, had %d\n%s", keys(gone), before, out)
	}
	// A slot that an interrupted command has left open is finished first.
	gone.Must("CLUSTER", "SETSLOT", "16383", "MIGRATING", first.ID)
	first.Must("CLUSTER", "SETSLOT", "16383", "IMPORTING", gone.ID)
	if out, status := manage(t, true, drain...); status != 1 || !strings.Contains(out, "Please fix your cluster problems") {
		t.Fatalf("status %d\n%s", status, out)
	}
	mustManage(t, true, append(drain, "--resume")...)
	// A node without slots may become a replica of the one that got the last slot.
	if gone.IsMaster() && keys(gone) != 0 || keys(first)+keys(c.Masters[1]) != 3000 {
		t.Errorf("the nodes have %d, %d and %d keys", keys(first), keys(c.Masters[1]), keys(gone))
	}
	settled(c, 3)
	mustManage(t, true, "rebalance", first.address(), "--by", "keys", "--threshold", "5")
	if a, b := keys(first), keys(c.Masters[1]); a+b != 3000 || a < 1400 || b < 1400 {
		t.Errorf("the nodes have %d and %d keys", a, b)
	}
	check(t, client(t, c), 3000)
}
