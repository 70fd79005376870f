package cluster

import (
	"strconv"
	"strings"
	"testing"
)

// A backup relies on CLIENT PAUSE WRITE to keep the keys where they are.
func TestPausedTargetTakesNoKeys(t *testing.T) {
	c := Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	put(t, source, []int{0}, "06S", "", 20) // slot 0
	target.Must("CLIENT", "PAUSE", "600000", "WRITE")
	migrate := func() { source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", target.ID) }
	hasMoved := func() bool {
		state, _ := newestMove(t, source)
		if state == "failed" { // on a busy machine a migration may time out
			migrate()
		}
		return state == "success"
	}
	migrate()
	c.Until("that the keys wait", func() bool {
		if hasMoved() {
			t.Fatal("the slot has moved during the pause")
		}
		return strings.Contains(target.Ask("INFO", "clients"), "blocked_clients:1")
	})
	target.Must("CLIENT", "UNPAUSE")
	c.Until("that the slot has moved", hasMoved)
	if have := sizes(target); have != "db0:20" {
		t.Errorf("the target has %q", have)
	}
}

// The keys have been copied when the pause begins.
func TestPausedTargetTakesNoSlots(t *testing.T) {
	c := Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	put(t, source, []int{0}, "06S", "", 20)
	source.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	migrate := func() { source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", target.ID) }
	migrate()
	c.Until("that the keys are copied", func() bool {
		state, _ := newestMove(t, source)
		if state == "failed" { // on a busy machine a migration may time out
			migrate()
		}
		return state == "waiting-to-pause"
	})
	target.Must("CLIENT", "PAUSE", "600000", "WRITE")
	source.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
	c.Until("that the cutover waits", func() bool {
		if state, _ := newestMove(t, source); state == "success" {
			t.Fatal("the slot has moved during the pause")
		}
		return strings.Contains(target.Ask("INFO", "clients"), "blocked_clients:1")
	})
	source.Must("SET", "{06S}later", "v")
	target.Must("CLIENT", "UNPAUSE")
	c.Until("that the slot has moved", func() bool {
		state, _ := newestMove(t, source)
		if state == "failed" {
			migrate()
		}
		return state == "success"
	})
	if have := sizes(target); have != "db0:21" {
		t.Errorf("the target has %q", have)
	}
}

// Input that a paused target had buffered would count towards maxmemory, and evict keys.
func TestPausedTargetBuffersNoKeys(t *testing.T) {
	c := Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	const keys, size = 400, 100_000
	for i := range keys {
		source.Must("SETRANGE", "{06S}"+strconv.Itoa(i), strconv.Itoa(size), "x")
	}
	source.Must("CONFIG", "SET", "rdbcompression", "no")
	target.Must("CONFIG", "SET", "client-query-buffer-limit", "8mb")
	target.Must("CLIENT", "PAUSE", "1000", "WRITE")
	migrate := func() { source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", target.ID) }
	migrate()
	c.Until("that the slot has moved", func() bool {
		state, _ := newestMove(t, source)
		if state == "failed" {
			migrate()
		}
		return state == "success"
	})
	if stats := target.Ask("INFO", "everything"); !strings.Contains(stats, "client_query_buffer_limit_disconnections:0") {
		t.Errorf("the target has buffered the keys:\n%s", stats)
	}
}

func TestMigrationRespectsCompatibleWith(t *testing.T) {
	c := Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	target.Must("CONFIG", "SET", "compatible-with", "7.0")
	source.Must("XADD", "{06S}s", "1-1", "f", "v")
	source.Must("XGROUP", "CREATE", "{06S}s", "g", "0")
	source.Must("XREADGROUP", "GROUP", "g", "c", "STREAMS", "{06S}s", ">")
	source.Must("HSET", "{06S}h", "f", "v")
	source.Must("HEXPIRE", "{06S}h", "1000", "FIELDS", "1", "f")
	migrateUntil := func(want string) {
		t.Helper()
		migrate := func() { source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", target.ID) }
		migrate()
		c.Until("a migration that ends with "+want, func() bool {
			state, message := newestMove(t, source)
			if strings.Contains(state+message, want) {
				return true
			}
			if state == "success" {
				t.Fatal("the field TTL has moved")
			} else if state == "failed" { // the target may still be busy with the last one
				migrate()
			}
			return false
		})
	}
	migrateUntil("compatible-with")
	source.Must("HPERSIST", "{06S}h", "FIELDS", "1", "f")
	migrateUntil("success")
	if have := sizes(target); have != "db0:2" {
		t.Errorf("the target has %q", have)
	}
}

func TestImportOfAServerWarnsOfEvictions(t *testing.T) {
	t.Parallel()
	from, to := Start(t, "k", "", "--repl-diskless-sync-delay", "0").Masters[0], Start(t, "k", "").Masters[0]
	from.Must("DEBUG", "POPULATE", "400", "key", "100000")
	to.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "20mb")
	wantManager(t, 0, "needs about", "import", to.address(), "--from", from.address(), "--dry-run")
	wantManager(t, 1, "has evicted", "import", to.address(), "--from", from.address())
}
