package server

import (
	"context"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/rules/cluster"
)

// Many clients look for a slot's master only after MOVED or a disconnection. A restarted master that has been replaced would keep them
// for its whole load, during which it is off the bus. So it asks its replicas meanwhile, and redirects to one that is a master.
//
// COMPAT: cluster-loading: Redis replies CLUSTERDOWN until the load has ended.

// The times between two questions to a replica.
const (
	successorSearch = 100 * time.Millisecond
	successorCheck  = time.Second // once a successor is known, and after an error reply
)

// redirectDuringLoad sends clients to this master's successor, if it gets one, until end is called.
func (c *clustering) redirectDuringLoad() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var replicas []*cluster.Place
	if v := c.latest.Load(); v.HasSlots() && v.Copied == "" && !v.Fenced {
		c.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { replicas = m.ReplicaPlaces() })
	}
	var watchers sync.WaitGroup // one for each replica, so that a silent one delays nothing
	for _, r := range replicas {
		if port := r.PortFor(c.s.cfg.Bool("tls-replication")); r.IP != "" && port != 0 {
			watchers.Go(func() { c.s.guard(nil, func() { c.watchPromotion(ctx, r, client.Address(r.IP, port)) }) })
		}
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

// watchPromotion has a replica shown as the successor for as long as it says that it is a master, and until ctx ends.
func (c *clustering) watchPromotion(ctx context.Context, replica *cluster.Place, address string) {
	defer c.swapSuccessor(replica, nil)
	for pause := successorSearch; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		promoted, err := c.s.repl.IsMasterNode(ctx, address, replica.ID.String())
		if !promoted {
			c.swapSuccessor(replica, nil)
		} else if c.swapSuccessor(nil, replica) {
			c.s.log.Noticef("Replica %s at %s has been promoted. Redirecting clients to it while this node loads.", replica.ID, address)
		}
		pause = successorSearch
		if c.held.Load().successor != nil || client.IsReply(err) {
			pause = successorCheck
		}
	}
}

// swapSuccessor changes the successor that commands see if it is old, and reports whether it was.
func (c *clustering) swapSuccessor(old, next *cluster.Place) (swapped bool) {
	c.holdMu.Lock()
	h := c.held.Load()
	if swapped = h.successor == old; swapped {
		c.held.Store(&holding{slots: h.slots, successor: next, number: h.number + 1})
	}
	c.holdMu.Unlock()
	if swapped {
		c.useNewest()
	}
	return swapped
}
