package crash

import (
	"testing"

	"kvorum/internal/seed"
)

// outage is a row of the table "What survives what" in docs/ops/sync.md, or one of the cases in a row. Its story begins with a
// group whose master is a, and in which c lacks the last writes because it is partitioned from a.
type outage struct {
	name  string
	story func(g *group, p persistence)
}

var outages = []outage{
	{"one process/master", func(g *group, _ persistence) { g.crash(kill, g.a); failsOver(g) }},
	{"one process/replica", func(g *group, _ persistence) { g.crash(kill, g.b); g.heal(); goesOn(g) }},
	{"one machine/master", func(g *group, _ persistence) { g.crash(powerLoss, g.a); failsOver(g) }},
	{"one machine/replica", func(g *group, _ persistence) { g.crash(powerLoss, g.b); g.heal(); goesOn(g) }},
	{"one disk/master", func(g *group, _ persistence) { g.loseDisk(g.a, g.c); failsOver(g) }},
	{"one disk/replica", func(g *group, _ persistence) { g.loseDisk(g.b, g.a); g.heal(); goesOn(g) }},
	{"two processes", func(g *group, p persistence) { g.crash(kill, g.a, g.b); waitsForAll(g, p) }},
	{"two machines", func(g *group, p persistence) { g.crash(powerLoss, g.a, g.b); waitsForAll(g, p) }},
	{"all three", func(g *group, p persistence) { g.crash(powerLoss, g.all...); waitsForAll(g, p) }},
	{"two disks", func(g *group, _ persistence) { g.loseDisk(g.a, g.c); g.loseDisk(g.b, g.c); salvagesThird(g) }},
	{"site with one/master", func(g *group, _ persistence) { g.partition(g.a, g.b, g.c); failsOver(g) }},
	{"site with one/replica", func(g *group, _ persistence) { g.heal(); g.partition(g.b, g.a, g.c); goesOn(g) }},
	{"site with two", func(g *group, p persistence) {
		g.partition(g.c, g.a, g.b) // the site loses its network first, and then its power
		g.write(2)
		g.crash(powerLoss, g.a, g.b)
		g.heal()
		waitsForAll(g, p)
	}},
}

// goesOn checks "nothing is lost, and the group goes on" while the failed machine is still away.
func goesOn(g *group) {
	g.read()
	g.write(3)
}

// failsOver does the same after a failure of the master. It promotes c, which lacks the last writes.
func failsOver(g *group) {
	g.promote(g.c)
	goesOn(g)
}

// waitsForAll checks that no master is elected while a is down, and says what may be lost.
func waitsForAll(g *group, p persistence) {
	g.start(g.b, g.c)
	if !g.awaitStart(g.b) || !g.awaitStart(g.c) {
		g.t.Fatal("a server does not start")
	}
	if g.tryPromote(g.c) || g.reconnect() {
		g.t.Fatal("the group has a master although a is down, and b may have lost writes")
	}
	if p != always {
		g.allowLoss()
	}
}

// salvagesThird checks "an operator goes on with the third; the last writes may be lost".
func salvagesThird(g *group) {
	g.await("c is salvaged", func() bool { return !isError(g.ask(g.c, "SYNCGROUP", "SALVAGE", "ACCEPT-LOSS")) })
	g.allowLoss()
}

// persistAll returns when all machines have all writes so far on their disks: in the AOF, or else in an RDB file.
func (g *group) persistAll(p persistence) {
	g.t.Helper()
	if p != noAOF {
		g.awaitFsyncs()
		return
	}
	g.awaitEqualData()
	for _, m := range g.all {
		g.await(m.name+" has saved", func() bool { return !isError(g.ask(m, "SAVE")) })
	}
}

// Each cell of the table "What survives what" in docs/ops/sync.md holds, here with an unlimited restart wait.
// The last writes before an outage are on a and b only.
// Where a cell allows their loss, the writes that all machines had on disk before must survive.
func TestWhatSurvivesWhat(t *testing.T) {
	t.Parallel()
	first := seed.Or(t, *firstSeed)
	r := runner{t: t}
	defer r.wait()
	for i, o := range outages {
		for j, p := range []persistence{noAOF, everysec, always} {
			r.run(o.name+"/"+string(p), func(t *testing.T) {
				g := newGroup(t, first<<32|uint64(i<<8|j), p)
				g.workload = newWorkload(4)
				g.form()
				g.write(8)
				g.persistAll(p)
				g.checkpoint()
				g.partition(g.c, g.a)
				g.write(4)
				o.story(g, p)
				g.heal()
				g.start(g.all...)
				g.checkRecovery()
			})
		}
	}
}
