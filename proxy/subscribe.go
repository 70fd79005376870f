package proxy

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/glob"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// Each event loop subscribes once for all its clients, and at every master, because scripts, transactions and keyspace events publish
// wherever their keys are. A cluster brings each message to all its nodes, so there the loop delivers one of the copies (subscribededup.go);
// only keyspace events stay on their node. publish.go has the other direction, subscribegate.go and subscribeahead.go the order of
// subscriptions and requests, subscribeorigin.go planned failovers, and subscribegap.go what happens when messages may be lost.
//
// COMPAT: proxy-messages: messages and replies take different connections.

// topicKind says what a subscription names.
type topicKind uint8

const (
	channelTopic topicKind = iota
	patternTopic
	shardTopic
	topicKinds
)

// prefix returns the letter that the commands and messages of a kind begin with.
func (k topicKind) prefix() string { return [...]string{"", "p", "s"}[k] }

// kindOf returns the kind that a command or a message is about. base is its name for channels.
func kindOf(name, base string) (kind topicKind, ok bool) {
	for kind := range topicKinds {
		if rest, found := strings.CutPrefix(name, kind.prefix()); found && rest == base {
			return kind, true
		}
	}
	return channelTopic, false
}

// topic is what a client can subscribe to.
type topic struct {
	kind topicKind
	name string
}

// topics are the subscriptions of one client.
type topics struct {
	all    map[topic]struct{}
	counts [topicKinds]int
}

// channels are the subscriptions of an event loop's clients.
type channels struct {
	backend.Subscribers
	loopPool   *loopPool
	listeners  map[topic]map[*session]*ticket // with the ticket of each subscription
	expected   map[topic]int                  // number of planned requests
	copies     dedup
	limit      subscriberLimit
	resync     timer.Timer
	advancedAt int64 // when the loop has last sent subscriptions, or a server has answered one
	loggedAt   int64 // when the log was last told of a gap; 0: never

	usesStandbys bool             // a server has said that it can send only its own messages
	barriers     []*barrier       // the oldest first
	succession   timer.Timer      // calls checkSuccession
	lastIdle     *backend.Backend // the server that has become idle last
}

// subscriberState is what channels knows of one subscriber connection.
type subscriberState struct {
	has      map[topic]uint64 // the subscriptions of the connection, each with the number of its request
	asked    []change         // the requests without a reply; backend/backlog.go bounds them
	answered uint64           // number of the newest request with a reply
	copies   copyLog
	coverage

	nodeID  string // see noteNode; may be empty
	origin  originState
	carries bool     // the connection gets the ordinary messages of a cluster; outside of one, it is or was a master's
	barrier *barrier // holds its messages; may be nil
}

// change is a request that begins or ends a subscription.
type change struct {
	topic
	word string
}

// confirms reports whether the server has confirmed the connection's subscription to a topic.
func (st *subscriberState) confirms(t topic) bool { return st.has[t] != 0 && st.has[t] <= st.answered }

func stateOf(e *backend.Subscriber) *subscriberState { return e.Data.(*subscriberState) }

func (c *channels) init(b *loopPool) {
	c.loopPool = b
	c.Subscribers.Init(&b.group, backend.Kind{Proto: 2}, c)
	c.listeners, c.resync.Fn = map[topic]map[*session]*ticket{}, c.tend
	c.expected, c.succession.Fn = map[topic]int{}, c.checkSuccession
	c.copies.init(c)
	c.limit.init(b)
}

// belongs reports whether a connection has to subscribe to a topic.
func (c *channels) belongs(t topic, e *backend.Subscriber) bool {
	st := stateOf(e)
	switch {
	case c.listeners[t] == nil && c.expected[t] == 0:
		return false
	case st.hasOrigin() && !t.isCopied(e.Conn.Backend):
		return true
	case t.needsSlot(e.Conn.Backend): // only one node accepts it
		return c.isRoutedTo(t, e)
	}
	return st.carries
}

// sync subscribes a connection to a topic, or unsubscribes it, as it belongs.
func (c *channels) sync(t topic, e *backend.Subscriber) {
	st := stateOf(e)
	belongs := c.belongs(t, e)
	if !belongs {
		delete(st.owned, t)
	} else if t.kind == shardTopic && c.loopPool.masterOf([]byte(t.name)) == e.Conn.Backend {
		st.owned[t] = true
	}
	if belongs == (st.has[t] != 0) {
		return
	}
	word := t.kind.prefix() + "subscribe"
	if belongs {
		st.has[t] = st.answered + uint64(len(st.asked)) + 1
	} else {
		if t.kind == shardTopic && st.confirms(t) { // if there are subscribers, their channel has moved, and its last messages may be on their way
			c.disconnect(t, e.Conn.Backend, everybody)
		}
		delete(st.has, t)
		word = t.kind.prefix() + "unsubscribe"
	}
	st.asked = append(st.asked, change{t, word})
	e.Send(wire.Words(word, t.name)...)
}

