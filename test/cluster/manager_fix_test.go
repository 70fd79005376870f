package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
)

// Nodes refuse to move keys while any slot has no owner. The repair of an open slot must not wait for that.
func TestFixOfAnOpenSlotWhileAnotherHasNoOwner(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"kkk", "rrr"} {
		c := Start(t, kind, "")
		r := client(t, c)
		fill(t, r, 0, 1000)
		a, b := c.Masters[0], c.Masters[1]
		open := slot.Of([]byte("key7"))
		for _, n := range c.Masters {
			if len(n.Must("CLUSTER", "GETKEYSINSLOT", strconv.Itoa(open), "10").Elems) > 0 {
				a = n
			}
		}
		if a == b {
			b = c.Masters[2]
		}
		a.Must("CLUSTER", "SETSLOT", strconv.Itoa(open), "MIGRATING", b.ID)
		b.Must("CLUSTER", "SETSLOT", strconv.Itoa(open), "IMPORTING", a.ID)
		lost := (open + 1) % slot.Count
		c.Until("that no node knows an owner of the slot", func() bool {
			for _, n := range c.Masters {
				n.Ask("CLUSTER", "DELSLOTS", strconv.Itoa(lost)) // again, because the owner may have told others before it forgot the slot
			}
			return !slices.ContainsFunc(c.Masters, func(n *Node) bool {
				return !strings.Contains(n.Ask("CLUSTER", "INFO"), "cluster_slots_assigned:"+strconv.Itoa(slot.Count-1)+"\r")
			})
		})
		mustManage(t, true, "fix", a.address())
		settled(c, 3)
		mustManage(t, true, "check", a.address())
		c.AwaitHealthy()
	}
}

// An interrupted MIGRATE leaves a key on both nodes. The repair goes on if the values are equal, also where DEBUG is not
// allowed, and names the key otherwise.
func TestFixOfKeysThatBothNodesHave(t *testing.T) {
	t.Parallel()
	c := Start(t, "kr", "", "--enable-debug-command", "no")
	a, b := c.Masters[0], c.Masters[1]
	key := "{" + slot.TagOf(7) + "}" // a serves the slot
	for value, want := range map[string]string{"same": "Replacing target keys", "another": "having different values"} {
		a.Must("SET", key, "same")
		a.Must("SET", key+"2", "more")
		a.Must("CLUSTER", "SETSLOT", "7", "MIGRATING", b.ID)
		b.Must("CLUSTER", "SETSLOT", "7", "IMPORTING", a.ID)
		conn, err := b.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, words := range [][]string{{"ASKING"}, {"SET", key, value}} {
			if _, err := conn.Must(words...); err != nil {
				t.Fatal(err)
			}
		}
		if out, status := manage(t, true, "fix", a.address()); !strings.Contains(out, want) || (status == 0) != (value == "same") {
			t.Errorf("%s: status %d\n%s", value, status, out)
		}
		mustManage(t, true, "fix", a.address(), "--replace")
		settled(c, 2) // the slot is with the first node, which had more keys of it
	}
}

// A node that restarts from a snapshot from before a resharding imports the slot, and may have more keys of it than the owner.
func TestFixLeavesASlotWithItsOnlyOwner(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	owner, stale := c.Masters[0], c.Masters[1]
	key := "{" + slot.TagOf(7) + "}"
	owner.Must("SET", key, "newer")
	stale.Must("CLUSTER", "SETSLOT", "7", "IMPORTING", owner.ID)
	conn, err := stale.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, words := range [][]string{{"ASKING"}, {"SET", key, "old"}, {"ASKING"}, {"SET", key + "2", "old"}} {
		if _, err := conn.Must(words...); err != nil {
			t.Fatal(err)
		}
	}
	out, _ := manage(t, true, "fix", owner.address())
	if have := owner.Ask("GET", key); !strings.Contains(have, "newer") {
		t.Errorf("the owner has %s\n%s", have, out)
	}
}

// The target's former master has claimed the slot, while the migration went on to its successor.
func TestFixOfAMigrationWhoseSourceHasLostTheSlot(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	source, target, third := c.Masters[0], c.Masters[1], c.Masters[2]
	key := "{" + slot.TagOf(7) + "}"
	source.Must("SET", key, "moved")
	target.Must("CLUSTER", "SETSLOT", "7", "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", "7", "MIGRATING", target.ID)
	_, port, _ := strings.Cut(target.address(), ":")
	source.Must("MIGRATE", "127.0.0.1", port, key, "0", "60000")
	third.Must("CLUSTER", "SETSLOT", "7", "IMPORTING", source.ID)
	third.Must("CLUSTER", "SETSLOT", "7", "NODE", third.ID)
	c.Until("that the source has lost the slot", func() bool {
		table := source.Table()
		return len(table) > 0 && !table.Myself().Slots.Has(7)
	})
	out, _ := manage(t, true, "fix", source.address())
	if have := third.Ask("GET", key) + " " + target.Ask("DBSIZE"); have != "moved 0" || strings.Contains(source.Ask("CLUSTER", "NODES"), "->-") {
		t.Errorf("%s\n%s", have, out)
	}
}
