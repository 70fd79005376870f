//go:build linux && !portable

package proxy

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// replaceable is a proxy whose program file and configuration a test may change.
type replaceable struct {
	t                               *testing.T
	program, file, pidFile, logFile string
	first                           *child.Process
	out                             child.Log     // what the first process prints
	processes                       []*os.Process // all that have served clients, the newest last
}

// startReplaceable runs a proxy until the end of the test. Words with a = in front of the options are its environment.
func startReplaceable(t *testing.T, pools string, options ...string) *replaceable {
	t.Helper()
	dir := t.TempDir()
	r := &replaceable{t: t, program: dir + "/kvorum", file: dir + "/pools.yml", pidFile: dir + "/pid", logFile: dir + "/log"}
	r.install(peer.Binary(t))
	r.configure(pools)
	env := os.Environ()
	for len(options) > 0 && strings.Contains(options[0], "=") {
		env, options = append(env, options[0]), options[1:]
	}
	cmd := exec.Command(r.program, append([]string{"proxy", "-p", r.pidFile, "-o", r.logFile, "-c", r.file}, options...)...)
	cmd.Env = env
	var err error
	if r.first, err = child.Start(cmd, &r.out); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if pid := r.pid(); pid != 0 && (len(r.processes) == 0 || pid != r.newest().Pid) {
			r.note(pid)
		}
		for _, p := range r.processes {
			_ = p.Kill() // fails if the process has ended
		}
		r.first.End(waitTimeout, false)
		r.awaitEnd()
		if t.Failed() {
			t.Logf("log of the proxy:\n%s%s", r.log(), r.out.Tail())
		}
	})
	r.awaitLog("listens on", strings.Count(pools, "listen:"))
	r.note(r.pid())
	return r
}

// install lets the program's path lead to another file, as the upgrade of a package does.
func (r *replaceable) install(binary string) {
	if err := errors.Join(os.Symlink(binary, r.program+".new"), os.Rename(r.program+".new", r.program)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *replaceable) configure(pools string) {
	if err := os.WriteFile(r.file, []byte(pools), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// pid returns what the pid file says, 0 if there is none.
func (r *replaceable) pid() int {
	text, _ := os.ReadFile(r.pidFile)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}

func (r *replaceable) note(pid int) {
	p, err := os.FindProcess(pid)
	if err != nil || pid == 0 {
		r.t.Fatalf("process %d: %v", pid, err)
	}
	r.processes = append(r.processes, p)
}

func (r *replaceable) newest() *os.Process { return r.processes[len(r.processes)-1] }

func (r *replaceable) log() string {
	text, _ := os.ReadFile(r.logFile)
	return string(text)
}

// awaitLog waits until the log has a text so many times.
func (r *replaceable) awaitLog(text string, times int) {
	r.t.Helper()
	wait.For(r.t, "the log says "+text, func() bool {
		if !r.first.Alive() && r.first.ExitCode() != 0 {
			r.t.Fatal("the proxy has failed")
		}
		return strings.Count(r.log(), text) >= times
	})
}

// signaler is a process of the proxy.
type signaler interface{ Signal(os.Signal) error }

func (r *replaceable) signal(to signaler, s os.Signal) {
	r.t.Helper()
	if err := to.Signal(s); err != nil {
		r.t.Fatal(err)
	}
}

// replace sends SIGUSR2 to a process, and waits until a new one has taken over.
func (r *replaceable) replace(through signaler) {
	r.t.Helper()
	old := r.newest().Pid
	r.signal(through, syscall.SIGUSR2)
	r.awaitLog(fmt.Sprintf("has taken over from process %d\n", old), 1)
	r.note(r.pid())
	if r.newest().Pid == old {
		r.t.Fatal("the pid file names the old process")
	}
}

// awaitRetired waits until only the newest process serves clients.
func (r *replaceable) awaitRetired() {
	r.t.Helper()
	r.awaitLog("serves no clients any more", len(r.processes)-1)
}

// awaitEnd waits until all processes have ended.
func (r *replaceable) awaitEnd() {
	r.t.Helper()
	wait.For(r.t, "the first process ends", func() bool { return !r.first.Alive() })
	for _, p := range r.processes {
		wait.For(r.t, "a process of the proxy ends", func() bool {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid))
			return err != nil || p.Signal(syscall.Signal(0)) != nil || bytes.Contains(status, []byte(") Z "))
		})
	}
}

// stop sends SIGTERM to a process, and checks that the proxy ends in order.
func (r *replaceable) stop(through signaler) {
	r.t.Helper()
	r.signal(through, syscall.SIGTERM)
	r.awaitEnd()
	if r.first.ExitCode() != 0 || r.pid() != 0 {
		r.t.Errorf("the first process has ended with status %d, and the pid file says %d", r.first.ExitCode(), r.pid())
	}
}

// poolAt returns a pool of the file. listen is a path or an address.
func poolAt(name, listen string, servers []*peer.Server, lines ...string) string {
	text := fmt.Sprintf("%s:\n  listen: %s\n  redis: true\n", name, listen)
	for _, line := range append(lines, "servers:") {
		text += "  " + line + "\n"
	}
	for i, s := range servers {
		text += fmt.Sprintf("   - %s:1 server%d\n", s.Sock(), i)
	}
	return text
}

func reserveAddress(t *testing.T) string { return fmt.Sprint("127.0.0.1:", peer.ReservePort(t)) }

// wire is a client on any kind of connection.
type wire struct {
	net.Conn
	input []byte
}

func dialWire(address string) (*wire, error) {
	network := "tcp"
	if address[0] == '/' {
		network = "unix"
	}
	c, err := net.Dial(network, address)
	return &wire{Conn: c}, err
}

// next returns the next reply.
func (w *wire) next() (string, error) {
	for chunk := make([]byte, 4096); ; {
		if size, err := peer.Span(w.input); err == nil {
			reply := string(w.input[:size])
			w.input = w.input[size:]
			return reply, nil
		}
		_ = w.SetDeadline(time.Now().Add(waitTimeout))
		n, err := w.Read(chunk)
		if err != nil {
			return "", err
		}
		w.input = append(w.input, chunk[:n]...)
	}
}

// exchange sends a text, and returns an error unless the next replies contain the wanted texts.
func (w *wire) exchange(text string, wanted ...string) error {
	_ = w.SetDeadline(time.Now().Add(waitTimeout))
	if text != "" {
		if _, err := io.WriteString(w, text); err != nil {
			return err
		}
	}
	for _, want := range wanted {
		if got, err := w.next(); err != nil || !strings.Contains(got, want) {
			return fmt.Errorf("%.60q: have %q and error %v, want %q", text, got, err, want)
		}
	}
	return nil
}

// must is exchange for the goroutine of the test.
func (w *wire) must(t *testing.T, text string, wanted ...string) {
	t.Helper()
	if err := w.exchange(text, wanted...); err != nil {
		t.Fatal(err)
	}
}

// mustEnd checks that the connection ends without another reply.
func (w *wire) mustEnd(t *testing.T) {
	t.Helper()
	if got, err := w.next(); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("have %q and error %v, want the end of the connection", got, err)
	}
}

