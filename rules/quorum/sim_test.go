package quorum

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/need"
	"kvorum/internal/seed"
)

var (
	seeds     = need.CountFlag("seeds", 30, 150, "number of simulated worlds of each kind")
	onlySeed  = flag.Uint64("seed", 0, "the only simulated world, whose servers write their logs")
	firstSeed = flag.Uint64("from", 0, "seed of the first simulated world; 0: KVORUM_SEED")
)

// simulate runs a group under faults, heals everything, and returns the first violated invariant; "": there is none.
func simulate(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	return (&world{timeline: newTimeline(t, number, omitted, wrong)}).simulate()
}

func (w *world) simulate() string {
	if !w.form() {
		return w.fault + " the group does not form"
	}
	for i := 0; i < 40 && w.fault == ""; i++ {
		w.disturb()
		w.runUntil(w.upTo([]int{30, 300, 2000}[w.random.Intn(3)]), nil)
	}
	w.heal()
	return w.fault
}

func newTimeline(t *testing.T, number uint64, omitted rules, wrong mistake) *timeline {
	w := &timeline{random: rng.New(number), omitted: omitted, mistake: wrong}
	if *onlySeed != 0 {
		w.trace = func(format string, args ...any) { t.Logf("%6d %s", w.now, fmt.Sprintf(format, args...)) }
	}
	return w
}

// form starts the servers of a group and their clients, and reports whether the group becomes whole.
func (w *world) form() bool {
	shapes := [][2]int{{3, 1}, {3, 1}, {3, 1}, {4, 1}, {4, 2}, {5, 2}}
	if w.cluster == nil { // in these groups each change needs every member, or an exclusion
		shapes = append(shapes, [2]int{2, 1}, [2]int{3, 2})
	}
	shape := shapes[w.random.Intn(len(shapes))]
	w.k, w.always, w.cut = shape[1], w.oneIn(4), make(map[[2]int]bool)
	for range shape[0] {
		w.addServer(0)
	}
	w.clients()
	if !w.runUntil(20_000, w.isWhole) {
		return false
	}
	w.group = w.leader().m.state.Group.Name
	return true
}

// addServer starts a new server, which follows another one unless it is the first.
func (w *world) addServer(master int) {
	s := &server{w: w, number: len(w.servers), rate: 960 + w.upTo(80)}
	if s.number > 0 {
		s.master = w.servers[master].address()
	}
	if w.cluster != nil {
		w.cluster.addNode(s, master)
	}
	w.servers = append(w.servers, s)
	s.start()
}

func (w *world) anyServer() *server { return w.servers[w.random.Intn(len(w.servers))] }

// clients sends requests to all servers that take themselves for the master.
func (w *world) clients() {
	w.after(1+w.upTo(60), w.clients)
	for _, s := range w.servers {
		if s.up {
			if write := w.oneIn(2); s.node == nil || !s.node.request(write) {
				s.request(write, nil)
			}
		}
	}
}

// leader returns the server that is the master of the newest epoch, nil if none is a master.
func (w *world) leader() (best *server) {
	for _, s := range w.servers {
		if s.up && s.m.leading != nil && (best == nil || s.m.state.Promise.compare(best.m.state.Promise) > 0) {
			best = s
		}
	}
	return best
}

// leaders returns how many servers take themselves for the master of the group.
func (w *world) leaders() (n int) {
	for _, s := range w.servers {
		if s.up && s.m.leading != nil && s.m.state.Group.Name == w.group {
			n++
		}
	}
	return n
}

// isWhole reports whether all servers run and are complete members of a settled group.
func (w *world) isWhole() bool {
	l := w.leader()
	if l == nil || !l.m.leading.settled {
		return false
	}
	g := &l.m.state.Group
	return len(g.Lists) == 1 && g.Lists[0].K == w.k && len(g.Members) == len(w.servers) && !slices.ContainsFunc(w.servers, func(s *server) bool {
		if s.isWitness {
			return !s.up || !g.isWitness(s.disk.record(g.Name).ID) || g.Behind() != ""
		}
		return !s.up || !s.m.data.complete || g.member(s.m.state.ID) == nil || s.m.state.Group.compare(g) != 0
	})
}

// mayLoseData reports whether one more server may lose its data.
func (w *world) mayLoseData() bool {
	lost, k := 0, w.k
	for _, s := range w.servers {
		for _, l := range s.disk.Group.Lists {
			k = min(k, l.K)
		}
		if !s.up || !s.m.data.complete || !s.isListed() {
			lost++
		}
	}
	return lost < k
}

