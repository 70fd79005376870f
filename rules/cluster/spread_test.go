package cluster

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/serving"
	"kvorum/rules/cluster/bus"
)

// withOrphan returns a replica with a sibling, in a cluster whose other master has only a failed replica.
func withOrphan(t *testing.T) (m *Machine, sibling, orphan *Node) {
	id := func(digit string) string { return strings.Repeat(digit, bus.IDLen) }
	m = New(Settings{Timeout: 1000, MovesReplicas: true, Barrier: 1, SpreadDelay: 1000}, 1)
	err := m.Load(fmt.Appendf(nil, `%[1]s 127.0.0.1:1@11 myself,slave %[3]s 0 0 1 connected
%[2]s 127.0.0.1:2@12 slave %[3]s 0 0 1 connected
%[3]s 127.0.0.1:3@13 master - 0 0 1 connected 0-9999
%[4]s 127.0.0.1:4@14 master - 0 0 2 connected 10000-16383
%[5]s 127.0.0.1:5@15 slave,fail %[4]s 0 0 2 connected
vars currentEpoch 2 lastVoteEpoch 0
`, id("1"), id("2"), id("3"), id("4"), id("5")))
	if err != nil {
		t.Fatal(err)
	}
	m.health.ok = true
	for _, n := range m.list {
		n.placement.State = bus.Placed | bus.Spreads
	}
	return m, m.Find([]byte(id("2"))), m.Find([]byte(id("4")))
}

func TestReplicaStaysWhileItsSiblingLoads(t *testing.T) {
	for state, moves := range map[bus.PlacementState]bool{bus.Placed: true, bus.Placed | bus.Unsynced: false} {
		m, sibling, orphan := withOrphan(t)
		sibling.placement.State = state
		m.adoptOrphan()
		m.now += 2 * orphanDelay
		m.adoptOrphan()
		if (m.self.master == orphan) != moves {
			t.Errorf("with a sibling in state %b, want a move: %t", state, moves)
		}
	}
}

func TestNothingMovesByItselfDuringASwitchover(t *testing.T) {
	for site, moves := range map[string]bool{"east": true, "west": false} {
		m, _, orphan := withOrphan(t)
		m.self.siteName, orphan.siteName = "east", site
		spreads := m.maySpread()
		m.adoptOrphan()
		m.now += 2 * orphanDelay
		m.adoptOrphan()
		if (m.self.master == orphan) != moves || spreads != moves {
			t.Errorf("with an active node in the %s, want moves: %t", site, moves)
		}
	}
}

func TestNodeOfAnotherServerDisablesSpreading(t *testing.T) {
	m, sibling, _ := withOrphan(t)
	before := m.maySpread()
	m.readExtensions(sibling) // of a packet without any
	if !before || m.maySpread() {
		t.Errorf("spreading before: %t, after: %t", before, m.maySpread())
	}
}

// Otherwise a master that has yielded would get its slots back within seconds.
func TestNoMasterIsSpreadToAFailedDisk(t *testing.T) {
	for _, reason := range []serving.Reason{serving.OK, serving.DiskStalled, serving.DiskFailing} {
		m, _ := replicaOfTwoShards(t)
		m.Tick(100, ServerView{Offset: 70, Linked: true, Serving: serving.State{Reason: reason}})
		if ineligible := m.Layout().ByID(m.self.idText()).Ineligible; ineligible != reason.IsDisk() {
			t.Errorf("%s: ineligible: %t", reason, ineligible)
		}
	}
}

func TestOnlyAFailureIsARelapse(t *testing.T) {
	for name, test := range map[string]struct {
		pausedAt int64
		master   serving.Reason
		delay    int64
	}{
		"crash":        {-1, serving.OK, 300_000},
		"stalled disk": {70, serving.DiskStalled, 300_000},
		"reboot":       {70, serving.OK, 5000},
	} {
		m, _ := replicaOfTwoShards(t)
		m.settings.SpreadDelay, m.settings.SpreadFirst = 300_000, 5000
		m.learnPlacement(m.self.master, bus.Placement{State: bus.Placed | bus.Attempting})
		m.manual.offset, m.self.master.condition = test.pausedAt, test.master
		m.takeOver()
		m.announcePlacement()
		if m.spreadDelay() != test.delay {
			t.Errorf("%s: the delay is %d ms", name, m.spreadDelay())
		}
	}
}

// The replica on host A shares the master's host, and B has a master already.
func TestStoppingMasterChoosesByPlacement(t *testing.T) {
	const end = 10 * successorLagBytesMax
	for lagOfC, want := range map[int64]string{100: "C", 2 * successorLagBytesMax: "B"} {
		m, _ := impairedMaster(t, serving.OK)
		m.remove(m.self.replicas[0])
		m.server.Offset, m.self.placement.Host, m.slots.owner[10000].placement.Host = end, "A", "B"
		m.hear(m.slots.owner[10000])
		for host, lag := range map[string]int64{"A": 0, "B": 10, "C": lagOfC} {
			r := m.newNode(m.newID(), bus.Replica)
			m.join(r, m.self)
			r.placement, m.packet.Offset = bus.Placement{State: bus.Placed, Host: host}, end-lag
			m.hear(r)
		}
		if all := m.Successors(); len(all) != 3 || all[0].placement.Host != want {
			t.Errorf("C lags by %d bytes: the first of %d successors is on %s", lagOfC, len(all), all[0].placement.Host)
		}
	}
}

// The master is on host A. The replica with enough memory lags, so it is never the best placed one.
func TestStoppingMasterPrefersCapacity(t *testing.T) {
	for _, c := range []struct {
		small, large string
		state        bus.PlacementState
		preferred    bool
	}{{"B", "C", 0, true}, {"A", "A", 0, true}, {"B", "A", 0, false}, {"B", "C", bus.Unsynced, false}} {
		m, _ := impairedMaster(t, serving.OK)
		m.remove(m.self.replicas[0])
		m.server.Offset, m.self.placement.Host = 10*successorLagBytesMax, "A"
		add := func(host string, state bus.PlacementState, offset int64) *Node {
			r := m.newNode(m.newID(), bus.Replica)
			m.join(r, m.self)
			r.placement, m.packet.Offset = bus.Placement{State: bus.Placed | state, Host: host}, offset
			m.hear(r)
			return r
		}
		add(c.small, bus.TooSmall, m.server.Offset)
		large := add(c.large, c.state, 1)
		if all := m.Successors(); len(all) != 2 || (all[0] == large) != c.preferred {
			t.Errorf("%+v: the first of %d successors has %+v", c, len(all), all[0].placement)
		}
	}
}
