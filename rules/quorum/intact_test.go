package quorum

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
)

// Worlds with min-sync-restart-wait and appendfsync everysec, in which any number of servers lose power. Acknowledged writes may be lost
// there. But each server owes an fsync of what it has acknowledged, whether its AOF works or not, and a write must survive once that
// fsync was due on k+1 servers (Q11, Q12).

const (
	restartWaitMs = 2000
	fsyncEveryMs  = 1000
)

// simAOF is the AOF of a server, beside server.outdated.
type simAOF struct {
	fsynced    stored
	off        bool // off or failing
	ownerToken int
	vouched    bool // the driver's part of Q11
	loading    bool // the server has started, and its machine has not
	owed       acknowledgement
}

// acknowledgement is a stream that a server has acknowledged in an epoch.
type acknowledgement struct {
	epoch  Epoch
	stream []uint64
}

// durability is what such a world must not lose.
type durability struct {
	mustBeOnDisk map[Epoch]map[*server][]uint64 // the acknowledged streams whose fsync was due
	excused      Epoch                          // in this election all members answered, and more than k had no intact AOF
	newest       Epoch                          // newest epoch whose master has sent a reply
	strict       bool                           // no acknowledged write may be lost
}

func (s *server) aofView() AOF {
	v := AOF{OwnerToken: fmt.Sprint(s.aof.ownerToken), Synced: math.MaxInt64}
	v.Current = (s.w.always || s.w.everysec != nil) && !s.aof.off && s.outdated == nil
	switch {
	case s.w.everysec == nil:
	case s.aof.fsynced.replID != s.replID:
		v.Synced = -1
	default:
		v.Synced = s.aof.fsynced.base + int64(len(s.aof.fsynced.stream))
	}
	return v
}

// withholds reports whether the state of its AOF keeps the server from acknowledging.
func (s *server) withholds() bool {
	belied := s.aof.vouched && !s.aofView().Current && s.w.mistake != acksUnrecorded
	return belied || (s.w.always || s.fsyncs) && s.outdated != nil
}

// resumeAcks is called when withholds may have changed.
func (s *server) resumeAcks() {
	s.confirm()
	s.tracker.Synced(s.clockNs(), s.onDisk())
	s.release()
}

// owe notes that the server has acknowledged its stream up to an offset.
func (s *server) owe(end int64) {
	if term := s.m.state.Term; s.w.everysec != nil && end >= term.Start && s.replID == term.ReplID {
		s.aof.owed = acknowledgement{term.Epoch, slices.Clone(s.stream[:end-s.base])}
	}
}

func (s *server) fsync() {
	if s.aofView().Current {
		s.aof.fsynced = stored{slices.Clone(s.stream), s.base, s.replID}
	}
}

func (s *server) fsyncRegularly() {
	s.later(fsyncEveryMs, s.fsyncRegularly)
	s.fsync()
	mustBeOnDisk, owed := s.w.everysec.mustBeOnDisk, s.aof.owed
	if mustBeOnDisk[owed.epoch] == nil {
		mustBeOnDisk[owed.epoch] = make(map[*server][]uint64)
	}
	mustBeOnDisk[owed.epoch][s] = owed.stream
}

// checkReply checks a reply that leaves its master.
func (d *durability) checkReply(s *server, r *reply) {
	if r.epoch.compare(r.newest) < 0 {
		s.w.fail("server %d answers a read although a later master had answered before", s.number)
	}
	if r.epoch.compare(d.newest) > 0 {
		d.newest = r.epoch
	}
	for epoch, byServer := range d.mustBeOnDisk {
		if len(byServer) <= s.w.k || epoch.compare(d.excused) < 0 || epoch.compare(r.epoch) >= 0 {
			continue
		}
		durable := slices.SortedFunc(maps.Values(byServer), func(a, b []uint64) int { return len(b) - len(a) })[s.w.k]
		n := min(len(durable), len(r.stream))
		if !slices.Equal(durable[:n], r.stream[:n]) || slices.ContainsFunc(durable[n:], isWrite) {
			s.w.fail("server %d shows a stream that contradicts what was fsynced", s.number)
		}
	}
}

// noteDoubt is called when a candidate chooses among doubtful data.
func (d *durability) noteDoubt(m *Machine) {
	c, own := m.campaign, m.message("")
	all := !slices.ContainsFunc(c.group.Members, func(mb Member) bool { return c.answerOf(mb.ID, &own) == nil })
	hasData := func(id string) bool { a := c.answerOf(id, &own); return a.Complete || a.Intact }
	if all && !c.group.hasVoters(hasData) && c.epoch.compare(d.excused) > 0 {
		d.excused = c.epoch
	}
}

// everysecWorld returns a group of n intact members.
func everysecWorld(line *timeline, n, k int) *world {
	w := &world{timeline: line, k: k, waitMs: restartWaitMs, cut: make(map[[2]int]bool)}
	w.everysec = &durability{mustBeOnDisk: make(map[Epoch]map[*server][]uint64)}
	for range n {
		w.addServer(0)
	}
	w.clients()
	intact := func() bool {
		return !slices.ContainsFunc(w.servers, func(s *server) bool { return s.disk.Intact == "" })
	}
	if !w.runUntil(20_000, func() bool { return w.isWhole() && intact() }) {
		w.fail("the members do not become intact")
	}
	w.group = w.servers[0].disk.Group.Name
	return w
}

