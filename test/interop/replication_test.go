package interop

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/relay"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Masters and replicas of both kinds, kvorum and the real server, in every combination.

const (
	syncTimeout  = 60 * time.Second
	pollInterval = 20 * time.Millisecond
)

// starter is one of peer.StartKvorum and peer.StartOracle.
type starter func(t testing.TB, args ...string) *peer.Server

// server is a server that others can reach at a port.
type server struct {
	*peer.Server
	port  int
	admin *peer.Conn
}

func startNode(t *testing.T, run starter, args ...string) *server {
	t.Helper()
	port := peer.ReservePort(t)
	n := &server{port: port}
	n.Server = run(t, append([]string{"--port", strconv.Itoa(port), "--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"}, args...)...)
	n.dial(t)
	return n
}

func (n *server) dial(t *testing.T) {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	n.admin = c
}

// do returns the reply to a command as text; "" for a list.
func (n *server) do(t *testing.T, words ...string) string {
	t.Helper()
	v, err := n.admin.Do(words...)
	if err != nil {
		t.Fatalf("%s: %v: %v\n%s", n, words, err, n.Log())
	}
	if v.Type == ':' {
		return strconv.FormatInt(v.Int, 10)
	}
	return string(v.Str)
}

// info returns a field of INFO.
func (n *server) info(t *testing.T, field string) string {
	t.Helper()
	for line := range strings.SplitSeq(n.do(t, "INFO", "everything"), "\r\n") {
		if v, ok := strings.CutPrefix(line, field+":"); ok {
			return v
		}
	}
	return ""
}

// await waits until a field of INFO has the wanted value.
func (n *server) await(t *testing.T, field, want string) {
	t.Helper()
	wait.For(t, fmt.Sprintf("%s: %s is %q", n, field, want), func() bool { return n.info(t, field) == want }, func() {
		t.Logf("%s: %s is %q\n%s", n, field, n.info(t, field), n.Log())
	})
}

// follow makes n a replica and waits until the link works.
func (n *server) follow(t *testing.T, port int) {
	t.Helper()
	wait.For(t, "that it takes a master", func() bool { // the server may have just started
		return !strings.HasPrefix(n.do(t, "REPLICAOF", "127.0.0.1", strconv.Itoa(port)), "LOADING")
	})
	n.await(t, "master_link_status", "up")
}

// inStep waits until all servers have the offset of the first one, and compares their data.
func inStep(t *testing.T, nodes ...*server) {
	t.Helper()
	// A key that expires during the comparison would be missing on one server only.
	nodes[0].do(t, "DEBUG", "SET-ACTIVE-EXPIRE", "0")
	defer nodes[0].do(t, "DEBUG", "SET-ACTIVE-EXPIRE", "1")
	wait.For(t, "that all servers have the same offset", func() bool {
		offset, same := nodes[0].info(t, "master_repl_offset"), true
		for _, n := range nodes[1:] {
			same = same && n.info(t, "master_repl_offset") == offset
		}
		return same && offset == nodes[0].info(t, "master_repl_offset")
	}, func() {
		for _, n := range nodes {
			t.Logf("%s: offset %s\n%s", n, n.info(t, "master_repl_offset"), n.Log())
		}
	})
	want := nodes[0].do(t, "DEBUG", "DIGEST")
	for _, n := range nodes[1:] {
		if have := n.do(t, "DEBUG", "DIGEST"); have != want {
			t.Errorf("digests differ: %s of %s, %s of %s%s", want, nodes[0], have, n, keysThatDiffer(t, nodes[0], n))
		}
	}
}

// noneExpires waits until no key with an expiry time is left. Otherwise a DEL might still be on
// its way when a replica is promoted, and the old master would have more of the stream than the
// new one.
func noneExpires(t *testing.T, n *server) {
	t.Helper()
	wait.For(t, "that keys expire", func() bool {
		for db := range 4 {
			if keys := n.info(t, "db"+strconv.Itoa(db)); keys != "" && !strings.Contains(keys, ",expires=0,") {
				return false
			}
		}
		return true
	})
}

// keysThatDiffer describes the keys that have different values on two servers.
func keysThatDiffer(t *testing.T, a, b *server) string {
	var out strings.Builder
	for db := range 4 {
		known := map[string]bool{}
		for _, n := range []*server{a, b} {
			n.do(t, "SELECT", strconv.Itoa(db))
			v, err := n.admin.Do("KEYS", "*")
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range v.Elems {
				known[string(e.Str)] = true
			}
		}
		for _, key := range slices.Sorted(maps.Keys(known)) {
			describe := func(n *server) string {
				v, err := n.admin.Do("DEBUG", "DIGEST-VALUE", key)
				if err != nil || len(v.Elems) == 0 {
					return fmt.Sprint(err, v)
				}
				ttl, _ := n.admin.Do("PEXPIRETIME", key)
				return fmt.Sprintf("%s %s, due %d", n.do(t, "TYPE", key), v.Elems[0].Str, ttl.Int)
			}
			if x, y := describe(a), describe(b); x != y {
				fmt.Fprintf(&out, "\n%s in %d: %s | %s", key, db, x, y)
			}
		}
		a.do(t, "SELECT", "0")
		b.do(t, "SELECT", "0")
	}
	return out.String()
}

