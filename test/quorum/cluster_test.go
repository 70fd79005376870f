package quorum

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

const shards = 3

// asNode returns the arguments of a node of a cluster.
func asNode(t testing.TB, timeoutMs int) []string {
	return append(deploy.InCluster(t, timeoutMs), "--cluster-require-full-coverage", "no", "--cluster-allow-replica-migration", "no")
}

func (m *member) id() string { return m.ask("CLUSTER MYID") }

func (m *member) meet(other *member) { m.node().Meet(other.node()) }

// formCluster makes one cluster of groups of new nodes. The first node of each group is the master of an equal part of the slots.
func formCluster(groups ...group) { formClusterWith(groups) }

// formClusterWith is formCluster with further shards that get no slots.
func formClusterWith(serving []group, empty ...group) {
	var all [][]deploy.Node
	for i, g := range slices.Concat(serving, empty) {
		all = append(all, nil)
		for _, m := range g {
			all[i] = append(all[i], m.node())
		}
	}
	deploy.Form(all[:len(serving)], all[len(serving):]...)
}

// awaitAgreement waits until all nodes work and tell the same of all slots, their masters and their replicas. Unlike deploy.AwaitSettled
// it does not wait until they miss the other nodes, which takes the node timeout.
func (g group) awaitAgreement() {
	g[0].t.Helper()
	wait.For(g[0].t, "all nodes agree", func() bool {
		want := g[0].roles()
		return !slices.ContainsFunc(g, func(m *member) bool {
			return m.roles() != want || !strings.Contains(m.ask("CLUSTER INFO"), "cluster_state:ok")
		})
	}, g.explain)
}

// roles returns of each line of CLUSTER NODES the ID, the master and the slots that are not open.
func (m *member) roles() string {
	var roles []string
	for line := range strings.Lines(m.ask("CLUSTER NODES")) {
		closed, _, _ := strings.Cut(line, "[")
		if f := strings.Fields(closed); len(f) >= 8 {
			roles = append(roles, fmt.Sprint(f[0], f[3], f[8:]))
		}
	}
	slices.Sort(roles)
	return strings.Join(roles, "\n")
}

// asCluster starts a cluster of three shards. At first each host has one master.
func (d *deployment) asCluster() *deployment {
	var masterFirst []group
	for shard := range shards {
		var g group
		for host := range hosts {
			g = append(g, d.start(host, asNode(d.t, 1500)...))
		}
		d.groups, masterFirst = append(d.groups, g), append(masterFirst, slices.Concat(g[shard:], g[:shard]))
	}
	formCluster(masterFirst...)
	d.awaitWhole()
	return d
}

// clusterKnows reports whether a master keeps the promise, and all nodes know the master.
func (d *deployment) clusterKnows(master *member) bool {
	return strings.Contains(master.ask("CLUSTER INFO"), "sync_promise:holds") && d.nodesKnow(master)
}

// nodesKnow reports whether all nodes know that a server is a master that works, and that it has two replicas.
func (d *deployment) nodesKnow(master *member) bool {
	id := master.id()
	return !slices.ContainsFunc(d.servers(), func(m *member) bool {
		nodes := m.ask("CLUSTER NODES")
		return strings.Count(nodes, "slave "+id) != 2 || strings.Contains(nodes, "fail") || !strings.Contains(m.ask("CLUSTER INFO"), "cluster_state:ok")
	})
}

// groupOf returns the group that has an object.
func (d *deployment) groupOf(object int) (owner group) {
	if d.sentinels != nil {
		return d.groups[0]
	}
	wait.For(d.t, "a group has the object", func() bool {
		i := slices.IndexFunc(d.groups, func(g group) bool {
			return slices.ContainsFunc(g, func(m *member) bool { return m.ask("EXISTS "+tag(object)+"none") == "0" })
		})
		if i >= 0 {
			owner = d.groups[i]
		}
		return i >= 0
	}, d.explain)
	return owner
}

