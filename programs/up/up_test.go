package up_test

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/wait"
	"kvorum/programs/proxy"
	"kvorum/programs/up"
	"kvorum/server"
)

const (
	waitLimit    = 2 * time.Minute
	pollInterval = 10 * time.Millisecond

	plainOffset = 250 // the plain port of a node minus its port
	pageOffset  = 240 // the port of the dashboard minus the first port
)

var otherProgram = flag.String("program", "", "a kvorum binary to test, instead of the test binary")

// The test binary is also the program: a deployment starts its own binary as kvorum server.
func TestMain(m *testing.M) {
	if os.Args[0] != "kvorum" {
		os.Exit(need.LongPackage(m))
	}
	switch args := os.Args[2:]; os.Args[1] {
	case "up":
		os.Exit(up.Main(args, os.Stdout, os.Stderr))
	case "proxy":
		os.Exit(proxy.Main("kvorum proxy", args, server.Version, os.Stdout, os.Stderr))
	case "sentinel":
		os.Exit(server.MainSentinel(args))
	default:
		os.Exit(server.Main(args))
	}
}

// reserve returns the first of several ports that no other program gets until the test ends, and neither
// the plain ports, nor those for the dashboard, for the cluster bus and for Sentinels. Sockets are bound to them and never listen.
func reserve(t *testing.T, count int) int {
	t.Helper()
	bind := func(port int) (fd int, ok bool) {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		syscall.CloseOnExec(fd)
		ok = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}) == nil
		// Only now: with the option, the bind would also succeed on a port that another test has reserved.
		if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
			t.Fatal(err)
		}
		return fd, ok
	}
	for range 100 {
		first := 10000 + rand.IntN(2500)
		var held []int
		all := true
		for _, offset := range []int{0, pageOffset, plainOffset, 10000, 20000} {
			for i := range count {
				fd, ok := bind(first + offset + i)
				held, all = append(held, fd), all && ok
			}
		}
		release := func() {
			for _, fd := range held {
				_ = syscall.Close(fd)
			}
		}
		if all {
			t.Cleanup(release)
			return first
		}
		release()
	}
	t.Fatal("no free ports")
	return 0
}

// program is a running kvorum up.
type program struct {
	t    *testing.T
	cmd  *exec.Cmd
	mu   sync.Mutex
	text bytes.Buffer
	done chan struct{}
}

func (p *program) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

func (p *program) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

// start runs kvorum up with arguments.
func start(t *testing.T, args ...string) *program {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := &program{t: t, done: make(chan struct{})}
	p.cmd = &exec.Cmd{Path: cmp.Or(*otherProgram, self), Args: append([]string{"kvorum", "up"}, args...), Stdout: p, Stderr: p, WaitDelay: time.Second}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait() // ProcessState has the result
		close(p.done)
	}()
	t.Cleanup(p.stop)
	return p
}

func (p *program) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGINT) // fails if it has ended
	<-p.done
}

// run runs kvorum up to its end, and returns the exit status.
func run(t *testing.T, args ...string) (string, int) {
	t.Helper()
	p := start(t, args...)
	<-p.done
	return p.output(), p.cmd.ProcessState.ExitCode()
}

func until(t *testing.T, what string, p *program, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(waitLimit); !ok(); time.Sleep(pollInterval) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain %s:\n%s", what, p.output())
		}
	}
}

func (p *program) await(text string) {
	p.t.Helper()
	until(p.t, "for "+text, p, func() bool {
		select {
		case <-p.done:
			if !strings.Contains(p.output(), text) {
				p.t.Fatalf("ended before %q:\n%s", text, p.output())
			}
		default:
		}
		return strings.Contains(p.output(), text)
	})
}

func ask(t *testing.T, port int, words ...string) string {
	t.Helper()
	c, err := net.Dial("tcp", client.Address("127.0.0.1", port))
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	v, err := client.New(c, 10*time.Second).Do(words...)
	if err != nil {
		return err.Error()
	}
	return string(v.Str)
}

// awaitStatus waits until kvorum up status finds all nodes healthy and prints a text. On a busy machine it may truthfully report a node
// that is not responding.
func awaitStatus(t *testing.T, dir, want string) {
	t.Helper()
	text, status := "", 0
	wait.For(t, "a healthy status", func() bool {
		text, status = run(t, "status", "--dir", dir)
		return status == 0 && strings.Contains(text, want)
	}, func() { t.Log(text) })
}

