package quorum

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// What a member concludes from its files and its configuration at a start. Crashes between files are in test/crash.

// The setting was given by CONFIG SET alone. The group file brings it back, and only a written 0 ends it.
func TestMemberStartsWithoutTheSetting(t *testing.T) {
	t.Parallel()
	g := group{startMember(t, nil, "127.0.0.1", true, "--min-sync-timeout", "600000")}
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...))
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
	g[1].awaitInfo("sync_promise_reason", "has no min-sync-replicas. If no failover follows, run REPLICAOF NO ONE here")
	g[1].lead()
	g[1].await("GET x", "acknowledged")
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

// The data of the former master are from before two elections, so the members no longer have their replication ID.
func TestFormerMasterStartsWithoutItsGroupFile(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes")
	g.replaceFirstMaster()
	g[2].lead()
	g[2].await("SET y later", "OK")
	g[0].must(g[0].StartAgain())
	g.awaitWhole().want("GET x", "acknowledged")
}

// replaceFirstMaster stops the first master after a failover, has the group acknowledge a write without it, and removes its group file.
func (g group) replaceFirstMaster() {
	g[0].want("SET x old", "OK")
	g[1].lead()
	g.awaitWhole()
	g[:1].stop()
	g[1].await("SET x acknowledged", "OK")
	g[0].must(os.Remove(g[0].stateFile()))
}

// At its first start without the file the former master meets nobody, and gives its data a new replication ID.
func TestFormerMasterStartsTwiceWithoutItsGroupFile(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes")
	g.replaceFirstMaster()
	for _, m := range g[1:] {
		m.must(m.Pause())
	}
	g[0].must(g[0].StartAgain())
	g[0].awaitInfo("sync_promise_reason", "the master has 0 kvorum replicas")
	g[:1].stop()
	g[0].must(g[0].StartAgain())
	g[0].awaitLog("is the master of epoch 2")
	for _, m := range g[1:] {
		m.must(m.Resume())
	}
	g.awaitWhole().want("GET x", "acknowledged")
}

// The disk has harmed the AOF, too, so nothing shows whose keys the former master has. With a new replica it would serve them.
func TestFormerMasterStartsWithoutItsGroupFileAndItsOffset(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes")
	g.replaceFirstMaster()
	bases, err := filepath.Glob(filepath.Join(g[0].dir, "appendonlydir", "*.base.*"))
	g[0].must(err)
	g[0].must(os.Truncate(bases[0], 0))
	g[0].must(g[0].StartAgain())
	g[0].awaitInfo("sync_promise_reason", fmt.Sprintf("run REPLICAOF %s %d here", g[1].host, g[1].port))

	added := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...)
	added.awaitInfo("sync_promise_reason", "not a member of the group yet")
	g[0].awaitInfo("sync_members", "1")

	g[0].follow(g[1])
	g.awaitWhole()
	g[0].await("GET x", "acknowledged")
}

// startWithEmptyFounder returns replicas that have the setting and no group yet, and their master, which has started with the setting
// and without its data.
func startWithEmptyFounder(t *testing.T) group {
	g := group{startMember(t, nil, "127.0.0.1", true, "--save", "")}
	g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...), startMember(t, nil, "127.0.0.1", true, longTimeout...))
	g[2].follow(g[0]) // by which an operator accepts the data that the master has now, and no later ones
	g[0].want("SET x kept", "OK")
	g[1].await("GET x", "kept")
	g[2].await("GET x", "kept")
	g[2].want("SYNCGROUP FORGET nobody", "-ERR") // the group's machine has looked at the link since
	g[0].must(g[0].Kill())
	g[0].must(g[0].StartAgainWith(longTimeout...))
	for _, m := range g[1:] { // a REPLICAOF accepts the empty data only after the replica has refused them
		m.awaitInfo("sync_promise_reason", "the master is empty. If the master has lost its data, run REPLICAOF NO ONE on one replica, and REPLICAOF with its address")
	}
	return g
}

func TestEmptyFounderDoesNotEmptyItsReplicas(t *testing.T) {
	t.Parallel()
	g := startWithEmptyFounder(t)
	g[2].want("GET x", "kept")
	g[1].follow(g[0])                       // an operator accepts the empty data
	g[1].awaitInfo("sync_promise", "holds") // the other replica may join, too, now that the master is not alone
	g[1].await("DBSIZE", "0")
}

// The same beginning. The operator takes the steps that the status names.
func TestReplicaOfAnEmptyFounderTakesOver(t *testing.T) {
	t.Parallel()
	g := startWithEmptyFounder(t)
	g[1].lead()
	g[0].follow(g[1])
	g[2].follow(g[1])
	g.awaitWhole().want("GET x", "kept")
}

