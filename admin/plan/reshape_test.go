package plan

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/seed"
	"kvorum/rules/placement"
)

// A shard is written as its hosts, the master first, and with "-" if it has no slots. The host x leaves.
func TestReshapeNeedsFewResyncsAndKeepsAllCopies(t *testing.T) {
	for _, c := range []struct {
		name, before            string
		shards, copies, resyncs int
	}{
		{"nothing to do", "ab bc ca", 3, 2, 0},
		{"a dead host is replaced", "bc cb bc -d -d -d", 3, 3, 3},
		{"a running host is replaced", "xb bc cx -d -d", 3, 2, 2},
		{"third nodes", "ab bc ca -a -b -c", 3, 3, 3},
		{"a host is added", "abc bca cab -d -d -d", 4, 3, 4},
		{"a host is removed", "abc bcx cxa xab", 3, 3, 2},
		{"its shard has no slots", "ab bc cx -xa", 3, 2, 1},
		{"the free node is on the wrong host", "ab ba cx xc", 3, 2, 2},
		{"a host's nodes are in one shard", "dddbc bc cb", 3, 3, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := Reshape{Slots: map[string]int{}, Leaving: []string{"x"}, Shards: c.shards, Copies: c.copies}
			for i, shard := range strings.Fields(c.before) {
				hosts, empty := strings.CutPrefix(shard, "-")
				master := ""
				for j, host := range hosts {
					id := fmt.Sprint(i, ".", j)
					r.Nodes = append(r.Nodes, placement.Node{ID: id, Name: id, MasterID: master, Host: string(host)})
					master = fmt.Sprint(i, ".0")
				}
				if !empty {
					r.Slots[master] = 100
				}
			}
			if resyncs := carryOut(t, &r); resyncs != c.resyncs || len(r.Nodes) != c.shards*c.copies {
				t.Errorf("%d resyncs lead to %v", resyncs, r.Nodes)
			}
			for _, n := range r.Nodes {
				if n.Host == "x" || len(r.members(shardOf(n)).Domains(placement.Host)) != c.copies {
					t.Fatalf("the shard of %s is %v", n.ID, r.members(shardOf(n)))
				}
			}
		})
	}
}

func TestReshapeDrainsNoShardThatIsToStay(t *testing.T) {
	a, b, c := placement.Node{ID: "a", Host: "a"}, placement.Node{ID: "b", Host: "b"}, placement.Node{ID: "c", Host: "c"}
	replicas := placement.Cluster{{ID: "d", Host: "b", MasterID: "a"}, {ID: "e", Host: "c", MasterID: "b"}, {ID: "f", Host: "a", MasterID: "c"}}
	for name, nodes := range map[string]placement.Cluster{
		"a master is seen twice": append(placement.Cluster{a, b, c, c}, replicas...),
		"a replica is missing":   append(placement.Cluster{a, b, c}, replicas[1:]...),
	} {
		if step, _ := (Reshape{Nodes: nodes, Slots: map[string]int{"a": 1, "b": 1, "c": 1}, Shards: 3, Copies: 2}).Next(); !step.Done() {
			t.Errorf("%s: %+v", name, step)
		}
	}
}

// Pods have random roles on one to four machines, and those with the highest numbers leave.
func TestExactReshapeReachesAnySize(t *testing.T) {
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	for range 200 {
		r := Reshape{Exact: true, Slots: map[string]int{}, Shards: 3 + random.IntN(3), Copies: 1 + random.IntN(3)}
		size, machines := r.Shards*r.Copies+random.IntN(r.Copies), 1+random.IntN(4)
		var masters []string
		for i, number := range random.Perm(size + random.IntN(6)) {
			n := placement.Node{ID: fmt.Sprint(number), Name: fmt.Sprint(number), Host: fmt.Sprint("machine", random.IntN(machines))}
			switch role := random.IntN(5); {
			case i < 3 || role == 0:
				r.Slots[n.ID] = 100 + random.IntN(2)
				fallthrough
			case role == 1:
				masters = append(masters, n.ID)
			default:
				n.MasterID = masters[random.IntN(len(masters))]
			}
			if number >= size {
				r.Leaving = append(r.Leaving, n.ID)
			}
			r.Nodes = append(r.Nodes, n)
		}
		before := fmt.Sprint(r)
		if err := carryOutExact(&r); err != nil || len(r.Nodes) != size || len(r.Slots) != r.Shards {
			t.Fatalf("%s\nleads to %v: %v", before, r, err)
		}
		for _, n := range r.Nodes {
			if slices.Contains(r.Leaving, n.ID) || r.Slots[shardOf(n)] == 0 || len(r.members(shardOf(n))) < r.Copies {
				t.Fatalf("%s\nleaves %s in %v", before, n.ID, r.members(shardOf(n)))
			}
		}
	}
}

