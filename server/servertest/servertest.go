// Package servertest runs whole servers inside the process of a test, with sockets, event loops
// and configuration. For tests of single commands engine/enginetest is better: it runs the engine
// alone. Package kvorumtest starts whole deployments, with failovers.
//
//	func TestScript(t *testing.T) {
//		datadriven.Dir(t, "testdata", func(t *testing.T) datadriven.Exec {
//			return servertest.Start(t, "requirepass secret").Exec
//		})
//	}
//
// A server listens on a Unix socket in a directory of its own, so tests need no port numbers. It
// ends with the test, which fails if memory was lost.
//
// Only tests may import this package.
package servertest

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/config"
	"kvorum/resp"
	"kvorum/server"
)

// wait is the longest time that a test waits for a reply. It only ends tests that hang: on a busy
// machine, with the race detector, a large request may take a minute.
const wait = 5 * time.Minute

// Instance is a running server.
type Instance struct {
	Server *server.Server
	Socket string        // path of its unix socket
	File   string        // path of its configuration file
	Log    *Buffer       // what the server has logged
	Done   chan struct{} // closed when the server has ended

	t     testing.TB
	cfg   *config.Config
	conns map[string]*Conn
}

// Start runs a server with the given lines of configuration until the test ends. It listens only
// on a Unix socket and allows DEBUG.
func Start(t testing.TB, lines ...string) *Instance {
	t.Helper()
	return StartOn(t, vfs.OS{}, lines...)
}

// StartSentinel runs a Sentinel with the given lines of configuration until the test ends. It
// listens only on a Unix socket.
func StartSentinel(t testing.TB, lines ...string) *Instance {
	t.Helper()
	in := write(t, append([]string{"port 0", "protected-mode no"}, lines...))
	var facts []config.Line
	in.load(config.Loader{Sentinel: true, Extra: func(line config.Line) error { facts = append(facts, line); return nil }})
	var err error
	if in.Server, err = server.NewSentinel(in.cfg, in.File, logx.New(logx.Options{Stdout: in.Log, Role: logx.RoleSentinel}), facts); err != nil {
		t.Fatal(err)
	}
	in.run()
	return in
}

// StartOn does what Start does, with the data on the file system fsys. The AOF tries again soon
// after an error.
func StartOn(t testing.TB, fsys vfs.FS, lines ...string) *Instance {
	t.Helper()
	in := prepare(t, lines)
	in.Server.Files().SetDisk(fsys, retryAfter)
	in.run()
	return in
}

// StartLimited does what StartOn does, with a limit of lagMax for the bytes that wait for the
// disk.
func StartLimited(t testing.TB, fsys vfs.FS, lagMax int64, lines ...string) *Instance {
	t.Helper()
	in := prepare(t, lines)
	in.Server.Files().SetDisk(fsys, retryAfter)
	in.Server.Files().SetLagMax(lagMax)
	in.run()
	return in
}

// prepare makes a server and does not run it.
func prepare(t testing.TB, lines []string) *Instance {
	t.Helper()
	in := write(t, append([]string{"port 0", "save \"\"", "enable-debug-command yes"}, lines...))
	var users []config.Line
	in.load(config.Loader{Extra: func(line config.Line) error { users = append(users, line); return nil }})
	if n := int(in.cfg.Int("io-threads")); n > runtime.GOMAXPROCS(0) {
		runtime.GOMAXPROCS(n) // so that there are as many loops as the test wants, also on a machine with fewer processors
	}
	var err error
	if in.Server, err = server.New(in.cfg, in.File, logx.New(logx.Options{Stdout: in.Log})); err == nil {
		err = in.Server.AdoptUsers(users)
	}
	if err != nil {
		t.Fatal(err)
	}
	return in
}

// write makes the directory and the configuration file of a server.
func write(t testing.TB, lines []string) *Instance {
	t.Helper()
	dir, err := os.MkdirTemp("", "kv") // a short path: the path of a Unix socket has at most 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	in := &Instance{
		t: t, Socket: filepath.Join(dir, "s"), File: filepath.Join(dir, "conf"), Log: &Buffer{},
		Done: make(chan struct{}), conns: make(map[string]*Conn),
	}
	text := strings.Join(append([]string{"unixsocket " + in.Socket}, lines...), "\n") + "\n"
	if err := os.WriteFile(in.File, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	in.cfg = config.New(config.Options{Dir: dir})
	return in
}

// load reads the configuration file.
func (in *Instance) load(l config.Loader) {
	in.t.Helper()
	text, err := os.ReadFile(in.File)
	if err == nil {
		err = in.cfg.Load(text, l)
	}
	if err != nil {
		in.t.Fatal(err)
	}
}

// retryAfter is how long the AOF waits after an error before it tries again.
const retryAfter = 5 * time.Millisecond

