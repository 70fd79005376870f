package up_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// browser is a user of the dashboard whose URL the output of up names.
type browser struct {
	t             *testing.T
	origin, token string
}

func newBrowser(t *testing.T, output string) *browser {
	t.Helper()
	found := regexp.MustCompile(`Dashboard: (http://[^/]+)/`).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("no dashboard is named:\n%s", output)
	}
	return &browser{t: t, origin: found[1]}
}

// post returns the status and the body of the response to an API request. The status is 0 if the dashboard is unreachable.
func (b *browser) post(name string, request map[string]string) (status int, body string) {
	b.t.Helper()
	text, err := json.Marshal(request)
	if err != nil {
		b.t.Fatal(err)
	}
	r, err := http.NewRequest(http.MethodPost, b.origin+"/api/"+name, strings.NewReader(string(text)))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Origin", b.origin)
	r.Header.Set("Kvorum-Session", b.token)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ = io.ReadAll(response.Body) // the callers check the content
	return response.StatusCode, string(text)
}

// logIn reports whether the dashboard accepts a password.
func (b *browser) logIn(password string) bool {
	_, body := b.post("login", map[string]string{"password": password})
	var session struct{ Token string }
	_ = json.Unmarshal([]byte(body), &session) // an error has no token
	b.token = session.Token
	return b.token != ""
}

// awaitConsole waits until the console finds the master of a key, for which the dashboard must be able to monitor the nodes.
func (b *browser) awaitConsole() {
	b.t.Helper()
	var body string
	wait.For(b.t, "the console writes a key", func() bool {
		_, body = b.post("console", map[string]string{"text": "SET a 1"})
		return strings.Contains(body, "OK")
	}, func() { b.t.Log(body) })
}

// keepsOut reports whether a browser without a session gets neither metrics nor keys.
func (b *browser) keepsOut() bool {
	stranger := &browser{t: b.t, origin: b.origin}
	metrics, _ := stranger.post("history", map[string]string{})
	keys, _ := stranger.post("console", map[string]string{"text": "GET a"})
	return metrics == http.StatusUnauthorized && keys == http.StatusUnauthorized
}

// With a password, the dashboard works after a login, and only then. The output says that clients need the password, and never shows it.
func TestDashboardWithPassword(t *testing.T) {
	t.Parallel()
	const password = "open se'same"
	for _, kind := range [][]string{{"replication"}, {"sentinel"}, {"proxy", "--masters", "1"}} {
		t.Run(kind[0], func(t *testing.T) {
			dir := t.TempDir()
			defer run(t, "down", "--dir", dir)
			text := wantRun(t, 0, "Healthy", append(kind, "--replicas", "1", "--port", strconv.Itoa(reserve(t, 3)), "--dir", dir, "--detach", "--", "--requirepass", password)...)
			if strings.Contains(text, "open se") || !strings.Contains(text, " --askpass\n") || !strings.Contains(text, "Clients must authenticate") {
				t.Errorf("the output shows the password, or does not ask for it:\n%s", text)
			}
			b := newBrowser(t, text)
			if !b.keepsOut() || b.logIn("wrong") {
				t.Error("the dashboard is open without the password")
			}
			wait.For(t, "the login succeeds", func() bool { return b.logIn(password) })
			b.awaitConsole()

			if runtime.GOOS != "linux" {
				return
			}
			status, _ := run(t, "status", "--dir", dir)
			for _, id := range regexp.MustCompile(`(?:process|pid) (\d+)`).FindAllStringSubmatch(status, -1) {
				if line, err := os.ReadFile("/proc/" + id[1] + "/cmdline"); err != nil || strings.Contains(string(line), "open se") {
					t.Errorf("the command line of %s is %q, error %v", id[0], line, err)
				}
			}
		})
	}
}

