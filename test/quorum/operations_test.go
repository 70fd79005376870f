package quorum

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Steps of operators that change who belongs to a group.

func (m *member) follow(master *member) string {
	return m.ask(fmt.Sprint("REPLICAOF ", master.host, " ", master.port))
}

// In a group of two each change of the members needs both, so the master has to go on without the lost one.
func TestOnlyReplicaIsLost(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	g[0].want("SET x acknowledged", "OK")
	g[1].must(g[1].Kill())
	g[1].must(os.Remove(g[1].stateFile()))
	g[1].must(g[1].StartAgain())
	g.awaitWhole().want("SET y 1", "OK")

	// At another address the new replica is no proof that the old one is gone.
	g[1].must(g[1].Kill())
	next := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...)
	step := "SYNCGROUP FORGET " + g[1].address()
	g[0].awaitInfo("sync_promise_reason", step)
	g[0].await(step, "OK")
	group{g[0], next}.awaitWhole().want("MGET x y", "acknowledged 1")
}

func TestSettingIsLoweredWhileAMemberIsDown(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--min-sync-replicas", "2")
	g[0].want("SET x acknowledged", "OK")
	g[2].must(g[2].Kill())
	g[0].awaitInfo("sync_promise_reason", "unreachable")
	for _, m := range []*member{g[1], g[0]} {
		m.want("CONFIG SET min-sync-replicas 1", "OK")
	}
	g[:2].awaitWhole().want("SET y 1", "OK")
	g[2].must(g[2].StartAgain())
	g.awaitWhole().want("MGET x y", "acknowledged 1")
}

// The setting is turned off and on again, in each order, with and without a cluster.
func TestSettingIsTurnedOffAndOn(t *testing.T) {
	for _, kind := range []string{"replication", "cluster"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var g group
			if kind == "cluster" {
				g = startNodes(t, 3)
				formCluster(g)
			} else {
				g = startGroup(t, 3)
			}
			masterFirst, masterLast := []int{0, 1, 2}, []int{2, 1, 0}
			for round, order := range [][2][]int{{masterFirst, masterLast}, {masterLast, masterFirst}, {{0}, {0}}, {{1, 2}, {1, 2}}} {
				g.awaitWhole().await("INCR x", fmt.Sprint(round+1))
				for k, servers := range order {
					for _, i := range servers {
						g[i].want(fmt.Sprint("CONFIG SET min-sync-replicas ", k), "OK")
					}
				}
				// The old group may look whole for a moment more.
				wait.For(t, "the master acknowledges writes", func() bool { return g.whole() == g[0] && g[0].ask("SET y 1") == "OK" }, g.explain)
			}
			g[0].await("GET x", "4")
		})
	}
}

// Writes that the master has taken while the setting was off stay, although a replica has missed that time.
func TestReplicaMissesTheTimeWithoutTheSetting(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--appendonly", "yes")
	g[1].must(g[1].Kill())
	g[0].want("CONFIG SET min-sync-replicas 0", "OK")
	g[0].await("SET x alone", "OK")
	g[0].must(g[0].Restart())
	g[1].must(g[1].StartAgain())
	g.awaitWhole().want("GET x", "alone")
}

// CLUSTER FORGET and CLUSTER RESET, which all managers use to delete a node, remove it from its group.
func TestNodesLeaveTheirGroupWithTheCluster(t *testing.T) {
	t.Parallel()
	g := startNodes(t, 4)
	formCluster(g)
	g.awaitWhole()
	dead := g[3].id()
	g[3].must(g[3].Kill())
	g[0].want("CLUSTER FORGET "+dead, "OK")
	g[:3].awaitWhole()

	g[2].want("CLUSTER RESET", "OK")
	g[:2].awaitWhole()

	g = g[:3]
	for _, m := range g {
		m.want("CLUSTER RESET HARD", "OK")
	}
	formCluster(g)
	g.awaitWhole().await("SET x 1", "OK")
}

// A migration begins with new servers that follow Redis. Once they have acknowledged writes, that is refused with the step that helps.
func TestGroupFollowsRedis(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			redis := startMember(t, nil, "127.0.0.1", false)
			redis.want("SET x redis", "OK")
			g := group{startMember(t, nil, "127.0.0.1", true, longTimeout...)}
			if size > 1 {
				g = startGroup(t, size)
			}
			if reply := g[0].follow(redis); reply != "OK" {
				t.Fatal(reply)
			}
			for _, m := range g {
				wait.For(t, "the link is up", func() bool { return m.info()["master_link_status"] == "up" && m.info()["sync_members"] == "0" }, m.explain)
				m.await("GET x", "redis")
			}
			if size == 1 {
				return
			}
			g[0].lead()
			g.awaitWhole().want("SET x ours", "OK")
			if reply := g[0].follow(redis); !strings.Contains(reply, "CONFIG SET min-sync-replicas 0") {
				t.Fatalf("the master of a group with data is told to follow Redis: %q", reply)
			}
			g[0].want("GET x", "ours")
			g[0].want("CONFIG SET min-sync-replicas 0", "OK")
			wait.For(t, "the order is taken", func() bool { return strings.HasPrefix(g[0].follow(redis), "OK") })
			g[2].await("GET x", "redis")
		})
	}
}