// run runs the server, and ends it when the test ends.
func (in *Instance) run() {
	var runErr error
	go func() {
		runErr = in.Server.Run()
		close(in.Done)
	}()
	in.t.Cleanup(func() {
		in.Server.Stop()
		in.AwaitEnd()
		if runErr != nil {
			in.t.Errorf("the server ended with %v", runErr)
		}
		if err := in.Server.Close(); err != nil {
			in.t.Error(err)
		}
	})
	select {
	case <-in.Server.Started():
	case <-in.Done:
		in.t.Fatalf("the server did not start: %v", runErr)
	}
}

// AwaitEnd waits until the server has ended.
func (in *Instance) AwaitEnd() {
	select {
	case <-in.Done:
	case <-time.After(wait):
		in.t.Fatal("the server did not end")
	}
}

// Exec runs a command on the connection with the given name. It is a datadriven.Exec.
func (in *Instance) Exec(name string, proto int, args [][]byte) []byte {
	c := in.conns[name]
	if c == nil {
		c = in.Dial()
		in.conns[name] = c
		if proto == 3 {
			c.Do("HELLO", "3")
		}
	}
	if args == nil {
		return nil
	}
	c.Write(resp.AppendCommand(nil, args...))
	v := c.Read()
	return v.AppendWire(nil)
}

// Dial opens a connection that is closed when the test ends.
func (in *Instance) Dial() *Conn {
	in.t.Helper()
	conn, err := net.Dial("unix", in.Socket)
	if err != nil {
		in.t.Fatal(err)
	}
	return NewConn(in.t, conn)
}

// Dial opens a TCP connection that is closed when the test ends, as to a node of package kvorumtest.
func Dial(t testing.TB, addr string) *Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return NewConn(t, conn)
}

// DialEthernet opens a TCP connection with the segment size of Ethernet. With that of loopback, the server's socket takes megabytes
// at once, so large replies never wait.
func DialEthernet(t testing.TB, addr string) net.Conn {
	t.Helper()
	const segmentSize = 1448
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, segmentSize) // macOS refuses it before connecting
		})
	}}
	conn, err := dialer.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// Conn is a client's connection. Any error ends the test.
type Conn struct {
	net.Conn
	t testing.TB
	r *resp.ReplyReader
}

// NewConn makes a client that uses conn, which is closed when the test ends.
func NewConn(t testing.TB, conn net.Conn) *Conn {
	t.Cleanup(func() { conn.Close() })
	return &Conn{conn, t, resp.NewReplyReader(conn)}
}

// Write sends bytes.
func (c *Conn) Write(b []byte) {
	c.t.Helper()
	if err := c.SetDeadline(time.Now().Add(wait)); err != nil {
		c.t.Fatal(err)
	}
	if _, err := c.Conn.Write(b); err != nil {
		c.t.Fatalf("writing to the server: %v", err)
	}
}

// Send sends a command without waiting for the reply.
func (c *Conn) Send(words ...string) {
	c.t.Helper()
	c.Write(resp.AppendCommandStrings(nil, words...))
}

// Read returns the next reply.
func (c *Conn) Read() resp.Value {
	c.t.Helper()
	v, err := c.TryRead()
	if err != nil {
		c.t.Fatalf("reading a reply: %v", err)
	}
	return v
}

// TryRead returns the next reply, or the error if there is none.
func (c *Conn) TryRead() (resp.Value, error) {
	if err := c.SetDeadline(time.Now().Add(wait)); err != nil {
		return resp.Value{}, err
	}
	return c.r.Read()
}

// Do runs a command and returns its reply in the form of resp.Value.Text.
func (c *Conn) Do(words ...string) string {
	c.t.Helper()
	c.Send(words...)
	v := c.Read()
	return v.Text()
}

// Str runs a command and returns the string of its reply.
func (c *Conn) Str(words ...string) string {
	c.t.Helper()
	c.Send(words...)
	v := c.Read()
	return string(v.Str)
}

// Want runs a command and reports an error if its reply, in the form of Do, is not want.
func (c *Conn) Want(want string, words ...string) {
	c.t.Helper()
	if have := c.Do(words...); have != want {
		c.t.Errorf("%s\n have %s\n want %s", strings.Join(words, " "), have, want)
	}
}

// WantClosed checks that the server closes the connection without sending another reply.
func (c *Conn) WantClosed() {
	c.t.Helper()
	if v, err := c.TryRead(); err == nil {
		c.t.Errorf("a reply where the connection should close: %s", v.Text())
	} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
		c.t.Error("the connection stays open")
	}
}

// Info returns a field of INFO; "" if there is none with this name.
func (c *Conn) Info(name string) string {
	c.t.Helper()
	return client.ParseInfo(c.Str("INFO", "everything"))[name]
}

// Buffer collects a log. Any goroutine may use it.
type Buffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

// String returns what was written so far.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
