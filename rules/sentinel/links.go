package sentinel

import (
	"kvorum/rules/machine"
	"math"
	"slices"

	"kvorum/base/logx"
	"kvorum/resp"
)

const (
	tickMs     = 100  // a Tick that comes so much later than it was due shows that this process stood still
	restMs     = 1000 // longest time between two calls of Tick
	waitingMax = 100  // requests without a reply, per instance that a link serves; more are not sent
	dialMin    = 500  // ms; limits of the time that a connection may take
	dialMax    = 2000
	stableMs   = 1000 // a connection that ends sooner does not make the next attempt come sooner
	redialMin  = 20   // ms between two attempts right after a connection was lost
	pingsMin   = 3    // PINGs to a master in the time after which it counts as down, if this is 100 ms at least
)

const helloChannel = "__sentinel__:hello"

// Begin starts the work after all calls of Configure.
func (m *Machine) Begin(nowMs int64) {
	m.now, m.lastTick, m.expected = nowMs, nowMs, nowMs+tickMs
	for _, l := range m.peers {
		l.begin(m.now)
	}
	for _, w := range m.watches {
		m.beginWatch(w)
	}
	m.wakeAll()
}

// beginWatch starts the work for a new master.
func (m *Machine) beginWatch(w *Watch) {
	w.timer.watch, w.joinedAt, w.begunAt = w, m.now, m.now
	for _, n := range w.nodes() {
		n.begin(m.now)
		m.wake(&n.timer)
	}
	m.wake(&w.timer)
	m.noticeOf(w, logx.LevelWarning, "+monitor", m.describe(w.master), "quorum "+itoa(w.Quorum))
}

// Step handles an event.
func (m *Machine) Step(nowMs int64, _ machine.Nothing, e Event) {
	m.now = max(nowMs, m.now)
	switch e := e.(type) {
	case LinkUp:
		if l := m.links[e.Link]; l != nil {
			l.up(e)
		}
	case LinkDown:
		if l := m.links[e.Link]; l != nil {
			l.watchCrash(e)
			l.down(e.Reason)
		}
	case *Received:
		if l := m.links[e.Link]; l != nil {
			l.received(&e.Value)
		}
	case Probed:
		m.probed(e)
	case DeliveryChecked:
		m.deliveryChecked(e)
	case Resolved:
		m.resolved(e)
	}
	m.settle()
}

// settle does what a call has made due. It leaves that to Tick if Tick is late: after a standstill only Tick
// knows how long nobody could hear the answers of others. A command may come before Begin, which starts all work.
func (m *Machine) settle() {
	if m.lastTick != 0 && m.now <= m.expected+tickMs {
		m.work()
		m.expectTick()
	}
}

// nodes returns the master and the replicas.
func (w *Watch) nodes() []*Node {
	return append([]*Node{w.master}, w.replicas...)
}

// addNode adds a data server: the master if w has none yet, else a replica.
func (m *Machine) addNode(w *Watch, a Address) *Node {
	n := &Node{watch: w, Addr: a}
	w.machine = m
	n.commands, n.messages = &instanceLink{machine: m, node: n}, &instanceLink{machine: m, node: n}
	n.timer.node = n
	n.priority = defaultPriority
	if w.master == nil {
		w.master = n
	} else {
		w.replicas = append(w.replicas, n)
		n.saysReplica = true
	}
	n.begin(m.now)
	if m.now != 0 { // else Begin does it
		m.wake(&n.timer)
	}
	return n
}

// begin counts the silence of a server from now on: nobody has asked it anything yet.
func (n *Node) begin(now int64) {
	n.health.begin(now)
	n.saysSince, n.masterChanged = now, now
	n.commands.lostAt, n.messages.lostAt = now, now
}

func (h *health) begin(now int64) {
	*h = health{silentSince: now, pingSent: now, lastValid: now, lastReply: now, answeredAt: h.answeredAt}
}

func (l *instanceLink) begin(now int64) {
	l.health.begin(now)
	l.lostAt = now
}

