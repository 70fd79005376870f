package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/resp"
	"kvorum/test/peer"
)

// waitForEnd is how long a process may take to end.
const waitForEnd = time.Minute

// runs are command lines for the programs of the binary. FILE is an RDB file, LOG the manifest of
// a log.
var runs = []string{
	"version", "-v", "--version", "help", "-h", "--help",
	"server -v", "server --version", "server -h", "server --help", "server --test-memory 1",
	"check-rdb -v", "check-rdb --version", "check-rdb FILE", "check-rdb --report FILE", "check-rdb --report --json FILE", "check-rdb --report --top 3 FILE",
	"check-aof LOG", "check-aof --fix LOG", "check-aof --truncate-to-timestamp 99999999999 LOG",
}

// surface returns what a binary offers, one line for each thing:
//
//	command NAME            option NAME WORD
//	directive NAME VALUE    run STATUS WORDS
func surface(t *testing.T) []byte {
	t.Helper()
	var lines []string
	c := dial(t, peer.StartKvorum(t))
	docs := c.Must("COMMAND", "DOCS").Elems
	for i := 0; i+1 < len(docs); i += 2 {
		lines = appendCommand(lines, string(docs[i].Str), docs[i+1])
	}
	pairs := c.Must("CONFIG", "GET", "*").Elems
	for i := 0; i+1 < len(pairs); i += 2 {
		if name := string(pairs[i].Str); !slices.Contains(ownToEach, name) {
			lines = append(lines, fmt.Sprintf("directive %s %q", name, pairs[i+1].Str))
		}
	}
	for _, words := range runs {
		lines = append(lines, fmt.Sprintf("run %d %s", status(t, words), words))
	}
	slices.Sort(lines)
	return []byte(strings.Join(slices.Compact(lines), "\n") + "\n")
}

// ownToEach are the directives that the test sets differently for each server.
var ownToEach = []string{"dir", "unixsocket", "port", "save", "enable-debug-command"}

// appendCommand adds the options and subcommands that COMMAND DOCS shows for a command.
func appendCommand(lines []string, name string, doc resp.Value) []string {
	lines = append(lines, "command "+name)
	for i := 0; i+1 < len(doc.Elems); i += 2 {
		part := doc.Elems[i+1]
		switch string(doc.Elems[i].Str) {
		case "arguments":
			lines = appendOptions(lines, name, part)
		case "subcommands":
			for j := 0; j+1 < len(part.Elems); j += 2 {
				lines = appendCommand(lines, string(part.Elems[j].Str), part.Elems[j+1])
			}
		}
	}
	return lines
}

// appendOptions adds the words of all options, wherever they stand in the arguments.
func appendOptions(lines []string, name string, arguments resp.Value) []string {
	for i, e := range arguments.Elems {
		if string(e.Str) == "token" && i+1 < len(arguments.Elems) {
			lines = append(lines, "option "+name+" "+string(arguments.Elems[i+1].Str))
		}
		lines = appendOptions(lines, name, e)
	}
	return lines
}

// status runs the binary and returns its exit status.
func status(t *testing.T, words string) int {
	t.Helper()
	dir, version := t.TempDir(), *writeTo
	if version == "" {
		version = versions(t)[0]
	}
	copyOut(t, filepath.Join(version, "dump-10.rdb"), filepath.Join(dir, "dump.rdb"))
	copyOut(t, filepath.Join(version, "appendonlydir"), filepath.Join(dir, "appendonlydir"))
	words = strings.NewReplacer("FILE", "dump.rdb", "LOG", "appendonlydir/appendonly.aof.manifest").Replace(words)
	cmd := exec.Command(peer.Binary(t), strings.Fields(words)...)
	cmd.Dir = dir
	cmd.Stdin = strings.NewReader("y\n")
	err := cmd.Run()
	var ended *exec.ExitError
	if err != nil && !errors.As(err, &ended) {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode()
}

// Everything that a version offered is still there: commands, their options, directives, programs
// and their flags.
func TestSurfaceStays(t *testing.T) {
	t.Parallel()
	now := surface(t)
	have := map[string]bool{}
	for line := range strings.SplitSeq(string(now), "\n") {
		have[line] = true
		if words := strings.Fields(line); len(words) > 1 && words[0] == "directive" {
			have["directive "+words[1]] = true
		}
	}
	for _, version := range versions(t) {
		was, err := os.ReadFile(filepath.Join(version, "surface.txt"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(strings.TrimSpace(string(was)), "\n") {
			words := strings.Fields(line)
			if words[0] == "directive" {
				line = "directive " + words[1] // the default may have changed for the better
			}
			if !have[line] {
				t.Errorf("%s had, and this tree has not: %s", filepath.Base(version), line)
			}
		}
	}
}

// The flag --check-system exists. Its exit status depends on the machine.
func TestSystemIsChecked(t *testing.T) {
	t.Parallel()
	out, _ := exec.Command(peer.Binary(t), "server", "--check-system").CombinedOutput() // status 1 is allowed
	if !bytes.Contains(out, []byte("[slow-clocksource]")) {
		t.Errorf("it says %q", out)
	}
}

// A server starts with a configuration file in which every directive of a version has the value
// of that version.
func TestOldSettingsLoad(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t) {
		was, err := os.ReadFile(filepath.Join(version, "surface.txt"))
		if err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		for line := range strings.SplitSeq(string(was), "\n") {
			if setting, ok := strings.CutPrefix(line, "directive "); ok && !strings.HasSuffix(setting, ` ""`) {
				name, value, _ := strings.Cut(setting, " ")
				if several[name] {
					value = strings.Trim(value, `"`) // in the file several values are several words
				}
				fmt.Fprintln(&file, name, value)
			}
		}
		path := filepath.Join(t.TempDir(), "kvorum.conf")
		if err := os.WriteFile(path, file.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
		dial(t, peer.StartKvorum(t, path)).Must("PING")
	}
}

// several are the directives whose value is several words.
var several = map[string]bool{"bind": true, "client-output-buffer-limit": true, "oom-score-adj-values": true, "latency-tracking-info-percentiles": true}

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