// Connections outlast CONFIG SET port. The replicas must turn to the new port before they need a new connection.
func TestMasterChangesItsPort(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	port := strconv.Itoa(peer.ReservePort(t))
	g[0].want("CONFIG SET port "+port, "OK")
	for _, m := range g[1:] {
		m.awaitInfo("master_port", port)
	}
	g.awaitWhole().want("SET x 1", "OK")
}

// The former master has stepped down, so its replicas keep their group and their data.
func TestMasterMovesToAnotherGroup(t *testing.T) {
	t.Parallel()
	g, other := startGroup(t, 3), startGroup(t, 2)
	g[0].want("SET x acknowledged", "OK")
	g[0].follow(other[0])
	g[0].awaitInfo("sync_promise_reason", "SYNCGROUP LEAVE")
	g[0].want("SYNCGROUP LEAVE", "OK")
	append(other, g[0]).awaitWhole()
	g[1].awaitInfo("sync_promise_reason", "REPLICAOF NO ONE")
	g[1].lead()
	g[1].await("GET x", "acknowledged")
}

func TestReplicaMovesToAnotherGroup(t *testing.T) {
	t.Parallel()
	g, other := startGroup(t, 3), startGroup(t, 2)
	g[0].want("SET x old", "OK")
	g[2].await("GET x", "old")
	g[2].send("CONFIG SET min-sync-replicas 0", fmt.Sprint("REPLICAOF ", other[0].host, " ", other[0].port), "CONFIG SET min-sync-replicas 1").want("OK", "OK", "OK")
	append(other, g[2]).awaitWhole()
	g[2].await("DBSIZE", "0")
	g[:2].awaitWhole()
}

// The replica without the setting has connected first.
func TestFailoverChoosesAMember(t *testing.T) {
	t.Parallel()
	master := startMember(t, nil, "127.0.0.1", true, longTimeout...)
	outsider := startMember(t, nil, "127.0.0.1", true, master.asMaster()...)
	outsider.awaitInfo("master_link_status", "up")
	master.want("FAILOVER", "-ERR FAILOVER requires a connected replica with min-sync-replicas")
	successor := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, master.asMaster())...)
	group{master, successor}.awaitWhole()
	master.await(fmt.Sprint("FAILOVER TO ", outsider.host, " ", outsider.port), "-ERR FAILOVER target replica does not have min-sync-replicas")
	master.await("FAILOVER", "OK")
	successor.awaitInfo("role", "master")

	group{master, successor}.awaitWhole()
	master.want("CONFIG SET replica-announce-ip localhost", "OK") // its link keeps the former address
	wait.For(t, "the group has the new address", func() bool { return strings.Contains(successor.ask("INFO replication"), "ip=localhost") }, successor.explain)
	successor.await("FAILOVER", "OK")
	master.awaitInfo("role", "master")
}

// One member has a link under its address, and one has not.
func TestFailoverPrefersACertainMember(t *testing.T) {
	t.Parallel()
	master := startMember(t, nil, "127.0.0.1", true, longTimeout...)
	startMember(t, nil, "127.0.0.1", true, master.asMaster()...).awaitInfo("master_link_status", "up")
	g := group{master}
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, master.asMaster())...))
	}
	g.awaitWhole()
	g[1].want("CONFIG SET replica-announce-ip localhost", "OK")
	wait.For(t, "the group has the new address", func() bool { return strings.Contains(master.ask("INFO replication"), "ip=localhost") }, master.explain)
	master.await("FAILOVER", "OK")
	g[2].awaitInfo("role", "master")
}