// relayTo returns a relay to a server, through which a replica can follow it.
func relayTo(t *testing.T, s *server) *relay.Relay {
	t.Helper()
	return relay.Start(t, fmt.Sprint("127.0.0.1:", s.port), relay.Options{})
}

// writing is a load of writes that is running.
type writing struct {
	end  atomic.Bool
	sent atomic.Int64 // number of answered requests
	work sync.WaitGroup
}

// more waits until count further requests have been answered.
func (l *writing) more(t *testing.T, count int64) {
	t.Helper()
	from := l.sent.Load()
	wait.For(t, "that the load goes on", func() bool { return l.sent.Load() >= from+count })
}

// stop ends the load and returns the number of answered requests.
func (l *writing) stop() int64 {
	l.end.Store(true)
	l.work.Wait()
	return l.sent.Load()
}

// load writes to a server until stop is called: all types, expiry, transactions and several
// databases. The seed determines the commands.
func load(t *testing.T, n *server, seed uint64, clients int) *writing {
	l := &writing{}
	for i := range clients {
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		l.work.Go(func() {
			defer c.Close()
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			for !l.end.Load() {
				for _, request := range writes(rnd) {
					if _, err := c.Do(request...); err != nil {
						if !l.end.Load() {
							t.Errorf("seed %d: %v: %v", seed, request, err)
						}
						return
					}
					l.sent.Add(1)
				}
			}
		})
	}
	return l
}

// writes returns one request that changes data, or several that do so together.
func writes(rnd *rand.Rand) [][]string {
	key := func(kind string) string { return kind + strconv.Itoa(rnd.IntN(60)) }
	member := func() string { return "m" + strconv.Itoa(rnd.IntN(200)) }
	text := func() string { return strings.Repeat("v", rnd.IntN(200)) + strconv.Itoa(rnd.IntN(1000)) }
	one := func(words ...string) [][]string { return [][]string{words} }
	switch rnd.IntN(24) {
	case 0:
		return one("SET", key("s"), text(), "PX", strconv.Itoa(1+rnd.IntN(3000)))
	case 1:
		return one("INCRBYFLOAT", key("f"), "0.1")
	case 2:
		return one("APPEND", key("s"), "x")
	case 3, 4:
		return one("LPUSH", key("l"), text(), text())
	case 5:
		return one("LPOP", key("l"), "3")
	case 6:
		return one("LMOVE", key("l"), key("l"), "LEFT", "RIGHT")
	case 7, 8:
		return one("SADD", key("set"), member(), member(), strconv.Itoa(rnd.IntN(100)))
	case 9:
		return one("SPOP", key("set"), "2")
	case 10:
		return one("HSET", key("h"), member(), text(), member(), text())
	case 11:
		return one("HINCRBYFLOAT", key("h"), "n", "1.5")
	case 12, 13:
		return one("ZADD", key("z"), strconv.Itoa(rnd.IntN(100)), member())
	case 14:
		return one("ZPOPMIN", key("z"), "2")
	case 15:
		return one("ZUNIONSTORE", key("z"), "2", key("z"), key("z"))
	case 16:
		return one("XADD", key("x"), "MAXLEN", "~", "100", "*", "f", text())
	case 17:
		return one("DEL", key("l"), key("h"), key("z"))
	case 18:
		return one("PEXPIRE", key("h"), strconv.Itoa(1+rnd.IntN(2000)))
	case 19:
		return [][]string{{"MULTI"}, {"INCR", "n"}, {"RPUSH", key("l"), text()}, {"SADD", key("set"), member()}, {"EXEC"}}
	case 20:
		return [][]string{{"SELECT", strconv.Itoa(rnd.IntN(4))}, {"SET", key("s"), text()}}
	case 21:
		return one("COPY", key("s"), key("s"), "REPLACE")
	case 22:
		return one("SETRANGE", key("s"), strconv.Itoa(rnd.IntN(5000)), "y")
	}
	return one("SET", key("s"), text())
}

// pairs are the combinations of master and replica.
var pairs = []struct {
	name            string
	master, replica starter
}{
	{"ours of ours", peer.StartKvorum, peer.StartKvorum},
	{"ours of theirs", peer.StartOracle, peer.StartKvorum},
	{"theirs of ours", peer.StartKvorum, peer.StartOracle},
}

