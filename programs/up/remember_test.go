package up_test

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

func wantSettings(t *testing.T, port int, password string, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if have := askWith(port, password, "CONFIG", "GET", name); have != value {
			t.Errorf("%s of %d is %q, want %q", name, port, have, value)
		}
	}
}

// Only the replica's file is rewritten, so the two servers keep the directives in different ways.
func TestDirectivesLastUntilTheyAreReplacedOrForgotten(t *testing.T) {
	t.Parallel()
	const password = "--s\xffe same"
	port := reserve(t, 2)
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, append(args, "--", "--requirepass", password, "--maxmemory", "1000000000", "--timeout", "5000", "--appendonly", "no",
		"--rename-command", "KEYS", "", "--user", "a", "on", ">pw", "+ping")...)
	wantReply(t, askWith(port+1, password, "CONFIG", "REWRITE"), "OK")
	p.stop()
	started(t, append(args, "--", "--timeout", "6000", "--user", "b", "on")...).stop()
	refusedStart(t, "exited with status", append(args, "--", "--timeout", "7000", "--maxmemroy", "1gb")...)

	p = started(t, args...)
	for _, node := range []int{port, port + 1} {
		wantReply(t, ask(t, node, "PING"), "NOAUTH")
		wantReply(t, ask(t, node, "AUTH", "a", "pw"), "OK")
		wantReply(t, askWith(node, password, "KEYS", "*"), "ERR unknown command")
		wantSettings(t, node, password, map[string]string{"maxmemory": "1000000000", "timeout": "6000", "appendonly": "no"})
	}
	p.stop()

	wantRun(t, 1, `"maxmemroy" is none`, append(args, "--forget", "maxmemroy")...)
	started(t, append(args, "--forget", "maxmemory,appendonly", "--forget", "rename-command")...).stop()
	p = started(t, args...)
	for _, node := range []int{port, port + 1} {
		wantSettings(t, node, password, map[string]string{"maxmemory": "0", "timeout": "6000", "appendonly": "yes"})
	}
	p.stop()

	started(t, append(args, "--forget", "requirepass")...).stop()
	started(t, args...)
	wantReply(t, ask(t, port, "PING")+ask(t, port+1, "PING"), "PONGPONG")
}

func TestRememberedDirectivesYield(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 1), t.TempDir()
	args := single(port, dir)
	p := started(t, append(args, "--", "--requirepass", "old", "--timeout", "5000", "--maxmemory-samples", "6", "--maxmemory", "1gb")...)
	wantReply(t, askWith(port, "old", "SHARED", "MERGE", askWith(port, "old", "SHARED", "PREPARE", "CONFIG", "timeout", "6000")), "OK")
	p.stop()
	editFile(t, nodeFile(dir, port, "kvorum.conf"), func(old string) string { return old + "maxmemory-samples 7\n" })

	p = started(t, args...)
	wantSettings(t, port, "old", map[string]string{"timeout": "6000", "maxmemory-samples": "7"})
	wantReply(t, askWith(port, "old", "CONFIG", "SET", "maxmemory", "0", "requirepass", "new"), "OK")
	wantReply(t, askWith(port, "new", "CONFIG", "REWRITE"), "OK")
	p.stop()

	started(t, args...)
	wantSettings(t, port, "new", map[string]string{"timeout": "6000", "maxmemory": "0"})
}

func TestACLFileIsRemembered(t *testing.T) {
	t.Parallel()
	port, users := reserve(t, 1), filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(users, []byte("user default on >secret ~* &* +@all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := single(port, t.TempDir())
	started(t, append(args, "--", "--aclfile", users)...).stop()
	started(t, args...)
	wantReply(t, ask(t, port, "PING"), "NOAUTH")
}

// The start completes only if the Sentinels and the replica have the password, too.
func TestDirectoryOfAnEarlierReleaseKeepsItsPassword(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"sentinel", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, append(args, "--", "--requirepass", "secret")...).stop()
	for _, node := range []int{port, port + 1, port + 20000, port + 20001, port + 20002} {
		if err := os.Remove(filepath.Join(dir, "directives-"+strconv.Itoa(node)+".json")); err != nil {
			t.Fatal(err)
		}
	}
	emptyNode(t, dir, port+1)
	started(t, args...).await("Healthy")
	wantReply(t, ask(t, port, "PING"), "NOAUTH")
	wantReply(t, ask(t, port+1, "PING"), "NOAUTH")
}

func TestEmptiedNodesKeepTheirDirectives(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, append(args, "--", "--requirepass", "secret", "--timeout", "5000")...).stop()
	for _, emptied := range [][]int{{port, port + 1}, {port + 1}} {
		for _, node := range emptied {
			emptyNode(t, dir, node)
		}
		p := started(t, args...)
		for _, node := range []int{port, port + 1} {
			wantReply(t, ask(t, node, "PING"), "NOAUTH")
			wantSettings(t, node, "secret", map[string]string{"timeout": "5000"})
		}
		p.stop()
	}
}

// emptyNode removes all files of a node except for its configuration.
func emptyNode(t *testing.T, dir string, port int) {
	t.Helper()
	paths, _ := filepath.Glob(nodeFile(dir, port, "*")) // the pattern is valid
	for _, path := range paths {
		if filepath.Base(path) == "kvorum.conf" {
			continue
		}
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}
