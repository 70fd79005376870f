package quorum

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Slots that move key by key: CLUSTER SETSLOT and MIGRATE.

// never is a node timeout that no test reaches.
const never = 600000

// startNodes starts nodes of kvorum with the setting.
func startNodes(t testing.TB, count int) (g group) {
	for range count {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, asNode(t, never), []string{"--cluster-ping-interval", "200"})...))
	}
	return g
}

// movedSlot is the slot of the keys that begin with {b}. It belongs to the first shard of two or three.
var movedSlot = strconv.Itoa(slot.Of([]byte("b")))

func (m *member) setSlot(words string) {
	m.t.Helper()
	m.want("CLUSTER SETSLOT "+movedSlot+" "+words, "OK")
}

func migrateTo(to *member, key string) string {
	return fmt.Sprint("MIGRATE ", to.host, " ", to.port, " ", key, " 0 600000")
}

// takeOver makes a replica of a cluster the master of its shard.
func (m *member) takeOver() {
	m.t.Helper()
	wait.For(m.t, "the replica takes over", func() bool {
		m.ask("CLUSTER FAILOVER TAKEOVER")
		return strings.Contains(m.ask("CLUSTER NODES"), "myself,master") && m.info()["sync_safe_offset"] != ""
	}, m.explain)
}

// awaitMaster waits until a node of a cluster is a replica of another one.
func (m *member) awaitMaster(master *member) {
	m.t.Helper()
	line := "myself,slave " + master.id()
	wait.For(m.t, "the node follows "+master.address(), func() bool { return strings.Contains(m.ask("CLUSTER NODES"), line) }, m.explain)
}

// hearAgain lets a node that has dropped all packets hear from others. A node whose ping was dropped sends the next one only on a
// new connection.
func (m *member) hearAgain(ids ...string) {
	m.t.Helper()
	m.want("DEBUG DROP-CLUSTER-PACKET-FILTER -1", "OK")
	for _, id := range ids {
		m.want("DEBUG CLUSTERLINK KILL ALL "+id, "OK")
	}
}

func TestMigrateSendsOnlyWhatIsSafe(t *testing.T) {
	t.Parallel()
	g, other := startGroup(t, 2), startMember(t, nil, "127.0.0.1", false)
	g[0].send("SET x safe", "SET y safe").want("OK", "OK")
	g[0].send("MULTI", migrateTo(other, "x"), "EXEC").want("OK", "QUEUED", "-ERR With min-sync-replicas MIGRATE waits for replicas")
	g[0].want(migrateTo(other, "y"), "OK")
	g[0].must(g[1].Pause())
	g[0].want("CONFIG SET min-sync-timeout 300", "OK")
	g[0].send("SET x unsafe", migrateTo(other, "x")).want("-UNCONFIRMED ")
	g[0].await("GET y", "-NOREPLICAS Not enough")
	other.want("MGET x y", " safe")

	g[0].want("CONFIG SET min-sync-timeout 600000", "OK")
	g[0].must(g[1].Resume())
	g[0].await(migrateTo(other, "x"), "OK")
	other.want("GET x", "unsafe")
}

func TestReadWaitsForTheMigrationOfItsKey(t *testing.T) {
	t.Parallel()
	g, other := startGroup(t, 2), startMember(t, nil, "127.0.0.1", true)
	m := g[0]
	m.want("SET moves 1", "OK")
	other.want("CLIENT PAUSE 600000 WRITE", "OK")
	mover := m.send(migrateTo(other, "moves"))
	other.awaitBlocked("1")
	m.must(g[1].Pause())
	other.want("CLIENT UNPAUSE", "OK")
	m.awaitCalls("migrate", "1")
	reader := m.send("EXISTS moves")
	m.awaitCalls("exists", "1")
	m.want("PING", "PONG")
	if reader.Arrived() {
		t.Fatal("a client knows that the key is gone, and the replica does not")
	}
	m.must(g[1].Resume())
	mover.want("OK")
	reader.want("0")
}

