package cluster

import (
	"bytes"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// After a crash of a node, of a move or of a whole site the manager brings the cluster in order again.
func TestManagerAfterTrouble(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"kkk", "rrr"} {
		c := Start(t, kind, "")
		a, b := c.Masters[0], c.Masters[1]
		fill(t, client(t, c), 0, 100)
		removeLostNode(t, c)
		findInvisibleKeys(t, c, a, b)

		// All nodes get other addresses.
		for _, n := range c.Masters {
			must(t, n.Terminate())
			must(t, n.AwaitEnd(waitTimeout))
		}
		addresses := []string{"meet"}
		for _, n := range c.Masters {
			n.Port = peer.ReservePort(t)
			must(t, n.StartAgainWith("--port", strconv.Itoa(n.Port), "--cluster-port", strconv.Itoa(peer.ReservePort(t))))
			addresses = append(addresses, n.address())
		}
		if out, status := manage(t, true, append(addresses, StartNode(t, true).address())...); status != 1 || !strings.Contains(out, "not of the same cluster") {
			t.Errorf("a stranger is introduced: status %d\n%s", status, out)
		}
		mustManage(t, true, addresses...)
		settled(c, 3)
		mustManage(t, true, "check", a.address())
		check(t, client(t, c), 0) // --save "" has kept no keys; the slots are served
	}
}

// removeLostNode removes a node that is down, after its slots have gone to others.
func removeLostNode(t *testing.T, c *Cluster) {
	lost, first := StartNode(t, true), c.Masters[0]
	mustManage(t, true, "add-node", lost.address(), first.address())
	mustManage(t, true, "reshard", first.address(), "--from", c.Masters[2].ID, "--to", lost.ID, "--slots", "6", "--yes")
	must(t, lost.Kill())
	if out, status := manage(t, true, "del-node", first.address(), lost.ID); status != 1 || !strings.Contains(out, "nobody else serves its 6 slots") {
		t.Errorf("a lost node with slots: status %d\n%s", status, out)
	}
	mustManage(t, true, "fix", first.address(), "--fix-with-unreachable-masters")
	mustManage(t, true, "del-node", first.address(), lost.ID)
	settled(c, 3)
	if out, status := manage(t, true, "del-node", first.address(), lost.ID); status != 1 || !strings.Contains(out, "No such node ID") {
		t.Errorf("a node that is gone: status %d\n%s", status, out)
	}
}

// A master that has missed the last epoch of a failed node keeps the slots that a repair gives it.
func TestFixWaitsForTheNewestEpoch(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	lost, informed, behind := c.Masters[0], c.Masters[1], c.Masters[2]
	behind.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-2")
	lost.Must("CLUSTER", "BUMPEPOCH")
	c.Until("that a master hears of the new epoch", func() bool { return informed.epoch() == lost.epoch() })
	must(t, lost.Kill())
	behind.Must("CONFIG", "RESETSTAT")
	fix, out := talk(t, "yes\n", "fix", informed.address(), "--fix-with-unreachable-masters")
	c.Until("that the manager has asked for the epoch twice, or has given slots to the master", func() bool {
		return calls(behind, "cluster|info") > 1 || calls(behind, "cluster|addslots") > 0
	})
	hearAgain(behind, informed)
	if err := fix.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	mustManage(t, true, "del-node", informed.address(), lost.ID)
}

// A command waits for a node that has not heard yet of the last move of slots.
func TestManagerWaitsUntilNodesAgree(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "k")
	from, to, behind := c.Masters[0], c.Masters[1], c.Replicas[0]
	behind.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-2")
	to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
	to.Must("CLUSTER", "SETSLOT", "0", "NODE", to.ID)
	from.Must("CLUSTER", "SETSLOT", "0", "NODE", to.ID)
	behind.Must("CONFIG", "RESETSTAT")
	reshard, out := talk(t, "", "reshard", from.address(), "--from", from.ID, "--to", to.ID, "--slots", "1", "--yes")
	c.Until("that the manager has asked the node several times, or has given up", func() bool {
		return calls(behind, "cluster|nodes") > 3 || strings.Contains(out.String(), "don't agree")
	})
	hearAgain(behind, from, to)
	if err := reshard.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// calls returns how often a node has executed a command.
func calls(n *Node, command string) int {
	_, rest, _ := strings.Cut(n.Ask("INFO", "commandstats"), "cmdstat_"+command+":calls=")
	number, _, _ := strings.Cut(rest, ",")
	count, _ := strconv.Atoi(number) // 0 if the command has no line
	return count
}