// isListed reports whether the server's file has it in a single list with all servers. Being among the members is not enough: a server
// that has lost its file can win an election while the list still has its former ID.
func (s *server) isListed() bool {
	g := &s.disk.Group
	return len(g.Lists) == 1 && len(g.Members) == len(s.w.servers) && slices.Contains(g.Lists[0].IDs, s.disk.ID)
}

// allComplete reports whether all servers run and have all that they have acknowledged.
func (w *world) allComplete() bool {
	return !slices.ContainsFunc(w.servers, func(s *server) bool { return !s.up || !s.m.data.complete })
}

// order gives a server an order, which may come late.
func (w *world) order(s *server, e Event) {
	s.later(w.delay(), func() {
		switch e := e.(type) {
		case Lead:
			if !s.m.bound() {
				return // Sentinels do not promote a server without data
			}
			s.master = Address{}
		case Follow:
			s.master = e.Master
		}
		s.post(e)
	})
}

// disturb causes a fault, repairs one, or gives an order.
func (w *world) disturb() {
	s, other, what := w.anyServer(), w.anyServer(), w.random.Intn(17)
	if l := w.leader(); l != nil && what != 6 && what != 7 && w.oneIn(3) {
		s = l
	}
	if w.trace != nil {
		w.trace("disturbance %d of servers %v and %v", what, s, other)
	}
	switch what {
	case 0:
		w.cut[[2]int{s.number, other.number}] = true
		w.cut[[2]int{other.number, s.number}] = w.oneIn(2)
	case 1:
		w.isolate(s)
	case 2, 3:
		clear(w.cut)
	case 4, 5:
		w.restart(s)
	case 6, 7, 8:
		w.order(s, Lead{})
	case 9:
		w.order(s, Follow{Master: other.address()})
	case 10:
		s.paused = w.now + w.upTo(3000)
	case 11:
		w.slow = !w.slow
	case 12:
		if w.always && w.oneIn(3) { // a power failure
			for _, o := range w.servers {
				w.restart(o)
			}
		}
	case 13, 14:
		w.changeGroup(s)
	default:
		if s.up && s.node == nil { // the note of a shard is its ledger
			w.count++
			s.notes[Call(w.count)] = fmt.Sprintf("%012d", w.count)
			s.post(Note{Call(w.count), s.m.state.Term.Epoch.Number, s.notes[Call(w.count)]})
		}
	}
}

// isolate cuts a server off from the rest of its group.
func (w *world) isolate(s *server) {
	for _, o := range w.servers {
		w.cut[[2]int{s.number, o.number}], w.cut[[2]int{o.number, s.number}] = true, true
	}
}

// restart ends a server and starts it again later, if the group is meant to survive that.
func (w *world) restart(s *server) {
	if !s.up || !w.always && !w.mayLoseData() {
		return
	}
	losesFile := !w.always && w.isWhole() && w.oneIn(3)
	s.crash(losesFile && (s.node != nil || w.oneIn(2)))
	if losesFile {
		s.disk = State{}
	}
	w.after(w.upTo([]int{20, 3000}[w.random.Intn(2)]), s.start)
}

// changeGroup adds a server, changes k, removes a member, or has one leave.
func (w *world) changeGroup(s *server) {
	l := w.leader()
	switch {
	case l == nil || l.m.state.Group.Name != w.group: // two servers without files cannot know of a group that they do not reach
	case w.oneIn(2) && len(w.servers) < 6:
		w.addServer(l.number)
	case w.oneIn(2) && (len(w.servers) > 3 && w.isWhole() || w.k == 2 && w.cluster == nil && w.allComplete()):
		w.k = 3 - w.k
		for _, o := range w.servers {
			if o.up {
				o.post(Configured{Config: o.config()})
			}
		}
	case w.oneIn(3) && s != l && s.node == nil && !w.always && w.isWhole() && s.master == l.address():
		s.post(Leave{})
	case s.node == nil && s.up && l.m.isStuck() && w.allComplete():
		w.order(l, Forget{Name: s.m.state.ID}) // by mistake: the member is only out of reach
	case s.up && len(l.m.state.Group.Members) > 2*w.k+1 && len(l.m.leading.forgets) == 0: // a smaller group stops when a disk is lost
		w.order(l, Forget{Name: s.m.state.ID})
	}
}

