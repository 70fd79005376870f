package sentinel

import (
	"errors"
	"slices"
	"strconv"

	"kvorum/base/logx"
	"kvorum/resp"
)

const (
	freshInfoMs = 1000 // longest wait for the present offsets of the replicas before one is chosen: a busy one may have the most data
	handoverMs  = 5000 // longest time in which a master hands over to a replica by itself
	silenceMs   = 2500 // a master that answers nothing for so long hangs; until then it may be in a slow command
	forcedMs    = 500  // longest wait for votes of a failover that needs none: they keep others from using its epoch
	epochJump   = 1000 // most epochs that a failover without votes leaves out
	reviseMs    = 1000 // ms between two checks of what prevents a failover
)

// abortNoHandover is the event of a coordinated failover in which the master has not swapped roles.
const abortNoHandover = "-failover-abort-no-handover"

// Errors of SENTINEL FAILOVER.
var (
	errNoMaster     = errors.New("ERR No such master with that name")
	errInProgress   = errors.New("INPROG Failover already in progress")
	errNoGoodSlave  = errors.New("NOGOODSLAVE No suitable replica to promote")
	errNoGoodMaster = errors.New("NOGOODPRIMARY A coordinated failover needs a master that is reachable")
)

// Failover begins to replace a master that works, without asking other Sentinels.
func (m *Machine) Failover(nowMs int64, name string) error {
	m.now = max(nowMs, m.now)
	w := m.watch(name)
	switch {
	case w == nil:
		return errNoMaster
	case w.failover.state != failoverNone:
		return errInProgress
	case w.choose(true) == nil:
		return errNoGoodSlave
	}
	w.beginFailover(true)
	m.settle()
	return nil
}

// CoordinatedFailover begins to replace a master without losing a write: the other Sentinels must elect this one, and the master
// must hand over by itself. Otherwise nothing changes.
func (m *Machine) CoordinatedFailover(nowMs int64, name string) error {
	m.now = max(nowMs, m.now)
	w := m.watch(name)
	switch {
	case w == nil:
		return errNoMaster
	case w.failover.state != failoverNone:
		return errInProgress
	case !w.canHandOver():
		return errNoGoodMaster
	case w.choose(false) == nil:
		return errNoGoodSlave
	}
	w.beginFailover(false)
	w.failover.coordinated = true
	m.settle()
	return nil
}

// canHandOver reports whether the master can be asked to swap roles with a replica.
func (w *Watch) canHandOver() bool {
	n := w.master
	serves := !n.saysReplica && !n.recovering
	return serves && n.isTrusted() && n.health.downSince == 0
}

// run does what is due for a master as a whole.
func (w *Watch) run(p *plan) {
	m := w.machine
	w.sendHelloToPeers(p)
	if m.tiltedAt != 0 {
		return
	}
	if w.failover.state < failoverReconfReplicas { // later the others ask about the new master
		w.checkObjectivelyDown()
	}
	w.closeFutileElection()
	if w.shouldBegin(p) {
		w.beginFailover(false)
	}
	w.maybeAdopt(p)
	for state := failoverNone; state != w.failover.state; {
		state = w.failover.state
		w.runFailover(p)
	}
	w.askPeers(p)
}

// shouldBegin reports whether it is time to replace a master that is down.
func (w *Watch) shouldBegin(p *plan) bool {
	m := w.machine
	e := &w.election
	if w.master.votedDownSince == 0 || w.failover.state != failoverNone || !p.reached(e.notBefore) || !w.mayBegin(p) {
		return false
	}
	if e.failed == 0 {
		return true
	}
	// Another attempt that must fail would only raise the epoch.
	reachable := 1
	for _, peer := range w.peers {
		if peer.isUsable() && peer.link.open {
			reachable++
		}
	}
	if reachable < w.needed() || e.noReplica && w.choose(false) == nil {
		e.notBefore = m.now + reviseMs
		p.reached(e.notBefore)
		return false
	}
	return true
}

func (w *Watch) beginFailover(forced bool) {
	m := w.machine
	w.failover = failover{state: failoverWaitStart, forced: forced, lostData: w.master.lostData, startedAt: m.now, since: m.now}
	w.takeEpoch()
	w.askReplicas()
	m.wake(&w.timer)
}

