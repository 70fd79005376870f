//kvorum:also race portable

package server_test

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/server"
	"kvorum/server/servertest"
)

// asServer is an environment variable that makes the test binary run the server, so that tests
// can start it as a process of its own.
const asServer = "KVORUM_TEST_AS_SERVER"

// panicOnUsr1 is an environment variable that gives this server a goroutine without a guard,
// which panics at the signal USR1.
const panicOnUsr1 = "KVORUM_TEST_PANIC_ON_USR1"

// Tests that take a while call t.Parallel, unless they use something that all servers of the process share: the environment, the
// working directory, descriptors, Go's heap, the allocator's totals or the CPU, as those that measure latency do.
func TestMain(m *testing.M) {
	if os.Getenv(asServer) != "" {
		if os.Getenv(panicOnUsr1) != "" {
			ch := make(chan os.Signal, 1)
			signal.Notify(ch, syscall.SIGUSR1)
			go func() { panic(<-ch) }()
		}
		os.Exit(server.Main(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// process is a running server program.
type process struct {
	cmd            *exec.Cmd
	stdout, stderr child.Log
	done           <-chan struct{}
}

func startProcess(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), asServer+"=1", "GORACE=atexit_sleep_ms=0")
	cmd.Dir = dir
	return startCommand(t, cmd)
}

// startCommand starts a command that becomes a server.
func startCommand(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{cmd: cmd}
	started, err := child.StartWithErrorLog(cmd, &p.stdout, &p.stderr)
	if err != nil {
		t.Fatal(err)
	}
	p.done = started.Done()
	t.Cleanup(func() { _ = started.Kill() }) // fails if the process has ended, as it usually has
	return p
}

// exit waits until the process has ended and returns its exit status.
func (p *process) exit(t *testing.T) int {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(2 * time.Minute):
		t.Fatalf("the server does not end:\n%s%s", p.stdout.Text(), p.stderr.Text())
	}
	return p.cmd.ProcessState.ExitCode()
}

// shortDir returns a new directory with a path so short that a socket can have a name in it.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// A server starts with a file that has all directives of Redis's Tcl test suite: it logs the
// lines that the suite waits for, has a relative dir and a pid file, and ends soon after SIGTERM.
func TestProcessLife(t *testing.T) {
	dir := shortDir(t)
	if err := os.Mkdir(filepath.Join(dir, "data"), 0o755); err != nil {
		t.Fatal(err)
	}
	conf := fmt.Sprintf("always-show-logo yes\nport 0\nlogfile ''\nsave ''\nappendonly yes\nactivedefrag yes\nloglevel verbose\n"+
		"dir ./data\npidfile %[1]s/pid\nunixsocket %[1]s/s\nunixsocketperm 700\n", dir)
	if err := os.WriteFile(filepath.Join(dir, "a.conf"), []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	// The test would not wait for as long as shutdown-timeout.
	p := startProcess(t, dir, "a.conf", "--maxmemory-samples", "7", "--shutdown-timeout", "1000000")
	await(t, func() bool { return strings.Contains(p.stdout.Text(), "Ready to accept connections unix\n") })
	order := regexp.MustCompile(fmt.Sprintf(`(?s)^%[1]d:C .*Configuration loaded\n.*%[1]d:M .*activedefrag has no effect.* PID: %[1]d\n.*\* Server initialized\n.*\* Ready to accept`, p.cmd.Process.Pid))
	if !order.MatchString(p.stdout.Text()) {
		t.Errorf("the log is\n%s", p.stdout.Text())
	}
	pid, err := os.ReadFile(filepath.Join(dir, "pid"))
	if err != nil || string(pid) != fmt.Sprintf("%d\n", p.cmd.Process.Pid) {
		t.Errorf("pid file %q (%v)", pid, err)
	}
	conn, err := net.Dial("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	c := servertest.NewConn(t, conn)
	resolved, _ := filepath.EvalSymlinks(dir)
	c.Want(fmt.Sprintf("*4\n  \"dir\"\n  %q\n  \"maxmemory-samples\"\n  \"7\"", filepath.Join(resolved, "data")), "CONFIG", "GET", "dir", "maxmemory-samples")
	c.Want("-ERR CONFIG SET failed (possibly related to argument 'dir') - can't set protected config", "CONFIG", "SET", "dir", "/")
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != 0 {
		t.Errorf("exit status %d", code)
	}
	if _, err := os.Stat(filepath.Join(dir, "pid")); !os.IsNotExist(err) {
		t.Error("the pid file is left")
	}
	if !regexp.MustCompile(`(?m)^\d+:signal-handler \(\d+\) Received SIGTERM scheduling shutdown\.\.\.$`).MatchString(p.stdout.Text()) {
		t.Errorf("the log is\n%s", p.stdout.Text())
	}
}

// A start that fails says why and where in Redis's words, with exit status 1.
func TestProcessRefusesToStart(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	if err := os.WriteFile(filepath.Join(dir, "bad.conf"), []byte("port 0\n\nfoo \"bar\"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		args           []string
		stdout, stderr string // regular expressions
	}{
		{[]string{"bad.conf"}, `^$`,
			`^\n\*\*\* FATAL CONFIG FILE ERROR \(Redis 7\.2\.\d+\) \*\*\*\nReading the configuration file, at line 3\n>>> 'foo "bar"'\nBad directive or wrong number of arguments\n$`},
		{[]string{"none.conf"}, ` # Fatal error, can't open config file '.*/none\.conf': No such file or directory\n$`, `^$`},
		{[]string{"--port", "0", "--dir", "/nosuch"}, `^$`, `>>> 'dir .*/nosuch.*'\nNo such file or directory\n$`},
		{[]string{"--port", "0", "--logfile", "/nosuch/log"}, `^$`, `Can't open the log file: No such file or directory\n$`},
		{[]string{"--sentinel"}, `# Sentinel needs config file on disk to save state\. Exiting\.\.\.\n$`, `^$`},
		{[]string{"--port", "0"}, `# Configured to not listen anywhere, exiting\.\n$`, `^$`},
		{[]string{"--bind", "127.0.0.1", "--port", port},
			`# Warning: Could not create server TCP listening socket 127\.0\.0\.1:\d+: bind: Address already in use\n.*# Failed listening on port \d+ \(tcp\), aborting\.\n$`, `^$`},
		// The log is a file: the reason is on standard error, too.
		{[]string{"--bind", "127.0.0.1", "--port", port, "--logfile", "log"}, `^$`,
			`^kvorum: Could not create server TCP listening socket 127\.0\.0\.1:\d+: bind: Address already in use\n$`},
		{[]string{"--port", "0", "--unixsocket", "s", "--dbfilename", "bad.conf", "--logfile", "log"}, `^$`, `^kvorum: Bad RDB file bad.conf: Wrong signature trying to load DB from file\n$`},
		{[]string{"--port", "0", "--unixsocket", "/nosuch/s"}, `Failed opening Unix socket: bind: No such file or directory\n`, `^$`},
	} {
		p := startProcess(t, dir, test.args...)
		if code := p.exit(t); code != 1 {
			t.Errorf("%v: exit status %d", test.args, code)
		}
		if !regexp.MustCompile(test.stdout).MatchString(p.stdout.Text()) || !regexp.MustCompile(test.stderr).MatchString(p.stderr.Text()) {
			t.Errorf("%v: stdout\n%s\nstderr\n%s", test.args, p.stdout.Text(), p.stderr.Text())
		}
	}
}

// The version is on one line that tools can parse.
func TestProcessVersion(t *testing.T) {
	p := startProcess(t, shortDir(t), "--version")
	if code := p.exit(t); code != 0 {
		t.Errorf("exit status %d", code)
	}
	if !regexp.MustCompile(`^Redis server v=7\.2\.\d+ .*bits=64.*\n$`).MatchString(p.stdout.Text()) {
		t.Errorf("have %q", p.stdout.Text())
	}
}

// A server starts without a configuration file, and with a configuration on standard input.
func TestProcessReadsStandardInput(t *testing.T) {
	dir := shortDir(t)
	cmd := exec.Command(os.Args[0], "-", "--port", "0")
	cmd.Env = append(os.Environ(), asServer+"=1", "GORACE=atexit_sleep_ms=0")
	cmd.Dir = dir
	cmd.Stdin = bytes.NewReader([]byte("port 1\nunixsocket s\n"))
	p := startCommand(t, cmd)
	await(t, func() bool { return strings.Contains(p.stdout.Text(), "Ready to accept connections unix\n") })
	if strings.Contains(p.stdout.Text(), "tcp") {
		t.Errorf("the log is\n%s", p.stdout.Text())
	}
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != 0 {
		t.Errorf("exit status %d", code)
	}
}

// Only a script makes a shutdown give the final save up.
func TestSignalDuringALongCommandSaves(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	p := startProcess(t, dir, "--port", "0", "--unixsocket", dir+"/s", "--shutdown-timeout", "1", "--enable-debug-command", "yes")
	await(t, func() bool { return strings.Contains(p.stdout.Text(), "Ready to accept connections unix\n") })
	conn, err := net.Dial("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	c := servertest.NewConn(t, conn)
	c.Want("+OK", "SET", "k", "v")
	c.Send("DEBUG", "SLEEP", "2.5")
	p.signal(t, syscall.SIGTERM)
	if code := p.exit(t); code != 0 || !strings.Contains(p.stdout.Text(), "DB saved on disk") {
		t.Errorf("exit status %d:\n%s", code, p.stdout.Text())
	}
}
