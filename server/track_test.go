package server_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// A model of client-side caching. There are pairs of keys whose versions only grow. A writer
// publishes a version when the server has acknowledged the write. Clients cache what they read
// until they get an invalidation. Two things must hold:
//
//   - If a version was acknowledged before a client sends PING, the client has got the invalidation
//     when the reply arrives.
//   - A reply is never newer than the invalidations before it. The first key of a pair is written
//     before the second one: if a client reads the second key, a cached first key is as new.

// cachePairs is the number of pairs of keys.
const cachePairs = 24

// pairs are the keys of a test run and their versions.
type pairs struct {
	mu      [cachePairs]sync.Mutex // held by the goroutine that writes the pair
	version [cachePairs]int64      // guarded by mu
	acked   [cachePairs]atomic.Int64
	// ackedOwn is like acked, but leaves out changes that no command made (expiry): clients that
	// track prefixes are told of these at the end of a loop's round.
	ackedOwn [cachePairs]atomic.Int64
}

func firstKey(i int) string  { return "first:" + strconv.Itoa(i) }
func secondKey(i int) string { return "second:" + strconv.Itoa(i) }

// change changes a pair in one of several ways.
func (p *pairs) change(c *servertest.Conn, r *rand.Rand, i int) {
	p.mu[i].Lock()
	defer p.mu[i].Unlock()
	p.version[i]++
	v := strconv.FormatInt(p.version[i], 10)
	first, second := firstKey(i), secondKey(i)
	do := func(commands ...[]string) {
		var wire []byte
		for _, words := range commands {
			wire = resp.AppendCommandStrings(wire, words...)
		}
		c.Write(wire)
		for range commands {
			c.Read()
		}
	}
	switch r.IntN(8) {
	case 0:
		do([]string{"MULTI"}, []string{"SET", first, v}, []string{"SET", second, v}, []string{"EXEC"})
	case 1:
		if c.Do("DEL", second, first) == ":0" { // the keys have expired, and the invalidation may still be on its way
			p.acked[i].Store(p.version[i])
			return
		}
	case 2:
		do([]string{"SET", first, v, "PX", "1"}, []string{"SET", second, v, "PX", "1"})
		for _, key := range []string{first, second} {
			for c.Do("EXISTS", key) != ":0" {
				time.Sleep(time.Millisecond)
			}
		}
		p.ackedOwn[i].Store(p.version[i])
		p.version[i]++
		p.acked[i].Store(p.version[i])
		return
	default:
		do([]string{"SET", first, v}, []string{"SET", second, v})
	}
	p.ack(i)
}

// ack publishes that the version of a pair was acknowledged.
func (p *pairs) ack(i int) {
	p.acked[i].Store(p.version[i])
	p.ackedOwn[i].Store(p.version[i])
}

// flush removes all keys from the server.
func (p *pairs) flush(c *servertest.Conn) {
	for i := range p.mu {
		p.mu[i].Lock()
	}
	c.Do("FLUSHALL")
	for i := range p.mu {
		p.version[i]++
		p.ack(i)
		p.mu[i].Unlock()
	}
}

// cacher is a client that caches.
type cacher struct {
	*servertest.Conn
	t             *testing.T
	messages      *servertest.Conn // connection that gets the invalidations; it may be the one for requests
	mode          int
	cache         map[string]int64
	invalidations int
}

// hear applies an invalidation to the cache.
func (c *cacher) hear(v resp.Value) {
	c.invalidations++
	keys := v.Elems[len(v.Elems)-1]
	if keys.Null {
		clear(c.cache)
	}
	for _, key := range keys.Elems {
		delete(c.cache, string(key.Str))
	}
}

// reply returns the next reply on a connection, after it has applied the invalidations before it.
func (c *cacher) reply(from *servertest.Conn) resp.Value {
	for {
		v := from.Read()
		if v.Type != '>' && !(v.Type == '*' && len(v.Elems) == 3 && string(v.Elems[0].Str) == "message") {
			return v
		}
		c.hear(v)
	}
}

