package process

import (
	"os"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process the parent of its descendants whose own parents have ended.
func adoptOrphans() error {
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
}