// subscribersFor returns the connections whose servers have to confirm a change of some channels or patterns.
func (c *channels) subscribersFor(kind topicKind, names [][]byte) []*backend.Subscriber {
	b := c.loopPool
	return slices.DeleteFunc(c.List(), func(e *backend.Subscriber) bool {
		if !c.isMaster(e) {
			return stateOf(e).origin != originSource
		}
		owns := func(name []byte) bool { return b.masterOf(name) == e.Conn.Backend }
		return kind == shardTopic && b.layout.options.Kind == Cluster && !slices.ContainsFunc(names, owns)
	})
}

// tend brings connections and subscriptions in line with the layout.
func (c *channels) tend() {
	c.findStandbys()
	c.Subscribers.Maintain()
	for _, e := range c.ByBackend {
		switch st, may := stateOf(e), c.mayCarry(e); {
		case may && !st.carries:
			c.review(e)
		case !may && st.carries && st.origin == originIdle && e.Conn.Backend.Server.InCluster:
			c.stopCarrying(e)
		}
	}
	for t := range c.listeners {
		if t.kind == shardTopic {
			c.syncAll(t)
		}
	}
}

// review gives a connection the subscriptions that it lacks, after its server's part has changed.
func (c *channels) review(e *backend.Subscriber) {
	st := stateOf(e)
	begins := !st.carries && c.mayCarry(e)
	st.carries = st.carries || begins
	for t := range c.listeners {
		c.sync(t, e)
	}
	for t := range c.expected {
		c.sync(t, e)
	}
	if begins {
		c.beginCoverage(e)
	}
}

func (c *channels) syncAll(t topic) {
	for _, e := range c.ByBackend {
		c.sync(t, e)
	}
}

// join subscribes a client, and reports whether it was not subscribed before.
func (c *channels) join(s *session, t topic, by *ticket) bool {
	if s.topics == nil {
		s.topics = &topics{all: map[topic]struct{}{}}
		s.review()
	}
	if _, has := s.topics.all[t]; has {
		return false
	}
	s.topics.all[t] = struct{}{}
	s.topics.counts[t.kind]++
	if c.listeners[t] == nil {
		c.listeners[t] = map[*session]*ticket{}
		c.loopPool.pool.audience.subscriptions.Add(1)
	} else {
		c.loopPool.pool.audience.add(t, 1)
	}
	c.listeners[t][s] = by
	c.syncAll(t)
	return true
}

// leave unsubscribes a client.
func (c *channels) leave(s *session, t topic) {
	if _, has := c.listeners[t][s]; !has {
		return
	}
	delete(s.topics.all, t)
	s.topics.counts[t.kind]--
	if len(s.topics.all) == 0 {
		s.topics = nil
		s.review()
	}
	delete(c.listeners[t], s)
	if len(c.listeners[t]) > 0 {
		c.loopPool.pool.audience.add(t, -1)
		return
	}
	delete(c.listeners, t)
	delete(c.copies.beganAt, t)
	c.loopPool.pool.audience.subscriptions.Add(-1)
	c.syncAll(t)
}

// leaveAll ends all subscriptions of a client.
func (c *channels) leaveAll(s *session) {
	if s.topics == nil {
		return
	}
	for t := range s.topics.all {
		c.leave(s, t)
	}
}

// confirm appends the reply that tells a client of a subscription or its end. name is nil if the client had none to end.
func (s *session) confirm(w *resp.Writer, word string, kind topicKind, name []byte) {
	w.Push(3)
	w.BulkString(word)
	if name == nil {
		w.Null()
	} else {
		w.Bulk(name)
	}
	switch {
	case s.topics == nil:
		w.Int(0)
	case kind == shardTopic:
		w.Int(int64(s.topics.counts[shardTopic]))
	default:
		w.Int(int64(s.topics.counts[channelTopic] + s.topics.counts[patternTopic]))
	}
}

