package crash

import (
	"bytes"
	"path"
	"slices"
	"strings"
	"testing"

	"kvorum/base/vfs"
)

// intactGroup returns a group with min-sync-restart-wait whose master is a, and whose members are intact.
func intactGroup(t *testing.T, p persistence) *group {
	g := newGroup(t, *firstSeed, p)
	g.directives = append(g.directives, "min-sync-restart-wait 1")
	g.form()
	for _, m := range g.all {
		g.await(m.name+" is intact", func() bool { return g.info(m, "replication")["sync_intact"] == "1" })
	}
	g.awaitFsyncs()
	return g
}

// awaitReason waits until a machine gives a reason why its group does not work.
func (g *group) awaitReason(m *machine, reason string) {
	g.t.Helper()
	g.await(m.name+" says: "+reason, func() bool { return strings.Contains(g.info(m, "replication")["sync_promise_reason"], reason) })
}

func TestTwoIntactMembersResume(t *testing.T) {
	t.Parallel()
	r := runner{t: t}
	defer r.wait()
	r.run("all fail, and only one of the two has the last writes", func(t *testing.T) {
		g := intactGroup(t, always)
		g.partition(g.c, g.a)
		g.write(4)
		g.crash(powerLoss, g.all...)
		g.start(g.b, g.c)
		failsOver(g)
	})
	r.run("one is away, and the master restarts", func(t *testing.T) {
		g := intactGroup(t, everysec)
		g.crash(powerLoss, g.c)
		g.write(4)
		g.crash(powerLoss, g.a)
		g.start(g.a)
		goesOn(g)
	})
	r.run("the third saves the writes that were not fsynced", func(t *testing.T) {
		g := intactGroup(t, everysec)
		for _, m := range g.all {
			g.await(m.name+" stops its fsyncs", func() bool { return !isError(g.ask(m, "CONFIG", "SET", "appendfsync", "no")) })
		}
		g.await("a write is acknowledged", func() bool { return !isError(g.ask(g.a, "SET", "unsynced", "v")) })
		g.crash(kill, g.a)
		g.crash(powerLoss, g.b, g.c)
		g.start(g.b, g.c)
		failsOver(g)
		g.start(g.a)
		g.checkRecovery()
		kept := string(g.ask(g.c, "GET", "unsynced").Str) == "v" // an fsync may have been under way
		if !kept && !strings.Contains(g.log.String(), "diverged-") {
			t.Error("the write is lost, and in no diverged file")
		}
	})
}

func TestNothingIsAcknowledgedBeforeTheGapIsRecorded(t *testing.T) {
	t.Parallel()
	r := runner{t: t}
	defer r.wait()
	for i, role := range []string{"master", "replica"} {
		r.run(role, func(t *testing.T) {
			g := intactGroup(t, everysec)
			g.crash(powerLoss, g.c)
			m := g.all[i]
			m.groupFileFails.Store(true)
			g.await("the AOF is off", func() bool { return !isError(g.ask(m, "CONFIG", "SET", "appendonly", "no")) })
			g.awaitReason(m, "its group file does not say so yet")
			g.await("the record has failed", func() bool { return strings.Contains(g.log.String(), "group cannot be saved") })
			if !isError(g.ask(g.a, "SET", "unlogged", "v")) {
				t.Error("a write is acknowledged")
			}
			m.groupFileFails.Store(false)
			goesOn(g)
		})
	}
}

// In each story b ends with files that may lack what it has acknowledged long ago. A second start does not forget that.
func TestMemberWithoutItsAOFIsNotIntact(t *testing.T) {
	t.Parallel()
	r := runner{t: t}
	defer r.wait()
	for name, story := range map[string]func(g *group){
		"AOF off": func(g *group) {
			g.await("the AOF is off", func() bool { return !isError(g.ask(g.b, "CONFIG", "SET", "appendonly", "no")) })
			g.write(1)
			g.crash(kill, g.a, g.b)
		},
		"AOF damaged": func(g *group) {
			g.crash(kill, g.a, g.b)
			g.damageAOF(g.b, damages[slices.IndexFunc(damages, func(d damage) bool { return d.name == "base-not-listed" })])
		},
		"an earlier version has run": func(g *group) {
			g.crash(kill, g.a, g.b)
			name := path.Join(g.b.dir, "kvorum-"+g.b.port+".json")
			record, err := vfs.ReadFile(g.b.disk, name)
			g.must(err)
			g.must(vfs.WriteFile(g.b.disk, name, bytes.ReplaceAll(record, []byte(`"custody"`), []byte(`"dropped"`))))
		},
	} {
		r.run(name, func(t *testing.T) {
			g := intactGroup(t, everysec)
			g.crash(powerLoss, g.c)
			story(g)
			for range 2 {
				g.start(g.a, g.b)
				g.awaitReason(g.a, g.b.port+" has not caught up since its start, and has no intact AOF")
				g.crash(kill, g.a, g.b)
			}
		})
	}
}