// Both replicas are lost at once, so the master cannot admit new ones. Then it restarts without its data, which only a new replica has.
func TestSalvageKeepsTheDataOfReplicasThatAreNoMembers(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--save", "")
	g[0].want("SET x acknowledged", "OK")
	g[1].must(g[1].Kill())
	g[2].must(g[2].Kill())
	first := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...)
	// A change that has begun cannot end, so no other one begins. If the master misses both replicas first, none begins at all.
	wait.For(t, "the master can admit nobody", func() bool {
		reason := g[0].info()["sync_promise_reason"]
		return first.info()["sync_members_changing"] == "1" || strings.Contains(reason, g[1].address()) && strings.Contains(reason, g[2].address())
	}, g[0].explain)
	first.must(first.Kill())
	next := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...)
	next.awaitInfo("sync_promise_reason", "not a member")
	if out, err := exec.Command(peer.Binary(t), "health", "-s", next.Sock()).CombinedOutput(); err == nil {
		t.Errorf("a rolling restart would go on: %s", out)
	}
	g[0].must(g[0].Kill())
	g[0].must(g[0].StartAgain())
	wait.For(t, "the salvage names the replica", func() bool {
		return strings.Contains(g[0].ask("SYNCGROUP SALVAGE"), next.address()+" is not a member, but has newer data")
	}, g[0].explain)
	next.await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	group{g[0], next}.awaitWhole().want("GET x", "acknowledged")
}

// The replica that is no member follows a member that is gone. The salvage runs on another one, which has lost its data.
func TestSalvageFindsTheReplicaOfAnotherMember(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--save", "")
	chained := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[1].asMaster())...)
	g[0].want("SET x acknowledged", "OK")
	chained.await("GET x", "acknowledged")
	chained.awaitInfo("sync_members", "3")
	for _, m := range g {
		m.must(m.Kill())
	}
	chained.awaitInfo("sync_warning", "too few members answer")
	g[2].must(g[2].StartAgain())
	wait.For(t, "the salvage names the replica", func() bool {
		return strings.Contains(g[2].ask("SYNCGROUP SALVAGE"), chained.address()+" is not a member, but has newer data")
	}, g[2].explain)
}

// A member that has started from an old snapshot waits for an election. Its data must not replace a backup, or those of an ordinary replica.
func TestMemberWithoutAMasterGivesItsDataOnlyToItsGroup(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--save", "")
	plain := startMember(t, nil, "127.0.0.1", true, g[0].asMaster()...)
	g[0].want("SAVE", "OK")
	g[0].want("SET x acknowledged", "OK")
	plain.await("GET x", "acknowledged")
	g[2].must(g[2].Kill())
	g[0].must(g[0].Kill())
	g[0].must(g[0].StartAgain())
	g[0].awaitInfo("role", "slave")
	for _, request := range []string{"SYNC", "PSYNC ? -1"} {
		g[0].send(request).want("-NOMASTERLINK")
	}
	wait.For(t, "the replica is refused", func() bool { return strings.Contains(plain.Log(), "NOMASTERLINK") }, plain.explain)
	plain.want("GET x", "acknowledged")
	g[2].must(g[2].StartAgain())
	g.awaitWhole().want("GET x", "acknowledged")
}

// With min-sync-replicas 2 of three, one member wins an election alone, also one that the others have excluded while it was paused.
func TestSalvageOfAnExcludedMemberIsRefused(t *testing.T) {
	t.Parallel()
	for range 30 {
		if checkRefusedSalvage(t) || t.Failed() {
			return
		}
	}
	t.Fatal("the excluded member has never won an outdated epoch")
}

// checkRefusedSalvage reports whether the excluded member has won an outdated epoch, so that the refusal could be checked.
func checkRefusedSalvage(t *testing.T) bool {
	args := []string{"--min-sync-replicas", "2"}
	g := startGroup(t, 3, args...)
	excluded := g[2]
	excluded.must(excluded.Pause())
	g[2] = startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, args, g[0].asMaster())...)
	g.awaitWhole().want("SET x acknowledged", "OK")
	g[0].must(g[0].Kill())
	g[1].must(g[1].Kill())
	excluded.must(excluded.Resume())
	excluded.lead()
	g[2].follow(excluded)
	// Requests of the others wait in the sockets of the paused member. If it reads them before its election, it wins a newer epoch.
	joined := false
	wait.For(t, "the newest member refuses the winner, or joins it", func() bool {
		info := g[2].info()
		joined = info["sync_promise"] == "holds" && info["sync_epoch"] == excluded.info()["sync_epoch"]
		return joined || strings.Contains(info["sync_promise_reason"], "which is over")
	}, g[2].explain)
	if joined { // GET would wait for the dead members
		for _, m := range []*member{excluded, g[2]} {
			if keys := m.ask("INFO keyspace"); !strings.Contains(keys, "keys=1,") {
				t.Errorf("%s lacks the acknowledged key: %s", m.address(), keys)
			}
		}
		return false
	}
	wait.For(t, "the salvage names the newer server", func() bool {
		return strings.Contains(excluded.ask("SYNCGROUP SALVAGE"), g[2].address()+" has newer data")
	}, excluded.explain)
	excluded.want("SYNCGROUP SALVAGE ACCEPT-LOSS", "-ERR")
	g[2].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	g[2].want("CONFIG SET min-sync-replicas 0", "OK")
	g[2].await("GET x", "acknowledged")
	return true
}
