package sentinel

import (
	"slices"
	"strconv"

	"kvorum/base/logx"
)

// afterRoleChange are the commands that follow SLAVEOF. The server's file is rewritten, and its clients are disconnected, so that they
// look for the master again.
var afterRoleChange = [...][]string{
	{"CONFIG", "REWRITE"},
	{"CLIENT", "KILL", "TYPE", "normal"},
	{"CLIENT", "KILL", "TYPE", "pubsub"},
}

// sendReplicaOf makes a server follow another one, or makes it a master if to is nil. INFO shows the success.
//
// One refused command discards a whole transaction. So those that the server has refused before come after it, in case they have been
// permitted since.
//
// COMPAT: sentinel-refused: Redis cannot fail over if a server refuses CONFIG REWRITE or CLIENT KILL.
func (n *Node) sendReplicaOf(to *Node) {
	if !n.isTrusted() || (to != nil && n.isAliasOf(to)) {
		return
	}
	host, port := "NO", "ONE"
	if to != nil {
		host, port = n.hostOf(to), strconv.Itoa(to.Addr.Port)
	}

	w, l := n.watch, n.commands
	l.sendSaved(request{}, w.words("MULTI"))
	l.send(request{}, w.words("SLAVEOF", host, port))
	var refused [][]string
	for _, command := range afterRoleChange {
		words := w.words(command[0], command[1:]...)
		if n.refuses(commandOf(command)) {
			refused = append(refused, words)
		} else {
			l.send(request{kind: askQueued}, words)
		}
	}
	l.send(request{kind: askExec}, w.words("EXEC"))
	for _, words := range refused {
		l.send(request{}, words)
	}
	n.askForInfo()
}

// transactionEnded repeats the order of a failover that a new refusal has discarded. Other orders are repeated anyway.
func (n *Node) transactionEnded(discarded bool) {
	f := &n.watch.failover
	repeat := discarded && n.orderRefused
	n.orderRefused = false
	switch {
	case !repeat:
		// The transaction has run, or no new refusal has discarded it.
	case n.promoted && f.state == failoverWaitPromotion && !f.handover:
		n.sendReplicaOf(nil)
	case !n.promoted && f.state == failoverReconfReplicas:
		n.sendReplicaOf(f.promoted)
	}
}

// reconfigure makes the other replicas follow the new master, parallel-syncs of them at a time.
func (w *Watch) reconfigure(p *plan) {
	m := w.machine
	f := &w.failover
	if f.promoted == nil || f.promoted.health.downSince != 0 {
		w.endFailover() // the new master has failed too: its own failover comes next
		return
	}
	busy := 0
	for _, n := range w.replicas {
		if n.reconf == reconfSent && p.reached(n.reconfAt+m.timing.ReconfTimeout) {
			m.noticeOf(w, logx.LevelNotice, "-slave-reconf-sent-timeout", m.describe(n), "")
			n.reconf = reconfDone // later INFO replies show that it follows the wrong master
		}
		if n.reconf == reconfSent || n.reconf == reconfInProgress {
			busy++
		}
	}
	left := 0
	for _, n := range w.replicas {
		if n.promoted || n.reconf == reconfDone || n.isAliasOf(f.promoted) {
			continue
		}
		if n.reconf == reconfNone && busy < w.ParallelSyncs && n.isTrusted() {
			n.reconfigureOne("+slave-reconf-sent")
			p.reached(m.now + m.timing.ReconfTimeout)
			busy++
		}
		if n.health.downSince == 0 {
			left++
		}
	}
	if left == 0 {
		w.endFailover()
	} else if p.reached(f.since + w.FailoverTimeout) {
		m.noticeOf(w, logx.LevelWarning, "+failover-end-for-timeout", m.describe(w.master), "")
		w.endFailover()
		w.reconfigureRest()
	}
}

// reconfigureRest tells all replicas that have not had their turn to follow the new master.
func (w *Watch) reconfigureRest() {
	for _, n := range w.replicas {
		isNewMaster := n.promoted || n.isAliasOf(w.failover.promoted)
		if !isNewMaster && n.reconf == reconfNone && n.isTrusted() {
			n.reconfigureOne("+slave-reconf-sent-be")
		}
	}
}

func (n *Node) reconfigureOne(event string) {
	m := n.watch.machine
	n.sendReplicaOf(n.watch.failover.promoted)
	n.reconf, n.reconfAt = reconfSent, m.now
	m.noticeOf(n.watch, logx.LevelNotice, event, m.describe(n), "")
	m.wake(&n.timer)
}