// shutDown ends a node. A node that writes its first AOF refuses, and is asked again.
func shutDown(t *testing.T, port int) {
	t.Helper()
	wait.For(t, "the node shuts down", func() bool { return !strings.HasPrefix(ask(t, port, "SHUTDOWN", "NOSAVE"), "ERR") })
}

func pid(t *testing.T, port int) int {
	t.Helper()
	_, rest, _ := strings.Cut(ask(t, port, "INFO", "server"), "process_id:")
	text, _, _ := strings.Cut(rest, "\r")
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// nodesRun reports whether a node of a deployment runs: nodes hold a lock.
func nodesRun(t *testing.T, dir string) bool {
	t.Helper()
	f, err := os.Open(filepath.Join(dir, "nodes.lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil
}

// A cluster is healthy at once, replaces a master that was killed, and has its data after the next start.
// Nodes end when their program is killed.
func TestClusterSurvives(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 6), t.TempDir()
	args := []string{"cluster", "--async", "--port", strconv.Itoa(port), "--dir", dir}
	p := start(t, args...)
	p.await("Ctrl-C stops")
	if v := ask(t, port+2, "SET", "a", "kept"); v != "OK" { // a is in slot 15495
		t.Fatal(v)
	}
	if _, first, _ := strings.Cut(p.output(), " cli "); !strings.HasPrefix(first, fmt.Sprintf("-p %d\n", port+plainOffset)) {
		t.Errorf("the plain port is not named first:\n%s", p.output())
	}
	for i := range 6 {
		if v := ask(t, port+plainOffset+i, "GET", "a"); v != "kept" {
			t.Errorf("plain port of node %d: %s", port+i, v)
		}
	}
	if err := syscall.Kill(pid(t, port+1), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await(fmt.Sprintf("%d was promoted to master, replacing %d", port+4, port+1))
	p.await("The outage has ended")
	p.await(fmt.Sprintf("%d is now a replica of %d", port+1, port+4))
	p.await("All nodes are healthy again")
	awaitStatus(t, dir, fmt.Sprintf("replica of %d", port+4))
	p.stop()
	if nodesRun(t, dir) {
		t.Error("a node is left")
	}

	other, err := net.Listen("tcp", client.Address("127.0.0.1", port+plainOffset+1))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	p = start(t, args...)
	p.await("so the nodes' proxy ports are disabled")
	p.await("Ctrl-C stops")
	if v := ask(t, port+2, "GET", "a"); v != "kept" {
		t.Errorf("after the next start the key has the value %q", v)
	}
	if runtime.GOOS != "linux" {
		return
	}
	if err := p.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	until(t, "that nodes end with their program", p, func() bool { return !nodesRun(t, dir) })
}

// The port of the deployment is the proxy's, behind which are all keys.
func TestProxyBeforeACluster(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 4), t.TempDir()
	text, status := run(t, "proxy", "--replicas", "0", "--port", strconv.Itoa(port), "--dir", dir, "--detach")
	defer run(t, "down", "--dir", dir)
	if status != 0 || !strings.Contains(text, fmt.Sprintf(" cli -p %d\n", port)) {
		t.Fatalf("status %d:\n%s", status, text)
	}
	if set, get := ask(t, port, "MSET", "a", "1", "b", "2"), ask(t, port+3, "GET", "a"); set != "OK" || get != "1" {
		t.Errorf("MSET at the proxy: %s; GET at the last node: %s", set, get)
	}
	wait.For(t, "the status shows a healthy proxy", func() bool {
		text, status := run(t, "status", "--dir", dir)
		return status == 0 && strings.Contains(text, fmt.Sprintf("%d  proxy", port))
	})
	if text, status := run(t, "down", "--dir", dir); status != 0 || nodesRun(t, dir) {
		t.Errorf("nodes are left; status %d:\n%s", status, text)
	}
}

func TestOtherKinds(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"single", "replication", "sentinel"} {
		t.Run(kind, func(t *testing.T) {
			port, dir := reserve(t, 3), t.TempDir()
			text, status := run(t, kind, "--port", strconv.Itoa(port), "--dir", dir, "--detach", "--", "--maxmemory", "100mb")
			defer run(t, "down", "--dir", dir)
			if status != 0 || !strings.Contains(text, "Healthy after") {
				t.Fatalf("status %d:\n%s", status, text)
			}
			if v := ask(t, port, "INFO", "memory"); !strings.Contains(v, "maxmemory:104857600") {
				t.Errorf("the directive has no effect:\n%s", v)
			}
			awaitStatus(t, dir, "")
			if text, status := run(t, kind, "--dir", dir); status != 1 || !strings.Contains(text, "is already running") {
				t.Errorf("a second start: status %d:\n%s", status, text)
			}
			if text, status := run(t, "down", "--dir", dir); status != 0 || nodesRun(t, dir) {
				t.Errorf("nodes are left; status %d:\n%s", status, text)
			}
			if _, status := run(t, "status", "--dir", dir); status != 1 {
				t.Error("the status of what does not run is 0")
			}
		})
	}
}

// With --tls nodes talk to each other and to clients with TLS only, also after the next start.
func TestEncryptedDeployments(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"sentinel", "cluster", "proxy"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			port, dir := reserve(t, 10), t.TempDir()
			for range 2 {
				text, status := run(t, kind, "--tls", "--port", strconv.Itoa(port), "--dir", dir, "--detach")
				if status != 0 || !strings.Contains(text, "Healthy after") || !strings.Contains(text, "kvorum cli ") || !strings.Contains(text, "--tls --cacert "+dir) {
					t.Fatalf("status %d:\n%s", status, text)
				}
				authority, err := os.ReadFile(filepath.Join(dir, "tls", "ca.crt"))
				if err != nil {
					t.Fatal(err)
				}
				trust := x509.NewCertPool()
				trust.AppendCertsFromPEM(authority)
				conn, err := tls.Dial("tcp", client.Address("127.0.0.1", port), &tls.Config{RootCAs: trust})
				if err != nil {
					t.Fatal(err)
				}
				if v, err := client.New(conn, waitLimit).Do("DBSIZE"); err != nil || v.IsError() {
					t.Errorf("DBSIZE: %q, %v", v.Str, err)
				}
				_ = conn.Close() // nobody uses the connection any more
				if v := ask(t, port, "PING"); v == "PONG" {
					t.Error("the port is not encrypted")
				}
				awaitStatus(t, dir, "")
				if text, status := run(t, "down", "--dir", dir); status != 0 {
					t.Errorf("status %d:\n%s", status, text)
				}
			}
		})
	}
}

