package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/nutcracker"
	"kvorum/internal/relay"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// daemon is a memcached or a proxy that listens on a Unix socket.
type daemon struct {
	*child.Process
	sock string
	log  child.Log
	file string // configuration of a proxy
}

// run starts the program, which ends with the test.
func (d *daemon) run(t *testing.T, program string, args ...string) {
	t.Helper()
	p, err := child.Start(exec.Command(program, args...), &d.log)
	if err != nil {
		t.Fatal(err)
	}
	d.Process = p
	t.Cleanup(func() {
		if _ = p.Kill(); t.Failed() { // the test may have ended the process
			t.Logf("log of %s:\n%s", program, d.log.Tail())
		}
	})
	if err := p.Await(t.Context(), waitTimeout, func() error { return knock(d.sock) }); err != nil {
		t.Fatal(err)
	}
}

// knock returns an error if nobody listens on a Unix socket.
func knock(sock string) error {
	c, err := net.Dial("unix", sock)
	if err == nil {
		c.Close()
	}
	return err
}

// runMemcached starts a memcached, or starts it again.
func (d *daemon) runMemcached(t *testing.T) {
	t.Helper()
	need.Program(t, "memcached")
	d.run(t, "memcached", "-s", d.sock, "-t", "1", "-u", "root") // -u counts only if root starts the program
}

func memcacheds(t *testing.T, n int) (all []*daemon) {
	for range n {
		d := &daemon{sock: filepath.Join(t.TempDir(), "m")}
		d.runMemcached(t)
		all = append(all, d)
	}
	return all
}

// memcachedPool returns the text of a pool for memcached.
func memcachedPool(sock string, all []*daemon, lines ...string) []byte {
	text := fmt.Appendf(nil, "main:\n  listen: %s\n  hash: murmur\n", sock)
	for _, line := range lines {
		text = fmt.Appendf(text, "  %s\n", line)
	}
	text = append(text, "  servers:\n"...)
	for i, s := range all {
		text = fmt.Appendf(text, "   - %s:1 server%d\n", s.sock, i)
	}
	return text
}

// memcachedProxy starts kvorum proxy before some memcacheds.
func memcachedProxy(t *testing.T, all []*daemon, lines []string, options ...string) *daemon {
	t.Helper()
	dir := t.TempDir()
	d := &daemon{sock: filepath.Join(dir, "p"), file: filepath.Join(dir, "nutcracker.yml")}
	if err := os.WriteFile(d.file, memcachedPool(d.sock, all, lines...), 0o600); err != nil {
		t.Fatal(err)
	}
	d.run(t, peer.Binary(t), append(append([]string{"proxy"}, options...), d.file)...)
	return d
}

// textClient is a client of memcached.
type textClient struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func dialText(t *testing.T, sock string) *textClient {
	t.Helper()
	c, err := net.Dial("unix", sock)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(5 * waitTimeout)) // a broken connection shows in the first request
	return &textClient{c, t, bufio.NewReader(c)}
}

// reply reads one reply.
func (c *textClient) reply() (string, error) {
	var text strings.Builder
	for {
		line, err := c.in.ReadString('\n')
		text.WriteString(line)
		if err != nil || !strings.HasPrefix(line, "VALUE ") {
			return text.String(), err
		}
		size, _ := strconv.Atoi(strings.Fields(line)[3]) // a wrong size shows in the comparison
		if _, err := io.CopyN(&text, c.in, int64(size+2)); err != nil {
			return text.String(), err
		}
	}
}

// do sends a text and a line end, and returns the first reply.
func (c *textClient) do(text string) string {
	c.t.Helper()
	if _, err := io.WriteString(c, text+"\r\n"); err != nil {
		c.t.Fatalf("%.100q: %v", text, err)
	}
	reply, err := c.reply()
	if err != nil {
		c.t.Fatalf("%.100q: %v", text, err)
	}
	return reply
}

// expect fails the test if the first reply to a text does not contain another text.
func (c *textClient) expect(text, want string) {
	c.t.Helper()
	if have := c.do(text); !strings.Contains(have, want) {
		c.t.Errorf("%.100q: have %.200q, want %.200q", text, have, want)
	}
}

