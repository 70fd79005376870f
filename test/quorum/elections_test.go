package quorum

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// disconnectReplicas closes the present connections of a master's replicas. CLIENT KILL TYPE replica visits one event loop after the
// other, so it may also find the next connection of a replica that it has disconnected.
func (m *member) disconnectReplicas(count int) {
	m.t.Helper()
	list := m.ask("CLIENT LIST TYPE replica")
	ids := regexp.MustCompile(`\bid=(\d+) `).FindAllStringSubmatch(list, -1)
	if len(ids) != count {
		m.t.Fatalf("want %d replicas, have\n%s", count, list)
	}
	for _, id := range ids {
		m.want("CLIENT KILL ID "+id[1], "1")
	}
}

// leaveBehind lets a replica of a group miss all writes from now on.
func (m *member) leaveBehind() {
	m.t.Helper()
	m.want("CLIENT PAUSE 600000 WRITE", "OK") // this also pauses the master's stream
}

// The replica that an operator chooses gets the writes that only the other one has.
func TestReplicaThatIsBehindGetsAllWrites(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--requirepass", "secret", "--masterauth", "secret")
	g[1].leaveBehind()
	g[0].want("SET x confirmed", "OK")
	g[0].must(g[0].Kill())

	g[0].must(g[2].Pause())
	g[1].want("REPLICAOF NO ONE", "-ERR The role of this server has not changed: an election needs 2 of the 3 members")
	g[0].must(g[2].Resume())
	order := g[1].send("REPLICAOF NO ONE")
	wait.For(t, "the election has begun", func() bool { return strings.Contains(g[1].Log(), "holds an election") || order.Arrived() })
	g[1].want("CLIENT UNPAUSE", "OK")
	g[1].lead()
	g[1].want("GET x", "confirmed")

	g[0].must(g[0].StartAgain()) // by its configuration it is still the master
	if master := g.awaitWhole(); master != g[1] {
		t.Fatalf("%s has taken the role back", master.address())
	}
	g[0].want("GET x", "confirmed")
}

// A master that stood still while it was replaced neither confirms a write nor answers a read.
func TestReplacedMasterAnswersNobody(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	writer, reader, idle := g[0].send("SET x old").want("OK"), g[0].send("GET x").want("old"), g[0].send("PING").want("PONG")
	lateWriter := g[0].send("PING").want("PONG")
	g[0].must(g[0].Pause())
	g[1].lead()
	g[1].want("SET x new", "OK")
	writer.send("SET x stale")
	reader.send("GET x")
	g[0].must(g[0].Resume())
	writer.want("-")
	reader.want("-")
	g.awaitWhole()
	idle.send("GET x").want("-READONLY ", "EOF")
	wait.For(t, "a client that only writes loses its connection, too", func() bool {
		v, err := lateWriter.Do("SET", "x", "stale")
		if !strings.HasPrefix(text(v), "-READONLY ") {
			t.Fatalf("%q, %v", text(v), err)
		}
		return strings.Contains(text(v), "has ceased to be the master")
	})
	lateWriter.want("EOF")
	g[0].want("GET x", "new")
}

// A master that starts without data, or without any file, gets the data back from its replicas.
func TestMasterThatStartsEmpty(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	for i, losesDisk := range []bool{false, true} {
		g[0].want("INCR x", strconv.Itoa(i+1))
		g[0].must(g[0].Kill())
		if losesDisk {
			g[0].loseDisk()
		}
		g[0].must(g[0].StartAgain())
		if reply := g[0].ask("GET x"); reply == "" {
			t.Fatal("the empty master has answered")
		}
		g[0].await("GET x", strconv.Itoa(i+1))
		g.awaitWhole()
	}
}

func TestPowerFailureWithAppendfsyncAlways(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes", "--appendfsync", "always")
	g[1].lead()
	g.awaitWhole()
	g[0].leaveBehind()
	g[1].want("SET x confirmed", "OK")
	for _, m := range g {
		m.must(m.Kill())
	}
	for _, m := range g {
		m.must(m.StartAgain())
	}
	g.awaitWhole().want("GET x", "confirmed")
}