// losePower crashes a server, and starts it again later. Sometimes its AOF is damaged, or an earlier version has run without it.
func (w *world) losePower(s *server) {
	if !s.up {
		return
	}
	s.crash(false)
	if w.oneIn(8) {
		s.aof.ownerToken++
		s.stream = s.stream[:max(len(s.stream)-w.random.Intn(100), 0)]
	}
	w.after(w.upTo([]int{50, 50, 6 * restartWaitMs}[w.random.Intn(3)]), s.start)
}

func simulatePowerLosses(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	line := newTimeline(t, number, omitted, wrong)
	shape := [][2]int{{3, 1}, {3, 1}, {3, 1}, {4, 1}, {5, 2}}[line.random.Intn(5)]
	w := everysecWorld(line, shape[0], shape[1])
	for i := 0; i < 30 && w.fault == ""; i++ {
		switch s := w.anyServer(); w.random.Intn(10) {
		case 0:
			w.isolate(s)
		case 1:
			clear(w.cut)
		case 2, 3:
			w.losePower(s)
		case 4:
			clear(w.cut)
			for _, o := range w.servers {
				w.losePower(o)
			}
		case 5:
			s.later(0, func() { s.switchAOF(w.oneIn(2)) })
		case 6:
			w.slow = !w.slow
		default:
			w.order(s, Lead{})
		}
		w.runUntil(w.upTo([]int{300, 2000, 5000}[w.random.Intn(3)]), nil)
	}
	for _, s := range w.servers {
		s.diskFull = false
	}
	w.runUntil(6*restartWaitMs, nil)
	w.heal()
	return w.fault
}

// switchAOF ends the AOF, with diskFull so that the group file cannot be written either; or it has a rewrite bring the AOF back.
func (s *server) switchAOF(diskFull bool) {
	s.fsync()
	s.aof.off = !s.aof.off
	s.diskFull = diskFull && s.aof.off
	s.fsync()
	s.resumeAcks()
}

// simulateLateMaster has the replicas lose power while the master stops cleanly. It starts within the wait, and may load for much longer.
func simulateLateMaster(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	w := everysecWorld(newTimeline(t, number, omitted, wrong), 3, 1)
	w.everysec.strict = true
	w.runUntil(w.upTo(2000), nil)
	master := w.servers[0]
	master.fsync()
	w.crashAll()
	w.servers[1].start()
	w.servers[2].start()
	w.order(w.servers[1], Lead{})

	w.runUntil(w.upTo(restartWaitMs/2), nil)
	master.aof.loading = true
	w.runUntil(w.upTo(4*restartWaitMs), nil)
	master.start()
	w.heal()
	return w.fault
}

// simulateRelapse has the only replica with the last writes lose them, catch up in part or in full, and then lose power with all others.
func simulateRelapse(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	w := everysecWorld(newTimeline(t, number, omitted, wrong), 3, 1)
	b, c := w.servers[1], w.servers[2]
	c.crash(false)
	w.runUntil(5000, nil)
	b.crash(false)
	b.aof.ownerToken++
	b.stream = b.stream[:len(b.stream)-w.random.Intn(60)]
	b.start()
	w.runUntil(w.upTo(2500), nil)

	w.crashAll()
	b.start()
	c.start()
	w.order(c, Lead{})
	w.runUntil(3*restartWaitMs, nil)
	return w.fault
}

func (w *world) crashAll() {
	for _, s := range w.servers {
		s.crash(false)
	}
}

func TestFsyncedWritesSurvivePowerLosses(t *testing.T) { runSeeds(t, simulatePowerLosses) }
func TestLateMasterLosesNothing(t *testing.T)          { runSeeds(t, simulateLateMaster) }
func TestRepairedAOFCountsOnceFsynced(t *testing.T)    { runSeeds(t, simulateRelapse) }

// With appendfsync always, or with at most k failures, the wait costs no write. These worlds also change their members.
func TestRestartWaitKeepsTheOtherGuarantees(t *testing.T) {
	runSeeds(t, func(t *testing.T, number uint64, omitted rules, wrong mistake) string {
		return (&world{timeline: newTimeline(t, number, omitted, wrong), waitMs: 500}).simulate()
	})
}

func TestEachPartOfTheRestartWaitIsNeeded(t *testing.T) {
	t.Parallel()
	findViolations(t, simulatePowerLosses, []omission{
		{"Q11 intact", requireIntact, 0, 18}, {"Q11 record", recordGaps, acksUnrecorded, 65}, {"Q11 record first", 0, acksUnrecorded, 112},
		{"Q11 owner token", checkOwnerToken, 0, 17},
	})
	findViolations(t, simulateRelapse, []omission{{"Q11 catch up", awaitCatchUp, 0, 1}, {"Q11 fsync", awaitFsync, 0, 4}})
	findViolations(t, simulateLateMaster, []omission{{"Q12 wait", awaitAbsent, 0, 1}, {"Q12 loading", awaitLoading, 0, 1}})
	findViolations(t, simulateLateSettler, []omission{{"Q12 change", fsyncChange, 0, 2}})
}

