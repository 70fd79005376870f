package upgrade

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// source is one way in which a version has stored its data.
type source struct {
	name  string
	flags []string // options for the server that loads the data
	aof   bool     // an AOF; otherwise an RDB file
}

// sources are the ways of all versions; data.txt has a section for each.
var sources = []source{
	{name: "dump-9.rdb"}, {name: "dump-10.rdb"}, {name: "dump-11.rdb"}, {name: "dump-12.rdb"},
	{name: "appendonlydir", aof: true}, {name: "commands/appendonlydir", aof: true},
}

// versions returns the directories of testdata that have the data of a version.
func versions(t *testing.T) []string {
	t.Helper()
	dirs := samples(t, "data.txt")
	for i := range dirs {
		dirs[i] = filepath.Dir(dirs[i])
	}
	return dirs
}

// load starts the server of this repository with a copy of the data that a version has stored.
func load(t *testing.T, version string, from source) *client {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(version, filepath.FromSlash(from.name))
	flags := append([]string{"--dir", dir}, from.flags...)
	var err error
	if from.aof {
		err = os.CopyFS(filepath.Join(dir, "appendonlydir"), os.DirFS(path))
		flags = append(flags, "--appendonly", "yes")
	} else {
		var b []byte
		if b, err = os.ReadFile(path); err == nil {
			err = os.WriteFile(filepath.Join(dir, "dump.rdb"), b, 0o644)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	c := dial(t, peer.StartKvorum(t, flags...))
	c.awaitLoad()
	return c
}

func (c *client) awaitLoad() {
	wait.For(c.T, "the end of loading", func() bool { return c.info("loading") == "0" })
}

// Every file of every version is loaded completely: all keys are there, with the values, expiry
// times and groups that the version has shown.
func TestStoredDataLoadWhole(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t) {
		expected := readSections(t, filepath.Join(version, "data.txt"))
		for _, from := range sources {
			t.Run(filepath.Base(version)+"/"+from.name, func(t *testing.T) {
				t.Parallel()
				want := expected[from.name]
				if len(want) < 30 {
					t.Fatalf("data.txt tells of %d keys", len(want))
				}
				compare(t, load(t, version, from).describe(), want)
			})
		}
	}
}

// The AOF of each version still names the replication ID of its data, so that replicas need
// no full synchronization.
func TestLogGoesOnWithItsHistory(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t) {
		want := readSections(t, filepath.Join(version, "data.txt"))["history"]
		c := load(t, version, source{name: "appendonlydir", aof: true})
		compare(t, []string{c.info("master_replid2"), c.info("second_repl_offset")}, want)
	}
}

// compare reports the lines that differ.
func compare(t *testing.T, got, want []string) {
	t.Helper()
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("missing: %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("not there before: %s", line)
		}
	}
}

// readSections reads a file of lines below headings: "== heading".
func readSections(t *testing.T, path string) map[string][]string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	sections, heading := map[string][]string{}, ""
	for line := range strings.SplitSeq(strings.TrimSpace(string(b)), "\n") {
		if name, ok := strings.CutPrefix(line, "== "); ok {
			heading = name
			continue
		}
		sections[heading] = append(sections[heading], line)
	}
	return sections
}

// copyOut copies a file or directory that a server has written into testdata.
func copyOut(t *testing.T, from, to string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(from)
	if err == nil && info.IsDir() {
		err = os.CopyFS(to, os.DirFS(from))
	} else if err == nil {
		var b []byte
		if b, err = fs.ReadFile(os.DirFS(filepath.Dir(from)), filepath.Base(from)); err == nil {
			err = os.WriteFile(to, b, 0o644)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestReportCountsKeysByModuleType(t *testing.T) {
	t.Parallel()
	out, err := exec.Command(peer.Binary(t), "check-rdb", "--report", "testdata/f72d078f/dump-11.rdb").Output()
	report := strings.Join(strings.Fields(string(out)), " ")
	for _, row := range []string{"module-value 7 ", "module type keys bytes ", "ReJSON-RL 2 ", "MBbloom-- 1 ", "TDIS-TYPE 1 "} {
		if err != nil || !strings.Contains(report, row) {
			t.Errorf("%v: no %q in\n%s", err, row, out)
		}
	}
}
