// Package peer runs real server processes for tests of the whole system: kvorum, built from this
// repository, and the server that it is compared with.
//
//	KVORUM_SERVER      a binary to test instead of building one
//	KVORUM_BUILDFLAGS  flags for the build, such as "-race" or "-tags memdebug"
//	REDIS_SERVER       the server to compare with (redis-server of PATH)
//	VALKEY_SERVER      valkey-server of Valkey 9, for tests about what only this server has
//	REDIS8_SERVER      redis-server of Redis 8.8, likewise
//
// Every server listens on a Unix socket in a directory of its own, so tests need no ports and can
// run at the same time. A process ends with the test that has started it. Signals are sent only
// to processes that this package has started.
//
// I1: the binary is built at most once per test process. I2: nothing here waits for a fixed time:
// tests ask again and again whether a server is ready, until a deadline.
//
// Tests only; no package of the program may import it.
package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/need"
)

// waitTimeout is the longest wait for a server to begin, to reply or to end. It only ends tests that hang.
const waitTimeout = 3 * time.Minute

// Server is a running process.
type Server struct {
	Name    string // "kvorum", "redis" or "valkey"
	Own     string // version of the server itself
	Version string // version of Redis that the server is compatible with
	Args    []string

	bin   string
	words []string // all arguments of the process
	ours  bool     // the server is kvorum
	sock  string
	file  string // configuration file of a Sentinel
	proc  *child.Process
	log   *child.Log // what all processes of the server have printed

	password string // requirepass; Dial logs in with it
	killed   bool   // the test has killed the process
}

// build is the kvorum binary for the tests of this process.
var build struct {
	once sync.Once
	dir  string
	bin  string
	err  error
}

// Main is the TestMain of system tests, which are opt-in: see need.LongPackage.
func Main(m *testing.M) { Exit(need.LongPackage(m)) }

// Exit removes the binary that was built for the tests, and ends the process. It is for a TestMain whose tests always run.
func Exit(code int) {
	if build.dir != "" {
		if err := os.RemoveAll(build.dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	os.Exit(code)
}

// StartKvorum starts kvorum with further arguments (--directive value); the first one may be the
// path of a configuration file. The server ends with the test, which fails if the server does not
// end in order.
func StartKvorum(t testing.TB, args ...string) *Server {
	t.Helper()
	return start(t, Binary(t), []string{"server"}, args, true)
}

// Binary returns the path of the kvorum binary, which is built at the first call.
func Binary(t testing.TB) string {
	t.Helper()
	if bin := os.Getenv("KVORUM_SERVER"); bin != "" {
		_, _ = os.Stat(bin) // Go's test cache notes the files in the module that a test looks at
		return bin
	}
	build.once.Do(buildKvorum)
	if build.err != nil {
		t.Fatal(build.err)
	}
	return build.bin
}

func buildKvorum() {
	root, err := moduleRoot()
	if err != nil {
		build.err = err
		return
	}
	if build.dir, err = os.MkdirTemp("", "kv"); err != nil {
		build.err = err
		return
	}
	build.bin = filepath.Join(build.dir, "kvorum")
	args := append([]string{"build", "-o", build.bin}, strings.Fields(os.Getenv("KVORUM_BUILDFLAGS"))...)
	cmd := exec.Command("go", append(args, "./cmd/kvorum")...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		build.err = fmt.Errorf("peer: building kvorum: %w\n%s", err, out)
	}
}

// moduleRoot returns the directory of go.mod. A test runs in the directory of its package.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", errors.New("peer: no go.mod above the test's folder")
		}
		dir = up
	}
}

// StartOracle starts the server to compare with. If neither REDIS_SERVER nor PATH has one, the
// test is skipped.
func StartOracle(t testing.TB, args ...string) *Server {
	t.Helper()
	return start(t, oracle(t), nil, args, false)
}

// UseValkey makes Valkey 9 the server to compare with until the end of a test.
func UseValkey(t *testing.T) {
	t.Helper()
	t.Setenv("REDIS_SERVER", need.Valkey(t))
}

// UseRedis8 does for Redis 8.8 what UseValkey does.
func UseRedis8(t *testing.T) {
	t.Helper()
	t.Setenv("REDIS_SERVER", need.Redis8(t))
}

// StartRedis8 starts Redis 8.8.
func StartRedis8(t testing.TB, args ...string) *Server {
	t.Helper()
	return start(t, need.Redis8(t), nil, args, false)
}

// oracle returns the path of the server to compare with.
func oracle(t testing.TB) string {
	t.Helper()
	return need.Program(t, cmp.Or(os.Getenv("REDIS_SERVER"), "redis-server"))
}

