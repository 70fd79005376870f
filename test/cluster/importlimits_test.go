package cluster

import (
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
