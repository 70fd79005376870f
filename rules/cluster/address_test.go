package cluster

import (
	"bytes"
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

// A master fails, and another node of the cluster gets its IP address, as among pods. The failed master counts as down all the
// same, and the others are told, so that a replica can take its place.
func TestFailedMasterWhoseAddressBelongsToAnotherNode(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 10.0.0.1:1@11 myself,master - 0 0 1 connected 0-99\n" + b + " 10.0.0.2:1@11 master - 0 0 2 connected 100-199\n" +
		c + " 10.0.0.3:1@11 master - 0 0 3 connected 200-16383\nvars currentEpoch 3 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	third := m.Find([]byte(c))
	accused := false
	for now := int64(100); now < 5000; now += 100 {
		m.Tick(now, ServerView{UnixMs: now})
		for more := true; more; {
			out := take(m)
			more = len(out.dials)+len(out.sends) > 0
			for _, d := range out.dials {
				m.Step(now, ServerView{UnixMs: now}, LinkUp{Link: d.Link, Local: "10.0.0.1", Remote: d.IP})
			}
			for _, s := range out.sends {
				var p bus.Packet
				if ok, err := p.Parse(s.Packet); !ok || err != nil {
					t.Fatal(ok, err)
				}
				for _, g := range p.Gossip {
					accused = accused || g.ID.String() == b && g.Flags&(bus.MaybeDown|bus.Down) != 0
				}
				if p.Type == bus.Ping { // the third node answers at its own address and at that of the second one
					pong := bus.Finish(bus.AppendHeader(nil, &bus.Header{Type: bus.Pong, Epoch: 3, ConfigEpoch: 3, Sender: third.ID, Slots: third.slots, Port: 1, BusPort: 11, Flags: bus.Master}))
					m.Step(now, ServerView{UnixMs: now}, &Received{Link: s.Link, Packet: pong})
				}
			}
		}
	}
	if gone := m.Find([]byte(b)); gone.heardAt != 0 || gone.ConfigEpoch != 2 || gone.confirmed != 0 {
		t.Errorf("what the other node says counts for the failed one: %+v", gone)
	}
	if !m.Find([]byte(b)).is(bus.MaybeDown|bus.Down) || !accused || third.is(bus.MaybeDown|bus.Down) {
		t.Errorf("others are told: %t\n%s", accused, m.NodeLines(5000, ServerView{UnixMs: 5000}, Viewer{}))
	}
}

// A pod has lost its volume, and the node that replaces it has its address. So this node calls itself when it calls the lost one.
func TestNodeThatCallsItselfKeepsItsHostName(t *testing.T) {
	a, lost := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000, Port: 1, BusPort: 11, Hostname: "pod"}, 1)
	if err := m.Load([]byte(a + " 10.0.0.1:1@11,pod myself,master - 0 0 1 connected\n" + lost + " 10.0.0.1:1@11 master - 0 0 2 connected 0-16383\n" +
		"vars currentEpoch 2 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	const now, inbound = 100, 1 << 30
	view := ServerView{UnixMs: now}
	m.Tick(now, view)
	m.Step(now, view, LinkUp{Link: take(m).dials[0].Link, Local: "10.0.0.1", Remote: "10.0.0.1"})
	ping := bytes.Clone(take(m).sends[0].Packet)
	m.Step(now, view, Accepted{Link: inbound, Local: "10.0.0.1", Remote: "10.0.0.1"})
	m.Step(now, view, &Received{Link: inbound, Packet: ping})
	if m.self.Hostname != "pod" {
		t.Errorf("the node has lost its host name:\n%s", m.NodeLines(now, view, Viewer{}))
	}
}

// Two nodes of a host restart, and the host's name is a loopback address there. They must not meet at it.
func TestOwnHostNameAsLoopbackAddressIsNotUsed(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	m := New(Settings{Timeout: 1000, Port: 1, BusPort: 11, Hostname: "here"}, 1)
	if err := m.Load([]byte(a + " 10.0.0.1:1@11,here myself,master - 0 0 1 connected\n" + b + " 10.0.0.1:2@12,here master - 0 0 2 connected\n" +
		c + " 10.0.0.2:1@11,there master - 0 0 3 connected 0-16383\nvars currentEpoch 3 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	for now := int64(100); now < 5000; now += 100 {
		m.Tick(now, ServerView{UnixMs: now})
		for _, d := range take(m).dials {
			if d.IP != "here" {
				m.Step(now, ServerView{UnixMs: now}, LinkDown{Link: d.Link})
				continue
			}
			m.Step(now, ServerView{UnixMs: now}, LinkUp{Link: d.Link, Local: "127.0.0.1", Remote: "127.0.1.1"})
			if len(take(m).sends) > 0 {
				t.Error("the node uses the connection")
			}
			return
		}
	}
	t.Fatal("the name was not tried")
}