// StartUnder starts kvorum (ours) or the server to compare with by way of another program, which
// must replace itself by the server, so that the process ID stays the same. words are this
// program and its arguments, such as "ip", "netns", "exec" and a namespace; without any the server
// starts by itself.
func StartUnder(t testing.TB, words []string, ours bool, args ...string) *Server {
	t.Helper()
	program := slices.Clone(words)
	if ours {
		program = append(program, Binary(t), "server")
	} else {
		program = append(program, oracle(t))
	}
	return start(t, program[0], program[1:], args, ours)
}

// StartProgram starts a kvorum of the caller's choice, such as an earlier release. program are all words in front of the server's
// arguments: those of StartUnder, the binary, and "server".
func StartProgram(t testing.TB, program []string, args ...string) *Server {
	t.Helper()
	return start(t, program[0], slices.Clone(program[1:]), args, true)
}

// StartCommand starts a kvorum that keeps its defaults: only the Unix socket is added to command. That has the program, as for
// StartProgram, and a configuration file, which must set dir and port.
func StartCommand(t testing.TB, command ...string) *Server {
	t.Helper()
	dir := socketDir(t)
	s := &Server{ours: true, sock: filepath.Join(dir, "s"), log: &child.Log{}}
	s.SetCommand(command...)
	s.begin(t, dir)
	return s
}

// SetCommand replaces the command line of StartCommand for the next start.
func (s *Server) SetCommand(command ...string) {
	s.bin, s.words = command[0], slices.Concat(command[1:], []string{"--unixsocket", s.sock})
}

// socketDir makes a directory with a short name: the path of a socket has at most 107 bytes.
func socketDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func start(t testing.TB, bin string, program, args []string, ours bool) *Server {
	t.Helper()
	dir := socketDir(t)
	s := &Server{Args: args, bin: bin, ours: ours, sock: filepath.Join(dir, "s"), log: &child.Log{}}
	s.words = program
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") { // a configuration file must come first
		s.words, args = append(s.words, args[0]), args[1:]
	}
	s.words = append(s.words, "--port", "0", "--unixsocket", s.sock, "--save", "", "--dir", dir, "--enable-debug-command", "yes")
	s.words = append(s.words, args...)
	if at := slices.Index(args, "--requirepass"); at >= 0 {
		s.password = args[at+1]
	}
	s.begin(t, dir)
	return s
}