// dropNode forgets a replica.
func (m *Machine) dropNode(n *Node) {
	m.hangUp(n.commands)
	m.hangUp(n.messages)
	m.forget(&n.timer)
	w := n.watch
	w.replicas = slices.DeleteFunc(w.replicas, func(other *Node) bool { return other == n })
	if w.failover.promoted == n {
		w.failover = failover{}
	}
}

func (m *Machine) forget(t *timer) {
	m.timers.set(t, never)
	t.gone = true
}

// dropLinks closes all connections of w to data servers. They are made again at once.
func (m *Machine) dropLinks(w *Watch) {
	for _, n := range w.nodes() {
		m.hangUp(n.commands)
		m.hangUp(n.messages)
		n.commands.triedAt, n.messages.triedAt = 0, 0
		m.wake(&n.timer)
	}
}

// dropWatch forgets a master with everything that belongs to it.
func (m *Machine) dropWatch(w *Watch) {
	for _, p := range slices.Clone(w.peers) {
		m.dropPeer(p)
	}
	for _, n := range w.nodes() {
		m.dropNode(n)
	}
	m.forget(&w.timer)
	m.watches = slices.DeleteFunc(m.watches, func(other *Watch) bool { return other == w })
}

// dial begins to make a connection.
func (l *instanceLink) dial(a Address, downAfter int64) {
	m := l.machine
	m.lastLink++
	l.id, l.triedAt = m.lastLink, m.now
	m.links[l.id] = l
	m.out = append(m.out, Output{Link: l.id, Do: Dial{l.id, a.Host, a.Port, min(max(downAfter/2, dialMin), dialMax)}})
}

// hangUp closes a connection, if there is one.
func (m *Machine) hangUp(l *instanceLink) {
	if l.id == 0 {
		return
	}
	m.out = append(m.out, Output{Link: l.id, Ends: true, Do: HangUp{l.id}})
	l.closed()
}

// closed notes that a connection has ended or could not be made.
func (l *instanceLink) closed() {
	m := l.machine
	delete(m.links, l.id)
	for i := range l.waiting {
		if r := &l.waiting[i]; r.peer != nil {
			r.peer.asking = false
		}
	}
	if l.open && m.now-l.openedAt >= stableMs {
		l.lostAt = m.now
	}
	l.id, l.open, l.runID, l.waiting = 0, false, "", l.waiting[:0]
	if n := l.node; n != nil && l == n.commands {
		n.infoWaits, n.greeted = false, false
	}
}

// redialAt returns the time of the next attempt to connect: at first often, so that a server that restarts is
// noticed at once, later once per PING period.
func (l *instanceLink) redialAt() int64 {
	m := l.machine
	if l.triedAt == 0 {
		return m.now
	}
	return l.triedAt + min(m.timing.PingPeriod, max(redialMin, (l.triedAt-l.lostAt)/4))
}

func (l *instanceLink) up(e LinkUp) {
	m := l.machine
	l.open, l.openedAt, l.heardAt, l.lastError = true, m.now, m.now, ""
	l.localIP = e.Local
	n := l.node
	if n == nil {
		for _, p := range l.peers {
			if e.Remote != "" {
				p.Addr.IP = e.Remote
			}
		}
		l.logIn(nil, "cmd")
		l.ping(&l.health, nil)
		l.checkPeer()
		m.wake(&l.timer)
		return
	}
	m.reached(n, e.Remote)
	if l == n.messages {
		l.logIn(n.watch, "pubsub")
		l.checkPermissions(n.watch)
		l.send(request{kind: askSubscribe}, n.watch.words("SUBSCRIBE", helloChannel))
	} else {
		n.location = locationUnknown
		l.logIn(n.watch, "cmd")
		l.ping(&n.health, n.watch)
		n.askForInfo()
	}
	m.wake(&n.timer)
}

