package quorum

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// Worlds of two data servers and a witness, with appendfsync everysec. Every crash is a power loss, and every history must be linearizable.

// fsyncSoon is the AOF of a master under Rule.Fsync.
func (s *server) fsyncSoon() {
	if s.fsyncs {
		s.later(s.w.delay()+s.w.upTo(40), func() {
			s.fsync()
			s.resumeAcks()
		})
	}
}

// witnessWorld returns a whole group, in which server 0 is the master and server 2 the witness.
func witnessWorld(line *timeline, waitMs int64) *world {
	w := &world{timeline: line, k: 1, waitMs: waitMs, cut: make(map[[2]int]bool)}
	w.everysec = &durability{mustBeOnDisk: make(map[Epoch]map[*server][]uint64), strict: true}
	w.addServer(0)
	w.addServer(0)
	w.addWitness()
	w.clients()
	if !w.runUntil(20_000, func() bool { return w.isWhole() && w.servers[0].disk.Intact != "" && w.servers[1].disk.Intact != "" }) {
		w.fail("the group does not form")
	}
	w.group = w.servers[0].disk.Group.Name
	return w
}

func (w *world) addWitness() {
	s := &server{w: w, number: len(w.servers), rate: 1000, isWitness: true}
	w.servers = append(w.servers, s)
	s.start()
	w.nameWitness(s)
}

// nameWitness sets min-sync-witness, on one server after the other.
func (w *world) nameWitness(witness *server) {
	w.witness = witness
	for _, s := range w.servers {
		s.later(w.upTo(300), func() { s.post(Configured{Config: s.config()}) })
	}
}

// inSync returns the master if its group has the wanted witness, is settled, and has only complete members without a mark. Else it is nil.
func (w *world) inSync() *server {
	l := w.leader()
	if l == nil || !l.m.leading.settled || l.m.state.Group.Name != w.group {
		return nil
	}
	g := &l.m.state.Group
	if len(g.Lists) > 1 || g.Behind() != "" || len(g.Members) != len(g.Lists[0].IDs) {
		return nil
	}
	if w.witness == nil && g.HasWitness() || w.witness != nil && len(g.DataMembers()) == 2 && !g.isWitness(w.witness.disk.record(g.Name).ID) {
		return nil
	}
	for _, mb := range g.Members {
		s := w.servers[mb.At.Port]
		r := s.disk.record(g.Name)
		if !s.isWitness && s.m.data.complete {
			r = Record{ID: s.disk.ID, Group: s.disk.Group, Promise: s.disk.Promise}
		}
		if !s.up || r.ID != mb.ID || r.Group.compare(g) != 0 || r.Promise != g.Epoch {
			return nil
		}
	}
	return l
}

// cutPower crashes a server, and starts it again later. Writes that two servers had in memory may be lost if both lose power, so the
// second one fsyncs first. A lone master gets no such help.
func (w *world) cutPower(s *server) {
	second := slices.ContainsFunc(w.servers, func(o *server) bool { return o != s && !o.isWitness && (!o.up || !o.m.data.complete) })
	isLost := func(mb Member) bool { return w.servers[mb.At.Port].disk.ID != mb.ID }
	needsSalvage := slices.ContainsFunc(s.disk.Group.DataMembers(), isLost) && (!s.m.rule.Alone || s.disk.Intact == "")
	if !s.up || needsSalvage || second && s.outdated != nil {
		return
	}
	if second && s.disk.Group.FsyncedBy != s.disk.ID {
		s.fsync()
	}
	s.crash(false)
	w.after(w.upTo([]int{50, 5000}[w.random.Intn(2)]), s.start)
}

// changeWitnessGroup replaces, adds or removes a server of a group that is in sync. Further faults may come at once.
func (w *world) changeWitnessGroup(s *server) {
	l := w.inSync()
	isNew := func(o *server) bool { // a Save that has failed may have reached the disk, but the machine has not joined then
		return !o.isWitness && (o.disk.Group.Name != w.group || o.up && o.m.state.Group.Name != w.group)
	}
	switch what := w.random.Intn(7); {
	case l == nil || !s.up:
	case slices.ContainsFunc(w.servers, isNew): // two servers without files cannot know of a group that they do not reach
	case what == 0 && len(w.servers) < 5:
		w.addServer(l.number)
	case what == 1 && len(w.servers) < 5 || w.witness == nil:
		w.addWitness()
	case what == 2:
		w.nameWitness(nil)
	case l.m.state.Group.HasWitness():
		s.crash(true)
		if s == w.witness && what == 3 {
			s.isWitness, s.master = false, l.address()
			w.nameWitness(nil)
		}
		s.start()
	}
}

