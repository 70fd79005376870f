package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The temporary tree, relative to its root:
//
//	*            links to the checkout's entries
//	src/         real directory
//	  *          links to the checkout's entries, programs excepted
//	  PROGRAM    links as told by programs below
//	tests/       real directory
//	  *          links to the checkout's entries
//	  assets/    real directory
//	    *.conf   copies, with newDefaults
//	    *        links to the checkout's entries
//	  UNIT.tcl   the unit's own file: a copy in the words of 7.2 (adapt). The directories above it are
//	             real directories with links to all other entries
//	  tmp/       real, empty: the suite puts server directories and logs here

// roles are the names under which our binary is started.
var roles = []string{"server", "sentinel", "cli", "benchmark", "check-rdb", "check-aof"}

// prefixes of program names. The suite starts valkey-*; a checkout also has these programs
// under the old names.
var prefixes = []string{"valkey-", "redis-"}

// newDefaults are added to the suite's configuration files: the defaults that Valkey has changed since
// 7.2, and the version, on which some replies depend. The newline ends a last line that has none.
const newDefaults = "\nlazyfree-lazy-eviction yes\nlazyfree-lazy-expire yes\nlazyfree-lazy-server-del yes\nannounce-version 9.1.0\n"

// local keeps the suite's servers away from what is not theirs: a directory of the system, and an
// address that may be somebody's in a private network.
var local = strings.NewReplacer("pidfile /var/run/", "pidfile ", " 10.0.0.1 ", " 127.0.0.2 ")

// buildOverlay fills the empty directory dir with the temporary tree for the checkout src, with
// server as the server. unit and skips say which test file must be changed.
func buildOverlay(dir, src, server, unit string, skips []skipLine) error {
	if err := linkEntries(dir, src, func(name string) bool { return name != "src" && name != "tests" }); err != nil {
		return err
	}
	srcDir, testsDir := filepath.Join(dir, "src"), filepath.Join(dir, "tests")
	if err := os.MkdirAll(filepath.Join(testsDir, "tmp"), 0o755); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	if err := linkEntries(testsDir, filepath.Join(src, "tests"), func(name string) bool {
		return name != "tmp" && name != "tls" && name != "assets" && name != firstDir(unit)
	}); err != nil {
		return err
	}
	if err := copyAssets(filepath.Join(testsDir, "assets"), filepath.Join(src, "tests", "assets")); err != nil {
		return err
	}
	if err := copyUnit(testsDir, filepath.Join(src, "tests"), unit, skips); err != nil {
		return err
	}
	if err := os.Mkdir(srcDir, 0o755); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	if err := linkEntries(srcDir, filepath.Join(src, "src"), func(name string) bool { return !isProgram(name) }); err != nil {
		return err
	}
	for _, p := range prefixes {
		for _, role := range roles {
			if err := os.Symlink(server, filepath.Join(srcDir, p+role)); err != nil {
				return fmt.Errorf("suite: scratch tree: %w", err)
			}
		}
	}
	return nil
}

// linkEntries links the entries of from that want accepts into the directory to.
func linkEntries(to, from string, want func(name string) bool) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return fmt.Errorf("suite: checkout: %w", err)
	}
	for _, e := range entries {
		if !want(e.Name()) {
			continue
		}
		if err := os.Symlink(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return fmt.Errorf("suite: scratch tree: %w", err)
		}
	}
	return nil
}

// copyAssets makes the directory to with the entries of from. Configuration files are copied
// with local paths and with newDefaults.
func copyAssets(to, from string) error {
	if err := os.Mkdir(to, 0o755); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	isConf := func(name string) bool { return strings.HasSuffix(name, ".conf") }
	if err := linkEntries(to, from, func(name string) bool { return !isConf(name) }); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return fmt.Errorf("suite: checkout: %w", err)
	}
	for _, e := range entries {
		if !isConf(e.Name()) {
			continue
		}
		b, err := os.ReadFile(filepath.Join(from, e.Name()))
		if err != nil {
			return fmt.Errorf("suite: checkout: %w", err)
		}
		if text := string(b); strings.Contains(text, "pidfile ") { // the others are a cluster's nodes.conf
			b = []byte(local.Replace(text) + newDefaults)
		}
		if err := os.WriteFile(filepath.Join(to, e.Name()), b, 0o644); err != nil {
			return fmt.Errorf("suite: scratch tree: %w", err)
		}
	}
	return nil
}

// firstDir returns the directory below tests that a unit is in.
func firstDir(unit string) string {
	dir, _, _ := strings.Cut(unit, "/")
	return dir
}