// moveSlot moves the slot of the present object to another group. One of the two masters may be killed meanwhile.
func (d *deployment) moveSlot(g group, from *member) {
	others := slices.DeleteFunc(slices.Clone(d.groups), func(other group) bool { return other[0] == g[0] })
	to := others[d.random.IntN(len(others))].awaitWhole()
	number := strconv.Itoa(slot.Of([]byte(tag(int(d.object.Load())))))
	states := []string{"replicating", "failover-paused", "failover-granted", "success", "failed"}
	victim, step := []*member{nil, from, to}[d.random.IntN(3)], d.random.IntN(len(states)-1)
	reply := from.ask("CLUSTER MIGRATESLOTS SLOTSRANGE " + number + " " + number + " NODE " + to.ask("CLUSTER MYID"))
	d.t.Logf("slot %s to %s: %s; the source is killed: %v, the target: %v, at %s", number, to.address(), reply, victim == from, victim == to, states[step])
	if victim == nil || reply != "OK" {
		d.awaitWrites(5 * objectOperations)
		return
	}
	wait.For(d.t, "the move has come to "+states[step], func() bool {
		_, newest, _ := strings.Cut(from.ask("CLUSTER GETSLOTMIGRATIONS"), " state ")
		return slices.ContainsFunc(states[step:], func(state string) bool { return strings.HasPrefix(newest, state) })
	}, d.explain)
	victim.must(victim.Kill())
	if d.random.IntN(2) == 0 {
		d.awaitWrites(objectOperations)
	}
	d.startAgain(victim)
}

// moveKeys moves the slot of the present object to another group key by key. One of the two masters may be killed at any step; then
// kvorum cluster fix finishes the move.
func (d *deployment) moveKeys(g group, from *member) {
	others := slices.DeleteFunc(slices.Clone(d.groups), func(other group) bool { return other[0] == g[0] })
	to, object := others[d.random.IntN(len(others))].awaitWhole(), tag(int(d.object.Load()))
	setSlot := fmt.Sprint("CLUSTER SETSLOT ", slot.Of([]byte(object)))
	migrate := fmt.Sprint("MIGRATE ", to.host, " ", to.port, " ", object)
	steps := []struct {
		at      *member
		request string
	}{
		{to, setSlot + " IMPORTING " + from.id()}, {from, setSlot + " MIGRATING " + to.id()},
		{from, migrate + "l 0 5000"}, {from, migrate + "r 0 5000"}, {from, migrate + "c 0 5000"},
		{to, setSlot + " NODE " + to.id()}, {from, setSlot + " NODE " + to.id()},
	}
	victim, last := []*member{nil, from, to}[d.random.IntN(3)], d.random.IntN(len(steps))
	d.t.Logf("keys of %s to %s; the source is killed: %v, the target: %v, at step %d", object, to.address(), victim == from, victim == to, last)
	for i, step := range steps {
		if victim != nil && i == last {
			step.at.send(step.request)
			time.Sleep(time.Duration(d.random.IntN(1<<d.random.IntN(14))) * time.Microsecond) // chooses the moment of the kill; nothing is awaited
			victim.must(victim.Kill())
			d.awaitTries(int64(objectOperations << d.random.IntN(7)))
			d.startAgain(victim)
			break
		}
		if reply := step.at.ask(step.request); strings.HasPrefix(reply, "-") { // on a busy machine the replicas may be too slow
			d.t.Logf("%s: %s", step.request, reply)
			break
		}
		d.awaitTries(objectOperations / 3)
	}
	d.finishMoves()
}

// finishMoves does what an operator does after a move key by key was interrupted.
func (d *deployment) finishMoves() {
	var said []byte
	wait.For(d.t, "kvorum cluster fix closes all slots", func() bool {
		var masters group
		for _, g := range d.groups {
			i := slices.IndexFunc(g, func(m *member) bool { return m.info()["sync_safe_offset"] != "" })
			if i < 0 || !d.nodesKnow(g[i]) {
				return false
			}
			masters = append(masters, g[i])
		}
		if !slices.ContainsFunc(masters, func(m *member) bool { return strings.Contains(m.ask("CLUSTER NODES"), "[") }) {
			return true
		}
		d.awaitTries(objectOperations) // the clients use the open slot at the new masters
		words := append(d.net.Enter(0), peer.Binary(d.t), "cluster", "fix", masters[0].address(), "--cluster-yes", "--misplaced", "move")
		said, _ = exec.Command(words[0], words[1:]...).CombinedOutput() // the next round looks whether it has worked
		return false
	}, d.explain, func() { d.t.Logf("%s", said) })
}

