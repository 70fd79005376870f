package proxy

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/internal/relay"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

// caching are the directives of a pool whose cached replies do not end by themselves during a test.
var caching = []string{`cache_prefixes: ["hot:", "hot:very:", "warm"]`, "cache_ttl: 3600000"}

// cacheRelay lies between the proxy and a server. It tells the connections for invalidations from the others, and can disturb both kinds.
type cacheRelay struct {
	sock     string
	swallows atomic.Bool  // invalidations are lost, although the connection works
	silent   atomic.Bool  // the connections for invalidations carry nothing to the proxy
	breaks   atomic.Bool  // each of the other connections ends in place of its next reply
	replies  sync.RWMutex // while it is locked, replies on the other connections wait

	mu          sync.Mutex
	subscribers []net.Conn // connections for invalidations
}

func startRelay(t *testing.T, server *peer.Server) *cacheRelay {
	r := &cacheRelay{sock: filepath.Join(shortDir(t), "relay")}
	relay.Start(t, server.Sock(), relay.Options{Socket: r.sock, Copiers: func() (requests, replies relay.Copier) {
		var isSubscriber atomic.Bool
		requests = func(far, near net.Conn) { r.carryRequests(near, far, &isSubscriber) }
		replies = func(near, far net.Conn) { r.carryReplies(far, near, &isSubscriber) }
		return requests, replies
	}})
	return r
}

func (r *cacheRelay) carryRequests(near, far net.Conn, isSubscriber *atomic.Bool) {
	for b := make([]byte, 64<<10); ; {
		n, err := near.Read(b)
		if err != nil {
			return
		}
		if bytes.Contains(b[:n], []byte("PREFIX")) && isSubscriber.CompareAndSwap(false, true) {
			r.mu.Lock()
			r.subscribers = append(r.subscribers, near)
			r.mu.Unlock()
		}
		far.Write(b[:n])
	}
}

func (r *cacheRelay) carryReplies(far, near net.Conn, isSubscriber *atomic.Bool) {
	var in []byte
	for b := make([]byte, 64<<10); ; {
		n, err := far.Read(b)
		if err != nil {
			return
		}
		if !isSubscriber.Load() {
			r.replies.RLock()
			if r.breaks.Load() {
				near.Close()
			}
			near.Write(b[:n])
			r.replies.RUnlock()
			continue
		}
		for in = append(in, b[:n]...); len(in) > 0; in = in[n:] {
			var whole bool
			if n, whole, _ = new(resp.ReplyCutter).Next(in); !whole {
				break
			}
			if !r.silent.Load() && (in[0] != '>' || !r.swallows.Load()) {
				near.Write(in[:n])
			}
		}
	}
}

// cutSubscribers ends the connections for invalidations.
func (r *cacheRelay) cutSubscribers() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.subscribers {
		c.Close()
	}
}

// cachingProxy is a proxy with a cache before one real server, with a relay between them.
type cachingProxy struct {
	*running
	*cacheRelay
	direct client // connection to the server itself, past the proxy
	lines  []string
}

func startCaching(t *testing.T, lines ...string) *cachingProxy {
	t.Parallel()
	server := servers(t, 1)[0]
	p := &cachingProxy{cacheRelay: startRelay(t, server), direct: clientOn(t, connect(t, server.Sock()))}
	p.lines = slices.Concat(lines, []string{"servers:", " - " + p.cacheRelay.sock + ":1"})
	p.running = startChangeable(t, nil, p.lines...)
	return p
}

