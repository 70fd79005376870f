package conformance

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/resp"
	"kvorum/test/peer"
)

// A storm is many clients that send everything at once: pipelines, transactions, scripts, waiting commands,
// commands about the whole server, and connections that break. No reply is known in advance. What must hold:
//
//   - every request gets a reply, so nobody waits for somebody who waits;
//   - a real replica ends with the data of the server;
//   - so do both servers, each started on the files of the killed server.

const stormClients = 12

type storm struct {
	master, replica *peer.Server
	g               *generator
	full            bool // the server has a small maxmemory, which the clients reach
	over            atomic.Bool
	sent            atomic.Int64
	latest          [stormClients]atomic.Pointer[string] // what each client has sent last
}

// stormSettings returns the arguments of the server for a seed.
func stormSettings(w *words) []string {
	args := []string{"--io-threads", w.from([]string{"1", "3"}), "--busy-reply-threshold", "20", "--repl-diskless-sync-delay", "0", "--save", w.from([]string{"", "3600 1"})}
	if w.chance(2) {
		args = append(args, "--maxmemory", w.from([]string{"30mb", "60mb"}), "--maxmemory-policy", w.from([]string{"allkeys-lru", "allkeys-random", "allkeys-lfu"}))
	}
	return append(args, "--appendonly", "yes", "--appendfsync", w.from([]string{"always", "everysec", "no"}))
}

// fill makes writes of values that are new or overwrite old ones, so that keys have to be evicted.
func (w *words) fill() (requests [][]string) {
	for range 40 {
		requests = append(requests, []string{"SET", "fill:" + strconv.Itoa(w.IntN(20000)), strings.Repeat("f", w.IntN(8000))})
	}
	return requests
}

func TestStorm(t *testing.T) {
	seed := firstSeed(t)
	for end := time.Now().Add(share(t, 0.19)); ; seed++ {
		length := min(time.Until(end), 20*time.Second)
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runStorm(t, seed, max(length, time.Second)) })
		if t.Failed() || time.Now().After(end) {
			return
		}
	}
}

func runStorm(t *testing.T, seed uint64, length time.Duration) {
	w := newWords(seed)
	port := strconv.Itoa(peer.ReservePort(t))
	master := peer.StartKvorum(t, append(stormSettings(w), "--port", port)...)
	s := &storm{master: master, full: slices.Contains(master.Args, "--maxmemory"), replica: peer.StartOracle(t, "--replicaof", "127.0.0.1 "+port, "--repl-diskless-load", "swapdb")}
	var err error
	if s.g, err = newGenerator(s.replica); err != nil {
		t.Fatal(err)
	}
	if _, err := dialSide(t, master).admin.DoChecked("DEBUG", "LONG-FROM", w.from([]string{"0", "1"})); err != nil {
		t.Fatal(err)
	}
	failures := make(chan error, stormClients)
	var clients sync.WaitGroup
	for i := range stormClients {
		clients.Go(func() {
			if err := s.client(i, seed); err != nil {
				failures <- fmt.Errorf("client %d, after %.600s: %w", i, *s.latest[i].Load(), err)
			}
		})
	}
	var failure error
	select {
	case failure = <-failures:
	case <-time.After(length): // the length of a storm
	}
	s.over.Store(true)
	ended := make(chan struct{})
	go func() { clients.Wait(); close(ended) }()
	select {
	case <-ended:
	case err := <-failures:
		failure = cmp.Or(failure, err)
	}
	if failure != nil {
		t.Errorf("seed %d: %s: %v\nthe clients have sent last:\n%s\n%s", seed, master, failure, s.last(), master.Log())
		if master.Alive() {
			list, err := dialSide(t, master).admin.Do("CLIENT", "LIST")
			t.Fatalf("CLIENT LIST: %s %v\n%s", list.Str, err, master.Stacks())
		}
		return
	}
	t.Logf("seed %d: %s, %d requests", seed, master, s.sent.Load())
	s.compare(t)
}

// last lists what the clients have sent last.
func (s *storm) last() string {
	var b strings.Builder
	for i := range s.latest {
		if text := s.latest[i].Load(); text != nil {
			fmt.Fprintf(&b, "%2d %.600s\n", i, *text)
		}
	}
	return b.String()
}

func dialSide(t *testing.T, srv *peer.Server) *side {
	t.Helper()
	c, err := srv.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &side{srv: srv, admin: c}
}

