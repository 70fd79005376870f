package cluster

import (
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

// Before a node lets anybody take writes for longer than ever, the disk knows for how long.
func TestLongestTimeoutIsSavedFirst(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,master - 0 0 3 connected 0-99\n" +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 100-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	m.Step(100, ServerView{}, Accepted{Link: Inbound})
	sender := m.Find([]byte(b))
	for i, want := range []struct {
		timeout int64
		saved   bool
	}{{1000, false}, {60_000, true}, {60_000, false}, {2000, false}} {
		p := bus.AppendHeader(nil, &bus.Header{Type: bus.Ping, Sender: sender.ID, Slots: sender.slots, ConfigEpoch: 4, Epoch: 4, Flags: bus.Master, Timeout: want.timeout})
		m.Take()
		m.Step(100, ServerView{}, &Received{Link: Inbound, Packet: bus.Finish(p)})
		answers, waits := 0, false
		for _, out := range m.Take() {
			waits = waits || out.Seals
			if _, ok := out.Do.(Send); ok {
				answers++
			}
		}
		if waits != want.saved || answers != 1 {
			t.Errorf("packet %d: %d answers, which wait for the disk: %t", i, answers, waits)
		}
	}
	if lines := string(m.Lines()); !strings.Contains(lines, " nodeTimeout 1000 longestNodeTimeout 60000") {
		t.Errorf("%s", lines)
	}
}