// No client is sent to the target before the source's replicas know that the slot moves, and that the key is gone.
func TestAskWaitsUntilItIsSafe(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 2)
	formCluster(source, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.await("MSET {b}deleted 1 {b}stays 1", "OK")
	from.want("SET {b}expires 1 EX 1800", "OK")
	to.setSlot("IMPORTING " + from.id())
	from.want("CLUSTER SETSLOT "+movedSlot+" MIGRATING nobody", "-ERR I don't know about node nobody")
	from.must(source[1].Pause())
	operator := from.send("CLUSTER SETSLOT " + movedSlot + " MIGRATING " + to.id())
	from.want("PING", "PONG")
	if operator.Arrived() || strings.Contains(from.ask("CLUSTER NODES"), "->-") {
		t.Fatal("the slot moves, although no replica knows of it")
	}
	from.must(source[1].Resume())
	operator.want("OK")

	from.send("DEBUG SET-ACTIVE-EXPIRE 0", hourAhead, "SET {b}expires 2", hourBehind, "GET {b}expires").want("OK", "OK", "OK", "OK", "2")

	from.must(source[1].Pause())
	deleter := from.send("DEL {b}deleted")
	from.awaitCalls("del", "1")
	plain, queued := from.send("SET {b}deleted 2"), from.send("MULTI", "SET {b}deleted 2").want("OK", "QUEUED").send("EXEC")
	reader := from.send("GET {b}deleted")
	from.await("INFO errorstats", "# Errorstats\r\nerrorstat_ASK:count=3")
	from.want("PING", "PONG")
	if plain.Arrived() || queued.Arrived() || reader.Arrived() {
		t.Fatal("a client is sent to the target, although the next master may have the key")
	}
	from.must(source[1].Resume())
	deleter.want("1")
	plain.want("-ASK ")
	queued.want("-ASK ")
	reader.want("-ASK ")
	from.send("MULTI", "GET {b}deleted", "GET {b}stays", "EXEC").want("OK", "QUEUED", "QUEUED", "-TRYAGAIN ")

	// The target takes a key, and the source does not hear of it in time.
	to.must(target[1].Pause())
	from.want(strings.Replace(migrateTo(to, "{b}stays"), "600000", "50", 1), "-IOERR ")
	to.must(target[1].Resume())
	from.send("DEL {b}stays", "GET {b}stays").want("-TRYAGAIN The migration of the key's slot was interrupted", "1")
	from.want(migrateTo(to, "{b}stays")+" REPLACE", "OK")
	from.setSlot("STABLE")
	from.want("SET {b}expires 3", "OK")
	wait.For(t, "the log warns of keys on the target", func() bool { return strings.Contains(from.Log(), "STABLE ends a slot migration") }, from.explain)
	source.awaitWhole()
}

// Both masters are replaced while a slot is open. Their streams do not tell of the move, because a replica of Redis reads them.
func TestOpenSlotSurvivesFailovers(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 3), startNodes(t, 3)
	var redis group
	for range 2 {
		redis = append(redis, startMember(t, nil, "127.0.0.1", false, append(asNode(t, never), "--cluster-replica-no-failover", "yes")...))
	}
	formCluster(append(source[:3:3], redis[0]), append(target[:3:3], redis[1]))
	from, to := source.awaitWhole(), target.awaitWhole()
	for _, m := range []*member{from, to} {
		wait.For(t, "Redis follows, too", func() bool { return m.info()["connected_slaves"] == "3" }, m.explain)
	}
	from.await("MSET {b}moved 1 {b}both 1 {b}stays 1", "OK")
	to.setSlot("IMPORTING " + from.id())
	from.setSlot("MIGRATING " + to.id())
	from.want(migrateTo(to, "{b}moved"), "OK")
	from.want(migrateTo(to, "{b}both")+" COPY", "OK") // as if the master had failed before its DEL was committed
	to.send("ASKING", "SET {b}moved confirmed").want("OK", "OK")

	all := slices.Concat(source, target, redis)
	from, to = source[1], target[1]
	to.takeOver()
	all.awaitAgreement()
	from.takeOver()
	from.await("GET {b}moved", "-ASK "+movedSlot+" "+to.address())
	to.send("ASKING", "GET {b}moved").want("OK", "confirmed")
	from.send("DEL {b}both", "GET {b}both").want("-TRYAGAIN The migration of the key's slot was interrupted", "1")
	from.want("EVAL return(redis.call('del',KEYS[1])) 1 {b}both", "-TRYAGAIN The migration of the key's slot was interrupted")
	if info := from.info(); info["sync_promise"] != "broken" || !strings.Contains(info["sync_promise_reason"], movedSlot) {
		t.Fatalf("the promise %s: %s", info["sync_promise"], info["sync_promise_reason"])
	}

	all.awaitAgreement()
	manage(t, "fix", from.address(), "--cluster-yes")
	to.want("MGET {b}moved {b}both {b}stays", "confirmed 1 1")
	source.awaitWhole()
}