// keyAt returns a key with the value x that lies on a server, found through the proxy.
func (c *textClient) keyAt(server *daemon) string {
	c.t.Helper()
	direct := dialText(c.t, server.sock)
	for i := range 1000 {
		key := fmt.Sprint("key", i)
		c.expect(storing("set", key, "x"), "STORED")
		if direct.do("get "+key) != "END\r\n" {
			return key
		}
	}
	c.t.Fatal("no key lies on the server")
	return ""
}

func storing(command, key, value string) string {
	return fmt.Sprintf("%s %s 0 0 %d\r\n%s", command, key, len(value), value)
}

func valueOf(key, value string) string {
	return fmt.Sprintf("VALUE %s 0 %d\r\n%s\r\n", key, len(value), value)
}

// manyKeys returns n keys, with a space before each.
func manyKeys(n int) (keys string) {
	for i := range n {
		keys += fmt.Sprint(" key", i)
	}
	return keys
}

// A program that used twemproxy for memcached sees the same replies and counters, and every key lies on the same server.
func TestMemcachedAsWithNutcracker(t *testing.T) {
	lines, all := []string{`hash_tag: "{}"`, "redis_db: 2"}, [2][]*daemon{memcacheds(t, 4), memcacheds(t, 4)}
	theirs, port := filepath.Join(t.TempDir(), "p"), strconv.Itoa(peer.ReservePort(t))
	theirCounts := nutcracker.Start(t, memcachedPool(theirs, all[0], lines...))
	wait.For(t, "nutcracker listens", func() bool { return knock(theirs) == nil }) // nutcracker's statistics port opens before its pools
	want, have := dialText(t, theirs), dialText(t, memcachedProxy(t, all[1], lines, "-s", port, "-a", "127.0.0.1").sock)
	compare := func(texts ...string) {
		for _, text := range texts {
			if h, w := have.do(text), want.do(text); h != w {
				t.Errorf("%.100q:\nhave %.300q\nwant %.300q", text, h, w)
			}
		}
	}
	compare("set a 5 0 1\r\n1", "gets a", "cas a 0 0 1 999\r\n2", "cas none 0 0 1 1\r\n2", "get a", "get none", "incr a 41", "decr a 2", "incr a -1",
		"incr none 1", storing("add", "a", "x"), storing("replace", "none", "x"), storing("append", "a", "\r\nEND\r\n"), storing("prepend", "a", ""),
		"incr a 1", "touch a 100", "touch none -1", "get a a", "delete a", "delete a", "version", storing("set", "{t}1", "x"), storing("set", "{t}2", "y"),
		"get {t}1 {t}2", storing("set", "long", strings.Repeat("v", 900_000)), "get long", storing("set", "huge", strings.Repeat("v", 2<<20)))
	for i := range 200 {
		if i%7 != 0 {
			compare(storing("set", fmt.Sprint("key", i), fmt.Sprint(i)))
		}
	}
	compare("get"+manyKeys(1000), "gets long"+manyKeys(20), "get none nothing")
	stats, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer stats.Close()
	report, err := io.ReadAll(stats)
	if err != nil {
		t.Fatal(err)
	}
	ours, their := serverCounts(t, report), ""
	wait.For(t, "nutcracker counts the same", func() bool { their = serverCounts(t, theirCounts()); return ours == their },
		func() { t.Logf("have\n%s\nwant\n%s", ours, their) })
	compare("set n 0 0 1 noreply\r\n1\r\nincr n 5 noreply\r\ntouch n 100 noreply\r\nget n", "delete n noreply\r\nget n")
	for i := range all[0] {
		want, have = dialText(t, all[0][i].sock), dialText(t, all[1][i].sock)
		compare("get {t}1 long" + manyKeys(200))
	}
}

