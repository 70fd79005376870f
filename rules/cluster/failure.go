package cluster

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

const (
	reportTimeouts = 2    // node timeouts for which a report of a failure counts
	undoTimeouts   = 2    // node timeouts after which a master that is back is taken as such if nobody has replaced it
	bootDelay      = 2000 // ms that a master takes no requests after its start
	rejoinMin      = 500  // bounds of how long a master waits that was in a minority
	rejoinMax      = 5000
)

// detection is what this node remembers to find out who is down.
type detection struct {
	checkAt    int64   // time before which no node has been silent for too long, unless the state changes
	suspects   int     // nodes that are flagged MaybeDown
	unreported []*Node // nodes that were flagged MaybeDown, or lost a provisional flag, since the last message to all masters
	withdrawn  []*Node // those of the second kind, which the gossip must mention
	awaited    []*Node // masters whose hosts are watched (silence.go)
	delayed    []delayedFail
}

// accuse notes that a master cannot reach the node, and reports whether this is new.
func (n *Node) accuse(by *Node, now int64) bool {
	for i := range n.reports {
		if n.reports[i].by == by {
			n.reports[i].at = now
			return false
		}
	}
	n.reports = append(n.reports, report{by, now})
	return true
}

// withdraw removes the report of a master, and reports whether there was one.
func (n *Node) withdraw(by *Node) bool {
	i := slices.IndexFunc(n.reports, func(r report) bool { return r.by == by })
	if i < 0 {
		return false
	}
	n.reports = slices.Delete(n.reports, i, i+1)
	return true
}

// reporters returns how many masters say that they cannot reach a node.
func (m *Machine) reporters(n *Node) int {
	oldest := m.now - reportTimeouts*m.settings.Timeout
	n.reports = slices.DeleteFunc(n.reports, func(r report) bool { return r.at < oldest })
	return len(n.reports)
}

// majority returns how many masters must agree.
func (m *Machine) majority() int { return m.health.size/2 + 1 }

// watchNodes looks which nodes have not answered in time, and pings those that have been silent for long.
//
// COMPAT: cluster-taken-address: in Redis a failed node never counts as down if another node has got its address.
func (m *Machine) watchNodes() {
	timeout := m.settings.Timeout
	interval := m.settings.PingInterval
	if interval == 0 {
		interval = timeout / 2
	}
	if m.self.siteRole == bus.SitePromoting { // the site serves nothing until all nodes agree, and a packet may have been overtaken
		interval = min(interval, standbyPingMs)
	}
	if m.large() && m.now < m.detection.checkAt && m.detection.suspects == 0 && m.manual.until == 0 {
		m.wakeAt = min(m.wakeAt, m.detection.checkAt)
		return // a scan of all nodes takes long
	}
	m.detection.checkAt = m.now + min(interval, timeout/2) // a node that is pinged from now on has that long to answer
	for _, n := range m.list {
		if n.is(bus.Myself|bus.Handshake) || n.is(bus.NoAddress) && n.pingSent == 0 {
			continue
		}
		m.watchCrashLoop(n)
		silent := m.now - max(n.pingSent, n.heardAt)
		if n.pingSent == 0 {
			m.detection.checkAt = min(m.detection.checkAt, n.pongAt+interval+1)
		} else {
			m.detection.checkAt = min(m.detection.checkAt, m.now-silent+timeout/2+1)
		}
		// The node's own packets, on the other connection, neither clear its flags nor renew the lease.
		needsAnswer := n.unreachable() || (m.self.votes() && m.now >= m.lease.until)
		late := n.pingSent != 0 && (silent > timeout/2 || (needsAnswer && m.now-n.pingSent > timeout/2))
		established := n.out != nil && n.out.open && m.now-n.out.since > timeout
		if late && established {
			m.hangUp(n.out) // the connection may be broken although the node lives
		}
		connected := n.out != nil && n.out.open
		if connected && n.pingSent == 0 && m.now-n.pongAt > interval {
			m.ping(n.out, bus.Ping)
			continue
		}
		if connected && m.manual.by == n && m.manual.overAt == 0 {
			m.ping(n.out, bus.Ping) // tells the offset at which writes are paused
			continue
		}
		silenceMax := timeout
		if n.votes() {
			silenceMax = max(timeout, n.timeout) // the node takes writes for so long after it was answered
		}
		silent = min(silent, m.now-n.excusedAt)
		if n.pingSent != 0 && silent > silenceMax {
			m.doubt(n)
		} else if n.pingSent != 0 {
			m.wakeAt = min(m.wakeAt, m.now+silenceMax-silent+1)
		}
	}
}

// doubt notes that a node has not answered for the node timeout, or seems to have crashed.
func (m *Machine) doubt(n *Node) {
	if n.provisional {
		n.provisional = false
		m.todo |= doState
	}
	m.flagMaybeDown(n)
}

func (m *Machine) flagMaybeDown(n *Node) {
	if !n.is(bus.MaybeDown | bus.Down) {
		n.Flags |= bus.MaybeDown
		m.detection.suspects++
		m.detection.unreported = append(m.detection.unreported, n)
		m.log(logx.LevelDebug, "*** NODE %s possibly failing", n.ID)
		m.changed(doState | doAlarm)
	}
	m.convict(n)
}

