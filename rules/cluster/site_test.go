package cluster

import (
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

var siteMaster, siteStandby = strings.Repeat("a", 40), strings.Repeat("b", 40)

// siteConf is the nodes.conf of a master that knows a standby.
var siteConf = siteMaster + " 127.0.0.1:1@11 myself,master - 0 0 4 connected 0-16383\n" +
	siteStandby + " 127.0.0.1:2@12 slave,nofailover " + siteMaster + " 0 0 4 connected\n" +
	"vars currentEpoch 4 lastVoteEpoch 0 siteNodes " + siteStandby + ":standby:b\n"

// runFrom starts a node without cluster-site, and lets ten node timeouts pass.
func runFrom(t *testing.T, conf string, view ServerView, loaded, hasKeys bool) *Machine {
	t.Helper()
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(conf)); err != nil {
		t.Fatal(err)
	}
	m.Adopt(loaded, func(int) bool { return hasKeys })
	for now := int64(1); now < 10_000; now += tickMs {
		m.Tick(now, view)
	}
	return m
}

// While the master of a group waits, pings to its members give its empty files a position.
func TestSecondRestartDoesNotEndTheWaitForAStandby(t *testing.T) {
	view := ServerView{Group: GroupView{InGroup: true}}
	first := runFrom(t, siteConf, view, false, false)
	if first.View().OK || runFrom(t, string(first.Lines()), view, true, false).View().OK {
		t.Error("the master serves without data")
	}
	if !runFrom(t, string(first.Lines()), view, true, true).View().OK {
		t.Error("the master does not serve data that were restored")
	}
}

func TestGenerationsCountOnlyWithSites(t *testing.T) {
	plain, _, _ := strings.Cut(siteConf, " siteNodes")
	for conf, fenced := range map[string]bool{siteConf: true, plain: false} {
		m := runFrom(t, conf, ServerView{}, true, true)
		newer := bus.Header{Type: bus.Ping, Sender: bus.ID([]byte(siteStandby)), Epoch: 1 << generationShift, Flags: bus.Master, Slots: &noSlots}
		m.Step(10_000, ServerView{}, Accepted{Link: Inbound})
		m.Step(10_000, ServerView{}, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &newer))})

		m = runFrom(t, string(m.Lines()), ServerView{}, true, true)
		if v := m.View(); v.Fenced != fenced || v.OK == fenced || (m.generation() == 0) != fenced {
			t.Errorf("fenced %t, serving %t, generation %d after:\n%s", v.Fenced, v.OK, m.generation(), conf)
		}
	}
}
