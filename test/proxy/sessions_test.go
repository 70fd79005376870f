package proxy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/ring"
)

// Clients see one plain server behind the proxy, whatever kind of pool it has.
func TestSessions(t *testing.T) {
	t.Parallel()
	for kind, deploy := range map[string]func(t *testing.T) *deployment{
		"fixed": fixedServers,
		"sentinels": func(t *testing.T) *deployment {
			r := ring.Start(t, ring.Plan{Sentinels: "k", Masters: []string{"kr", "rk"}, MasterLines: []string{"down-after-milliseconds 600000"}})
			return behindSentinels(t, r, patient)
		},
		"cluster": func(t *testing.T) *deployment {
			return behindCluster(t, cluster.Start(t, "krk", "rkk", "--cluster-node-timeout", "600000"), patient)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			d := deploy(t)
			for name, use := range map[string]func(*testing.T, *deployment){
				"transactions": transactions, "watch": watchedKeys, "waiting": waitingAtOneServer, "waiting apart": waitingApart,
				"one element": eachElementLeavesOnce, "streams": streams, "messages": messages, "events": keyspaceEvents, "scripts": scriptsAndFunctions,
				"all keys": allKeys, "caching": clientSideCaching, "wait": waitForReplicas,
			} {
				t.Run(name, func(t *testing.T) {
					c := d.client(t)
					c.await("INFO clients", "connected_clients:1\r\n")
					c.want("FLUSHALL", "OK")
					use(t, d)
				})
			}
		})
	}
}

func transactions(t *testing.T, d *deployment) {
	c := d.client(t)
	one, other := c.apart("k")
	for _, line := range []string{"MULTI", "SET " + one + " 1", "PING", "INCR " + one, "CLIENT SETNAME x", "LPUSH " + one + " a", "BLPOP {" + one + "}l 0", "EXEC", "GET " + one} {
		c.send(line)
	}
	c.wantNext("OK")
	for range 6 {
		c.wantNext("QUEUED")
	}
	c.wantNext("[OK PONG 2 OK -WRONGTYPE Operation against a key holding the wrong kind of value nil]")
	c.wantNext("2")
	c.want("CLIENT GETNAME", "x")

	c.want("MULTI", "OK")
	c.want("INCR "+one, "QUEUED")
	c.want("INCR "+other, "-CROSSSLOT")
	c.want("EXEC", "-EXECABORT")
	c.want("MGET "+one+" "+other, "[2 nil]")
	c.want("RENAME "+one+" "+other, "-CROSSSLOT")
}

func watchedKeys(t *testing.T, d *deployment) {
	c, writer := d.client(t), d.client(t)
	one, other := c.apart("k")
	exec := func(want string) {
		t.Helper()
		c.want("MULTI", "OK")
		c.want("INCR "+one, "QUEUED")
		c.want("EXEC", want)
	}
	c.want("WATCH "+one, "OK")
	c.want("GET "+other, "nil")
	exec("[1]")
	c.want("WATCH {"+one+"}a", "OK")
	c.want("WATCH "+one, "OK")
	writer.want("INCR "+one, "2")
	exec("nil")
	c.want("WATCH "+one, "OK")
	c.want("UNWATCH", "OK")
	writer.want("WATCH {"+one+"}a", "OK") // may get the link that has watched the key
	c.want("INCR "+one, "3")
	writer.want("MULTI", "OK")
	writer.want("EXEC", "[]")
	exec("[4]")
	c.want("WATCH "+one+" "+other, "-CROSSSLOT")
	exec("nil")
	c.want("WATCH "+other, "OK")
	exec("-EXECABORT Transaction discarded because of: CROSSSLOT")
}

// awaitWaiting waits until so many clients wait in the proxy.
func (c client) awaitWaiting(count int) {
	c.t.Helper()
	c.await("INFO clients", fmt.Sprintf("blocked_clients:%d\r\n", count))
}

// awaitWaitingAtServers waits until so many clients wait at all masters together.
func (d *deployment) awaitWaitingAtServers(t *testing.T, count int) {
	t.Helper()
	var direct []client
	for _, s := range d.masters {
		direct = append(direct, client{connect(t, s.Sock()), t})
	}
	wait.For(t, "the clients that wait at the servers", func() bool {
		sum := 0
		for _, c := range direct {
			_, rest, _ := strings.Cut(c.ask("INFO clients"), "\nblocked_clients:")
			n, _ := strconv.Atoi(strings.Fields(rest)[0])
			sum += n
		}
		return sum == count
	})
}

