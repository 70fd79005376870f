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
	"kvorum/test/sentineltest"
)

// Clients see one plain server behind the proxy, whatever kind of pool it has.
func TestSessions(t *testing.T) {
	t.Parallel()
	for kind, deploy := range map[string]func(t *testing.T) *deployment{
		"fixed": fixedServers,
		"sentinels": func(t *testing.T) *deployment {
			r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"kr", "rk"}, MasterLines: []string{"down-after-milliseconds 600000"}})
			return behindSentinels(t, r, longTimeout)
		},
		"cluster with shared connections": func(t *testing.T) *deployment {
			return behindCluster(t, cluster.Start(t, "krk", "rkk", "--cluster-node-timeout", "600000"), longTimeout, "shared_connections: 1")
		},
		"cluster": func(t *testing.T) *deployment {
			return behindCluster(t, cluster.Start(t, "krk", "rkk", "--cluster-node-timeout", "600000"), longTimeout)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			d := deploy(t)
			for name, use := range map[string]func(*testing.T, *deployment){
				"transactions": transactions, "watch": watchedKeys, "waiting": waitingAtOneServer, "waiting apart": blockingCrossPlace,
				"one element": eachElementLeavesOnce, "streams": streams, "messages": messages, "events": keyspaceEvents, "scripts": scriptsAndFunctions,
				"all keys": allKeys, "caching": clientSideCaching, "wait": waitForReplicas,
			} {
				t.Run(name, func(t *testing.T) {
					c := d.client(t)
					c.Await("INFO clients", "connected_clients:1\r\n")
					c.Want("FLUSHALL", "OK")
					use(t, d)
				})
			}
		})
	}
}

func transactions(t *testing.T, d *deployment) {
	c := d.client(t)
	one, other := c.crossPlaceKeys("k")
	for _, line := range []string{"MULTI", "SET " + one + " 1", "PING", "INCR " + one, "CLIENT SETNAME x", "LPUSH " + one + " a", "BLPOP {" + one + "}l 0", "EXEC", "GET " + one} {
		c.Say(line)
	}
	c.WantNext("OK")
	for range 6 {
		c.WantNext("QUEUED")
	}
	c.WantNext("[OK PONG 2 OK -WRONGTYPE Operation against a key holding the wrong kind of value nil]")
	c.WantNext("2")
	c.Want("CLIENT GETNAME", "x")

	c.Want("MULTI", "OK")
	c.Want("INCR "+one, "QUEUED")
	c.Want("INCR "+other, "-CROSSSLOT")
	c.Want("EXEC", "-EXECABORT")
	c.Want("MGET "+one+" "+other, "[2 nil]")
	c.Want("RENAME "+one+" "+other, "-CROSSSLOT")

	// Only in a cluster does a shard channel belong to one server.
	c.Want("MULTI", "OK")
	c.Want("PUBLISH "+one+" x", "QUEUED")
	c.Want("SPUBLISH "+other+" x", "QUEUED")
	if d.cluster {
		c.Want("EXEC", "[0 0]")
		c.Want("MULTI", "OK")
		c.Want("INCR "+one, "QUEUED")
		c.Want("SPUBLISH "+other+" x", "-CROSSSLOT")
		c.Want("EXEC", "-EXECABORT")
	} else {
		c.Want("INCR "+one, "QUEUED")
		c.Want("EXEC", "[0 0 3]")
	}
}