// maybeAdopt makes the server master to which the present one has handed over by itself. The votes make sure that no
// other master gets the same epoch.
//
// COMPAT: sentinel-handover: Redis counts the old master as down after a while, and begins a failover.
func (w *Watch) maybeAdopt(p *plan) {
	m := w.machine
	if w.failover.state != failoverNone || (w.master.health.downSince != 0 && !w.beganAtReplica()) {
		return
	}
	n := w.successor()
	if n == nil {
		return
	}
	if w.beganAtReplica() && w.needsNoVotesFor(n) { // the epoch stays 0, as if the configuration had been corrected
		from := w.master.Addr
		w.switchMaster(n.Addr)
		w.callReconfigScript("observer", from, n.Addr)
		return
	}

	tooFew := w.beganAtReplica() && len(w.peers)+1 < w.needed()
	if tooFew || !p.reached(max(w.master.saysSince+w.turn(), w.election.notBefore)) {
		return
	}
	m.logLine(logx.LevelNotice, m.describe(w.master)+" has failed over to "+m.describe(n))
	w.failover = failover{state: failoverWaitStart, successor: n, startedAt: m.now, since: m.now}
	w.takeEpoch()
}

// needsNoVotesFor reports whether a new Sentinel cannot cause a disagreement by naming another master: it has met no other
// Sentinel, or one names that master already, and so would not vote.
func (w *Watch) needsNoVotesFor(n *Node) bool {
	m := w.machine
	if len(w.peers) == 0 {
		return m.now >= w.begunAt+2*m.timing.PublishPeriod
	}
	return slices.ContainsFunc(w.peers, func(p *Peer) bool { return p.names == n })
}

// takeEpoch begins a new epoch for the failover of w, and votes for this Sentinel.
func (w *Watch) takeEpoch() {
	m, f := w.machine, &w.failover
	m.epoch++
	f.epoch = m.epoch
	m.version++
	m.noticeOf(w, logx.LevelWarning, "+new-epoch", strconv.FormatUint(m.epoch, 10), "")
	if f.successor == nil {
		m.noticeOf(w, logx.LevelWarning, "+try-failover", m.describe(w.master), "")
	}
	w.vote(m.epoch, m.id)
}

// enter begins the next step of a failover.
func (w *Watch) enter(state failoverState) {
	m := w.machine
	w.failover.state, w.failover.since = state, m.now
}

func (w *Watch) runFailover(p *plan) {
	switch f := &w.failover; f.state {
	case failoverWaitStart:
		w.countVotes(p)
	case failoverSelectReplica:
		if w.hasFreshInfo() || p.reached(f.since+freshInfoMs) {
			w.selectReplica()
		}
	case failoverSendPromotion:
		if f.fence.since != 0 {
			w.awaitCatchUp(p)
		} else if n := f.promoted; n.isTrusted() && n.infoAt >= n.commands.openedAt {
			w.promote()
		} else if f.promoted.health.downSince != 0 || p.reached(f.since+w.FailoverTimeout) {
			w.abort("-failover-abort-slave-timeout")
		}
	case failoverWaitPromotion:
		if f.handover && w.handoverFails(p) {
			w.endSwap()
		} else if f.promoted.health.downSince != 0 || p.reached(f.since+w.FailoverTimeout) || w.fenceExpires(p) {
			w.abort("-failover-abort-slave-timeout")
		} else {
			w.reviewPromotion()
		}
	case failoverReconfReplicas:
		w.reconfigure(p)
	case failoverUpdateConfig:
		to := f.promoted.Addr
		w.switchMaster(to)
	}
}