// firstOverview returns the first event of the dashboard whose address a text names.
func firstOverview(t *testing.T, text string) string {
	t.Helper()
	_, rest, found := strings.Cut(text, "Dashboard: ")
	if !found {
		t.Fatalf("no dashboard is named:\n%s", text)
	}
	answer, err := http.Get(strings.Fields(rest)[0] + "api/stream")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	line, err := bufio.NewReader(answer.Body).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return line
}

// The dashboard shows the deployment, also an encrypted one. It takes another port if its own is in use.
func TestDashboard(t *testing.T) {
	port, dir := reserve(t, 1), t.TempDir()
	usual := client.Address("127.0.0.1", port+pageOffset)
	up := func(options ...string) (text string, p *program) {
		p = start(t, append([]string{"single", "--tls", "--port", strconv.Itoa(port), "--dir", dir}, options...)...)
		p.await("Ctrl-C stops")
		return p.output(), p
	}
	text, p := up()
	if status, _ := run(t, "status", "--dir", dir); !strings.Contains(text, "Dashboard: http://"+usual+"/\n") || !strings.Contains(status, "http://"+usual) {
		t.Errorf("the page is not at %s:\n%s%s", usual, text, status)
	}
	wait.For(t, "the page shows the master", func() bool { return strings.Contains(firstOverview(t, text), `"role":"master"`) })
	p.stop()

	other, err := net.Listen("tcp", usual)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if text, p = up(); !strings.Contains(text, usual+" is in use") || !strings.HasPrefix(firstOverview(t, text), "data: ") {
		t.Errorf("there is no page on another port:\n%s", text)
	}
	p.stop()
	if text, _ = up("--dashboard", "off"); strings.Contains(text, "Dashboard:") {
		t.Errorf("the page is not off:\n%s", text)
	}
	if text, status := run(t, "--dashboard", "maybe", "--dir", dir); status != 1 || !strings.Contains(text, "must be a port or off") {
		t.Errorf("status %d:\n%s", status, text)
	}
}

