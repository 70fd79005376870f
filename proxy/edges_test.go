package proxy_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/internal/wait"
	"kvorum/netloop"
	"kvorum/proxy"
	"kvorum/proxy/place"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// rig is a proxy with one pool whose options a test can change.
type rig struct {
	t       testing.TB
	proxy   *proxy.Proxy
	options proxy.PoolOptions
}

// placesOf returns the places of a pool of servers.
func placesOf(servers ...*servertest.Instance) place.Options {
	o := place.Options{Hash: "murmur"}
	for i, s := range servers {
		o.Servers = append(o.Servers, place.Server{Name: fmt.Sprint("m", i), Host: s.Socket, Weight: 1})
	}
	return o
}

func startRig(t testing.TB, o proxy.PoolOptions) *rig {
	t.Helper()
	return startRigWithLoops(t, 1, o)
}

func startRigWithLoops(t testing.TB, loops int, o proxy.PoolOptions) *rig {
	t.Helper()
	o.Name, o.Listen = "main", netloop.ListenOptions{Network: "tcp", Addr: "127.0.0.1:0", Backlog: 16}
	if o.Timeout == 0 {
		o.Timeout = time.Minute
	}
	p, err := proxy.New(proxy.Options{Pools: []proxy.PoolOptions{o}, Log: logx.New(logx.Options{Stdout: io.Discard}), Loops: loops, OutputMax: 1 << 30})
	if err == nil {
		err = p.Listen()
	}
	if err != nil {
		t.Fatal(err)
	}
	p.Start()
	t.Cleanup(func() { p.Close() })
	return &rig{t, p, o}
}

// reload changes the options of the pool, and waits until the event loop has them.
func (r *rig) reload(change func(o *proxy.PoolOptions)) {
	r.t.Helper()
	change(&r.options)
	if err := r.proxy.Reload([]proxy.PoolOptions{r.options}); err != nil {
		r.t.Fatal(err)
	}
	r.proxy.AwaitLoops()
}

// talker is a client of a rig. Its requests and replies are words with spaces between them.
type talker struct {
	t    testing.TB
	conn net.Conn
	in   *resp.ReplyReader
}

func (r *rig) client() *talker {
	c := proxy.DialProxy(r.t, r.proxy.Addresses()[0])
	return &talker{r.t, c, resp.NewReplyReader(c)}
}

func (c *talker) send(line string) {
	c.conn.SetDeadline(time.Now().Add(proxy.WaitTimeout))
	c.conn.Write(resp.AppendCommandStrings(nil, strings.Fields(line)...)) // next tells if the connection has ended
}

// next returns the next reply or message; "closed" if the proxy has closed the connection.
func (c *talker) next() string {
	c.t.Helper()
	v, err := c.in.Read()
	if e, ok := err.(net.Error); ok && e.Timeout() {
		c.t.Fatal(err)
	}
	switch {
	case err != nil:
		return "closed"
	case v.Null:
		return "nil"
	}
	return textsOf(v)
}

func (c *talker) ask(line string) string {
	c.t.Helper()
	c.send(line)
	return c.next()
}

// want sends requests, each of which is followed by the beginning of its reply.
func (c *talker) want(pairs ...string) {
	c.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if have := c.ask(pairs[i]); !strings.HasPrefix(have, pairs[i+1]) {
			c.t.Errorf("%s: have %q, want %q", pairs[i], have, pairs[i+1])
		}
	}
}

// keyAt returns a key that lies on a server.
func (c *talker) keyAt(s *servertest.Instance) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); c.ask("PROXY WHERE "+key) == s.Socket {
			return key
		}
	}
}

// A request without its arguments gets an error also if it has to be sent again.
func TestShortRequestWhileTheMasterIsAway(t *testing.T) {
	none := t.TempDir() + "/none"
	r := startRig(t, proxy.PoolOptions{Kind: proxy.Sentinels, Sentinels: []string{none}, Timeout: 200 * time.Millisecond, Place: placesOf(&servertest.Instance{Socket: none})})
	r.client().want("EVALSHA", "ERR ", "PING", "PONG")
}

