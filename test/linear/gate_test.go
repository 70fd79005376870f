package linear

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

// storm is a number of clients that work at full speed and check invariants. Each client is a
// goroutine with a connection of its own. They end when the time is over or one of them fails.
type storm struct {
	t    *testing.T
	srv  *peer.Server
	seed uint64
	end  time.Time
	stop atomic.Bool
	wg   sync.WaitGroup
	ops  atomic.Int64
	next uint64

	mu   sync.Mutex
	errs []error
}

func newStorm(t *testing.T, limit time.Duration, args ...string) *storm {
	srv := peer.StartKvorum(t, append([]string{"--io-threads", loopArgs}, args...)...)
	return &storm{t: t, srv: srv, seed: seed.Or(t, *flagSeed), end: time.Now().Add(limit)}
}

// client starts a goroutine that calls round again and again.
func (s *storm) client(name string, round func(c *peer.Conn, r *rand.Rand, n int) error) {
	c := dial(s.t, s.srv, 1)[0]
	s.next++
	r := rand.New(rand.NewPCG(s.seed, s.next))
	s.wg.Go(func() {
		for n := 1; !s.stop.Load() && time.Now().Before(s.end); n++ {
			if err := round(c, r, n); err != nil {
				s.stop.Store(true)
				s.mu.Lock()
				s.errs = append(s.errs, fmt.Errorf("%s, round %d: %w", name, n, err))
				s.mu.Unlock()
				return
			}
			s.ops.Add(1)
		}
	})
}

// finish waits for the clients, and checks the memory and the number of keys.
func (s *storm) finish() {
	s.t.Helper()
	s.wg.Wait()
	if err := errors.Join(s.errs...); err != nil {
		s.t.Fatalf("seed %d: %v\n%s", s.seed, err, s.srv.Log())
	}
	c := dial(s.t, s.srv, 1)[0]
	must := func(words ...string) resp.Value {
		s.t.Helper()
		v, err := c.DoChecked(words...)
		if err != nil {
			s.t.Fatalf("seed %d: %v", s.seed, err)
		}
		return v
	}
	must("DEBUG", "MEMCHECK")
	for db := range 3 {
		must("SELECT", strconv.Itoa(db))
		// Expired keys are counted until they are removed, so wait for that.
		wait.For(s.t, fmt.Sprintf("that DBSIZE of database %d is what KEYS gives, with seed %d", db, s.seed), func() bool {
			return must("DBSIZE").Int == int64(len(must("KEYS", "*").Elems))
		})
	}
	must("FLUSHALL", "SYNC")
	must("DEBUG", "MEMCHECK")
	s.t.Logf("%d rounds, seed %d", s.ops.Load(), s.seed)
}

// pipeline sends requests in one write and returns their replies.
func pipeline(c *peer.Conn, requests ...[]string) ([]resp.Value, error) {
	var wire []byte
	for _, words := range requests {
		wire = resp.AppendCommandStrings(wire, words...)
	}
	if err := c.Send(wire); err != nil {
		return nil, err
	}
	out := make([]resp.Value, len(requests))
	for i := range out {
		raw, err := c.Reply()
		if err != nil {
			return nil, err
		}
		if out[i], err = peer.Parse(raw); err != nil {
			return nil, err
		}
		if out[i].IsError() {
			return nil, fmt.Errorf("%.200q: %s", requests[i], out[i].Str)
		}
	}
	return out, nil
}

// depth is the number of commands of one kind in a pipeline: enough to keep the loops in the
// middle of a batch most of the time.
const depth = 32

// group are keys that are always written together, with equal values.
var group = []string{"g:a", "g:b", "g:c", "g:d", "g:e", "g:f"}

// writeGroup gives all keys of the group one value.
func writeGroup(value string) []string {
	words := []string{"MSET"}
	for _, k := range group {
		words = append(words, k, value)
	}
	return words
}

// checkGroup checks that all keys of the group are equal, or that all are missing.
func checkGroup(v resp.Value) error {
	for i := range v.Elems {
		a, b := v.Elems[0], v.Elems[i]
		if a.Null != b.Null || string(a.Str) != string(b.Str) {
			return fmt.Errorf("half of a command is seen: %s", Text(v))
		}
	}
	return nil
}

// value returns a value that is different for each writer and round; some are long.
func value(r *rand.Rand, writer, n int) string {
	v := fmt.Sprintf("%d:%d", writer, n)
	if r.IntN(16) == 0 {
		v += strings.Repeat("v", r.IntN(5000))
	}
	return v
}