// begin starts the process and waits until it answers. The process ends with the test, and its
// directory is removed.
func (s *Server) begin(t testing.TB, dir string) {
	t.Helper()
	if err := s.launch(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.stop(); err != nil {
			t.Error(err)
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if err := s.await(); err != nil {
		t.Fatal(err)
	}
}

// environment returns the environment for a kvorum with these arguments. A server then has several event loops, as on its users'
// machines, or as many as --io-threads says, even if this machine has fewer CPUs.
func environment(args ...string) []string {
	cpus := 3 // by default a server leaves one CPU without an event loop
	if at := slices.Index(args, "--io-threads"); at >= 0 {
		cpus, _ = strconv.Atoi(args[at+1]) // the server reports a wrong number
	}
	if cpus <= runtime.GOMAXPROCS(0) {
		return os.Environ()
	}
	return append(os.Environ(), "GOMAXPROCS="+strconv.Itoa(cpus))
}

// launch starts the process.
func (s *Server) launch() error {
	cmd := exec.Command(s.bin, s.words...)
	if s.ours {
		cmd.Env = environment(s.words...)
	}
	proc, err := child.Start(cmd, s.log)
	if err == nil {
		s.proc, s.killed = proc, false
	}
	return err
}

// Restart ends the server and starts it again with the same arguments and addresses, without its
// data. No other method may run at the same time.
func (s *Server) Restart() error {
	if err := s.stop(); err != nil {
		return err
	}
	if err := s.launch(); err != nil {
		return err
	}
	return s.await()
}

// StartAgain starts a server that has ended, with the same arguments and its files. No other method may
// run at the same time.
func (s *Server) StartAgain() error {
	if err := s.launch(); err != nil {
		return err
	}
	return s.await()
}

// StartAgainWith does what StartAgain does, with further arguments: the last one of a directive counts.
func (s *Server) StartAgainWith(args ...string) error {
	s.words = append(s.words, args...)
	return s.StartAgain()
}

// LaunchAgainWith does what StartAgainWith does, but does not wait for the server.
func (s *Server) LaunchAgainWith(args ...string) error {
	s.words = append(s.words, args...)
	return s.launch()
}

// StartAgainUnder does what StartAgain does, this time by way of one more program, as StartUnder describes it.
func (s *Server) StartAgainUnder(words ...string) error {
	bin, own := s.bin, s.words
	defer func() { s.bin, s.words = bin, own }()
	s.bin, s.words = words[0], slices.Concat(words[1:], []string{bin}, own)
	return s.StartAgain()
}

// Exchange ends the server in order and starts the other kind in its place, on the same files: kvorum after the server
// to compare with, and the reverse. StartUnder must have started it without further words. No other method may run at
// the same time.
func (s *Server) Exchange(t testing.TB) error {
	if err := s.stop(); err != nil {
		return err
	}
	args := s.words
	if s.ours {
		args = args[1:] // without the name of the program
	}
	s.ours = !s.ours
	switch {
	case s.file != "" && s.ours:
		s.bin, s.words = Binary(t), []string{"sentinel", s.file}
	case s.file != "":
		s.bin, s.words = oracle(t), []string{s.file, "--sentinel"}
	case s.ours:
		s.bin, s.words = Binary(t), append([]string{"server"}, args...)
	default:
		s.bin, s.words = oracle(t), args
	}
	return s.StartAgain()
}

// await waits until the server has loaded its data, and reads its name and version.
func (s *Server) await() error {
	if err := s.proc.Await(context.Background(), waitTimeout, s.ready); err != nil {
		return fmt.Errorf("%w%s", err, holdersOfPort(s.Log()))
	}
	return nil
}

// ready returns why the server does not answer yet, or nil if it has loaded its data. Then it reads the name and the
// version. A Sentinel may close the connection meanwhile, because it gives the server another role.
func (s *Server) ready() error {
	c, err := s.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	v, err := c.Do("PING")
	if err == nil && strings.HasPrefix(string(v.Str), "LOADING ") {
		err = errors.New(string(v.Str))
	}
	if err != nil {
		return err
	}
	return s.identify(c)
}

// identify reads the name and the versions from INFO, or from HELLO if the server has no INFO.
func (s *Server) identify(c *Conn) error {
	v, err := c.Do("INFO", "server")
	if err != nil {
		return err
	}
	info := client.ParseInfo(string(v.Str))
	s.Name, s.Version = "redis", info["redis_version"]
	s.Own = s.Version
	for _, name := range []string{"valkey", "kvorum"} {
		if own := info[name+"_version"]; own != "" {
			s.Name, s.Own = name, own
		}
	}
	if s.Version == "" {
		return fmt.Errorf("peer: %s: INFO server has no redis_version: %q", s.bin, v.Str)
	}
	return nil
}

// String returns the name of the server and its arguments.
func (s *Server) String() string {
	return strings.TrimSpace(s.Name + " " + s.Own + " " + strings.Join(s.Args, " "))
}

// Sock returns the path of the server's Unix socket.
func (s *Server) Sock() string { return s.sock }

// Alive reports whether the process runs.
func (s *Server) Alive() bool { return s.proc.Alive() }

// AtLeast reports whether the server is compatible with a version of Redis ("7.2.0") or a later
// one.
func (s *Server) AtLeast(version string) bool { return !Older(s.Version, version) }

// IsRedis8 reports whether the server is Redis 8 or a later Redis.
func (s *Server) IsRedis8() bool { return s.Name == "redis" && s.AtLeast("8.0.0") }

// IsValkey9 reports whether the server is Valkey 9 or a later Valkey. AtLeast takes it for Redis 7.2.
func (s *Server) IsValkey9() bool { return s.Name == "valkey" && !Older(s.Own, "9.0.0") }

// IsNewer reports whether the server is one of these two.
func (s *Server) IsNewer() bool { return s.IsRedis8() || s.IsValkey9() }

// Older reports whether the version have is lower than want.
func Older(have, want string) bool {
	var h, w [3]int
	// A missing part counts as 0.
	_, _ = fmt.Sscanf(have, "%d.%d.%d", &h[0], &h[1], &h[2])
	_, _ = fmt.Sscanf(want, "%d.%d.%d", &w[0], &w[1], &w[2])
	for i := range h {
		if h[i] != w[i] {
			return h[i] < w[i]
		}
	}
	return false
}

// Log returns the end of the server's output.
func (s *Server) Log() string { return s.log.Tail() }

// stop ends the process by SIGTERM, or by SIGKILL if this does not help. It is an error if kvorum
// needs SIGKILL or has ended before.
func (s *Server) stop() error {
	died := !s.Alive()
	if died && s.killed {
		return nil
	}
	if !died && s.proc.End(waitTimeout, !s.ours) && s.ours {
		return fmt.Errorf("peer: %s did not end on SIGTERM within %v\n%s", s, waitTimeout, s.Log())
	}
	if code := s.proc.ExitCode(); s.ours && (died || code != 0) {
		return fmt.Errorf("peer: %s ended with status %d\n%s", s, code, s.Log())
	}
	return nil
}

// Kill ends the process by SIGKILL, without any warning.
func (s *Server) Kill() error {
	s.killed = true
	return s.proc.Kill()
}

// AwaitEnd waits until the process has ended by itself.
func (s *Server) AwaitEnd(timeout time.Duration) error {
	select {
	case <-s.proc.Done():
		s.killed = true
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("peer: %s has not ended within %v\n%s", s, timeout, s.Log())
	}
}
