package sentinel

import (
	"kvorum/rules/machine"
	"strings"

	"kvorum/base/logx"
	"kvorum/resp"
)

// Tick does what is due.
//
// COMPAT: sentinel-tilt: a clock that is set causes no TILT, because times are monotonic.
func (m *Machine) Tick(nowMs int64, _ machine.Nothing) {
	nowMs = max(nowMs, m.now)
	late := nowMs - m.expected
	m.now, m.lastTick = nowMs, nowMs
	if late > tickMs {
		m.excuse(late)
	}
	switch {
	case late+tickMs > m.timing.TiltTrigger:
		m.tiltedAt = m.now
		m.notice(logx.LevelWarning, "+tilt", "#tilt mode entered")
	case m.tiltedAt != 0 && m.now-m.tiltedAt >= m.timing.TiltPeriod:
		m.tiltedAt = 0
		m.notice(logx.LevelWarning, "-tilt", "#tilt mode exited")
		m.wakeAll()
	}
	m.work()
	m.expected = m.lastTick + restMs
	m.expectTick()
}

// expectTick notes when Tick must be called. If it is called later, this process has stood still.
func (m *Machine) expectTick() { m.expected = min(m.expected, max(m.Deadline(), m.lastTick+tickMs)) }

// Deadline returns the time at which Tick wants to be called, a second after the last call at most. Every call of the
// machine may make it earlier.
func (m *Machine) Deadline() int64 {
	deadline := m.lastTick + restMs
	if len(m.timers) > 0 {
		deadline = min(deadline, m.timers[0].at)
	}
	return deadline
}

// excuse takes a time during which this process stood still out of the silence of all others: their answers may
// have come, and nobody read them.
func (m *Machine) excuse(ms int64) {
	shift := func(h *health) {
		if h.silentSince != 0 {
			h.silentSince = min(h.silentSince+ms, m.now)
		}
	}
	for _, w := range m.watches {
		for _, n := range w.nodes() {
			shift(&n.health)
		}
	}
	for _, l := range m.peers {
		shift(&l.health)
	}
}

func (m *Machine) wakeAll() {
	for _, w := range m.watches {
		m.wake(&w.timer)
		for _, n := range w.nodes() {
			m.wake(&n.timer)
		}
		for _, p := range w.peers {
			if p.link != nil {
				m.wake(&p.link.timer)
			}
		}
	}
}

// pong handles the reply to a PING. A server that loads its data or has lost its master is alive.
func (l *instanceLink) pong(v *resp.Value) {
	m := l.machine
	h, t, n := &l.health, &l.timer, l.node
	if n != nil {
		h, t = &n.health, &n.timer
	}
	for _, peer := range l.peers {
		peer.watch.noteRejoin(peer)
	}
	h.lastReply = m.now
	text := string(v.Str)
	excused := n != nil && n.noteDiskError(text)
	switch {
	case v.Type != '+' && v.Type != '-':
		// Only a status or an error can be a valid reply to PING.
	case excused, strings.HasPrefix(text, "PONG"), strings.HasPrefix(text, "LOADING"), strings.HasPrefix(text, "MASTERDOWN"):
		wasSilent := h.silentSince != 0 && m.now-h.silentSince > tickMs
		h.silentSince, h.pingSent = 0, 0
		if n == nil || n.unrelated == "" {
			h.lastValid, h.answeredAt = m.now, m.now
		}
		if n != nil && text[0] == 'P' {
			n.rebooting = false
		}
		if wasSilent {
			m.wake(t)
		}
	case strings.HasPrefix(text, "BUSY") && n != nil && n.isTrusted():
		n.busyAt = m.now
		if n.health.downSince != 0 && !n.scriptKilled {
			l.send(request{}, n.watch.words("SCRIPT", "KILL"))
			n.scriptKilled = true
		}
	}
}

