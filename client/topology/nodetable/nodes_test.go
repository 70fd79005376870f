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
