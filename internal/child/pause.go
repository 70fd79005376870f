package child

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// Pause stops a process by SIGSTOP, and returns when it stands still. The signal alone is not enough: the threads of the process
// run on until one of them has been scheduled and has told the others, and may answer a request meanwhile. Without /proc Pause
// only sends the signal.
func Pause(pid int) error {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return err
	}
	for runs(pid) {
		time.Sleep(time.Millisecond)
	}
	return nil
}

// runs reports whether a process has a thread that has neither stopped nor ended.
func runs(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, name := range threads {
		stat, _ := os.ReadFile(name) // a thread that has ended has no file
		// The state follows the name of the program, which stands in brackets.
		if state := stat[bytes.LastIndexByte(stat, ')')+1:]; len(state) > 1 && !bytes.ContainsAny(state[1:2], "TtZX") {
			return true
		}
	}
	return false
}