func waitingAtOneServer(t *testing.T, d *deployment) {
	c, waiter, leaver := d.client(t), d.client(t), d.client(t)
	leaver.send("BLPOP l 0")
	d.awaitWaitingAtServers(t, 1)
	leaver.Close()
	d.awaitWaitingAtServers(t, 0)
	id := waiter.ask("CLIENT ID")
	waiter.send("BLMOVE l {l}2 LEFT LEFT 0")
	waiter.send("LRANGE {l}2 0 -1")
	c.awaitWaiting(1)
	c.want("RPUSH l a", "1")
	waiter.wantNext("a")
	waiter.wantNext("[a]")
	waiter.want("BLPOP l 0.01", "nil")
	waiter.send("BLPOP l 0")
	c.awaitWaiting(1)
	d.awaitWaitingAtServers(t, 1)
	c.want("CLIENT UNBLOCK "+id+" ERROR", "1")
	waiter.wantNext("-UNBLOCKED")
}

func waitingApart(t *testing.T, d *deployment) {
	c, waiter, leaver := d.client(t), d.client(t), d.client(t)
	one, other := c.apart("l")
	both := one + " " + other
	c.want("RPUSH "+other+" b", "1")
	c.want("RPUSH "+one+" a", "1")
	c.want("BLPOP "+both+" 0", "["+one+" a]")
	c.want("BLMPOP 0 2 "+both+" LEFT COUNT 5", "["+other+" [b]]")
	c.want("BRPOP "+both+" 0.01", "nil")
	c.want("BRPOP "+both+" -1", "-ERR timeout is negative")
	c.want("BLMOVE "+both+" LEFT LEFT 0", "-CROSSSLOT")

	leaver.send("BLPOP " + both + " 0")
	c.awaitWaiting(1)
	leaver.Close()
	c.awaitWaiting(0)
	id := waiter.ask("CLIENT ID")
	waiter.send("BZPOPMIN " + both + " 0")
	c.awaitWaiting(1)
	c.want("RPUSH "+one+" kept", "1")
	c.want("ZADD "+other+" 1.5 m", "1")
	waiter.wantNext("[" + other + " m 1.5]")
	c.want("LPOP "+one, "kept")
	waiter.send("BLPOP " + both + " 0")
	c.awaitWaiting(1)
	c.want("CLIENT UNBLOCK "+id, "1")
	waiter.wantNext("nil")
}

// Two lists on two servers get elements at the same time, again and again. Each reply takes exactly one of them.
func eachElementLeavesOnce(t *testing.T, d *deployment) {
	const waiters, each = 6, 50
	c := d.client(t)
	one, other := c.apart("l")
	var all sync.WaitGroup
	taken := make([][]string, waiters)
	for i := range waiters {
		w := connect(t, d.sock)
		all.Go(func() {
			for range each {
				v, err := w.Must("BLPOP", one, other, "0")
				if err != nil || len(v.Elems) != 2 {
					t.Errorf("BLPOP: %s, error %v", v.Text(), err)
					return
				}
				taken[i] = append(taken[i], string(v.Elems[1].Str))
			}
		})
	}
	const more = 4 // elements that must stay in the lists
	var pushed []string
	for i := 0; i < waiters*each+more; i += 2 {
		pushed = append(pushed, fmt.Sprint(i), fmt.Sprint(i+1))
		c.send(fmt.Sprint("RPUSH ", one, " ", i))
		c.send(fmt.Sprint("RPUSH ", other, " ", i+1))
		c.next()
		c.next()
	}
	all.Wait()
	left := strings.Fields(strings.NewReplacer("[", " ", "]", " ").Replace(c.ask("LRANGE "+one+" 0 -1") + c.ask("LRANGE "+other+" 0 -1")))
	found := append(slices.Concat(taken...), left...)
	slices.Sort(found)
	if slices.Sort(pushed); len(left) != more || !slices.Equal(found, pushed) {
		t.Errorf("%d elements are left; taken and left together:\n%v", len(left), found)
	}
}

func streams(t *testing.T, d *deployment) {
	c, reader := d.client(t), d.client(t)
	one, other := c.apart("s")
	both := one + " " + other
	c.want("XADD "+one+" 1-1 f a", "1-1")
	c.want("XADD "+other+" 1-2 f b", "1-2")
	c.want("XREAD STREAMS "+both+" 0 0", "[["+one+" [[1-1 [f a]]]] ["+other+" [[1-2 [f b]]]]]")
	reader.ask("HELLO 3")
	reader.send("XREAD BLOCK 0 STREAMS " + both + " $ $")
	c.awaitWaiting(1)
	c.want("XADD "+other+" 2-1 f c", "2-1")
	reader.wantNext("[" + other + " [[2-1 [f c]]]]")
	c.want("XGROUP CREATE "+one+" g 0", "OK")
	c.want("XREADGROUP GROUP g me STREAMS "+both+" > >", "-NOGROUP")
	c.want("XGROUP CREATE "+other+" g $", "OK")
	c.want("XREADGROUP GROUP g me BLOCK 0 STREAMS "+both+" > >", "[["+one+" [[1-1 [f a]]]]]")
}

