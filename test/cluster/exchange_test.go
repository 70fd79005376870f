package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// A running cluster of real nodes becomes one of kvorum, node by node, each on the files of its
// predecessor, and then becomes Redis again. Meanwhile a client writes and reads keys of all masters, and
// misses nothing that was confirmed.
//
//kvorum:also peers-long
func TestClusterIsExchangedNodeByNode(t *testing.T) {
	t.Parallel()
	const longestPause = 5 * time.Second
	c := Start(t, "rrr", "rrr")
	ids := nodeIDs(c)
	w := startWriter(client(t, c))
	t.Cleanup(w.end)
	for _, kind := range []string{"kvorum", "Redis"} {
		for i := range c.Masters {
			c.exchange(c.Replicas[i])
			c.Promote(c.Replicas[i], c.Masters[i])
			c.Masters[i], c.Replicas[i] = c.Replicas[i], c.Masters[i]
			c.AwaitHealthy()
			c.exchange(c.Replicas[i])
		}
		t.Logf("all nodes are %s", kind)
	}
	w.end()
	t.Logf("%d writes were confirmed, the longest pause was %v", len(w.confirmed), w.longest.Round(time.Millisecond))
	if have := nodeIDs(c); !slices.Equal(have, ids) {
		t.Errorf("the nodes were %v, and are %v", ids, have)
	}
	if w.failure != nil || w.longest > longestPause {
		t.Errorf("the longest pause was %v; %v", w.longest, w.failure)
	}
	for _, number := range w.confirmed {
		if err := w.find(number); err != nil {
			t.Fatal(err)
		}
	}
}

// exchange replaces a node by one of the other kind, on the same files.
func (c *Cluster) exchange(n *Node) {
	c.T.Helper()
	if err := n.Exchange(c.T); err != nil {
		c.T.Fatal(err)
	}
	n.Ours = !n.Ours
	c.AwaitHealthy()
}

// nodeIDs returns the IDs of all nodes, as the nodes tell them now, in ascending order.
func nodeIDs(c *Cluster) (ids []string) {
	for _, n := range c.Nodes() {
		ids = append(ids, n.Ask("CLUSTER", "MYID"))
	}
	slices.Sort(ids)
	return ids
}

// steadyWriter writes one key after the other, and reads each again. The results are there when end has returned.
type steadyWriter struct {
	client    *redis.ClusterClient
	stop      context.CancelFunc
	over      chan struct{}
	confirmed []int         // numbers of the keys whose write was confirmed
	longest   time.Duration // longest time between two confirmations
	failure   error         // the first confirmed key that was missing
}

func startWriter(r *redis.ClusterClient) *steadyWriter {
	ctx, stop := context.WithCancel(context.Background())
	w := &steadyWriter{client: r, stop: stop, over: make(chan struct{})}
	go func() {
		defer close(w.over)
		last := time.Now()
		for i := 0; ctx.Err() == nil && w.failure == nil; i++ {
			if r.Set(context.Background(), writtenKey(i), i, 0).Err() != nil {
				continue // the write was not confirmed
			}
			w.longest, last = max(w.longest, time.Since(last)), time.Now()
			w.confirmed = append(w.confirmed, i)
			w.failure = w.find(i)
		}
	}()
	return w
}

func writtenKey(i int) string { return "written:" + strconv.Itoa(i) }

// find returns an error if a confirmed key is missing. A read that fails is tried again.
func (w *steadyWriter) find(i int) error {
	for end := time.Now().Add(waitTimeout); ; {
		switch v, err := w.client.Get(context.Background(), writtenKey(i)).Int(); {
		case err == nil && v == i:
			return nil
		case err == nil, errors.Is(err, redis.Nil), time.Now().After(end):
			return fmt.Errorf("key %d: %d (%w)", i, v, err)
		}
	}
}

// end stops the writer after the request that is under way.
func (w *steadyWriter) end() {
	w.stop()
	<-w.over
}
