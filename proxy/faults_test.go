package proxy_test

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/acked"
	"kvorum/internal/relay"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/proxy/cache"
	"kvorum/proxy/place"
	"kvorum/resp"
	"kvorum/server/servertest"
)

var (
	firstSeed = flag.Uint64("seed", 0, "first seed of TestSessionsUnderFaults; 0: KVORUM_SEED")
	seedCount = flag.Int("seeds", 2, "number of seeds of TestSessionsUnderFaults")
)

// cable lies between the proxy and a server. From a seed it cuts connections at any byte, delays them, and lets them fall silent in one
// direction, so that a server may execute what the proxy has given up.
type cable struct {
	server string
	faulty *atomic.Bool
	faults *atomic.Int64
}

// lay returns the port of a cable.
func (c cable) lay(t *testing.T, seed uint64) int {
	streams := uint64(0)
	copier := func() relay.Copier {
		r := rand.New(rand.NewPCG(seed, streams))
		streams++
		return func(to, from net.Conn) { c.carry(from, to, r) }
	}
	copiers := func() (requests, replies relay.Copier) { return copier(), copier() }
	return relay.Start(t, c.server, relay.Options{Copiers: copiers}).Port()
}

func (c cable) carry(from, to net.Conn, r *rand.Rand) {
	defer from.Close()
	defer to.Close()
	for b, silent := make([]byte, 32<<10), false; ; {
		n, err := from.Read(b[:1+r.IntN(len(b))])
		if err != nil {
			return
		}
		switch fate := r.IntN(200); {
		case silent || !c.faulty.Load():
		case fate < 3:
			c.faults.Add(1)
			to.Write(b[:r.IntN(n)])
			return
		case fate == 3:
			c.faults.Add(1)
			silent = true
			from.SetReadDeadline(time.Now().Add(2 * faultTimeout))
		case fate < 12:
			time.Sleep(time.Duration(r.IntN(2000)) * time.Microsecond) // a slow network is the fault itself
		}
		if !silent {
			to.Write(b[:n])
		}
	}
}

const faultTimeout = 100 * time.Millisecond

// actor is a client whose every request has a reply that no other request could have.
type actor struct {
	r     *rand.Rand
	name  string
	conn  net.Conn
	in    *resp.ReplyReader
	steps int
	// Writes with an error may or may not have been executed, also later.
	counters [4]acked.Counter
	finding  error // of the counter that was checked last
}

// check says whether a reply that is no error belongs to its request.
type check func(v resp.Value) bool

func is(text string) check {
	return func(v resp.Value) bool { return text == "*" || textsOf(v) == text }
}

// textsOf returns the texts of a reply, with spaces between them.
func textsOf(v resp.Value) string {
	var all []string
	for _, e := range v.Elems {
		all = append(all, textsOf(e))
	}
	if v.Type == ':' {
		return strconv.FormatInt(v.Int, 10)
	}
	return strings.Join(all, " ") + string(v.Str)
}

// plan returns a pipeline of requests of all kinds, and the check for each reply.
func (a *actor) plan() (requests []byte, checks []check) {
	add := func(c check, words ...string) {
		requests, checks = resp.AppendCommandStrings(requests, words...), append(checks, c)
	}
	for range 1 + a.r.IntN(6) {
		a.steps++
		mark, k := fmt.Sprint(a.name, ".", a.steps), a.r.IntN(len(a.counters))
		counter, long := fmt.Sprint(a.name, ":", k), mark+strings.Repeat("x", a.r.IntN(1+a.r.IntN(60_000)))
		counted := func() check {
			a.counters[k].Send()
			return func(v resp.Value) bool {
				if v.Null {
					return true
				}
				n, _ := strconv.ParseInt(strings.TrimSuffix(textsOf(v), " "+mark), 10, 64)
				a.finding = a.counters[k].Acknowledge(n)
				return a.finding == nil
			}
		}
		switch a.r.IntN(10) {
		case 0:
			add(counted(), "INCR", counter)
		case 1:
			add(func(v resp.Value) bool {
				n, _ := strconv.ParseInt(string(v.Str), 10, 64)
				a.finding = a.counters[k].Check(n)
				return a.finding == nil
			}, "GET", counter)
		case 2:
			add(is(long), []string{"EVAL", "EVAL_RO"}[a.r.IntN(2)], "return ARGV[1]", "1", mark, long)
			add(is(mark), "EVALSHA", "098e0f0d1448c0a81dafe820f66d460eb09263da", "1", counter, mark)
		case 3:
			add(is("0"), "EXISTS", mark+"a", mark+"b", mark+"c")
		case 4:
			if a.r.IntN(2) == 0 {
				add(is("OK"), "WATCH", counter)
			}
			add(is("OK"), "MULTI")
			add(is("QUEUED"), "INCR", counter)
			add(is("QUEUED"), "ECHO", mark)
			add(counted(), "EXEC")
		case 5:
			add(is("1"), "RPUSH", mark, mark)
			keys := []string{mark + "a", mark + "b", mark}[a.r.IntN(3):]
			add(func(v resp.Value) bool { return v.Null || textsOf(v) == mark+" "+mark }, slices.Concat([]string{"BLPOP"}, keys, []string{"0.001"})...)
		case 6:
			add(is("subscribe "+mark+" 1"), "SUBSCRIBE", mark)
			add(is("*"), "PUBLISH", mark, mark)
			add(is("unsubscribe "+mark+" 0"), "UNSUBSCRIBE", mark)
		case 7:
			add(is(""), "KEYS", mark)
		case 8:
			add(is("OK"), "CLIENT", "TRACKING", []string{"on", "off"}[a.r.IntN(2)])
		default:
			add(is("0"), "WAIT", "0", "0")
		}
		add(is(mark), "ECHO", mark)
	}
	return requests, checks
}