// copyUnit makes the directories of the unit's file below the directory to, with links to all entries of
// the same directories below from, and a copy of the file, changed by adapt.
func copyUnit(to, from, unit string, skips []skipLine) error {
	if _, _, ok := ownRunner(unit); ok {
		return linkEntries(to, from, func(name string) bool { return name == firstDir(unit) })
	}
	b, err := os.ReadFile(filepath.Join(from, unitFile(unit)))
	if err != nil {
		return fmt.Errorf("suite: checkout: %w", err)
	}
	text, err := adapt(string(b), skips)
	if err != nil {
		return err
	}
	subdir := ""
	for _, name := range strings.Split(unitFile(unit), "/") {
		if subdir != "" {
			if err := os.Mkdir(filepath.Join(to, subdir), 0o755); err != nil {
				return fmt.Errorf("suite: scratch tree: %w", err)
			}
			if err := linkEntries(filepath.Join(to, subdir), filepath.Join(from, subdir), func(entry string) bool { return entry != name }); err != nil {
				return err
			}
		}
		subdir = filepath.Join(subdir, name)
	}
	if err := os.WriteFile(filepath.Join(to, unitFile(unit)), []byte(text), 0o644); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	return nil
}

// adapt returns the text of a unit in the words of 7.2, without a directive of Valkey, and changed as
// the skip file says.
func adapt(text string, skips []skipLine) (string, error) {
	return withoutCode(oldWords.Replace(withoutDualChannel(text)), skips)
}

// oldWords replaces names of directives and texts of errors and of the log that differ between 7.2
// and Valkey.
var oldWords = strings.NewReplacer(
	"config set primaryauth", "config set masterauth", "config set primaryuser", "config set masteruser",
	"CONFIG SET primaryauth", "CONFIG SET masterauth", "CONFIG SET primaryuser", "CONFIG SET masteruser",
	" to server.register_function", " to redis.register_function",
	"calling server.register_function with", "calling redis.register_function with",
	"{*server.register_function must", "{*redis.register_function must",
	"to server.acl_check_cmd", "to redis.acl_check_cmd",
	"{*Unknown command*}", "{*Unknown Redis command*}", "*Unknown command called", "*Unknown Redis command called",
	"*Unknown Lua debugger command", "*Unknown Redis Lua debugger command",
	"args calling command from script", "args calling Redis command from script",
	"ERR Command arguments must be", "ERR Lua redis lib command arguments must be",
	"Unable to AUTH to PRIMARY", "Unable to AUTH to MASTER",
	"connecting to the PRIMARY", "connecting to the MASTER",
	"This primary is sending an error", "This master is sending an error",
	"Invalid primary port", "Invalid master port",
)

const dualChannel = "dual-channel-replication-enabled"

var dualChannelLoop = regexp.MustCompile(`foreach dualchannel \{["a-z ]*\}`)

// withoutDualChannel returns a test file without the lines that set a directive without effect. A loop
// over the values of this directive runs only once.
func withoutDualChannel(text string) string {
	if !strings.Contains(text, "config set "+dualChannel) {
		return text
	}
	text = dualChannelLoop.ReplaceAllString(text, "foreach dualchannel {no}")
	return strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		return strings.Contains(line, " config set "+dualChannel)
	}), "\n")
}

// withoutCode returns a test file without the commands that entries of kind skipCode name, or
// with their replacement, and with the replacements of kind skipText. It is an error if an entry
// matches nothing, or if a command's braces are never closed.
func withoutCode(text string, skips []skipLine) (string, error) {
	lines := strings.Split(text, "\n")
	for _, s := range skips {
		if s.kind == skipText {
			whole := strings.Join(lines, "\n")
			if !strings.Contains(whole, s.text) {
				return "", fmt.Errorf("suite: skip file, line %d: the unit has no text %q", s.line, s.text)
			}
			lines = strings.Split(strings.ReplaceAll(whole, s.text, s.with), "\n")
		}
		if s.kind != skipCode {
			continue
		}
		kept, depth, open := []string(nil), 0, false
		found := false
		for _, line := range lines {
			if !open && strings.HasPrefix(strings.TrimSpace(line), s.text) {
				open, found = true, true
				if s.with != "" {
					kept = append(kept, s.with)
				}
			}
			if !open {
				kept = append(kept, line)
				continue
			}
			depth += strings.Count(line, "{") - strings.Count(line, "}")
			open = depth > 0
		}
		if !found || open {
			return "", fmt.Errorf("suite: skip file, line %d: %q begins no command of the unit", s.line, s.text)
		}
		lines = kept
	}
	return strings.Join(lines, "\n"), nil
}

// isProgram reports whether the temporary tree has its own entry for a program name.
func isProgram(name string) bool {
	for _, prefix := range prefixes {
		rest, ok := strings.CutPrefix(name, prefix)
		if !ok {
			continue
		}
		if slices.Contains(roles, rest) {
			return true
		}
	}
	return false
}

// onPath reports whether PATH has the program.
func onPath(name string) bool {
	_, err := exec.LookPath(name)
	return err == nil
}