// heal repairs everything, and does what Sentinels would do until the group is whole and confirms writes.
func (w *world) heal() {
	clear(w.cut)
	w.slow = false
	w.runUntil(4000, nil)
	w.runUntil(4000, func() bool { return w.leaders() <= 1 })
	if w.leaders() > 1 {
		w.fail("a master that was replaced does not find that out by itself")
	}
	for range 10 {
		w.finishExclusion()
		before, master := w.writes, w.leader()
		if master == nil || len(master.m.state.Group.Members) == 1 {
			master = w.anyServer()
			w.order(master, Lead{})
		}
		for _, s := range w.servers {
			if s != master {
				w.order(s, Follow{Master: master.address()})
			}
		}
		w.runUntil(100, nil)
		if w.runUntil(10_000, func() bool { return w.writes > before+2 && w.isWhole() }) || w.fault != "" {
			return
		}
	}
	for _, s := range w.servers {
		if status := s.m.Status(); w.trace != nil {
			w.trace("%d: %s %s, epoch %d, lists %v: %s", s.number, status.ID, status.Standing, status.Epoch, status.Group.Lists, status.Trouble)
		}
	}
	w.fail("the group does not work again")
}

// finishExclusion takes the step that the status names after an exclusion was interrupted. The salvage must lose nothing.
func (w *world) finishExclusion() {
	for _, s := range w.servers {
		if !s.up || s.m.state.Group.member(s.m.state.ID) == nil {
			continue
		}
		trouble := s.m.Status().Trouble
		if w.leader() == nil && strings.Contains(trouble, "members may have been excluded") || s.m.isOvertaken() && strings.Contains(trouble, salvageStep) {
			w.order(s, Salvage{Accepted: true})
			w.runUntil(5000, func() bool { return w.leader() != nil && !w.leader().m.isOvertaken() })
		}
	}
}

// simulation runs the world of a seed, and returns the first violated invariant; "": there is none.
type simulation func(t *testing.T, number uint64, omitted rules, wrong mistake) string

func TestConfirmedWritesSurviveAndReadsAreFresh(t *testing.T) { runSeeds(t, simulate) }

// In these worlds an excluded member has heard of the new epoch without the new list, and has won an election by itself.
func TestExcludedMemberDoesNotOutrankItsGroup(t *testing.T) {
	for _, number := range []uint64{2049, 7110, 8164} {
		if fault := simulate(t, number, 0, 0); fault != "" {
			t.Errorf("-seed %d: %s", number, fault)
		}
	}
}

// In these worlds a master lacks a member, and cannot exclude it, because another server has begun an exclusion.
func TestOvertakenMasterNamesAStepThatWorks(t *testing.T) {
	for _, number := range []uint64{6009, 7058} {
		if fault := simulate(t, number, 0, 0); fault != "" {
			t.Errorf("-seed %d: %s", number, fault)
		}
	}
}

// runSeeds runs a simulation with the seeds that the flags name.
func runSeeds(t *testing.T, simulate simulation) {
	t.Parallel()
	first := seed.Or(t, *firstSeed)
	last := first + uint64(seeds()) - 1
	if *onlySeed != 0 {
		first, last = *onlySeed, *onlySeed
	}
	for number := first; number <= last; number++ {
		if fault := simulate(t, number, 0, 0); fault != "" {
			t.Errorf("-seed %d: %s", number, fault)
		}
	}
}

// omission is a rule that a test takes out.
type omission struct {
	name    string
	omitted rules
	wrong   mistake
	from    uint64 // seed at which the search for a violation begins
}

// findViolations checks that a simulation notices each rule that is missing. A change of a machine or of the world may change
// which seeds do.
func findViolations(t *testing.T, simulate simulation, omissions []omission) {
	for _, c := range omissions {
		t.Run(c.name, func(t *testing.T) {
			for number := c.from; number < c.from+5000; number++ {
				if fault := simulate(t, number, c.omitted, c.wrong); isViolation(fault) {
					t.Logf("seed %d: %s", number, fault)
					if fault := simulate(t, number, 0, 0); isViolation(fault) {
						t.Errorf("seed %d proves nothing, since it also fails with all rules: %s", number, fault)
					}
					return
				}
			}
			t.Error("no seed fails without the rule")
		})
	}
}

func TestEachRuleIsNeeded(t *testing.T) {
	need.Long(t)
	t.Parallel()
	findViolations(t, simulate, []omission{
		{"Q1", countReplicas, 0, 70}, {"Q2", 0, showsAtOnce, 9}, {"Q3", keepPromise, 0, 1269}, {"Q4 epochs", compareEpochs, 0, 388},
		{"Q4 start", awaitStart, 0, 8142}, {"Q5", 0, dropsTail, 191}, {"Q6", keepBothLists, 0, 225}, {"Q7", awaitLeases, 0, 3506},
		{"Q8", doubtRestart, 0, 96}, {"Q9", settleNotes, 0, 171},
	})
}

// isViolation tells a wrong answer from a group that does not work.
func isViolation(fault string) bool {
	return strings.Contains(fault, "contradicts") || strings.Contains(fault, "answers a read") || strings.Contains(fault, "settled note") ||
		strings.Contains(fault, "confirmed writes of slot")
}
