package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// The Sentinel tests have a runner of their own, ./runtest-sentinel, which starts five servers and
// five Sentinels before the first test. Here the unit tests/DIR/tests/NAME.tcl is called
// DIR/NAME, such as sentinel/00-base. In the temporary tree:
//
//	tests/instances.tcl    a copy, with our ports
//	tests/DIR/             real directory
//	  tmp/                 real, empty: the runner puts the processes' directories here
//	  tests/               copies, with directives in the words of 7.2 (oldWords); the unit's own
//	                       also without what its lines of code say (withoutCode)
//	  *                    links to the checkout's entries
//	src/ours/, src/peer/   links to our binary and to the peer's, under the names of both roles
//	src/valkey-NAME        a script that starts the binary that the options name for the instance
//
// Results are lines "TIME> NAME: OK" and "TIME> NAME: FAILED: text". Errors outside of a test are
// lines "FAILED: text". The line "GOOD! No errors." or "WARNING N test(s) failed." ends the run.

// ownRunner splits the name of a unit with a runner of its own into directory and name. For other units
// ok is false.
func ownRunner(unit string) (subdir, name string, ok bool) {
	subdir, name, _ = strings.Cut(unit, "/")
	return subdir, name, subdir == "sentinel"
}

// unitFile returns the path of a unit below the directory tests.
func unitFile(unit string) string {
	if subdir, name, ok := ownRunner(unit); ok {
		return filepath.Join(subdir, "tests", name+".tcl")
	}
	return unit + ".tcl"
}

// kinds says which binary runs the instances of one role.
type kinds string

const (
	kindsOurs  kinds = "ours"
	kindsPeer  kinds = "peer"
	kindsMixed kinds = "mixed" // the peer has the instances with odd numbers
)

// Set implements flag.Value.
func (k *kinds) Set(s string) error {
	*k = kinds(s)
	switch *k {
	case kindsOurs, kindsPeer, kindsMixed:
		return nil
	}
	return fmt.Errorf("%q is not ours, peer or mixed", s)
}

func (k *kinds) String() string { return string(*k) }

// starter returns a shell script that replaces itself by the binary for an instance. Its first
// argument is the instance's configuration file, such as sentinel_3/sentinel.conf.
func (k kinds) starter(src, program string) string {
	ours, peer := filepath.Join(src, "ours", program), filepath.Join(src, "peer", program)
	switch k {
	case kindsOurs:
		peer = ours
	case kindsPeer:
		ours = peer
	}
	return fmt.Sprintf("#!/bin/sh\ncase $1 in *_[13579]/*) exec '%s' \"$@\" ;; esac\nexec '%s' \"$@\"\n", peer, ours)
}

// addInstances changes the temporary tree dir for a unit with a runner of its own, whose tests are in
// directory.
func addInstances(dir, subdir string, o options, unit string, skips []skipLine) error {
	tests, src := filepath.Join(dir, "tests"), filepath.Join(dir, "src")
	for _, path := range []string{filepath.Join(tests, subdir), filepath.Join(tests, "instances.tcl")} {
		if err := os.Remove(path); err != nil { // a link to the checkout
			return fmt.Errorf("suite: checkout: %w", err)
		}
	}
	text, err := os.ReadFile(filepath.Join(o.src, "tests", "instances.tcl"))
	if err != nil {
		return fmt.Errorf("suite: checkout: %w", err)
	}
	if err := os.WriteFile(filepath.Join(tests, "instances.tcl"), []byte(adaptInstances(string(text), o.basePort)), 0o644); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	if err := os.MkdirAll(filepath.Join(tests, subdir, "tmp"), 0o755); err != nil {
		return fmt.Errorf("suite: scratch tree: %w", err)
	}
	if err := linkEntries(filepath.Join(tests, subdir), filepath.Join(o.src, "tests", subdir), func(name string) bool { return name != "tmp" && name != "tests" }); err != nil {
		return err
	}
	if err := copyTests(tests, filepath.Join(o.src, "tests"), filepath.Join(subdir, "tests"), unit, skips); err != nil {
		return err
	}
	for who, binary := range map[string]string{"ours": o.server, "peer": o.peer} {
		if err := os.Mkdir(filepath.Join(src, who), 0o755); err != nil {
			return fmt.Errorf("suite: scratch tree: %w", err)
		}
		for _, program := range []string{"valkey-server", "valkey-sentinel"} {
			if err := os.Symlink(binary, filepath.Join(src, who, program)); err != nil {
				return fmt.Errorf("suite: scratch tree: %w", err)
			}
		}
	}
	for program, k := range map[string]kinds{"valkey-server": o.servers, "valkey-sentinel": o.sentinels} {
		path := filepath.Join(src, program)
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("suite: scratch tree: %w", err)
		}
		if err := os.WriteFile(path, []byte(k.starter(src, program)), 0o755); err != nil {
			return fmt.Errorf("suite: scratch tree: %w", err)
		}
	}
	return nil
}

