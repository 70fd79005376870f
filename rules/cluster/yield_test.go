package cluster

import (
	"strings"
	"testing"

	"kvorum/base/serving"
	"kvorum/rules/cluster/bus"
)

// impairedMaster returns the first of three masters, which has been unable to serve for the node timeout, and its replica.
func impairedMaster(t *testing.T, reason serving.Reason) (m *Machine, replica *Node) {
	id := func(letter string) string { return strings.Repeat(letter, 40) }
	m = New(Settings{Timeout: 5000, ManualTimeout: 5000}, 1)
	if err := m.Load([]byte(id("a") + " 127.0.0.1:1@11 myself,master - 0 0 4 connected 0-9999\n" +
		id("b") + " 127.0.0.1:2@12 slave " + id("a") + " 0 0 4 connected\n" +
		id("c") + " 127.0.0.1:3@13 master - 0 0 5 connected 10000-12000\n" +
		id("d") + " 127.0.0.1:4@14 master - 0 0 6 connected 12001-16383\nvars currentEpoch 6 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	m.Found()
	m.Tick(100, ServerView{Offset: 70})
	for _, n := range m.list {
		n.confirmed, n.lets = 100, 5000
	}
	m.server.Serving = serving.State{Reason: reason, ForMs: 5000}
	replica = m.self.replicas[0]
	replica.Offset, replica.condition = 70, serving.OK
	return m, replica
}

func TestWhichMasterYields(t *testing.T) {
	for name, test := range map[string]struct {
		reason         serving.Reason
		change         func(m *Machine, replica *Node)
		names, resigns bool
	}{
		"stalled":           {reason: serving.DiskStalled, names: true},
		"too briefly":       {reason: serving.DiskStalled, change: func(m *Machine, _ *Node) { m.server.Serving.ForMs = 4999 }},
		"full":              {reason: serving.DiskFailing},
		"full, fast":        {reason: serving.DiskFailing, names: true, change: func(m *Machine, _ *Node) { m.settings.FastFailover = true }},
		"one after another": {reason: serving.DiskStalled, change: func(m *Machine, _ *Node) { m.yield.askedAt = 1 }},
		"both disks":        {reason: serving.DiskStalled, change: func(_ *Machine, r *Node) { r.condition = serving.DiskFailing }},
		"replica recovers first": {reason: serving.DiskStalled, change: func(m *Machine, r *Node) {
			reportServing(m, r, bus.Serving{Reason: serving.DiskStalled})
			reportServing(m, r, bus.Serving{Reason: serving.OK})
		}},
		"only the replica recovers": {reason: serving.DiskStalled, names: true, change: func(m *Machine, r *Node) { r.diskFailedAt = m.now - 5000 }},

		"older replica":         {reason: serving.DiskStalled, change: func(_ *Machine, r *Node) { r.condition = serving.Unknown }},
		"replica behind":        {reason: serving.DiskStalled, change: func(_ *Machine, r *Node) { r.Offset = 69 }},
		"nofailover":            {reason: serving.DiskStalled, change: func(_ *Machine, r *Node) { r.Flags |= bus.NoFailover }},
		"standby":               {reason: serving.DiskStalled, change: func(_ *Machine, r *Node) { r.siteRole = bus.SiteStandby }},
		"too few voters":        {reason: serving.DiskStalled, change: func(m *Machine, _ *Node) { m.slots.owner[10000].Flags |= bus.Down }},
		"group of two":          {reason: serving.DiskStalled, change: func(m *Machine, _ *Node) { m.server.Group.Shape.Needed = 1 }},
		"final save":            {reason: serving.FinalSave, resigns: true},
		"beside Redis":          {reason: serving.FinalSave, change: func(m *Machine, _ *Node) { m.health.mixed = true }},
		"recovering":            {reason: serving.Recovering, resigns: true},
		"from a better replica": {reason: serving.Recovering, change: func(m *Machine, _ *Node) { m.server.RecoveryTarget = 71 }},
		"restarted in a group":  {reason: serving.OK, resigns: true, change: func(m *Machine, _ *Node) { m.server.Group.Resigned = true }},
	} {
		m, replica := impairedMaster(t, test.reason)
		if test.change != nil {
			test.change(m, replica)
		}
		m.yieldAfterGrace()
		if names := m.yield.successor == replica.ID; names != test.names || m.standsAside() != test.resigns {
			t.Errorf("%s: it names the replica: %t; it resigns: %t", name, names, m.standsAside())
		}
	}
}

// Voters have not waited for the lease, so answers from before the end of the resignation must not bring it back.
func TestMasterWhoseFinalSaveFailsNeedsANewLease(t *testing.T) {
	m, _ := impairedMaster(t, serving.FinalSave)
	voter := m.slots.owner[10000]
	m.yieldAfterGrace()
	m.server.Serving = serving.State{Reason: serving.OK}
	m.yieldAfterGrace()

	m.confirmBy(voter, m.now, 5000)
	if m.standsAside() || m.leaseEnd() != 0 {
		t.Fatalf("it stands aside: %t; its lease ends at %d", m.standsAside(), m.leaseEnd())
	}
	m.confirmBy(voter, m.now+propagationDelay, 5000)
	if m.leaseEnd() == 0 {
		t.Error("a new answer gives no lease")
	}
}

func TestMasterCountsAsRedisOnlyUntilItTellsItsTimeout(t *testing.T) {
	m, _ := impairedMaster(t, serving.OK)
	met := m.slots.owner[10000]
	met.heardAt = m.now // as after a handshake
	m.updateHealth()
	m.packet.Timeout = 5000
	m.learnTimeout(met)
	m.finish()
	if m.health.mixed {
		t.Error("the cluster still counts as mixed")
	}
}

func reportServing(m *Machine, sender *Node, reported bus.Serving) {
	m.packet.Serving = reported
	m.learnServing(sender)
}

// The master's disk may return at any moment, and then it acknowledges writes until it is paused.
func TestSuccessorOfAStalledMasterWaitsForItsLastWrites(t *testing.T) {
	m, _ := replicaOfTwoShards(t)
	master := m.self.master
	asksAt := func(offset int64, event func()) bool {
		m.Change(100, ServerView{Offset: offset, Linked: true, Serving: serving.State{Reason: serving.OK}}, event)
		m.elect()
		return m.election.asked
	}
	if asksAt(70, func() { reportServing(m, master, bus.Serving{Reason: serving.DiskStalled, Successor: m.self.ID}) }) {
		t.Fatal("it asks for votes before the master has paused")
	}
	m.packet.Marks, m.packet.Offset, m.packet.Claims = bus.Paused, 90, master.slots[:]
	if asksAt(70, func() { m.hear(master) }) {
		t.Fatal("it asks for votes without the last writes")
	}
	if !asksAt(90, func() {}) {
		t.Error("it has all writes, and does not ask for votes")
	}
}