// act sends one pipeline and checks its replies. It returns the number of errors among them.
func (a *actor) act(t *testing.T, address string) (errors int) {
	requests, checks := a.plan()
	if a.conn == nil {
		var err error
		if a.conn, err = net.Dial("tcp", address); err != nil {
			t.Error(err)
			return 0
		}
		a.in = resp.NewReplyReader(a.conn)
		requests, checks = append(resp.AppendCommandStrings(nil, "HELLO", "3"), requests...), append([]check{is("*")}, checks...)
	}
	a.conn.SetDeadline(time.Now().Add(3 * time.Minute))
	go a.conn.Write(requests)
	for i := 0; i < len(checks); {
		v, err := a.in.Read()
		if err != nil { // the client had a part of a reply whose rest was cut off
			if e, ok := err.(net.Error); ok && e.Timeout() || bytes.Contains([]byte(err.Error()), []byte("invalid reply")) {
				t.Errorf("%s: reply %d: %v", a.name, i, err)
			}
			a.conn.Close()
			a.conn = nil
			return errors + 1
		}
		switch text := textsOf(v); {
		case v.Type == '>' && (strings.HasPrefix(text, "invalidate") || strings.HasPrefix(text, "message "+a.name+".")):
			continue
		case v.IsError():
			errors++
		case !checks[i](v):
			t.Errorf("%s: reply %d is %.100q; counters: %v", a.name, i, text, a.finding)
		}
		i++
	}
	return errors
}

// Connections to servers are cut, slow and half open. Whatever kind of session a client has, every reply is that of its own request, no
// write is executed twice, and all works again when the faults have ended. One seed makes the same requests and faults, though not at
// the same moments.
func TestSessionsUnderFaults(t *testing.T) {
	first := seed.Or(t, *firstSeed)
	for seed := first; seed < first+uint64(*seedCount); seed++ {
		for shared := range 2 {
			t.Run(fmt.Sprint("seed=", seed, ",shared_connections=", shared), func(t *testing.T) { underFaults(t, seed, shared) })
		}
	}
}

func underFaults(t *testing.T, seed uint64, sharedConnections int) {
	var faulty atomic.Bool
	var faults atomic.Int64
	o := proxy.PoolOptions{Timeout: faultTimeout, RefuseCrossPlace: true, Place: place.Options{Hash: "murmur"}}
	for i := range uint64(3) {
		port := cable{servertest.Start(t).Socket, &faulty, &faults}.lay(t, seed<<2+i)
		o.Place.Servers = append(o.Place.Servers, place.Server{Name: fmt.Sprint("m", i), Host: "127.0.0.1", Port: port, Weight: 1})
	}
	if seed%2 == 1 { // a pool that sends requests again; no Sentinel answers, so it keeps the masters of its file
		o.Kind, o.Sentinels = proxy.Sentinels, []string{t.TempDir() + "/none"}
	}
	if seed%4 == 1 || seed%4 == 2 {
		o.Cache = &cache.Options{Prefixes: []string{"c"}, TTL: time.Hour, Bytes: 1 << 20}
	}
	o.SharedConnections = sharedConnections
	address, _ := proxy.StartProxy(t, 1<<30, o)
	var all sync.WaitGroup
	var working atomic.Int64
	const actors, faultsWanted = 6, 60
	for i := range uint64(actors) {
		a := &actor{r: rand.New(rand.NewPCG(seed, i)), name: fmt.Sprint("c", i)}
		all.Go(func() {
			for a.act(t, address) > 0 && !t.Failed() {
			}
			working.Add(1)
			for faults.Load() < faultsWanted && !t.Failed() {
				a.act(t, address)
			}
			faulty.Store(false)
			for a.act(t, address) > 0 && !t.Failed() {
			}
			if a.conn != nil {
				a.conn.Close()
			}
		})
	}
	wait.For(t, "all clients work", func() bool { return working.Load() == actors })
	faulty.Store(true)
	all.Wait()
}