// spreadDoubts tells all masters at once who may be down. Redis nodes learn it with the next Ping. In a crowded cluster
// only some masters are told, who then tell all others.
func (m *Machine) spreadDoubts() {
	doubted := m.detection.unreported
	m.detection.unreported = nil
	if m.crowded() {
		m.notifyAnnouncers(doubted)
		return
	}
	for _, n := range m.list {
		if !n.is(bus.Myself|bus.Handshake|bus.MaybeDown|bus.Down) && (n.votes() || n.master != nil && n.master.is(bus.MaybeDown)) {
			m.ping(n.out, bus.Pong)
		}
	}
}

// convict flags a node as down if this node and a majority of the masters cannot reach it, and tells
// all others.
func (m *Machine) convict(n *Node) {
	if !n.is(bus.MaybeDown) || n.is(bus.Down) {
		return
	}
	against := m.reporters(n)
	if m.self.votes() {
		against++
	}
	if against < m.majority() {
		return
	}
	m.log(logx.LevelNotice, "Marking node %s as failing (quorum reached).", n.describe())
	m.markDown(n)
	m.announceFail(n)
}

func (m *Machine) markDown(n *Node) {
	n.Flags = n.Flags&^bus.MaybeDown | bus.Down
	n.failedAt, n.provisional = m.now, false
	m.noteOutage()
	m.changed(doState | doElection)
}

// receiveFail flags a node as down because others have agreed that it is.
func (m *Machine) receiveFail(sender *Node) {
	p := &m.packet
	if sender == nil {
		m.log(logx.LevelNotice, "Ignoring FAIL message from unknown node %s about %s", p.Sender, p.About)
		return
	}
	n := m.nodes[p.About]
	m.detection.cancelFail(n)
	if n != nil && n == sender {
		n.resigned, n.failedAt = true, m.now
	}
	if n == nil || n.is(bus.Down|bus.Myself) {
		return
	}
	m.log(logx.LevelNotice, "FAIL message received from %s about %s", sender.describe(), n.describe())
	m.markDown(n)
}

// reachable checks whether a node that was down and has answered counts as working again. A master
// whose slots somebody may be about to take over has to wait.
func (m *Machine) reachable(n *Node) {
	kind := "replica"
	switch {
	case n.is(bus.Replica):
		// A replica has no slots to lose, so it counts as working at once.
	case n.slotCount == 0:
		kind = "master without slots"
	case m.now-n.failedAt > undoTimeouts*m.settings.Timeout:
		kind = ""
	case !m.packet.Failing && m.now-n.failedAt > m.rejoinDelay():
		kind = "master that takes writes again"
	default:
		return
	}
	if kind != "" {
		m.log(logx.LevelNotice, "Clear FAIL state for node %s:%s is reachable again.", n.describe(), kind)
	} else {
		m.log(logx.LevelNotice, "Clear FAIL state for node %s: is reachable again and nobody is serving its slots after some time.", n.describe())
	}
	n.Flags &^= bus.Down
	m.changed(doState)
}

// rejoinDelay returns how long a master waits that was in a minority, ms.
func (m *Machine) rejoinDelay() int64 { return min(max(m.settings.Timeout, rejoinMin), rejoinMax) }

// booting reports whether the node has started so recently that it may not have heard yet of a replica that has replaced it.
func (m *Machine) booting(now int64) bool {
	return !m.health.founder && now-m.health.firstAt < bootDelay && !m.isConfirmedAfterBoot(now)
}

// updateHealth checks whether the cluster works as this node sees it.
func (m *Machine) updateHealth() {
	h := &m.health
	if h.firstAt == 0 {
		h.firstAt, m.lease.raisedAt = m.now, m.now
		if m.loss.unconfirmed {
			m.lease.since = m.now + propagationDelay // others may have called this node down just before it has started
		}
	}
	reachable := 0
	h.size, h.heard, h.mixed = 0, 0, false
	for _, n := range m.list {
		if n.votes() {
			h.size++
			if n.provisional || !n.is(bus.Down|bus.MaybeDown) {
				reachable++
			}
			if n == m.self || n.heardAt != 0 {
				h.heard++
			}
			h.mixed = h.mixed || n != m.self && n.heardAt != 0 && n.timeout == 0
		}
	}
	isMaster := m.self.is(bus.Master)
	if isMaster && !h.ok && m.booting(m.now) {
		return
	}
	mayServe := !m.IsCopy() && !m.standsAside() && !m.server.Recovering && m.siteAllowsServing()
	ok := mayServe && (!m.settings.NeedsAllSlots || m.covered())
	if reachable < m.majority() {
		ok = false
		if m.self.slotCount > 0 {
			h.minorityAt = m.now // others may be about to replace this node
		}
	} else if h.heard < m.majority() {
		ok = false // while few masters have answered: this node may have just started, and may have been replaced meanwhile
	} else if isMaster {
		m.lease.until = m.leaseEnd()
		if m.now >= m.lease.until {
			ok = false
			if h.ok && h.mixed {
				h.minorityAt = m.now // nodes of Redis answer this node even while they vote for its replica
			}
		}
	}
	if ok == h.ok {
		return
	}
	if ok && isMaster && h.minorityAt != 0 && m.now-h.minorityAt < m.rejoinDelay() {
		return
	}
	h.ok, m.dirty = ok, true
	if ok {
		m.log(logx.LevelNotice, "Cluster state changed: ok")
	} else {
		m.log(logx.LevelWarning, "Cluster state changed: fail")
	}
}

// covered reports whether a node that is not down serves each slot.
func (m *Machine) covered() bool {
	served := 0
	for _, n := range m.list {
		if !n.is(bus.Down) {
			served += n.slotCount
		}
	}
	return served == slot.Count
}
