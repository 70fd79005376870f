package move

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/acked"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

const keysPerClient = 8

// clients count up keys of their own, one client at each proxy, and read the keys of all. A counter must never skip or repeat a number, and no
// read may return less than was confirmed before it was sent.
type clients struct {
	t        *testing.T
	counters []acked.Counter
	rounds   []atomic.Int64 // rounds without an error, by client
	mayFail  atomic.Bool    // a process is killed, so requests may get errors
	longest  atomic.Int64   // nanoseconds of the longest round without an error
	stop     atomic.Bool
	all      sync.WaitGroup
}

func (w *world) startClients() *clients {
	cs := &clients{t: w.t, counters: make([]acked.Counter, keysPerClient*len(w.proxies)), rounds: make([]atomic.Int64, len(w.proxies))}
	for i, p := range w.proxies {
		cs.all.Go(func() { cs.run(i, p.sock) })
	}
	w.t.Cleanup(func() {
		cs.stop.Store(true)
		for _, p := range w.proxies { // a client may wait for its proxy
			_ = p.Kill() // the process may have ended
		}
		cs.all.Wait()
	})
	cs.awaitProgress()
	return cs
}

// awaitProgress waits until some clients, or all, have used all keys again.
func (cs *clients) awaitProgress(only ...int) {
	cs.t.Helper()
	for i := range cs.rounds {
		if len(only) == 0 || only[0] == i {
			before := cs.rounds[i].Load()
			wait.For(cs.t, "clients go on", func() bool { return cs.rounds[i].Load() > before+2 || cs.t.Failed() })
		}
	}
	if cs.t.Failed() {
		cs.t.FailNow()
	}
}

func (cs *clients) run(client int, sock string) {
	var c *peer.Conn
	tick := time.NewTicker(2 * time.Millisecond) // other tests need the processors, too
	defer tick.Stop()
	for ; !cs.stop.Load() && !cs.t.Failed(); <-tick.C {
		var err error
		if c == nil {
			c, err = peer.Connect(sock)
		}
		if err == nil {
			if err = cs.round(c, client); err != nil {
				c.Close()
			}
		}
		if err == nil {
			cs.rounds[client].Add(1)
		} else {
			c = nil
			if !cs.mayFail.Load() && !cs.stop.Load() {
				cs.t.Errorf("client %d: %v", client, err)
			}
		}
	}
	if c != nil {
		c.Close()
	}
}

func counter(k int) string { return "counter:" + strconv.Itoa(k) }

// round counts each key of a client up, half of them by a script, and reads all keys, in one pipeline.
func (cs *clients) round(c *peer.Conn, client int) (failure error) {
	var requests []byte
	for k := range keysPerClient {
		if key := counter(client*keysPerClient + k); k%2 == 0 {
			requests = resp.AppendCommandStrings(requests, "INCR", key)
		} else {
			requests = resp.AppendCommandStrings(requests, "EVAL", "return redis.call('INCR', KEYS[1])", "1", key)
		}
		cs.counters[client*keysPerClient+k].Send()
	}
	mget, least := []string{"MGET"}, make([]int64, len(cs.counters))
	for k := range least {
		mget, least[k] = append(mget, counter(k)), cs.counters[k].Value()
	}
	began := time.Now()
	if err := c.Send(resp.AppendCommandStrings(requests, mget...)); err != nil {
		return err
	}
	for k := range keysPerClient + 1 {
		raw, err := c.Reply()
		if err != nil {
			return err
		}
		switch v, _ := peer.Parse(raw); {
		case v.IsError():
			failure = fmt.Errorf("request %d: %s", k, v.Str)
		case k < keysPerClient:
			key := client*keysPerClient + k
			if err := cs.counters[key].Acknowledge(v.Int); err != nil {
				cs.t.Errorf("%s: %v", counter(key), err)
			}
			cs.counters[key].Settle(v.Int) // an increment that has failed must not be executed after a later one
			least[key] = v.Int
		default:
			for key, text := range strings.Fields(strings.Trim(talk.Flat(v), "[]")) {
				if n, _ := strconv.ParseInt(text, 10, 64); n < least[key] {
					cs.t.Errorf("client %d reads %s as %s after %d", client, counter(key), text, least[key])
				}
			}
		}
	}
	if took := int64(time.Since(began)); failure == nil && took > cs.longest.Load() {
		cs.longest.Store(took)
	}
	return failure
}
