package cluster

import (
	"strings"
	"testing"

	"kvorum/base/slot"
)

// Each of these would give slots to a node without their keys, or drop a copy of them. The texts of SETSLOT, FORGET and REPLICATE are Redis's.
func TestRefusedCommandsChangeNeitherSlotsNorRoles(t *testing.T) {
	id := func(letter string) []byte { return []byte(strings.Repeat(letter, 40)) }
	master, replica, other, otherReplica := id("a"), id("b"), id("c"), id("d")
	conf := string(master) + " 127.0.0.1:1@11 master - 0 0 3 connected 0-99\n" +
		string(replica) + " 127.0.0.1:2@12 slave " + string(master) + " 0 0 3 connected\n" +
		string(other) + " 127.0.0.1:3@13 master - 0 0 4 connected 100-199\n" +
		string(otherReplica) + " 127.0.0.1:4@14 slave " + string(other) + " 0 0 4 connected\nvars currentEpoch 4 lastVoteEpoch 0\n"
	only := func(s int) (set *slot.Set) {
		set = new(slot.Set)
		set.Add(s)
		return set
	}
	takes := func(s int) func(*Machine) error {
		return func(m *Machine) error {
			_, err := m.TakeSlots(only(s), other, 4)
			return err
		}
	}

	const onMaster, onReplica = "@11 ", "@12 "
	for i, test := range []struct {
		at      string
		view    ServerView
		command func(m *Machine) error
		want    string
	}{
		{onMaster, ServerView{}, func(m *Machine) error { return m.Migrate(100, other) }, "I'm not the owner of hash slot 100"},
		{onMaster, ServerView{}, func(m *Machine) error { return m.Migrate(7, otherReplica) }, "Target node is not a master"},
		{onMaster, ServerView{}, func(m *Machine) error { return m.Import(7, other) }, "I'm already the owner of hash slot 7"},
		{onMaster, ServerView{}, func(m *Machine) error { return m.Import(100, otherReplica) }, "Target node is not a master"},
		{onMaster, ServerView{}, func(m *Machine) error { return m.Give(7, otherReplica, false) }, "Target node is not a master"},
		{onMaster, ServerView{}, func(m *Machine) error { return m.Cede(only(7), otherReplica, 5) }, "takes no slots"},
		{onMaster, ServerView{}, takes(200), ErrNotOwned.Error()},
		{onReplica, ServerView{}, takes(100), "can only be used on primary nodes"},
		{onReplica, ServerView{}, func(m *Machine) error { return m.Import(100, other) }, "Please use SETSLOT only with masters."},
		{onReplica, ServerView{}, func(m *Machine) error { return m.Give(7, other, false) }, "Please use SETSLOT only with masters."},
		{onReplica, ServerView{}, func(m *Machine) error { return m.Forget(master) }, "Can't forget my master!"},
		{onReplica, ServerView{}, func(m *Machine) error { return m.Replicate(otherReplica, true) }, "I can only replicate a master, not a replica."},
		{onReplica, ServerView{Group: GroupView{InGroup: true}}, (*Machine).Detach, "min-sync-replicas"},
		{onReplica, ServerView{Diverged: true}, func(m *Machine) error { return m.Failover(false, false) }, "diverged"},
	} {
		m := New(Settings{Timeout: 1000, ManualTimeout: 5000}, 1)
		if err := m.Load([]byte(strings.Replace(conf, test.at, test.at+"myself,", 1))); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, func(int) bool { return true })
		m.Tick(100, test.view)
		for _, d := range take(m).dials {
			m.Step(100, test.view, LinkUp{Link: d.Link, Local: "127.0.0.1", Remote: "127.0.0.1"})
		}
		take(m)

		var err error
		before := string(m.Lines())
		m.Change(100, test.view, func() { err = test.command(m) })
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("row %d: %v, want %s", i, err, test.want)
		}
		if after, data := string(m.Lines()), take(m).data; after != before || len(data) > 0 || m.manual.until != 0 {
			t.Errorf("row %d: the actions %v follow, and nodes.conf was\n%sand is\n%s", i, data, before, after)
		}
	}
}
