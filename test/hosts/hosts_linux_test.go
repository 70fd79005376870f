package hosts

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// filterVariable is an environment variable with a seccomp action and numbers of system calls. It makes the test binary install a
// filter that takes this action on these calls, and execute its arguments.
const filterVariable = "KVORUM_TEST_FILTER"

func TestMain(m *testing.M) {
	if words := strings.Fields(os.Getenv(filterVariable)); len(words) > 0 {
		action, _ := strconv.ParseUint(words[0], 10, 32)
		fmt.Fprintln(os.Stderr, execFiltered(uint32(action), words[1:], os.Args[1:]))
		os.Exit(1)
	}
	peer.Main(m)
}

func execFiltered(action uint32, calls, args []string) error {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the call
	for _, call := range calls {
		n, _ := strconv.Atoi(call)
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: uint32(n)},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, e := syscall.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(program))); e != 0 {
		return e
	}
	return syscall.Exec(args[0], args, os.Environ())
}

// host returns the command that runs a program on a machine of some kind.
type host func(args []string) *exec.Cmd

func ordinary(args []string) *exec.Cmd { return exec.Command(args[0], args[1:]...) }

// limited is a machine with some processors, and with the limits of a call of ulimit.
func limited(processors int, ulimit string) host {
	return func(args []string) *exec.Cmd {
		// A binary that is linked with the C library has its threads, whose stacks and arenas take address space.
		script := fmt.Sprintf(`ulimit -s 256 && ulimit %s && MALLOC_ARENA_MAX=1 GOMAXPROCS=%d exec "$@"`, ulimit, processors)
		return exec.Command("sh", append([]string{"-c", script, "sh"}, args...)...)
	}
}

// killing is a machine that kills on some system calls.
func killing(calls ...int) host { return filtering(unix.SECCOMP_RET_KILL_PROCESS, calls) }

// refusing is a machine on which some system calls fail.
func refusing(calls ...int) host { return filtering(unix.SECCOMP_RET_ERRNO|uint32(unix.EPERM), calls) }

func filtering(action uint32, calls []int) host {
	return func(args []string) *exec.Cmd {
		self, _ := os.Executable() // the start fails without it
		cmd := exec.Command(self, args...)
		cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d %s", filterVariable, action, strings.Trim(fmt.Sprint(calls), "[]")))
		return cmd
	}
}

// program is a running program with a port for clients.
type program struct {
	*child.Process
	t       *testing.T
	log     child.Log
	address string
}

// launch starts kvorum in a directory with the file "conf". PORT in that file and in args stands for a free port.
func (h host) launch(t *testing.T, conf string, args ...string) *program {
	t.Helper()
	dir, port := t.TempDir(), strconv.Itoa(peer.ReservePort(t))
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte(strings.ReplaceAll(conf, "PORT", port)), 0o600); err != nil {
		t.Fatal(err)
	}
	words := []string{peer.Binary(t)}
	for _, arg := range args {
		words = append(words, strings.ReplaceAll(arg, "PORT", port))
	}
	cmd := h(words)
	cmd.Dir = dir
	p := &program{t: t, address: "127.0.0.1:" + port}
	var err error
	if p.Process, err = child.Start(cmd, &p.log); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.Kill() // fails if the program has ended
		if t.Failed() {
			t.Logf("log of %s:\n%s", args[0], p.log.Tail())
		}
	})
	return p
}

// start does what launch does, and returns a first client.
func (h host) start(t *testing.T, conf string, args ...string) (*program, *client.Conn) {
	t.Helper()
	p := h.launch(t, conf, args...)
	var c *client.Conn
	wait.For(t, "the program serves", func() bool {
		if c == nil { // one that has got LOADING is used again: a second one would count for maxclients
			c = p.dial()
		}
		return !p.Alive() || c != nil && do(c, "PING") == "PONG"
	})
	if !p.Alive() {
		t.Fatalf("the program has ended with status %d", p.ExitCode())
	}
	return p, c
}

const serverConf = "port PORT\nbind 127.0.0.1\n"

func (h host) server(t *testing.T, args ...string) (*program, *client.Conn) {
	t.Helper()
	return h.start(t, serverConf+"save \"\"\n", append([]string{"server", "conf"}, args...)...)
}