// The status and the dashboard follow a password that is set at runtime, and its removal.
func TestPasswordChanges(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	p := start(t, "cluster", "--masters", "2", "--replicas", "0", "--port", strconv.Itoa(port), "--dir", dir)
	p.await("Ctrl-C stops")
	b := newBrowser(t, p.output())
	for i := range 2 {
		ask(t, port+i, "CONFIG", "SET", "requirepass", "secret")
	}
	until(t, "that the status is healthy", p, func() bool {
		_, status := run(t, "status", "--dir", dir)
		return status == 0
	})
	until(t, "that the dashboard requires a login", p, func() bool { return b.keepsOut() && b.logIn("secret") })
	b.awaitConsole()

	for i := range 2 {
		do := connect(t, p, port+i)
		if have := do("AUTH", "secret") + do("CONFIG", "SET", "requirepass", ""); have != "OKOK" {
			t.Fatal(have)
		}
	}
	b.token = ""
	b.awaitConsole()
}

// The proxy gets the servers' password at runtime and at a start, unless the user has edited its file.
func TestProxyFollowsThePassword(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"proxy", "--masters", "1", "--replicas", "0", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir, "--", "--requirepass", "first"}
	p := start(t, args...)
	p.await("Ctrl-C stops")
	change := func(from, to string) {
		t.Helper()
		do := connect(t, p, port+1)
		if have := do("AUTH", from) + do("CONFIG", "SET", "requirepass", to); have != "OKOK" {
			t.Fatal(have)
		}
	}
	awaitOnly := func(password, old string) {
		t.Helper()
		until(t, "that the proxy accepts only "+password, p, func() bool { return ask(t, port, "AUTH", password) == "OK" && ask(t, port, "AUTH", old) != "OK" })
		do := connect(t, p, port)
		until(t, "that the proxy reaches the server", p, func() bool { return do("AUTH", password)+do("SET", "a", "1") == "OKOK" })
		until(t, "that the status is healthy", p, func() bool {
			_, status := run(t, "status", "--dir", dir)
			return status == 0
		})
	}
	change("first", "it's new")
	awaitOnly("it's new", "first")

	p.stop()
	p = start(t, args...)
	p.await("Ctrl-C stops")
	awaitOnly("first", "it's new")

	path := filepath.Join(dir, strconv.Itoa(port), "nutcracker.yml")
	generated, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	edited := string(generated) + "# mine\n"
	if err := os.WriteFile(path, []byte(edited), 0o600); err != nil {
		t.Fatal(err)
	}
	change("first", "third")
	p.await("update redis_auth there")
	if have, _ := os.ReadFile(path); string(have) != edited {
		t.Errorf("the edited file has become\n%s", have)
	}
}

// A dashboard that could monitor no node is not advertised.
func TestNoDashboardWithUnknownCredentials(t *testing.T) {
	port := reserve(t, 1)
	p := start(t, "single", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--", "--user", "default", "on", ">secret", "~*", "+@all")
	p.await("Ctrl-C stops")
	if text := p.output(); strings.Contains(text, "Dashboard: http") || !strings.Contains(text, fmt.Sprintf("kvorum dashboard --connect 127.0.0.1:%d --user", port)) {
		t.Error(text)
	}
}

// A deployment that occupies a port is named even if its nodes cannot be asked. The suggested command has no passwords.
func TestOccupantWithPassword(t *testing.T) {
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	parent := t.TempDir()
	for _, options := range [][]string{{"--", "--requirepass", "secret"}, {"--dir", filepath.Join(parent, "first"), "--tls"}} {
		args := []string{"single", "--dashboard", "off", "--port", strconv.Itoa(reserve(t, 1))}
		first := start(t, append(args, options...)...)
		first.await("Ctrl-C stops")
		text := wantRun(t, 1, "a running kvorum deployment (kvorum up status --dir ", append(args, "--dir", filepath.Join(parent, "second"), "--",
			"--requirepass", "secret", "--masterauth secret", "--user", "app", "on", ">secret", "--maxmemory", "1gb")...)
		if strings.Contains(text, "secret") || !strings.Contains(text, "--requirepass <password> ") || !strings.Contains(text, " --maxmemory 1gb") {
			t.Error(text)
		}
		first.stop()
	}
}

// A start does not wait for a replica that cannot authenticate, and does not restore a password that an earlier rewrite has saved.
func TestStartWithoutTheEarlierPassword(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, append(args, "--", "--requirepass", "old")...)
	wantReply(t, askWith(port, "old", "CONFIG", "REWRITE"), "OK")
	p.stop()
	started(t, args...).stop()
	started(t, append(args, "--", "--requirepass", "new")...).stop()
	p = started(t, args...)
	wantReply(t, askWith(port, "new", "PING")+askWith(port+1, "new", "PING"), "PONGPONG")
	p.stop()
	editFile(t, nodeFile(dir, port, "kvorum.conf"), func(old string) string { return old + "requirepass third\n" })
	refusedStart(t, "a replica could not authenticate", args...)
}

