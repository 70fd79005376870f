package cluster

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPromotedReplicaKeepsCopiesThatItCannotSave(t *testing.T) {
	t.Parallel()
	c := startHalfImported(t, "--rdbcompression", "no")
	c.finishAndFail(t)
	limitFiles := func(bytes uint64) {
		if err := unix.Prlimit(c.replica.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil); err != nil {
			t.Fatal(err)
		}
	}
	limitFiles(50_000)
	if err := c.target.StartAgain(); err != nil {
		t.Fatal(err)
	}
	c.Until("the warning", func() bool { return strings.Contains(c.replica.Log(), "written to a file") })
	limitFiles(unix.RLIM_INFINITY)
	c.checkSavedAndDeleted(t)
}