// proxy starts a proxy in front of a server on an ordinary machine.
func (h host) proxy(t *testing.T, args ...string) (*program, *client.Conn) {
	t.Helper()
	s, _ := host(ordinary).server(t)
	return h.start(t, "a:\n  listen: 127.0.0.1:PORT\n  redis: true\n  servers:\n   - "+s.address+":1\n", append([]string{"proxy", "conf"}, args...)...)
}

// dial returns a client that ends with the test, or nil.
func (p *program) dial() *client.Conn {
	conn, err := net.Dial("tcp", p.address)
	if err != nil {
		return nil
	}
	p.t.Cleanup(func() { conn.Close() })
	return client.New(conn, 3*time.Minute)
}

func (p *program) awaitLog(text string) {
	p.t.Helper()
	wait.For(p.t, text+" in the log", func() bool { return strings.Contains(p.log.Text(), text) })
}

// do returns the text of a reply, or of the error that has ended the connection.
func do(c *client.Conn, words ...string) string {
	v, err := c.Do(words...)
	if err != nil {
		return "closed: " + err.Error()
	}
	return string(v.Str)
}

func want(t *testing.T, c *client.Conn, part string, words ...string) {
	t.Helper()
	if have := do(c, words...); !strings.Contains(have, part) {
		t.Fatalf("%.60q: have %.300q, want %q", words, have, part)
	}
}

// crowd connects clients until one is refused, and returns how many are served.
func (p *program) crowd() (served int) {
	p.t.Helper()
	for ; ; served++ {
		c := p.dial()
		if c == nil {
			p.t.Fatal("no connection")
		}
		_ = c.Send([]byte("*1\r\n$4\r\nPING\r\n")) // the refusal may be faster
		v, err := c.Read()
		if string(v.Str) == "ERR max number of clients reached" {
			return served
		}
		if string(v.Str) != "PONG" {
			p.t.Fatalf("client %d gets %q, %v", served, v.Str, err)
		}
	}
}

// With many event loops, clients get all of maxclients, and the server can still write its files.
func TestFullServerSaves(t *testing.T) {
	t.Parallel()
	p, c := limited(16, "-n 256").server(t, "--io-threads", "15", "--maxclients", "168")
	if served := p.crowd() + 1; served != 168 {
		t.Errorf("%d clients are served", served)
	}
	want(t, c, "OK", "SET", "a", "1")
	want(t, c, "OK", "SAVE")
	want(t, c, "OK", "CONFIG", "SET", "appendonly", "yes")
	wait.For(t, "the AOF is written", func() bool { return strings.Contains(do(c, "INFO", "persistence"), "aof_base_size:") })
	want(t, c, "OK", "CONFIG", "REWRITE")
}

// Connections that maxclients does not count, here those of the cluster bus, do not use up the reserve either.
func TestOtherConnectionsLeaveTheReserve(t *testing.T) {
	t.Parallel()
	busPort := strconv.Itoa(peer.ReservePort(t))
	p, c := limited(2, "-n 128").server(t, "--maxclients", "96", "--cluster-enabled", "yes", "--cluster-port", busPort, "--loglevel", "verbose")
	const links = 30
	bus := &program{t: t, address: "127.0.0.1:" + busPort}
	for range links {
		bus.dial()
	}
	wait.For(t, "the links are open", func() bool { return strings.Count(p.log.Text(), "Accepting cluster node connection") == links })
	p.crowd()
	want(t, c, "OK", "SAVE")
	want(t, c, "OK", "CLUSTER", "SAVECONFIG")
}

func TestFullProxyReachesItsServers(t *testing.T) {
	t.Parallel()
	p, c := limited(2, "-n 128").proxy(t)
	if served := p.crowd(); served < 64 {
		t.Errorf("only %d clients are served", served)
	}
	want(t, c, "OK", "SET", "a", "1")
	p.awaitLog("Raise 'ulimit -n'")
}

// What systemd's SystemCallFilter=~@aio @resources forbids.
var optionalCalls = []int{unix.SYS_IO_URING_SETUP, unix.SYS_IO_URING_ENTER, unix.SYS_SETPRIORITY, unix.SYS_SCHED_SETSCHEDULER, unix.SYS_SCHED_SETAFFINITY}