// Without a checksum in the RDB base file, only the seal shows that a byte of it has changed.
func TestChangedBaseFileWithoutChecksum(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes", "--rdbchecksum", "no")
	g[0].want("SET x good", "OK")
	g[0].await("BGREWRITEAOF", "Background")
	g[0].awaitLog("Background AOF rewrite finished successfully")
	g[:1].stop()
	bases, err := filepath.Glob(filepath.Join(g[0].dir, "appendonlydir", "*.base.*"))
	g[0].must(err)
	for _, name := range bases {
		base, err := os.ReadFile(name)
		g[0].must(err)
		g[0].must(os.WriteFile(name, bytes.Replace(base, []byte("good"), []byte("gold"), 1), 0o644))
	}
	g[0].must(g[0].StartAgain())
	g[0].awaitLog("has a wrong checksum")
	g.awaitWhole()
	g[0].await("GET x", "good")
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

// A machine is cloned from the image of a member. It takes an ID of its own, and nobody holds an election.
func TestCopyOfAMembersDisk(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("SET x acknowledged", "OK")
	for _, original := range g[:2] {
		text, err := os.ReadFile(original.stateFile())
		original.must(err)
		dir := t.TempDir()
		original.must(os.WriteFile(filepath.Join(dir, "copy.json"), text, 0o644))
		args := slices.Concat(longTimeout, []string{"--dir", dir, "--min-sync-file", "copy.json"})
		if original == g[0] { // without replicaof the copy is a server of its own, as in a staging system
			startMember(t, nil, "127.0.0.1", true, args...).awaitLog("is the master of epoch 1")
		} else {
			g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(args, g[0].asMaster())...))
		}
		if master := g.awaitWhole(); master != g[0] || master.info()["sync_epoch"] != "1" {
			t.Fatalf("the copy of %s has caused an election:\n%s", original.address(), g[0].Log())
		}
	}
	g[3].await("GET x", "acknowledged")
}

// stop ends servers in order.
func (g group) stop() {
	for _, m := range g {
		m.must(m.Terminate())
		m.must(m.AwaitEnd(time.Minute))
	}
}

// leaveFirstBehind makes the second server the master, and has it acknowledge a write that the first one lacks. All are stopped then.
func (g group) leaveFirstBehind() {
	g[1].lead()
	g.awaitWhole()
	g[:1].stop()
	g[1].want("SET x acknowledged", "OK")
	g[1:].stop()
}

// Without their group files the servers would found a new group with the older data of the first one.
func TestGroupFileFollowsThePort(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes")
	g.leaveFirstBehind()
	for i, m := range g {
		former := m.stateFile()
		m.port = peer.ReservePort(t)
		args := []string{"--port", strconv.Itoa(m.port)}
		if i > 0 {
			args = append(args, g[0].asMaster()...)
		}
		m.must(m.StartAgainWith(args...))
		wait.For(t, "the file of the former port is gone", func() bool { _, err := os.Stat(former); return err != nil })
	}
	g.awaitWhole().want("GET x", "acknowledged")
}

// The file must name an AOF that is turned on later, or the server does not know it under another port.
func TestGroupFileNamesTheAOFAtOnce(t *testing.T) {
	t.Parallel()
	m := startGroup(t, 2)[1]
	m.want("CONFIG SET appendonly yes", "OK")
	if text, err := os.ReadFile(m.stateFile()); err != nil || !bytes.Contains(text, []byte("appendonly.aof")) {
		t.Errorf("%s, %v", text, err)
	}
	m.awaitInfo("aof_rewrite_in_progress", "0")
}

// Somebody serves a copy of a member's directory on another port, to fetch keys from it. The group and the copy leave each other alone.
func TestCopyOnAnotherPort(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--appendonly", "yes")
	g[0].want("SET x copied", "OK")
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for _, dir := range dirs {
		text, err := os.ReadFile(g[0].stateFile())
		g[0].must(err)
		g[0].must(os.WriteFile(filepath.Join(dir, filepath.Base(g[0].stateFile())), text, 0o644))
		g[0].must(os.CopyFS(filepath.Join(dir, "appendonlydir"), os.DirFS(filepath.Join(g[0].dir, "appendonlydir"))))
	}
	g[0].want("FLUSHALL", "OK")
	startMember(t, nil, "127.0.0.1", true, "--dir", dirs[0], "--appendonly", "yes").await("GET x", "copied")
	withSetting := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, []string{"--dir", dirs[1], "--appendonly", "yes"})...)
	withSetting.awaitLog("is the master of epoch 1")
	replica := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, []string{"--dir", dirs[2], "--appendonly", "yes"}, withSetting.asMaster())...)
	group{withSetting, replica}.awaitWhole().want("GET x", "copied")
	g.awaitWhole()
}

func TestGroupFileFollowsConfigSetDir(t *testing.T) {
	t.Parallel()
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()} // made first, so that they outlast the servers
	g := startGroup(t, 3, "--enable-protected-configs", "yes", "--save", "3600 1")
	for i, m := range g {
		m.want("CONFIG SET dir "+dirs[i], "OK")
	}
	g.leaveFirstBehind()
	for i, m := range g {
		m.must(m.StartAgainWith("--dir", dirs[i]))
	}
	g.awaitWhole().want("GET x", "acknowledged")
}