func messages(t *testing.T, d *deployment) {
	c, old, newer := d.client(t), d.client(t), d.client(t)
	newer.ask("HELLO 3")
	one, other := c.apart("channel")
	old.want("SUBSCRIBE "+one, "[subscribe "+one+" 1]")
	old.want("GET k", "-ERR Can't execute 'get'")
	newer.want("SUBSCRIBE "+one, "[subscribe "+one+" 1]")
	newer.want("PSUBSCRIBE channel*", "[psubscribe channel* 2]")
	newer.want("SSUBSCRIBE "+other, "[ssubscribe "+other+" 1]")
	newer.want("GET k", "nil")
	c.want("PUBSUB NUMSUB "+one+" "+other, "["+one+" 2 "+other+" 0]")
	c.want("PUBSUB CHANNELS channel*", "["+one+"]")
	c.want("PUBLISH "+one+" a", "3")
	old.wantNext("[message " + one + " a]")
	newer.wantNext("[message " + one + " a]")
	newer.wantNext("[pmessage channel* " + one + " a]")
	c.ask("EVAL return(redis.call('PUBLISH',ARGV[1],'b')) 1 " + other + " " + one) // on another server than the channel's
	old.wantNext("[message " + one + " b]")
	newer.wantNext("[message " + one + " b]")
	newer.wantNext("[pmessage channel* " + one + " b]")
	c.want("SPUBLISH "+other+" c", "1")
	newer.wantNext("[smessage " + other + " c]")
	old.want("UNSUBSCRIBE", "[unsubscribe "+one+" 0]")
	newer.want("PUNSUBSCRIBE", "[punsubscribe channel* 1]")
	c.want("PUBLISH "+one+" d", "1")
	newer.wantNext("[message " + one + " d]")
	old.want("PING", "PONG") // no message has come twice
}

func keyspaceEvents(t *testing.T, d *deployment) {
	c, listener := d.client(t), d.client(t)
	for _, s := range d.masters {
		direct := client{connect(t, s.Sock()), t}
		direct.want("CONFIG SET notify-keyspace-events E$", "OK")
		defer direct.Do("CONFIG", "SET", "notify-keyspace-events", "")
	}
	listener.want("SUBSCRIBE __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	for i := range 20 {
		c.want(fmt.Sprint("SET k", i, " v"), "OK")
		c.ask("WAIT 0 0")
		listener.wantNext(fmt.Sprint("[message __keyevent@0__:set k", i, "]"))
	}
}

func scriptsAndFunctions(t *testing.T, d *deployment) {
	c := d.client(t)
	one, other := c.apart("k")
	const script = "return(KEYS[1])"
	sha := c.ask("EVAL return(redis.sha1hex(ARGV[1])) 0 " + script)
	run := "EVALSHA " + sha + " 1 "
	c.want("SCRIPT FLUSH", "OK")
	c.want(run+one, "-NOSCRIPT")
	c.want("EVAL "+script+" 1 "+one, one)
	c.want("SCRIPT EXISTS "+sha+" "+strings.Repeat("0", 40), "[1 0]")
	c.want(run+other, other) // the server of the other key has never seen the script
	c.want("SCRIPT FLUSH", "OK")
	c.want("SCRIPT LOAD "+script, sha)
	c.want(run+other, other)
	c.want("SCRIPT KILL", "-NOTBUSY")
	if v, err := c.Must("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('first', function(keys) return keys[1] end)"); err != nil {
		t.Fatal(v.Text(), err)
	}
	c.want("FCALL first 1 "+one, one)
	c.want("FCALL first 1 "+other, other)
	c.want("FUNCTION DELETE lib", "OK")
	c.want("FCALL first 1 "+other, "-ERR Function not found")
}

// scanAll returns the keys that SCAN finds, sorted and each once. between is called after each step.
func scanAll(t *testing.T, c *peer.Conn, between func()) (keys []string) {
	t.Helper()
	for cursor := "0"; ; between() {
		v, err := c.Must("SCAN", cursor, "COUNT", "20")
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range v.Elems[1].Elems {
			keys = append(keys, string(key.Str))
		}
		if cursor = string(v.Elems[0].Str); cursor == "0" {
			slices.Sort(keys)
			return slices.Compact(keys)
		}
	}
}