func TestProgramsSurviveASeccompFilter(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		host host
		args []string
	}{
		"optional calls fail":       {refusing(optionalCalls...), []string{"--io-uring", "yes"}},
		"io_uring kills":            {killing(unix.SYS_IO_URING_SETUP, unix.SYS_IO_URING_ENTER), nil},
		"waiting for a child kills": {killing(unix.SYS_WAIT4, unix.SYS_WAITID), nil},
	} {
		t.Run(name, func(t *testing.T) {
			h := test.host
			server, c := h.server(t, append([]string{"--io-threads", "4", "--server_cpulist", "0"}, test.args...)...)
			want(t, c, "OK", "SET", "a", "1")
			want(t, c, "started", "BGSAVE")
			wait.For(t, "the save", func() bool { return strings.Contains(do(c, "INFO", "persistence"), "rdb_changes_since_last_save:0") })
			sentinel, _ := h.start(t, serverConf, append([]string{"sentinel", "conf"}, test.args...)...)
			proxy, c := h.proxy(t, test.args...)
			want(t, c, "OK", "SET", "a", "1")
			if test.args == nil {
				for _, p := range []*program{server, sentinel, proxy} {
					p.awaitLog("--io-uring yes")
				}
			}
		})
	}
}

// Under a filter, only the operator turns io_uring on, and CONFIG REWRITE stores no more than the directive.
func TestIOUringUnderAFilterIsExplicit(t *testing.T) {
	t.Parallel()
	rings := func(c *client.Conn) string {
		return client.ParseInfo(do(c, "INFO", "everything"))["loops_with_io_uring"]
	}
	_, c := host(ordinary).server(t, "--io-threads", "1", "--io-uring", "yes")
	possible := rings(c)
	for name, test := range map[string]struct{ variable, directive, rings string }{
		"default":         {"", "", "0"},
		"directive":       {"", "io-uring yes\n", possible},
		"variable":        {"yes", "", possible},
		"variable and no": {"yes", "io-uring no\n", "0"},
	} {
		t.Run(name, func(t *testing.T) {
			var dir *string
			h := host(func(args []string) *exec.Cmd {
				cmd := killing(unix.SYS_REBOOT)(args)
				cmd.Env, dir = append(cmd.Env, "KVORUM_IO_URING="+test.variable), &cmd.Dir
				return cmd
			})
			_, c := h.start(t, serverConf+test.directive, "server", "conf", "--io-threads", "1")
			if have := rings(c); have != test.rings {
				t.Errorf("%s loops use io_uring, want %s", have, test.rings)
			}
			want(t, c, "OK", "CONFIG", "REWRITE")
			conf, err := os.ReadFile(filepath.Join(*dir, "conf"))
			if have := regexp.MustCompile(`io-uring.*\n`).Find(conf); err != nil || string(have) != test.directive {
				t.Errorf("the file has %q, want %q: %v", have, test.directive, err)
			}
		})
	}
}

func TestProxyHasTheSwitchForIOUring(t *testing.T) {
	t.Parallel()
	p, _ := host(ordinary).proxy(t, "--io-uring", "no")
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.Pid()))
	for _, file := range files {
		if target, _ := os.Readlink(file); strings.Contains(target, "io_uring") {
			t.Errorf("%s is %s", file, target)
		}
	}
	p, _ = refusing(optionalCalls...).proxy(t, "--io-uring", "yes")
	p.awaitLog("do not use io_uring")
}

