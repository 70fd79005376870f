//go:build linux

package proc

import (
	"fmt"
	"os"
	"path/filepath"
)

// ThreadsCPU returns the processor time of the threads that a process has now, in nanoseconds. It is exact enough for a
// process that hardly works, which CPU is not.
func ThreadsCPU(pid int) (sum int64, err error) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is right
	if len(files) == 0 {
		return 0, fmt.Errorf("proc: the process %d has no schedstat", pid)
	}
	for _, name := range files {
		var ns int64
		line, err := os.ReadFile(name)
		if err == nil {
			_, err = fmt.Sscan(string(line), &ns)
		}
		if err != nil {
			return 0, fmt.Errorf("proc: %s: %w", name, err)
		}
		sum += ns
	}
	return sum, nil
}