// A replica gets the data of its master and follows its stream while clients write and the link
// is cut again and again. It never needs a second full synchronization.
func TestReplicaFollows(t *testing.T) {
	t.Parallel()
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			seed := seed.Of(t)
			m := startNode(t, p.master, "--repl-backlog-size", "64mb")
			before := load(t, m, seed, 2)
			before.more(t, 500)
			before.stop()
			r := startNode(t, p.replica)
			w := relayTo(t, m)
			l := load(t, m, seed+1, 4)
			r.follow(t, w.Port())
			for range 3 {
				l.more(t, 300)
				w.Cut()
				r.await(t, "master_link_status", "up")
			}
			n := l.stop()
			inStep(t, m, r)
			if full := m.info(t, "sync_full"); full != "1" {
				t.Errorf("%s full synchronizations\n%s", full, m.Log())
			}
			if have := r.do(t, "SET", "a", "b"); have != "READONLY You can't write against a read only replica." {
				t.Errorf("a write on the replica: %q", have)
			}
			t.Logf("%d writes", n)
		})
	}
}

// Replicas of replicas, of both kinds, get the stream of the first master byte for byte, and
// continue when the server in the middle is promoted.
func TestChain(t *testing.T) {
	t.Parallel()
	seed := seed.Of(t)
	a := startNode(t, peer.StartKvorum)
	b := startNode(t, peer.StartOracle)
	c := startNode(t, peer.StartKvorum)
	d := startNode(t, peer.StartOracle)
	// If only the old master had sent a PING, it could not continue as a replica.
	for _, n := range []*server{a, b, c, d} {
		n.do(t, "CONFIG", "SET", "repl-ping-replica-period", "1000")
	}
	l := load(t, a, seed, 4)
	b.follow(t, a.port)
	c.follow(t, b.port)
	d.follow(t, c.port)
	l.more(t, 1000)
	l.stop()
	noneExpires(t, a)
	inStep(t, a, b, c, d)
	// The master fails: b becomes the master, and a returns as its replica.
	b.do(t, "REPLICAOF", "NO", "ONE")
	l = load(t, b, seed+1, 2)
	a.follow(t, b.port)
	c.await(t, "master_link_status", "up")
	d.await(t, "master_link_status", "up")
	l.more(t, 500)
	l.stop()
	noneExpires(t, b)
	inStep(t, b, a, c, d)
	for _, n := range []*server{b, c} {
		if full := n.info(t, "sync_full"); full != "1" {
			t.Errorf("%s: %s full synchronizations", n, full)
		}
	}
	// kvorum in the middle of the chain is promoted.
	c.do(t, "REPLICAOF", "NO", "ONE")
	l = load(t, c, seed+2, 2)
	b.follow(t, c.port)
	a.await(t, "master_link_status", "up")
	d.await(t, "master_link_status", "up")
	l.more(t, 500)
	l.stop()
	inStep(t, c, b, a, d)
	if full := c.info(t, "sync_full"); full != "1" {
		t.Errorf("%s: %s full synchronizations\n%s", c, full, c.Log())
	}
}

// What an operator does, step by step, with a master and two replicas in a chain, each with its
// own configuration file.
func TestOperatorsWalk(t *testing.T) {
	const readonly = "READONLY You can't write against a read only replica."
	m, _ := startByFile(t, "")
	m.do(t, "CONFIG", "SET", "requirepass", "secret")
	m.do(t, "SET", "k", "v")
	r, file := startByFile(t, fmt.Sprintf("replicaof 127.0.0.1 %d\nmasterauth wrong\n", m.port))
	below, _ := startByFile(t, fmt.Sprintf("slaveof 127.0.0.1 %d\n", r.port))
	// With a wrong password no replica gets data, and the log says why.
	awaitLog(t, r, "Unable to AUTH to MASTER: -WRONGPASS")
	awaitLog(t, below, "Master is currently unable to PSYNC but should be in the future: -NOMASTERLINK Can't SYNC while not connected with my master")
	for _, n := range []*server{r, below} {
		if s := n.info(t, "master_link_status"); s != "down" {
			t.Errorf("%s: with a wrong password the link is %s", n, s)
		}
	}
	// The right password.
	r.do(t, "CONFIG", "SET", "masterauth", "secret")
	r.await(t, "master_link_status", "up")
	below.await(t, "master_link_status", "up")
	inStep(t, m, r, below)
	for _, n := range []*server{r, below} {
		if have := n.do(t, "SET", "a", "b"); have != readonly {
			t.Errorf("%s: a write: %q", n, have)
		}
		if have := n.do(t, "GET", "k"); have != "v" {
			t.Errorf("%s: a read: %q", n, have)
		}
	}
	if have := m.info(t, "connected_slaves") + r.info(t, "connected_slaves"); have != "11" {
		t.Errorf("replicas of the first and of the second: %s", have)
	}
	// The master is shut down.
	_ = m.admin.Send([]byte("SHUTDOWN NOSAVE\r\n"))
	if err := m.AwaitEnd(syncTimeout); err != nil {
		t.Fatal(err)
	}
	r.await(t, "master_link_status", "down")
	if have := r.do(t, "GET", "k"); have != "v" {
		t.Errorf("the replica without its master says %q", have)
	}
	if have := r.do(t, "SET", "a", "b"); have != readonly {
		t.Errorf("a write without a master: %q", have)
	}
	// The first replica is promoted and keeps its own replica.
	if have := r.do(t, "SLAVEOF", "NO", "ONE"); have != "OK" {
		t.Error(have)
	}
	if role := r.info(t, "role"); role != "master" {
		t.Errorf("the role is %s", role)
	}
	r.do(t, "SET", "a", "b")
	below.await(t, "master_link_status", "up")
	inStep(t, r, below)
	if full := r.info(t, "sync_full"); full != "1" {
		t.Errorf("%s full synchronizations", full)
	}
	r.do(t, "CONFIG", "REWRITE")
	if b, err := os.ReadFile(file); err != nil || strings.Contains(string(b), "replicaof 1") {
		t.Errorf("the file still has the master: %v\n%s", err, b)
	}
}