// sendLarge sends a SET with a value of some MiB, and returns the reply.
func sendLarge(c *client.Conn, megabytes int) string {
	err := c.Send(fmt.Appendf(nil, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", megabytes<<20))
	piece := bytes.Repeat([]byte("x"), 1<<20)
	for i := 0; i < megabytes && err == nil; i++ {
		err = c.Send(piece)
	}
	_ = c.Send([]byte("\r\n")) // the reply tells whether the connection has lasted
	v, _ := c.Read()
	return string(v.Str)
}

// greedyScripts need more memory than a small machine has: in small pieces, in one piece, in tables, and for their reply.
var greedyScripts = []string{
	"local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 100000) .. i end",
	"return #string.rep('x', 5e8)",
	"local t = {} for i = 1, 1e9 do t[i] = i end",
	"local t = {} for i = 1, 1e9 do table.insert(t, i) end",
	"local t = {} for i = 1, 1e9 do t[-i] = i end",
	"local s, t = string.rep('x', 4e6), {} for i = 1, 200 do t[i] = s end return t",
}

// A script gets a large string for which there is address space, also a second time.
func TestLargeStringInLimitedAddressSpace(t *testing.T) {
	t.Parallel()
	_, c := limited(2, "-v 2621440").server(t)
	for range 2 {
		want(t, c, "60000000", "EVAL", "return tostring(#string.rep('x', 6e7))", "0")
	}
}

func TestLittleAddressSpace(t *testing.T) {
	t.Parallel()
	h := limited(2, "-v 2097152")
	p, c := h.server(t, "--maxmemory", "400mb")
	if reply := sendLarge(p.dial(), 500); reply != "" {
		t.Errorf("a value of 500 MiB: %q", reply)
	}
	p.awaitLog("does not fit into the memory")
	if reply := sendLarge(c, 20); reply != "OK" {
		t.Errorf("a value of 20 MiB: %q", reply)
	}
	for _, script := range greedyScripts {
		want(t, c, "not enough memory", "EVAL", script, "0")
	}
	want(t, c, "done", "EVAL", "for i = 1, 3000 do local garbage = string.rep('x', 100000) .. i end return 'done'", "0")
	if reply := sendLarge(c, 3); reply != "OK" {
		t.Errorf("a value of 3 MiB after the scripts: %q", reply)
	}

	p, c = h.proxy(t)
	if reply := sendLarge(p.dial(), 500); reply != "" {
		t.Errorf("a value of 500 MiB at the proxy: %q", reply)
	}
	want(t, c, "OK", "SET", "a", "1")
}

// The TOML parser calls itself for each level, and takes quadratic memory for a key of many parts.
func TestDeepTOMLIsRefused(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"a = " + strings.Repeat("[", 4e6), "a" + strings.Repeat(".a", 10_000) + " = 1"} {
		p := host(ordinary).launch(t, text, "proxy", "-t", "--config", "conf")
		wait.For(t, "the program exits", func() bool { return !p.Alive() })
		if p.ExitCode() != 1 || !strings.Contains(p.log.Text(), "more than 4096 brackets and dots") {
			t.Errorf("%.10s: status %d: %.200s", text, p.ExitCode(), p.log.Text())
		}
	}
}

func TestHugeFilesAreRefused(t *testing.T) {
	t.Parallel()
	huge := filepath.Join(t.TempDir(), "huge.toml")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 1<<30); err != nil { // it takes no space on the disk
		t.Fatal(err)
	}
	const pool = "a:\n  listen: 127.0.0.1:PORT\n  redis: true\n  servers:\n   - 127.0.0.1:PORT:1\n  aclfile: "
	for _, c := range []struct{ conf, args, limit string }{
		{"", "server HUGE", "128"},
		{"", "sentinel HUGE", "128"},
		{serverConf + "include HUGE", "server conf", "128"},
		{serverConf + "aclfile HUGE", "server conf", "128"},
		{serverConf + "cluster-enabled yes\ncluster-config-file HUGE", "server conf", "128"},
		{"port 0\ntls-port PORT\ntls-cert-file HUGE\ntls-key-file HUGE\ntls-auth-clients no", "server conf", "16"},
		{"", "proxy HUGE", "4"},
		{"", "proxy /dev/zero", "4"},
		{pool + "HUGE", "proxy conf", "128"},
	} {
		p := host(ordinary).launch(t, strings.ReplaceAll(c.conf, "HUGE", huge), strings.Fields(strings.ReplaceAll(c.args, "HUGE", huge))...)
		wait.For(t, "the program exits", func() bool { return !p.Alive() })
		if p.ExitCode() != 1 || !strings.Contains(p.log.Text(), "larger than the limit of "+c.limit+" MiB") {
			t.Errorf("%+v: status %d: %.500s", c, p.ExitCode(), p.log.Text())
		}
	}
}
