package site

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"kvorum/internal/acked"
)

// One deployment goes through a switchover and back, a promotion while the old site goes on serving, and a rejoin.
func TestDrill(t *testing.T) {
	inBothModes(t, func(w *world) {
		f := w.startFollowers()
		w.share(w.west[0], "before")
		f.awaitAt(w.east)
		f.wantNoReads()
		f.switchOverAndBack()
		f.promoteDuringPartition()
	})
}

func (f *followers) switchOverAndBack() {
	if f.mode == synchronous {
		defer f.recordHistory()()
	}
	writes := f.startLoad(f.nodes(), lightRate).await(10)
	for _, site := range [][]node{f.west, f.east} {
		f.switchover(site)
		f.awaitAt(site)
		writes.await(10).wantAt(site)
	}
	writes.stop()
}

func (f *followers) promoteDuringPartition() {
	old := f.startLoad(f.east, lightRate).await(10)
	f.awaitCaughtUp(f.west...)
	f.partition(east, west)
	lostMark, lostAt := f.awaitBackup(f.east), time.Now()
	if failed := old.finish().failed; failed != nil {
		f.Fatalf("writes fail without the standbys: %v", failed)
	}
	f.failOverEast()

	checkPromise := old.promised()
	f.promote()
	checkPromise()
	fresh := f.startLoad(f.west, lightRate).await(10)
	f.awaitClients(f.west, "proxy") // the libraries have no reason to leave a site that serves
	f.awaitBackup(f.west)

	change := f.east[0].Must("SHARED", "PREPARE", "USER", "stale", "on", ">secret")
	f.east[0].Must("SHARED", "MERGE", string(change.Str))
	f.awaitUser("stale", f.east)

	f.heal()
	f.awaitFenced(f.east...)
	f.awaitClients(f.west, f.libraries...)
	f.share(f.east[0], "after")
	old.wantInFiles(f.rejoin())
	f.awaitAt(f.west)
	fresh.finish().wantAt(f.west)
	f.awaitUser("before", f.nodes())
	f.awaitUser("after", f.nodes())
	if slices.ContainsFunc(f.west, func(n node) bool { return n.hasUser("stale") }) {
		f.Error("a user of the replaced site has reached the promoted one")
	}
	f.must(f.restores(lostMark, "--at", lostAt.Format(time.RFC3339Nano)))
	f.run(app, "backup", "verify", f.repository)
}

// wantInFiles checks that the RDB files which rejoin has printed have all writes.
func (l *load) wantInFiles(output string) {
	var saved []string
	for _, path := range regexp.MustCompile(`/\S+/fenced-\S+\.rdb`).FindAllString(output, -1) {
		dir := l.w.TempDir()
		l.w.must(os.Symlink(path, filepath.Join(dir, "dump.rdb")))
		reader := l.w.startServer(app, "--dir", dir)
		for _, key := range reader.Must("KEYS", "*").Elems {
			saved = append(saved, string(key.Str))
		}
		l.w.kill(reader)
	}
	for _, writes := range l.acknowledged() {
		if err := writes.CheckSet(saved).Only(acked.Lost).Err(); err != nil {
			l.w.Fatalf("in the saved files: %v", err)
		}
	}
}