// The target of a migration dies. kvorum cluster fix waits for its successor, and then does not mind the dead node.
func TestFixAfterTheDeathOfTheTarget(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 3)
	formCluster(source, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.await("MSET {b}moved 1 {b}stays 1", "OK")
	to.setSlot("IMPORTING " + from.id())
	from.setSlot("MIGRATING " + to.id())
	from.want(migrateTo(to, "{b}moved"), "OK")
	for _, m := range target[1:] {
		wait.For(t, "the replica knows of the migration", func() bool { return strings.Contains(m.ask("CLUSTER NODES"), "-<-") }, m.explain)
	}
	to.must(to.Kill())
	out, err := exec.Command(peer.Binary(t), "cluster", "fix", from.address(), "--yes", "--fix-with-unreachable-masters").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "stays open") {
		t.Errorf("before the failover: %v\n%s", err, out)
	}
	target[1].takeOver()
	target[2].awaitMaster(target[1])
	from.await("GET {b}moved", "-ASK "+movedSlot+" "+target[1].address())
	wait.For(t, "all nodes agree", func() bool {
		return !slices.ContainsFunc(append(source[:2:2], target[2]), func(m *member) bool { return m.roles() != target[1].roles() })
	}, from.explain)
	manage(t, "fix", from.address(), "--yes")
	target[1].await("MGET {b}moved {b}stays", "1 1")
}

// The source dies. Even a forced fix gives the open slot to nobody else while a replica of the source has its keys.
func TestFixAfterTheDeathOfTheSource(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 3), startNodes(t, 2)
	formCluster(source, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.await("SET {b}stays 1", "OK")
	to.setSlot("IMPORTING " + from.id())
	from.setSlot("MIGRATING " + to.id())
	for _, m := range source[1:] {
		wait.For(t, "the replica knows of the migration", func() bool { return strings.Contains(m.ask("CLUSTER NODES"), "->-") }, m.explain)
	}
	from.must(from.Kill())
	out, err := exec.Command(peer.Binary(t), "cluster", "fix", to.address(), "--yes", "--fix-with-unreachable-masters").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "stays open") {
		t.Errorf("before the failover: %v\n%s", err, out)
	}
	source[1].takeOver()
	source[1].await("GET {b}stays", "1")
}

// The master of a new shard dies while its first slot comes. A replica replaces it although it has no slots, and all nodes follow.
func TestNewShardFailsOverDuringItsFirstMigration(t *testing.T) {
	t.Parallel()
	source, target := startFirstMigration(t, 3)
	from, to := source[0], target[0]
	successor, id := target[1], to.id()
	from.wantNoRemoval(id, "is not empty")
	to.must(to.Kill())
	from.wantNoRemoval(id, "Wait for the failover")
	successor.takeOver()
	target[2].awaitMaster(successor)
	to.must(to.StartAgain())
	to.awaitMaster(successor)
	from.await("GET {b}moved", "-ASK "+movedSlot+" "+successor.address())
	target.awaitWhole()
	all := slices.Concat(source, target)
	for _, m := range all { // CLUSTER SLOTS does not show a shard without slots
		wait.For(t, "the node knows the new roles", func() bool { return strings.Count(m.ask("CLUSTER NODES"), "slave "+successor.id()) == 2 }, m.explain)
	}
	all.awaitAgreement()
	manage(t, "fix", from.address(), "--yes")
	successor.await("MGET {b}moved {b}stays", "1 1")
}

