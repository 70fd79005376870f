package cluster

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/internal/acked"
	"kvorum/resp"
)

// Writers are clients that change keys without a pause, and know what each key must be. A key belongs to one
// writer: a counter, and a list that gets as many elements.
//
// A writer follows MOVED. Any other error, and any reply that does not follow from the one before, is a
// fault. If a connection breaks, nobody knows whether the last change has happened; both is right then.
type Writers struct {
	c       *Cluster
	stop    chan struct{}
	done    sync.WaitGroup
	writers []*writer
	asks    bool // ASK and TRYAGAIN are no faults: slots move key by key

	mu     sync.Mutex
	faults []string
}

type writer struct {
	w      *Writers
	db     int
	keys   []string
	counts []acked.Counter // by key
	conns  map[int]*wire
	owner  [slot.Count]int // port of the node that served the slot last
	worst  time.Duration
	waits  []time.Duration
}

// wire is a connection to the port of a node.
type wire struct {
	net.Conn
	replies *resp.ReplyReader
}

// do sends a request and returns its reply.
func (c *wire) do(words ...string) (resp.Value, error) {
	if _, err := c.Write(resp.AppendCommandStrings(nil, words...)); err != nil {
		return resp.Value{}, err
	}
	return c.replies.Read()
}

// StartWriters starts n writers with so many keys each, all in slots for which in returns true.
func StartWriters(t testing.TB, c *Cluster, n, keys int, in func(s int) bool) *Writers {
	w := &Writers{c: c, stop: make(chan struct{})}
	for i := range n {
		w.start(0, "w"+strconv.Itoa(i), keys, in)
	}
	t.Cleanup(w.End)
	return w
}

// StartWritersIn does what StartWriters does, with one writer in each of some databases. The keys of all writers have the
// same names. With asks the writers follow ASK, too, and try again after TRYAGAIN.
func StartWritersIn(t testing.TB, c *Cluster, databases []int, asks bool, keys int, in func(s int) bool) *Writers {
	w := &Writers{c: c, stop: make(chan struct{}), asks: asks}
	for _, db := range databases {
		w.start(db, "w", keys, in)
	}
	t.Cleanup(w.End)
	return w
}

// start starts a writer in a database. The names of its keys begin with prefix.
func (w *Writers) start(db int, prefix string, keys int, in func(s int) bool) {
	one := &writer{w: w, db: db, conns: make(map[int]*wire), counts: make([]acked.Counter, keys)}
	for k := 0; len(one.keys) < keys; k++ {
		if key := fmt.Sprintf("%s:%d", prefix, k); in(slot.Of([]byte(key))) {
			one.keys = append(one.keys, key)
		}
	}
	for s := range one.owner {
		one.owner[s] = w.c.Masters[0].Port
	}
	w.writers = append(w.writers, one)
	w.done.Add(1)
	go one.run()
}

// End stops the writers.
func (w *Writers) End() {
	select {
	case <-w.stop:
	default:
		close(w.stop)
	}
	w.done.Wait()
}

// Count returns how many changes have been acknowledged, and the longest time that one took.
func (w *Writers) Count() (changes int64, worst time.Duration) {
	for _, one := range w.writers {
		for i := range one.counts {
			changes += one.counts[i].Value()
		}
		worst = max(worst, one.worst)
	}
	return changes, worst
}