func watchedKeys(t *testing.T, d *deployment) {
	c, writer := d.client(t), d.client(t)
	one, other := c.crossPlaceKeys("k")
	exec := func(want string) {
		t.Helper()
		c.Want("MULTI", "OK")
		c.Want("INCR "+one, "QUEUED")
		c.Want("EXEC", want)
	}
	c.Want("WATCH "+one, "OK")
	c.Want("GET "+other, "nil")
	exec("[1]")
	c.Want("WATCH {"+one+"}a", "OK")
	c.Want("WATCH "+one, "OK")
	writer.Want("INCR "+one, "2")
	exec("nil")
	c.Want("WATCH "+one, "OK")
	c.Want("UNWATCH", "OK")
	writer.Want("WATCH {"+one+"}a", "OK") // may get the link that has watched the key
	c.Want("INCR "+one, "3")
	writer.Want("MULTI", "OK")
	writer.Want("EXEC", "[]")
	exec("[4]")
	c.Want("WATCH "+one+" "+other, "-CROSSSLOT")
	exec("nil")
	c.Want("WATCH "+other, "OK")
	exec("-EXECABORT Transaction discarded because of: CROSSSLOT")
}

// awaitWaiting waits until so many clients wait in the proxy.
func (c client) awaitWaiting(count int) {
	c.T.Helper()
	c.Await("INFO clients", fmt.Sprintf("blocked_clients:%d\r\n", count))
}

// awaitWaitingAtServers waits until so many clients wait at all masters together.
func (d *deployment) awaitWaitingAtServers(t *testing.T, count int) {
	t.Helper()
	var direct []client
	for _, s := range d.masters {
		direct = append(direct, clientOn(t, connect(t, s.Sock())))
	}
	wait.For(t, "the clients that wait at the servers", func() bool {
		sum := 0
		for _, c := range direct {
			_, rest, _ := strings.Cut(c.Ask("INFO clients"), "\nblocked_clients:")
			n, _ := strconv.Atoi(strings.Fields(rest)[0])
			sum += n
		}
		return sum == count
	})
}

func waitingAtOneServer(t *testing.T, d *deployment) {
	c, waiter, leaver := d.client(t), d.client(t), d.client(t)
	leaver.Say("BLPOP l 0")
	d.awaitWaitingAtServers(t, 1)
	leaver.Close()
	d.awaitWaitingAtServers(t, 0)
	id := waiter.Ask("CLIENT ID")
	waiter.Say("BLMOVE l {l}2 LEFT LEFT 0")
	waiter.Say("LRANGE {l}2 0 -1")
	c.awaitWaiting(1)
	c.Want("RPUSH l a", "1")
	waiter.WantNext("a")
	waiter.WantNext("[a]")
	waiter.Want("BLPOP l 0.01", "nil")
	waiter.Say("BLPOP l 0")
	c.awaitWaiting(1)
	d.awaitWaitingAtServers(t, 1)
	c.Want("CLIENT UNBLOCK "+id+" ERROR", "1")
	waiter.WantNext("-UNBLOCKED")
}

func blockingCrossPlace(t *testing.T, d *deployment) {
	c, waiter, leaver := d.client(t), d.client(t), d.client(t)
	one, other := c.crossPlaceKeys("l")
	both := one + " " + other
	c.Want("RPUSH "+other+" b", "1")
	c.Want("RPUSH "+one+" a", "1")
	c.Want("BLPOP "+both+" 0", "["+one+" a]")
	c.Want("BLMPOP 0 2 "+both+" LEFT COUNT 5", "["+other+" [b]]")
	c.Want("BRPOP "+both+" 0.01", "nil")
	c.Want("BRPOP "+both+" -1", "-ERR timeout is negative")
	c.Want("BLMOVE "+both+" LEFT LEFT 0", "-CROSSSLOT")

	leaver.Say("BLPOP " + both + " 0")
	c.awaitWaiting(1)
	leaver.Close()
	c.awaitWaiting(0)
	id := waiter.Ask("CLIENT ID")
	waiter.Say("BZPOPMIN " + both + " 0")
	c.awaitWaiting(1)
	c.Want("RPUSH "+one+" kept", "1")
	c.Want("ZADD "+other+" 1.5 m", "1")
	waiter.WantNext("[" + other + " m 1.5]")
	c.Want("LPOP "+one, "kept")
	waiter.Say("BLPOP " + both + " 0")
	c.awaitWaiting(1)
	c.Want("CLIENT UNBLOCK "+id, "1")
	waiter.WantNext("nil")
}

