package cluster

import (
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

func TestOnlyAnOrderOfThePresentMasterIsObeyed(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	for _, test := range []struct {
		reported, orderStart int64 // told is -1 if the master has sent no packet
		obeys                bool
	}{{-1, 500, false}, {9000, 500, false}, {604, 500, false}, {500, 500, true}, {0, 500, true}} {
		m := New(Settings{Timeout: 1000, ManualTimeout: 5000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11,,shard-id=" + b + " myself,slave " + b + " 0 0 4 connected\n" +
			b + " 127.0.0.1:2@12,,shard-id=" + b + " master - 0 0 4 connected 0-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		view, master := ServerView{UnixMs: 2_000_000, Offset: test.orderStart, Linked: true}, m.self.master
		m.Step(100, view, Accepted{Link: Inbound})
		report := func(nowMs, offset int64) {
			p := bus.AppendHeader(nil, &bus.Header{Type: bus.Ping, Sender: master.ID, Slots: master.slots, ConfigEpoch: 4, Epoch: 4, Flags: bus.Master, Offset: offset})
			m.Step(nowMs, view, &Received{Link: Inbound, Packet: bus.Finish(p)})
		}
		if test.reported >= 0 {
			report(100, test.reported)
		}
		if err := m.ObeyOrder(a); err != nil || m.manual.isReady() != test.obeys {
			t.Errorf("%+v: %v, a failover has begun: %t", test, err, m.manual.isReady())
		}
		if test.reported >= 0 {
			continue
		}
		for end, obeys := range map[int64]bool{604: true, 90_000: false} { // the link ends
			m.endManual()
			m.Tick(200, view)
			if err := m.ObeyOrder(a); err != nil {
				t.Fatal(err)
			}
			m.Tick(200, ServerView{UnixMs: 2_000_000, Offset: end})
			if m.manual.isReady() != obeys {
				t.Errorf("the link has ended at %d, and a failover has begun: %t", end, m.manual.isReady())
			}
		}
		m.endManual()
		m.Tick(200, view)
		if err := m.ObeyOrder(a); err != nil {
			t.Fatal(err)
		}
		m.Tick(60_000, ServerView{UnixMs: 2_060_000, Offset: 604})
		if m.manual.isReady() {
			t.Error("the link has ended a minute after the order, and a failover has begun")
		}
		m.Tick(60_100, view)
		if err := m.ObeyOrder(a); err != nil {
			t.Fatal(err)
		}
		m.Step(60_200, view, Accepted{Link: Inbound})
		report(60_200, 700)
		m.Tick(60_300, ServerView{UnixMs: 2_060_300, Offset: 700})
		if m.manual.isReady() {
			t.Error("the master has sent a packet after the order, and a failover has begun")
		}
	}
}