// read reads a key into the cache and returns its version, 0 if the key does not exist.
func (c *cacher) read(key string) int64 {
	c.Send("GET", key)
	v := c.reply(c.Conn)
	n, _ := strconv.ParseInt(string(v.Str), 10, 64)
	delete(c.cache, key)
	if n > 0 {
		c.cache[key] = n
	}
	return n
}

// check sends PING and then compares the cache with the versions that had been acknowledged
// before.
func (c *cacher) check(p *pairs) {
	var acked [cachePairs]int64
	for i := range acked {
		acked[i] = p.acked[i].Load()
		if slices.Contains(cacherModes[c.mode].words, "BCAST") {
			acked[i] = p.ackedOwn[i].Load()
		}
	}
	c.messages.Send("PING")
	c.reply(c.messages)
	for i, want := range acked {
		for _, key := range []string{firstKey(i), secondKey(i)} {
			if have, ok := c.cache[key]; ok && have < want {
				c.t.Errorf("%s, %s: version %d is cached, %d was acknowledged", cacherModes[c.mode].name, key, have, want)
				delete(c.cache, key)
			}
		}
	}
}

// cacherModes are the ways to track keys; they differ in the connection that gets the
// invalidations.
var cacherModes = []struct {
	name     string
	redirect uint8 // protocol of the client that gets the invalidations by REDIRECT; 0 for none
	causal   bool  // no reply is newer than the invalidations before it
	words    []string
}{
	{"default", 0, true, nil},
	{"optout", 0, true, []string{"OPTOUT"}},
	{"noloop", 0, true, []string{"NOLOOP"}},
	{"bcast", 0, false, []string{"BCAST"}},
	{"prefixes", 0, false, []string{"BCAST", "PREFIX", "first:", "PREFIX", "second:", "NOLOOP"}},
	{"redirect2", 2, false, nil},
	{"redirect3", 3, false, []string{"OPTOUT"}},
	{"redirect bcast", 2, false, []string{"BCAST"}},
}

func newCacher(t *testing.T, in *servertest.Instance, mode int) *cacher {
	m := cacherModes[mode]
	c := &cacher{Conn: in.Dial(), t: t, mode: mode, cache: make(map[string]int64)}
	c.messages = c.Conn
	words := append([]string{"CLIENT", "TRACKING", "ON"}, m.words...)
	if m.redirect != 0 {
		c.messages = in.Dial()
		words = append(words, "REDIRECT", strings.TrimPrefix(c.messages.Do("CLIENT", "ID"), ":"))
	}
	switch m.redirect {
	case 0:
		c.Do("HELLO", "3")
	case 2:
		c.messages.Do("SUBSCRIBE", "__redis__:invalidate")
	case 3:
		c.messages.Do("HELLO", "3")
	}
	c.Want("+OK", words...)
	return c
}

// run reads and checks keys until stop is closed.
func (c *cacher) run(p *pairs, r *rand.Rand, causal bool, stop <-chan struct{}) {
	for n := 0; ; n++ {
		select {
		case <-stop:
			return
		default:
		}
		i := r.IntN(cachePairs)
		c.read(firstKey(i))
		if n%3 == 0 {
			c.check(p)
		}
		j := r.IntN(cachePairs)
		second := c.read(secondKey(j))
		if first, ok := c.cache[firstKey(j)]; ok && causal && first < second {
			c.t.Errorf("%s is cached as %d when %s is read as %d", firstKey(j), first, secondKey(j), second)
		}
	}
}