// A transaction has the database, the protocol and the user that its client has at EXEC, not those that it had at WATCH.
func TestClientChangesBetweenWatchAndExec(t *testing.T) {
	s := servertest.Start(t, "user reader on >r ~* +@all -@write")
	r := startRig(t, proxy.PoolOptions{Place: placesOf(s), Clients: proxy.ClientOptions{ServerUsers: true}})
	c, other := r.client(), r.client()
	c.want("WATCH k", "OK", "SELECT 1", "OK", "MULTI", "OK", "SET k 1", "QUEUED", "EXEC", "OK", "GET k", "1")
	other.want("GET k", "nil", "WATCH k", "OK", "MULTI", "OK", "EXISTS k", "QUEUED", "EXEC", "0")

	c.want("SELECT 0", "OK", "WATCH a", "OK", "SELECT 1", "OK", "WATCH k", "OK")
	other.want("SELECT 1", "OK", "SET k 2", "OK")
	c.want("MULTI", "OK", "SET k 3", "QUEUED", "EXEC", "nil")

	c.want("HSET h f v", "1", "WATCH h", "OK", "HELLO 3", "server", "MULTI", "OK", "HGETALL h", "QUEUED")
	c.send("EXEC")
	if v, err := c.in.Read(); err != nil || len(v.Elems) != 1 || v.Elems[0].Type != '%' {
		t.Errorf("EXEC after HELLO 3: %s, error %v", v.Text(), err)
	}

	c.want("WATCH k", "OK", "AUTH reader r", "OK", "MULTI", "OK", "SET k 4", "QUEUED", "EXEC", "nil", "GET k", "2")
}

// WAIT is also about the writes of transactions, of commands that may wait, and of commands for all servers.
func TestWaitKnowsAllWrites(t *testing.T) {
	one, other := servertest.Start(t), servertest.Start(t)
	r := startRig(t, proxy.PoolOptions{Place: placesOf(one, other)})
	c, direct := r.client(), other.Dial()
	a, b := c.keyAt(one), c.keyAt(other)
	for _, write := range [][]string{
		{"MULTI", "OK", "RPUSH " + b + " x", "QUEUED", "EXEC", "1"},
		{"BLPOP " + b + " 0", b + " x"},
		{"WATCH " + b, "OK", "MULTI", "OK", "RPUSH " + b + " x", "QUEUED", "EXEC", "1"},
		{"FLUSHDB", "OK"},
	} {
		direct.Do("CONFIG", "RESETSTAT")
		c.want("SET "+a+" 1", "OK")
		c.want(write...)
		c.want("WAIT 0 0", "0")
		if !strings.Contains(direct.Str("INFO", "commandstats"), "cmdstat_wait:") {
			t.Errorf("after %v the server has not got WAIT", write)
		}
	}
}

// SORT does not show keys that the ACL file hides from a user.
func TestSortKeepsToTheKeysOfItsUser(t *testing.T) {
	users := []byte("user default on nopass ~* +@all\nuser shop on >s ~shop:* +@all\n")
	c := startRig(t, proxy.PoolOptions{Place: placesOf(servertest.Start(t)), Clients: proxy.ClientOptions{Users: users}}).client()
	c.want("SET bank:1 secret", "OK", "RPUSH shop:l 1", "1", "SORT shop:l GET bank:*", "secret", "AUTH shop s", "OK")
	c.want("SORT shop:l GET bank:*", "ERR GET option of SORT denied", "SORT_RO shop:l BY bank:*", "ERR BY option of SORT denied")
	c.want("SORT shop:l BY nosort", "1", "SORT shop:l LIMIT 0 1", "1")
}

