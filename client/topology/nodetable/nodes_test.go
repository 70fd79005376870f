//kvorum:also race

package nodetable

import (
	"slices"
	"testing"
)

func TestNodesAreReadFromAllVersions(t *testing.T) {
	nodes, err := Parse(`aa 10.0.0.1:7000@17000,host-a,shard-id=x myself,master - 0 0 3 connected 0-10 12 [5->-bb] [77-<-cc]
bb 10.0.0.2:7001 slave,fail aa 1 2 3 disconnected
cc ::1:7002@7003 master,noaddr - 0 0 0 connected
`)
	if err != nil {
		t.Fatal(err)
	}
	a, b, c := &nodes[0], &nodes[1], &nodes[2]
	if a.Hostname != "host-a" || a.BusPort != 17000 || !a.Is("myself") || a.IsReplica() || SlotText(&a.Slots) != "[0-10],[12]" ||
		!slices.Equal(a.Migrating, []OpenSlot{{5, "bb"}}) || !slices.Equal(a.Importing, []OpenSlot{{77, "cc"}}) {
		t.Errorf("%+v", a)
	}
	if !b.IsReplica() || b.MasterID != "aa" || b.Connected || b.Address() != "10.0.0.2:7001" || c.Host != "::1" || c.Port != 7002 {
		t.Errorf("%+v %+v", b, c)
	}
	for _, wrong := range []string{"aa 1.1.1.1:1 master -", "aa 1.1.1.1 master - 0 0 1 connected", "aa 1.1.1.1:1 master - 0 0 x connected",
		"aa 1.1.1.1:1 master - 0 0 1 connected 5-99999", "aa 1.1.1.1:1 master - 0 0 1 connected [x->-y]"} {
		if _, err := Parse(wrong); err == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

// Each case lacks the next sign of convergence, which an earlier sign must not be taken for.
func TestNodesAgreeOnlyWhenAllHaveHeardEverything(t *testing.T) {
	const (
		master  = "a h:1 myself,master - 0 0 1 connected 0-16383\n"
		replica = "b h:2 myself,slave a 0 0 1 connected\n"
		hasA    = "a h:1 master - 0 0 1 connected 0-16383\n"
		hasB    = "b h:2 slave a 0 0 1 connected\n"
	)
	for _, c := range []struct {
		name, ofA, ofB           string
		acquainted, slots, agree bool
	}{
		{"handshake", master + "b h:2 handshake - 0 0 0 connected\n", replica + hasA, false, true, false},
		{"old slots", master + hasB, replica + "a h:1 master - 0 0 1 connected 0-5\n", true, false, false},
		{"old role", master + "b h:2 master - 0 0 0 connected\n", replica + hasA, true, true, false},
		{"no answer", master + hasB, "", false, false, false},
		{"converged", master + hasB, replica + hasA, true, true, true},
	} {
		a, errA := Parse(c.ofA)
		b, errB := Parse(c.ofB)
		if errA != nil || errB != nil {
			t.Fatal(errA, errB)
		}
		tables := []Table{a, b}
		if Acquainted(tables) == nil != c.acquainted || AgreeOnSlots(tables) == nil != c.slots || Agree(tables) == nil != c.agree {
			t.Errorf("%s: %v; %v; %v", c.name, Acquainted(tables), AgreeOnSlots(tables), Agree(tables))
		}
	}
}

func TestEpochsHaveConvergedOnlyWhenKnownAndDistinct(t *testing.T) {
	const ofA = "a h:1 myself,master - 0 0 5 connected 0-16383\nb h:2 master - 0 0 4 connected\n"
	for _, c := range []struct {
		name, ofB string
		agree     bool
	}{
		{"old epoch", "b h:2 myself,slave a 0 0 2 connected\na h:1 master - 0 0 2 connected 0-16383\n", false},
		{"collision", "b h:2 myself,master - 0 0 5 connected\na h:1 master - 0 0 5 connected 0-16383\n", false},
		{"replica", "b h:2 myself,slave a 0 0 5 connected\na h:1 master - 0 0 5 connected 0-16383\n", true},
		{"master without slots", "b h:2 myself,master - 0 0 6 connected\na h:1 master - 0 0 5 connected 0-16383\n", true},
	} {
		a, errA := Parse(ofA)
		b, errB := Parse(c.ofB)
		if errA != nil || errB != nil {
			t.Fatal(errA, errB)
		}
		if err := AgreeOnEpochs([]Table{a, b}); err == nil != c.agree {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