// logIn sends the password, if there is one, and a name for CLIENT LIST. w is nil for a link to a Sentinel.
func (l *instanceLink) logIn(w *Watch, suffix string) {
	m := l.machine
	user, pass := m.settings.PeerUser, m.settings.PeerPass
	switch {
	case w != nil:
		user, pass = w.AuthUser, w.AuthPass
	case pass == "":
		user, pass = "", m.settings.OwnPass
	}
	if pass != "" && user != "" {
		l.send(request{}, w.words("AUTH", user, pass))
	} else if pass != "" {
		l.send(request{}, w.words("AUTH", pass))
	}
	l.send(request{}, w.words("CLIENT", "SETNAME", "sentinel-"+m.id[:min(8, len(m.id))]+"-"+suffix))
}

func (l *instanceLink) down(reason string) {
	m := l.machine
	wasOpen := l.open
	l.closed()
	if reason != l.lastError {
		l.lastError = reason
		l.logLinkError(reason)
	}
	h, t := &l.health, &l.timer
	if n := l.node; n != nil {
		h, t = &n.health, &n.timer
		wasOpen = wasOpen && l == n.commands
	}
	if wasOpen && h.silentSince == 0 {
		h.silentSince = m.now
		if n := l.node; n != nil { // as in Redis, the silence of a server that is gone begins with its last answer
			h.silentSince = max(h.lastValid, m.now-n.pingPeriod())
		}
	}
	if wasOpen && l.node != nil && l.node == l.node.watch.master {
		l.node.watch.askReplicas() // what they have now shows later whether the master has lost data
	}
	m.wake(t)
}

// logLinkError writes a line of the log about a connection that has failed in a new way.
func (l *instanceLink) logLinkError(reason string) {
	m := l.machine
	event := "-cmd-link-reconnection"
	var who string
	switch n := l.node; {
	case n != nil:
		who = m.describe(n)
		if l == n.messages {
			event = "-pubsub-link-reconnection"
		}
	case len(l.peers) > 0:
		who = m.describePeer(l.peers[0])
	default:
		return
	}
	m.notice(logx.LevelDebug, event, who+" #"+reason)
}

// words returns a request with the name that its command has on the servers of w. w is nil for Sentinels.
func (w *Watch) words(command string, args ...string) []string {
	if w != nil && w.Renamed != nil {
		if name, ok := w.Renamed[command]; ok {
			command = name
		}
	}
	return append([]string{command}, args...)
}

// send sends a request that need not wait for the disk.
func (l *instanceLink) send(r request, words []string) {
	m := l.machine
	if !l.open {
		return // the caller looks at the effects, and sends the request again if they are missing
	}
	if r.word == "" {
		r.word = l.originalName(words)
	}
	l.waiting = append(l.waiting, r)
	m.out = append(m.out, Output{Link: l.id, Do: Send{l.id, words}})
}

// sendSaved sends a request after the present state is on disk.
func (l *instanceLink) sendSaved(r request, words []string) {
	m := l.machine
	if l.open {
		l.send(r, words)
		m.out[len(m.out)-1].After = machine.Synced
	}
}

var pingWords = []string{"PING"} // shared by all requests, never changed

func (l *instanceLink) ping(h *health, w *Watch) {
	m := l.machine
	words := pingWords
	if w != nil && w.Renamed != nil {
		words = w.words("PING")
	}
	l.send(request{kind: askPing}, words)
	if l.node != nil {
		l.node.noteAsked()
	}
	h.lastPing = m.now
	if h.pingSent == 0 {
		h.pingSent = m.now
	}
	if h.silentSince == 0 {
		h.silentSince = m.now
	}
}

func (n *Node) askForInfo() {
	m := n.watch.machine
	n.commands.send(request{kind: askInfo}, n.watch.words("INFO"))
	n.infoSent, n.infoWaits = m.now, true
	if n.watch.master.crash.IsSilent() {
		n.noteAsked()
	}
}

