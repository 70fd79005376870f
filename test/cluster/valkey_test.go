package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// put writes count keys with a tag to each of several databases of a node. begin is the start of their names.
func put(t *testing.T, n *Node, databases []int, tag, begin string, count int) {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, database := range databases {
		if _, err := conn.DoChecked("SELECT", strconv.Itoa(database)); err != nil {
			t.Fatal(err)
		}
		for i := range count {
			if _, err := conn.DoChecked("SET", fmt.Sprintf("{%s}%s%d", tag, begin, i), strconv.Itoa(database)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// sizes returns how many keys a node has in each database: "db0:300 db5:300".
func sizes(n *Node) string {
	var out []string
	for _, line := range strings.Fields(n.Ask("INFO", "keyspace")) {
		if name, rest, found := strings.Cut(line, ":keys="); found {
			count, _, _ := strings.Cut(rest, ",")
			out = append(out, name+":"+count)
		}
	}
	return strings.Join(out, " ")
}

// Slots of Valkey 9 move with the keys of all databases, by the nodes themselves and with MIGRATE. A node of kvorum
// that has only database 0 does not get such slots. A repair of a slot with keys on two nodes keeps all of them.
func TestSlotsOfValkeyMoveWithAllDatabases(t *testing.T) {
	peer.UseValkey(t)
	c := Start(t, "rrr", "", "--cluster-databases", "16", "--cluster-allow-replica-migration", "no")
	a, b := c.Masters[0], c.Masters[1]
	put(t, a, []int{0, 5}, "06S", "", 200) // slot 0
	put(t, a, []int{0, 5}, "bar", "", 200) // slot 5061
	has := func(n *Node, want string) {
		t.Helper()
		c.Until("that a node has "+want, func() bool { return sizes(n) == want })
	}
	for _, step := range []struct {
		from, to             *Node
		slots, more          string
		whole                bool // the nodes move the slots by themselves
		fromKeeps, toHasThen string
	}{
		{a, b, "5461", "--yes", true, "", "db0:400 db5:400"},
		{b, a, "5461", "--yes", true, "", "db0:400 db5:400"},
		{a, b, "1", "--key-by-key", false, "db0:200 db5:200", "db0:200 db5:200"},
		{b, a, "1", "--key-by-key", false, "", "db0:400 db5:400"},
	} {
		before := exports(step.from)
		mustManage(t, true, "reshard", c.Masters[2].address(), "--from", step.from.ID, "--to", step.to.ID, "--slots", step.slots, "--yes", step.more)
		settled(c, 3)
		has(step.from, step.fromKeeps)
		has(step.to, step.toHasThen)
		if whole := exports(step.from) > before; whole != step.whole {
			t.Errorf("%s: the nodes have moved the slots by themselves: %v", step.more, whole)
		}
	}

	ours := StartNode(t, true)
	mustManage(t, true, "add-node", ours.address(), a.address())
	out, status := manage(t, true, "reshard", a.address(), "--from", a.ID, "--to", ours.ID, "--slots", "1", "--yes")
	if status != 1 || !strings.Contains(out, "has keys of the slot 0 in its database 5, and node "+ours.address()+" has no such database") {
		t.Errorf("a slot for a node without its databases: status %d\n%s", status, out)
	}

	b.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", a.ID)
	a.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", b.ID)
	conn, err := b.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range 500 { // so the target has more keys, and becomes the owner
		if _, err := conn.DoChecked("ASKING"); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.DoChecked("SET", "{06S}new"+strconv.Itoa(i), "0"); err != nil {
			t.Fatal(err)
		}
	}
	mustManage(t, true, "fix", a.address())
	has(a, "db0:200 db5:200")
	has(b, "db0:700 db5:200")
	mustManage(t, true, "check", ours.address())

	// A field with a TTL has another form in Valkey.
	port := strconv.Itoa(peer.ReservePort(t))
	alone := deploy.Node{Server: peer.StartKvorum(t, "--port", port), T: t}
	alone.Must("HSET", "{bar}timed", "f", "v")
	alone.Must("HPEXPIREAT", "{bar}timed", "33177117420000", "FIELDS", "1", "f")
	mustManage(t, true, "import", a.address(), "--from", "127.0.0.1:"+port, "--copy")
	if v := a.Must("HPEXPIRETIME", "{bar}timed", "FIELDS", "1", "f"); len(v.Elems) != 1 || v.Elems[0].Int != 33177117420000 {
		t.Errorf("an imported field is due at %v", v.Elems)
	}
}

// Valkey 9 tells its replicas and its AOF which slots are on their way to it. kvorum passes over these commands without
// an error.
func TestMovesInTheStreamOfValkey(t *testing.T) {
	peer.UseValkey(t)
	c := Start(t, "rrr", "kkk", "--appendonly", "yes")
	put(t, c.Masters[0], []int{0}, "06S", "", 300)
	to, replica := c.Masters[1], c.Replicas[1]
	mustManage(t, true, "reshard", to.address(), "--from", c.Masters[0].ID, "--to", to.ID, "--slots", "10", "--yes")
	c.Until("that the replica has the keys", func() bool { return sizes(replica) == "db0:300" })
	c.exchange(to)
	if have := sizes(to); have != "db0:300" {
		t.Errorf("kvorum has loaded %s from the log of Valkey", have)
	}
	for _, n := range []*Node{replica, to} {
		if log := n.Log(); strings.Contains(log, "CRITICAL") {
			t.Errorf("%s\n%s", n.Server, log)
		}
	}
}