func (w *Watch) endFailover() {
	m := w.machine
	m.noticeOf(w, logx.LevelWarning, "+failover-end", m.describe(w.master), "")
	w.enter(failoverUpdateConfig)
	m.wake(&w.timer)
}

// switchMaster makes the server at an address the master of w. The old master becomes a replica, unless it is that
// server: then a failover that this Sentinel leads has been overtaken by another one.
func (w *Watch) switchMaster(to Address) {
	m := w.machine
	old, from := w.master, w.master.Addr
	if w.failover.state != failoverUpdateConfig {
		from = w.current().Addr
	}
	m.noticeOf(w, logx.LevelWarning, "+switch-master", w.Name+" "+m.shown(from)+" "+strconv.Itoa(from.Port)+
		" "+m.shown(to)+" "+strconv.Itoa(to.Port), "")
	if !m.isAt(old.Addr, to.Host, to.Port) {
		w.master = w.replicaAt(m, to)
		if w.master == nil {
			w.master = m.addNode(w, to)
		}
		w.replicas = slices.DeleteFunc(w.replicas, func(n *Node) bool { return n == w.master })
		w.replicas = append(w.replicas, old)
		w.reconsiderIdentity(old)
	}
	w.failover, w.election, w.VotedFor = failover{}, election{}, ""
	for _, p := range w.peers {
		p.saysDown = false // that was about the old master
	}
	w.master.expect(m.now, false)
	for _, n := range w.replicas {
		n.expect(m.now, true)
		m.noticeOf(w, logx.LevelNotice, "+slave", m.describe(n), "")
	}
	old.stray = old != w.master
	if old.stray && old.serving.Reason.IsDisk() {
		w.diskFailoverAt = m.now
	}
	m.version++
	w.announceNow()
}

// replicaAt returns the replica at an address, or nil.
func (w *Watch) replicaAt(m *Machine, a Address) *Node {
	for _, n := range w.replicas {
		if m.isAt(n.Addr, a.Host, a.Port) {
			return n
		}
	}
	return nil
}

// expect forgets what concerned the old role of a server, and has its INFO read at once.
func (n *Node) expect(now int64, replica bool) {
	if h := &n.health; h.downSince != 0 { // the failure of the server is noticed, and told, anew
		h.downSince, h.silentSince = 0, now
	}
	n.votedDownSince, n.infoSent = 0, longAgo
	n.saysReplica, n.saysSince = replica, now
	n.masterHost, n.masterPort, n.masterChanged = "", 0, now
	n.promoted, n.reconf = false, reconfNone
	n.rebooting, n.stray, n.scriptKilled = false, false, false
	n.lostData, n.lostReplID = false, ""
	n.writes = masterWrites{}
}

// seemsSane reports whether a master does what the configuration says, so that replicas can be sent to it.
func (n *Node) seemsSane() bool {
	m := n.watch.machine
	serves := !n.saysReplica && !n.recovering && !n.undecided
	up := n.health.downSince == 0 && n.votedDownSince == 0 && n.unrelated == ""
	fresh := n.infoAt != 0 && m.now-n.infoAt < 2*m.timing.InfoPeriod
	return serves && up && fresh
}

// correct brings a replica back that says it is master, or follows another server. It waits before: a newer
// configuration may be on its way to this Sentinel.
//
// COMPAT: sentinel-alone: a Sentinel that hears no majority leaves a replica alone that was promoted.
func (n *Node) correct(p *plan) {
	w, m := n.watch, n.watch.machine
	failingOver := n.promoted || w.failover.state != failoverNone
	takesOrders := n.health.downSince == 0 && n.isTrusted()
	if failingOver || !takesOrders || !w.master.seemsSane() {
		return
	}
	event, since, wait := "+convert-to-slave", n.saysSince, 4*m.timing.PublishPeriod
	switch {
	case !n.admitted: // it was checked before the master had answered
		return
	case n.members > 1 && n.isOfOtherGroup(): // it would leave that group without a master
		return
	case n.mayBeMaster(), n.saysReplica && !n.followsWrongMaster():
		return
	case n.saysReplica:
		event, since, wait = "+fix-slave-config", n.masterChanged, w.FailoverTimeout
		if w.isCurrent(since) {
			wait = min(wait, 4*m.timing.PublishPeriod)
		}
	case n.stray && w.isCurrent(since):
		wait = 0
	case !n.stray && !w.hearsMajority(since):
		return // the others may have promoted it; INFO brings this Sentinel here again within a second
	}
	if n.infoAt < since || !p.reached(max(since+wait, n.correctedAt+m.timing.PublishPeriod)+1) {
		return
	}
	n.correctedAt = m.now
	n.sendReplicaOf(w.master)
	m.noticeOf(w, logx.LevelNotice, event, m.describe(n), "")
}