func TestHistoriesOfACluster(t *testing.T) {
	t.Parallel()
	newDeployment(t, true).asCluster().check(moveKeys)
}

// The source of a move fails before it has deleted its keys. Its successor deletes them, also those that the target no longer has:
// otherwise kvorum cluster fix would bring these back.
func TestSuccessorDeletesKeysThatHaveMoved(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 3), startNodes(t, 2)
	formCluster(source, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.want("SET {b}x 1", "OK")
	awaitState := func(m *member, states ...string) (state string) {
		wait.For(t, fmt.Sprint("the move is ", states), func() bool {
			_, state, _ = strings.Cut(m.ask("CLUSTER GETSLOTMIGRATIONS"), " state ")
			state, _, _ = strings.Cut(state, " ")
			return slices.Contains(states, state)
		}, m.explain)
		return state
	}
	for { // on a busy machine the target may find that the grant is too old
		to.want("DEBUG SLOTMIGRATION PREVENT-FAILOVER 1", "OK")
		from.want("CLUSTER MIGRATESLOTS SLOTSRANGE "+movedSlot+" "+movedSlot+" NODE "+to.id(), "OK")
		awaitState(to, "failover-granted")
		from.must(from.Pause())
		to.want("DEBUG SLOTMIGRATION PREVENT-FAILOVER 0", "OK")
		if awaitState(to, "success", "failed") == "success" {
			break
		}
		from.must(from.Resume())
		awaitState(from, "failed")
	}
	to.want("DEL {b}x", "1")
	from.must(from.Kill())
	source[1].takeOver()
	source[1].await("DBSIZE", "0")
}

// The target shard dies at the last step of a migration. The source says that the slot is blocked, until that shard is back.
func TestSourceTellsOfAnUndecidedMigration(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 2)
	formCluster(source, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.want("SET {b}x 1", "OK")
	to.want("DEBUG SLOTMIGRATION PREVENT-FAILOVER 1", "OK")
	from.want("CLUSTER MIGRATESLOTS SLOTSRANGE "+movedSlot+" "+movedSlot+" NODE "+to.id(), "OK")
	wait.For(t, "the slot is granted", func() bool { return strings.Contains(to.ask("CLUSTER GETSLOTMIGRATIONS"), "failover-granted") }, from.explain)
	for _, m := range target {
		m.must(m.Kill())
	}
	wait.For(t, "the status tells of the slot", func() bool {
		return strings.Contains(from.info()["sync_promise_reason"], "the slots "+movedSlot)
	}, from.explain)
	for _, m := range target {
		m.must(m.StartAgain())
	}
	source.awaitWhole()
}

// moveOneSlot moves movedSlot from this master to another one.
func (m *member) moveOneSlot(to *member) {
	m.t.Helper()
	wait.For(m.t, "the slot has moved", func() bool {
		m.ask("CLUSTER MIGRATESLOTS SLOTSRANGE " + movedSlot + " " + movedSlot + " NODE " + to.id()) // refused while a move is under way
		return strings.HasPrefix(m.ask("GET b"), "-MOVED") && !strings.HasPrefix(to.ask("GET b"), "-")
	}, m.explain, to.explain)
}