// What twemproxy refuses is answered as by memcached itself, and the connection goes on.
func TestMemcachedBeyondNutcracker(t *testing.T) {
	all := memcacheds(t, 3)
	have, want := dialText(t, memcachedProxy(t, all[:2], nil).sock), dialText(t, all[2].sock)
	for _, text := range []string{
		"what", "", "GET a", "get", "incr a x", "incr a", "touch a x", "gat x a", "delete a 1", "delete a 0", "get " + strings.Repeat("k", 251),
		"set a 0 -1 1\r\nx", "get a", storing("set", "a", "x"), "gat 100 a none", "gat -1 a", "get a", "delete noreply",
	} {
		if h, w := have.do(text), want.do(text); h != w {
			t.Errorf("%q: have %q, want %q", text, h, w)
		}
	}
	values := ""
	for key := range strings.FieldsSeq(manyKeys(2000)) {
		fmt.Fprintf(have, "set %s 0 0 1 noreply\r\nx\r\n", key)
		values += valueOf(key, "x")
	}
	have.expect("gat -1"+manyKeys(2000), values+"END\r\n")
	if reply := have.do("gats 0" + manyKeys(2000)); reply != "END\r\n" {
		t.Errorf("keys have outlived their time: %.100q", reply)
	}
	// memcached answers these requests with errors.
	have.expect(storing("set", "a", "x"), "STORED")
	have.expect(fmt.Sprintf("incr a 1 noreply\r\nincr a -1 noreply\r\nset b 0 0 %d noreply\r\n%s\r\nget a b", 2<<20, make([]byte, 2<<20)), valueOf("a", "x")+"END")
	for last, want := range map[string]string{"quit": "", "flush_all noreply": "", "set b x 0 8": "CLIENT_ERROR bad command line format\r\n"} {
		c := dialText(t, have.RemoteAddr().String())
		fmt.Fprintf(c, "get a\r\n%s\r\ndelete a\r\n", last)
		if rest, _ := io.ReadAll(c); string(rest) != valueOf("a", "x")+"END\r\n"+want { // the connection may end by a reset
			t.Errorf("%s: the client gets %q", last, rest)
		}
	}
	have.expect("get a", valueOf("a", "x"))
}