// The connections on which up and its dashboard poll a node have names, and the node does not log the polls as slow.
func TestPollsHaveNamesAndAreNotSlow(t *testing.T) {
	port := reserve(t, 1)
	p := start(t, "single", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--", "--slowlog-log-slower-than", "0")
	p.await("Ctrl-C stops")
	until(t, "both have polled", p, func() bool {
		list := ask(t, port, "CLIENT", "LIST")
		return regexp.MustCompile(`name=kvorum-up .*cmd=info`).MatchString(list) && regexp.MustCompile(`name=kvorum-dashboard .*cmd=info`).MatchString(list)
	})
	const names = `local names = '' for _, entry in ipairs(redis.call('SLOWLOG', 'GET', -1)) do names = names .. entry[6] .. ',' end return names`
	if have := ask(t, port, "EVAL", names, "0"); strings.Contains(have, "kvorum-") || !strings.HasSuffix(have, ",") {
		t.Errorf("the slow log has entries of the connections %q", have)
	}
	if overview := firstOverview(t, p.output()); !strings.Contains(overview, `"name":"single :`+strconv.Itoa(port)) {
		t.Errorf("the deployment has no name: %s", overview)
	}
}

// A port in use is named before anything is written.
func TestPortsInUse(t *testing.T) {
	port, dir := reserve(t, 3), filepath.Join(t.TempDir(), "new")
	l, err := net.Listen("tcp", client.Address("127.0.0.1", port+10001))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	text, status := run(t, "cluster", "--masters", "3", "--replicas", "0", "--port", strconv.Itoa(port), "--dir", dir)
	if status != 1 || !strings.Contains(text, fmt.Sprintf("another program listens on port %d of 127.0.0.1", port+10001)) || !strings.Contains(text, "--port ") {
		t.Errorf("status %d:\n%s", status, text)
	}
	if _, err := os.Stat(filepath.Join(dir, "deployment.json")); err == nil {
		t.Error("there is a deployment although its port is in use")
	}
}

// advised runs the last command line in a text that begins with the name of the program, in the background.
func advised(t *testing.T, text string) {
	t.Helper()
	at := strings.LastIndex(text, "kvorum up ")
	if at < 0 {
		t.Fatalf("there is no advice:\n%s", text)
	}
	line, _, _ := strings.Cut(text[at:], "\n")
	script := exec.Command("sh", "-c", `printf '%s\n' `+strings.TrimPrefix(line, "kvorum up ")) // the shell takes the quotes away
	words, err := script.Output()
	if err != nil {
		t.Fatal(err)
	}
	args := append([]string{"--detach"}, strings.Split(strings.TrimSpace(string(words)), "\n")...)
	if text, status := run(t, args...); status != 0 {
		t.Errorf("the advice %q does not work: status %d\n%s", line, status, text)
	}
}

// Whoever follows the advice of a message gets a deployment, however often, and also with --dir. status and down find it.
func TestAdviceWorks(t *testing.T) {
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	own := filepath.Join(t.TempDir(), "it's here")
	t.Cleanup(func() {
		run(t, "down")
		made, _ := filepath.Glob(own + "*") // the pattern is right
		for _, dir := range made {
			run(t, "down", "--dir", dir)
		}
	})
	for _, options := range [][]string{nil, {"--dir", own}} {
		port := reserve(t, 1)
		args := append([]string{"single", "--port", strconv.Itoa(port), "--detach"}, append(options, "--", "--maxmemory", "100mb")...)
		if text, status := run(t, args...); status != 0 {
			t.Fatalf("status %d\n%s", status, text)
		}
		run(t, append([]string{"down"}, options...)...)
		l, err := net.Listen("tcp", client.Address("127.0.0.1", port))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for range 2 {
			text, status := run(t, args...)
			if status != 1 || !strings.Contains(text, "another program listens") {
				t.Fatalf("status %d\n%s", status, text)
			}
			advised(t, text)
		}
	}
	if text, _ := run(t, "status"); strings.Count(text, "a standalone server on port") != 2 {
		t.Errorf("two servers should run:\n%s", text)
	}
	text, status := run(t, "single", "--tls", "--port", strconv.Itoa(reserve(t, 1)), "--dir", own)
	if status != 1 || !strings.Contains(text, "the data of another deployment") {
		t.Fatalf("status %d\n%s", status, text)
	}
	advised(t, text)
	if text, _ := run(t, "down"); strings.Count(text, "Stopped.") != 2 {
		t.Error(text)
	}
}

// The status tells a node that somebody has shut down from one that hangs.
func TestStatusTellsHowNodesAre(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	if text, status := run(t, "replication", "--port", strconv.Itoa(port), "--dir", dir, "--detach"); status != 0 {
		t.Fatalf("status %d\n%s", status, text)
	}
	defer run(t, "down", "--dir", dir)
	if err := child.Pause(pid(t, port+2)); err != nil {
		t.Fatal(err)
	}
	shutDown(t, port+1)
	text := ""
	for end := time.Now().Add(waitLimit); !strings.Contains(text, "was shut down") && time.Now().Before(end); {
		text, _ = run(t, "status", "--dir", dir)
	}
	for want, at := range map[string]int{"was shut down: it stays down until the next start": port + 1, "is not responding": port + 2} {
		if _, rest, _ := strings.Cut(text, fmt.Sprintf("\n  %d ", at)); !strings.HasPrefix(strings.TrimSpace(rest), want) {
			t.Errorf("no %q behind %d:\n%s", want, at, text)
		}
	}
}

// The start and the status name the processes, also one that hangs, and a second deployment names the first.
func TestProcessesAreNamed(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 1), t.TempDir()
	args := []string{"single", "--port", strconv.Itoa(port), "--detach", "--dir"}
	text, status := run(t, append(args, dir)...)
	defer run(t, "down", "--dir", dir)
	if status != 0 {
		t.Fatalf("status %d\n%s", status, text)
	}
	id := pid(t, port)
	if !strings.Contains(text, fmt.Sprintf("Process IDs by port: %d=%d\n", port, id)) {
		t.Errorf("no process %d:\n%s", id, text)
	}
	wait.For(t, "the second deployment names the first", func() bool { // a slow server may miss a question
		text, status = run(t, append(args, t.TempDir())...)
		return status == 1 && strings.Contains(text, "a running kvorum deployment") && strings.Contains(text, "status --dir "+dir)
	}, func() { t.Log(text) })
	if err := child.Pause(id); err != nil {
		t.Fatal(err)
	}
	if text, _ := run(t, "status", "--dir", dir); !strings.Contains(text, fmt.Sprintf("pid %d\n", id)) {
		t.Errorf("no process %d:\n%s", id, text)
	}
}