// No client keeps its connection through a reload that would give it more permissions, or a database that is not the pool's.
func TestReloadGivesNoPermissions(t *testing.T) {
	const shop = "user shop on >s ~shop:* +@all"
	s := servertest.Start(t, shop)
	for name, test := range map[string]struct {
		before proxy.ClientOptions
		first  string
		after  proxy.PoolOptions
	}{
		"the ACL file is gone":       {proxy.ClientOptions{Users: []byte(shop)}, "AUTH shop s", proxy.PoolOptions{Clients: proxy.ClientOptions{Password: "p"}}},
		"the servers decide no more": {proxy.ClientOptions{ServerUsers: true}, "SET k 1", proxy.PoolOptions{Clients: proxy.ClientOptions{Password: "p"}}},
		"the servers decide":         {proxy.ClientOptions{}, "MULTI", proxy.PoolOptions{Clients: proxy.ClientOptions{ServerUsers: true}}},
		"one database":               {proxy.ClientOptions{}, "SELECT 1", proxy.PoolOptions{DB: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRig(t, proxy.PoolOptions{Place: placesOf(s), Clients: test.before})
			c := r.client()
			c.want(test.first, "OK")
			r.reload(func(o *proxy.PoolOptions) { o.Clients, o.DB = test.after.Clients, test.after.DB })
			c.want("SET bank:1 x", "closed")
		})
	}
}

// With NOLOOP a client still hears of a key that one of its writes has named and not changed.
func TestNoLoopAfterAWriteThatChangesNothing(t *testing.T) {
	r := startRig(t, proxy.PoolOptions{Place: placesOf(servertest.Start(t))})
	other := r.client()
	for i, write := range []string{"SETNX K 2", "SET K 2 NX", "COPY K copy"} {
		c, key := r.client(), fmt.Sprint("k", i)
		c.want("HELLO 3", "server", "SET "+key+" 1", "OK", "CLIENT TRACKING ON NOLOOP", "OK", "GET "+key, "1")
		c.ask(strings.Replace(write, " K ", " "+key+" ", 1))
		other.want("SET "+key+" 3", "OK")
		if have := c.next(); have != "invalidate "+key {
			t.Errorf("after %s: %q", write, have)
		}
		c.want("CLIENT TRACKING OFF", "OK")
	}
}

// A client that waits for a key follows the key to another server.
func TestWaitingClientFollowsItsKey(t *testing.T) {
	one, other := servertest.Start(t), servertest.Start(t)
	r := startRig(t, proxy.PoolOptions{Place: placesOf(one, other)})
	c, waiter, direct := r.client(), r.client(), one.Dial()
	key := c.keyAt(other)
	r.reload(func(o *proxy.PoolOptions) { o.Place = placesOf(one) })
	waiter.send("BLPOP " + key + " 0")
	wait.For(t, "the client waits", func() bool { return direct.Info("blocked_clients") == "1" })
	r.reload(func(o *proxy.PoolOptions) { o.Place = placesOf(one, other) })
	c.want("RPUSH "+key+" x", "1")
	if have := waiter.next(); have != key+" x" {
		t.Errorf("BLPOP: %q", have)
	}
}

// A server that leaves the pool gets time for its last replies, also for writes that it has held back for long.
func TestFormerMasterHasTimeToAnswer(t *testing.T) {
	old, now := servertest.Start(t), servertest.Start(t)
	r := startRig(t, proxy.PoolOptions{Place: placesOf(old)})
	c, direct := r.client(), old.Dial()
	direct.Want("+OK", "CLIENT", "PAUSE", "600000", "WRITE")
	c.send("INCR n")
	wait.For(t, "the server holds the write back", func() bool { return direct.Info("blocked_clients") == "1" })
	held := time.Now()
	wait.For(t, "the write is old", func() bool { return time.Since(held) > proxy.DeposedGrace })
	replaced := time.Now()
	r.reload(func(o *proxy.PoolOptions) { o.Place = placesOf(now) })
	if have, after := c.next(), time.Since(replaced); !strings.Contains(have, "may have been executed") || after < proxy.DeposedGrace {
		t.Errorf("%q after %s", have, after)
	}
}