func TestOutcomesOfTheRestartWait(t *testing.T) {
	const waitMs = 30_000
	for _, test := range []struct {
		name    string
		members int
		fault   func(w *world, s []*server)
		winner  int // -1: no election
	}{
		{"all fail, and the replicas return", 3, func(w *world, s []*server) {
			w.crashAll()
			s[1].start()
			s[2].start()
			w.order(s[2], Lead{})
		}, 2},
		{"one is away, and the master restarts", 3, func(_ *world, s []*server) {
			s[2].crash(false)
			s[0].crash(false)
			s[0].start()
		}, 0},
		{"the choice of the Sentinels comes first", 3, func(w *world, s []*server) {
			s[0].rate, s[1].rate = 1040, 1040
			w.crashAll()
			s[0].start()
			s[1].start()
			w.order(s[1], Lead{})
		}, 1},
		{"two return, one with an empty disk", 3, func(w *world, s []*server) {
			w.crashAll()
			s[1].crash(true)
			s[0].start()
			s[1].start()
		}, -1},
		{"one of two returns", 2, func(w *world, s []*server) {
			w.crashAll()
			s[0].start()
		}, -1},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := everysecWorld(newTimeline(t, 1, 0, 0), test.members, 1)
			w.waitMs = waitMs
			test.fault(w, w.servers)
			if w.runUntil(waitMs*9/10, func() bool { return w.leader() != nil }) {
				t.Fatal("a master is elected during the wait")
			}

			resumes, status := test.winner >= 0, w.servers[max(test.winner, 0)].m.Status()
			if strings.Contains(status.Trouble, "SALVAGE") == resumes || strings.Contains(status.Trouble, "more seconds") != resumes {
				t.Errorf("the status says: %s", status.Trouble)
			}

			writes, winner := w.writes, -1
			w.runUntil(waitMs/4, nil)
			if l := w.leader(); l != nil {
				winner = l.number
			}
			if winner != test.winner || (w.writes > writes) != resumes || w.fault != "" {
				t.Errorf("the master is %d, and has acknowledged %d writes. %s", winner, w.writes-writes, w.fault)
			}
		})
	}
}

func TestSalvageWarnsOfMembersThatCouldElectEachOther(t *testing.T) {
	for returning, want := range map[int]string{1: "split brain", 2: "No salvage is needed"} {
		w := everysecWorld(newTimeline(t, 1, 0, 0), 3, 1)
		w.crashAll()
		for _, s := range w.servers[:returning] {
			s.start()
		}
		w.runUntil(restartWaitMs/2, nil)
		m := w.servers[0].m
		risk := m.campaign.salvageRisk(m, new(m.message("")))
		if !strings.Contains(risk, want) || strings.Contains(risk, "split brain") != (returning == 1) {
			t.Errorf("%d members return: %s", returning, risk)
		}
	}
}

// simulateLateSettler has an intact server miss writes that two members fsync. It catches up, lets a change of members settle, and loses
// power together with the master, which stays down. The server is a spare that replaces a marked member, or a member of a group of four.
func simulateLateSettler(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	line := newTimeline(t, number, omitted, wrong)
	var w *world
	if line.oneIn(2) {
		w = witnessWorld(line, restartWaitMs)
		w.everysec.strict = false // two data members lose power at once
		w.addServer(0)
	} else {
		w = everysecWorld(line, 4, 1)
	}
	master, removed, third, late := w.servers[0], w.servers[1], w.servers[2], w.servers[3]
	w.runUntil(10_000, func() bool { return late.disk.Intact != "" })
	w.isolate(late)
	if !third.isWitness {
		w.isolate(third)
	}
	w.runUntil(fsyncEveryMs+w.upTo(1000), nil)
	fsynced := min(len(master.aof.fsynced.stream), len(removed.aof.fsynced.stream), w.confirmed)
	removed.crash(false)
	w.runUntil(3*silenceMs, nil)

	clear(w.cut)
	hasChanged := func() bool {
		g := &third.disk.Group
		if third.isWitness {
			g = &third.disk.Records[0].Group
		}
		return g.member(removed.disk.ID) == nil
	}
	if !third.isWitness {
		w.runUntil(10_000, func() bool { return !master.m.isStuck() })
		master.post(Forget{Name: removed.disk.ID})
	}
	if !w.runUntil(30_000, hasChanged) {
		return w.fault + " the members do not change"
	}

	master.crash(false)
	for _, s := range []*server{third, late} {
		s.crash(false)
		s.start()
	}
	w.order(late, Lead{})
	w.runUntil(5*restartWaitMs, nil)
	if late.m.leading != nil && len(late.stream) < fsynced {
		return "the new master's stream contradicts what two members had fsynced"
	}
	return w.fault
}

func TestChangeOfMembersKeepsFsyncedWrites(t *testing.T) { runSeeds(t, simulateLateSettler) }