// The configuration of a server that has lost its disk is from before a failover.
func TestMemberLosesItsDiskAfterAFailover(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[1].lead()
	g.awaitWhole().want("SET x acknowledged", "OK")
	for _, m := range []*member{g[2], g[0]} {
		m.must(m.Kill())
		m.loseDisk()
		m.must(m.StartAgain())
		m.awaitInfo("sync_promise", "holds")
		if members := m.info()["sync_members"]; members != "3" {
			t.Errorf("the server counts while the group has %s members", members)
		}
		g.awaitWhole()
		m.await("GET x", "acknowledged")
	}
}

// A master that has lost nodes.conf is a stranger to its cluster. If it won the group's election, nobody would serve the slots.
func TestClusterMasterStartsAsAnotherNode(t *testing.T) {
	for _, lacks := range []string{"nodes.conf", "disk", "cluster-enabled"} {
		t.Run(lacks, func(t *testing.T) {
			t.Parallel()
			g := startNodes(t, 3)
			formCluster(g)
			g.awaitWhole().await("SET x acknowledged", "OK")
			g[0].must(g[0].Kill())
			if lacks == "disk" {
				g[0].loseDisk()
			}
			g[0].must(os.Remove(filepath.Join(g[0].dir, "nodes.conf")))
			g[0].must(g[0].StartAgainWith("--cluster-enabled", map[bool]string{true: "no", false: "yes"}[lacks == "cluster-enabled"]))
			g[1].awaitInfo("sync_promise_reason", map[bool]string{true: "is alone in another group", false: "another node of the cluster"}[lacks == "cluster-enabled"])
			g[1].want("CLUSTER FAILOVER TAKEOVER", "OK") // the cluster has no other master that could vote
			g[1].await("GET x", "acknowledged")
			if info := g[0].info(); info["sync_members"] != "1" {
				t.Errorf("the stranger belongs to the group: %v", info)
			}
		})
	}
}

// Somebody starts a copy of a member's disk without the setting, to look at the data. The original stays a member.
func TestCopyLeavesWithoutItsOriginal(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	text, err := os.ReadFile(g[1].stateFile())
	g[1].must(err)
	dir := t.TempDir()
	g[1].must(os.WriteFile(filepath.Join(dir, "copy.json"), text, 0o644))
	startMember(t, nil, "127.0.0.1", true, "--dir", dir, "--min-sync-file", "copy.json", "--min-sync-replicas", "0").awaitLog("It leaves the group")
	g[1].lead()
	if master := g.awaitWhole(); master.info()["sync_epoch"] != "2" {
		t.Errorf("the master has excluded the original:\n%s", g[0].Log())
	}
}

// After a salvage one server has the only copy. Its configuration names the former master, which comes back with an empty disk.
func TestSalvagedServerKeepsItsData(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--appendonly", "yes")
	g[0].want("SET x acknowledged", "OK")
	g[0].must(g[0].Kill())
	g[1].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	g[0].loseDisk()
	g[0].must(g[0].StartAgain())
	g[1:].stop()
	g[1].must(g[1].StartAgainWith("--replicaof", "localhost", strconv.Itoa(g[0].port)))
	g[1].await("ROLE", "master")
	if reply := g[0].follow(g[1]); reply != "OK" {
		t.Fatal(reply)
	}
	g.awaitWhole().want("GET x", "acknowledged")
}

// The first master's machine goes back to a snapshot in which it was alone, and so wins an election by itself. After a failover
// nobody polls it.
func TestMasterGoesBackToBeforeItsReplicas(t *testing.T) {
	t.Parallel()
	g := group{startMember(t, nil, "127.0.0.1", true, longTimeout...)}
	g[0].awaitLog("is the master of epoch 1")
	old, err := os.ReadFile(g[0].stateFile())
	g[0].must(err)
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...))
	}
	g.awaitWhole().want("SET x acknowledged", "OK")
	for _, master := range g[:2] {
		master.lead()
		g.awaitWhole()
		g[0].must(g[0].Kill())
		g[0].must(os.WriteFile(g[0].stateFile(), old, 0o644))
		g[0].must(g[0].StartAgain())
		g.awaitWhole().want("GET x", "acknowledged")
	}
}

// A group that has acknowledged its FLUSHALL is right to be empty.
func TestReplicaWithOldKeysJoinsAnEmptyGroup(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes")
	g[0].want("SET x deleted", "OK")
	g[2].await("GET x", "deleted")
	g[2:].stop()
	g[0].want("FLUSHALL", "OK")
	for _, m := range []*member{g[1], g[0]} {
		m.lead()
		m.awaitInfo("sync_promise", "holds")
	}
	g[2].must(os.Remove(g[2].stateFile()))
	g[2].must(g[2].StartAgain())
	g.awaitWhole()
	g[2].want("DBSIZE", "0")
}