// openWire returns a client that ends with the test, after an exchange.
func openWire(t *testing.T, address, text string, wanted ...string) *wire {
	t.Helper()
	w, err := dialWire(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.Close() })
	w.must(t, text, wanted...)
	return w
}

// counter counts up a key of its own.
type counter struct {
	*wire
	address, key string
	count        int
}

// incr returns a request that counts, and its reply.
func (c *counter) incr() (text, want string) {
	c.count++
	return string(request("INCR", c.key)), fmt.Sprintf(":%d\r\n", c.count)
}

// waysToCount are single steps of clients with different habits.
var waysToCount = map[string]func(c *counter) error{
	"single": func(c *counter) error { return c.exchange(c.incr()) },
	"pipeline": func(c *counter) error { // a reply is always pending, and a request is always incomplete
		const depth = 50
		text, wanted := "", []string(nil)
		if c.count == 0 {
			text, _ = c.incr()
			text += "*"
		}
		for range depth {
			wanted = append(wanted, fmt.Sprintf(":%d\r\n", c.count))
			more, _ := c.incr()
			text += more[1:] + "*"
		}
		return c.exchange(text, wanted...)
	},
	"transaction": func(c *counter) error {
		text, want := c.incr()
		return errors.Join(c.exchange("WATCH "+c.key+"\r\n", "OK"), c.exchange("MULTI\r\n", "OK"), c.exchange(text, "QUEUED"), c.exchange("EXEC\r\n", want))
	},
	"waiting": func(c *counter) error {
		text, want := c.incr()
		return c.exchange("RPUSH l"+c.key+" x\r\nBLPOP l"+c.key+" 0\r\n"+text, ":1\r\n", "x", want)
	},
	"reconnecting": func(c *counter) (err error) {
		c.Close()
		if c.wire, err = dialWire(c.address); err != nil {
			return err
		}
		if tcp, ok := c.Conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // closed connections must not use up the machine's ports
		}
		return c.exchange(c.incr())
	},
}