// client sends requests until the storm is over.
func (s *storm) client(number int, seed uint64) error {
	w := newWords(seed*stormClients + uint64(number))
	var c *peer.Conn
	defer func() {
		if c != nil {
			c.Close()
		}
	}()
	for !s.over.Load() {
		if c == nil {
			var err error
			if c, err = s.master.Dial(); err != nil {
				return err
			}
		}
		requests := s.turn(w)
		text := fmt.Sprintf("%.200q", requests)
		s.latest[number].Store(&text)
		s.sent.Add(int64(len(requests)))
		var wire []byte
		for _, words := range requests {
			wire = resp.AppendCommandStrings(wire, words...)
		}
		err := c.Send(wire)
		broken := w.chance(60)
		for n := 0; n < len(requests) && err == nil && !broken; {
			var reply []byte
			if reply, err = c.Reply(); err == nil && reply[0] != '>' { // not an invalidation
				n++
			}
		}
		switch {
		case !s.master.Alive():
			return errors.New("the server has ended")
		case broken, errors.Is(err, io.EOF), isReset(err): // the client has left, or another one has ended the connection
			c.Close()
			c = nil
		case err != nil:
			return err
		}
	}
	return nil
}

func isReset(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "broken pipe") || strings.Contains(err.Error(), "connection reset") || strings.Contains(err.Error(), "EOF"))
}

// turn makes what a client sends in one write.
func (s *storm) turn(w *words) (requests [][]string) {
	switch n := w.IntN(40); {
	case n < 12 && s.full:
		return w.fill()
	case n < 20:
		for range 1 + w.IntN(20) {
			requests = append(requests, s.request(w))
		}
	case n < 27:
		if w.chance(3) {
			requests = append(requests, []string{"WATCH", w.key()})
		}
		requests = append(requests, []string{"MULTI"})
		for range 1 + w.IntN(8) {
			if w.chance(12) {
				requests = append(requests, w.wide())
			} else {
				requests = append(requests, s.request(w))
			}
		}
		requests = append(requests, []string{w.from([]string{"EXEC", "EXEC", "EXEC", "EXEC", "DISCARD"})})
	case n < 33:
		requests = append(requests, []string{"EVAL", w.from(stormScripts), "1", w.anyKey(), w.str()})
	case n < 38:
		requests = append(requests, w.waiting())
	default:
		if requests = append(requests, w.wide()); s.full && strings.HasPrefix(requests[0][0], "FLUSH") && !w.chance(10) {
			requests[0] = []string{"PING"} // so that the memory is full most of the time
		}
	}
	return requests
}

// request returns a random request whose effect a replica can repeat, perhaps called by a script.
func (s *storm) request(w *words) []string {
	o := op{args: s.g.request(w)}
	if name := fullName(o.args); name == "config|set" || name == "quit" || name == "flushall" || name == "flushdb" || name == "swapdb" {
		return []string{"PING"} // settings change how a HyperLogLog is stored; the others are in wide
	}
	if !standsAlone(o.args) && w.chance(8) {
		o.by = &callers[w.IntN(len(callers))]
	}
	return o.sent()
}

// anyKey returns a key of any type.
func (w *words) anyKey() string {
	return w.from(slices.Concat(keyPool[:8], listKeyPool, zsetKeyPool, setKeyPool, hashKeyPool))
}

// stormScripts use one declared key, keys that they have not declared, all keys, or much time.
var stormScripts = []string{
	"local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 1000000000) end return n",
	"for i = 1, 200 do redis.call('RPUSH', KEYS[1], ARGV[1]) end return redis.call('LLEN', KEYS[1])",
	"for _, k in ipairs(redis.call('KEYS', '*')) do redis.call('TYPE', k) end return redis.call('DBSIZE')",
	"local k = redis.call('RANDOMKEY') if k then redis.call('APPEND', k, 'x') end return redis.call('SET', KEYS[1], ARGV[1])",
	"for _, k in ipairs(KEYS) do redis.call('DEL', k) end redis.call('SADD', 'set0', unpack(KEYS)) return redis.call('SMEMBERS', 'set0')",
	"redis.call('SET', KEYS[1], 'x') for i = 1, 3000000 do end return redis.call('GET', KEYS[1])",
	"for i = 1, 3000000 do end return redis.call('EXISTS', KEYS[1])",
	"redis.call('PUBLISH', 'channel', ARGV[1]) return redis.call('SETRANGE', KEYS[1], 2000, ARGV[1])",
	"redis.call('FLUSHALL') return redis.call('SET', KEYS[1], ARGV[1])",
	"redis.pcall('LPUSH', KEYS[1], 'x') return redis.error_reply('ERR halfway')",
}

