package up_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/client"
)

// askWith returns the reply to a command on a new connection that has authenticated, or the error. Of an array it returns the last element.
func askWith(port int, password string, words ...string) string {
	raw, err := net.Dial("tcp", client.Address("127.0.0.1", port))
	if err != nil {
		return err.Error()
	}
	defer raw.Close()
	c := client.New(raw, waitLimit)
	v, err := c.Do("AUTH", password)
	if err == nil && !v.IsError() {
		v, err = c.Do(words...)
	}
	if err != nil {
		return err.Error()
	}
	if len(v.Elems) > 0 {
		v = v.Elems[len(v.Elems)-1]
	}
	return string(v.Str)
}

func wantReply(t *testing.T, have, prefix string) {
	t.Helper()
	if !strings.HasPrefix(have, prefix) {
		t.Fatalf("the reply is %q, want %q", have, prefix)
	}
}

func nodeFile(dir string, port int, name string) string {
	return filepath.Join(dir, strconv.Itoa(port), name)
}

// editFile changes a file, and returns its old text.
func editFile(t *testing.T, path string, change func(string) string) string {
	t.Helper()
	old, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(change(string(old))), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(old)
}

// crash kills the server on a port, and waits until the program has noticed.
func crash(t *testing.T, p *program, port int, password string) {
	t.Helper()
	info := ask(t, port, "INFO", "server")
	if password != "" {
		info = askWith(port, password, "INFO", "server")
	}
	id := int(client.ParseInfo(info).Number("process_id"))
	if id <= 0 {
		t.Fatal(info)
	}
	if err := syscall.Kill(id, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await(fmt.Sprintf("%d was killed", port))
}

func started(t *testing.T, args ...string) *program {
	t.Helper()
	p := start(t, args...)
	until(t, "for the start", p, func() bool {
		select {
		case <-p.done:
			t.Fatalf("the start has failed:\n%s", p.output())
		default:
		}
		return strings.Contains(p.output(), "Ctrl-C stops")
	})
	return p
}

// A crashed node keeps what was rewritten, even a default value, which leaves no line. A file that was only edited does not replace the
// directives. When the command is typed again, they win.
func TestRestartKeepsRewrittenSettings(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir, "--", "--requirepass", "old",
		"--maxmemory", "100mb", "--user", "app", "on", ">p", "--rename-command", "KEYS", ""}
	p := started(t, args...)
	wantReply(t, askWith(port+2, "old", "CONFIG", "REWRITE"), "OK") // a rewrite of an earlier run does not count
	p.stop()
	p = started(t, args...)
	for _, node := range []int{port, port + 1} {
		wantReply(t, askWith(node, "old", "CONFIG", "SET", "maxmemory", "0", "requirepass", "new", "masterauth", "new"), "OK")
		wantReply(t, askWith(node, "new", "CONFIG", "REWRITE"), "OK")
		crash(t, p, node, "new")
	}
	editFile(t, nodeFile(dir, port+2, "kvorum.conf"), func(old string) string { return old + "maxmemory 200mb\n" })
	crash(t, p, port+2, "old")
	until(t, "that the replica is in sync", p, func() bool {
		return strings.Contains(askWith(port+1, "new", "INFO", "replication"), "master_link_status:up")
	})
	until(t, "that the edited node is back", p, func() bool { return askWith(port+2, "old", "PING") == "PONG" })
	wantReply(t, askWith(port+2, "old", "CONFIG", "GET", "maxmemory"), "104857600")
	for _, node := range []int{port, port + 1} {
		wantReply(t, askWith(node, "new", "CONFIG", "GET", "maxmemory"), "0")
		wantReply(t, askWith(node, "new", "KEYS", "*"), "ERR unknown command")
	}

	p.stop()
	started(t, args...)
	for node := port; node < port+3; node++ {
		wantReply(t, askWith(node, "old", "CONFIG", "GET", "maxmemory"), "104857600")
		wantReply(t, askWith(node, "new", "PING"), "WRONGPASS")
	}
}

// The proxy keeps a rewritten password when its server restarts.
func TestProxyPasswordAfterARestart(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"proxy", "--masters", "1", "--replicas", "0", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, append(args, "--", "--requirepass", "old")...)
	wantReply(t, askWith(port+1, "old", "CONFIG", "SET", "requirepass", "new"), "OK")
	wantReply(t, askWith(port+1, "new", "CONFIG", "REWRITE"), "OK")
	crash(t, p, port+1, "new")
	until(t, "that the proxy works after the restart", p, func() bool { return askWith(port, "new", "SET", "a", "1") == "OK" })
	wantReply(t, askWith(port+1, "new", "CONFIG", "GET", "requirepass"), "new")

	// Now the server reports a requirepass that it does not accept.
	p.stop()
	editFile(t, nodeFile(dir, port+1, "kvorum.conf"), func(old string) string { return old + "requirepass ineffective\n" })
	p = started(t, args...)
	until(t, "that the proxy works with the password that it had", p, func() bool { return askWith(port, "new", "GET", "a") == "1" })
}

