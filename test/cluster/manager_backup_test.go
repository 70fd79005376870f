package cluster

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
)

// wantManager runs the manager, and checks its exit status and a part of its output.
func wantManager(t *testing.T, status int, text string, args ...string) {
	t.Helper()
	if out, got := manage(t, true, args...); got != status || !strings.Contains(out, text) {
		t.Fatalf("%v: status %d, want %d and %q\n%s", args, got, status, text, out)
	}
}

// The only copy of a key is on a new master, which is down.
func TestTargetThatIsDownIsNeitherRemovedNorLeftOutOfABackup(t *testing.T) {
	t.Parallel()
	c, target := Start(t, "k", "", "--repl-diskless-sync-delay", "0"), StartNode(t, true)
	source, number, complete, partial := c.Masters[0], strconv.Itoa(slot.Of([]byte("key"))), t.TempDir(), t.TempDir()
	source.Must("SET", "key", "1")
	mustManage(t, true, "add-node", target.address(), source.address())
	wantManager(t, 0, "[OK] Backup created", "backup", source.address(), complete) // the new master refuses SYNC

	target.Must("CLUSTER", "SETSLOT", number, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", number, "MIGRATING", target.ID)
	source.Must("MIGRATE", target.Host, strconv.Itoa(target.Port), "key", "0", "60000")
	must(t, target.Kill())
	wantManager(t, 1, "may have the only copy", "del-node", source.address(), target.ID)
	wantManager(t, 1, "is not replaced", "backup", source.address(), complete)
	wantManager(t, 1, "is incomplete", "backup", source.address(), partial)

	restored := Start(t, "k", "").Masters[0]
	wantManager(t, 1, "nodes.json", "import", restored.address(), "--from-file", partial)
	wantManager(t, 0, "[OK] 1 keys imported", "import", restored.address(), "--from-file", complete)
}

func TestRestoreFailsAfterEvictions(t *testing.T) {
	t.Parallel()
	source, small, dir := Start(t, "k", "", "--repl-diskless-sync-delay", "0").Masters[0], Start(t, "k", "").Masters[0], t.TempDir()
	for i := range 400 {
		source.Must("SETRANGE", "key"+strconv.Itoa(i), "100000", "x")
	}
	mustManage(t, true, "backup", source.address(), dir)
	small.Must("CONFIG", "SET", "maxmemory", "30mb", "maxmemory-policy", "allkeys-lru")
	wantManager(t, 1, "imported keys may be missing", "import", small.address(), "--from-file", dir)
}

// The replica of Redis 7 that has replaced the target has its keys, and knows nothing of the migration.
func TestBackupIsCompleteAfterAFailoverOfATargetOfRedis(t *testing.T) {
	t.Parallel()
	c := Start(t, "rr", "rr", "--repl-diskless-sync-delay", "0")
	target, successor, source := c.Masters[0], c.Replicas[0], c.Masters[1]
	number := strconv.Itoa(slot.Of([]byte("a")))
	source.Must("SET", "a", "1")
	target.Must("CLUSTER", "SETSLOT", number, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", number, "MIGRATING", target.ID)
	source.Must("MIGRATE", target.Host, strconv.Itoa(target.Port), "a", "0", "60000")
	c.Until("that the replica has the key", func() bool { return successor.Must("DBSIZE").Int == 1 })
	must(t, target.Kill())
	successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
	c.Until("that the other nodes know of the failover", func() bool {
		promoted := regexp.MustCompile(successor.ID + ` \S+ master .* 0-`)
		return promoted.MatchString(source.Ask("CLUSTER", "NODES")) && promoted.MatchString(c.Replicas[1].Ask("CLUSTER", "NODES"))
	})
	wantManager(t, 0, "[OK] Backup created", "backup", source.address(), t.TempDir())
}

// A third master has a key of the slot from an earlier attempt, whose import it may still have open.
func TestStrayKeyDoesNotStandInForATargetThatIsDown(t *testing.T) {
	t.Parallel()
	for _, masters := range []string{"kk", "rr"} {
		c, target := Start(t, masters, "", "--repl-diskless-sync-delay", "0"), StartNode(t, masters == "kk")
		third, source, number := c.Masters[0], c.Masters[1], strconv.Itoa(slot.Of([]byte("a")))
		source.Must("MSET", "{a}stray", "1", "{a}moved", "1")
		mustManage(t, true, "add-node", target.address(), source.address())
		for _, n := range []*Node{third, target} {
			n.Must("CLUSTER", "SETSLOT", number, "IMPORTING", source.ID)
		}
		source.Must("CLUSTER", "SETSLOT", number, "MIGRATING", target.ID)
		source.Must("MIGRATE", third.Host, strconv.Itoa(third.Port), "{a}stray", "0", "60000")
		source.Must("MIGRATE", target.Host, strconv.Itoa(target.Port), "{a}moved", "0", "60000")
		must(t, target.Kill())
		for range 2 {
			wantManager(t, 1, "may have the only copy", "del-node", source.address(), target.ID)
			wantManager(t, 1, "is incomplete", "backup", source.address(), t.TempDir())
			wantManager(t, 1, "unreachable masters is dangerous", "fix", source.address())
			third.Must("CLUSTER", "SETSLOT", number, "STABLE")
		}
	}
}

func TestTargetThatHasClosedTheSlotIsNotRemovedWithItsKeys(t *testing.T) {
	t.Parallel()
	c, target := Start(t, "k", ""), StartNode(t, true)
	source, number := c.Masters[0], strconv.Itoa(slot.Of([]byte("key")))
	source.Must("SET", "key", "1")
	mustManage(t, true, "add-node", target.address(), source.address())
	target.Must("CLUSTER", "SETSLOT", number, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", number, "MIGRATING", target.ID)
	source.Must("MIGRATE", target.Host, strconv.Itoa(target.Port), "key", "0", "60000")
	target.Must("CLUSTER", "SETSLOT", number, "STABLE")
	wantManager(t, 1, "keys of the migrating slot", "del-node", source.address(), target.ID)
}

// A nightly job may still name a node that has been removed from the cluster.
func TestBackupOfALoneEmptyNodeFails(t *testing.T) {
	t.Parallel()
	n := Start(t, "k", "").Masters[0]
	n.Must("CLUSTER", "FLUSHSLOTS")
	wantManager(t, 1, "name a node of the cluster", "backup", n.address(), t.TempDir())
}