// startByFile starts kvorum with a configuration file and returns the path of the file.
func startByFile(t *testing.T, text string) (n *server, path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	file := func(t testing.TB, args ...string) *peer.Server {
		return peer.StartKvorum(t, append([]string{path}, args...)...)
	}
	return startNode(t, file), path
}

func awaitLog(t *testing.T, n *server, text string) {
	t.Helper()
	wait.For(t, fmt.Sprintf("%q in the log of %s", text, n), func() bool { return strings.Contains(n.Log(), text) }, func() { t.Log(n.Log()) })
}

// WAIT returns when the replicas, of either kind, have the writes, and after its timeout with the
// number of replicas that have them.
func TestWait(t *testing.T) {
	m := startNode(t, peer.StartKvorum)
	a, b := startNode(t, peer.StartKvorum), startNode(t, peer.StartOracle)
	a.follow(t, m.port)
	b.follow(t, m.port)
	m.await(t, "connected_slaves", "2")
	wait := func(n *server, words ...string) int64 {
		t.Helper()
		v, err := n.admin.Do(words...)
		if err != nil || v.Type != ':' {
			t.Fatal(words, err, string(v.Str))
		}
		return v.Int
	}
	for i := range 50 {
		m.do(t, "SET", "k", strconv.Itoa(i))
		if n := wait(m, "WAIT", "2", "10000"); n != 2 {
			t.Fatalf("WAIT 2: %d", n)
		}
		if have := a.do(t, "GET", "k"); have != strconv.Itoa(i) {
			t.Fatalf("acknowledged, and the replica has %s", have)
		}
	}
	if n := wait(m, "WAIT", "3", "30"); n != 2 { // both replicas have acknowledged the last write
		t.Errorf("WAIT 3: %d", n)
	}
	if err := a.do(t, "WAIT", "0", "0"); !strings.HasPrefix(err, "ERR WAIT cannot be used with replica instances.") {
		t.Error(err)
	}
	m.do(t, "MULTI")
	m.do(t, "SET", "k", "w")
	m.do(t, "WAIT", "5", "0")
	if v, err := m.admin.Do("EXEC"); err != nil || len(v.Elems) != 2 {
		t.Errorf("in a transaction: %v %v", v, err)
	}
}

// TestWaitAOF: WAITAOF returns when the write is on the disks that it names.
func TestWaitAOF(t *testing.T) {
	t.Parallel()
	m := startNode(t, peer.StartKvorum, "--appendonly", "yes")
	r := startNode(t, peer.StartKvorum, "--appendonly", "yes")
	r.follow(t, m.port)
	for i := range 3 {
		m.do(t, "SET", "k", strconv.Itoa(i))
		for _, timeout := range []string{"20000", "20000"} { // the second call has nothing to wait for
			v, err := m.admin.Do("WAITAOF", "1", "1", timeout)
			if err != nil || len(v.Elems) != 2 || v.Elems[0].Int != 1 || v.Elems[1].Int != 1 {
				t.Fatalf("WAITAOF: %v %v", v, err)
			}
		}
	}
	if text := r.do(t, "WAITAOF", "0", "0", "0"); !strings.HasPrefix(text, "ERR WAITAOF cannot be used with replica instances.") {
		t.Error(text)
	}
}