// A typed password overrides the line that CONFIG REWRITE leaves for the default user, and keeps its restrictions. The file is private.
func TestTypedPasswordWins(t *testing.T) {
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir, "--"}
	p := started(t, args...)
	wantReply(t, ask(t, port+1, "ACL", "SETUSER", "default", "-keys"), "OK")
	wantReply(t, ask(t, port, "CONFIG", "REWRITE")+ask(t, port+1, "CONFIG", "REWRITE"), "OKOK")
	p.stop()
	if err := os.Chmod(nodeFile(dir, port, "kvorum.conf"), 0o644); err != nil { // as earlier versions created it
		t.Fatal(err)
	}

	p = started(t, append(args, "--requirepass", "it's secret")...)
	for _, node := range []int{port, port + 1} {
		wantReply(t, ask(t, node, "GET", "a"), "NOAUTH")
		wantReply(t, askWith(node, "it's secret", "CONFIG", "REWRITE"), "OK")
		if info, err := os.Stat(nodeFile(dir, node, "kvorum.conf")); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the file of %d is not private: %v, error %v", node, info, err)
		}
	}
	wantReply(t, askWith(port+1, "it's secret", "KEYS", "*"), "NOPERM")
	p.stop()

	started(t, append(args, "--requirepass", "")...)
	wantReply(t, ask(t, port, "PING")+ask(t, port+1, "PING"), "PONGPONG")
}

// Servers that would be open although the user has asked for a password do not start.
func TestIneffectivePasswordIsRefused(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(users, []byte("user default on nopass ~* &* +@all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, "single", "--dashboard", "off", "--port", strconv.Itoa(reserve(t, 1)), "--dir", t.TempDir(), "--", "--aclfile", users, "--requirepass", "secret")
	p.await(`"user default ... nopass" in ` + users)
	<-p.done
	if status := p.cmd.ProcessState.ExitCode(); status != 1 {
		t.Errorf("status %d", status)
	}
}

// The proxy's file does not count as edited because an earlier version has created it, or after an edit was undone.
func TestProxyFileIsRecognized(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"proxy", "--masters", "1", "--replicas", "0", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, args...)
	path := nodeFile(dir, port, "nutcracker.yml")
	editFile(t, path, func(old string) string {
		_, rest, _ := strings.Cut(old, "\n")
		return "# Written once, when kvorum up made this node. Changes are kept.\n" + rest
	})
	wantReply(t, ask(t, port+1, "CONFIG", "SET", "requirepass", "first"), "OK")
	until(t, "that the proxy has the first password", p, func() bool { return askWith(port, "first", "SET", "a", "1") == "OK" })

	generated := editFile(t, path, func(old string) string { return old + "# mine\n" })
	wantReply(t, askWith(port+1, "first", "CONFIG", "SET", "requirepass", "second"), "OK")
	p.await("update redis_auth there")
	editFile(t, path, func(string) string { return generated })
	wantReply(t, askWith(port+1, "second", "CONFIG", "SET", "requirepass", "third"), "OK")
	until(t, "that the proxy has the third password", p, func() bool { return askWith(port, "third", "GET", "a") == "1" })
}

// A Sentinel always rewrites its file, which then has all that it needs after a crash. A password that is typed later replaces the saved one.
func TestSentinelRestartsFromItsFile(t *testing.T) {
	t.Parallel()
	port := reserve(t, 3)
	args := []string{"sentinel", "--tls", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--", "--requirepass"}
	p := started(t, append(args, "secret")...)
	sentinel, id := port+20000, 0
	_, rest, _ := strings.Cut(p.output(), fmt.Sprintf(" %d=", sentinel))
	if _, err := fmt.Sscan(rest, &id); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(id, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	until(t, "that the Sentinel is healthy again", p, func() bool {
		_, since, _ := strings.Cut(p.output(), fmt.Sprintf("%d restarted", sentinel))
		return strings.Contains(since, "All nodes are healthy again")
	})
	p.stop()
	started(t, append(args, "")...)
}

// Neither a dir line by hand nor the copy of a file that was rewritten in an earlier run replaces the directives after a crash.
func TestRestartKeepsThePassword(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, args...)
	wantReply(t, ask(t, port+1, "CONFIG", "REWRITE"), "OK")
	p.stop()
	older := editFile(t, nodeFile(dir, port+1, "kvorum.conf"), func(old string) string { return old })

	p = started(t, append(args, "--", "--requirepass", "secret", "--maxmemory", "100mb")...)
	editFile(t, nodeFile(dir, port, "kvorum.conf"), func(old string) string { return old + "dir ./\n" })
	editFile(t, nodeFile(dir, port+1, "kvorum.conf"), func(string) string { return older })
	crash(t, p, port+1, "secret")
	crash(t, p, port, "secret")
	for _, node := range []int{port, port + 1} {
		var reply string
		until(t, "that the node is back", p, func() bool {
			reply = ask(t, node, "INFO", "server")
			return strings.HasPrefix(reply, "NOAUTH") || strings.HasPrefix(reply, "# Server")
		})
		wantReply(t, reply, "NOAUTH")
		wantReply(t, askWith(node, "secret", "CONFIG", "GET", "maxmemory"), "104857600")
	}
}

// requirepass is not the password of a Sentinel's own user.
func TestSentinelKeepsItsUser(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"sentinel", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir, "--",
		"--requirepass", "secret", "--user", "watcher", "on", ">own", "~*", "&*", "+@all"}
	p := started(t, args...)
	wantReply(t, askWith(port+20000, "secret", "SENTINEL", "SET", "mymaster", "auth-user", "watcher", "auth-pass", "own"), "OK")
	p.stop()
	p = started(t, args...)
	until(t, "that the Sentinel authenticates as its user", p, func() bool {
		return strings.Contains(askWith(port, "secret", "CLIENT", "LIST"), "user=watcher")
	})
}

// Other users cannot reach the data, neither in a new directory nor in one of an earlier release.
func TestDirectoriesArePrivate(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 1), filepath.Join(t.TempDir(), "new")
	args := []string{"single", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, args...).stop()
	if err := os.Chmod(nodeFile(dir, port, ""), 0o755); err != nil {
		t.Fatal(err)
	}
	started(t, args...)
	for _, path := range []string{dir, nodeFile(dir, port, "")} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("%s is not private: %v, error %v", path, info, err)
		}
	}
}
