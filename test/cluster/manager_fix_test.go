package cluster

import (
	"bytes"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/programs/manager"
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
			if _, err := conn.DoChecked(words...); err != nil {
				t.Fatal(err)
			}
		}
		if out, status := manage(t, true, "fix", a.address()); !strings.Contains(out, want) || (status == 0) != (value == "same") {
			t.Errorf("%s: status %d\n%s", value, status, out)
		}
		mustManage(t, true, "fix", a.address(), "--replace")
		settled(c, 2)
		says(t, b, "same", "GET", key) // the value that clients saw
		a, b = b, a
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
		if _, err := conn.DoChecked(words...); err != nil {
			t.Fatal(err)
		}
	}
	out, _ := manage(t, true, "fix", owner.address(), "--misplaced", "move")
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

// plant gives a node keys of the slot 7, which it then imports.
func plant(t *testing.T, n, owner *Node, keys ...string) {
	t.Helper()
	n.Must("CLUSTER", "SETSLOT", "7", "IMPORTING", owner.ID)
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, key := range keys {
		for _, words := range [][]string{{"ASKING"}, {"SET", key, "planted"}} {
			if _, err := conn.DoChecked(words...); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestFixDeletesOutdatedKeysOnRequest(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kk", "rr"} {
		c := Start(t, kinds, "")
		owner, stale := c.Masters[0], c.Masters[1]
		key := "{" + slot.TagOf(7) + "}"
		owner.Must("SET", key, "newer")
		for _, row := range []struct {
			closed bool
			option string
		}{{false, "--yes"}, {false, "--resume"}, {true, "--replace"}, {true, "--search-multiple-owners"}} {
			plant(t, stale, owner, key, key+"deleted")
			if row.closed {
				stale.Must("CLUSTER", "SETSLOT", "7", "STABLE")
			}
			wantManager(t, 1, "keys that were deleted since come back", "fix", owner.address(), "--dry-run")
			wantManager(t, 1, "add --force", "fix", owner.address(), "--yes")
			wantManager(t, 1, ": 2 keys", "fix", owner.address(), "--misplaced", "delete", "--dry-run")
			says(t, stale, "2", "DBSIZE")
			mustManage(t, true, "fix", owner.address(), "--misplaced", "delete", row.option)
			says(t, owner, "newer", "GET", key)
			says(t, owner, "1", "DBSIZE")
			says(t, stale, "0", "DBSIZE")
		}

		plant(t, stale, owner, key+"migrated")
		owner.Must("CLUSTER", "SETSLOT", "7", "MIGRATING", stale.ID)
		mustManage(t, true, "fix", owner.address(), "--misplaced", "delete")
		says(t, stale, "2", "EXISTS", key, key+"migrated")
	}
}

func TestFixHidesNoKeyThatANodeRefuses(t *testing.T) {
	t.Parallel()
	c := Start(t, "kr", "")
	source, target := c.Masters[0], c.Masters[1]
	key := "{" + slot.TagOf(7) + "}"
	source.Must("SET", key, "left")
	plant(t, target, source, key+"1", key+"2")
	source.Must("CLUSTER", "SETSLOT", "7", "MIGRATING", target.ID)
	for _, n := range c.Masters {
		n.Must("ACL", "SETUSER", "default", "-restore-asking")
	}
	wantManager(t, 1, "NOPERM", "fix", source.address(), "--force")
	says(t, source, "left", "GET", key)
	if have := source.Ask("GET", key+"1"); !strings.Contains(have, "ASK 7") {
		t.Errorf("a key that has moved: %s", have)
	}

	source.Must("ACL", "SETUSER", "default", "+@all")
	wantManager(t, 1, "stop all clients and add --force", "fix", source.address()) // they would miss the keys on their way back
	wantManager(t, 0, "the migration is undone", "fix", source.address(), "--force")
	says(t, source, "3", "EXISTS", key, key+"1", key+"2")
}

func TestBackupSavesMisplacedKeysApart(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	owner, other, dir := c.Masters[0], c.Masters[1], t.TempDir()
	key := "{" + slot.TagOf(7) + "}"
	other.Must("SET", "{"+slot.TagOf(slot.Count-1)+"}", "served")
	plant(t, other, owner, key)
	other.Must("CLUSTER", "SETSLOT", "7", "STABLE")
	wantManager(t, 0, "saved apart", "backup", owner.address(), dir)
	misplaced, _ := filepath.Glob(dir + "/*.misplaced")
	if len(misplaced) != 1 {
		t.Fatalf("files with misplaced keys: %q", misplaced)
	}
	other.Must("FLUSHALL")
	mustManage(t, true, "import", owner.address(), "--from-file", dir)
	says(t, owner, "0", "DBSIZE")
	says(t, other, "1", "DBSIZE")
	mustManage(t, true, "import", owner.address(), "--from-file", misplaced[0])
	says(t, owner, "planted", "GET", key)
}

func TestBackupIsWholeAfterAFailoverMeanwhile(t *testing.T) {
	t.Parallel()
	c, dir := Start(t, "kk", "kk"), t.TempDir()
	old, successor := c.Masters[0], c.Replicas[0]
	old.Must("SET", c.keyOf(0), "v")
	reports := 0 // standard error tells of the beginning and the end of each snapshot
	failOver := func() {
		reports++
		if reports == 2 {
			c.Promote(successor, old)
		}
	}
	var out bytes.Buffer
	if status := manager.Main([]string{"backup", old.address(), dir}, nil, &out, onWrite(failOver)); status != 0 {
		t.Fatalf("status %d\n%s", status, &out)
	}
	successor.Must("FLUSHALL")
	mustManage(t, true, "import", successor.address(), "--from-file", dir)
	says(t, successor, "1", "DBSIZE")
}
