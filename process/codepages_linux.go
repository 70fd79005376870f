package process

import (
	"fmt"
	"os"
	"strings"
	"syscall"
)

// UnmapStartupPages takes the program's code and constants out of the process's RSS. The initialization of all packages touches the
// binary everywhere, and the kernel maps the neighbours of each page, while a server then runs a small part of it. The pages stay in the
// page cache, so those that are needed come back without I/O.
func UnmapStartupPages() {
	smaps, _ := os.ReadFile("/proc/self/smaps") // without it, the pages stay
	for _, m := range unchangedMappings(string(smaps)) {
		_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, m.start, m.end-m.start, syscall.MADV_DONTNEED) // fails for locked memory
	}
}

type mapping struct{ start, end uintptr }

// unchangedMappings returns the read-only mappings of files in which no page differs from the file. Relocations and a debugger's
// breakpoints are such differences, and would be lost.
func unchangedMappings(smaps string) (found []mapping) {
	var current mapping
	isReadOnlyFile := false
	for line := range strings.Lines(smaps) {
		switch f := strings.Fields(line); {
		case len(f) >= 5 && !strings.HasSuffix(f[0], ":"): // range, permissions, offset, device, inode
			_, err := fmt.Sscanf(f[0], "%x-%x", &current.start, &current.end)
			isReadOnlyFile = err == nil && (f[1] == "r--p" || f[1] == "r-xp") && f[4] != "0"
		case isReadOnlyFile && len(f) >= 2 && f[0] == "Anonymous:":
			isReadOnlyFile = f[1] == "0"
		case isReadOnlyFile && len(f) >= 2 && f[0] == "Swap:" && f[1] == "0":
			found = append(found, current)
		}
	}
	return found
}