func carryOutExact(r *Reshape) error {
	isNeeded := func(id string) bool {
		shard := shardOf(*r.Nodes.ByID(id))
		return r.Slots[shard] > 0 && (shard == id || len(r.members(shard)) <= r.Copies)
	}
	repoint := func(from, to string) {
		for _, n := range r.members(from) {
			r.Nodes.ByID(n.ID).MasterID = to
		}
	}
	for range 100 {
		switch step, err := r.Next(); {
		case err != nil || step.Done():
			return err
		case step.Move != nil && isNeeded(step.Move.Replica), step.Delete != "" && isNeeded(step.Delete):
			return fmt.Errorf("%+v %+v takes a copy that is needed", step, step.Move)
		case step.Drain != nil:
			delete(r.Slots, step.Drain[0])
		case step.Reset != "":
			r.Nodes.ByID(step.Reset).MasterID = ""
		case step.Share != nil:
			for _, id := range step.Share {
				if r.Slots[id] == 0 && len(r.members(id)) < r.Copies {
					return fmt.Errorf("%s gets slots before its replicas", id)
				}
				r.Slots[id] = 100
			}
		case step.Move != nil:
			r.Nodes.ByID(step.Move.Replica).MasterID = step.Move.To
			repoint(step.Move.Replica, step.Move.To)
		case step.Delete != "":
			r.Nodes = slices.DeleteFunc(r.Nodes, func(n placement.Node) bool { return n.ID == step.Delete })
		default:
			successor := slices.DeleteFunc(r.members(step.Vacate), func(n placement.Node) bool { return slices.Contains(r.Leaving, n.ID) })[0].ID
			repoint(step.Vacate, successor)
			r.Nodes.ByID(successor).MasterID, r.Slots[successor] = "", 100
			delete(r.Slots, step.Vacate)
		}
	}
	return errors.New("the steps do not end")
}

func carryOut(t *testing.T, r *Reshape) (resyncs int) {
	mustBeSpare := func(id string) {
		if shard := shardOf(*r.Nodes.ByID(id)); r.Slots[shard] > 0 && (shard == id || len(r.members(shard)) <= r.Copies) {
			t.Fatalf("%s leaves %v", id, r.members(shard))
		}
	}
	for range 100 {
		step, err := r.Next()
		switch {
		case err != nil:
			t.Fatal(err)
		case step.Done():
			return resyncs
		case step.Drain != nil:
			delete(r.Slots, step.Drain[0])
		case step.Move != nil:
			n := r.Nodes.ByID(step.Move.Replica)
			mustBeSpare(n.ID)
			if slices.Contains(r.members(step.Move.To).Domains(placement.Host), n.Host) {
				t.Fatalf("%s joins a shard on its own host", n.ID)
			}
			n.MasterID = step.Move.To
			resyncs++
		case step.Delete != "":
			mustBeSpare(step.Delete)
			r.Nodes = slices.DeleteFunc(r.Nodes, func(n placement.Node) bool { return n.ID == step.Delete })
		default:
			for i, n := range r.Nodes {
				if master := r.Nodes.ByID(shardOf(n)); master.Host == step.Vacate {
					r.Nodes[i].Host, master.Host = master.Host, n.Host
				}
			}
		}
	}
	t.Fatal("the steps do not end")
	return resyncs
}