// subscribe serves SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE. The client gets its reply when the servers have the subscriptions.
func (j *job) subscribe(r *rule, args [][]byte, by *ticket) []byte {
	b, w := j.loopPool, j.writer()
	c := &b.channels
	kind, _ := kindOf(r.spec.Name, "subscribe")
	j.awaitMasters()
	if j.canceled {
		return errGone
	}
	if !slices.ContainsFunc(b.group.Masters, func(p *backend.Backend) bool { return p.Server != nil }) {
		return b.NoMaster()
	}
	c.connect()
	var added []topic
	for _, name := range args[1:] {
		if t := (topic{kind, string(name)}); c.join(j.session, t, by) {
			added = append(added, t)
		}
		j.confirm(w, r.spec.Name, kind, append([]byte{}, name...))
	}
	c.advancedAt = j.loop.now()
	if len(added) > 0 && by.isReliedOn() { // a request has passed while the job has waited
		j.conn.Close()
	}
	refusal := j.awaitConfirmation(added, args[1:], by)
	if refusal == nil {
		return w.B
	}
	for _, t := range added {
		c.leave(j.session, t)
	}
	return refusal
}

// awaitConfirmation waits until the servers have some topics of one kind, and returns the error of one that refuses them. A server that
// is away gets the subscriptions when it is back.
func (j *job) awaitConfirmation(topics []topic, names [][]byte, by *ticket) (refusal []byte) {
	b := j.loopPool
	c := &b.channels
	lacks := func(e *backend.Subscriber) bool {
		return slices.ContainsFunc(topics, func(t topic) bool { return c.belongs(t, e) && !stateOf(e).confirms(t) })
	}
	isSlow := func(e *backend.Subscriber) bool { return !c.answersSoon(e.Conn.Backend) }
	for try := 0; len(topics) > 0; try++ {
		tried, all := b.layout, c.subscribersFor(topics[0].kind, names)
		someSlow := slices.ContainsFunc(all, isSlow)
		// A shard channel is also awaited at the other masters, unless they are slow: its slot may be about to arrive there.
		// The channel's own masters are asked even if they have confirmed: catchUp gives up on a silent server only if another answers.
		prompt := slices.DeleteFunc(c.subscribersFor(channelTopic, nil), func(e *backend.Subscriber) bool {
			return isSlow(e) || !lacks(e) && !slices.Contains(all, e)
		})
		if slices.ContainsFunc(prompt, lacks) {
			j.catchUp(prompt)
		}
		if someSlow && slices.ContainsFunc(all, lacks) {
			by.release()
			j.catchUp(all)
		}

		refusal, by.refusal = by.refusal, nil
		until := b.group.WaitDeadline(j.since)
		if backend.RefusalOf(refusal, tried.settings) == backend.NotRefused || j.canceled || j.loop.now() >= until {
			break
		}
		j.pause(try, until, tried)
		c.tend()
	}
	return forClient(refusal, b.layout.settings)
}

// connect makes the subscriber connections. The other event loops make theirs too, so that their first subscribers need not wait for it.
func (c *channels) connect() {
	if !c.Wanted {
		for _, b := range c.loopPool.pool.loopPools {
			b.loop.net.Post(func() { b.channels.Want(!b.group.Ended) })
		}
	}
	c.Want(true)
}

// answersSoon reports whether a server is not known to be down or stalled.
func (c *channels) answersSoon(p *backend.Backend) bool {
	e := c.ByBackend[p]
	if e != nil && e.SilentFor(backend.SilenceShort+p.RoundTrip()) {
		return false
	}
	connected := e != nil && e.Conn.Ready()
	return p.Server != nil && (connected || !p.Down()) && !slices.ContainsFunc(p.Shared, (*backend.Conn).Stalled)
}

// unsubscribe serves UNSUBSCRIBE, PUNSUBSCRIBE and SUNSUBSCRIBE.
func (j *job) unsubscribe(r *rule, args [][]byte) []byte {
	c, w, names := &j.loopPool.channels, j.writer(), args[1:]
	kind, _ := kindOf(r.spec.Name, "unsubscribe")
	w.B, j.pushes = j.pushes, nil // messages that have come already go first
	if len(names) == 0 && j.topics != nil {
		for t := range j.topics.all {
			if t.kind == kind {
				names = append(names, []byte(t.name))
			}
		}
		slices.SortFunc(names, bytes.Compare)
	}
	if len(names) == 0 {
		j.confirm(w, r.spec.Name, kind, nil)
	}
	for _, name := range names {
		c.leave(j.session, topic{kind, string(name)})
		j.confirm(w, r.spec.Name, kind, append([]byte{}, name...))
	}
	if !j.continuesSeries() {
		j.catchUp(c.subscribersFor(kind, names)) // PUBLISH does not count the client any more
	}
	return w.B
}

