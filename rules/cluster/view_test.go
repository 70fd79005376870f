package cluster

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/seed"
	"kvorum/rules/cluster/bus"
)

// A master that ends offers its place to every replica that may work, the best one first.
func TestSuccessorsAreInOrder(t *testing.T) {
	m := New(Settings{Timeout: 1000}, 1)
	master := strings.Repeat("0", 40)
	lines := master + " 127.0.0.1:1@11 myself,master - 0 0 1 connected 0-16383\n"
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		lines += strings.Repeat(id, 40) + " 127.0.0.1:2@12 slave " + master + " 0 0 1 connected\n"
	}
	if err := m.Load([]byte(lines + "vars currentEpoch 1 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	for _, n := range m.self.replicas {
		switch n.ID.String()[0] {
		case 'a':
			n.Offset, n.Flags = 9, n.Flags|bus.NoFailover
		case 'b':
			n.Offset = 0 // new, and the master has not heard yet that it has data
		case 'c':
			n.Offset, n.Flags = 9, n.Flags|bus.Down
		case 'd':
			n.Offset, n.Flags = 9, n.Flags|bus.MaybeDown
		case 'e':
			n.Offset = 5
		}
	}
	var order []string
	for _, n := range m.Successors() {
		order = append(order, n.ID.String()[:1])
	}
	if want := []string{"e", "b", "d", "a"}; !slices.Equal(order, want) {
		t.Errorf("%q, wanted %q", order, want)
	}
}

// A link keeps the time at which it was made, however the two clocks of the server differ when somebody asks.
func TestConnectionsKeepTheirTimes(t *testing.T) {
	m := New(Settings{Timeout: 1000}, 1)
	now := int64(100)
	m.Change(now, ServerView{UnixMs: 5000}, func() {
		if err := m.Meet("127.0.0.1", 1, 2); err != nil {
			t.Fatal(err)
		}
	})
	m.Tick(now, ServerView{UnixMs: 5000})
	m.Step(now, ServerView{UnixMs: 5000}, LinkUp{Link: take(m).dials[0].Link})
	for _, at := range []int64{6000, 6001, 7500} {
		if c := m.Connections(now+1000, ServerView{UnixMs: at}); len(c) != 1 || c[0].SinceMs != 5000 {
			t.Errorf("%+v", c)
		}
	}
}

// Views share what stays as it was. Each one has the owners and the addresses of its time, also after later changes.
func TestViewsKeepTheirSlots(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 0))
	m := New(Settings{Timeout: 1000}, 1)
	nodes := []*Node{m.self, nil}
	for range 3 {
		nodes = append(nodes, m.newNode(m.newID(), bus.Master))
	}
	replica := m.newNode(m.newID(), bus.Replica)
	m.join(replica, nodes[2])
	type claim struct {
		ip       string
		replicas int
	}
	var views []*View
	var truths [][slot.Count]claim
	for step := range 200 {
		switch n := nodes[r.IntN(len(nodes))]; r.IntN(10) {
		case 0:
			first := r.IntN(slot.Count)
			for s := first; s < min(first+r.IntN(3000), slot.Count); s++ {
				m.assign(s, n)
			}
		case 1:
			if n != nil {
				n.IP = strconv.Itoa(step)
			}
		case 2:
			replica.Offset = int64(r.IntN(2))
		default:
			m.assign(r.IntN(slot.Count), n)
		}
		var truth [slot.Count]claim
		for s, n := range m.slots.owner {
			if n == nodes[2] {
				truth[s].replicas = int(replica.Offset)
			}
			if n != nil {
				truth[s].ip = "of " + n.IP
			}
		}
		views, truths = append(views, m.View()), append(truths, truth)
	}
	for i, v := range views {
		var have [slot.Count]claim
		for _, part := range v.Served() {
			for s := part.First; s <= part.Last; s++ {
				have[s] = claim{"of " + part.Master.IP, len(part.Replicas)}
			}
		}
		if have != truths[i] {
			t.Fatalf("seed %d: view %d has other slots than the node had", seed, i)
		}
		for range 100 {
			s := r.IntN(slot.Count)
			if owner := v.Owner(s); owner == nil && have[s].ip != "" || owner != nil && have[s].ip != "of "+owner.IP {
				t.Fatalf("seed %d: view %d has %+v as the owner of slot %d, which %+v serves", seed, i, owner, s, have[s])
			}
		}
	}
}