// received handles a reply or a message.
func (l *instanceLink) received(v *resp.Value) {
	m := l.machine
	l.heardAt = m.now
	n := l.node
	if n != nil {
		defer n.noteAnswer() // when the request no longer waits
	}
	if n != nil && l == n.messages && (v.Type == '*' || v.Type == '>') {
		l.message(v)
		return
	}
	if len(l.waiting) == 0 {
		return
	}
	r := l.waiting[0]
	l.waiting = l.waiting[:copy(l.waiting, l.waiting[1:])]
	refused := v.IsError() && l.isRefusal(r.kind, string(v.Str))
	switch {
	case refused:
		if r.kind != askFence && r.kind != askOptional {
			l.refusal(r.word, string(v.Str))
		}
	case n != nil: // permissions are checked first, so other errors show them too, such as those of checkPermissions
		delete(n.refused, r.word)
	case !v.IsError():
		delete(l.refused, r.word)
	}
	switch r.kind {
	case askPing:
		l.pong(v)
	case askInfo:
		n.infoWaits = false
		if v.Type == '$' || v.Type == '=' {
			n.readInfo(string(v.Str))
		} else {
			n.infoRefused()
		}
		m.wake(&n.timer)
	case askRole:
		n.readRole(v)
	case askPublish:
		if n != nil && v.IsError() {
			n.publishedAt = 0
		}
	case askDown:
		m.answered(r.peer, r.epoch, v)
	case askIdentity:
		l.identified(string(v.Str), v.IsError())
	case askHandover:
		n.handoverAnswered(v)
	case askFence:
		n.fenceAnswered(r.epoch, v)
	case askQueued:
		n.orderRefused = n.orderRefused || refused
	case askExec:
		n.transactionEnded(v.IsError())
	case askSubscribe:
		if v.IsError() {
			l.notSubscribed(string(v.Str))
		}
	}
}

// message handles what comes through the link for messages of a data server.
func (l *instanceLink) message(v *resp.Value) {
	if len(v.Elems) != 3 {
		return
	}
	switch n := l.node; string(v.Elems[0].Str) {
	case "message":
		if n.isTrusted() {
			l.machine.hello(string(v.Elems[2].Str), n.saysReplica)
		}
	case "subscribe":
		delete(n.refused, "SUBSCRIBE")
		if n.refused["PING"] != "" { // the server accepts the login now: the link for commands needs it too
			l.machine.hangUp(n.commands)
			n.commands.triedAt = 0
			l.machine.wake(&n.timer)
		}
	}
}

// notSubscribed closes the link for messages after the server has refused the subscription, usually for want of a
// password. The server counts as disconnected meanwhile. The next attempt comes after a PING period.
func (l *instanceLink) notSubscribed(reason string) {
	m := l.machine
	m.hangUp(l)
	l.lastError = reason
	l.triedAt, l.lostAt = m.now, m.now-4*m.timing.PingPeriod
	m.wake(&l.node.timer)
}

// refusal keeps an error that says that a password or a permission is missing. The log gets one line. Of other Sentinels only
// the permissions matter that an election needs.
func (l *instanceLink) refusal(word, text string) {
	m, refused := l.machine, &l.refused
	if l.node != nil {
		refused = &l.node.refused
	} else if word != "AUTH" && word != "PING" && word != rightToAsk {
		return
	}
	if (*refused)[word] == text {
		return
	}
	if *refused == nil {
		*refused = make(map[string]string)
	}
	(*refused)[word] = text
	who := ""
	if l.node != nil {
		who = m.describe(l.node)
	} else if len(l.peers) > 0 {
		who = m.describePeer(l.peers[0])
	}
	m.logLine(logx.LevelWarning, who+" refuses "+word+": "+text)
}