// Somebody starts a deployment a second time before the first program has written its number.
func TestStartBesideAnother(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "up.pid"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{"": "is being started", "12\n45\n": "is already running as process 12"} {
		if err := os.WriteFile(f.Name(), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, errOut bytes.Buffer
		if status := up.Main([]string{"single", "--dir", dir}, &out, &errOut); status != 1 || !strings.Contains(errOut.String(), want) {
			t.Errorf("%q: status %d, %s%s", text, status, out.String(), errOut.String())
		}
	}
}

func TestWrongArguments(t *testing.T) {
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	for args, want := range map[string]string{
		"clutser":                     `unexpected argument "clutser"; the kinds are single, replication, sentinel, cluster`,
		"single --replicas 1":         "a single server has no replicas: up replication --replicas 1",
		"sentinel --masters 2":        "sentinel has one master",
		"replication --replicas 0":    "replication needs at least one replica",
		"single --sync":               "--sync needs replicas, and a single server has none",
		"cluster --sync --replicas 1": "--sync needs at least 2 replicas",
		"cluster --sync --async":      "contradict each other",
		"cluster --masters 0":         "at least one master",
		"cluster --masters 200":       "more than 100 nodes",
		"cluster --port 60000":        "port 60000 is too high",
		"cluster --port x":            "invalid value",
		"status --masters 2":          "up status accepts only --dir",
		"down --detach":               "up down accepts only --dir",
		"cluster single":              `unexpected argument "single"`,
		"cluster --unknown":           "'--unknown'; see kvorum up --help. Directives",
		"cluster --masters 3 extra":   `unexpected argument "extra"`,
	} {
		var out, errOut bytes.Buffer
		if status := up.Main(strings.Fields(args), &out, &errOut); status != 1 || !strings.Contains(errOut.String(), want) || out.Len() > 0 {
			t.Errorf("up %s: status %d, %s%s", args, status, out.String(), errOut.String())
		}
	}
}