// SCRIPT KILL does not wait behind the script, whichever connection carries the script.
func TestScriptKillOvertakesTheScript(t *testing.T) {
	s := servertest.Start(t, "busy-reply-threshold 10")
	r := startRig(t, proxy.PoolOptions{Place: placesOf(s), DB: 1})
	runner, killer := r.client(), r.client()
	runner.want("MULTI", "OK", "EVAL repeat(type)(1)until(false) 0", "QUEUED")
	runner.send("EXEC")
	wait.For(t, "the script is killed", func() bool { return killer.ask("SCRIPT KILL") == "OK" })
	if have := runner.next(); !strings.Contains(have, "killed") {
		t.Errorf("EXEC: %q", have)
	}
}

// Clients forget what they have cached when a reload gives the keys to other servers of the pool.
func TestCachesEndWhenKeysChangePlaces(t *testing.T) {
	one, other := servertest.Start(t), servertest.Start(t)
	r := startRig(t, proxy.PoolOptions{Place: placesOf(one, other)})
	c := r.client()
	c.want("HELLO 3", "server", "CLIENT TRACKING ON", "OK", "GET k", "nil")
	r.reload(func(o *proxy.PoolOptions) { o.Place.Hash = "md5" })
	c.want("PING", "invalidate")
}

// Requests and replies of many megabytes are split and merged like short ones, also when they follow each other at once.
func TestLargeRequestsInParts(t *testing.T) {
	r := startRig(t, proxy.PoolOptions{Place: placesOf(servertest.Start(t), servertest.Start(t))})
	c, keys := r.client(), strings.Fields("a b c d e f g h")
	var wanted []string
	for _, letter := range []string{"x", "y"} {
		mset, values := "MSET", []string{}
		for i, key := range keys {
			values = append(values, key+strings.Repeat(letter, i%3*700_000))
			mset += " " + key + " " + values[i]
		}
		c.send(mset)
		c.send("MGET " + strings.Join(keys, " "))
		wanted = append(wanted, "OK", strings.Join(values, " "))
	}
	for i, want := range wanted {
		if have := c.next(); have != want {
			t.Errorf("reply %d has %d bytes and begins with %.20q, want %d bytes", i, len(have), have, len(want))
		}
	}
}

// Each part of a JSON.MGET needs the path, which follows the last key.
func TestJSONRequestsInParts(t *testing.T) {
	r := startRig(t, proxy.PoolOptions{Place: placesOf(servertest.Start(t), servertest.Start(t))})
	c := r.client()
	for _, step := range [][2]string{
		{"JSON.MSET a $ [1] b $ [2] c $ [3] d $ [4] e $ [5] f $ [6] g $ [7] h $ [8]", "OK"},
		{"JSON.MGET h g f e d c b a [0]", "8 7 6 5 4 3 2 1"},
		{"JSON.MGET c [0]", "3"},
	} {
		c.send(step[0])
		if have := c.next(); have != step[1] {
			t.Errorf("%s: have %s, want %s", step[0], have, step[1])
		}
	}
}

// The proxy keeps a user of its ACL file to its databases.
func TestUserKeepsToItsDatabases(t *testing.T) {
	users := []byte("user default on nopass ~* +@all\nuser shop on >s ~* +@all db=1\n")
	c := startRig(t, proxy.PoolOptions{Place: placesOf(servertest.Start(t)), Clients: proxy.ClientOptions{Users: users}}).client()
	const denied = "NOPERM No permissions to access database"
	c.want("SET k secret", "OK", "AUTH shop s", "OK", "GET k", denied, "SELECT 2", denied, "SELECT 1", "OK", "SET k 1", "OK")
	c.want("MOVE k 0", denied, "FLUSHALL", denied, "MULTI", "OK", "SELECT 1", "ERR SELECT inside MULTI", "DISCARD", "OK", "GET k", "1")
}
