package proxy

import (
	"slices"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
	"kvorum/pubsub"
	"kvorum/resp"
)

// A subscription that begins when the proxy hears of a new master comes too late. So the loop also subscribes at the standbys: the
// replicas, and the masters without slots. It asks each server only for the messages that begin there (pubsub/origin.go), and such a node
// accepts shard channels of any slot. A planned failover or a slot migration then changes no subscription, only who sends:
//
//	old master  ─ a ─ b ─ idle ─── PONG
//	new master  ─────────────── source ─ c ─ d       c and d wait for the PONG, since b may still be on its way
//
// Redis, and kvorum up to 0.5.0, do not know this. Their standbys get no subscriptions, and subscribegap.go applies.
//
// The ordinary messages of a cluster reach all its masters anyway (subscribededup.go). Standbys carry them only if there is one master.

// originState is what a server has said about the messages that begin there.
type originState uint8

const (
	originAsked   originState = iota // it has not answered yet
	originUnknown                    // it sends all messages that it hears of
	originSource
	originIdle
)

const (
	// successionMax is how long the pool may lack a master after one has become idle, before its subscribers are disconnected.
	successionMax = 6 * time.Second
	// barrierBytesMax bounds the messages behind a barrier. Above it, the barrier gives up on the servers that it waits for.
	barrierBytesMax = 32 << 20
)

// barrier holds the messages of a server that has taken over keys, until those of the servers that may have had the keys are delivered.
type barrier struct {
	awaited  []*backend.Subscriber
	messages []loggedMessage
	bytes    int
	timer    timer.Timer
}

// hasOrigin reports whether the server sends only its own messages.
func (st *subscriberState) hasOrigin() bool { return st.origin >= originSource }

// askOrigin is called for a new connection, before anything else is sent.
func (c *channels) askOrigin(e *backend.Subscriber) {
	if c.loopPool.layout.options.follows() {
		e.Send(wire.Words("CLIENT", "CAPA", pubsub.OriginCapability)...)
	} else {
		stateOf(e).origin = originUnknown
	}
}

// originIn returns the state that a notice announces; originUnknown for any other value.
func originIn(v *resp.Value) originState {
	switch {
	case len(v.Elems) != 2 || string(v.Elems[0].Str) != pubsub.OriginCapability:
		return originUnknown
	case string(v.Elems[1].Str) == pubsub.Source:
		return originSource
	}
	return originIdle
}

// originAnswered handles the reply to askOrigin.
func (c *channels) originAnswered(e *backend.Subscriber, origin originState) {
	st := stateOf(e)
	st.origin = origin
	if !st.hasOrigin() {
		return
	}
	if !c.usesStandbys {
		c.usesStandbys = true
		c.resyncAfter(0)
	}
	c.review(e)
}

// originChanged handles a notice.
func (c *channels) originChanged(e *backend.Subscriber, origin originState) {
	stateOf(e).origin = origin
	c.loopPool.pool.refreshMasters()
	if origin == originSource {
		c.raiseBarrier(e)
		return
	}
	c.resyncAfter(0)
	c.loopPool.loop.timers.Set(&c.succession, c.loopPool.loop.now()+int64(successionMax))
	c.lastIdle = e.Conn.Backend
}

// checkSuccession disconnects the subscribers of a master that has become idle, unless the loop listens at a source for all keys.
func (c *channels) checkSuccession() {
	for _, p := range c.loopPool.group.Masters {
		if e := c.ByBackend[p]; e == nil || !e.Works || stateOf(e).origin == originIdle {
			for t := range c.listeners {
				if !t.isCopied(c.lastIdle) {
					c.disconnect(t, c.lastIdle, thoseWhoRely)
				}
			}
			return
		}
	}
}

// isMaster reports whether the layout has the server of a connection as a master.
func (c *channels) isMaster(e *backend.Subscriber) bool {
	return slices.Contains(c.loopPool.group.Masters, e.Conn.Backend)
}

// mayCarry reports whether a connection is to get the ordinary messages of a cluster.
func (c *channels) mayCarry(e *backend.Subscriber) bool {
	return c.isMaster(e) || stateOf(e).hasOrigin() && len(c.loopPool.group.Masters) == 1
}

