package crash

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"kvorum/internal/seed"
)

var (
	seeds     = flag.Int("seeds", 12, "number of seeds of TestGroupSurvivesRandomCrashes")
	firstSeed = flag.Uint64("seed", 0, "first seed; 0: KVORUM_SEED")
)

// scenario is something that a group does with its files. The crash comes during act.
type scenario struct {
	name       string
	prepare    func(g *group)
	act        func(g *group)
	operations int  // about how many file operations act takes with appendfsync always
	restarts   bool // prepare crashes members, too, which only appendfsync always survives without loss
	// The names of the machines of which one serves a full resync during act, and of those that serve none.
	full, notFull string
}

const firstStart = "first-start"

var scenarios = []scenario{
	{name: firstStart, prepare: func(*group) {}, act: startAll, operations: 240, full: "a"},
	{name: "election-partial-resync", prepare: leaveBehind(false), act: promoteC, operations: 150, notFull: "b"},
	{name: "election-full-resync", prepare: leaveBehind(true), act: promoteC, operations: 170, full: "b"},
	{name: "full-resync", prepare: leaveBehind(true), act: (*group).heal, operations: 90, full: "a"},
	{name: "rewrite", prepare: (*group).form, act: rewriteAll, operations: 160, notFull: "abc"},
	{name: "restart", prepare: crashWithLaggard, act: startAll, operations: 160, restarts: true},
	{name: "restart-full-resync", prepare: crashAfterFailover, act: startAll, operations: 190, restarts: true, full: "bc"},
	{name: "switchover", prepare: (*group).form, act: promoteC, operations: 150},
	{name: "failover", prepare: crashMaster, act: replaceMaster, operations: 170, restarts: true},
}

func startAll(g *group) { g.start(g.all...) }

// leaveBehind returns a step after which c lacks acknowledged writes, and does not reach the master.
func leaveBehind(beyondBacklog bool) func(g *group) {
	return func(g *group) {
		g.form()
		g.awaitEqualData()
		g.partition(g.c, g.a)
		if beyondBacklog {
			g.overflowBacklog(g.a)
		}
		g.write(1 + g.random.IntN(3))
	}
}

// promoteC makes c the master. If it is behind, it has to copy the data of b first.
func promoteC(g *group) {
	g.promote(g.c)
	g.heal()
}

// crashMaster crashes a while c lacks acknowledged writes.
func crashMaster(g *group) {
	leaveBehind(g.random.IntN(2) == 0)(g)
	g.crash(pick(g.random, failures...), g.a)
	g.heal()
}

// replaceMaster promotes c while a is down, and starts a when c has data that a lacks.
func replaceMaster(g *group) {
	g.promote(g.c)
	g.write(1)
	g.start(g.a)
}

func rewriteAll(g *group) {
	for _, m := range g.all {
		g.await(m.name+" begins a rewrite", func() bool { return !isError(g.ask(m, "BGREWRITEAOF")) })
	}
}

// crashWithLaggard crashes all machines while c lacks acknowledged writes.
func crashWithLaggard(g *group) {
	leaveBehind(false)(g)
	g.crash(pick(g.random, failures...), g.all...)
	g.heal()
}

// crashAfterFailover crashes all machines while a, whose configuration makes it a candidate, is a replica and far behind.
func crashAfterFailover(g *group) {
	g.form()
	for g.awaitWhole() != g.b { // on an overloaded machine a may take over again
		g.promote(g.b)
	}
	g.crash(pick(g.random, failures...), g.a)
	g.overflowBacklog(g.b)
	g.write(1 + g.random.IntN(3))
	g.crash(pick(g.random, failures...), g.b, g.c)
}

// play runs act while the client writes, and waits until the group is at rest.
func (s *scenario) play(g *group) {
	g.pending = 3
	s.act(g)
	g.awaitWhole()
	g.write(2)
	g.awaitRewrites()
}

// crashPlan is one run. What it leaves open is drawn from the seed.
type crashPlan struct {
	*scenario
	seed        uint64
	persistence persistence
	at          int // file operation of the scenario before which the crash comes
	victims     int // how many machines crash
}

// recoveryOperations is about how many file operations follow the restart of a group.
const recoveryOperations = 80

// run reports whether the scenario had as many file operations as the plan needs. If not, the crash comes at its end.
func (p crashPlan) run(t *testing.T) (reached bool) {
	g := newGroup(t, p.seed, p.persistence)
	random := rand.New(rand.NewPCG(p.seed, 4)) // g.random serves the workload, whose draws depend on timing
	draw := func(n int) (victims []*machine) {
		for _, i := range random.Perm(len(g.all))[:n] {
			victims = append(victims, g.all[i])
		}
		return victims
	}
	victims := draw(p.victims)
	// During a first start some machines are no members yet: promoting one of these would found a second group.
	failover := random.IntN(3) == 0 && p.name != firstStart
	again := random.IntN(2) == 0
	g.logf("%s, crash of %d before operation %d", p.name, p.victims, p.at)

	p.prepare(g)
	g.arm(p.at, pick(random, failures...), victims)
	p.play(g)
	reached = g.disarm() == p.at
	g.pending = 0
	g.heal()

	// Any two disks have all acknowledged writes between them.
	if failover && len(victims) == len(g.all) {
		survivors := draw(2)
		g.salvage(survivors[0], survivors[1])
		again = false // another crash would find the group short of a member
	}
	// The other two go on without a single victim, if both counted when it crashed.
	if failover && len(victims) == 1 && g.tryPromote(pick(random, g.others(victims...)...)) {
		g.pending = 2
	}
	if again {
		if p.persistence == always {
			victims = draw(1 + random.IntN(len(g.all)))
		}
		g.arm(1+random.IntN(recoveryOperations), pick(random, failures...), victims)
		g.start(g.all...)
		g.write(2)
		g.awaitWhole()
		g.disarm()
		g.pending = 0
	}
	g.start(g.all...)
	g.checkRecovery()
	if p.persistence != noAOF {
		g.checkDisks(victims)
	}
	return reached
}