// countVotes waits for the votes, and gives up when they cannot suffice any more.
func (w *Watch) countVotes(p *plan) {
	m := w.machine
	f, e := &w.failover, &w.election
	v := w.tally(f.epoch)
	if f.successor != nil && v.mine >= w.needed() {
		f.handover, f.promoted, f.successor.promoted = true, f.successor, true
		f.promoted.promotionSeen()
		return
	}
	if f.forced && v.mine < w.needed() {
		if v.others > 0 { // the epoch belongs to another Sentinel
			w.takeEpoch()
			m.wake(&w.timer)
			return
		}
		wait := int64(0)
		if v.missing > 0 {
			wait = forcedMs
		}
		if v.refused > 0 { // Sentinels that refuse may know another master by now, and tell it soon
			wait = forcedMs + m.timing.PublishPeriod
		}
		if !p.reached(f.since + wait) {
			return
		}
		// Sentinels out of reach may elect a leader for the same master meanwhile. If both sides used one epoch for two
		// masters, neither would give way when they meet. Leaving out a random number of epochs makes that unlikely, and
		// costs nothing: there are 2^64.
		if len(w.peers) > 0 {
			m.epoch += uint64(m.random.Intn(epochJump))
			w.takeEpoch()
		}
	}
	if f.forced || v.mine >= w.needed() {
		m.noticeOf(w, logx.LevelWarning, "+elected-leader", m.describe(w.master), "")
		if m.crash&crashAfterElection != 0 {
			m.crashNow()
			return
		}
		w.enter(failoverSelectReplica)
		m.noticeOf(w, logx.LevelWarning, "+failover-state-select-slave", m.describe(w.master), "")
		return
	}
	limit := min(m.timing.ElectionTimeout, w.FailoverTimeout)
	if v.others > 0 { // with another epoch the one who asks first may get all votes
		limit = w.splitVoteWait(min(limit, int64(1000)<<min(e.failed, 10)))
	}
	if v.mine+v.missing >= w.needed() && !p.reached(f.since+limit) {
		return
	}
	w.abort("-failover-abort-not-elected")
}

func (m *Machine) crashNow() {
	m.logLine(logx.LevelWarning, "Sentinel CRASH because of SENTINEL simulate-failure")
	m.do(Exit{})
}

// abort ends a failover that has not promoted a replica.
//
// COMPAT: sentinel-elections: Redis tries again after twice the failover-timeout.
func (w *Watch) abort(event string) { w.abortBecause(event, "") }

func (w *Watch) abortBecause(event, reason string) {
	m := w.machine
	if reason != "" {
		reason = "#" + reason
	}
	m.noticeOf(w, logx.LevelWarning, event, m.describe(w.master), reason)
	w.liftFence()
	if n := w.failover.promoted; n != nil {
		n.promoted = false
	}
	w.failover = failover{}
	e := &w.election
	e.failed++
	e.noReplica = event == "-failover-abort-no-good-slave"
	e.notBefore = m.now + retryMin + w.turn() + int64(m.random.Intn(int(w.turnLength())))
	if event == "-failover-abort-not-elected" && w.isFirstFastElection() {
		e.notBefore = m.now + w.turn()
	}
	m.wake(&w.timer)
}

// hasFreshInfo reports whether all replicas that can be reached have reported their offsets since the master failed.
func (w *Watch) hasFreshInfo() bool {
	since := w.failover.startedAt
	if down := w.master.health.downSince; down != 0 {
		since = down
	}
	for _, n := range w.replicas {
		if n.commands.open && n.health.downSince == 0 && !n.isLostWithMaster() && n.infoAt < since {
			return false
		}
	}
	return true
}

func (w *Watch) selectReplica() {
	m := w.machine
	n := w.choose(w.failover.forced)
	if n == nil {
		for _, c := range m.candidates(w) {
			m.logLine(logx.LevelWarning, m.describe(c.node)+" is not promoted: "+c.excluded)
		}
		w.abort("-failover-abort-no-good-slave")
		return
	}
	n = w.preferCapacity(n).routable(w.failover.forced)
	m.noticeOf(w, logx.LevelWarning, "+selected-slave", m.describe(n), "")
	n.promoted, w.failover.promoted = true, n
	w.enter(failoverSendPromotion)
	m.noticeOf(w, logx.LevelNotice, "+failover-state-send-slaveof-noone", m.describe(n), "")
}

// promote makes the chosen replica a master. A master that works is asked to hand over to it: then no write is lost.
func (w *Watch) promote() {
	m := w.machine
	f, old := &w.failover, w.master
	if !f.promoted.isFit(f.forced) { // the chosen replica has restarted since, and has lost its data
		w.abort("-failover-abort-no-good-slave")
		return
	}
	if f.coordinated && !w.canHandOver() {
		w.abort(abortNoHandover)
		return
	}
	switch planned := f.forced || f.coordinated; {
	case planned && !f.swapFailed && w.canHandOver():
		f.handover = true
		old.commands.sendSaved(request{kind: askHandover},
			w.words("FAILOVER", "TO", old.hostOf(f.promoted), strconv.Itoa(f.promoted.Addr.Port), "TIMEOUT", strconv.Itoa(handoverMs)))
		old.commands.ping(&old.health, w) // the silence of a master that hangs counts from now on
		m.wake(&old.timer)
		w.awaitPromotion()
	case w.needsFence():
		w.beginFence()
	default:
		w.sendPromotion()
	}
}

