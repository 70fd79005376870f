package cluster

import (
	"testing"

	"kvorum/base/serving"
	"kvorum/rules/cluster/bus"
)

func TestWhichRestartingMasterIsSuspected(t *testing.T) {
	const crashAt, timeout = 1000, 5000
	for name, test := range map[string]struct {
		from, to, servesAt int64 // it answers between the first two times after its crash, and waives except at the third
		slow, noSuccessor  bool
		suspected          bool
	}{
		"crash loop":            {from: 100, to: timeout + 500, suspected: true},
		"within the timeout":    {from: 100, to: timeout - 100},
		"one long load":         {from: timeout - 100, to: timeout - 100 + propagationDelay},
		"serves in between":     {from: 100, to: timeout + 500, servesAt: 3000},
		"serves in the end":     {from: 100, to: timeout + 500, servesAt: timeout + 500},
		"without fast failover": {from: 100, to: timeout + 500, slow: true},
		"nobody to promote":     {from: 100, to: timeout + 500, noSuccessor: true},
	} {
		m, replica := impairedMaster(t, serving.OK)
		m.settings.FastFailover = !test.slow
		master := m.slots.owner[10000]
		if !test.noSuccessor {
			m.join(replica, master)
		}
		for _, n := range m.list {
			n.pingSent = 0
		}
		master.pingSent = crashAt
		for at := test.from; at <= test.to; at += tickMs {
			m.now = crashAt + at
			m.watchNodes()
			m.packet.Fast, m.packet.Timeout, m.packet.Waives = true, timeout, at != test.servesAt
			m.hear(master)
			m.answered(master)
		}
		if master.is(bus.MaybeDown) != test.suspected {
			t.Errorf("%s: suspected is %t", name, !test.suspected)
		}
	}
}
