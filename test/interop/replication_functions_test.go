package interop

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// kvorum runs no functions, but it keeps the function libraries of a real master. A real server
// that gets its data from kvorum, in whatever way, has the same libraries as this master.

// libraryNames are the libraries that these tests load.
var libraryNames = []string{"one", "two", "three", "four"}

// libraryCode returns the code of a library with one function. Each version has different code.
func libraryCode(name string, version int) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('f%s', function(k, a) return %d end)", name, name, version)
}

// libraries returns the names and the code of all libraries on a real server.
func libraries(t *testing.T, n *server) string {
	t.Helper()
	text := ""
	for _, name := range libraryNames {
		v, err := n.admin.Do("FUNCTION", "LIST", "LIBRARYNAME", name, "WITHCODE")
		if err != nil || v.Type == '-' {
			t.Fatal(v, err)
		}
		text += fmt.Sprintf("%s: %q\n", name, v.AppendWire(nil))
	}
	return text
}

// sameLibraries compares the libraries of two real servers.
func sameLibraries(t *testing.T, when string, master, replica *server) {
	t.Helper()
	if want, have := libraries(t, master), libraries(t, replica); have != want {
		t.Errorf("%s the replica has\n%sinstead of\n%s", when, have, want)
	}
}

// must sends a request; an error ends the test.
func (n *server) must(t *testing.T, words ...string) string {
	t.Helper()
	v, err := n.admin.DoChecked(words...)
	if err != nil {
		t.Fatalf("%s: %v: %v", n, words[:2], err)
	}
	return string(v.Str)
}

// A real master changes its libraries. Two real replicas behind kvorum have the same libraries:
// one that follows the stream, and one that connects later and gets a full synchronization.
func TestFunctionsPassThrough(t *testing.T) {
	t.Parallel()
	m := startNode(t, peer.StartOracle)
	if !m.AtLeast("7.0.0") {
		t.Skip("the real server knows no functions")
	}
	m.must(t, "FUNCTION", "LOAD", libraryCode("one", 1))
	k := startNode(t, peer.StartKvorum, aofOptions()...)
	k.follow(t, m.port)
	follower := startNode(t, peer.StartOracle)
	follower.follow(t, k.port)
	load := func(name string, version int) {
		m.must(t, "FUNCTION", "LOAD", "REPLACE", libraryCode(name, version))
	}
	var dump string // dump of the libraries one and two
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"at first", func() {}},
		{"after a transaction", func() {
			m.must(t, "MULTI")
			m.must(t, "SET", "before", "1")
			load("two", 1)
			m.must(t, "SET", "after", "1")
			m.must(t, "EXEC")
		}},
		{"after REPLACE", func() { dump = m.must(t, "FUNCTION", "DUMP"); load("two", 2) }},
		{"after FLUSHALL", func() { m.must(t, "FLUSHALL") }},
		{"after DELETE", func() { m.must(t, "FUNCTION", "DELETE", "one"); load("three", 1) }},
		{"after RESTORE REPLACE", func() { m.must(t, "FUNCTION", "RESTORE", dump, "REPLACE") }},
		{"after RESTORE FLUSH", func() { load("four", 1); m.must(t, "FUNCTION", "RESTORE", dump, "FLUSH") }},
		{"after FLUSH", func() { m.must(t, "FUNCTION", "FLUSH"); load("four", 2) }},
		{"after RESTORE", func() { m.must(t, "FUNCTION", "RESTORE", dump) }},
	} {
		step.do()
		inStep(t, m, k, follower)
		sameLibraries(t, step.name, m, follower)
		late := startNode(t, peer.StartOracle)
		late.follow(t, k.port)
		sameLibraries(t, step.name+", given everything,", m, late)
		if err := late.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	if log := k.Log(); strings.Contains(log, "CRITICAL") {
		t.Error(log)
	}
}

// kvorum keeps the libraries of its master when it is promoted, and when it restarts from its
// log, from a rewritten log of either form, or from its RDB file.
func TestFunctionsOutlastRestarts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		version string // rdb-version
		args    []string
	}{
		{"log", "10", aofOptions()},
		{"log of commands", "10", aofOptions("--aof-use-rdb-preamble", "no")},
		{"log of an old version", "9", aofOptions("--rdb-version", "9")},
		{"RDB file", "10", saves},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := startNode(t, peer.StartOracle)
			if !m.AtLeast("7.0.0") {
				t.Skip("the real server knows no functions")
			}
			m.must(t, "FUNCTION", "LOAD", libraryCode("one", 1))
			k := startNode(t, peer.StartKvorum, c.args...)
			k.follow(t, m.port)
			m.must(t, "FUNCTION", "LOAD", libraryCode("two", 1))
			m.must(t, "SET", "key", "value")
			inStep(t, m, k)
			k.must(t, "REPLICAOF", "NO", "ONE")
			r := startNode(t, peer.StartOracle)
			check := func(when string) {
				t.Helper()
				r.must(t, "REPLICAOF", "NO", "ONE")
				r.must(t, "FUNCTION", "FLUSH")                  // so that it needs a full synchronization
				k.must(t, "CONFIG", "SET", "rdb-version", "10") // version of the snapshot for the replica
				r.follow(t, k.port)
				sameLibraries(t, when, m, r)
				k.must(t, "CONFIG", "SET", "rdb-version", c.version)
			}
			check("after the promotion")
			k.must(t, "DEBUG", "RELOAD")
			check("after DEBUG RELOAD")
			k.restart(t)
			check("after a restart")
			if c.name != "RDB file" {
				k.await(t, "aof_rewrite_in_progress", "0")
				k.must(t, "BGREWRITEAOF")
				k.await(t, "aof_rewrite_in_progress", "0")
				k.must(t, "DEBUG", "LOADAOF")
				check("after DEBUG LOADAOF")
				k.restart(t)
				check("after a rewrite and a restart")
			}
			if n := k.info(t, "number_of_libraries"); n != "2" {
				t.Errorf("INFO tells of %s libraries", n)
			}
		})
	}
}