// sendPromotion tells the chosen replica to become master.
func (w *Watch) sendPromotion() {
	f := &w.failover
	if !f.promoted.isTrusted() || !f.promoted.isFit(f.forced) {
		w.abort("-failover-abort-no-good-slave")
		return
	}
	f.promoted.sendReplicaOf(nil)
	f.orderedAt = w.machine.now
	w.awaitPromotion()
}

func (w *Watch) awaitPromotion() {
	m, f := w.machine, &w.failover
	if !f.swapFailed {
		m.noticeOf(w, logx.LevelNotice, "+failover-state-wait-promotion", m.describe(f.promoted), "")
	}
	w.enter(failoverWaitPromotion)
	f.promoted.infoSent = longAgo
	m.wake(&f.promoted.timer)
}

// handoverFails reports whether the master has not handed over in time, or hangs: then people call SENTINEL FAILOVER.
func (w *Watch) handoverFails(p *plan) bool {
	f, silent := &w.failover, w.master.health.silentSince
	if f.coordinated { // there is no hurry, and a master that has paused writes may be silent
		return p.reached(f.since+handoverMs+2*tickMs) || w.master.health.downSince != 0
	}
	if !f.agreed && (silent == 0 || silent > f.since) {
		silent = f.since
	}
	return p.reached(f.since+handoverMs+2*tickMs) || silent != 0 && p.reached(max(silent+silenceMs, f.since+tickMs))
}

// endSwap goes on without the master's FAILOVER, unless the failover is coordinated.
func (w *Watch) endSwap() {
	f := &w.failover
	if f.coordinated { // if the master hands over later all the same, maybeAdopt follows it
		w.abort(abortNoHandover)
		return
	}
	f.handover, f.swapFailed = false, true
	w.enter(failoverSendPromotion)
	w.machine.wake(&w.timer)
}

// handoverAnswered handles the reply to FAILOVER.
func (n *Node) handoverAnswered(v *resp.Value) {
	w := n.watch
	m := w.machine
	if !w.failover.handover || w.failover.state != failoverWaitPromotion {
		return
	}
	if !v.IsError() {
		w.failover.agreed = true
		return
	}
	m.logLine(logx.LevelNotice, m.describe(n)+" does not perform a planned failover itself: "+string(v.Str))
	w.endSwap()
}

// promotionSeen notes that the chosen replica says that it is master now.
func (n *Node) promotionSeen() {
	w := n.watch
	m := w.machine
	f := &w.failover
	if w.fenceExpires(&plan{now: m.now}) {
		return // the master may take writes again: runFailover aborts
	}
	w.ConfigEpoch = f.epoch
	m.version++
	if f.handover {
		n.commands.send(request{}, w.words("CONFIG", "REWRITE"))
	}
	if f.handover || f.fence.since != 0 {
		w.retire(n)
	}
	w.enter(failoverReconfReplicas)
	w.master.dismissUntil = m.now + dismissMs
	w.master.dismissIfLoading()
	m.noticeOf(w, logx.LevelWarning, "+promoted-slave", m.describe(n), "")
	if m.crash&crashAfterPromotion != 0 {
		m.crashNow()
		return
	}
	m.noticeOf(w, logx.LevelWarning, "+failover-state-reconf-slaves", m.describe(w.master), "")
	w.callReconfigScript("leader", w.master.Addr, n.Addr)
	w.announceNow()
}

// callReconfigScript runs the script that tells clients of a new master.
func (w *Watch) callReconfigScript(role string, from, to Address) {
	m := w.machine
	if w.ReconfigScript == "" {
		return
	}
	m.do(Script{Path: w.ReconfigScript, Args: []string{
		w.Name, role, "start", m.shown(from), strconv.Itoa(from.Port), m.shown(to), strconv.Itoa(to.Port)}})
}
