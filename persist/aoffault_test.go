package persist

import (
	"strings"
	"testing"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/command"
	"kvorum/config"
	"kvorum/engine"
)

// The tests count with INCR, so that a lost write and a repeated one both change the result.

var syncedAOF = []string{"appendonly yes", "appendfsync always"}

// An annotation that cannot be written delays the write after it, and neither loses nor repeats it (W1, W2).
func TestFailedTimestampLosesNoWrite(t *testing.T) {
	forEachFault(t, saverDir+"/appendonlydir", func(t *testing.T, during func(*errfs.FS, func())) {
		disk, fsys := newDisk(t)
		r := mustStart(t, fsys, append(syncedAOF, "aof-timestamp-enabled yes")...)
		during(fsys, func() { r.write("INCR n") })
		mustStart(t, disk.Crash(nil), "appendonly yes", "aof-load-truncated no").want("1", "GET n")
	})
}

// A replica's AOF has commands that are in no stream: the SELECT at the beginning of an incr file, and a writable replica's own writes.
func TestReplicaAOFSurvivesEveryError(t *testing.T) {
	forEachFault(t, saverDir+"/appendonlydir", func(t *testing.T, during func(*errfs.FS, func())) {
		disk, fsys := newDisk(t)
		r := mustStart(t, fsys, append(syncedAOF, "aof-timestamp-enabled yes")...)
		r.eng.Exclusive(func() {
			r.eng.SetRole(engine.Role{Replica: true})
			r.DivertOwn()
		})
		link, master := r.eng.NewWorker(), r.eng.NewSession(nil)
		defer link.Close()
		master.Flags |= command.Internal | command.MasterLink | command.Authenticated
		replicate := func(line string) {
			_, _, err := link.Replicate(master, []byte(commands(line)))
			must(t, err)
		}
		replicate("SELECT 3")
		r.streamDB = 3
		r.FlushAOF()

		during(fsys, func() {
			r.want(":1", "INCR own")
			r.FlushAOF()
			r.KeepBeforeRecovery() // begins another incr file
			r.ask(func() {})
			replicate("INCR n")
			r.FlushAOF()
		})
		r.FlushAOF() // a flush does not retry after an error

		again := mustStart(t, disk.Crash(nil), "appendonly yes", "aof-load-truncated no")
		again.want("1", "GET own")
		again.want("+OK", "SELECT 3")
		again.want("1", "GET n")
	})
}

// Whichever step of keeping the AOF fails, the server's own AOF has every write. The kept AOF has exactly the data from before the
// recovery, or there is a warning and no manifest.
func TestKeepingTheAOFSurvivesEveryError(t *testing.T) {
	const keptDir = "before-recovery-appendonlydir"
	forEachFault(t, saverDir+"/"+keptDir, func(t *testing.T, during func(*errfs.FS, func())) {
		disk, fsys := newDisk(t)
		r := mustStart(t, fsys, syncedAOF...)
		r.write("INCR n")
		during(fsys, func() {
			r.KeepBeforeRecovery()
			r.ask(func() {}) // the links are made in the background
			r.write("INCR n")
		})
		mustStart(t, disk.Crash(nil), "appendonly yes", "aof-load-truncated no").want("2", "GET n")

		r.exit()
		after := disk.Crash(nil)
		if vfs.Exists(after, saverDir+"/"+keptDir+"/appendonly.aof.manifest") {
			mustStart(t, after, "appendonly yes", "appenddirname "+keptDir).want("1", "GET n")
		} else if !strings.Contains(r.log.String(), "are not kept") {
			t.Errorf("no warning\n%s", r.log.String())
		}
	})
}

// setDir does CONFIG SET dir, and waits until the first attempt to move the AOF has ended.
func (r *running) setDir(dir string) error {
	r.cfgMu.Lock()
	err := r.cfg.Set([][2]string{{"dir", dir}}, config.SetContext{AllowProtected: true})
	r.cfgMu.Unlock()
	r.ask(r.followDir)
	return err
}

// The files that the AOF has left in a directory are outdated when it returns there.
func TestAOFMovesBackOverItsOldFiles(t *testing.T) {
	disk, _ := newDisk(t)
	must(t, disk.Mkdir("new"))
	r := mustStart(t, disk, syncedAOF...)
	for _, dir := range []string{"new", saverDir} {
		r.write("INCR n")
		must(t, r.setDir(dir))
	}
	r.write("INCR n")
	after := disk.Crash(nil)
	must(t, after.Remove("new/"+manifestPath))
	mustStart(t, after, "appendonly yes").want("3", "GET n")
}

// CONFIG SET must not make a server write over the AOF of another one (COMPAT.md: aof-dir, aof-lock).
func TestAOFOfARunningServerIsNotTakenOver(t *testing.T) {
	for name, c := range map[string]struct {
		directives []string
		set        [2]string
	}{
		"dir":        {[]string{"appendonly yes", "dir other"}, [2]string{"dir", saverDir}},
		"appendonly": {[]string{"port 1"}, [2]string{"appendonly", "yes"}}, // the port only names the directory record
	} {
		t.Run(name, func(t *testing.T) {
			disk, _ := newDisk(t)
			must(t, disk.Mkdir("other"))
			owner := mustStart(t, disk, syncedAOF...)
			owner.write("INCR n")

			r := mustStart(t, disk, c.directives...)
			r.cfgMu.Lock()
			err := r.cfg.Set([][2]string{c.set}, config.SetContext{AllowProtected: true})
			r.cfgMu.Unlock()
			if err == nil {
				t.Error("CONFIG SET has succeeded")
			}
			r.ask(r.tick)
			r.exit()

			owner.write("INCR n")
			mustStart(t, disk.Crash(nil), "appendonly yes").want("2", "GET n")
		})
	}
}
