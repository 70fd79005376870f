package proxy

import (
	"slices"
	"strings"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
)

// A server's subscriber gets every message, or its connection ends. The proxy keeps that promise: it disconnects the subscribers of a
// topic when the subscription at a server that the topic depends on
//
//   - ends, because messages may have been on their way,
//   - begins late, after the clients have had their confirmation or a request has passed it: the server has restarted, is new, or was silent, or
//   - has not begun when the server is replaced, although that server has been up meanwhile.
//
// Without a cluster, every topic depends on every master, since a script can publish on any channel. In a cluster, keyspace events do, and
// a shard channel depends on its master. Other messages reach all masters, so one connection without a gap is enough for them,
// unless a master fails: it replies to a publisher a moment before it has told the others.

// coverage is what a subscriber connection is known to have heard.
type coverage struct {
	// gapless says that the connection has each message of a cluster that has not been delivered: it has overlapped with another such one.
	gapless bool
	// added is not nil while a server that a reload has added is being subscribed to. It has had no requests of the pool before.
	added *ticket
	// drained says that the server has left the pool, and all its messages have come.
	drained bool
	leaving timer.Timer // see keep
	overlap timer.Timer // calls endOverlap

	owned map[topic]bool // the subscribed shard channels whose master the server has been
}

// mayHaveKeptMessages reports whether the server of a connection that has ended may have failed with acknowledged messages.
func mayHaveKeptMessages(e *backend.Subscriber) bool {
	st := stateOf(e)
	return st.origin == originSource || !st.hasOrigin() && e.Conn.Lost
}

// eventPrefixes are the beginnings of the channels of keyspace events.
var eventPrefixes = [...]string{"__keyspace@", "__keyevent@", "__subkey"}

func isEventChannel(name []byte) bool {
	for _, prefix := range eventPrefixes {
		if len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix {
			return true
		}
	}
	return false
}