// waiting returns a command that waits for a short time for other clients.
func (w *words) waiting() []string {
	a, b, z := w.from(listKeyPool), w.from(listKeyPool), w.from(zsetKeyPool)
	all := [][]string{
		{"BLPOP", a, b, "0.05"}, {"BRPOP", a, "0.05"}, {"BLMOVE", a, b, "LEFT", "RIGHT", "0.05"}, {"BLMPOP", "0.05", "2", a, b, "LEFT", "COUNT", "2"},
		{"BZPOPMIN", z, "0.05"}, {"BZMPOP", "0.05", "1", z, "MAX"}, {"XREAD", "BLOCK", "20", "STREAMS", "stream", "$"}, {"XADD", "stream", "MAXLEN", "20", "*", "f", a},
		{"BRPOPLPUSH", a, b, "0.05"}, {"WAIT", "1", "20"},
	}
	return all[w.IntN(len(all))]
}

// wide returns a command that concerns the whole server.
func (w *words) wide() []string {
	all := [][]string{
		{"FLUSHALL"}, {"FLUSHDB", "ASYNC"}, {"SWAPDB", "0", "1"}, {"BGSAVE"}, {"BGREWRITEAOF"}, {"SAVE"}, {"DEBUG", "RELOAD"}, {"CLIENT", "PAUSE", "5", "WRITE"},
		{"CLIENT", "KILL", "TYPE", "normal", "SKIPME", w.from([]string{"yes", "no"})}, {"SCRIPT", "KILL"}, {"SCRIPT", "FLUSH"}, {"MEMORY", "PURGE"}, {"INFO", "everything"},
		{"CLIENT", "LIST"}, {"KEYS", "*"}, {"LATENCY", "DOCTOR"}, {"CONFIG", "SET", "appendfsync", w.from([]string{"always", "everysec", "no"})},
		{"CLIENT", "TRACKING", "ON", "BCAST"}, {"CLIENT", "TRACKING", "OFF"}, {"CONFIG", "SET", "maxmemory-samples", "7"}, {"SORT", "set0", "ALPHA"}, {"MEMORY", "STATS"},
	}
	return all[w.IntN(len(all))]
}

// compare checks that the replica, the restarted server, and a real server on its files have the same data.
func (s *storm) compare(t *testing.T) {
	admin := dialSide(t, s.master)
	await(t, "the last script has ended", func() bool {
		v, err := admin.admin.Do("CONFIG", "SET", "maxmemory", "0")
		if err != nil {
			t.Fatalf("%v\n%s", err, s.master.Log())
		}
		return !v.IsError()
	})
	if v, err := admin.admin.Do("DEBUG", "MEMCHECK"); err != nil || v.IsError() {
		t.Errorf("DEBUG MEMCHECK: %s %v", v.Str, err)
	}
	replica := dialSide(t, s.replica)
	await(t, "the replica has the stream", func() bool {
		if _, err := admin.admin.DoChecked("SET", "the storm", "is over"); err != nil {
			t.Fatal(err)
		}
		v, err := admin.admin.DoChecked("WAIT", "1", "1000")
		return err == nil && v.Int == 1
	})
	want := plainData(t, admin)
	differ(t, want, plainData(t, replica), "the replica")
	if err := s.master.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := s.master.StartAgain(); err != nil {
		t.Fatal(err)
	}
	differ(t, want, plainData(t, dialSide(t, s.master)), "the server after a kill")
	if err := s.master.Exchange(t); err != nil {
		t.Fatal(err)
	}
	differ(t, want, plainData(t, dialSide(t, s.master)), "a real server on the files")
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); {
		if time.Now().After(end) {
			t.Fatalf("not true within a minute: %s", what)
		}
	}
}

// plainData returns the data of a server without encodings, which depend on its history.
func plainData(t *testing.T, s *side) []entry {
	t.Helper()
	await(t, "the server has loaded its data", func() bool {
		v, err := s.admin.Do("GET", "the storm")
		return err != nil || !strings.HasPrefix(string(v.Str), "LOADING")
	})
	list, err := s.data()
	if err != nil {
		t.Fatalf("%s: %v\n%s", s.srv, err, s.srv.Log())
	}
	for i := range list {
		list[i].encoding = ""
	}
	return list
}

// differ reports the first keys that a server should have and does not have, or has with another value.
func differ(t *testing.T, want, have []entry, whose string) {
	t.Helper()
	type place struct {
		db  int
		key string
	}
	theirs := make(map[place]entry)
	for _, e := range have {
		theirs[place{e.db, e.key}] = e
	}
	reported := 0
	for _, e := range want {
		if o := theirs[place{e.db, e.key}]; !e.same(o) && reported < 5 {
			reported++
			t.Errorf("%s has\n%s\nwant\n%s", whose, o, e)
		}
		delete(theirs, place{e.db, e.key})
	}
	for _, e := range theirs {
		reported++
		if reported > 5 {
			return
		}
		t.Errorf("%s also has\n%s", whose, e)
	}
}