// salvage goes on with two machines that are down, and gives the third one an empty disk.
func (g *group) salvage(master, replica *machine) {
	g.t.Helper()
	g.loseDisk(g.others(master, replica)[0], master)
	g.start(master, replica)
	g.await("two members are salvaged", func() bool {
		// Without ACCEPT-LOSS the reply names the members that do not answer.
		risk := string(g.ask(master, "SYNCGROUP", "SALVAGE").Str)
		g.logf("%s: SYNCGROUP SALVAGE: %s", master.name, risk)
		return strings.Contains(risk, "ACCEPT-LOSS") && !strings.Contains(risk, ":"+replica.port) &&
			!isError(g.ask(master, "SYNCGROUP", "SALVAGE", "ACCEPT-LOSS"))
	})
}

// tryPromote asks a machine once to become the master, and reports whether it is.
func (g *group) tryPromote(m *machine) bool {
	reply := g.ask(m, "REPLICAOF", "NO", "ONE")
	g.logf("%s: REPLICAOF NO ONE: %s", m.name, reply.Text())
	return !reply.IsError()
}

// Each scenario does what its name says, so that crashes in it test that.
func TestGroupScenariosResyncAsNamed(t *testing.T) {
	t.Parallel()
	first := seed.Or(t, *firstSeed)
	r := runner{t: t}
	defer r.wait()
	for _, s := range scenarios {
		r.run(s.name, func(t *testing.T) {
			g := newGroup(t, first, always)
			served := func(names string) (n int64) {
				for _, m := range g.all {
					if strings.Contains(names, m.name) {
						n += g.info(m, "stats").Number("sync_full")
					}
				}
				return n
			}
			s.prepare(g)
			full, notFull := served(s.full), served(s.notFull)
			g.arm(math.MaxInt, kill, nil)
			s.play(g)
			t.Logf("%d file operations", g.disarm())
			if s.full != "" && served(s.full) == full {
				t.Errorf("no full resync from %s", s.full)
			}
			if served(s.notFull) != notFull {
				t.Errorf("a full resync from %s", s.notFull)
			}
			g.checkRecovery()
		})
	}
}

// With appendfsync always, one, two or all three members may crash before any file operation of a scenario, and again while they
// recover. The group comes back by itself with all acknowledged writes. With KVORUM_CRASHES=all, -run and the name of a subtest
// repeat it, as far as the order of goroutines allows.
func TestGroupSurvivesCrashAtEveryFileOperation(t *testing.T) {
	t.Parallel()
	first := seed.Or(t, *firstSeed)
	r := runner{t: t}
	defer r.wait()
	for i, s := range scenarios {
		for victims := 1; victims <= 3; victims++ {
			var furthest atomic.Int64 // about the last point that a run has reached
			crashAt := func(at int) {
				seed := first<<32 | uint64(i<<24|victims<<16|at)
				r.run(fmt.Sprintf("%s,victims=%d,at=%d", s.name, victims, at), func(t *testing.T) {
					if (crashPlan{&s, seed, always, at, victims}).run(t) {
						furthest.Store(max(furthest.Load(), int64(at)))
					}
				})
			}
			if !exhaustive() {
				crashAt(s.operations * victims / 5)
				continue
			}
			// The number of operations varies with timing, so the points go on while runs reach them.
			for at := 1; at <= max(s.operations, int(furthest.Load())+*atOnce); at++ {
				crashAt(at)
			}
		}
	}
}

// exhaustive reports whether all crashes are tested, and not a sample.
func exhaustive() bool { return stride() == 1 }

// The same holds for crashes that are drawn from a seed, and for the crash of one member with any persistence.
// -seed N -seeds 1 repeats a run.
func TestGroupSurvivesRandomCrashes(t *testing.T) {
	t.Parallel()
	r := runner{t: t}
	defer r.wait()
	first := seed.Or(t, *firstSeed)
	for seed := first; seed < first+uint64(*seeds); seed++ {
		random := rand.New(rand.NewPCG(seed, 1))
		s := pick(random, scenarios...)
		p := crashPlan{&s, seed, always, 1 + random.IntN(s.operations), 1 + random.IntN(3)}
		if p.victims == 1 && !s.restarts {
			p.persistence = pick(random, always, everysec, noAOF)
		}
		if p.persistence == noAOF {
			p.at = 1 + p.at/3 // the group file and RDB files are all that is written
		}
		r.run(fmt.Sprintf("seed=%d,%s,%s", seed, s.name, p.persistence), func(t *testing.T) { p.run(t) })
	}
}