// mayBeEvent reports whether a channel or a pattern may get keyspace events.
func (t topic) mayBeEvent() bool {
	wild := strings.IndexAny(t.name, `*?[\`)
	if t.kind != patternTopic || wild < 0 {
		return isEventChannel([]byte(t.name))
	}
	literal := t.name[:wild]
	return isEventChannel([]byte(literal)) || slices.ContainsFunc(eventPrefixes[:], func(prefix string) bool { return strings.HasPrefix(prefix, literal) })
}

// isCopied reports whether all messages of a topic reach all masters, as the ordinary ones of a cluster do.
func (t topic) isCopied(p *backend.Backend) bool {
	return p.Server.InCluster && t.kind != shardTopic && !t.mayBeEvent()
}

// needsSlot reports whether only the shard of one slot has the messages of a topic.
func (t topic) needsSlot(p *backend.Backend) bool { return p.Server.InCluster && t.kind == shardTopic }

// isRoutedTo reports whether the pool's requests can cause a message of a topic at a server, and no other server would send it. That
// holds for a master of the layout even if it has said that it is idle: a replica accepts SPUBLISH.
func (c *channels) isRoutedTo(t topic, e *backend.Subscriber) bool {
	p := e.Conn.Backend
	if t.needsSlot(p) {
		return c.loopPool.masterOf([]byte(t.name)) == p
	}
	return c.isMaster(e) && !t.isCopied(p)
}

// dependsOn reports whether a message of a topic may come on one connection and on no other.
func (c *channels) dependsOn(t topic, e *backend.Subscriber) bool {
	st, p := stateOf(e), e.Conn.Backend
	copied := p.Server.InCluster && t.kind != shardTopic
	switch {
	case st.drained, st.added != nil && !st.added.isReliedOn():
		return false
	case copied && st.carries && c.otherCopy(t, e) == nil:
		return true
	case t.isCopied(p), st.origin == originIdle:
		return false
	case t.needsSlot(p) && st.hasOrigin():
		return c.isRoutedTo(t, e) || !c.isMaster(e) && (st.nodeID == "" || st.owned[t])
	}
	return true
}

// otherCopy returns a connection other than e that gets all messages of an ordinary topic of a cluster, or nil.
func (c *channels) otherCopy(t topic, e *backend.Subscriber) *backend.Subscriber {
	for p, other := range c.ByBackend {
		if other != e && p.Server.InCluster && stateOf(other).gapless && stateOf(other).confirms(t) {
			return other
		}
	}
	return nil
}

// beginCoverage is called for a connection that begins to carry ordinary messages, behind its subscriptions.
func (c *channels) beginCoverage(e *backend.Subscriber) {
	st := stateOf(e)
	st.gapless = !slices.ContainsFunc(c.List(), func(other *backend.Subscriber) bool { return len(c.listeners) > 0 && stateOf(other).gapless })
	e.Ping(func(_ []byte, heard bool) {
		st.added.finish()
		st.added = nil
		if heard && !st.gapless {
			st.overlap.Fn = func() { c.endOverlap(st) }
			c.loopPool.loop.timers.Set(&st.overlap, c.loopPool.loop.now()+int64(overlapTime))
		}
	})
}

// overlapTime is how far the nodes of a cluster may be apart with a message. Until then, a new connection can lack messages that others
// are still going to send, and send some that have been delivered before it began.
const overlapTime = time.Second

// endOverlap makes a new connection gapless, when one that has been so has caught up.
func (c *channels) endOverlap(st *subscriberState) {
	askedAt := c.loopPool.loop.now()
	for _, other := range c.ByBackend {
		if !stateOf(other).gapless {
			continue
		}
		other.Ping(func(_ []byte, heard bool) {
			if heard && st.carries && !st.gapless {
				st.copies.ahead.forgetBefore(askedAt - int64(backend.SilenceShort))
				st.gapless = true
			}
		})
	}
}

// confirmed is called when a server has begun to send the messages of a topic.
func (c *channels) confirmed(t topic, e *backend.Subscriber) {
	if c.dependsOn(t, e) || stateOf(e).origin == originIdle && c.isRoutedTo(t, e) {
		c.disconnect(t, e.Conn.Backend, thoseWhoRely)
	} else if t.kind != shardTopic && e == c.copies.primary && c.isReliedOn(t) && c.otherCopy(t, e) != nil {
		c.copies.promote(c.otherCopy(t, e))
	}
}

// isReliedOn reports whether some client may take its subscription to a topic to be in force.
func (c *channels) isReliedOn(t topic) bool {
	for _, by := range c.listeners[t] {
		if by.isReliedOn() {
			return true
		}
	}
	return false
}

// wasSubscribed reports whether a client's subscription to a topic has been in force since before a time.
func (c *channels) wasSubscribed(t topic, at int64) bool {
	for _, by := range c.listeners[t] {
		if by.finished && by.finishedAt < at {
			return true
		}
	}
	return false
}

// endCoverage is called when a connection has ended.
func (c *channels) endCoverage(e *backend.Subscriber) {
	b, st := c.loopPool, stateOf(e)
	b.loop.timers.Stop(&st.leaving)
	b.loop.timers.Stop(&st.overlap)
	if b.group.Ended || b.loop.proxy.context.Err() != nil {
		return
	}
	if e.Works {
		e.Conn.Backend.UnsubscribedAt = b.loop.now()
	}
	kept := mayHaveKeptMessages(e)
	for t := range st.has {
		switch {
		case !c.dependsOn(t, e) && !(kept && t.kind != shardTopic):
		case st.confirms(t):
			c.disconnect(t, e.Conn.Backend, everybody)
		case e.Works:
			c.disconnect(t, e.Conn.Backend, thoseWhoRely)
		}
	}
	if !slices.ContainsFunc(c.List(), func(other *backend.Subscriber) bool { return stateOf(other).gapless }) {
		for _, other := range c.ByBackend { // whoever has been there for the gap is gone
			stateOf(other).gapless = stateOf(other).carries
		}
	}
	if kept && e.Works && st.carries { // no subscriber of ordinary messages is left
		c.copies.forgetDelivered()
	}
}

// noteReplaced is called when the loop has a new layout, with the masters of the one before. A master that restarts and is replaced at
// once can take messages before the loop has subscribed there again, and no late confirmation shows that gap.
func (c *channels) noteReplaced(former []*backend.Backend) {
	b := c.loopPool
	for _, p := range former {
		if p.Server == nil || slices.Contains(b.group.Masters, p) || !p.Server.ReachedSince(p.UnsubscribedAt) {
			continue
		}
		e := c.ByBackend[p]
		for t := range c.listeners {
			switch {
			case t.isCopied(p), e != nil && stateOf(e).confirms(t): // its messages have come
			case t.needsSlot(p) && slices.Contains(former, b.masterOf([]byte(t.name))): // it belongs to another shard
			default:
				c.disconnect(t, p, thoseWhoRely)
			}
		}
	}
}

// victims says which subscribers of a topic a gap concerns.
type victims bool

const (
	everybody    victims = true  // also those who await their confirmation: messages may wait behind it
	thoseWhoRely victims = false // see ticket.isReliedOn
)

// gapLogInterval is the shortest time between two log lines of an event loop about disconnected subscribers.
const gapLogInterval = 10 * time.Second

// disconnect ends the connections of the subscribers of a topic, who may have missed a message of a server.
func (c *channels) disconnect(t topic, p *backend.Backend, whom victims) {
	if t == (topic{channelTopic, invalidationChannel}) { // tracking.go tells its subscribers of gaps
		return
	}
	b, closed := c.loopPool, false
	for s, by := range c.listeners[t] {
		if whom == everybody || by.isReliedOn() {
			s.conn.Close()
			closed = true
		}
	}
	if now := b.loop.now(); closed && (c.loggedAt == 0 || now-c.loggedAt >= int64(gapLogInterval)) {
		c.loggedAt = now
		b.loop.proxy.log.Warningf("Pool %s: disconnecting subscribers that may have missed messages of server %s. "+
			"If it has not failed or restarted, check its client-output-buffer-limit for the class pubsub", b.pool.name, p.Server.Title)
	}
}

// layoutChanged is called when the loop has a new layout. before and former are the options and the servers of the one before.
//
// A reload that adds or removes fixed servers leaves no gap: requests wait for the subscriptions at a new server, and a removed one is
// heard out.
func (c *channels) layoutChanged(before *PoolOptions, former []*backend.Backend) {
	b, o := c.loopPool, c.loopPool.layout.options
	resized := o != before && o.Kind == Fixed && before.Kind == Fixed && len(c.listeners) > 0
	if !resized {
		c.tend()
		return
	}
	for p, e := range c.ByBackend {
		if b.deposed(p) {
			c.drain(e)
		}
	}
	c.tend()
	for p, e := range c.ByBackend {
		if !slices.ContainsFunc(former, func(old *backend.Backend) bool { return old.Address() == p.Address() }) && !e.Works && stateOf(e).added == nil {
			stateOf(e).added = b.drawTicket()
		}
	}
}

// keep leaves the connection to a server that has left the pool open, for silenceLong at most.
func (c *channels) keep(e *backend.Subscriber) {
	e.Kept = true
	st := stateOf(e)
	st.leaving.Fn = e.Conn.Close
	c.loopPool.loop.timers.Soon(&st.leaving, silenceLong)
}

// drain closes the connection to a server that has left the pool, when the requests that were under way have had their time.
func (c *channels) drain(e *backend.Subscriber) {
	c.keep(e)
	c.loopPool.loop.timers.Soon(&timer.Timer{Fn: func() {
		if e.Conn.Broken() {
			return
		}
		e.Ping(func(_ []byte, heard bool) {
			if heard && e.Kept {
				stateOf(e).drained = true
				e.Conn.Close()
			}
		})
	}}, backend.DeposedGrace)
}