// No connection is refused, and no request is lost or executed twice, while several processes take over from each other.
func TestClientsCountAcrossTakeovers(t *testing.T) {
	all, sock, address, stats := servers(t, 2), filepath.Join(t.TempDir(), "proxy"), reserveAddress(t), peer.ReservePort(t)
	r := startReplaceable(t, poolAt("unix", sock, all)+poolAt("tcp", address, all), "-s", strconv.Itoa(stats), "-a", "127.0.0.1", "--takeover-wait", "600")
	var clients sync.WaitGroup
	var stopped atomic.Bool
	var steps []*atomic.Int64
	defer func() { stopped.Store(true); clients.Wait() }()
	repeat := func(name string, step func() error) {
		done := &atomic.Int64{}
		steps = append(steps, done)
		clients.Go(func() {
			for ; !stopped.Load(); done.Add(1) {
				if err := step(); err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
			}
		})
	}
	for name, step := range waysToCount {
		for i, to := range []string{sock, address} {
			c := &counter{wire: openWire(t, to, ""), address: to, key: fmt.Sprint(name, i)}
			repeat(c.key, func() error { return step(c) })
		}
	}
	repeat("statistics", func() error {
		w, err := dialWire(fmt.Sprint("127.0.0.1:", stats))
		if err != nil {
			return err
		}
		defer w.Close()
		_ = w.Conn.(*net.TCPConn).SetLinger(0)
		if text, err := io.ReadAll(w); err != nil || !bytes.Contains(text, []byte("nutcracker")) {
			return fmt.Errorf("have %q and error %v", text, err)
		}
		return nil
	})
	progress := func() {
		for _, done := range steps {
			goal := done.Load() + 5
			wait.For(t, "a client goes on", func() bool { return done.Load() >= goal || t.Failed() })
		}
	}
	for i := range 4 {
		progress()
		r.replace([]signaler{r.newest(), r.first}[i%2]) // the first process passes signals on
	}
	r.awaitRetired()
	progress()
	stopped.Store(true)
	clients.Wait()
	r.stop(r.first)
	if _, err := os.Lstat(sock); err == nil {
		t.Error("the file of the socket is left")
	}
}

// Clients of memcached are carried, too, and their requests with noreply are executed once and in their order.
func TestTakeoverWithMemcached(t *testing.T) {
	sock := filepath.Join(t.TempDir(), "proxy")
	r := startReplaceable(t, string(memcachedPool(sock, memcacheds(t, 2))))
	c := openWire(t, sock, "set n 0 0 1 noreply\r\n0\r\n")
	var client sync.WaitGroup
	var stopped atomic.Bool
	var rounds atomic.Int64
	defer func() { stopped.Store(true); client.Wait() }()
	client.Go(func() {
		const perRound = 100
		for replies := bufio.NewReader(c); !stopped.Load(); {
			_ = c.exchange(strings.Repeat("incr n 1 noreply\r\n", perRound-1) + "incr n 1\r\n") // an error shows in the reply
			if got, err := replies.ReadString('\n'); got != fmt.Sprintf("%d\r\n", rounds.Add(1)*perRound) {
				t.Errorf("round %d: have %q and error %v", rounds.Load(), got, err)
				return
			}
		}
	})
	for range 2 {
		r.replace(r.first)
		r.awaitRetired()
		goal := rounds.Load() + 3
		wait.For(t, "the client goes on", func() bool { return rounds.Load() >= goal || t.Failed() })
	}
}