func TestReplicaWithAPasswordOfItsOwn(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, append(args, "--", "--requirepass", "pw")...).stop()
	for i, password := range []string{"pw", "readers"} {
		editFile(t, nodeFile(dir, port+i, "kvorum.conf"), func(old string) string { return old + "masterauth pw\nrequirepass " + password + "\n" })
	}
	started(t, args...).await("Healthy")
	wantReply(t, askWith(port+1, "readers", "PING"), "PONG")
}

// An empty --requirepass goes on overriding the password in the master's file.
func TestStartAfterAnEmptyPassword(t *testing.T) {
	t.Parallel()
	port := reserve(t, 2)
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, append(args, "--", "--requirepass", "old")...)
	wantReply(t, askWith(port, "old", "CONFIG", "REWRITE"), "OK")
	p.stop()
	started(t, append(args, "--", "--requirepass", "")...).stop()
	started(t, args...)
	wantReply(t, ask(t, port, "PING")+ask(t, port+1, "PING"), "PONGPONG")
}

func TestChainedReplicaWithThePasswordOfItsMaster(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--async", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, append(args, "--", "--requirepass", "pw")...).stop()
	for i, lines := range []string{"requirepass pw\n", "masterauth pw\nrequirepass readers\n",
		"masterauth readers\nrequirepass readers\nreplicaof 127.0.0.1 " + strconv.Itoa(port+1) + "\n"} {
		editFile(t, nodeFile(dir, port+i, "kvorum.conf"), func(old string) string { return old + lines })
	}
	started(t, args...).await("Healthy")
}

// The Sentinels follow each change of the password, but not that of a start that fails. They fail over with it, and the endpoint follows.
func TestSentinelsRequireThePassword(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"sentinel", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, args...).stop()
	started(t, append(args, "--", "--requirepass", "old")...).stop()
	started(t, append(args, "--", "--requirepass", "new")...).stop()
	refusedStart(t, "exited with status", append(args, "--", "--requirepass", "failed", "--maxmemroy", "1gb")...)
	p := started(t, args...)
	for sentinel := port + 20000; sentinel < port+20003; sentinel++ {
		wantReply(t, ask(t, sentinel, "SENTINEL", "REMOVE", "mymaster"), "NOAUTH")
		wantReply(t, askWith(sentinel, "old", "PING"), "WRONGPASS")
	}
	crash(t, p, port, "new")
	until(t, "for a write through the endpoint", p, func() bool { return askWith(port+plainOffset, "new", "SET", "a", "1") == "OK" })
	until(t, "that the former master is a replica", p, func() bool {
		_, status := run(t, "status", "--dir", dir)
		return status == 0
	})
	p.stop()

	started(t, append(args, "--forget", "requirepass")...)
	wantReply(t, ask(t, port+20000, "PING"), "PONG")
}

func TestSentinelsOfAnEarlierReleaseStayOpen(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"sentinel", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, args...).stop()
	editFile(t, filepath.Join(dir, "deployment.json"), func(old string) string { return strings.Replace(old, `,"sentinel_auth":true`, "", 1) })
	started(t, append(args, "--", "--requirepass", "secret")...).await("The Sentinels require no password")
	wantReply(t, ask(t, port+20000, "PING"), "PONG")
}