// The last node of a shard has missed that a slot was given back. It takes over, and leaves that slot alone.
func TestSalvagedShardClaimsNoSlotOfAnother(t *testing.T) {
	t.Parallel()
	sound, lost := startNodes(t, 2), startNodes(t, 3)
	formCluster(sound, lost)
	sound.awaitWhole().want("SET b old", "OK")
	sound[0].moveOneSlot(lost.awaitWhole())
	lost[2].awaitNote(`"taken`)
	lost[2:].stop()
	lost[0].moveOneSlot(sound[0])
	sound[0].want("SET b new", "OK")
	lost[0].must(lost[0].Kill())
	lost[1].must(lost[1].Kill())
	lost[2].must(lost[2].StartAgain())
	lost[2].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	wait.For(t, "the node has heard of the move", func() bool { return lost[2].roles() == sound[0].roles() }, lost[2].explain)
	lost[2].takeOver()
	wait.For(t, "the other shard has heard of the takeover", func() bool { return lost[2].roles() == sound[0].roles() }, lost[2].explain)
	sound[0].want("GET b", "new")
}

// The master is gone, and one replica has restarted. The status names the step that helps also while an election is tried in vain.
func TestStatusNamesSalvageThroughoutAHopelessElection(t *testing.T) {
	t.Parallel()
	sound, lost := startNodes(t, 2), startNodes(t, 3)
	formCluster(sound, lost)
	lost.awaitWhole()
	lost[0].must(lost[0].Kill())
	lost[2].must(lost[2].Kill())
	lost[2].must(lost[2].StartAgain())
	namesSalvage := func() bool { return strings.Contains(lost[2].info()["sync_promise_reason"], "SYNCGROUP SALVAGE") }
	wait.For(t, "the status names the step", namesSalvage, lost[2].explain)
	wait.For(t, "an election has lacked members", func() bool {
		lost[2].ask("CLUSTER FAILOVER FORCE")
		reason := lost[2].info()["sync_promise_reason"]
		if !strings.Contains(reason, "SYNCGROUP SALVAGE") {
			t.Fatalf("the status says %q", reason)
		}
		return strings.Contains(reason, "an election needs")
	}, lost[2].explain)
}

// The master has restarted and one replica is gone. The master answers, but no election can succeed.
func TestStatusNamesSalvageBesideARestartedMaster(t *testing.T) {
	t.Parallel()
	sound, lost := startNodes(t, 2), startNodes(t, 3)
	formCluster(sound, lost)
	lost.awaitWhole()
	lost[0].must(lost[0].Kill())
	lost[1].must(lost[1].Kill())
	lost[0].must(lost[0].StartAgain())
	lost[2].awaitInfo("sync_promise_reason", "is not the master of the group. If members are gone for good, SYNCGROUP SALVAGE")
}

// A sole member has no lease, and must get the slots all the same: nobody can add a replica before that.
func TestSalvagedShardOfTwoKeepsTheSlotsThatItHasTaken(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 2)
	formCluster(source, target)
	source.awaitWhole().want("SET b moved", "OK")
	source[0].moveOneSlot(target.awaitWhole())
	target[0].must(target[0].Kill())
	target[1].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	target[1].takeOver()
	source[0].await("GET b", "-MOVED "+movedSlot+" "+target[1].address())
}

// awaitNote waits until the group file has a text.
func (m *member) awaitNote(part string) {
	m.t.Helper()
	wait.For(m.t, "the group file has "+part, func() bool {
		text, _ := os.ReadFile(m.stateFile()) // empty after an error
		return strings.Contains(string(text), part)
	}, m.explain)
}

// The only master of a cluster is gone, so nobody can vote for the member that has won the election.
func TestWinnerWithoutTheVotesOfTheCluster(t *testing.T) {
	t.Parallel()
	g := startNodes(t, 3)
	formCluster(g)
	g.awaitWhole().want("SET x acknowledged", "OK")
	g[0].must(g[0].Kill())
	wait.For(t, "the reason names the step", func() bool {
		g[1].ask("CLUSTER FAILOVER FORCE")
		return strings.Contains(g[1].info()["sync_promise_reason"], "CLUSTER FAILOVER TAKEOVER")
	}, g[1].explain)
	g[1].takeOver()
	g[1].awaitInfo("sync_promise", "holds")
	g[1].await("GET x", "acknowledged")
}