// reinstate promotes the server at the master's address if it is a replica that no master will ever feed. If it has less data than
// a replica, it soon counts as down instead, and that replica takes its place.
func (w *Watch) reinstate(p *plan) {
	n, m := w.master, w.machine
	following := n.saysReplica && n.masterHost != ""
	if !following || !n.isTrusted() || w.failover.state != failoverNone {
		return
	}
	if why := w.deadEnd(p); why != "" {
		n.correctedAt = m.now
		n.sendReplicaOf(nil)
		m.logLine(logx.LevelNotice, m.describe(n)+" "+why+" and is told to be master again")
	}
}

// deadEnd returns why it is time to reinstate the master, "" if it is not.
func (w *Watch) deadEnd(p *plan) string {
	n, m := w.master, w.machine
	since := max(n.saysSince, n.masterChanged, n.correctedAt)
	switch moved := w.movedMaster(); {
	case n.health.downSince != 0 && (moved == nil || w.choose(false) != nil): // a failover is due
	case n.isParked():
		replaced := slices.ContainsFunc(w.replicas, func(other *Node) bool { return !other.saysReplica })
		if p.reached(since+fenceMs) && !replaced && !n.wouldRollBack() {
			return "was fenced for a failover that has not ended"
		}
	case moved != nil:
		best := moved.restartedBehind(n) && w.knowsReplicasSince(n.foundAt) && !n.wouldRollBack()
		if best && !n.syncEnabled && p.reached(n.correctedAt+m.timing.PublishPeriod) {
			return "has swapped addresses with a master that has older data"
		}
	default:
		follows := w.replicaAt(m, m.address(n.masterHost, n.masterPort))
		circle := follows != nil && follows.saysReplica && follows.infoAt >= since
		timedOut := circle && p.reached(since+4*m.timing.PublishPeriod+1)
		keepsData := n.syncEnabled || !n.wouldRollBack() // a member of a group gets the newest data in its election
		if timedOut && w.isCurrent(since) && n.inferiority() == "" && keepsData {
			return "follows its own replica"
		}
	}
	return ""
}

// knowsReplicasSince reports whether all replicas that are up have reported their offsets since a time. By an older INFO, a replica
// that has kept running seems to have less data than a server that has restarted from a recent snapshot.
func (w *Watch) knowsReplicasSince(since int64) bool {
	return !slices.ContainsFunc(w.replicas, func(n *Node) bool {
		answers := n.isTrusted() && n.health.downSince == 0
		return answers && n.saysReplica && n.infoAt < since
	})
}

// isCurrent reports whether nobody can know a newer configuration of w than this Sentinel: since the given time a
// majority, and all that can be reached, have said what they know, and no election has taken place since the present
// master was elected.
func (w *Watch) isCurrent(since int64) bool {
	silent := func(p *Peer) bool { return !p.hasReported(since) && p.downSince == 0 }
	return w.machine.epoch == w.ConfigEpoch && w.hearsMajority(since) && !slices.ContainsFunc(w.peers, silent)
}

// hearsMajority reports whether a majority of the Sentinels, with this one, have said what they know since a time.
func (w *Watch) hearsMajority(since int64) bool {
	heard := 1
	for _, p := range w.peers {
		if p.hasReported(since) {
			heard++
		}
	}
	return heard > (len(w.peers)+1)/2
}

// hasReported reports whether a Sentinel has said what it knows since a time. When a cut of the network ends, the messages from the
// beginning of the cut come first. So the first message after a silence counts only when newer ones have had time to follow.
func (p *Peer) hasReported(since int64) bool {
	return p.helloAt > since && p.watch.machine.now >= p.lateUntil
}

// followReconfiguration notes how far a replica is in following the new master.
func (n *Node) followReconfiguration() {
	w := n.watch
	m := w.machine
	to := w.failover.promoted
	if to == nil || !n.saysReplica {
		return
	}
	if n.reconf == reconfSent && n.follows(to) {
		n.reconf, n.reconfAt = reconfInProgress, m.now
		m.noticeOf(w, logx.LevelNotice, "+slave-reconf-inprog", m.describe(n), "")
	}
	if n.reconf == reconfInProgress && n.masterUp {
		n.reconf, n.reconfAt = reconfDone, m.now
		m.noticeOf(w, logx.LevelNotice, "+slave-reconf-done", m.describe(n), "")
		m.wake(&w.timer)
	}
}