func allKeys(t *testing.T, d *deployment) {
	c := d.client(t)
	c.want("RANDOMKEY", "nil")
	var keys []string
	for i := range 500 {
		keys = append(keys, fmt.Sprint("k", i))
	}
	slices.Sort(keys)
	c.want("MSET "+strings.Join(keys, " v ")+" v", "OK")
	c.want("DBSIZE", "500")
	c.want("EXISTS none "+strings.Join(keys, " "), "500")
	if found := scanAll(t, c.Conn, func() {}); !slices.Equal(found, keys) {
		t.Errorf("SCAN finds %v", found)
	}
	if found := strings.Fields(c.ask("KEYS k1?")); len(found) != 10 {
		t.Errorf("KEYS finds %v", found)
	}
	if key := c.ask("RANDOMKEY"); !slices.Contains(keys, key) {
		t.Errorf("RANDOMKEY is %q", key)
	}
	info := c.ask("INFO")
	for _, want := range []string{"redis_mode:standalone", "role:master", "connected_slaves:0", "cluster_enabled:0", "db0:keys=500,", "# Proxy", "role=master,state=up"} {
		if !strings.Contains(info, want) {
			t.Errorf("INFO does not have %q:\n%s", want, info)
		}
	}
	c.want("FLUSHDB", "OK")
	c.want("DBSIZE", "0")
}

func clientSideCaching(t *testing.T, d *deployment) {
	c, reader, prefixes, old, ear := d.client(t), d.client(t), d.client(t), d.client(t), d.client(t)
	one, other := c.apart("k")
	reader.ask("HELLO 3")
	reader.want("CLIENT TRACKING on", "OK")
	prefixes.ask("HELLO 3")
	prefixes.want("CLIENT TRACKING on BCAST PREFIX user:", "OK")
	id := ear.ask("CLIENT ID")
	ear.ask("SUBSCRIBE __redis__:invalidate")
	old.want("CLIENT TRACKING on OPTIN REDIRECT "+id, "OK")
	reader.want("MGET "+one+" "+other, "[nil nil]")
	old.want("GET "+one, "nil")
	old.want("CLIENT CACHING yes", "OK")
	old.want("GET "+other, "nil")
	for _, key := range []string{one, other} {
		c.want("SET "+key+" 1", "OK")
		reader.wantNext("[invalidate [" + key + "]]")
	}
	ear.wantNext("[message __redis__:invalidate [" + other + "]]")
	c.want("SET "+one+" 2", "OK") // the reader has not read the key again
	c.want("SET user:7 x", "OK")
	prefixes.wantNext("[invalidate [user:7]]")
	direct := client{connect(t, d.masters[0].Sock()), t}
	for line := range strings.Lines(direct.ask("CLIENT LIST")) {
		if _, flags, _ := strings.Cut(line, " flags="); strings.Contains(strings.Fields(flags)[0], "B") {
			direct.ask("CLIENT KILL ID " + strings.TrimPrefix(strings.Fields(line)[0], "id="))
		}
	}
	reader.wantNext("[invalidate nil]") // changes may have gone unheard
}

func waitForReplicas(t *testing.T, d *deployment) {
	c := d.client(t)
	one, other := c.apart("k")
	c.want("MSET "+one+" 1 "+other+" 2", "OK")
	if !d.replicas {
		c.want("WAIT 1 10", "0")
		return
	}
	c.want("WAIT 1 0", "1")
	if got := c.ask("WAIT 2 10"); got != "0" && got != "1" {
		t.Errorf("WAIT for more replicas than there are: %s", got)
	}
	c.want("WAIT 1 x", "-ERR timeout is not an integer")
	c.want("DBSIZE", "2")
}

// Each client has its own database, with fixed servers and in a cluster whose nodes have several.
func TestDatabasePerClient(t *testing.T) {
	t.Parallel()
	for _, d := range []*deployment{fixedServers(t), behindCluster(t, cluster.Start(t, "kkk", "", "--cluster-databases", "16"), patient)} {
		c, other := d.client(t), d.client(t)
		for _, line := range []string{"MSET a 0 b 0 c 0", "SELECT 3", "MSET a 3 b 3", "SELECT 16", "MGET a b c"} {
			c.send(line)
		}
		for _, want := range []string{"OK", "OK", "OK", "-ERR DB index is out of range", "[3 3 nil]"} {
			c.wantNext(want)
		}
		other.want("MGET a b c", "[0 0 0]")
		c.want("DBSIZE", "2")
		c.want("MULTI", "OK")
		c.want("SELECT 0", "QUEUED")
		c.want("GET a", "QUEUED")
		c.want("EXEC", "[OK 0]")
		c.want("GET b", "0")
		other.want("SELECT 3", "OK")
		other.want("GET a", "3")
	}
}