// run keeps the connections of a data server, asks it what is due, and checks its silence.
func (n *Node) run(p *plan) {
	w, h := n.watch, &n.health
	m := w.machine
	n.recycle(p)
	for _, l := range [...]*instanceLink{n.commands, n.messages} {
		if l.id == 0 && n.Addr.Port != 0 && p.reached(l.redialAt()) { // port 0: nobody can be there
			l.dial(n.Addr, w.DownAfter)
		}
	}
	if n.commands.open && len(n.commands.waiting) < waitingMax {
		period := n.pingPeriod()
		early, late := int64(0), period/10 // what is due soon goes out together with the PING, and waits a little for it
		if p.reached(nextPing(h.lastPing, period)) {
			n.commands.ping(h, w)
			p.reached(nextPing(m.now, period))
			early = period / 2
		}
		if n == w.master && !n.noRole && p.reachedAbout(n.roleSent+n.rolePeriod(), early, late) {
			n.commands.send(request{kind: askRole}, w.words("ROLE"))
			n.roleSent = m.now
			p.reached(m.now + n.rolePeriod())
		}
		every, wait := n.infoPeriod(), late
		if every < period { // somebody waits for a change that only INFO shows
			wait = 0
		}
		if !n.infoWaits && p.reachedAbout(n.infoSent+every, early, wait) {
			n.askForInfo()
			p.reached(m.now + n.infoPeriod())
		}
		if n.isTrusted() && !n.holdsWrites() && p.reachedAbout(n.publishedAt+m.timing.PublishPeriod, early, late) {
			n.commands.sendHello(w)
			n.publishedAt = m.now
			p.reached(m.now + m.timing.PublishPeriod)
		}
	}
	if m.tiltedAt != 0 {
		return
	}
	n.watchSilence(p)
	n.check(p)
	if n == w.master {
		w.reinstate(p)
	} else {
		n.correct(p)
	}
}

// recycle closes connections on which nothing comes any more, although they seem to be open.
func (n *Node) recycle(p *plan) {
	m := n.watch.machine
	if n.commands.isStuck(&n.health, n.watch.DownAfter, p) && !n.needsLinkAsProbe(p) {
		m.hangUp(n.commands)
	}
	l := n.messages
	if l.open && p.reached(max(l.openedAt+m.timing.MinReconnect, l.heardAt+3*m.timing.PublishPeriod)+1) {
		m.hangUp(l)
	}

	// Somebody may have corrected the permissions, which the link for messages checks, or the password, which both links need.
	if len(n.refused) > 0 && l.open && p.reached(l.openedAt+recheckMs) {
		m.hangUp(l)
	}
	if n.loginRefusal() != "" && n.commands.open && p.reached(n.commands.openedAt+recheckMs) {
		m.hangUp(n.commands)
	}
}

// isStuck reports whether an old connection for commands has had no reply for half of the time after which its
// instance is down.
func (l *instanceLink) isStuck(h *health, downAfter int64, p *plan) bool {
	m := l.machine
	return l.open && h.pingSent != 0 &&
		p.reached(max(l.openedAt+m.timing.MinReconnect, h.pingSent+downAfter/2, h.lastReply+downAfter/2)+1)
}

// pingPeriod returns the time between two PINGs. The silence of a server that keeps its connections open begins with
// the first PING that it does not answer, so a master gets several in the time after which it counts as down.
func (n *Node) pingPeriod() int64 {
	w := n.watch
	period := max(1, min(w.machine.timing.PingPeriod, w.DownAfter))
	if n == w.master {
		period = min(period, max(redialMin, w.DownAfter/w.pingsPerTimeout()))
	}
	return period
}

// nextPing returns the time of the PING after one at the time last. All periods begin at multiples of their length, so
// that an idle Sentinel wakes once for all servers.
func nextPing(last, period int64) int64 { return (last/period + 1) * period }

// run does for a link to a Sentinel what Node.run does for a data server.
func (l *instanceLink) run(p *plan) {
	m := l.machine
	h := &l.health
	downAfter := int64(math.MaxInt32)
	for _, peer := range l.peers {
		downAfter = min(downAfter, peer.watch.DownAfter)
	}
	if l.isStuck(h, downAfter, p) || l.lacksPermissions() && l.open && p.reached(l.openedAt+recheckMs) {
		m.hangUp(l)
	}
	if l.id == 0 && p.reached(l.redialAt()) {
		l.dial(l.addr, downAfter)
	}
	if period := max(1, min(m.timing.PingPeriod, downAfter)); l.open && len(l.waiting) < waitingMax*len(l.peers) && p.reached(nextPing(h.lastPing, period)) {
		l.ping(h, nil)
		p.reached(nextPing(m.now, period))
	}
	if m.tiltedAt == 0 {
		l.checkPeers(p)
	}
}
