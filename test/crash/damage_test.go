package crash

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"kvorum/base/vfs"
	"kvorum/internal/seed"
)

// damage is what a bad disk or a careless operator does to the files of an AOF.
type damage struct {
	name   string
	suffix string                                   // of the names of the files
	edit   func(b []byte, random *rand.Rand) []byte // returns the new content; nil removes the file
}

const changedValue = "changed-value"

var damages = []damage{
	{"last-command-missing", ".incr.aof", func(b []byte, _ *rand.Rand) []byte { return b[:bytes.LastIndex(b, []byte("\n*"))+1] }},
	{"truncated", ".incr.aof", func(b []byte, random *rand.Rand) []byte { return b[:random.IntN(len(b))] }},
	{"emptied", ".incr.aof", func(b []byte, _ *rand.Rand) []byte { return b[:0] }},
	{"zeroed-tail", ".incr.aof", func(b []byte, random *rand.Rand) []byte { clear(b[random.IntN(len(b)):]); return b }},
	{changedValue, ".incr.aof", func(b []byte, _ *rand.Rand) []byte { return bytes.ReplaceAll(b, []byte("\nv"), []byte("\nw")) }},
	{"base-emptied", ".base.rdb", func(b []byte, _ *rand.Rand) []byte { return b[:0] }},
	{"base-not-listed", ".manifest", func(b []byte, _ *rand.Rand) []byte { return b[bytes.IndexByte(b, '\n')+1:] }},
	{"history-removed", ".history", func([]byte, *rand.Rand) []byte { return nil }},
	{"all-removed", "", func([]byte, *rand.Rand) []byte { return nil }},
}

// isTested reports whether the damage is tested after a failure. sampled says that a short run includes the failure.
func (d damage) isTested(how failure, sampled bool) bool {
	if d.name == changedValue {
		// Only the checksums in the history file reveal it. The server leaves that file to the kernel's writeback, which
		// vfs.Mem does not have.
		return how == kill
	}
	return sampled || exhaustive()
}

// damageAOF changes the files of a machine that is down.
func (g *group) damageAOF(m *machine, d damage) {
	g.logf("the AOF of %s is damaged: %s", m.name, d.name)
	dir := path.Join(m.dir, "appendonlydir")
	names, err := m.disk.List(dir)
	g.must(err)
	for _, name := range names {
		if !strings.HasSuffix(name, d.suffix) {
			continue
		}
		name = path.Join(dir, name)
		b, err := vfs.ReadFile(m.disk, name)
		g.must(err)
		if b = d.edit(b, g.random); b == nil {
			g.must(m.disk.Remove(name))
		} else {
			g.must(vfs.WriteFile(m.disk, name, b))
		}
	}
	g.must(m.disk.SyncDir(dir))
}

// All three members have all writes and crash, and the AOF of one is damaged. Its data do not replace those of the other two,
// whether it was the master or a replica. A server may refuse to load the AOF: the operator then removes it.
func TestDamagedAOFDoesNotReplaceSoundOnes(t *testing.T) {
	t.Parallel()
	first := seed.Or(t, *firstSeed)
	r := runner{t: t}
	defer r.wait()
	removal := damages[slices.IndexFunc(damages, func(d damage) bool { return d.name == "all-removed" })]
	for i, d := range damages {
		for victim, role := range []string{"master", "replica"} {
			for k, how := range []failure{powerLoss, kill} {
				if !d.isTested(how, k == victim) {
					continue
				}
				seed := first<<32 | uint64(i<<16|victim<<8|k)
				r.run(fmt.Sprintf("%s,%s,%s", d.name, role, how), func(t *testing.T) {
					g := newGroup(t, seed, always)
					g.form()
					rewriteAll(g) // so that the base file has keys
					g.awaitRewrites()
					g.write(4)
					g.awaitFsyncs()
					g.crash(how, g.all...)
					m := g.all[victim]
					g.damageAOF(m, d)
					g.start(m)
					if !g.awaitStart(m) {
						g.crash(kill, m)
						g.damageAOF(m, removal)
					}
					g.start(g.all...)
					g.checkRecovery()
				})
			}
		}
	}
}