// MSET, DEL and UNLINK write the whole group while MGET and EXISTS read it, in pipelines, so that
// loops are always in a batch.
func TestNobodySeesHalfOfACommand(t *testing.T) {
	s := newStorm(t, share(t, 0.15))
	for w := range 3 {
		s.client("writer", func(c *peer.Conn, r *rand.Rand, n int) error {
			var requests [][]string
			for i := range depth {
				requests = append(requests, writeGroup(value(r, w, n*depth+i)))
				if r.IntN(8) == 0 {
					requests = append(requests, append([]string{[]string{"DEL", "UNLINK"}[r.IntN(2)]}, group...))
				}
			}
			_, err := pipeline(c, requests...)
			return err
		})
	}
	for range 2 {
		s.client("reader", func(c *peer.Conn, r *rand.Rand, _ int) error {
			var requests [][]string
			for range depth {
				get, exists := append([]string{"MGET"}, group...), append([]string{"EXISTS"}, group...)
				// The order of the keys in a command must not matter.
				r.Shuffle(len(group), func(i, j int) { get[i+1], get[j+1] = get[j+1], get[i+1] })
				requests = append(requests, get, exists)
			}
			vs, err := pipeline(c, requests...)
			for i := 0; err == nil && i < len(vs); i += 2 {
				if n := vs[i+1].Int; n != 0 && n != int64(len(group)) {
					return fmt.Errorf("%d of %d keys exist", n, len(group))
				}
				err = checkGroup(vs[i])
			}
			return err
		})
	}
	s.finish()
}

// FLUSHALL, FLUSHDB and SWAPDB act on the whole keyspace at one moment, whatever else runs. The
// group stays complete, keys stay in one database, counters lose only what was flushed, and no
// memory block is lost or freed twice.
func TestGateStopsEverybody(t *testing.T) {
	s := newStorm(t, share(t, 0.25), "--enable-debug-command", "yes")
	for w := range 3 {
		s.client("writer", func(c *peer.Conn, r *rand.Rand, n int) error {
			db := strconv.Itoa(r.IntN(2))
			noise := fmt.Sprintf("n:%d:%d", w, r.IntN(500))
			_, err := pipeline(c, []string{"SELECT", db}, writeGroup(value(r, w, n)),
				[]string{"SET", noise, value(r, w, n), "PX", strconv.Itoa(1 + r.IntN(200))},
				[]string{"APPEND", noise + "x", strings.Repeat("y", r.IntN(300))},
				[]string{"EXPIRE", noise + "x", "1000"}, []string{"COPY", noise, noise + "y", "REPLACE"},
				[]string{"MOVE", noise + "y", "2"}, []string{"DEL", noise + "x"}, writeGroup(value(r, w, -n)))
			return err
		})
	}
	for range 2 {
		s.client("reader", func(c *peer.Conn, r *rand.Rand, _ int) error {
			get := append([]string{"MGET"}, group...)
			vs, err := pipeline(c, []string{"SELECT", strconv.Itoa(r.IntN(2))}, get, get, []string{"DBSIZE"}, get)
			if err != nil {
				return err
			}
			return errors.Join(checkGroup(vs[1]), checkGroup(vs[2]), checkGroup(vs[4]))
		})
	}
	// The key mark is in exactly one of two databases, which only SWAPDB changes.
	s.client("swapper", func(c *peer.Conn, r *rand.Rand, _ int) error {
		vs, err := pipeline(c, []string{"SELECT", "4"}, []string{"SET", "mark", "4"}, []string{"SELECT", "5"}, []string{"DEL", "mark"},
			[]string{"SWAPDB", "4", "5"}, []string{"GET", "mark"}, []string{"SWAPDB", "5", "4"}, []string{"EXISTS", "mark"}, []string{"SWAPDB", "0", "1"})
		if err != nil {
			return err
		}
		// FLUSHALL may come between two of the commands; then both keys are missing.
		if got := Text(vs[5]); got != `"4"` && got != nilText {
			return fmt.Errorf("after SWAPDB the mark is %s", got)
		}
		if vs[7].Int != 0 {
			return errors.New("after SWAPDB back the mark is in both databases")
		}
		return nil
	})
	s.client("flusher", func(c *peer.Conn, r *rand.Rand, n int) error {
		requests := [][]string{{"FLUSHALL"}, {"FLUSHALL", "ASYNC"}, {"FLUSHDB"}, {"FLUSHALL", "SYNC"}}
		vs, err := pipeline(c, []string{"PING"}, requests[r.IntN(len(requests))])
		if err != nil {
			return err
		}
		if Text(vs[1]) != "+OK" {
			return fmt.Errorf("a flush replies %s", Text(vs[1]))
		}
		if n%64 == 0 {
			_, err = c.DoChecked("DEBUG", "MEMCHECK")
		}
		return err
	})
	s.finish()
}

// When one client sees that the keys are gone after a FLUSHALL, no other client sees them any
// more. In each round a client writes a key, flushes it, and then asks all loops.
func TestFlushIsSeenByAllAtOnce(t *testing.T) {
	srv := peer.StartKvorum(t, "--io-threads", loopArgs)
	conns := dial(t, srv, 8)
	for n := 0; n < 300; n++ {
		mark := fmt.Sprintf("mark:%d", n)
		for i, words := range [][]string{{"SET", mark, "1"}, {"FLUSHALL"}} {
			if _, err := conns[(n+i)%len(conns)].DoChecked(words...); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range conns {
			if v, err := c.DoChecked("EXISTS", mark); err != nil || v.Int != 0 {
				t.Fatalf("round %d: a flushed key is there: %d %v", n, v.Int, err)
			}
		}
	}
}
