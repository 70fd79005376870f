package plan

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// cluster returns masters that serve the given numbers of slots, one after the other.
func cluster(counts ...int) []*nodetable.Node {
	var list []*nodetable.Node
	first := 0
	for i, count := range counts {
		n := &nodetable.Node{ID: fmt.Sprint("n", i)}
		for range count {
			n.Slots.Add(first)
			first++
		}
		list = append(list, n)
	}
	return list
}

// Every node of a new cluster has a place, every slot one master, and replicas are on other hosts than their
// masters wherever this is possible.
func TestNewClustersAreComplete(t *testing.T) {
	for _, c := range []struct {
		hosts    string
		replicas int
		crowded  bool
	}{{"a b c", 0, false}, {"a a a a a a", 1, true}, {"a a b b c c", 1, false}, {"a b c a b c a b c a", 2, false}, {"a a a b b b c", 1, false}, {"a a a a b b", 1, true}} {
		hosts := strings.Fields(c.hosts)
		l := New(emptyNodes(hosts), c.replicas)
		seen, next := map[int]bool{}, 0
		for _, m := range l.Masters {
			if m.First != next {
				t.Errorf("%s: slots from %d on, not %d", c.hosts, m.First, next)
			}
			next = m.Last + 1
			seen[m.Node] = true
		}
		for _, f := range l.Follow {
			seen[f.Replica] = true
		}
		if next != slot.Count || len(seen) != len(hosts) || len(l.Masters)+len(l.Follow) != len(hosts) {
			t.Errorf("%s: %+v", c.hosts, l)
		}
		if score := l.Spread(); SharesMaster(score) != c.crowded || score != l.Crowding() {
			t.Errorf("%s: score %d: %+v", c.hosts, score, l)
		}
	}
}

func TestTakenSlotsAreDividedAmongSources(t *testing.T) {
	nodes := cluster(5461, 5462, 5461)
	counts := map[string]int{}
	for _, m := range Take(nodes, &nodetable.Node{ID: "new"}, 4096) {
		if !m.From.Slots.Has(m.Slot) {
			t.Fatalf("slot %d does not belong to %s", m.Slot, m.From.ID)
		}
		counts[m.From.ID]++
	}
	if counts["n0"] != 1365 || counts["n1"] != 1366 || counts["n2"] != 1365 { // what redis-cli 7.0.15 moves
		t.Errorf("%v", counts)
	}
	if moves := Take(cluster(0, 0), nodes[0], 5); moves != nil {
		t.Errorf("masters without slots give %v", moves)
	}
}

func TestBalanceMovesWhatIsTooMuch(t *testing.T) {
	nodes := cluster(8000, 8384, 0)
	list := []*Weighted{{Node: nodes[0], Weight: 1}, {Node: nodes[1], Weight: 1}, {Node: nodes[2], Weight: 2}}
	if !Balance(list, 2) {
		t.Fatal("no need to balance")
	}
	moved := 0
	for _, m := range Transfers(list) {
		if m.To != nodes[2] {
			t.Errorf("%s gets slots", m.To.ID)
		}
		moved += m.Slots
	}
	if moved != 8192 {
		t.Errorf("%d slots move", moved)
	}
	even := cluster(5461, 5462, 5461)
	if Balance([]*Weighted{{Node: even[0], Weight: 1}, {Node: even[1], Weight: 1}, {Node: even[2], Weight: 1}}, 2) {
		t.Error("an even cluster is balanced again")
	}
}

func TestRoundingGivesNoSlotToTheWeightZero(t *testing.T) {
	nodes := cluster(0, 8192, 8192, 0)
	list := []*Weighted{{Node: nodes[0]}, {Node: nodes[1], Weight: 1}, {Node: nodes[2], Weight: 1}, {Node: nodes[3], Weight: 1}}
	Balance(list, 2)
	for _, m := range Transfers(list) {
		if m.To != nodes[3] {
			t.Errorf("%s gets %d slots", m.To.ID, m.Slots)
		}
	}
}

func TestDrainedSlotsFillTheOthersEvenly(t *testing.T) {
	nodes := cluster(4000, 6000, 6384)
	got := map[string]int{}
	for _, m := range Drain(nodes[0], nodes[1:]) {
		got[m.To.ID] = m.To.Slots.Len() + m.Slots
	}
	if got["n1"] != 8192 || got["n2"] != 8192 {
		t.Errorf("%v", got)
	}
}

func TestLoadBecomesEven(t *testing.T) {
	nodes := cluster(5000, 5000, 6384)
	var load [slot.Count]float64
	for i := range 5000 {
		load[i] = 1 + float64(i%7)
	}
	load[16000] = 3
	total := 0.0
	for _, l := range load {
		total += l
	}
	has := map[string]float64{"n0": total - 3, "n2": 3}
	for _, m := range Even(nodes, []float32{1, 1, 1}, &load, 2) {
		has[m.From.ID] -= load[m.Slot]
		has[m.To.ID] += load[m.Slot]
	}
	for id, l := range has {
		if l < total/3*0.98 || l > total/3*1.02 {
			t.Errorf("%s has %.0f of %.0f", id, l, total)
		}
	}
}