func simulateWitness(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	w := witnessWorld(newTimeline(t, number, omitted, wrong), 0)
	for i := 0; i < 40 && w.fault == ""; i++ {
		s, other, what := w.anyServer(), w.anyServer(), w.random.Intn(16)
		if w.trace != nil {
			w.trace("disturbance %d of servers %v and %v", what, s, other)
		}
		switch what {
		case 0, 1:
			w.cut[[2]int{s.number, other.number}], w.cut[[2]int{other.number, s.number}] = true, w.oneIn(2)
		case 2:
			w.isolate(s)
		case 3, 4, 5:
			clear(w.cut)
		case 6, 7:
			w.cutPower(s)
		case 8:
			s.paused = w.now + w.upTo(3000)
		case 9:
			w.slow = !w.slow
		case 10:
			w.order(s, Stopping{On: true})
			s.later(1600, func() { s.post(Stopping{}) })
		case 11, 12:
			w.changeWitnessGroup(s)
		default:
			w.order(s, Lead{Planned: i%2 == 0})
		}
		w.runUntil(w.upTo([]int{30, 300, 3000}[w.random.Intn(3)]), nil)
	}
	w.healWitnessGroup()
	return w.fault
}

// healWitnessGroup is heal for a world with spares and former witnesses.
func (w *world) healWitnessGroup() {
	clear(w.cut)
	w.slow = false
	w.runUntil(6000, nil)
	for _, s := range w.servers {
		s.post(Stopping{}) // a pause may have swapped the two orders
	}
	for i := range 2 * len(w.servers) {
		before, master := w.writes, w.leader()
		if master == nil || master.m.state.Group.Name != w.group {
			master = w.servers[i%len(w.servers)]
			w.order(master, Lead{})
		}
		for _, s := range w.servers {
			if s != master && !s.isWitness && master.m.state.Group.Name == w.group {
				w.order(s, Follow{Master: master.address()})
			}
		}
		if w.runUntil(10_000, func() bool { return w.writes > before+2 && w.inSync() != nil && w.leaders() == 1 }) {
			return
		}
	}
	var troubles []string
	for _, s := range w.servers {
		troubles = append(troubles, s.m.Status().Trouble)
	}
	w.fail("the group does not work again: %q", troubles)
}

// simulateMarkedMoment has the master fail just when a mark is set or cleared. Random faults seldom hit these milliseconds.
func simulateMarkedMoment(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	w := witnessWorld(newTimeline(t, number, omitted, wrong), restartWaitMs)
	master, replica := w.servers[0], w.servers[1]
	w.runUntil(w.upTo(fsyncEveryMs), nil)
	replica.post(Stopping{On: true})
	w.runUntil(5000, func() bool { return master.disk.Group.Behind() != "" })
	replica.crash(false)
	if w.oneIn(3) {
		master.crash(false)
		master.start()
	}
	w.runUntil(w.upTo(3000), nil)

	replica.start()
	w.runUntil(20_000, func() bool { return replica.disk.Group.Behind() != "" })
	w.runUntil(20_000, func() bool { return w.witness.disk.Records[0].Group.Behind() == "" })
	w.isolate(master)
	replica.hangUp()
	if w.oneIn(2) {
		replica.crash(false)
		replica.start()
	}
	w.order(replica, Lead{})
	w.runUntil(3*restartWaitMs, nil)
	w.healWitnessGroup()
	return w.fault
}

// simulateCutOffMaster replaces a master that still has a lease, and goes on answering reads.
func simulateCutOffMaster(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	w := witnessWorld(newTimeline(t, number, omitted, wrong), 0)
	w.runUntil(w.upTo(1000), nil)
	w.isolate(w.servers[0])
	w.order(w.servers[1], Lead{})
	w.runUntil(orderMs, nil)
	return w.fault
}

func TestWinnerOutwaitsTheLeaseOfACutOffMaster(t *testing.T) { runSeeds(t, simulateCutOffMaster) }
func TestWitnessKeepsHistoriesLinearizable(t *testing.T)     { runSeeds(t, simulateWitness) }
func TestMasterMayFailWhileAMarkChanges(t *testing.T)        { runSeeds(t, simulateMarkedMoment) }

func TestEachRuleOfTheWitnessIsNeeded(t *testing.T) {
	t.Parallel()
	findViolations(t, simulateWitness, []omission{
		{"W1", awaitWitness, 0, 334}, {"W2", witnessPromise, 0, 2311}, {"W3", heedMark, 0, 148}, {"W4", inheritMark, 0, 2575},
		{"W6 while alone", fsyncAlone, 0, 12}, {"Q8", doubtRestart, 0, 10},
	})
	findViolations(t, simulateCutOffMaster, []omission{{"Q7", awaitLeases, 0, 2364}})
	findViolations(t, simulateMarkedMoment, []omission{{"W5", awaitRejoin, 0, 277}, {"W6 before the mark", fsyncFirst, 0, 1}, {"W7", doubtMarked, 0, 9}})
}