// A client that sends much before it reads gets all its replies, also after it has closed its sending side.
func TestMemcachedSlowClient(t *testing.T) {
	const count = 40
	c, long := dialText(t, memcachedProxy(t, memcacheds(t, 2), nil).sock), strings.Repeat("0123456789", 50_000)
	for i := range count {
		fmt.Fprintf(c, "set key%d 0 0 %d noreply\r\n%s\r\nget key%d\r\n", i, len(long), long, i)
	}
	if err := c.Conn.(*net.UnixConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	for i := range count {
		if reply, err := c.reply(); reply != valueOf(fmt.Sprint("key", i), long)+"END\r\n" {
			t.Fatalf("reply %d: %.100q, error %v", i, reply, err)
		}
	}
	if rest, err := io.ReadAll(c.in); len(rest) > 0 || err != nil {
		t.Errorf("behind the replies: %.100q, error %v", rest, err)
	}
}

// A server that hangs or is away fails only its own keys, is ejected if the file says so, and comes back when it answers. The file can
// change meanwhile, and the client stays connected.
func TestMemcachedFailures(t *testing.T) {
	all := memcacheds(t, 2)
	p := memcachedProxy(t, all, nil)
	c := dialText(t, p.sock)
	lost, kept := c.keyAt(all[0]), c.keyAt(all[1])
	reload := func(want string, lines ...string) {
		before := strings.Count(p.log.Text(), want)
		if err := errors.Join(os.WriteFile(p.file, memcachedPool(p.sock, all, lines...), 0o600), p.Signal(syscall.SIGUSR1)); err != nil {
			t.Fatal(err)
		}
		wait.For(t, "the log says: "+want, func() bool { return strings.Count(p.log.Text(), want) > before })
	}
	awaitReply := func(text, want string) {
		wait.For(t, "the reply "+want, func() bool { return strings.HasPrefix(c.do(text), want) })
	}
	if err := child.Pause(all[0].Pid()); err != nil {
		t.Fatal(err)
	}
	c.expect("touch "+lost+" 0 noreply\r\nget "+kept, valueOf(kept, "x"))
	reload("changing between Redis and memcached needs a restart", "redis: true")
	reload("has been read again", "timeout: 100")
	awaitReply("get "+lost, "SERVER_ERROR server server0 ("+all[0].sock+") did not answer, the command may have been executed: no reply within 100ms")
	if err := all[0].Kill(); err != nil {
		t.Fatal(err)
	}
	awaitReply("get "+kept+" "+lost, "SERVER_ERROR no connection to server server0")
	reload("has been read again", "auto_eject_hosts: true", "server_retry_timeout: 20")
	awaitReply("delete "+lost+" noreply\r\nget "+kept, valueOf(kept, "x"))
	awaitReply(storing("set", lost, "other"), "STORED")
	dialText(t, all[1].sock).expect("get "+lost, valueOf(lost, "other"))
	all[0].runMemcached(t)
	awaitReply("get "+lost, "END")
}

// cutting returns an address that leads to a server. Each connection ends after a random number of bytes from the server.
func cutting(t *testing.T, server *daemon, r *rand.Rand, cuts *atomic.Int64) *daemon {
	front := &daemon{sock: filepath.Join(t.TempDir(), "c")}
	relay.Start(t, server.sock, relay.Options{Socket: front.sock, Copiers: func() (requests, replies relay.Copier) {
		cuts.Add(1)
		limit := r.Int64N(1 << (8 + r.IntN(13)))
		return nil, func(to, from net.Conn) {
			_, _ = io.CopyN(to, from, limit) // the connections end in any case
			to.Close()
			from.Close()
		}
	}})
	return front
}

// Connections to the servers are cut at any byte. Every reply is that of its own request, or an error.
func TestMemcachedRepliesStayWithRequests(t *testing.T) {
	seed := seed.Of(t)
	all := memcacheds(t, 2)
	var cuts, right atomic.Int64
	var fronts []*daemon
	value := func(key int) string { return strings.Repeat(fmt.Sprint("v", key, "\r\nEND\r\n"), key*key) }
	for i, s := range all {
		direct := dialText(t, s.sock)
		for key := range 50 {
			direct.expect(storing("set", fmt.Sprint(key), value(key)), "STORED")
		}
		fronts = append(fronts, cutting(t, s, rand.New(rand.NewPCG(seed, uint64(100+i))), &cuts))
	}
	sock := memcachedProxy(t, fronts, nil).sock
	exchange := func(r *rand.Rand) error {
		conn, err := net.Dial("unix", sock)
		if err != nil {
			return err
		}
		defer conn.Close()
		var out bytes.Buffer
		var want []string
		for range 1 + r.IntN(20) {
			out.WriteString([]string{"", "incr 1 1 noreply\r\n", "add 1 0 0 1 noreply\r\nx\r\n"}[r.IntN(3)] + "get")
			values := ""
			for range 1 + r.IntN(3) {
				key := r.IntN(50)
				fmt.Fprint(&out, " ", key)
				values += valueOf(fmt.Sprint(key), value(key))
			}
			out.WriteString("\r\n")
			want = append(want, values+"END\r\n")
		}
		if _, err := conn.Write(out.Bytes()); err != nil {
			return err
		}
		c := &textClient{conn, t, bufio.NewReader(conn)}
		for _, w := range want {
			switch reply, err := c.reply(); {
			case reply == w:
				right.Add(1)
			case err != nil && (strings.HasPrefix(w, reply) || strings.HasPrefix(reply, "SERVER_ERROR")): // the rest of a reply was cut off
				return nil
			case !strings.HasPrefix(reply, "SERVER_ERROR "):
				return fmt.Errorf("have %.100q, want %.100q", reply, w)
			}
		}
		return nil
	}
	var clients sync.WaitGroup
	for i := range 4 {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		clients.Go(func() {
			for (cuts.Load() < 200 || right.Load() < 200) && !t.Failed() {
				if err := exchange(r); err != nil {
					t.Error(err)
				}
			}
		})
	}
	clients.Wait()
}

// The log names directives without effect. After a rotation the new log gets signals and a crash, as that of nutcracker does.
func TestLogAsOfNutcracker(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	p := memcachedProxy(t, memcacheds(t, 1), []string{"server_connections: 4", "redis_db: 1"}, "-o", log)
	await := func(want string) {
		wait.For(t, "the log says: "+want, func() bool {
			text, _ := os.ReadFile(log) // the file may be still to come
			return strings.Contains(string(text), want)
		})
	}
	await("Pool main: these directives have no effect: server_connections, redis_db\n")
	dialText(t, p.sock).expect("version", "VERSION")
	if err := os.Rename(log, log+".1"); err != nil {
		t.Fatal(err)
	}
	for i, s := range []os.Signal{syscall.SIGHUP, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGSEGV} {
		if err := p.Signal(s); err != nil {
			t.Fatal(err)
		}
		await([]string{"SIGHUP", "SIGTTIN", "SIGTTOU", "SIGSEGV"}[i])
	}
}