// copyTests copies a directory of tests. Its path is below to and from, which are the directories tests of
// the temporary tree and of the checkout.
func copyTests(to, from, subdir, unit string, skips []skipLine) error {
	return filepath.WalkDir(filepath.Join(from, subdir), func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return fmt.Errorf("suite: checkout: %w", err)
		}
		name, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.Mkdir(filepath.Join(to, name), 0o755)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("suite: checkout: %w", err)
		}
		text := oldWords.Replace(local.Replace(lateParent.Replace(string(b))))
		if name == unitFile(unit) {
			if text, err = withoutCode(text, skips); err != nil {
				return err
			}
		}
		return os.WriteFile(filepath.Join(to, name), []byte(text), 0o755) // scripts are among them
	})
}

// lateParent lets the script that looks for leaked files end if the Sentinel has ended: tests simulate
// crashes while scripts run.
var lateParent = strings.NewReplacer(
	"set grandparent_pid [get_parent_pid $parent_pid]", "if {[catch {set grandparent_pid [get_parent_pid $parent_pid]}]} exit",
)

var ports = regexp.MustCompile(`(?m)^set ::(sentinel_base_port|valkey_base_port|valkey_port_count) \d+$`)

// adaptInstances changes the text of tests/instances.tcl.
func adaptInstances(text string, basePort int) string {
	text = ports.ReplaceAllStringFunc(text, func(line string) string {
		f := strings.Fields(line)
		switch f[1] {
		case "::sentinel_base_port":
			f[2] = strconv.Itoa(basePort)
		case "::valkey_base_port":
			f[2] = strconv.Itoa(basePort + portCount/2)
		default:
			f[2] = strconv.Itoa(portCount / 2)
		}
		return strings.Join(f, " ")
	})
	return text
}

var (
	instanceVerdict = regexp.MustCompile(`^\d\d:\d\d:\d\d> (.+?): .*?(OK|FAILED: .*)$`)
	instanceEnd     = regexp.MustCompile(`^(GOOD! No errors\.|WARNING \d+ test\(s\) failed\.)$`)
)

// instanceLine does what line does, for the output of this runner.
func (p *outputParser) instanceLine(s string) bool {
	if m := instanceVerdict.FindStringSubmatch(s); m != nil {
		p.open = m[2] != "OK"
		if p.open {
			p.add(outcome{verdict: failed, name: m[1], detail: strings.TrimPrefix(m[2], "FAILED: ")})
		} else {
			p.add(outcome{verdict: passed, name: m[1]})
		}
		return true
	}
	switch {
	case instanceEnd.MatchString(s):
		p.res.ended, p.open = true, false
	case strings.HasPrefix(s, "FAILED: "):
		p.add(outcome{verdict: failed, detail: strings.TrimPrefix(s, "FAILED: ")})
		p.open = true
	case strings.HasPrefix(s, "Cleaning up..."):
		p.open = false
	case p.open:
		p.res.outcomes[len(p.res.outcomes)-1].detail += "\n" + s
		return false
	}
	return p.res.ended
}