// serves reports whether writes are acknowledged within some time.
func (w *world) serves(ms int64) bool {
	w.runUntil(20, nil) // for acknowledgements that are under way
	before := w.writes
	return w.runUntil(ms, func() bool { return w.writes > before })
}

func TestLoneMasterRestartsWithoutAWait(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 30_000)
	master := w.servers[0]
	w.servers[1].crash(false)
	if !w.serves(behindMs+250) || !master.m.Status().Witness.Alone {
		t.Fatal("the master does not continue alone", w.fault)
	}
	master.crash(false)
	master.start()
	if !w.serves(500) {
		t.Error(master.m.Status().Trouble, w.fault)
	}
}

// A master that loads its files neither answers nor refuses.
func TestWinnerMarksASilentMasterWithoutAnotherWait(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	w.servers[1].m.following.pollNow()
	w.runUntil(idleTickMs, nil)
	w.isolate(w.servers[0])
	w.order(w.servers[1], Lead{})
	if !w.serves(leaseMs + behindMs/2) {
		t.Error("writes wait for the former master", w.fault)
	}
}

// The former master hears the witness first, while its request to the winner is still lost in the outage.
func TestReturningMasterDoesNotDeposeTheWinner(t *testing.T) {
	for phase := int64(0); phase < silenceMs; phase += 50 {
		w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
		former, winner := w.servers[0], w.servers[1]
		w.isolate(former)
		w.runUntil(4*silenceMs+phase, nil)
		w.order(winner, Lead{})
		w.runUntil(orderMs, func() bool { return winner.m.leading != nil })
		epoch := winner.disk.Term.Epoch

		clear(w.cut)
		if !w.runUntil(10_000, func() bool { return w.inSync() == winner }) || winner.disk.Term.Epoch != epoch {
			t.Errorf("after %d ms more of the outage, epoch %v has given way to %v. %s", phase, epoch, winner.disk.Promise, w.fault)
		}
	}
}

func TestMarkedReplicaNeedsASalvage(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), restartWaitMs)
	master, replica := w.servers[0], w.servers[1]
	w.isolate(replica)
	w.runUntil(3000, nil)
	master.crash(false)
	clear(w.cut)
	w.order(replica, Lead{})
	if w.serves(5 * restartWaitMs) {
		t.Fatal("a marked replica is elected")
	}
	if st := replica.m.Status(); st.Witness.Behind != st.ID || !strings.Contains(st.Trouble, "SALVAGE") {
		t.Errorf("the replica says: %+v", st)
	}

	w.shown, w.confirmed = nil, 0
	w.order(replica, Salvage{Accepted: true})
	if !w.serves(1000) {
		t.Fatal(replica.m.Status().Trouble, w.fault)
	}
	master.start()
	if !w.runUntil(10_000, func() bool { return w.inSync() == replica }) {
		t.Error("the former master does not rejoin", w.fault)
	}
}

func TestSpareAsMasterDoesNotMarkTheOnlyLiveMember(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	w.addServer(0)
	w.runUntil(1000, nil)
	live, spare := w.servers[0], w.servers[3]
	w.servers[1].crash(true)
	w.cut[[2]int{3, 1}] = true
	live.post(Stopping{On: true})
	spare.post(Lead{})
	w.runUntil(3000, nil)
	if w.leader() != spare || !w.serves(1000) {
		t.Error("the spare does not serve", w.fault)
	}
}

func TestOlderVersionsCanReadOnlyGroupsWithoutAWitness(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	expect := func(format, ids int) {
		t.Helper()
		var old struct {
			Format int
			Group  struct{ Lists []struct{ IDs []string } }
		}
		text := w.servers[1].disk.Text()
		if err := json.Unmarshal(text, &old); err != nil || old.Format != format || len(old.Group.Lists[0].IDs) != ids {
			t.Errorf("%v: %s", err, text)
		}
	}
	expect(2, 0)
	w.nameWitness(nil)
	w.runUntil(3000, nil)
	expect(1, 2)
}

func TestFullDiskOfTheWitnessIsKnownBeforeItIsNeeded(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	master := w.servers[0]
	w.runUntil(1000, nil)
	w.witness.diskFull = true
	w.runUntil(2*diskCheckMs, nil)
	if st := master.m.Status(); st.Witness.Online || strings.Contains(st.FailoverReadiness.Warning, "unreachable") || !w.serves(100) {
		t.Fatalf("the master says: %+v", st)
	}

	w.servers[1].crash(false)
	w.runUntil(5000, nil)
	if trouble := master.m.Status().Trouble; !strings.HasSuffix(trouble, "repair the disk of the witness") {
		t.Error(trouble)
	}
	w.witness.diskFull = false
	if !w.serves(2 * holdMs) {
		t.Error(master.m.Status().Trouble, w.fault)
	}
}
