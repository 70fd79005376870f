package persist

import (
	"testing"

	"kvorum/base/vfs/errfs"
)

// Whichever step of a move fails, a restart with the configured dir finds the writes from before and after it.
func TestMovingTheAOFSurvivesEveryError(t *testing.T) {
	forEachFault(t, "", func(t *testing.T, during func(*errfs.FS, func())) {
		disk, fsys := newDisk(t)
		must(t, disk.Mkdir("new"))
		r := mustStart(t, fsys, syncedAOF...)
		r.write("INCR n")
		during(fsys, func() { _ = r.setDir("new") }) // a refusal is one of the outcomes
		r.write("INCR n")
		r.exit()
		mustStart(t, disk.Crash(nil), "appendonly yes").want("2", "GET n")
	})
}
