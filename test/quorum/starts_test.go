package quorum

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// What a member concludes from its files and its configuration at a start. Crashes between files are in test/crash.

// The setting was given by CONFIG SET alone. The group file brings it back, and only a written 0 ends it.
func TestMemberStartsWithoutTheSetting(t *testing.T) {
	t.Parallel()
	g := group{startMember(t, nil, "127.0.0.1", true, "--min-sync-timeout", "600000")}
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(patient, g[0].asMaster())...))
	}
	g[0].want("CONFIG SET min-sync-replicas 1", "OK")
	g.awaitWhole().want("SET x acknowledged", "OK")
	g[0].must(g[0].Kill())
	g[0].must(g[0].StartAgain())
	g[0].want("CONFIG GET min-sync-replicas", "min-sync-replicas 1")
	if g[0].ask("GET x") == "" {
		t.Fatal("the empty master has answered")
	}
	g.awaitWhole().want("GET x", "acknowledged")

	g[0].must(g[0].Kill())
	g[0].must(g[0].StartAgainWith("--min-sync-replicas", "0"))
	g[0].want("SET x alone", "OK")
	g[1].awaitInfo("sync_promise_reason", "has no min-sync-replicas")
}

// A master with data and without its group file is a new member. Its AOF lacks the last write, which the group still has.
func TestMasterWithDataStartsWithoutItsGroupFile(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("SET x saved", "OK")
	g[0].want("SAVE", "OK")
	g[0].want("SET x acknowledged", "OK")
	g[0].must(g[0].Kill())
	g[0].must(os.Remove(g[0].stateFile()))
	g[0].must(g[0].StartAgain())
	g[0].awaitLog("has started without its group file")
	g.awaitWhole().want("GET x", "acknowledged")
}

// A replica that has taken over still has replicaof in its configuration, and that server follows it.
func TestPromotedReplicaStartsAgain(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[1].lead()
	g.awaitWhole().want("SET x acknowledged", "OK")
	g[1].must(g[1].Kill())
	g[1].must(g[1].StartAgain())
	g.awaitWhole().want("GET x", "acknowledged")
}

// An operator tells the master to follow its replica, and promotes nobody.
func TestMembersThatFollowEachOtherElectAMaster(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("SET x acknowledged", "OK")
	g[0].want(fmt.Sprint("REPLICAOF ", g[1].host, " ", g[1].port), "OK")
	g.awaitWhole().want("GET x", "acknowledged")
}

// A machine is cloned from the image of a member. It joins under an ID of its own, and nobody holds an election.
func TestCopyOfAMembersDisk(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("SET x acknowledged", "OK")
	for _, original := range g[:2] {
		text, err := os.ReadFile(original.stateFile())
		original.must(err)
		dir := t.TempDir()
		original.must(os.WriteFile(filepath.Join(dir, "copy.json"), text, 0o644))
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(patient, []string{"--dir", dir, "--min-sync-file", "copy.json"})...))
		if master := g.awaitWhole(); master != g[0] || master.info()["sync_epoch"] != "1" {
			t.Fatalf("the copy of %s has caused an election:\n%s", original.address(), g[len(g)-1].Log())
		}
	}
	g[3].await("GET x", "acknowledged")
}