// hearAgain lets a node that has dropped all packets hear from others at once: nodes ping each other on new connections.
func hearAgain(n *Node, others ...*Node) {
	n.Must("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "-1")
	for _, other := range others {
		n.Must("DEBUG", "CLUSTERLINK", "KILL", "ALL", other.ID)
	}
}

// findInvisibleKeys gives node b keys of a slot that node a serves, as an interrupted move leaves them.
func findInvisibleKeys(t *testing.T, c *Cluster, a, b *Node) {
	tag := slot.TagOf(7) // a serves the slot
	b.Must("CLUSTER", "SETSLOT", "7", "IMPORTING", a.ID)
	conn, err := b.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range 5 {
		if _, err := conn.DoChecked("ASKING"); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.DoChecked("SET", "{"+tag+"}"+strconv.Itoa(i), "hidden"); err != nil {
			t.Fatal(err)
		}
	}
	b.Must("CLUSTER", "SETSLOT", "7", "STABLE")
	a.Must("SET", "{"+tag+"}0", "newer")
	if out, status := manage(t, true, "check", a.address()); status != 1 || !strings.Contains(out, "has 5 keys that clients do not see") {
		t.Errorf("check: status %d\n%s", status, out)
	}
	cmd, out := talk(t, "no\n", "fix", a.address(), "--misplaced", "move")
	if err := cmd.Wait(); err == nil || b.Ask("CLUSTER", "COUNTKEYSINSLOT", "7") != "1" {
		t.Errorf("nobody wanted the hidden value to be deleted: %v\n%s", err, out)
	}
	mustManage(t, true, "fix", a.address(), "--misplaced", "move") // with "yes"
	for key, want := range map[string]string{"0": "newer", "3": "hidden"} {
		if v := a.Ask("GET", "{"+tag+"}"+key); v != want {
			t.Errorf("after the repair the key %s has the value %q, not %q", key, v, want)
		}
	}
	mustManage(t, true, "check", a.address())
}

// output is what a program has printed so far.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// talk runs a command of kvorum cluster that reads its answers from input. It returns what the program prints.
func talk(t *testing.T, input string, args ...string) (*exec.Cmd, *output) {
	t.Helper()
	cmd, out := exec.Command(peer.Binary(t), append([]string{"cluster"}, args...)...), &output{}
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = environment(t), strings.NewReader(input), out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd, out
}

// A cluster comes into being as a whole or not at all, and what is wrong is said before the question.
func TestCreateLeavesNoHalfOfACluster(t *testing.T) {
	t.Parallel()
	secret := []string{"--requirepass", "pw"}
	nodes := []*Node{StartNode(t, true, secret...), StartNode(t, false, secret...), StartNode(t, true, secret...), StartNode(t, true, secret...)}
	args := []string{"create", "-a", "pw", "--yes"}
	for _, n := range nodes[:3] {
		args = append(args, n.address())
	}
	nodes[2].Must("CLUSTER", "ADDSLOTS", "16000")
	if out, status := manage(t, true, args...); status != 1 || !strings.Contains(out, "has slots already") || strings.Contains(out, "Nodes configuration updated") {
		t.Errorf("status %d\n%s", status, out)
	}
	nodes[2].Must("CLUSTER", "RESET")
	if out, status := manage(t, true, append(args, "localhost:"+strconv.Itoa(nodes[0].Port))...); status != 1 || !strings.Contains(out, "are the same node") {
		t.Errorf("a node is named twice: status %d\n%s", status, out)
	}

	// The nodes cannot join while one of them announces a wrong port, and somebody ends the waiting.
	nodes[1].Must("CONFIG", "SET", "cluster-announce-bus-port", strconv.Itoa(peer.ReservePort(t)))
	cmd, out := talk(t, "", args...)
	wait.For(t, "the command waits for the nodes", func() bool { return strings.Contains(out.String(), "Waiting for the cluster to join") })
	must(t, cmd.Process.Signal(syscall.SIGINT))
	if err := cmd.Wait(); err == nil || !strings.Contains(out.String(), "the nodes are separate again") {
		t.Errorf("%v\n%s", err, out)
	}
	for _, n := range nodes[:3] {
		if info := n.Ask("CLUSTER", "INFO"); !strings.Contains(info, "cluster_known_nodes:1\r") || !strings.Contains(info, "cluster_slots_assigned:0\r") {
			t.Errorf("%s is left in a part of a cluster:\n%s", n.address(), info)
		}
	}
	nodes[1].Must("CONFIG", "SET", "cluster-announce-bus-port", "0")
	mustManage(t, true, args...)

	// A replica that cannot log in at its master has no data, and the reason is named.
	if out := mustManage(t, true, "add-node", nodes[3].address(), nodes[0].address(), "--replica", "-a", "pw"); strings.Contains(out, "added correctly") {
		t.Errorf("all seems to be well:\n%s", out)
	}
	if out, status := manage(t, true, "check", nodes[0].address(), "-a", "pw"); status != 1 || !strings.Contains(out, "masterauth is not set") {
		t.Errorf("status %d\n%s", status, out)
	}
}

// Who mistypes an ID is asked again.
func TestWrongIDsAreAskedForAgain(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	a, b := c.Masters[0], c.Masters[1]
	cmd, out := talk(t, strings.Join([]string{"nobody", b.ID, "nobody", b.ID, a.ID, "done", "yes", ""}, "\n"), "reshard", a.address(), "--slots", "3")
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	if !strings.Contains(b.Ask("CLUSTER", "NODES"), " connected 0-2 ") {
		t.Errorf("the slots have not moved:\n%s", out)
	}
}

// With its higher epoch the node would win the slot, and the master would delete its keys.
func TestNodeWithSlotsIsNotAdded(t *testing.T) {
	t.Parallel()
	first, added := Start(t, "k", "").Masters[0], StartNode(t, true)
	added.Must("CLUSTER", "SET-CONFIG-EPOCH", "10")
	added.Must("CLUSTER", "ADDSLOTS", "0")
	wantManager(t, 1, "has slots already", "add-node", added.address(), first.address())
	wantManager(t, 1, "has slots already", "add-node", added.address(), first.address(), "--cluster-slave")
}