// Opened implements backend.Listener.
func (c *channels) Opened(e *backend.Subscriber) {
	e.Data = &subscriberState{has: map[topic]uint64{}, coverage: coverage{owned: map[topic]bool{}}}
	c.noteNode(e)
	c.askOrigin(e)
	c.review(e)
	if !e.Pinging() {
		e.Ping(func([]byte, bool) {})
	}
}

// Closed implements backend.Listener.
func (c *channels) Closed(e *backend.Subscriber) {
	c.copies.ended(e)
	c.endCoverage(e)
}

// Received implements backend.Listener.
func (c *channels) Received(e *backend.Subscriber, v *resp.Value) {
	st := stateOf(e)
	switch origin := originIn(v); {
	case st.origin == originAsked:
		c.originAnswered(e, origin)
	case origin != originUnknown:
		c.originChanged(e, origin)
	case v.IsError() && len(st.asked) > 0:
		c.answered(e, v.AppendWire(nil))
	case len(v.Elems) >= 3:
		c.receivedPush(e, v)
	}
}

// receivedPush handles a message, or the confirmation of a change.
func (c *channels) receivedPush(e *backend.Subscriber, v *resp.Value) {
	st := stateOf(e)
	word, channel, text := string(v.Elems[0].Str), v.Elems[len(v.Elems)-2].Str, v.Elems[len(v.Elems)-1].Str
	kind, isMessage := kindOf(word, "message")
	t, event := topic{kind, string(v.Elems[1].Str)}, isEventChannel(channel)
	switch {
	case !isMessage && len(st.asked) > 0 && st.asked[0].word == word && st.asked[0].name == t.name:
		c.answered(e, nil)
	case word == "sunsubscribe" && st.confirms(topic{shardTopic, t.name}): // the node has given the slot away
		t.kind = shardTopic
		delete(st.has, t)
		c.disconnect(t, e.Conn.Backend, everybody)
		c.resyncSoon()
	case !isMessage, !st.confirms(t), event && (isMark(channel) || isMark(text)):
		// A message of a subscription that has ended is not for the clients of the next one, who would see a gap behind it.
	case st.origin == originIdle && (event || string(channel) == command.HelloChannel):
		// These concern only the replica. What clients publish there counts: they may not know yet that it is no longer the master.
	case e.Conn.Backend.Server.InCluster && !event && kind != shardTopic:
		if st.carries {
			c.copies.heard(e, t, v)
		}
	case !event && st.barrier == nil && len(c.listeners[t]) >= shareOwnersMin && len(text) <= runMessageMax:
		c.deliverRun(e, t, v.AppendWire(nil), len(text))
	default:
		c.deliverInOrder(e, t, v.AppendWire(nil))
	}
}

// answered handles the reply to the oldest request of a connection. refusal is the reply if it is an error.
func (c *channels) answered(e *backend.Subscriber, refusal []byte) {
	st := stateOf(e)
	t := st.asked[0].topic
	st.asked[0], st.asked = change{}, st.asked[1:]
	st.answered++
	c.advancedAt = max(c.advancedAt, c.loopPool.loop.net.Now)
	if st.has[t] != st.answered {
		return // the subscription has ended since
	}
	if refusal == nil {
		c.confirmed(t, e)
		return
	}

	delete(st.has, t)
	if c.dependsOn(t, e) {
		c.disconnect(t, e.Conn.Backend, thoseWhoRely)
	}
	for _, by := range c.listeners[t] {
		if !by.finished && c.isMaster(e) {
			by.refusal = refusal
		}
	}
	if backend.RefusalOf(refusal, c.loopPool.layout.settings) != backend.NotRefused && c.isMaster(e) {
		c.resyncSoon()
	}
}

// resyncSoon subscribes to shard channels anew, a moment later: a node has refused one, or given one away.
func (c *channels) resyncSoon() {
	c.loopPool.pool.refreshMasters()
	c.resyncAfter(pauseMax)
}

func (c *channels) resyncAfter(delay time.Duration) { c.loopPool.loop.timers.Soon(&c.resync, delay) }

// A run is consecutive messages of one channel that have arrived together. Many clients get it in one step each.
const (
	runMessageMax = 4 << 10 // bytes of the text of its first message
	runMax        = 8 << 10 // bytes at which it takes no further message
)

