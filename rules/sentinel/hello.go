package sentinel

import (
	"slices"
	"strconv"
	"strings"

	"kvorum/base/logx"
)

// Hello handles a hello message that another Sentinel sent to this one.
func (m *Machine) Hello(nowMs int64, payload string) {
	m.now = max(nowMs, m.now)
	m.hello(payload, false)
	m.settle()
}

// hello handles a hello message. Eight fields describe the sender and the master that it knows:
//
//	IP,PORT,RUN-ID,CURRENT-EPOCH,MASTER-NAME,MASTER-IP,MASTER-PORT,CONFIG-EPOCH
//
// A message that comes from a replica may be as old as its replication lag.
func (m *Machine) hello(payload string, fromReplica bool) {
	f := strings.Split(payload, ",")
	if len(f) != 8 {
		return
	}
	w := m.watch(f[4])
	port, err1 := strconv.Atoi(f[1])
	epoch, err2 := strconv.ParseUint(f[3], 10, 64)
	masterPort, err3 := strconv.Atoi(f[6])
	configEpoch, err4 := strconv.ParseUint(f[7], 10, 64)
	if w == nil || err1 != nil || err2 != nil || err3 != nil || err4 != nil {
		return
	}
	if f[2] == m.id {
		if !fromReplica {
			w.heardOwnID(Address{Host: f[0], Port: port})
		}
		return
	}
	p := w.meet(f[2], f[0], port)
	knownEpoch := m.epoch
	w.adoptEpoch(epoch)
	if p.helloAt != 0 && m.now-p.helloAt > 2*m.timing.PublishPeriod {
		p.lateUntil = m.now + m.timing.PublishPeriod/2
	}
	p.helloAt, p.names = m.now, w.replicaAt(m, Address{Host: f[5], Port: masterPort})
	if w.helloPeriod() < m.timing.PublishPeriod {
		w.wakeRivals()
	}
	if configEpoch <= w.ConfigEpoch {
		return
	}
	w.ConfigEpoch = configEpoch
	m.version++
	from := w.current().Addr
	if m.isAt(from, f[5], masterPort) {
		return
	}
	m.noticeOf(w, logx.LevelWarning, "+config-update-from", m.describePeer(p), "")
	to := m.address(f[5], masterPort)
	if wasCutOff := knownEpoch < configEpoch || m.now < p.lateUntil; wasCutOff {
		w.dismissMisdirected(to)
	}
	w.switchMaster(to)
	w.callReconfigScript("observer", from, to)
}

// meet returns the Peer that sent a hello message, which may be new or have a new address.
func (w *Watch) meet(runID, host string, port int) *Peer {
	m := w.machine
	var known *Peer
	for _, p := range w.peers {
		if p.RunID == runID {
			known = p
		}
	}
	if known != nil && m.isAt(known.Addr, host, port) {
		for _, p := range slices.Clone(w.peers) { // somebody who has had the address before
			if p.link != nil && p.link.runID == runID && p != known && !p.isRival() {
				m.dropPeerEverywhere(p.RunID)
			}
		}
		return known
	}
	if known != nil {
		m.noticeOf(w, logx.LevelNotice, "+sentinel-address-switch", m.describe(w.master),
			"ip "+host+" port "+strconv.Itoa(port)+" for "+runID)
		m.movePeer(known, m.address(host, port))
		return known
	}
	for _, p := range w.peers {
		if m.isAt(p.Addr, host, port) && !p.isRival() { // a Sentinel with another run ID has taken its place
			m.noticeOf(w, logx.LevelNotice, "+sentinel-invalid-addr", m.describePeer(p), "")
			m.dropPeerEverywhere(p.RunID)
			break
		}
	}
	p := m.addPeer(w, runID, m.address(host, port))
	m.noticeOf(w, logx.LevelNotice, "+sentinel", m.describePeer(p), "")
	m.version++
	return p
}

// isRival reports whether a Sentinel is alive although another one announces its address, or has answered there. Both
// count then, because both have a vote.
func (p *Peer) isRival() bool {
	m := p.watch.machine
	return p.link != nil && p.link.runID != "" && p.helloAt != 0 && m.now-p.helloAt <= 3*m.timing.PublishPeriod
}

// identified notes which Sentinel is at the other end of a link. Servers before Redis 6.2 do not tell, and a user may lack
// the right to ask.
func (l *instanceLink) identified(runID string, failed bool) {
	if failed || len(runID) != runIDSize || len(l.peers) == 0 {
		return
	}
	l.runID = runID
	if text := l.peers[0].problem(); runID != l.peers[0].RunID {
		l.machine.logLine(logx.LevelWarning, l.machine.describePeer(l.peers[0])+" "+text)
	}
}

// addPeer adds another Sentinel that watches the same master. Watches share the link to it.
func (m *Machine) addPeer(w *Watch, runID string, a Address) *Peer {
	p := &Peer{watch: w, RunID: runID, Addr: a}
	w.peers = append(w.peers, p)
	if a.Port == 0 {
		return p
	}
	l := m.peers[runID]
	if l == nil {
		l = &instanceLink{machine: m, addr: a}
		l.timer.link = l
		l.begin(m.now)
		m.peers[runID] = l
	}
	l.peers = append(l.peers, p)
	p.link = l
	if m.now != 0 { // else Begin does it
		m.wake(&l.timer)
		m.wake(&w.timer)
	}
	return p
}