// infoNumber returns a number of INFO, or a count in one of its lists.
func (c client) infoNumber(section, name string) int {
	c.T.Helper()
	found := regexp.MustCompile(`(?m)^` + name + `[:=](\d+)`).FindStringSubmatch(c.Ask("INFO " + section))
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// cache repeats a request until the cache answers it with the reply want.
func (c client) cache(line, want string) {
	c.T.Helper()
	wait.For(c.T, "the cache answers "+line+" with "+want, func() bool {
		before := c.infoNumber("proxy", "cache_hits")
		return c.Ask(line) == want && c.infoNumber("proxy", "cache_hits") > before
	})
}

// Replies for the prefixes come from the cache until a server tells of a change. Other requests always reach the server.
func TestCacheFollowsTheServer(t *testing.T) {
	p := startCaching(t, caching...)
	c := p.client(t)
	c.cache("GET hot:a", "nil")
	p.direct.Want("SET hot:a 1", "OK")
	c.cache("GET hot:a", "1")
	c.cache("MGET hot:a", "[1]")
	p.direct.Want("RPUSH warmlist a b c", "3")
	c.cache("LRANGE warmlist 0 1", "[a b]")
	c.cache("LRANGE warmlist 1 2", "[b c]")
	p.direct.Want("FLUSHALL", "OK")
	c.cache("GET hot:a", "nil")

	p.direct.Want("SADD hot:set a", "1")
	p.direct.Want("CONFIG RESETSTAT", "OK")
	for name, line := range map[string]string{
		"get": "GET cold", "mget": "MGET hot:a hot:b", "srandmember": "SRANDMEMBER hot:set", "ttl": "TTL hot:set", "sunion": "SUNION hot:set",
		"strlen": "STRLEN hot:set", // the reply is an error
	} {
		for range 3 {
			c.Ask(line)
		}
		if calls := p.direct.infoNumber("commandstats", "cmdstat_"+name+":calls"); calls != 3 {
			t.Errorf("%s has reached the server %d times of 3", line, calls)
		}
	}
}

// Whatever way a write takes through the proxy, all its clients read the new value at once, without the server's invalidation.
func TestCacheKnowsWritesOfItsClients(t *testing.T) {
	p := startCaching(t, caching...)
	p.swallows.Store(true)
	writer := p.client(t)
	readers := []client{writer, p.client(t), p.client(t), p.client(t)} // on several event loops
	writer.Want("SET hot:a 0", "OK")
	old := "0"
	for _, write := range []struct{ lines, value string }{
		{"INCR hot:a", "1"},
		{"MSET cold 1 hot:a 2", "2"},
		{"MULTI;SET hot:a 3;EXEC", "3"},
		{"SET cold 4;RENAME cold hot:a", "4"},
		{"EVAL return(redis.call('incr',KEYS[1])) 1 hot:a", "5"},
		{"SWAPDB 0 1", "nil"},
		{"SELECT 1;MOVE hot:a 0;SELECT 0", "5"},
		{"FLUSHALL", "nil"},
	} {
		for _, c := range readers {
			c.cache("GET hot:a", old)
		}
		for line := range strings.SplitSeq(write.lines, ";") {
			writer.Ask(line)
		}
		for _, c := range slices.Backward(readers) {
			c.Want("GET hot:a", write.value)
		}
		old = write.value
	}

	writer.cache("GET hot:a", "nil")
	writer.Ask("EVAL return(redis.call('set','hot:a','unnamed')) 0")
	writer.Want("GET hot:a", "unnamed")

	readers[1].Want("SET hot:a waits", "OK") // a client that waits does not keep the cache from a key that it has written before
	readers[1].Say("BLMOVE queue hot:list LEFT LEFT 0")
	writer.awaitWaiting(1)
	writer.cache("GET hot:a", "waits")
	writer.Want("LLEN hot:list", "0")
	writer.Want("RPUSH queue x", "1")
	readers[1].WantNext("x")
	writer.Want("LLEN hot:list", "1")
}

// Clients send random pipelines of reads and writes. Each reply is in its place, and no read gets an older value than a write that was
// confirmed before, or an earlier request of its own pipeline, has seen.
func TestCacheKeepsTheOrderOfRequests(t *testing.T) {
	t.Parallel()
	sock, _ := startIn(t, threeLoops, pool{servers(t, 2), append([]string{longTimeout, "hash: murmur"}, caching...)})
	seed, watcher := seed.Of(t), clientOn(t, connect(t, sock))
	var confirmed [8]atomic.Int64
	var enough atomic.Bool
	var all sync.WaitGroup
	for i := range uint64(4) {
		c, r := connect(t, sock), rand.New(rand.NewPCG(seed, i))
		all.Go(func() {
			for !enough.Load() && !t.Failed() {
				if problem := mixedPipeline(c, r, confirmed[:]); problem != "" {
					t.Error(problem)
				}
			}
		})
	}
	defer all.Wait()
	defer enough.Store(true)
	wait.For(t, "many hits and invalidations", func() bool {
		return watcher.infoNumber("proxy", "cache_hits") > 20_000 && watcher.infoNumber("proxy", "cache_invalidations") > 200 || t.Failed()
	})
}

// mixedPipeline sends one pipeline of TestCacheKeepsTheOrderOfRequests, and returns what is wrong with the replies. The values are
// counters that only rise; confirmed has the highest value of each that a client has got for its INCR.
func mixedPipeline(c *peer.Conn, r *rand.Rand, confirmed []atomic.Int64) (problem string) {
	var out []byte
	var sent [][]string
	least := make([]int64, len(confirmed))
	for k := range least {
		least[k] = confirmed[k].Load()
	}
	for range 1 + r.IntN(30) {
		key := fmt.Sprint("hot:", r.IntN(len(least)))
		words := []string{"GET", key}
		switch fate := r.IntN(200); {
		case fate == 0:
			words[0] = "INCR"
		case fate < 20:
			words = []string{"MGET", key, "cold"}
		case fate < 40:
			words = []string{"GETRANGE", key, "0", fmt.Sprint(20 + r.IntN(3))}
		case fate < 60:
			words = []string{"ECHO", fmt.Sprint("mark", r.Int())}
		}
		out, sent = append(out, request(words...)...), append(sent, words)
	}
	if err := c.Send(out); err != nil {
		return err.Error()
	}
	for i, words := range sent {
		raw, err := c.Reply()
		if err != nil {
			return err.Error()
		}
		v, _, _, _ := resp.NewReplyParser(1 << 20).Next(raw)
		if words[0] == "MGET" && len(v.Elems) == 2 {
			v = v.Elems[0]
		}
		if words[0] == "ECHO" && string(v.Str) == words[1] {
			continue
		}
		k, _ := strconv.Atoi(words[1][len("hot:"):])
		n, err := strconv.ParseInt("0"+string(v.Str), 10, 64)
		n += v.Int
		if words[0] == "ECHO" || err != nil || n < least[k] || words[0] == "INCR" && n == least[k] {
			return fmt.Sprintf("request %d of %q has the reply %q; the counters are at least %d", i, sent, raw, least)
		}
		least[k] = n
		if words[0] == "INCR" {
			for seen := confirmed[k].Load(); seen < n && !confirmed[k].CompareAndSwap(seen, n); seen = confirmed[k].Load() {
			}
		}
	}
	return ""
}

// A read does not take an older value from the cache than an earlier request of its pipeline may still get from the server.
func TestCacheDoesNotOvertake(t *testing.T) {
	p := startCaching(t, caching...)
	c, writer := p.client(t), p.client(t)
	writer.Want("SET hot:a old", "OK")
	c.cache("GET hot:a", "old")
	p.replies.Lock()
	c.Send(slices.Concat(request("MGET", "hot:a", "cold"), request("GET", "hot:a")))
	p.direct.Await("INFO commandstats", "cmdstat_mget:")
	writer.Say("SET hot:a new")
	p.direct.AwaitIs("GET hot:a", "new")
	p.replies.Unlock()
	c.WantNext("[old nil]")
	c.WantNext("new")
}

// Equal reads wait for the one that is under way. Its reply is not kept if an invalidation has overtaken it, and all get an
// error if the reply is lost.
func TestCacheJoinsEqualReads(t *testing.T) {
	p := startCaching(t, caching...)
	watcher := p.client(t)
	var clients []client
	for range 4 * watcher.infoNumber("proxy", "event_loops") {
		c := p.client(t)
		c.cache("GET hot:other", "nil")
		clients = append(clients, c)
	}
	gets := func() int { return p.direct.infoNumber("commandstats", "cmdstat_get:calls") }
	round := 0
	wait.For(t, "one read of each event loop reaches the server", func() bool { // a machine that stands still makes the cache pause
		round++
		key := fmt.Sprint("hot:", round)
		p.direct.Want("SET "+key+" old", "OK")
		p.direct.Want(fmt.Sprint("SET hot:other ", round), "OK")
		for _, c := range clients {
			c.cache("GET hot:other", fmt.Sprint(round)) // the invalidation for the key has come, too
		}
		before, joined := gets(), watcher.infoNumber("proxy", "cache_coalesced")
		p.replies.Lock()
		for _, c := range clients {
			c.Say("GET " + key)
		}
		wait.For(t, "a read reaches the server", func() bool { return gets() > before })
		watcher.Ask("INFO proxy")
		p.replies.Unlock()
		for _, c := range clients {
			c.WantNext("old")
		}
		return gets()-before <= len(clients)/4 && watcher.infoNumber("proxy", "cache_coalesced")-joined >= len(clients)/2
	})

	c, before := clients[0], gets()
	c.cache("EXISTS hot:mark", "0")
	p.direct.Want("SET hot:overtaken old", "OK")
	p.replies.Lock()
	c.Say("GET hot:overtaken")
	wait.For(t, "the read reaches the server", func() bool { return gets() > before })
	p.direct.Want("SET hot:overtaken new", "OK")
	pings := p.direct.infoNumber("commandstats", "cmdstat_ping:calls")
	wait.For(t, "the proxy has read the invalidation", func() bool { // an event loop sends PING when it has the answer to the one before
		return p.direct.infoNumber("commandstats", "cmdstat_ping:calls") > pings+3*len(clients)/4
	})
	p.replies.Unlock()
	c.WantNext("old")
	c.Want("GET hot:overtaken", "new")

	p.replies.Lock()
	for _, c := range clients {
		c.Say("GET hot:lost")
	}
	watcher.Ask("INFO proxy")
	p.breaks.Store(true)
	p.replies.Unlock()
	for _, c := range clients {
		if reply := c.Next(); !strings.HasSuffix(reply, "it has closed the connection (Broken pipe)") {
			t.Errorf("a client whose reply is lost gets %q", reply)
		}
	}
	p.breaks.Store(false)
	c.cache("GET hot:lost", "nil")
}

// Nothing comes from the cache while changes may go unheard, and nothing from before is used afterwards.
func TestCacheNeedsItsInvalidations(t *testing.T) {
	p := startCaching(t, caching...)
	c := p.client(t)
	c.cache("GET hot:a", "nil")
	p.silent.Store(true)
	p.direct.Want("SET hot:a 1", "OK")
	c.Await("INFO proxy", "cache_masters_unheard:1")
	c.AwaitIs("GET hot:a", "1")
	p.direct.Want("SET hot:a 2", "OK")
	c.Want("GET hot:a", "2")
	p.cutSubscribers()
	p.silent.Store(false)
	c.cache("GET hot:a", "2")

	p.swallows.Store(true)
	p.direct.Want("SET hot:a 3", "OK")
	c.cache("GET hot:a", "2")
	p.reload("main:\n  listen: "+p.running.sock+"\n  redis: true\n  "+strings.Join(p.lines, "\n  ")+"\n", reloaded)
	c.cache("GET hot:a", "3")

	p.direct.Want("ACL SETUSER default -client|tracking", "OK")
	p.direct.Want("SET hot:a 4", "OK")
	p.cutSubscribers()
	wait.For(t, "the reason in the log", func() bool { return strings.Contains(p.log.Text(), "are not cached: cache_prefixes needs") })
	c.AwaitIs("GET hot:a", "4")
	p.direct.Want("SET hot:a 5", "OK")
	c.Want("GET hot:a", "5")
}

// A reply ends with its key's TTL and with cache_ttl, also without an invalidation. The cache keeps to cache_memory.
func TestCacheLimits(t *testing.T) {
	p := startCaching(t, `cache_prefixes: "*"`, "cache_ttl: 1500", "cache_memory: 1mb")
	p.swallows.Store(true)
	c := p.client(t)
	c.cache("GET a", "nil")
	p.direct.Want("SET a 1", "OK")
	c.AwaitIs("GET a", "1")

	c.Want("SET short 1 PX 200", "OK")
	wait.For(t, "the key expires", func() bool { c.Ask("GET short"); return p.direct.Ask("EXISTS short") == "0" })
	c.Want("GET short", "nil")

	c.Want("SETRANGE big 2000000 x", "2000001")
	c.Want("SETRANGE text 20000 x", "20001")
	n := 0
	wait.For(t, "replies are dropped for others", func() bool {
		for range 100 {
			n++
			c.Ask(fmt.Sprint("GETRANGE text 0 ", 20000+n))
		}
		if size := len(c.Ask("GET big")); size != 2000001 {
			t.Fatalf("a reply that is too large for the cache has %d bytes", size)
		}
		if size := c.infoNumber("proxy", "cache_bytes"); size > 1<<20 {
			t.Fatalf("the cache has %d bytes", size)
		}
		return c.infoNumber("proxy", "cache_evictions") > 0
	})
	c.Await("INFO proxy", "cache_replies:0\r\ncache_bytes:0\r\n")
}

// Each database and protocol has its own replies, and clients that watch or cache keys read from the server.
func TestCacheRespectsTheSession(t *testing.T) {
	p := startCaching(t, caching...)
	p.swallows.Store(true)
	c := p.client(t)
	c.Want("HSET hot:h f v", "1")
	c.cache("HGETALL hot:h", "[f v]")
	c.Want("SELECT 1", "OK")
	c.cache("HGETALL hot:h", "[]")
	c.Want("SELECT 0", "OK")
	c.Ask("HELLO 3")
	for range 2 {
		if reply := do(t, c.Conn, "HGETALL hot:h"); reply != "%1\r\n$1\r\nf\r\n$1\r\nv\r\n" {
			t.Errorf("HGETALL in RESP3: %q", reply)
		}
	}
	c.cache("GET hot:a", "nil")
	p.direct.Want("SET hot:a 1", "OK")
	for _, step := range [][]string{{"WATCH hot:a", "UNWATCH"}, {"CLIENT TRACKING on", "CLIENT TRACKING off"}} {
		c.Want(step[0], "OK")
		c.Want("GET hot:a", "1")
		c.Want(step[1], "OK")
	}
	c.Want("MULTI", "OK")
	c.Want("GET hot:a", "QUEUED")
	c.Want("EXEC", "[1]")
}

// The cache gives no user what the ACL file or the servers refuse.
func TestCacheRespectsPermissions(t *testing.T) {
	const rich, poor = "rich on >r ~* +@all", "poor on >p ~cold* +@all"
	file := write(t, filepath.Join(t.TempDir(), "users.acl"), "user "+rich+"\nuser "+poor+"\n")
	for name, line := range map[string]string{"file": "aclfile: " + file, "servers": "client_auth: servers"} {
		t.Run(name, func(t *testing.T) {
			p := startCaching(t, append([]string{line}, caching...)...)
			p.direct.Want("ACL SETUSER "+rich, "OK")
			p.direct.Want("ACL SETUSER "+poor, "OK")
			p.direct.Want("SET hot:a secret", "OK")
			c := p.client(t)
			c.Want("AUTH rich r", "OK")
			c.cache("GET hot:a", "secret")
			c.Want("AUTH poor p", "OK")
			c.Want("GET hot:a", "-NOPERM")
			if name == "servers" {
				c.Want("AUTH rich r", "OK")
				c.cache("GET hot:a", "secret")
				p.direct.Want("ACL SETUSER rich -get", "OK")
				c.Await("GET hot:a", "NOPERM")
			}
		})
	}
}

// After a failover the cache has the values of the new master, also if this one has missed a write.
func TestCacheAfterAFailover(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"rr"}})
	c, old, next := behindSentinels(t, r, append([]string{longTimeout}, caching...)...).client(t), r.Nodes[0][0], r.Nodes[0][1]
	c.Want("SET hot:a old", "OK")
	c.Want("WAIT 1 0", "1")
	c.cache("GET hot:a", "old")
	direct := clientOn(t, connect(t, next.Sock()))
	direct.Want("CONFIG SET replica-read-only no", "OK")
	direct.Want("SET hot:a new", "OK")
	if err := old.Kill(); err != nil {
		t.Fatal(err)
	}
	r.AwaitSwitch(0, old)
	c.Want("GET hot:a", "new")
	c.cache("GET hot:a", "new")
}

// The cache follows a key whose slot moves, and asks masters although replicas answer other reads.
func TestCacheInACluster(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "rkr", "k", "--cluster-node-timeout", "600000")
	c := behindCluster(t, nodes, append([]string{longTimeout, "read_from: replicas", "replica_lag_max: 60000"}, caching...)...).client(t)
	key, value := c.keyAt("hot:", nodes.Masters[0].Port), 0
	c.Want("SET "+key+" 0", "OK")
	other := behindCluster(t, nodes, longTimeout).client(t)
	change := func() {
		value++
		other.Want("INCR "+key, fmt.Sprint(value))
		c.AwaitIs("GET "+key, fmt.Sprint(value))
	}
	for range 2 {
		c.cache("GET "+key, fmt.Sprint(value))
		moveSlotOf(t, nodes, key, change)
		c.cache("GET "+key, fmt.Sprint(value))
		change()
	}
	if stats := nodes.Replicas[0].Ask("INFO", "commandstats"); strings.Contains(stats, "cmdstat_get:") {
		t.Errorf("a replica has got reads of a cached key:\n%s", stats)
	}
}