// check decides whether a data server is subjectively down.
func (n *Node) check(p *plan) {
	w, h := n.watch, &n.health
	m := w.machine
	silent := h.silentSince != 0 && (p.reached(n.silenceEnd()) || n.hasCrashed())
	unidentified := h.downSince != 0 && n.commands.open && !n.greeted // a PONG may be that of any server
	absent := silent || unidentified || n.unrelated != ""
	down := absent || (n == w.master && n.failsAsMaster(p))
	if down == (h.downSince != 0) {
		return
	}
	if down {
		h.downSince = m.now
		if n.hasCrashed() && n.crash.IsSilent() {
			m.logLine(logx.LevelNotice, "The host of "+m.describe(n)+" acknowledges nothing and accepts no connection")
		}
		m.noticeOf(w, logx.LevelWarning, "+sdown", m.describe(n), "")
	} else {
		h.downSince, n.scriptKilled = 0, false
		m.noticeOf(w, logx.LevelWarning, "-sdown", m.describe(n), "")
	}
	if n == w.master {
		w.askReplicas() // the data of the replicas decide who is promoted
	}
	m.wake(&w.timer)
}

// failsAsMaster reports whether a master counts as down although it answers.
func (n *Node) failsAsMaster(p *plan) bool {
	w := n.watch
	switch {
	case n.lostData, n.isLeftByGroup(), n.yields(p):
		// It has lost data, its group has gone on without it, or it cannot serve.
	case n.isReplaceableWhileLoading() && (w.FastFailover || n.health.downSince != 0 || p.reached(n.foundAt+w.DownAfter)):
		// It still loads its files, and its replicas have all committed writes.
	case n.recoveringAt != 0 && p.reached(n.recoveringAt+recoveryMs):
		// Its recovery takes too long.
	case n.followsItself() && p.reached(n.saysSince+w.DownAfter):
		// The server at its address is a replica of that very address.
	case n.saysReplica && p.reached(n.saysSince+w.DownAfter+2*w.machine.timing.InfoPeriod):
		// It has called itself a replica for too long.
	case n.rebooting && p.reached(n.rebootedAt+w.RebootDownAfter):
		// It has restarted, and has not answered with PONG in time.
	default:
		return false
	}
	return true
}

// checkPeers decides whether a Sentinel is subjectively down, for each master that it watches too.
func (l *instanceLink) checkPeers(p *plan) {
	m := l.machine
	for _, peer := range l.peers {
		w := peer.watch
		down := l.health.silentSince != 0 && p.reached(l.health.silentSince+w.DownAfter)
		switch {
		case down && peer.downSince == 0:
			peer.downSince = m.now
			m.wake(&w.timer) // an election may be waiting for its vote
			m.noticeOf(w, logx.LevelWarning, "+sdown", m.describePeer(peer), "")
		case !down && peer.downSince != 0:
			peer.downSince = 0
			m.noticeOf(w, logx.LevelWarning, "-sdown", m.describePeer(peer), "")
		}
	}
}

// checkObjectivelyDown decides whether the master is objectively down: enough Sentinels say so.
func (w *Watch) checkObjectivelyDown() {
	m := w.machine
	n := w.master
	agree := 0
	if n.health.downSince != 0 {
		agree = 1
		for _, p := range w.peers {
			if p.saysDown {
				agree++
			}
		}
	}
	down := agree > 0 && agree >= w.downQuorum()
	if down == (n.votedDownSince != 0) {
		return
	}
	if down {
		n.votedDownSince = m.now
		m.noticeOf(w, logx.LevelWarning, "+odown", m.describe(n), "#quorum "+itoa(agree)+"/"+itoa(w.Quorum))
		w.election.notBefore = max(w.election.notBefore, m.now+w.turn())
	} else {
		n.votedDownSince = 0
		w.election.failed, w.election.rounds = 0, 0
		m.noticeOf(w, logx.LevelWarning, "-odown", m.describe(n), "")
	}
}