// The replaced master of a new shard is forgotten before the source has marked it as failed. The source must not close the slot.
func TestMigrationOutlastsTheRemovalOfItsFirstTarget(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"del-node", "CLUSTER FORGET"} {
		t.Run(way, func(t *testing.T) {
			source, target := startNodes(t, 2), startNodes(t, 3)
			formClusterWith([]group{source}, target)
			from, to := source.awaitWhole(), target.awaitWhole()
			from.await("SET {b}moved 1", "OK")
			to.setSlot("IMPORTING " + from.id())
			from.setSlot("MIGRATING " + to.id())
			from.want(migrateTo(to, "{b}moved"), "OK")
			successor, dead := target[1], to.id()
			to.must(to.Kill())
			successor.takeOver()
			for _, m := range append(source[:2:2], successor, target[2]) {
				wait.For(t, "the node knows the new roles", func() bool {
					nodes := m.ask("CLUSTER NODES")
					return strings.Contains(nodes, "slave "+successor.id()) && !strings.Contains(nodes, "slave "+dead)
				}, m.explain)
			}
			wait.For(t, "the new master imports", func() bool { return strings.Contains(successor.ask("CLUSTER NODES"), "-<-") }, successor.explain)
			if way == "del-node" {
				manage(t, way, from.address(), dead)
			} else {
				from.want(way+" "+dead, "OK")
			}
			from.await("GET {b}moved", "-ASK "+movedSlot+" "+successor.address())
		})
	}
}

// The only replica of a new shard's dead master is salvaged. It takes over although there are no slots yet.
func TestSalvagedShardWithoutSlotsGetsAMaster(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 2)
	formClusterWith([]group{source}, target)
	source.awaitWhole()
	target.awaitWhole()
	target[0].must(target[0].Kill())
	target[1].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	wait.For(t, "the replica takes over", func() bool { return strings.Contains(target[1].ask("CLUSTER NODES"), "myself,master") }, target[1].explain)
}

// A master that has been replaced, and has not heard of it, does not claim a slot.
func TestReplacedMasterTakesNoSlot(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 3)
	formCluster(source, target)
	from, old := source.awaitWhole(), target.awaitWhole()
	claim := "CLUSTER SETSLOT " + movedSlot + " NODE " + old.id()
	from.await("SET {b}x 1", "OK")
	old.setSlot("IMPORTING " + from.id())
	operator := old.send("DEBUG DROP-CLUSTER-PACKET-FILTER -2").want("OK")
	old.must(old.Pause())
	target[1].takeOver()
	operator.send(claim)
	old.must(old.Resume())
	operator.want("-NOREPLICAS The slot is unchanged")
	old.hearAgain(target[1].id())
	target.awaitWhole()
	from.want("GET {b}x", "1")
}

// A replica forgets an open slot that its master has forgotten by a crash. Otherwise no tool would move slots any more.
func TestReplicaForgetsASlotThatIsNotOpen(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 2)
	formCluster(source, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	to.setSlot("IMPORTING " + from.id())
	to.want("DEBUG REPLICATE CLUSTER SETSLOT 7 IMPORTING "+from.id(), "OK")
	target[1].awaitCalls("cluster|setslot", "2")
	wait.For(t, "the replica has one open slot", func() bool {
		nodes := target[1].ask("CLUSTER NODES")
		return strings.Count(nodes, "[") == 1 && strings.Contains(nodes, "["+movedSlot+"-<-")
	}, target.explain)
}

// A master that was replaced hears last of a slot that has gone to another shard. It follows its successor all the same.
func TestOldMasterStaysInItsShard(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 3), startNodes(t, 2)
	formCluster(source, target)
	old, to := source.awaitWhole(), target.awaitWhole()
	to.setSlot("IMPORTING " + old.id())
	old.want("DEBUG DROP-CLUSTER-PACKET-FILTER -2", "OK")
	to.setSlot("NODE " + to.id())
	slices.Concat(source[1:], target).awaitAgreement()
	source[1].takeOver()
	others := []string{source[1].id(), to.id()}
	to.must(to.Pause())
	old.hearAgain(others...)
	wait.For(t, "the old master hears of its successor", func() bool {
		return strings.Contains(old.roles(), source[1].id()+"-[0-")
	}, old.explain)
	to.must(to.Resume())
	wait.For(t, "the old master follows", func() bool {
		return strings.Contains(old.ask("CLUSTER NODES"), "myself,slave "+source[1].id())
	}, old.explain)
}
