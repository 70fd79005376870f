package shared

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	admin "kvorum/admin/shared"
	"kvorum/client"
	"kvorum/internal/wait"
	rules "kvorum/rules/shared"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

const (
	cartCode    = "#!lua name=cart\nredis.register_function{function_name='total', callback=function() return 7 end, flags={'no-writes'}}\n"
	waitTimeout = "60" // seconds for which the tool waits for a node on a busy machine
)

var ours = deploy.Spec{Ours: true}

// tool runs kvorum shared with one address.
type tool struct {
	t       *testing.T
	address string
	options []string
	stdin   string
}

func address(n deploy.Node) string { return client.Address(n.Host, n.Port) }

func at(t *testing.T, n deploy.Node, options ...string) tool {
	return tool{t: t, address: address(n), options: options}
}

func (k tool) try(command string, args ...string) (output string, ok bool) {
	words := append([]string{"shared", command, "-t", waitTimeout}, k.options...)
	cmd := exec.Command(peer.Binary(k.t), append(append(words, k.address), args...)...)
	cmd.Env, cmd.Stdin = append(os.Environ(), "REDISCLI_AUTH=", "KVORUM_SENTINEL_AUTH="), strings.NewReader(k.stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

func (k tool) must(command string, args ...string) string {
	k.t.Helper()
	out, ok := k.try(command, args...)
	if !ok {
		k.t.Fatalf("%s %q: %s", command, args, out)
	}
	return out
}

func (k tool) fails(want, command string, args ...string) {
	k.t.Helper()
	if out, ok := k.try(command, args...); ok || !strings.Contains(out, want) {
		k.t.Fatalf("%s %q has not failed with %q: %s", command, args, want, out)
	}
}

// await repeats a command until it succeeds.
func (k tool) await(command string, args ...string) {
	k.t.Helper()
	var out string
	wait.For(k.t, "that "+command+" succeeds", func() (ok bool) { out, ok = k.try(command, args...); return ok }, func() { k.t.Log(out) })
}

// awaitProblem waits until status reports a problem.
func (k tool) awaitProblem(want string) {
	k.t.Helper()
	var out string
	wait.For(k.t, want, func() (ok bool) { out, ok = k.try("status"); return !ok && strings.Contains(out, want) }, func() { k.t.Log(out) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Fatalf("no %q in:\n%s", want, text)
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func login(n deploy.Node, user, password string) (*client.Conn, error) {
	return client.Dialer{User: user, Password: password, Timeout: time.Minute}.Dial(context.Background(), address(n))
}

func accepts(n deploy.Node, user, password string) bool {
	c, err := login(n, user, password)
	return err == nil && c.Close() == nil
}

func hasUser(n deploy.Node, name string) bool { return len(n.Must("ACL", "GETUSER", name).Elems) > 0 }

func awaitUser(n deploy.Node, name string) {
	n.T.Helper()
	wait.For(n.T, "the user "+name, func() bool { return hasUser(n, name) }, func() { n.T.Log(n.Log()) })
}

func hasCart(n deploy.Node) bool { return n.Ask("FCALL_RO", "total", "0") == "7" }

func setting(n deploy.Node, name string) string {
	return client.Fields(n.Must("CONFIG", "GET", name))[name]
}

func info(n deploy.Node) client.Info { return client.ParseInfo(string(n.Must("INFO", "all").Str)) }

func stateFile(n deploy.Node) string {
	return filepath.Join(setting(n, "dir"), "shared-"+strconv.Itoa(n.Port)+".state")
}

func replicaOf(master deploy.Node, args ...string) []string {
	return append([]string{"--replicaof", master.Host, strconv.Itoa(master.Port)}, args...)
}

// awaitRemembered waits until a node's file names a peer.
func awaitRemembered(n, other deploy.Node) {
	n.T.Helper()
	path := stateFile(n)
	wait.For(n.T, "the peer in the file", func() bool {
		text, _ := os.ReadFile(path) // empty if there is no file yet
		return strings.Contains(string(text), `peer "`+address(other)+`"`)
	})
}

func TestBadCommandLinesAreRefused(t *testing.T) {
	t.Parallel()
	n := ours.Server(t)
	k := at(t, n)
	for want, words := range map[string][]string{
		"unknown command":                {"get"},
		"set takes user NAME":            {"set", "config", "timeout"},
		"delete takes user NAME":         {"delete", "key", "x"},
		"takes only an address":          {"list", "user"},
		"must come before the address":   {"delete", "user", "x", "--force"},
		"Syntax error":                   {"set", "user", "shop", "onn"},
		"can't contain spaces":           {"set", "user", "a b", "on"},
		"'default' user cannot be":       {"delete", "user", "default"},
		"no node that answers has":       {"delete", "user", "nobody"},
		"'timeout' is not shared":        {"delete", "config", "timeout"},
		"'port' cannot be shared":        {"set", "config", "port", "1"},
		"password of the user 'default'": {"set", "config", "requirepass", "x"},
		"Unknown setting":                {"set", "config", "nothing", "1"},
		"given twice":                    {"set", "config", "lua-time-limit", "1", "busy-reply-threshold", "2"},
		"must be one of":                 {"set", "config", "timeout", "5", "maxmemory-policy", "some"},
		"cannot read":                    {"set", "library", filepath.Join(t.TempDir(), "missing")},
		"Error compiling function":       {"set", "library", writeFile(t, "#!lua name=bad\nreturn )")},
	} {
		k.fails(want, words[0], words[1:]...)
	}
	contains(t, n.Ask("SHARED", "MERGE", "kvorum-shared 1\nset x\n"), "checksum")
	if _, err := os.Stat(stateFile(n)); !os.IsNotExist(err) || info(n)["shared_entries"] != "" || setting(n, "timeout") != "0" {
		t.Errorf("a refused change has left something: %v", err)
	}
}

func TestOnlyAdministratorsReadOrChangeEntries(t *testing.T) {
	t.Parallel()
	n := ours.Server(t, "--requirepass", "admin")
	at(t, n).fails("NOAUTH", "list")
	at(t, n, "-a", "admin").must("set", "user", "shop", "on", ">pw", "~*", "+@all", "-@admin")
	at(t, n, "--user", "shop", "-a", "pw").fails("NOPERM", "set", "user", "shop", "+@all")
	c, err := login(n, "shop", "pw")
	check(t, err)
	defer c.Close()
	for _, words := range [][]string{{"DIGEST"}, {"DUMP"}, {"MERGE", "x"}, {"PREPARE", "USER", "x"}, {"RESET"}, {"STATUS"}} {
		if _, err := c.Call(append([]string{"SHARED"}, words...)...); !client.IsReply(err, "NOPERM") {
			t.Errorf("%s: %v", words[0], err)
		}
	}
}

func TestSecretsAreInNoLog(t *testing.T) {
	t.Parallel()
	n := ours.Server(t, "--loglevel", "debug", "--slowlog-log-slower-than", "0", "--commandlog-request-larger-than", "0", "--commandlog-reply-larger-than", "0")
	monitor, err := login(n, "", "")
	check(t, err)
	defer monitor.Close()
	_, err = monitor.Call("MONITOR")
	check(t, err)
	k := at(t, n, "-x")
	k.stdin = ">s3cret\n"
	seen := k.must("set", "user", "shop", "on", "+@all")
	k.stdin = "s3cret\n"
	seen += k.must("set", "config", "masteruser", "shop", "masterauth") + at(t, n).must("list") + at(t, n).must("status")
	n.Must("ECHO", "the end")
	for !strings.Contains(seen, "the end") {
		line, err := monitor.Line()
		check(t, err)
		seen += string(line)
	}
	for _, kind := range []string{"slow", "large-request", "large-reply"} {
		v := n.Must("COMMANDLOG", "GET", "-1", kind)
		seen += v.Text()
	}
	seen += n.Log()
	if strings.Contains(seen, "s3cret") {
		t.Error(seen)
	}
	if file, err := os.Stat(stateFile(n)); err != nil || file.Mode().Perm() != 0o600 || setting(n, "masterauth") != "s3cret" || !accepts(n, "shop", "s3cret") {
		t.Errorf("%v, %v", file, err)
	}
}

func TestManualNamesEverySharedSetting(t *testing.T) {
	page, err := os.ReadFile("../../docs/ops/shared.md")
	check(t, err)
	for _, name := range rules.Settings() {
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("docs/ops/shared.md lacks %s", name)
		}
	}
}

// Another program stores the entries of one deployment, and gives them to a new one.
func TestEntriesAreReadAndWrittenAsText(t *testing.T) {
	t.Parallel()
	from, to := ours.Server(t), ours.Server(t)
	at(t, from).must("set", "user", "shop", "on", ">pw")
	set, err := admin.Read(from.Do)
	check(t, err)
	stored, err := rules.Parse(set.Text())
	check(t, err)
	check(t, admin.Write(to.Do, stored))
	if !accepts(to, "shop", "pw") {
		t.Error(to.Log())
	}
}