// dropPeer forgets a Sentinel of one Watch.
func (m *Machine) dropPeer(p *Peer) {
	isPeer := func(other *Peer) bool { return other == p }
	p.watch.peers = slices.DeleteFunc(p.watch.peers, isPeer)
	l := p.link
	if l == nil {
		return
	}
	for i := range l.waiting {
		if l.waiting[i].peer == p {
			l.waiting[i] = request{word: l.waiting[i].word}
		}
	}
	l.peers = slices.DeleteFunc(l.peers, isPeer)
	if len(l.peers) == 0 {
		m.hangUp(l)
		m.forget(&l.timer)
		delete(m.peers, p.RunID)
	}
}

func (m *Machine) dropPeerEverywhere(runID string) {
	for _, w := range m.watches {
		for _, p := range slices.Clone(w.peers) {
			if p.RunID == runID {
				m.dropPeer(p)
			}
		}
	}
}

// movePeer gives a Sentinel a new address in all Watches.
func (m *Machine) movePeer(moved *Peer, a Address) {
	others := 0
	for _, w := range m.watches {
		for _, p := range w.peers {
			if p.RunID == moved.RunID {
				p.Addr = a
				if p != moved {
					others++
				}
			}
		}
	}
	if l := m.peers[moved.RunID]; l != nil {
		l.addr, l.triedAt = a, 0
		m.hangUp(l)
		m.wake(&l.timer)
	}
	if others > 0 {
		m.noticeOf(moved.watch, logx.LevelNotice, "+sentinel-address-update", m.describePeer(moved),
			strconv.Itoa(others)+" additional matching instances")
	}
	m.version++
}

// adoptEpoch raises the current epoch to one that another Sentinel has reached.
func (w *Watch) adoptEpoch(epoch uint64) {
	m := w.machine
	if epoch > m.epoch {
		m.epoch = epoch
		m.version++
		m.noticeOf(w, logx.LevelWarning, "+new-epoch", strconv.FormatUint(epoch, 10), "")
	}
}

// sendHello publishes what this Sentinel knows of w through an open connection.
func (l *instanceLink) sendHello(w *Watch) {
	m := l.machine
	ip, port := m.settings.AnnounceIP, m.settings.AnnouncePort
	if ip == "" {
		ip = l.localIP
	}
	if port == 0 {
		port = m.settings.Port
	}
	if own := (Address{Host: ip, Port: port}); !slices.Contains(m.announced, own) {
		m.announced = append(m.announced, own)
	}
	master := w.current()
	b := make([]byte, 0, 160)
	b = append(append(b, ip...), ',')
	b = append(strconv.AppendInt(b, int64(port), 10), ',')
	b = append(append(b, m.id...), ',')
	b = append(strconv.AppendUint(b, m.epoch, 10), ',')
	b = append(append(b, w.Name...), ',')
	b = append(append(b, m.shown(master.Addr)...), ',')
	b = append(strconv.AppendInt(b, int64(master.Addr.Port), 10), ',')
	b = strconv.AppendUint(b, w.ConfigEpoch, 10)
	onNode := w
	if l.node == nil {
		onNode = nil // Sentinels have no renamed commands
	}
	l.send(request{kind: askPublish}, onNode.words("PUBLISH", helloChannel, string(b)))
}

// current returns the master that clients should use: the promoted replica as soon as it is master.
func (w *Watch) current() *Node {
	if w.failover.state >= failoverReconfReplicas && w.failover.promoted != nil {
		return w.failover.promoted
	}
	return w.master
}

// sendHelloToPeers sends the hello message to the other Sentinels.
func (w *Watch) sendHelloToPeers(p *plan) {
	m, period := w.machine, w.helloPeriod()
	if len(w.peers) == 0 || !p.reached(nextPing(w.announcedAt, period)) {
		return
	}
	for _, peer := range w.peers {
		if l := peer.link; l != nil && l.open && len(l.waiting) < waitingMax*len(l.peers) {
			l.sendHello(w)
		}
	}
	w.announcedAt = m.now
	p.reached(nextPing(m.now, period))
}

// helloPeriod is short when the replaced master of a pair has just returned. Its demotion waits for the next hello messages (correct).
// Until then it acknowledges writes that will be discarded, because a pair cannot use min-replicas-to-write.
func (w *Watch) helloPeriod() int64 {
	const urgentMs = 100
	usual := w.machine.timing.PublishPeriod
	if w.FastFailover && len(w.replicas) == 1 {
		if old := w.replicas[0]; old.stray && !old.saysReplica && w.machine.now-old.saysSince < usual {
			return min(usual, urgentMs)
		}
	}
	return usual
}

// announceNow makes everybody hear of a change at once.
func (w *Watch) announceNow() {
	m := w.machine
	w.announcedAt = m.now - m.timing.PublishPeriod
	m.wake(&w.timer)
	for _, n := range w.nodes() {
		n.publishedAt = w.announcedAt
		m.wake(&n.timer)
	}
}
