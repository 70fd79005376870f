package cluster

import (
	"testing"

	"kvorum/rules/cluster/bus"
)

func TestCrowdedClusterSpreadsOnlyPardonsOfBannedNodes(t *testing.T) {
	const banMs = 60_000
	m := New(Settings{Timeout: 1000, BanMs: banMs}, 1)
	m.now = 10_000
	for range crowdedFrom {
		m.newNode(m.newID(), bus.Master)
	}
	bannedHere, bannedThere := m.list[1].ID, m.list[2].ID
	m.bans.add(bannedHere, ban{1, 1 + banMs})
	for _, n := range m.list[1:] {
		m.bans.pardon(n.ID, pardon{at: m.now, wanted: true}, m.now, banMs)
	}
	m.packet.Forgotten = []bus.Forgotten{{ID: bannedThere, Sec: 55}}
	m.readBans(m.list[3])

	var e bus.Extension
	m.addBans(&e, &Node{pardons: true})
	announced := map[bus.ID]bool{}
	for _, p := range e.Pardoned {
		announced[p.ID] = true
	}
	if len(announced) != 2 || !announced[bannedHere] || !announced[bannedThere] {
		t.Errorf("told: %v", announced)
	}
}

// Each packet looks at all bans, and nobody asks again about a node that is gone for good.
func TestEndedBansAreForgotten(t *testing.T) {
	const banMs = 60_000
	m := New(Settings{Timeout: 1000, BanMs: banMs}, 1)
	for range 10 {
		m.now += banMs
		m.bans.add(m.newID(), ban{m.now, m.now + banMs})
		var e bus.Extension
		m.addBans(&e, &Node{})
		if len(e.Forgotten) != 1 || len(m.bans.banned) != 1 {
			t.Fatalf("%d bans are told, and %d are kept", len(e.Forgotten), len(m.bans.banned))
		}
	}
}
