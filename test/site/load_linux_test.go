package site

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/internal/acked"
	"kvorum/internal/wait"
	"kvorum/resp"
)

const lightRate = 120 // writes per second

// caller is a minimal cluster client that runs at the site of the node which it calls. It repeats nothing.
type caller struct {
	w     *world
	nodes []node
	at    int
	conn  *client.Conn
}

// call sends a request. After an error the next one goes to another node.
func (c *caller) call(words ...string) (v resp.Value, err error) {
	if c.conn == nil {
		c.conn, err = c.w.dial(c.nodes[c.at].host, c.nodes[c.at].address())
	}
	if err == nil {
		v, err = c.conn.Call(words...)
	}
	if err != nil {
		c.close()
		c.at = (c.at + 1) % len(c.nodes)
		if named := slices.IndexFunc(c.nodes, func(n node) bool { return strings.HasSuffix(err.Error(), " "+n.address()) }); named >= 0 {
			c.at = named
		}
	}
	return v, err
}

func (c *caller) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// repeat calls step at an interval on each of some goroutines, until stop is called or the test ends. Each has a caller of its own.
func (w *world) repeat(nodes []node, lanes int, every time.Duration, step func(c *caller, lane, turn int)) (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	for lane := range lanes {
		running.Go(func() {
			c := &caller{w: w, nodes: nodes}
			defer c.close()
			<-time.After(every * time.Duration(lane) / time.Duration(lanes))
			for turn, ticks := 0, time.Tick(every); ctx.Err() == nil; turn++ {
				step(c, lane, turn)
				<-ticks
			}
		})
	}
	stop = func() { cancel(); running.Wait() }
	w.Cleanup(stop)
	return stop
}

// load writes new keys to all shards.
type load struct {
	w    *world
	stop func()

	mu     sync.Mutex
	writes [len(tags)]acked.History[string] // keys, in the order of their acknowledgements
	failed []error                          // other than redirections
}

// startLoad sends so many writes per second to the masters among some nodes.
func (w *world) startLoad(nodes []node, rate int) *load {
	l, name := &load{w: w}, rand.Text()[:6]
	lanes := len(tags) * (1 + rate/300)
	l.stop = w.repeat(nodes, lanes, time.Duration(lanes)*time.Second/time.Duration(rate), func(c *caller, lane, turn int) {
		shard := lane % len(tags)
		key, sent := fmt.Sprintf("%s%s:%d:%d", tags[shard], name, lane, turn), time.Now()
		_, err := c.call("SET", key, "v")
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil {
			l.writes[shard] = append(l.writes[shard], acked.Write[string]{Value: key, Outcome: acked.Acknowledged, Sent: sent, Answered: time.Now()})
		} else if !client.IsReply(err, "MOVED") {
			l.failed = append(l.failed, err)
		}
	})
	return l
}

func (l *load) acknowledged() [len(tags)]acked.History[string] {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writes
}

// await waits for further writes on each shard.
func (l *load) await(count int) *load {
	l.w.Helper()
	for shard, before := range l.acknowledged() {
		wait.For(l.w, "writes to "+tags[shard], func() bool { return len(l.acknowledged()[shard]) >= len(before)+count })
	}
	return l
}

// finish waits for a few more writes, and stops.
func (l *load) finish() *load {
	l.w.Helper()
	l.await(10).stop()
	return l
}

// wantAt checks that the masters among some nodes have all writes so far.
func (l *load) wantAt(nodes []node) {
	l.w.Helper()
	for shard := range tags {
		l.wantBefore(time.Now(), shard, nodes)
	}
}

func (l *load) wantBefore(moment time.Time, shard int, nodes []node) {
	l.w.Helper()
	var history acked.History[string]
	var keys, found []string
	for _, write := range l.acknowledged()[shard] {
		if write.Answered.Before(moment) {
			history, keys = append(history, write), append(keys, write.Value)
		}
	}
	for i, value := range l.w.master(nodes, tags[shard]).Must(append([]string{"MGET"}, keys...)...).Elems {
		if !value.Null {
			found = append(found, keys[i])
		}
	}
	if err := history.CheckSet(found).Err(); err != nil {
		l.w.Fatalf("shard %d, of %d acknowledged writes: %v", shard, len(history), err)
	}
}

// promised notes when the standbys of the west say that they have last caught up. check looks for all older writes there.
func (l *load) promised() (check func()) {
	var caughtUpMs [len(tags)]int64
	for shard, tag := range tags {
		for _, n := range replicas(l.w.west, tag) {
			caughtUpMs[shard] = max(caughtUpMs[shard], n.status().Site.CaughtUpMs)
		}
	}
	return func() {
		l.w.Helper()
		for shard, ms := range caughtUpMs {
			l.wantBefore(time.UnixMilli(ms), shard, l.w.west)
		}
	}
}

// fill writes some keys, and waits until the west has them.
func (w *world) fill() *load {
	l := w.startLoad(w.east, lightRate).finish()
	w.awaitCaughtUp(w.west...)
	return l
}