// Check reads all keys and returns everything that was ever wrong. The writers have ended.
func (w *Writers) Check() []string {
	for _, one := range w.writers {
		for i := range one.keys {
			one.verify(i)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.faults
}

func (w *Writers) fault(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.faults) < 20 {
		w.faults = append(w.faults, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

func (one *writer) run() {
	defer one.w.done.Done()
	for n := 0; ; n++ {
		select {
		case <-one.w.stop:
			return
		default:
		}
		one.change(n % len(one.keys))
	}
}

// change adds one to a counter, and an element to its list, in one transaction.
func (one *writer) change(i int) {
	count := &one.counts[i]
	if count.InDoubt() && !one.verify(i) {
		return
	}
	key := one.keys[i]
	begun := time.Now()
	count.Send()
	v, err := one.ask(key, []string{"EVAL", "return {redis.call('INCR', KEYS[1]), redis.call('RPUSH', KEYS[2], ARGV[1])}", "2", key, "{" + key + "}l", "x"})
	if err != nil {
		return
	}
	took := time.Since(begun)
	one.worst = max(one.worst, took)
	one.waits = append(one.waits, took)
	if v.IsError() || len(v.Elems) != 2 || v.Elems[0].Int != v.Elems[1].Int {
		one.w.fault("%s: %s, want the same number twice", key, v.AppendWire(nil))
		return
	}
	if err := count.Acknowledge(v.Elems[0].Int); err != nil {
		one.w.fault("%s: %v", key, err)
	}
	count.Settle(v.Elems[0].Int)
}

// verify compares a key with what it must be. It reports false if no node answers.
func (one *writer) verify(i int) bool {
	key := one.keys[i]
	v, err := one.ask(key, []string{"EVAL", "return {redis.call('GET', KEYS[1]) or '0', redis.call('LLEN', KEYS[2])}", "2", key, "{" + key + "}l"})
	if err != nil {
		return false
	}
	if v.IsError() || len(v.Elems) != 2 {
		one.w.fault("%s: %s", key, v.AppendWire(nil))
		return false
	}
	have, _ := strconv.ParseInt(string(v.Elems[0].Str), 10, 64)
	if err := one.counts[i].Check(have); err != nil {
		one.w.fault("%s: %v", key, err)
	}
	if v.Elems[1].Int != have {
		one.w.fault("%s is %d, and its list has %d elements", key, have, v.Elems[1].Int)
	}
	one.counts[i].Settle(have)
	return true
}

var errNoNode = errors.New("no node answers")

// ask sends a request to the node that serves a key. An error says that the request may have been executed.
func (one *writer) ask(key string, words []string) (resp.Value, error) {
	s := slot.Of([]byte(key))
	asked := 0 // port that ASK has named for the next attempt; 0: none
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		port, asking := cmp.Or(asked, one.owner[s]), asked != 0
		asked = 0
		c, err := one.dial(port)
		if err != nil { // the node is down: another one may know who has taken over
			one.owner[s] = one.another(port)
			time.Sleep(pollInterval)
			select {
			case <-one.w.stop:
				if time.Until(end) > 20*time.Second {
					end = time.Now().Add(20 * time.Second)
				}
			default:
			}
			continue
		}
		var v resp.Value
		if asking {
			_, err = c.do("ASKING")
		}
		if err == nil {
			v, err = c.do(words...)
		}
		if err != nil {
			c.Close()
			delete(one.conns, port)
			return resp.Value{}, err
		}
		kind, rest, _ := strings.Cut(string(v.Str), " ")
		_, named, _ := strings.Cut(rest, ":")
		switch {
		case !v.IsError():
			return v, nil
		case kind == "MOVED":
			one.owner[s], _ = strconv.Atoi(named)
		case kind == "ASK" && one.w.asks:
			asked, _ = strconv.Atoi(named)
		case kind == "CLUSTERDOWN", kind == "LOADING", kind == "TRYAGAIN" && one.w.asks:
			time.Sleep(pollInterval)
		default:
			return v, nil
		}
	}
	one.w.fault("%s: %v", key, errNoNode)
	return resp.Value{}, errNoNode
}

// another returns the port of a node other than the given one.
func (one *writer) another(port int) int {
	nodes := one.w.c.Nodes()
	for i, n := range nodes {
		if n.Port == port {
			return nodes[(i+1)%len(nodes)].Port
		}
	}
	return nodes[0].Port
}

func (one *writer) dial(port int) (*wire, error) {
	if c := one.conns[port]; c != nil {
		return c, nil
	}
	conn, err := net.DialTimeout("tcp", "127.0.0.1:"+strconv.Itoa(port), time.Second)
	if err != nil {
		return nil, err
	}
	c := &wire{conn, resp.NewReplyReader(bufio.NewReader(conn))}
	if one.db != 0 {
		if v, err := c.do("SELECT", strconv.Itoa(one.db)); err != nil || v.IsError() {
			return nil, errors.Join(fmt.Errorf("SELECT: %s", v.Str), err, c.Close())
		}
	}
	one.conns[port] = c
	return c, nil
}