// findStandbys tells Subscribers where the standbys are. A former master that is none stays connected for a moment.
func (c *channels) findStandbys() {
	b := c.loopPool
	wanted := slices.Clone(b.group.Masters)
	for _, s := range b.layout.standbys {
		if c.usesStandbys && !slices.ContainsFunc(wanted, func(p *backend.Backend) bool { return p.Address() == s.Address }) {
			wanted = append(wanted, b.backendOf(s))
		}
	}
	c.Standbys = wanted[len(b.group.Masters):]
	for p, e := range c.ByBackend {
		st := stateOf(e)
		replaced := slices.ContainsFunc(wanted, func(other *backend.Backend) bool { return other != p && other.Address() == p.Address() })
		// A node that has got another address would send its messages on two connections.
		renamed := st.nodeID != "" && !slices.Contains(wanted, p) && slices.ContainsFunc(b.layout.shards, func(sh shard) bool { return sh.id == st.nodeID })
		switch {
		case replaced, renamed:
			e.Conn.Close()
		case slices.Contains(wanted, p):
			c.noteNode(e)
			e.Kept = false
			b.loop.timers.Stop(&st.leaving)
		case st.origin == originSource, st.hasOrigin() && st.carries:
			c.keep(e)
		}
	}
}

// noteNode remembers to which master of a cluster a connection leads.
func (c *channels) noteNode(e *backend.Subscriber) {
	p := e.Conn.Backend
	for _, sh := range c.loopPool.layout.shards {
		if p.Server.InCluster && sh.master != nil && sh.master.Address == p.Address() {
			stateOf(e).nodeID = sh.id
		}
	}
}

// stopCarrying ends the subscriptions of a cluster's former master to ordinary messages, if other connections have them all. The primary
// goes on, since a replica gets these messages too, and a change of the primary is not exact.
func (c *channels) stopCarrying(e *backend.Subscriber) {
	st := stateOf(e)
	if e == c.copies.primary {
		return
	}
	for t := range st.has {
		if t.kind != shardTopic && c.otherCopy(t, e) == nil {
			return
		}
	}
	c.copies.deliverLate(e, never) // the cluster bus may have lost the server's last messages
	st.carries, st.gapless, st.copies = false, false, copyLog{}
	c.review(e)
}

// raiseBarrier holds the further messages of a connection until all other sources have answered a PING.
func (c *channels) raiseBarrier(e *backend.Subscriber) {
	bar := &barrier{}
	for _, other := range c.ByBackend {
		if other == e || stateOf(other).origin != originSource {
			continue
		}
		bar.awaited = append(bar.awaited, other)
		other.Ping(func([]byte, bool) {
			bar.awaited = slices.DeleteFunc(bar.awaited, func(awaited *backend.Subscriber) bool { return awaited == other })
			c.loopPool.loop.net.Post(c.lowerBarriers) // a connection that has ended first disconnects those who may have missed something
		})
	}
	bar.timer.Fn = bar.giveUp
	c.loopPool.loop.timers.Soon(&bar.timer, silenceLong)
	stateOf(e).barrier, c.barriers = bar, append(c.barriers, bar)
	c.lowerBarriers()
}

// giveUp closes the connections that the barrier waits for: their messages would come out of order.
func (bar *barrier) giveUp() {
	for _, e := range slices.Clone(bar.awaited) {
		e.Conn.Close()
	}
}

// lowerBarriers delivers the messages of the oldest barriers that wait for nobody.
func (c *channels) lowerBarriers() {
	for len(c.barriers) > 0 && len(c.barriers[0].awaited) == 0 {
		bar := c.barriers[0]
		c.barriers[0], c.barriers = nil, c.barriers[1:]
		c.loopPool.loop.timers.Stop(&bar.timer)
		for _, m := range bar.messages {
			c.deliver(m.topic, m.wire)
		}
		for _, e := range c.ByBackend {
			if st := stateOf(e); st.barrier == bar {
				st.barrier = nil
			}
		}
	}
}

// deliverInOrder is deliver for a message that comes on one connection only.
func (c *channels) deliverInOrder(e *backend.Subscriber, t topic, message []byte) {
	bar := stateOf(e).barrier
	if bar == nil {
		c.deliver(t, message)
		return
	}
	bar.messages, bar.bytes = append(bar.messages, loggedMessage{topic: t, wire: message}), bar.bytes+len(message)
	if bar.bytes > barrierBytesMax {
		for _, older := range c.barriers {
			older.giveUp()
		}
	}
}
