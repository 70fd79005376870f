package cluster

import (
	"testing"

	"kvorum/base/serving"
	"kvorum/rules/cluster/bus"
)

// A master has stood still until its lease was over, and then hears that another node has its slots. Commands get the new View only when
// the running ones have ended, and a lease at once. With the old View and a new lease they would acknowledge writes that are lost.
func TestReplacedMasterGetsNoNewLease(t *testing.T) {
	m, successor := impairedMaster(t, serving.OK)
	slots := *m.self.slots
	const now = 60_000
	m.Tick(200, ServerView{})
	m.Take()
	if m.lease.reported <= 200 || m.lease.reported >= now {
		t.Fatalf("the master has a lease until %d", m.lease.reported)
	}

	h := bus.Header{Type: bus.Ping, Sender: successor.ID, Flags: bus.Master, Epoch: 7, ConfigEpoch: 7, Slots: &slots}
	m.Step(now, ServerView{}, Accepted{Link: Inbound})
	m.Step(now, ServerView{}, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &h))})
	if m.HasSlots() {
		t.Fatal("the master has kept its slots")
	}
	for ms := int64(0); ms < 1000; ms += tickMs {
		m.Tick(now+ms, ServerView{})
		for _, out := range m.Take() {
			if lease, ok := out.Do.(Lease); ok && lease.Until > now {
				t.Fatalf("after %d ms the node has a lease until %d", ms, lease.Until)
			}
		}
	}
}
