package process

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"kvorum/netloop/region"
)

// Memory limits of control groups, which containers and units of systemd have. The process is in one
// group of the hierarchy that counts memory, and the limits of all groups above it hold, too:
//
//	/proc/self/cgroup     4:memory:/system.slice/kvorum.service    the group (version 2: 0::/...)
//	/proc/self/mountinfo  ... / /sys/fs/cgroup/memory ... cgroup   where the hierarchy's directories are
//
// In a container only the lowest groups may be visible, at the place where the hierarchy is mounted.

// groupFiles are the names of a control group's files about memory.
type groupFiles struct {
	limits   []string // each has a number of bytes, or "max"
	used     string
	inactive string // field of memory.stat: file pages that the system drops when memory is needed
}

var (
	groupFiles1 = groupFiles{limits: []string{"memory.limit_in_bytes"}, used: "memory.usage_in_bytes", inactive: "total_inactive_file "}
	groupFiles2 = groupFiles{limits: []string{"memory.max", "memory.high"}, used: "memory.current", inactive: "\ninactive_file "}
)

// groupMemory returns the smallest memory limit of the process's control groups, and the smallest
// number of bytes that one of them can still take; math.MaxInt64 without a limit. root is the directory of the
// system's files: "/", except in tests.
func groupMemory(root string) (limit, free int64) {
	limit, free = math.MaxInt64, math.MaxInt64
	read := func(names ...string) string {
		b, _ := os.ReadFile(filepath.Join(append([]string{root}, names...)...)) // a file that is missing sets no limit
		return string(b)
	}
	inspect := func(dir string, files *groupFiles) {
		for _, name := range files.limits {
			size, err := strconv.ParseInt(strings.TrimSpace(read(dir, name)), 10, 64)
			if err != nil || size <= 0 || size > math.MaxInt64/2 { // version 1 writes a very large number for no limit
				continue
			}
			used := numberAfter(read(dir, files.used), "") - numberAfter("\n"+read(dir, "memory.stat"), files.inactive)
			limit, free = min(limit, size), min(free, size-used)
		}
	}
	group1, group2 := memoryGroups(read("proc/self/cgroup"))
	for line := range strings.Lines(read("proc/self/mountinfo")) {
		mount, system, _ := strings.Cut(line, " - ")
		at, kind := strings.Fields(mount), strings.Fields(system)
		group, files := group2, &groupFiles2
		switch {
		case len(at) < 5 || len(kind) < 3:
			continue
		case kind[0] == "cgroup" && strings.Contains(","+kind[2]+",", ",memory,"):
			group, files = group1, &groupFiles1
		case kind[0] != "cgroup2":
			continue
		}
		top, dir := at[4], at[4]
		if inside, ok := strings.CutPrefix(group, strings.TrimSuffix(at[3], "/")+"/"); ok && !strings.HasPrefix(inside, "..") {
			dir = filepath.Join(top, inside)
		}
		for ; len(dir) > len(top); dir = filepath.Dir(dir) {
			inspect(dir, files)
		}
		inspect(top, files)
	}
	inspect("sys/fs/cgroup", &groupFiles2) // the usual place, if the process may not see its mounts
	return limit, free
}

// memoryGroups returns the groups that count the memory of the process, by the text of
// /proc/self/cgroup: of version 1 and of version 2, "" if there is none.
func memoryGroups(text string) (group1, group2 string) {
	for line := range strings.Lines(text) {
		parts := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(parts) < 3:
		case strings.Contains(","+parts[1]+",", ",memory,"):
			group1 = parts[2]
		case parts[1] == "":
			group2 = parts[2]
		}
	}
	return group1, group2
}

// numberAfter returns the number that follows field in text, 0 if there is none.
func numberAfter(text, field string) int64 {
	_, rest, _ := strings.Cut(text, field)
	if words := strings.Fields(rest); len(words) > 0 {
		n, _ := strconv.ParseInt(words[0], 10, 64) // a text that is not a number gives 0
		return n
	}
	return 0
}

// AvailableMemory returns how many bytes this process can have: the machine's RAM, or less if one of its
// control groups has a limit; 0 if the system does not tell. The limit may change at any time.
func AvailableMemory() int64 {
	limit, _ := groupMemory("/")
	if size := SystemMemory(); size != 0 {
		return min(size, limit)
	}
	if limit == math.MaxInt64 {
		return 0
	}
	return limit
}

// BufferMemory returns how many bytes a program can have for buffers: AvailableMemory, or less if ulimit -v leaves less
// address space now; 0 if the system does not tell.
func BufferMemory() int64 {
	available, space := AvailableMemory(), region.FreeAddressSpace()
	if space != math.MaxInt64 && (available == 0 || space < available) {
		return max(space, 1)
	}
	return available
}

// BufferLimit returns the limit for one kind of buffer: usual bytes, but at most 1/share of BufferMemory.
func BufferLimit(usual, share int64) int64 {
	if memory := BufferMemory(); memory > 0 {
		return max(min(usual, memory/share), 1)
	}
	return usual
}

// OutputLimit returns how many bytes of replies may wait in a proxy for slow clients: a quarter of BufferMemory, or up to
// half of it where a quarter is less than 256 MiB.
func OutputLimit() int64 { return max(BufferMemory()/4, BufferLimit(256<<20, 2)) }

// LimitHeap makes the garbage collector keep Go's heap within BufferMemory, unless the environment sets GOMEMLIMIT. It is for
// programs without data: a server adjusts the limit as its data grow.
func LimitHeap() {
	if memory := BufferMemory(); memory > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memory / 4 * 3)
	}
}

// FreeMemory returns how many bytes of memory can be taken without swapping, and how many this
// process can have at all; 0 if the system does not tell.
func FreeMemory() (free, total int64) {
	_, free = groupMemory("/")
	b, _ := os.ReadFile("/proc/meminfo") // a system without this file does not tell
	return min(free, numberAfter(string(b), "MemAvailable:")<<10), AvailableMemory()
}