// Clients in all modes cache while others write. Keys expire, FLUSHALL is called, and the
// tracking table is too small.
func TestCachesAreNeverStale(t *testing.T) {
	t.Parallel()
	const writers, length = 4, 1500 * time.Millisecond
	seed := seed.Of(t)
	in := servertest.Start(t, "io-threads 4", "tracking-table-max-keys 30")
	p := new(pairs)
	stop := make(chan struct{})
	var all sync.WaitGroup
	var cachers []*cacher
	for n := range 2 * len(cacherModes) {
		mode := n % len(cacherModes)
		c := newCacher(t, in, mode)
		cachers = append(cachers, c)
		all.Go(func() { c.run(p, rand.New(rand.NewPCG(seed, uint64(n))), cacherModes[mode].causal, stop) })
	}
	for n := range writers {
		c := in.Dial()
		all.Go(func() {
			r := rand.New(rand.NewPCG(seed, 1000+uint64(n)))
			for {
				select {
				case <-stop:
					return
				default:
				}
				if r.IntN(200) == 0 {
					p.flush(c)
				}
				p.change(c, r, r.IntN(cachePairs))
			}
		})
	}
	time.Sleep(length) // the duration of the test; nothing waits for it
	close(stop)
	all.Wait()
	for n, c := range cachers {
		c.check(p)
		if c.invalidations == 0 {
			t.Errorf("%s was told nothing", cacherModes[n%len(cacherModes)].name)
		}
	}
}

// With NOLOOP a client gets no invalidations for its own changes. Without it they come after the
// reply, also for a long command that runs off its loop.
func TestOwnChangesOfLongCommands(t *testing.T) {
	s := servertest.Start(t)
	other := s.Dial()
	for _, from := range []string{"0", "1"} {
		other.Want("+OK", "DEBUG", "LONG-FROM", from)
		for _, loop := range []bool{false, true} {
			other.Do("SADD", "a", "1", "x")
			c := s.Dial()
			c.Do("HELLO", "3")
			if loop {
				c.Do("CLIENT", "TRACKING", "ON")
			} else {
				c.Do("CLIENT", "TRACKING", "ON", "NOLOOP")
			}
			c.Want(":2", "SCARD", "a")
			c.Want(":0", "SCARD", "b")
			c.Write(resp.AppendCommandStrings(resp.AppendCommandStrings(nil, "SUNIONSTORE", "b", "a"), "PING"))
			want := []string{":2", "+PONG"}
			if loop {
				want = []string{":2", ">2\n  \"invalidate\"\n  *1\n    \"b\"", "+PONG"}
			}
			for _, text := range want {
				if v := c.Read(); v.Text() != text {
					t.Errorf("LONG-FROM %s, loop %v: %q, want %q", from, loop, v.Text(), text)
				}
			}
			other.Do("DEL", "a", "b")
		}
	}
}

// Whatever replaces all data tells clients that cache so with one message, and not of each key that it loads.
func TestLoadingTellsClientsThatCacheOnce(t *testing.T) {
	t.Parallel()
	port := fmt.Sprint(freePort(t))
	in := servertest.Start(t, "enable-debug-command yes", "appendonly yes", "bind 127.0.0.1", "port "+port, "repl-diskless-sync-delay 0")
	replica := servertest.Start(t)
	c, onReplica := in.Dial(), replica.Dial()
	c.Want("+OK", "DEBUG", "POPULATE", "20000")
	c.Do("BGREWRITEAOF")
	awaitRewrite(t, c)
	for _, line := range []string{"DEBUG RELOAD", "DEBUG RELOAD", "DEBUG LOADAOF", "FLUSHALL", "REPLICAOF 127.0.0.1 " + port} {
		from, on := in, c
		if strings.HasPrefix(line, "REPLICAOF") {
			c.Want("+OK", "DEBUG", "POPULATE", "20000")
			from, on = replica, onReplica
		}
		listener := from.Dial()
		listener.Do("HELLO", "3")
		listener.Want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
		on.Want("+OK", strings.Fields(line)...)
		v := listener.Read()
		if have := string(v.AppendWire(nil)); have != ">2\r\n$10\r\ninvalidate\r\n_\r\n" {
			t.Errorf("%s: the first message is %.200q", line, have)
		}
		listener.Want("+PONG", "PING")
		listener.Close()
	}
}

// The master's stream is not executed by an event loop.
func TestReplicaBroadcastsTheChangesOfItsMaster(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port()).Dial()
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	c.Do("HELLO", "3")
	c.Want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
	fmt.Fprint(m.conn, command("SET", "k", "v"))
	if v := c.Read(); len(v.Elems) != 2 || len(v.Elems[1].Elems) != 1 || string(v.Elems[1].Elems[0].Str) != "k" {
		t.Errorf("the message is %v", v)
	}
}