// Two lists on two servers get elements at the same time, again and again. Each reply takes exactly one of them.
func eachElementLeavesOnce(t *testing.T, d *deployment) {
	const waiters, each = 6, 50
	c := d.client(t)
	one, other := c.crossPlaceKeys("l")
	var all sync.WaitGroup
	taken := make([][]string, waiters)
	for i := range waiters {
		w := connect(t, d.sock)
		all.Go(func() {
			for range each {
				v, err := w.DoChecked("BLPOP", one, other, "0")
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
		c.Say(fmt.Sprint("RPUSH ", one, " ", i))
		c.Say(fmt.Sprint("RPUSH ", other, " ", i+1))
		c.Next()
		c.Next()
	}
	all.Wait()
	left := strings.Fields(strings.NewReplacer("[", " ", "]", " ").Replace(c.Ask("LRANGE "+one+" 0 -1") + c.Ask("LRANGE "+other+" 0 -1")))
	found := append(slices.Concat(taken...), left...)
	slices.Sort(found)
	slices.Sort(pushed)
	if len(left) != more || !slices.Equal(found, pushed) {
		t.Errorf("%d elements are left; taken and left together:\n%v", len(left), found)
	}
}

func streams(t *testing.T, d *deployment) {
	c, reader := d.client(t), d.client(t)
	one, other := c.crossPlaceKeys("s")
	both := one + " " + other
	c.Want("XADD "+one+" 1-1 f a", "1-1")
	c.Want("XADD "+other+" 1-2 f b", "1-2")
	c.Want("XREAD STREAMS "+both+" 0 0", "[["+one+" [[1-1 [f a]]]] ["+other+" [[1-2 [f b]]]]]")
	reader.Ask("HELLO 3")
	reader.Say("XREAD BLOCK 0 STREAMS " + both + " $ $")
	c.awaitWaiting(1)
	c.Want("XADD "+other+" 2-1 f c", "2-1")
	reader.WantNext("[" + other + " [[2-1 [f c]]]]")
	c.Want("XGROUP CREATE "+one+" g 0", "OK")
	c.Want("XREADGROUP GROUP g me STREAMS "+both+" > >", "-NOGROUP")
	c.Want("XGROUP CREATE "+other+" g $", "OK")
	c.Want("XREADGROUP GROUP g me BLOCK 0 STREAMS "+both+" > >", "[["+one+" [[1-1 [f a]]]]]")
}

func messages(t *testing.T, d *deployment) {
	c, old, newer := d.client(t), d.client(t), d.client(t)
	newer.Ask("HELLO 3")
	one, other := c.crossPlaceKeys("channel")
	old.Want("SUBSCRIBE "+one, "[subscribe "+one+" 1]")
	old.Want("GET k", "-ERR Can't execute 'get'")
	newer.Want("SUBSCRIBE "+one, "[subscribe "+one+" 1]")
	newer.Want("PSUBSCRIBE channel*", "[psubscribe channel* 2]")
	newer.Want("SSUBSCRIBE "+other, "[ssubscribe "+other+" 1]")
	newer.Want("GET k", "nil")
	c.Want("PUBSUB NUMSUB "+one+" "+other, "["+one+" 2 "+other+" 0]")
	c.Want("PUBSUB CHANNELS channel*", "["+one+"]")
	c.Want("PUBLISH "+one+" a", "3")
	old.WantNext("[message " + one + " a]")
	newer.WantNext("[message " + one + " a]")
	newer.WantNext("[pmessage channel* " + one + " a]")
	c.Ask("EVAL return(redis.call('PUBLISH',ARGV[1],'b')) 1 " + other + " " + one) // on another server than the channel's
	old.WantNext("[message " + one + " b]")
	newer.WantNext("[message " + one + " b]")
	newer.WantNext("[pmessage channel* " + one + " b]")
	c.Want("SPUBLISH "+other+" c", "1")
	newer.WantNext("[smessage " + other + " c]")
	old.Want("UNSUBSCRIBE", "[unsubscribe "+one+" 0]")
	newer.Want("PUNSUBSCRIBE", "[punsubscribe channel* 1]")
	c.Want("PUBLISH "+one+" d", "1")
	newer.WantNext("[message " + one + " d]")
	old.Want("PING", "PONG") // no message has come twice
}

func keyspaceEvents(t *testing.T, d *deployment) {
	c, listener := d.client(t), d.client(t)
	for _, s := range d.masters {
		direct := clientOn(t, connect(t, s.Sock()))
		direct.Want("CONFIG SET notify-keyspace-events E$", "OK")
		defer direct.Do("CONFIG", "SET", "notify-keyspace-events", "")
	}
	listener.Want("SUBSCRIBE __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	for i := range 20 {
		c.Want(fmt.Sprint("SET k", i, " v"), "OK")
		c.Ask("WAIT 0 0")
		listener.WantNext(fmt.Sprint("[message __keyevent@0__:set k", i, "]"))
	}
}

func scriptsAndFunctions(t *testing.T, d *deployment) {
	c := d.client(t)
	one, other := c.crossPlaceKeys("k")
	const script = "return(KEYS[1])"
	sha := c.Ask("EVAL return(redis.sha1hex(ARGV[1])) 0 " + script)
	run := "EVALSHA " + sha + " 1 "
	c.Want("SCRIPT FLUSH", "OK")
	c.Want(run+one, "-NOSCRIPT")
	c.Want("EVAL "+script+" 1 "+one, one)
	c.Want("SCRIPT EXISTS "+sha+" "+strings.Repeat("0", 40), "[1 0]")
	c.Want(run+other, other) // the server of the other key has never seen the script
	c.Want("SCRIPT FLUSH", "OK")
	c.Want("SCRIPT LOAD "+script, sha)
	c.Want(run+other, other)
	c.Want("SCRIPT KILL", "-NOTBUSY")
	if v, err := c.DoChecked("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('first', function(keys) return keys[1] end)"); err != nil {
		t.Fatal(v.Text(), err)
	}
	c.Want("FCALL first 1 "+one, one)
	c.Want("FCALL first 1 "+other, other)
	c.Want("FUNCTION DELETE lib", "OK")
	c.Want("FCALL first 1 "+other, "-ERR Function not found")
}

// scanAll returns the keys that SCAN finds, sorted and each once. between is called after each step.
func scanAll(t *testing.T, c *peer.Conn, between func()) (keys []string) {
	t.Helper()
	for cursor := "0"; ; between() {
		v, err := c.DoChecked("SCAN", cursor, "COUNT", "20")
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
	c.Want("RANDOMKEY", "nil")
	var keys []string
	for i := range 500 {
		keys = append(keys, fmt.Sprint("k", i))
	}
	slices.Sort(keys)
	c.Want("MSET "+strings.Join(keys, " v ")+" v", "OK")
	c.Want("DBSIZE", "500")
	c.Want("EXISTS none "+strings.Join(keys, " "), "500")
	if found := scanAll(t, c.Conn, func() {}); !slices.Equal(found, keys) {
		t.Errorf("SCAN finds %v", found)
	}
	if found := strings.Fields(c.Ask("KEYS k1?")); len(found) != 10 {
		t.Errorf("KEYS finds %v", found)
	}
	if key := c.Ask("RANDOMKEY"); !slices.Contains(keys, key) {
		t.Errorf("RANDOMKEY is %q", key)
	}
	info := c.Ask("INFO")
	for _, want := range []string{"redis_mode:standalone", "role:master", "connected_slaves:0", "cluster_enabled:0", "db0:keys=500,", "# Proxy", "role=master,state=up"} {
		if !strings.Contains(info, want) {
			t.Errorf("INFO does not have %q:\n%s", want, info)
		}
	}
	c.Want("FLUSHDB", "OK")
	c.Want("DBSIZE", "0")
}

func clientSideCaching(t *testing.T, d *deployment) {
	c, reader, prefixes, old, subscriber := d.client(t), d.client(t), d.client(t), d.client(t), d.client(t)
	one, other := c.crossPlaceKeys("k")
	reader.Ask("HELLO 3")
	reader.Want("CLIENT TRACKING on", "OK")
	prefixes.Ask("HELLO 3")
	prefixes.Want("CLIENT TRACKING on BCAST PREFIX user:", "OK")
	id := subscriber.Ask("CLIENT ID")
	subscriber.Ask("SUBSCRIBE __redis__:invalidate")
	old.Want("CLIENT TRACKING on OPTIN REDIRECT "+id, "OK")
	reader.Want("MGET "+one+" "+other, "[nil nil]")
	old.Want("GET "+one, "nil")
	old.Want("CLIENT CACHING yes", "OK")
	old.Want("GET "+other, "nil")
	for _, key := range []string{one, other} {
		c.Want("SET "+key+" 1", "OK")
		reader.WantNext("[invalidate [" + key + "]]")
	}
	subscriber.WantNext("[message __redis__:invalidate [" + other + "]]")
	c.Want("SET "+one+" 2", "OK") // the reader has not read the key again
	c.Want("SET user:7 x", "OK")
	prefixes.WantNext("[invalidate [user:7]]")
	direct := clientOn(t, connect(t, d.masters[0].Sock()))
	for line := range strings.Lines(direct.Ask("CLIENT LIST")) {
		if _, flags, _ := strings.Cut(line, " flags="); strings.Contains(strings.Fields(flags)[0], "B") {
			direct.Ask("CLIENT KILL ID " + strings.TrimPrefix(strings.Fields(line)[0], "id="))
		}
	}
	reader.WantNext("[invalidate nil]") // changes may have gone unheard
}

func waitForReplicas(t *testing.T, d *deployment) {
	c := d.client(t)
	one, other := c.crossPlaceKeys("k")
	c.Want("MSET "+one+" 1 "+other+" 2", "OK")
	if !d.replicas {
		c.Want("WAIT 1 10", "0")
		return
	}
	c.Want("WAIT 1 0", "1")
	if got := c.Ask("WAIT 2 10"); got != "0" && got != "1" {
		t.Errorf("WAIT for more replicas than there are: %s", got)
	}
	c.Want("WAIT 1 x", "-ERR timeout is not an integer")
	c.Want("DBSIZE", "2")
}

// Each client has its own database, with fixed servers and in a cluster whose nodes have several.
func TestDatabasePerClient(t *testing.T) {
	t.Parallel()
	for _, d := range []*deployment{fixedServers(t), behindCluster(t, cluster.Start(t, "kkk", "", "--cluster-databases", "16"), longTimeout)} {
		c, other := d.client(t), d.client(t)
		for _, line := range []string{"MSET a 0 b 0 c 0", "SELECT 3", "MSET a 3 b 3", "SELECT 16", "MGET a b c"} {
			c.Say(line)
		}
		for _, want := range []string{"OK", "OK", "OK", "-ERR DB index is out of range", "[3 3 nil]"} {
			c.WantNext(want)
		}
		other.Want("MGET a b c", "[0 0 0]")
		c.Want("DBSIZE", "2")
		c.Want("MULTI", "OK")
		c.Want("SELECT 0", "QUEUED")
		c.Want("GET a", "QUEUED")
		c.Want("EXEC", "[OK 0]")
		c.Want("GET b", "0")
		other.Want("SELECT 3", "OK")
		other.Want("GET a", "3")
	}
}