func TestMembersAreAddedRemovedAndSalvaged(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	g[0].want("SET x 1", "OK")
	g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[0].asMaster())...))
	g.awaitWhole()
	g[0].want("SYNCGROUP FORGET "+g[0].address(), "-ERR The member is not removed: the master cannot remove itself")
	g[0].must(g[1].Kill())
	g[0].await("SYNCGROUP FORGET "+g[1].address(), "OK")
	g = g.without(g[1])
	g.awaitWhole()

	g[0].want("FAILOVER TO "+g[1].host+" "+strconv.Itoa(g[1].port), "OK")
	g[1].await("ROLE", "master")
	g.awaitWhole().want("INCR x", "2")
	g[2].await("GET x", "2")

	g[0].must(g[0].Kill())
	g[0].must(g[1].Kill())
	last := g[2]
	last.want("REPLICAOF NO ONE", "-ERR ")
	if reply := last.ask("SYNCGROUP SALVAGE"); !strings.Contains(reply, "are lost") || !strings.Contains(reply, g[1].address()) || last.info()["role"] != "slave" {
		t.Fatalf("SYNCGROUP SALVAGE says %q", reply)
	}
	last.want("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	group{last, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, last.asMaster())...)}.awaitWhole().want("INCR x", "3")
}

// A member does not let the master of another group replace its data, until the operator says so.
func TestMemberRefusesAnotherGroup(t *testing.T) {
	t.Parallel()
	g, other := startGroup(t, 2), startGroup(t, 2)
	g[0].want("SET x ours", "OK")
	other[0].want("SET x theirs", "OK")
	g[1].want("GET x", "ours")
	g[1].want("REPLICAOF "+other[0].host+" "+strconv.Itoa(other[0].port), "OK")
	wait.For(t, "INFO says why", func() bool { return strings.Contains(g[1].info()["sync_promise_reason"], "another group") }, g[1].explain)
	g[1].want("SYNCGROUP LEAVE", "OK")
	append(other, g[1]).awaitWhole()
	g[1].want("GET x", "theirs")
}

// startSentinel starts a Sentinel that watches a master.
func startSentinel(t testing.TB, under []string, host string, ours bool, master *member, quorum, downAfterMs int) *peer.Server {
	lines := deploy.Monitor("main", master.host, master.port, quorum, fmt.Sprint("down-after-milliseconds ", downAfterMs), "failover-timeout 5000")
	return deploy.Spec{Ours: ours, Under: under, Host: host}.Sentinel(t, lines...).Server
}

// A Sentinel prefers the replica that is behind. The group gives it the writes.
func TestSentinelsLoseNothing(t *testing.T) {
	for name, ours := range map[string]bool{"kvorum": true, "redis": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, 3)
			g[2].want("CONFIG SET replica-priority 0", "OK")
			s := startSentinel(t, nil, "127.0.0.1", ours, g[0], 1, 600000)
			wait.For(t, "the Sentinel knows the replicas", func() bool {
				return strings.Count(ask(s, "SENTINEL", "REPLICAS", "main"), "master-link-status ok") == 2
			})
			if ours {
				wait.For(t, "the Sentinel says that the promise holds", func() bool {
					return strings.Contains(ask(s, "SENTINEL", "EXPLAIN", "main"), "min-sync-replicas holds")
				})
			}
			g[0].must(g[1].Pause())
			g[0].disconnectReplicas(2)
			g[0].want("SET x confirmed", "OK")
			g[0].must(g[0].Kill())
			g[0].must(g[1].Resume())
			ask(s, "SENTINEL", "SET", "main", "down-after-milliseconds", "1000")
			wait.For(t, "the Sentinel names the new master", func() bool {
				return strings.HasSuffix(ask(s, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main"), " "+strconv.Itoa(g[1].port))
			}, g.explain, func() { t.Log(s.Log()) })
			g[1].await("GET x", "confirmed")
		})
	}
}

// SENTINEL EXPLAIN says why the master confirms nothing.
func TestSentinelExplainsABrokenPromise(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	g[0].must(g[1].Kill())
	g[0].want("CONFIG SET min-sync-timeout 100", "OK")
	g[0].await("GET x", "-NOREPLICAS Not enough")
	s := startSentinel(t, nil, "127.0.0.1", true, g[0], 1, 600000)
	wait.For(t, "the Sentinel names the member that is away", func() bool {
		_, reason, _ := strings.Cut(ask(s, "SENTINEL", "EXPLAIN", "main"), "min-sync-replicas does not hold")
		return strings.Contains(reason, "unreachable: "+g[1].address())
	}, func() { t.Log(ask(s, "SENTINEL", "EXPLAIN", "main")) })
}

// All members restart one after the other, without any saved data, as docs/ops/upgrades.md describes it. No confirmed write is missing.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	for i, m := range []*member{g[1], g[2], g[0]} {
		master := g.awaitWhole()
		master.want("INCR x", strconv.Itoa(i+1))
		if m == master {
			m.want("FAILOVER", "OK")
			m.await("ROLE", "slave")
			g.awaitWhole()
		}
		m.must(m.Terminate())
		m.must(m.AwaitEnd(time.Minute))
		m.must(m.StartAgain())
	}
	g.awaitWhole().want("GET x", "3")
}