// deliverRun is deliver for a message whose text has some bytes, and for the rest of its run.
func (c *channels) deliverRun(e *backend.Subscriber, t topic, run []byte, textSize int) {
	head := run[:len(run)-len(resp.AppendBulkHead(nil, textSize))-textSize-len("\r\n")]
	var starts []int
	for len(run) < runMax {
		message := e.TakeNext(head)
		if message == nil {
			break
		}
		starts = append(starts, len(run))
		run = append(run, message...)
	}
	c.deliver(t, run, starts...)
}

// deliver sends a message to the clients of a topic. The message belongs to them from now on. If it is a run, starts says where its
// further messages begin.
func (c *channels) deliver(t topic, message []byte, starts ...int) {
	listeners := c.listeners[t]
	var push []byte // the message as RESP3 has it
	setType := func(b []byte, kind byte) []byte {
		b[0] = kind
		for _, at := range starts {
			b[at] = kind
		}
		return b
	}
	setType(message, '*')
	for s := range listeners {
		if s.revokedAtNode() {
			continue
		}
		b := message
		if s.kind.Proto == 3 {
			if push == nil {
				push = setType(slices.Clone(message), '>')
			}
			b = push
		}
		s.share(b, len(listeners))
	}
}

// audience counts the subscribers that servers do not know of: an event loop subscribes once for any number of clients.
type audience struct {
	size          atomic.Int64 // sum of all counts
	subscriptions atomic.Int64 // those of the event loops, which the servers do know of

	mu     sync.Mutex
	counts [topicKinds]map[string]int64

	patterns glob.Index[string] // the names in counts[patternTopic]
	entries  map[string]*glob.Entry[string]
}

func (a *audience) add(t topic, n int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.counts[t.kind] == nil {
		a.counts[t.kind] = map[string]int64{}
	}
	a.counts[t.kind][t.name] += n
	if a.counts[t.kind][t.name] == 0 {
		delete(a.counts[t.kind], t.name)
	}
	if t.kind == patternTopic {
		a.indexLocked(t.name)
	}
	a.size.Add(n)
}

// indexLocked updates the index after the count of a pattern has changed.
func (a *audience) indexLocked(pattern string) {
	entry, counted := a.entries[pattern], a.counts[patternTopic][pattern] != 0
	if entry == nil && counted {
		if a.entries == nil {
			a.entries = map[string]*glob.Entry[string]{}
		}
		a.entries[pattern] = a.patterns.Add([]byte(pattern), pattern)
	} else if entry != nil && !counted {
		entry.Remove()
		delete(a.entries, pattern)
	}
}

// of returns the count of a channel. withPatterns adds the counts of the patterns that match it.
func (a *audience) of(kind topicKind, channel []byte, withPatterns bool) int64 {
	if a.size.Load() == 0 {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	n := a.counts[kind][string(channel)]
	if withPatterns {
		var few [4]string
		for _, pattern := range a.patterns.AppendMatches(few[:0], channel) {
			n += a.counts[patternTopic][pattern]
		}
	}
	return n
}

// countSubscribers serves PUBSUB NUMSUB and PUBSUB SHARDNUMSUB.
func (j *job) countSubscribers(r *rule, args [][]byte) []byte {
	kind, w := channelTopic, j.writer()
	if r.spec.Name == "shardnumsub" {
		kind = shardTopic
	}
	w.Array(2 * len(args[2:]))
	for _, channel := range args[2:] {
		key := channel
		if kind != shardTopic || j.loopPool.layout.options.Kind != Cluster {
			key = j.liveKey(j.kind, channel)
		}
		reply := j.run(newSubrequest(key, true, args[0], args[1], channel))
		pair := wire.Elements(reply)
		if len(pair) != 2 {
			return reply
		}
		n, _ := num.ParseInt64(wire.Text(pair[1])) // what is no number counts as no subscriber
		w.Bulk(channel)
		w.Int(n + j.loopPool.pool.audience.of(kind, channel, false))
	}
	return w.B
}

// listSubscriptions serves PUBSUB CHANNELS and PUBSUB NUMPAT. Every master has the subscriptions of the proxies, so those that are down or
// hang are left out.
func (j *job) listSubscriptions(r *rule, args [][]byte) []byte {
	b := j.loopPool
	if b.hasChoice() {
		live := slices.DeleteFunc(slices.Clone(b.group.Masters), func(p *backend.Backend) bool { return !j.responsive(p, j.kind, silenceLong) })
		replies, why := j.askEach(live, newSubrequest(nil, true, args...))
		if len(live) > 0 && !slices.Contains(why, backend.Unable) {
			return r.merge(nil, replies, nil)
		}
	}
	return j.everywhere(r, args)
}
