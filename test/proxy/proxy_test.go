package proxy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/nutcracker"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// waitTimeout is the longest wait for a proxy to begin or to end.
const waitTimeout = time.Minute

// pool is a pool of nutcracker.yml.
type pool struct {
	servers []*peer.Server
	lines   []string // further directives
}

// text returns the pool as it stands in the file, and where it listens.
func (p *pool) text(t testing.TB) (file []byte, sock string) {
	sock = filepath.Join(shortDir(t), "proxy")
	var b bytes.Buffer
	fmt.Fprintf(&b, "main:\n  listen: %s\n  redis: true\n", sock)
	for _, line := range p.lines {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	if len(p.servers) > 0 { // otherwise the lines name them
		b.WriteString("  servers:\n")
	}
	for i, s := range p.servers {
		fmt.Fprintf(&b, "   - %s:1 server%d\n", s.Sock(), i)
	}
	return b.Bytes(), sock
}

// shortDir returns a directory whose name is short enough for the path of a Unix socket, whatever the test is called.
func shortDir(t testing.TB) string {
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// start runs kvorum proxy with the pool until the end of the test and returns where it listens.
func start(t testing.TB, p pool, options ...string) (sock string, out *child.Log) {
	t.Helper()
	return startIn(t, nil, p, options...)
}

// startIn does what start does, with further variables in the proxy's environment.
func startIn(t testing.TB, environment []string, p pool, options ...string) (sock string, out *child.Log) {
	t.Helper()
	text, sock := p.text(t)
	file := filepath.Join(t.TempDir(), "nutcracker.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	out = &child.Log{}
	command := exec.Command(peer.Binary(t), append(append([]string{"proxy"}, options...), file)...)
	command.Env = append(os.Environ(), environment...)
	proxy, err := child.Start(command, out)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if forced := proxy.End(waitTimeout, false); forced || proxy.ExitCode() != 0 {
			t.Errorf("the proxy has not ended in order: forced %v, status %d", forced, proxy.ExitCode())
		}
		if t.Failed() {
			t.Logf("log of the proxy:\n%s", out.Tail())
		}
	})
	err = proxy.Await(t.Context(), waitTimeout, func() error {
		c, err := peer.Connect(sock)
		if err == nil {
			c.Close()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sock, out
}

// awaitLog waits until the log of a proxy has a text. The proxy may log an event after it has replied.
func awaitLog(t testing.TB, out *child.Log, text string) {
	t.Helper()
	wait.For(t, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(out.Text(), text) })
}

// connect returns a client, which ends with the test.
func connect(t testing.TB, sock string) *peer.Conn {
	t.Helper()
	c, err := peer.Connect(sock)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// servers starts servers of the kind that kvorum is compared with.
func servers(t testing.TB, n int) (all []*peer.Server) {
	for range n {
		all = append(all, peer.StartOracle(t, "--save", "", "--enable-debug-command", "yes"))
	}
	return all
}

// do sends a request and returns the bytes of the reply.
func do(t testing.TB, c *peer.Conn, line string) string {
	t.Helper()
	if err := c.Send(request(strings.Fields(line)...)); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	reply, err := c.Reply()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return string(reply)
}

func request(words ...string) []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, w := range words {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(w), w)
	}
	return b
}

// expect fails the test if the reply to a request does not contain a text.
func expect(t testing.TB, c *peer.Conn, line, want string) {
	t.Helper()
	if got := do(t, c, line); !strings.Contains(got, want) {
		t.Errorf("%s: have %q, want %q", line, got, want)
	}
}

// requests are requests that nutcracker knows, with keys of several servers.
var requests = []string{
	"SET a 1", "GET a", "GET none", "INCRBY a 41", "APPEND a x", "INCR a", "STRLEN a", "TYPE a",
	"MSET k1 1 k2 2 k3 3 k4 4 k5 5 k6 6 k7 7 k8 8 k9 9", "MGET k1 k2 none k3 k4 k5 k6 k7 k8 k9 k1", "MGET k1", "MGET k1 k1",
	"DEL k1 k2 none k3 k4", "DEL k1", "UNLINK k5 k6 none", "TOUCH k7 k8 k9 none", "EXISTS k7",
	"RPUSH l a b c d", "LRANGE l 0 -1", "LRANGE none 0 -1", "LPOP l", "LINSERT l BEFORE c x", "MGET l k7 k8 k9",
	"HSET h f 1 g 2", "HGETALL h", "HMGET h f none g", "HINCRBYFLOAT h f 1.5", "HSCAN h 0",
	"SADD s a", "SMEMBERS s", "SISMEMBER s b", "ZADD z 1 a 2 b", "ZRANGE z 0 -1 WITHSCORES", "ZSCORE z a",
	"SADD {t}1 a b c", "SADD {t}2 b c d", "SINTERSTORE {t}3 {t}1 {t}2", "SCARD {t}3",
	"EVAL return{KEYS[1],ARGV[1]} 1 a b", "EVALSHA 0000000000000000000000000000000000000000 1 a",
	"LPUSH a x", "GETRANGE a 0 1", "PING", "SETEX e 100 v", "PERSIST e", "TTL e", "PFADD p a b", "PFCOUNT p",
}

// A program that used twemproxy sees the same replies, and every key lies on the same server.
func TestSameRepliesAndPlacesAsNutcracker(t *testing.T) {
	p := pool{servers(t, 4), []string{`hash_tag: "{}"`, "hash: murmur"}}
	text, theirs := p.text(t)
	theirCounts := nutcracker.Start(t, text)
	port := strconv.Itoa(peer.ReservePort(t))
	ours, _ := start(t, p, "-s", port, "-a", "127.0.0.1")
	type run struct{ replies, keys []string }
	var runs [2]run
	for i, sock := range []string{theirs, ours} {
		c := connect(t, sock)
		for _, line := range requests {
			runs[i].replies = append(runs[i].replies, do(t, c, line))
		}
		for _, s := range p.servers {
			direct := connect(t, s.Sock())
			runs[i].keys = append(runs[i].keys, do(t, direct, "EVAL local(k)=redis.call('KEYS','*');table.sort(k);return(k) 0"))
			expect(t, direct, "FLUSHALL", "OK")
		}
	}
	c, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	report, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	have, want := serverCounts(t, report), ""
	wait.For(t, "nutcracker counts the same", func() bool { want = serverCounts(t, theirCounts()); return have == want },
		func() { t.Logf("have\n%s\nwant\n%s", have, want) })
	for i, line := range requests {
		if runs[0].replies[i] != runs[1].replies[i] {
			t.Errorf("%s:\nhave %q\nwant %q", line, runs[1].replies[i], runs[0].replies[i])
		}
	}
	for i := range runs[0].keys {
		if runs[0].keys[i] != runs[1].keys[i] {
			t.Errorf("keys of server %d:\nhave %q\nwant %q", i, runs[1].keys[i], runs[0].keys[i])
		}
	}
}

// serverCounts returns what a report of the statistics port says of the servers' requests and replies.
func serverCounts(t *testing.T, report []byte) (text string) {
	t.Helper()
	var all map[string]any
	if err := json.Unmarshal(report, &all); err != nil {
		t.Fatalf("%v in %s", err, report)
	}
	main := all["main"].(map[string]any)
	for i := range 4 {
		s := main[fmt.Sprint("server", i)].(map[string]any)
		text += fmt.Sprintln("server", i, s["requests"], s["responses"], s["response_bytes"], s["in_queue"], s["out_queue"])
	}
	return text
}

// What the proxy cannot do gets an error that says so, and the connection goes on.
func TestRefusalsSayWhy(t *testing.T) {
	sock, _ := start(t, pool{servers: servers(t, 2)})
	c := connect(t, sock)
	for line, want := range map[string]string{
		"FOO bar":                              "-ERR unknown command 'FOO', with args beginning with: 'bar' ",
		"CLIENT FOO":                           "-ERR unknown subcommand 'FOO'. Try CLIENT HELP.",
		"CLIENT":                               "-ERR wrong number of arguments for 'client' command",
		"BLPOP k":                              "-ERR wrong number of arguments for 'blpop' command",
		"XREAD STREAMS s 0":                    "*-1",
		"XREADGROUP GROUP block c STREAMS s >": "-NOGROUP",
		"CONFIG SET maxmemory 1":               "CONFIG SET is not supported by the proxy: it administers one server",
		"SHUTDOWN":                             "SHUTDOWN is not supported by the proxy: it administers one server",
		"REPLICAOF NO ONE":                     "REPLICAOF is not supported by the proxy: it administers one server",
		"CLUSTER SLOTS":                        "-ERR This instance has cluster support disabled",
		"GET":                                  "-ERR wrong number of arguments for 'get' command",
		"MSET a 1 b":                           "-ERR wrong number of arguments for 'mset' command",
		"SELECT 16":                            "-ERR DB index is out of range",
		"SELECT 0":                             "+OK",
		"AUTH x":                               "-ERR Client sent AUTH, but no password is set",
		"HELLO 4":                              "-NOPROTO unsupported protocol version",
		"COMMAND COUNT":                        ":",
		"CLIENT SETINFO lib-name test":         "+OK",
	} {
		expect(t, c, line, want)
	}
	if err := c.Send([]byte("PING\r\nGET none\r\n*1\r\n$-5\r\n")); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"+PONG\r\n", "$-1\r\n", "-ERR Protocol error: invalid bulk length\r\n"} {
		if got, err := c.Reply(); err != nil || string(got) != want {
			t.Errorf("have %q and error %v, want %q", got, err, want)
		}
	}
	if _, err := c.Reply(); err == nil {
		t.Error("the connection goes on after input that is no request")
	}
}

// A web page cannot send commands through a browser.
func TestNoCommandsFromBrowsers(t *testing.T) {
	all := servers(t, 1)
	sock, out := start(t, pool{servers: all})
	for _, begin := range []string{"POST / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: localhost\r\n"} {
		c := connect(t, sock)
		if err := c.Send([]byte(begin + "\r\nSET k v\r\n")); err != nil {
			t.Fatal(err)
		}
		for {
			if _, err := c.Reply(); err != nil {
				break
			}
		}
	}
	expect(t, connect(t, all[0].Sock()), "EXISTS k", ":0")
	awaitLog(t, out, "speaks HTTP")
}

func TestPoolWithADatabaseWritesToNoOther(t *testing.T) {
	sock, _ := start(t, pool{[]*peer.Server{peer.StartOracle(t, "--save", "")}, []string{"redis_db: 2"}})
	c := connect(t, sock)
	const refusal = "-ERR MOVE and the DB option of COPY are not supported"
	expect(t, c, "SET a mine", "+OK\r\n")
	for _, request := range []string{"MOVE a 0", "COPY a b DB 0 REPLACE", "copy a b db 2 replace db 1"} {
		expect(t, c, request, refusal)
		expect(t, c, "MULTI", "+OK\r\n")
		expect(t, c, request, refusal)
		expect(t, c, "EXEC", "-EXECABORT")
	}
	expect(t, c, "COPY a db REPLACE", ":1\r\n")
}

// The servers' password is asked of the clients, too, and the pool's database is used.
func TestPasswordAndDatabase(t *testing.T) {
	s := peer.StartOracle(t, "--save", "", "--requirepass", "secret")
	sock, log := start(t, pool{[]*peer.Server{s}, []string{"redis_auth: secret", "redis_db: 3"}})
	wait.For(t, "the warning that twemproxy's keys are in database 0", func() bool { return strings.Contains(log.Text(), "remove redis_db") })
	c := connect(t, sock)
	expect(t, c, "GET k", "-NOAUTH Authentication required\r\n")
	expect(t, c, "PING", "-NOAUTH")
	expect(t, c, "AUTH wrong", "-ERR invalid password\r\n")
	expect(t, c, "AUTH secret", "+OK\r\n")
	expect(t, c, "SET k v", "+OK\r\n")
	expect(t, c, "HELLO 3 AUTH default secret", "%7\r\n")
	expect(t, c, "GET none", "_\r\n") // the connection to the server speaks RESP3, too
	expect(t, c, "MGET k none", "*2\r\n$1\r\nv\r\n_\r\n")
	direct, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close()
	expect(t, direct, "SELECT 3", "+OK")
	expect(t, direct, "GET k", "$1\r\nv\r\n")
}

// A command whose keys are on several servers goes to that of the first key, as with nutcracker, and the log says so.
func TestKeysOfSeveralServers(t *testing.T) {
	all := servers(t, 2)
	sock, out := start(t, pool{servers: all})
	c := connect(t, sock)
	one, other := keyOf(t, c, all[0]), keyOf(t, c, all[1])
	expect(t, c, "COPY "+one+" "+one+" REPLACE", "-ERR source and destination objects are the same")
	if strings.Contains(out.Text(), "several servers") {
		t.Error("the log complains about keys of one server")
	}
	expect(t, c, "RENAME "+one+" "+other, "+OK")
	expect(t, connect(t, all[0].Sock()), "EXISTS "+other, ":1")
	awaitLog(t, out, "RENAME names keys of several servers and went to the server of the first one, as with twemproxy (1 such commands so far)")
}
