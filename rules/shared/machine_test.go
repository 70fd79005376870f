package shared

import (
	"errors"
	"testing"
)

func machineWithEntry(t *testing.T, links ...Link) *Machine {
	m := New(State{Node: "a"}, 0)
	m.SetLinks(0, links, "ours")
	if _, _, err := m.Take(put(t, Set{}, "a", 1, Entry{Key: shop}), Keep); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestOnlyAKnownEmptyMasterGetsAReplicasEntries(t *testing.T) {
	m := machineWithEntry(t, Link{"own", Master, true})
	if plan, err := m.Plan("own", Summary{}); !plan.Send {
		t.Errorf("a master that has lost its disk gets nothing: %v", err)
	}
	m.SetLinks(1, []Link{{"other", Master, true}}, "theirs")
	if plan, err := m.Plan("other", Summary{}); plan.Send || !errors.Is(err, ErrEmptyMaster) {
		t.Errorf("%+v: %v", plan, err)
	}
}

func TestServerAtTheAddressOfAReplicaMustReplicateThisOne(t *testing.T) {
	m := machineWithEntry(t, Link{"replica", Replica, true})
	for theirs, want := range map[Summary]error{
		{Role: IsReplica, ReplID: "ours"}: nil, {Role: IsReplica, ReplID: "theirs"}: ErrStranger, {Role: IsMaster, ReplID: "ours"}: ErrStranger,
	} {
		if plan, err := m.Plan("replica", theirs); !errors.Is(err, want) || plan.Send != (want == nil) {
			t.Errorf("%+v: %+v, %v", theirs, plan, err)
		}
	}
}

func TestNothingIsDroppedForASetThatMayBeOutdated(t *testing.T) {
	m := machineWithEntry(t, Link{"master", Master, true})
	plan, _ := m.Plan("master", Summary{Set: "first"})
	if way, _ := m.WayNow(plan); way != Follow {
		t.Errorf("way %d", way)
	}
	_, _, _ = m.Take(branched(m.Set(), "pushed"), Extend)
	if way, _ := m.WayNow(plan); way != Extend {
		t.Errorf("way %d after a change", way)
	}
}

func TestRedisIsAskedOnceAMinute(t *testing.T) {
	m, calls := machineWithEntry(t, Link{"redis", Cluster, true}), 0
	for nowMs := int64(0); nowMs < 600_000; nowMs += 1000 {
		_, _, _ = m.Take(put(t, m.Set(), "a", nowMs, Entry{Key: shop}), Keep)
		for _, call := range m.BeginCalls(nowMs) {
			m.Done(nowMs, call, Summary{}, ErrUnsupported)
			calls++
		}
	}
	if calls != 10 {
		t.Errorf("%d calls", calls)
	}
}

func TestWhatBecomesOfAFormerPeer(t *testing.T) {
	for name, c := range map[string]struct {
		theirs           Summary
		err              error
		remembered, left bool
	}{
		"down":                      {err: ErrUnreachable, remembered: true},
		"connecting":                {theirs: Summary{Role: IsConnecting}, remembered: true},
		"below another replica":     {theirs: Summary{Role: IsReplica, ReplID: "ours"}},
		"a master":                  {theirs: Summary{Role: IsMaster, ReplID: "ours"}, remembered: true, left: true},
		"in another tree":           {theirs: Summary{Role: IsReplica, ReplID: "theirs"}, remembered: true, left: true},
		"a replica that refuses":    {theirs: Summary{Role: IsReplica}, err: ErrUnsupported},
		"this node by a virtual IP": {theirs: Summary{Role: IsMaster, ReplID: "ours", Node: "a"}},
		"another password":          {err: errors.New("WRONGPASS"), remembered: true, left: true},
	} {
		m := machineWithEntry(t, Link{"replica", Replica, true})
		m.SetLinks(0, nil, "ours")
		m.Done(probeMinMs, m.BeginCalls(probeMinMs)[0], c.theirs, c.err)
		if remembered := len(m.State().Peers) == 1; remembered != c.remembered || m.Left() != nil {
			t.Errorf("%s: %+v", name, m.Peers())
		}
		m.Done(probeMinMs+separateGraceMs, Call{Address: "replica"}, c.theirs, c.err)
		if left := m.Left(); (left != nil) != c.left {
			t.Errorf("%s: left %v", name, left)
		}
	}
}

func TestOldMasterThatCrashesAgainHasNotLeft(t *testing.T) {
	m := machineWithEntry(t, Link{"old", Master, true})
	m.SetLinks(0, nil, "ours")
	m.Done(1, Call{Address: "old"}, Summary{Role: IsMaster}, nil)
	m.Done(2*separateGraceMs, Call{Address: "old"}, Summary{}, ErrUnreachable)
	if m.Left() != nil || m.Peers()[0].Separate {
		t.Errorf("%+v", m.Peers())
	}
}

func TestReplicaWithALinkBeginsNoBranch(t *testing.T) {
	m := machineWithEntry(t, Link{"old", Master, true})
	m.SetLinks(0, []Link{{"new", Master, true}}, "ours")
	for _, nowMs := range []int64{1, 2 * separateGraceMs} {
		m.Done(nowMs, Call{Address: "old"}, Summary{}, errors.New("NOPERM"))
	}
	if m.Left() != nil {
		t.Errorf("%+v", m.Peers())
	}
}

func TestReplicasWithOneFileGetTwoIDs(t *testing.T) {
	m := machineWithEntry(t, Link{"master", Master, true})
	for _, theirs := range []Summary{{Set: "first", Node: "m", Twin: true}, {Set: "first", Node: "a"}} {
		if plan, err := m.Plan("master", theirs); !plan.Rename || plan.way == Replace {
			t.Errorf("%+v: %+v, %v", theirs, plan, err)
		}
	}
}

func TestFormerMasterThatIsAReplicaElsewhereIsSeparate(t *testing.T) {
	m := machineWithEntry(t, Link{"feeder", Master, true})
	m.SetLinks(0, nil, "own")
	m.Done(1, Call{Address: "feeder"}, Summary{Role: IsReplica}, errors.New("NOPERM"))
	if !m.Peers()[0].Separate {
		t.Errorf("%+v", m.Peers())
	}
}