// A client finds its connection as it has left it.
func TestTakeoverKeepsTheStateOfClients(t *testing.T) {
	all, dir, address := servers(t, 2), t.TempDir(), reserveAddress(t)
	expect(t, connect(t, all[0].Sock()), "ACL SETUSER bob on >\xff\xfe +@all -lpush ~*", "OK")
	if err := os.WriteFile(dir+"/acl", []byte("user default off\nuser ann on >pw +@all ~a*\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := startReplaceable(t, poolAt("plain", dir+"/plain", all)+poolAt("acl", dir+"/acl.sock", all, "aclfile: "+dir+"/acl")+
		poolAt("users", dir+"/users", all[:1], "client_auth: servers")+poolAt("balanced", address, all, "proxy_protocol: true"))
	plain := openWire(t, dir+"/plain", "HELLO 3 SETNAME carol\r\nSELECT 5\r\nCLIENT SETINFO lib-name mine\r\nSET k five\r\nCLIENT ID\r\n", "%", "OK", "OK", "OK")
	id, _ := plain.next()
	large := strings.Repeat("x", 3<<20)
	half := openWire(t, dir+"/plain", "PING\r\n*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$6291456\r\n"+large, "PONG")
	muted := openWire(t, dir+"/plain", "PING\r\nCLIENT REPLY OFF\r\n", "PONG")
	skipping := openWire(t, dir+"/plain", "PING\r\nCLIENT REPLY SKIP\r\n", "PONG")
	caching := openWire(t, dir+"/plain", "HELLO 3\r\nCLIENT TRACKING ON\r\nGET cached\r\n", "%", "OK", "_")
	ann, stranger := openWire(t, dir+"/acl.sock", "AUTH ann pw\r\n", "OK"), openWire(t, dir+"/acl.sock", "GET a\r\n", "NOAUTH")
	bob := openWire(t, dir+"/users", string(request("AUTH", "bob", "\xff\xfe")), "OK")
	balanced, early := openWire(t, address, "PROXY TCP4 192.0.2.1 192.0.2.2 1234 6379\r\nPING\r\n", "PONG"), openWire(t, address, "PROXY TCP4 192.0")
	local := openWire(t, address, "PROXY UNKNOWN\r\nPING\r\n", "PONG")
	r.replace(r.first)
	r.awaitRetired()

	plain.must(t, "CLIENT ID\r\nGET k\r\nGET none\r\nCLIENT GETNAME\r\nCLIENT INFO\r\nCLIENT INFO\r\nWAIT 0 0\r\n", id, "five", "_", "carol", "lib-name=mine", dir+"/plain:0", ":0")
	half.must(t, large+"\r\nSTRLEN large\r\n", "OK", ":6291456")
	muted.must(t, "PING\r\nCLIENT REPLY ON\r\n", "OK")
	skipping.must(t, "ECHO one\r\nECHO two\r\n", "two")
	caching.must(t, "GET cached\r\n", "invalidate\r\n_\r\n", "_")
	fresh := openWire(t, dir+"/plain", "SET cached 1\r\nCLIENT ID\r\n", "OK")
	caching.must(t, "", "cached")
	newID, _ := fresh.next()
	if number, _ := strconv.Atoi(strings.Trim(newID, ":\r\n")); number < 1_000_000 {
		t.Errorf("a new client has the ID %q, which the old process may have given to a client while the new one started", newID)
	}
	ann.must(t, "ACL WHOAMI\r\nGET a\r\nGET b\r\n", "ann", "$-1", "NOPERM")
	stranger.must(t, "GET a\r\n", "NOAUTH")
	bob.must(t, "GET a\r\nLPUSH l x\r\n", "$-1", "NOPERM")
	balanced.must(t, "CLIENT INFO\r\n", " addr=192.0.2.1:1234 ")
	early.must(t, ".2.7 192.0.2.2 77 6379\r\nCLIENT INFO\r\n", " addr=192.0.2.7:77 ")
	local.must(t, "CLIENT INFO\r\n", " addr="+local.LocalAddr().String()+" ")
	r.stop(r.newest())
}

// Clients that cannot be carried are served by the old process, until they can go or their time is over.
func TestClientsThatStayWithTheOldProcess(t *testing.T) {
	all, sock, address := servers(t, 2), filepath.Join(t.TempDir(), "proxy"), reserveAddress(t)
	authority := certstest.New(t)
	pair := authority.Server("proxy")
	pools := poolAt("plain", sock, all) + poolAt("secure", address, all, "tls_cert_file: "+pair.Cert, "tls_key_file: "+pair.Key)
	encrypt := func() *wire {
		w := &wire{Conn: tls.Client(openWire(t, address, "").Conn, &tls.Config{RootCAs: authority.Pool, ServerName: "127.0.0.1"})}
		w.must(t, "PING\r\n", "PONG")
		return w
	}
	for _, seconds := range []string{"600", "0"} {
		r := startReplaceable(t, pools, "--takeover-wait", seconds)
		secure, other := encrypt(), openWire(t, sock, "")
		inTransaction := openWire(t, sock, "MULTI\r\nECHO queued\r\n", "OK", "QUEUED")
		subscriber := openWire(t, sock, "SUBSCRIBE news\r\n", "subscribe")
		waiting := openWire(t, sock, "BLPOP jobs 0\r\n")
		awaitWaiter(t, all)
		r.replace(r.first)
		if seconds == "0" {
			secure.mustEnd(t)
			inTransaction.mustEnd(t)
			subscriber.mustEnd(t)
			r.awaitRetired()
			awaitWaiter(t, all) // the new process has got the client with its command
			other.must(t, "RPUSH jobs late\r\n", ":1")
			waiting.must(t, "", "late")
		} else {
			r.replace(r.first) // the clients of the first process go through the second one to the third
			other.must(t, "PUBLISH news hello\r\nRPUSH jobs one\r\n", ":", ":1")
			secure.must(t, "PING\r\nQUIT\r\n", "PONG", "OK")
			inTransaction.must(t, "EXEC\r\n", "queued")
			subscriber.must(t, "", "hello")
			subscriber.must(t, "UNSUBSCRIBE\r\n", "unsubscribe")
			waiting.must(t, "", "one")
			r.awaitRetired()
			inTransaction.must(t, "PING\r\n", "PONG")
			subscriber.must(t, "PING\r\n", "PONG")
		}
		r.awaitRetired()
		waiting.must(t, "PING\r\n", "PONG")
		encrypt()
		r.stop(r.first)
	}
}

// awaitWaiter waits until a client waits for keys at one of the servers.
func awaitWaiter(t *testing.T, all []*peer.Server) {
	t.Helper()
	wait.For(t, "a client waits", func() bool {
		return slices.ContainsFunc(all, func(s *peer.Server) bool {
			c := connect(t, s.Sock())
			defer c.Close()
			return strings.Contains(do(t, c, "CLIENT LIST"), "flags=b")
		})
	})
}

// If the new program does not start, the old one goes on and says why. A later attempt follows the changed file.
func TestTakeoverThatFails(t *testing.T) {
	all, dir := servers(t, 1), t.TempDir()
	pools := poolAt("stays", dir+"/stays", all) + poolAt("moves", dir+"/before", all) + poolAt("ends", dir+"/ends", all)
	r := startReplaceable(t, pools)
	stays, moves, ends := openWire(t, dir+"/stays", "PING\r\n", "PONG"), openWire(t, dir+"/before", "PING\r\n", "PONG"), openWire(t, dir+"/ends", "PING\r\n", "PONG")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for i, c := range []struct{ binary, pools, why string }{
		{peer.Binary(t), "stays: [", "syntax is invalid"},
		{peer.Binary(t), pools + poolAt("taken", taken.Addr().String(), all), "address already in use"},
		{dir + "/none", pools, "no such file or directory"},
		{"/bin/false", pools, "exited during startup: exit status 1"},
	} {
		r.install(c.binary)
		r.configure(c.pools)
		r.signal(r.first, syscall.SIGUSR2)
		const goesOn = "The proxy keeps running, because"
		r.awaitLog(goesOn, i+1)
		if !strings.Contains(strings.Split(r.log(), goesOn)[i+1], c.why) {
			t.Errorf("the log does not say %q", c.why)
		}
		stays.must(t, "PING\r\n", "PONG")
		openWire(t, dir+"/before", "PING\r\n", "PONG")
		if r.pid() != r.first.Pid() {
			t.Errorf("%s: the pid file says %d", c.why, r.pid())
		}
	}
	r.install(peer.Binary(t))
	r.configure(poolAt("stays", dir+"/stays", all) + poolAt("moves", dir+"/after", all))
	r.replace(r.first)
	r.awaitRetired()
	stays.must(t, "PING\r\n", "PONG")
	moves.must(t, "PING\r\n", "PONG")
	ends.mustEnd(t)
	openWire(t, dir+"/after", "PING\r\n", "PONG")
	if left, _ := filepath.Glob(dir + "/*"); len(left) != 2 {
		t.Errorf("the files of sockets are %v", left)
	}

	// The first process tells its supervisor that the one that served the clients has failed.
	r.signal(r.newest(), syscall.SIGKILL)
	r.awaitEnd()
	if r.first.ExitCode() != 1 || !strings.Contains(r.out.Text(), "was killed by a signal: killed") {
		t.Errorf("the first process has ended with status %d", r.first.ExitCode())
	}
}

// In the background old processes end, and systemd learns of each new one.
func TestTakeoverInTheBackground(t *testing.T) {
	all, dir := servers(t, 1), t.TempDir()
	systemd, err := net.ListenPacket("unixgram", dir+"/notify")
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	r := startReplaceable(t, poolAt("main", dir+"/proxy", all), "NOTIFY_SOCKET="+dir+"/notify", "-d")
	c := openWire(t, dir+"/proxy", "INCR n\r\n", ":1")
	r.replace(r.newest())
	r.replace(r.newest())
	for _, p := range r.processes {
		text := make([]byte, 100)
		_ = systemd.SetDeadline(time.Now().Add(waitTimeout))
		if n, _, err := systemd.ReadFrom(text); err != nil || string(text[:n]) != fmt.Sprintf("MAINPID=%d\nREADY=1\n", p.Pid) {
			t.Errorf("systemd is told %q about process %d; error %v", text[:n], p.Pid, err)
		}
	}
	r.awaitRetired()
	c.must(t, "INCR n\r\n", ":2")
	r.stop(r.newest())
}

// SIGTERM ends the proxy also while it waits for a new program that hangs.
func TestEndWhileSuccessorHangs(t *testing.T) {
	dir := t.TempDir()
	script := "#!/bin/sh\necho $$ >" + dir + "/pid\nexec sleep 600\n"
	if out, err := exec.Command("sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, dir+"/hangs", script).CombinedOutput(); err != nil {
		t.Fatal(err, string(out)) // a shell writes the file: one that this process has had open for writing may be busy
	}
	r := startReplaceable(t, poolAt("main", dir+"/proxy", servers(t, 1)))
	r.install(dir + "/hangs")
	r.signal(r.first, syscall.SIGUSR2)
	pid := 0
	wait.For(t, "the new program runs", func() bool {
		text, _ := os.ReadFile(dir + "/pid")
		pid, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		return pid != 0
	})
	r.note(pid)
	openWire(t, dir+"/proxy", "PING\r\n", "PONG")
	r.stop(r.first)
}

// A supervisor that kills the first process leaves no other one behind.
func TestSuccessorEndsWithTheFirstProcess(t *testing.T) {
	r := startReplaceable(t, poolAt("main", filepath.Join(t.TempDir(), "proxy"), servers(t, 1)))
	r.replace(r.first)
	r.signal(r.first, syscall.SIGKILL)
	r.awaitEnd()
}

// After SIGTERM the requests under way get their replies; after SIGINT they do not.
func TestEndWithRequestsUnderWay(t *testing.T) {
	all, sock := servers(t, 1), filepath.Join(t.TempDir(), "proxy")
	direct := connect(t, all[0].Sock())
	for _, s := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		r := startReplaceable(t, poolAt("main", sock, all))
		idle, waiting := openWire(t, sock, "PING\r\n", "PONG"), openWire(t, sock, "BLPOP jobs 0\r\n")
		awaitWaiter(t, all)
		expect(t, direct, "CLIENT PAUSE 600000 WRITE", "OK")
		busy := openWire(t, sock, "INCR n\r\n")
		wait.For(t, "the server holds the request", func() bool { return strings.Contains(do(t, direct, "CLIENT LIST"), "cmd=incr") })
		r.signal(r.first, s)
		idle.mustEnd(t)
		if _, err := dialWire(sock); err == nil {
			t.Errorf("%v: the proxy still listens", s)
		}
		if s == syscall.SIGTERM {
			expect(t, direct, "CLIENT UNPAUSE", "OK")
			busy.must(t, "", ":1")
		}
		busy.mustEnd(t)
		waiting.mustEnd(t)
		r.awaitEnd()
		if r.first.ExitCode() != 0 {
			t.Errorf("%v: status %d", s, r.first.ExitCode())
		}
		wait.For(t, "the server has only one client", func() bool { return strings.Count(do(t, direct, "CLIENT LIST"), " addr=") == 1 })
	}
}

func TestWaitNoticesARestartAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--appendonly", "yes")
	text, sock := (&pool{[]*peer.Server{s}, []string{longTimeout}}).text(t)
	r := startReplaceable(t, string(text))
	early, late := clientOn(t, connect(t, sock)), clientOn(t, connect(t, sock))
	early.Want("SET a 1", "OK")
	late.Want("SET b 1", "OK")
	r.replace(r.first)
	r.awaitRetired()
	early.Want("WAITAOF 1 0 0", "[1 0]")
	late.Want("GET b", "1")
	if err := errors.Join(s.Kill(), s.StartAgain()); err != nil {
		t.Fatal(err)
	}
	late.AwaitIs("EXISTS none", "0")
	late.Want("WAITAOF 1 0 0", "[0 0]")
}
