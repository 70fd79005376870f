package route

import (
	"hash/maphash"
	"time"

	"kvorum/resp"
)

// A cluster brings each message to all its nodes, so an event loop gets it from every master, and messages have no IDs. The loop
// delivers what one subscriber connection sends, the primary, which keeps the order of each publisher. A second one, the standby, is
// compared with the primary by the content of the messages:
//
//	primary   a b c  (hangs)
//	standby   a b c d e        d and e are ahead: the standby is promoted, and they are delivered
//
//	primary   a b c  (ends)
//	standby   a                b and c are behind: the standby is promoted, and they are skipped when it sends them
//
// Now and then only one of the two gets a message, as when a subscription begins. Such a message is forgotten when the other server has
// answered a PING without having sent it. So the comparison has no effect while the primary works, and a mismatch costs a lost or repeated
// message only if the primary fails in the same moment.
//
// Cost: a hash of each message from both connections, and a copy of those that are ahead.

// dedup chooses the copy of each message of a cluster that the clients of an event loop get.
type dedup struct {
	channels         *channels
	primary, standby *ear // each may be nil

	ahead   messageLog // sent by the standby and not by the primary
	behind  messageLog // delivered, and not sent by the standby
	repeats messageLog // delivered before the primary was promoted, and not sent by it

	seed  maphash.Seed
	timer timer
}

// compareEvery is how often the logs are looked at while they have messages.
const compareEvery = 100 * time.Millisecond

func (d *dedup) init(c *channels) {
	d.channels, d.seed, d.timer.fn = c, maphash.MakeSeed(), d.compare
}

// heard is told of each copy of a message. v is borrowed.
func (d *dedup) heard(e *ear, t topic, v *resp.Value) {
	c := d.channels
	if d.primary == nil {
		d.primary = d.firstPrimary(e)
	}
	if d.standby == nil {
		d.chooseStandby()
	}
	if e != d.primary && e != d.standby {
		return
	}

	lp := c.branch.loop
	m := loggedMessage{at: lp.net.Now}
	for i := range v.Elems {
		m.hash = 31*m.hash + maphash.Bytes(d.seed, v.Elems[i].Str)
	}
	lp.soon(&d.timer, compareEvery)
	if e == d.standby {
		if !d.behind.match(m.hash) {
			m.topic, m.wire = t, v.AppendWire(nil)
			d.ahead.add(m)
		}
		return
	}
	if len(c.all) > 1 && !d.ahead.match(m.hash) {
		d.behind.add(m)
	}
	if !d.repeats.match(m.hash) {
		c.deliver(t, v.AppendWire(nil))
	}
}

// firstPrimary returns the connection to the proxy's own node if there is one, else that on which a message has just come.
func (d *dedup) firstPrimary(sender *ear) *ear {
	for p, e := range d.channels.all {
		if p.isOwnNode() && e.link.state == ready {
			return e
		}
	}
	return sender
}

// chooseStandby looks for a standby. A server that has just woken up is none: it may still send messages that were delivered long ago.
func (d *dedup) chooseStandby() {
	now := d.channels.branch.loop.net.Now
	for _, e := range d.channels.all {
		steady := !e.silentFor(silenceShort) && (e.wokeAt == 0 || now-e.wokeAt > int64(silenceShort))
		if e != d.primary && e.link.state == ready && steady {
			d.standby = e
			return
		}
	}
}

// ended is told of each subscriber connection that has ended.
func (d *dedup) ended(e *ear) {
	switch e {
	case d.primary:
		d.promote()
	case d.standby:
		d.dropStandby()
	}
}

func (d *dedup) dropStandby() { d.standby, d.ahead = nil, messageLog{} }

// promote makes the standby the primary. Without a standby, the sender of the next message is.
func (d *dedup) promote() {
	missed := d.ahead
	d.primary = d.standby
	d.repeats, d.behind = d.behind, messageLog{}
	d.dropStandby()
	if d.primary != nil {
		d.chooseStandby()
	}
	for !missed.empty() {
		m := missed.pop()
		d.channels.deliver(m.topic, m.wire)
	}
}

// compare replaces a connection that hangs, and forgets the messages that a working one is not going to send.
func (d *dedup) compare() {
	if d.standby != nil && d.standby.silentFor(silenceShort) {
		d.dropStandby()
		d.chooseStandby()
	}
	if !d.ahead.empty() && d.primary.silentFor(silenceShort) {
		d.promote()
	}

	// What is ahead is kept only briefly, as it might be delivered twice. The hashes of what is behind keep a server that lags from that.
	lp := d.channels.branch.loop
	now := lp.now()
	if !d.ahead.empty() || !d.repeats.empty() {
		whenCaughtUp(&d.primary, func() {
			d.ahead.forgetBefore(now - int64(silenceShort))
			d.repeats.forgetBefore(now - int64(silenceLong))
		})
	}
	if !d.behind.empty() {
		whenCaughtUp(&d.standby, func() { d.behind.forgetBefore(now - int64(silenceLong)) })
	}
	if !d.ahead.empty() || !d.behind.empty() || !d.repeats.empty() {
		lp.soon(&d.timer, compareEvery)
	}
}

// whenCaughtUp calls fn when the connection that has a role has answered a PING, and at once if no connection has the role. It does
// nothing while an earlier PING has no answer.
func whenCaughtUp(role **ear, fn func()) {
	switch e := *role; {
	case e == nil:
		fn()
	case len(e.pings) == 0:
		e.ping(func(_ []byte, heard bool) {
			if heard && *role == e {
				fn()
			}
		})
	}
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

// forgetBefore takes the messages out that are older than a time.
func (l *messageLog) forgetBefore(at int64) {
	for !l.empty() && l.entries[0].at < at {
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
