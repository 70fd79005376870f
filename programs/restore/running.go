package restore

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/process"
)

// A server that runs with other options than its file has, such as --port, is not found at the file's address. It would go on serving
// its old data, and save them over the backup. Every server works in its data directory, so on Linux /proc shows it.

const (
	exitWaitMax = 5 * time.Second // longest wait for a server that has been shut down, and whose process has not ended yet
	exitEvery   = 50 * time.Millisecond
)

// otherDump returns the name of an RDB file in a directory that has none of the known names, or "". It may be that of another server:
// several can share a directory.
func otherDump(dir string, known ...string) string {
	entries, _ := os.ReadDir(dir) // the restore reports a directory that it cannot read
	for _, e := range entries {
		if name := e.Name(); !slices.Contains(known, name) && strings.HasSuffix(name, ".rdb") && !strings.HasPrefix(name, "temp-") && !strings.HasPrefix(name, "restore-") {
			return name
		}
	}
	return ""
}

// serverStayingIn returns the process ID and the title of a server that works in a directory and does not end soon, or 0.
func serverStayingIn(dir string) (pid int, title string) {
	process.Until(context.Background(), exitEvery, exitWaitMax, func() bool { pid, title = serverIn(dir); return pid == 0 })
	return pid, title
}

// serverIn returns the process ID and the title of a server that works in a directory, or 0. Only root sees those of other users.
func serverIn(dir string) (pid int, title string) {
	wanted, err := os.Stat(dir)
	if err != nil {
		return 0, ""
	}
	entries, _ := os.ReadDir("/proc") // other systems have none
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		current, err := os.Stat(filepath.Join("/proc", e.Name(), "cwd"))
		if err != nil || !os.SameFile(current, wanted) {
			continue
		}
		line, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline")) // empty for a process that has ended
		if name := serverName(string(line)); name != "" {
			return id, name
		}
	}
	return 0, ""
}

// serverName returns the name of the program if a command line, or the title that has replaced it, is that of a data server; else "".
// The other words may be passwords.
func serverName(line string) string {
	words := strings.Fields(strings.ReplaceAll(line, "\x00", " "))
	if len(words) == 0 || slices.Contains(words, "[sentinel]") || slices.Contains(words, "--sentinel") {
		return ""
	}
	name := filepath.Base(words[0])
	switch {
	case slices.Contains([]string{"redis-server", "valkey-server", "kvorum-server"}, name):
		return name
	case len(words) > 1 && words[1] == "server" && (strings.HasPrefix(name, "kvorum") || words[0] == os.Args[0]):
		return name + " server"
	case len(words) > 1 && words[1] == "server" && words[0] == "/proc/self/exe": // started by an earlier restore
		return "kvorum server"
	}
	return ""
}
