package proxy

import (
	"hash/maphash"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// A cluster brings each message to all its nodes, so an event loop gets it from every master, and messages have no IDs. The loop
// delivers what one subscriber connection sends, the primary, which keeps the order of each publisher. Every connection is compared with
// what has been delivered, by the content of the messages, so that any one can take over, however many masters fail together:
//
//	primary   a b c  (hangs)
//	other     a b c d e        d and e are ahead: this connection is promoted, and they are delivered
//
//	primary   a b c  (ends)
//	other     a                b and c are behind: they are skipped when this connection sends them, also as the primary
//
// Now and then only some connections get a message. If its subscription or its connection has just begun, it is forgotten when the other
// server has answered a PING without having sent it. Otherwise the cluster bus has lost or delayed it, and it is delivered soon. While the
// primary lacks such messages, the first copy of each is delivered at once, and the primary cannot overtake it when its link returns.
//
// Cost: a hash of each message from each connection, and a copy of those that are ahead.

// dedup chooses the copy of each message of a cluster that the clients of an event loop get.
type dedup struct {
	channels *channels
	primary  *backend.Subscriber // may be nil
	madeAt   int64
	seed     maphash.Seed
	timer    timer.Timer
	beganAt  map[topic]*backend.Subscriber // for topics with listeners: the connection of the first delivered message
}

// copyLog is how one subscriber connection differs from what has been delivered.
type copyLog struct {
	ahead  messageLog // sent by the connection, and not delivered
	behind messageLog // delivered, and not sent by the connection

	// untracked says that behind is incomplete: the connection was silent for too many messages. What it sends is ignored
	// until its server has been awake for a moment, because it may have been delivered long ago.
	untracked bool
}

const (
	compareEvery = 100 * time.Millisecond // how often the logs are checked while they have messages
	behindMax    = 1 << 14                // most messages that are remembered for a server that hangs, or lacks a link
	busDelayMax  = time.Minute            // how late a link of the cluster bus that was cut may bring a message
)

func (d *dedup) init(c *channels) {
	d.channels, d.madeAt, d.seed, d.timer.Fn = c, c.loopPool.loop.now(), maphash.MakeSeed(), d.compare
	d.beganAt = map[topic]*backend.Subscriber{}
}

// heard is told of each copy of a message. v is borrowed.
func (d *dedup) heard(e *backend.Subscriber, t topic, v *resp.Value) {
	if d.primary == nil {
		d.promote(d.firstPrimary(e))
	}
	log := &stateOf(e).copies
	if log.untracked && e != d.primary && !e.AwakeFor(backend.SilenceShort) {
		return
	}
	log.untracked = false

	lp := d.channels.loopPool.loop
	lp.timers.Soon(&d.timer, compareEvery)
	m := loggedMessage{at: lp.net.Now, topic: t}
	for i := range v.Elems {
		m.hash = 31*m.hash + maphash.Bytes(d.seed, v.Elems[i].Str)
	}
	if log.behind.match(m.hash) {
		return
	}
	m.wire = v.AppendWire(nil)
	if e == d.primary {
		d.deliver(e, m)
		return
	}
	log.ahead.add(m)
	if !stateOf(d.primary).copies.behind.empty() {
		d.deliverLate(e, never)
	}
}

// deliver gives a message of one connection to the clients, and notes this for the others.
func (d *dedup) deliver(from *backend.Subscriber, m loggedMessage) {
	now := d.channels.loopPool.loop.net.Now
	for _, e := range d.channels.ByBackend {
		switch log := &stateOf(e).copies; {
		case e == from || log.untracked || !stateOf(e).carries:
		case !log.ahead.match(m.hash):
			log.behind.add(loggedMessage{at: now, hash: m.hash, topic: m.topic})
		}
	}
	if d.beganAt[m.topic] == nil && d.channels.listeners[m.topic] != nil {
		d.beganAt[m.topic] = from
	}
	d.channels.deliver(m.topic, m.wire)
}

// firstPrimary returns the connection to the proxy's own node if there is one, else that on which a message has just come. It prefers
// those without a gap, and avoids an own node that has just started: the others may not have connected to it yet.
func (d *dedup) firstPrimary(sender *backend.Subscriber) *backend.Subscriber {
	b := d.channels.loopPool
	rank := func(e *backend.Subscriber) int {
		switch {
		case !stateOf(e).gapless:
			return 0
		case !b.isOwnNode(e.Conn.Backend):
			return 2
		case b.loop.now()-d.madeAt < int64(silenceLong):
			return 1
		}
		return 3
	}
	best := sender
	for _, e := range d.channels.ByBackend {
		if rank(e) > rank(best) {
			best = e
		}
	}
	return best
}

// ended is told of each subscriber connection that has ended.
func (d *dedup) ended(e *backend.Subscriber) {
	if e == d.primary {
		d.promote(d.furthestAhead())
	} else {
		d.deliverLate(e, never) // its server may have crashed before it has told the others
	}
}

// forgetDelivered is called when a master has failed, and all subscribers have been disconnected. Its last messages may never reach the
// others, and the next subscribers must not miss new ones with the same text. A server that hangs still has its copies to send.
func (d *dedup) forgetDelivered() {
	for _, e := range d.channels.ByBackend {
		if !e.SilentFor(backend.SilenceShort) {
			stateOf(e).copies.behind = messageLog{}
		}
	}
}

// furthestAhead returns the connection without a gap that has the most messages that were not delivered; nil if none has any.
func (d *dedup) furthestAhead() (best *backend.Subscriber) {
	longest := 0
	for _, e := range d.channels.ByBackend {
		if n := len(stateOf(e).copies.ahead.entries); n > longest && stateOf(e).gapless {
			best, longest = e, n
		}
	}
	return best
}

// promote makes a connection the primary. With nil, the sender of the next message is.
func (d *dedup) promote(e *backend.Subscriber) {
	d.primary = e
	for e != nil && !stateOf(e).copies.ahead.empty() {
		d.deliver(e, stateOf(e).copies.ahead.pop())
	}
}

// compare replaces a primary that hangs or has ended, and forgets the messages that a working connection is not going to send.
func (d *dedup) compare() {
	if next := d.furthestAhead(); next != nil && (d.primary == nil || d.primary.SilentFor(backend.SilenceShort)) {
		d.promote(next)
	}

	// What is ahead is kept only briefly, as it might be delivered twice. The hashes of what is behind keep a server that lags from that.
	lp := d.channels.loopPool.loop
	now := lp.now()
	for _, e := range d.channels.ByBackend {
		d.deliverLate(e, now-int64(compareEvery/2)) // before a publisher turns from a silent master to another one
	}
	someAhead, someBehind := d.furthestAhead() != nil, false
	for _, e := range d.channels.ByBackend {
		log := &stateOf(e).copies
		if e != d.primary && len(log.behind.entries) > behindMax && e.SilentFor(backend.SilenceShort) {
			*log = copyLog{untracked: true}
		}
		someBehind = someBehind || !log.behind.empty()
		holdsUp := someAhead && e == d.primary
		if e.Pinging() || log.behind.empty() && !holdsUp {
			continue
		}
		e.Ping(func(_ []byte, heard bool) {
			if heard {
				d.caughtUp(e, now)
			}
		})
	}
	if someAhead || someBehind {
		lp.timers.Soon(&d.timer, compareEvery)
	}
}

// caughtUp is called when a server has answered a PING that was sent at a time.
func (d *dedup) caughtUp(e *backend.Subscriber, askedAt int64) {
	if e.AwakeFor(silenceLong) { // a server that wakes up may answer before it reads the messages of the other nodes
		d.forgetBehind(e, askedAt)
	}
	if e != d.primary {
		return
	}
	before := askedAt - int64(backend.SilenceShort)
	for _, other := range d.channels.ByBackend {
		d.deliverLate(other, before)
		for ahead := &stateOf(other).copies.ahead; ahead.hasBefore(before); {
			ahead.pop() // deliverLate has stopped at it
			d.deliverLate(other, before)
		}
	}
}

// forgetBehind forgets the delivered messages that a connection is not going to send, although its server was awake at a time.
func (d *dedup) forgetBehind(e *backend.Subscriber, awakeAt int64) {
	for behind := &stateOf(e).copies.behind; behind.hasBefore(awakeAt - int64(silenceLong)); behind.pop() {
		m := &behind.entries[0]
		mayBeOnBus := m.at >= awakeAt-int64(busDelayMax) && d.channels.wasSubscribed(m.topic, m.at)
		if mayBeOnBus && len(behind.entries) <= behindMax {
			return
		}
	}
}

// deliverLate delivers the messages that a connection has sent before a time, and that the primary should have sent too. It stops at
// one that may be older than delivered ones, which caughtUp forgets.
func (d *dedup) deliverLate(e *backend.Subscriber, before int64) {
	st := stateOf(e)
	for ahead := &st.copies.ahead; st.gapless && ahead.hasBefore(before) && d.isInOrder(e, &ahead.entries[0]); {
		d.deliver(e, ahead.pop())
	}
}

// isInOrder reports whether a connection's message continues what has been delivered. A subscription begins at another message on each
// connection, so at first only one of them may deliver.
func (d *dedup) isInOrder(e *backend.Subscriber, m *loggedMessage) bool {
	if first := d.beganAt[m.topic]; first == nil || first == e {
		return d.channels.wasSubscribed(m.topic, m.at)
	}
	return d.channels.wasSubscribed(m.topic, m.at-int64(backend.SilenceShort))
}

// messageLog is a queue of messages that one connection has sent and another one is expected to send, perhaps in another order. A
// message that has been matched stays in entries until it is the oldest. The zero value is empty.
type messageLog struct {
	entries []loggedMessage // the first one is not matched
	counts  map[uint64]matchCount
}

// loggedMessage is an entry of a messageLog.
type loggedMessage struct {
	at    int64
	hash  uint64
	topic topic
	wire  []byte // nil if the message has been delivered
}

// matchCount counts the entries that have one hash. The oldest of them are the matched ones.
type matchCount struct{ open, matched int }

func (l *messageLog) empty() bool { return len(l.entries) == 0 }

func (l *messageLog) add(m loggedMessage) {
	if l.counts == nil {
		l.counts = map[uint64]matchCount{}
	}
	count := l.counts[m.hash]
	count.open++
	l.counts[m.hash] = count
	l.entries = append(l.entries, m)
}

// match takes the oldest message with a hash out, and reports whether there was one.
func (l *messageLog) match(hash uint64) bool {
	count := l.counts[hash]
	if count.open == 0 {
		return false
	}
	l.counts[hash] = matchCount{count.open - 1, count.matched + 1}
	l.trim()
	return true
}

// pop takes the oldest message out. The log is not empty.
func (l *messageLog) pop() loggedMessage {
	m := l.entries[0]
	l.match(m.hash)
	return m
}

// hasBefore reports whether the log has a message that is older than a time.
func (l *messageLog) hasBefore(at int64) bool { return !l.empty() && l.entries[0].at < at }

// forgetBefore takes the messages out that are older than a time.
func (l *messageLog) forgetBefore(at int64) {
	for l.hasBefore(at) {
		l.pop()
	}
}

// trim removes matched messages from the front of entries.
func (l *messageLog) trim() {
	for !l.empty() {
		hash := l.entries[0].hash
		count := l.counts[hash]
		if count.matched == 0 {
			return
		}
		count.matched--
		if count == (matchCount{}) {
			delete(l.counts, hash)
		} else {
			l.counts[hash] = count
		}
		l.entries[0] = loggedMessage{}
		l.entries = l.entries[1:]
	}
}
