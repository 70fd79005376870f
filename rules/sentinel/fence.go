package sentinel

import (
	"slices"

	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/base/serving"
	"kvorum/resp"
)

// A master that responds must not acknowledge writes that its successor lacks. If it does not swap roles by FAILOVER, it is fenced:
//
//	CLIENT PAUSE WRITE ── refused ─► REPLICAOF 0.0.0.0 0 ── refused ─► abort
//	        └──────────────┬────────────────┘
//	the replica reaches the master's position ─► it is promoted ─► the master follows it, and is unpaused
//
// Nobody listens on port 0, so a master that is "parked" there keeps its data and feeds its replicas. As a replica of the chosen one
// it would copy that server's older data.
//
// The fence is a lease, because its Sentinel may die: after fenceMs the pause expires, and any Sentinel reinstates a parked master.
// A group of min-sync-replicas needs no fence: its election has one.

const (
	fenceMs     = 15000
	promotionMs = 13000 // from the start of the fence: a later promotion is not announced
	catchUpMs   = 10000 // longest wait for the chosen replica
	relinkMs    = 2000  // the same while its link to the master is down
)

// parkingHost differs from the 127.0.0.1 at which a pool migration parks its old servers for good.
const parkingHost = "0.0.0.0"

// Events of a failover that would have lost writes.
const (
	abortNotFenced = "-failover-abort-master-not-fenced"
	abortBehind    = "-failover-abort-slave-behind"
)

// fence is the attempt to stop the writes of the old master.
type fence struct {
	since    int64  // 0: there is no fence
	runID    string // the process that is fenced
	refusal  string // the error of CLIENT PAUSE, after which REPLICAOF was sent
	holds    bool   // the master has obeyed
	measured bool   // the master has reported its position since
}

// takesFence reports whether a server may be paused. A master that yields while it loads may, because its load can end at any moment.
func (n *Node) takesFence() bool {
	return n.isTrusted() || (n == n.watch.master && n.answers() && n.awaitsYield())
}

// needsFence reports whether the master could acknowledge writes during the promotion.
func (w *Watch) needsFence() bool {
	n := w.master
	if !n.takesFence() || n.isSilent() || n.syncEnabled {
		return false
	}
	return w.failover.swapFailed || (n.hasIdentity && !n.saysReplica)
}

// isSilent reports whether a failover must do without the master.
func (n *Node) isSilent() bool {
	since := n.health.silentSince
	return since != 0 && n.watch.machine.now-since >= min(silenceMs, n.watch.DownAfter)
}

func (w *Watch) beginFence() {
	m, n := w.machine, w.master
	m.logLine(logx.LevelNotice, "Stopping the writes of "+m.describe(n)+" until the chosen replica has caught up")
	w.cancelSwap()
	w.failover.fence = fence{since: m.now, runID: n.RunID}
	n.commands.send(request{kind: askFence, epoch: w.failover.epoch}, w.words("CLIENT", "PAUSE", itoa(fenceMs), "WRITE"))
	m.wake(&w.failover.promoted.timer)
	m.wake(&w.timer)
}

// cancelSwap ends a FAILOVER that this Sentinel has ordered. Its TIMEOUT does not cover a master that cannot connect to the replica.
func (w *Watch) cancelSwap() {
	if n := w.master; w.failover.agreed && n.swapping && !n.syncEnabled {
		n.order("FAILOVER", "ABORT")
	}
}

// order sends a command that a failover can do without.
func (n *Node) order(command string, args ...string) {
	if n.takesFence() {
		n.commands.send(request{kind: askOptional}, n.watch.words(command, args...))
	}
}

// fenceAnswered handles the reply to CLIENT PAUSE or REPLICAOF.
func (n *Node) fenceAnswered(epoch uint64, v *resp.Value) {
	w := n.watch
	switch f := &w.failover; {
	case f.epoch != epoch || f.state != failoverSendPromotion:
		// The reply is late: its failover has ended, or is past the fence.
	case !v.IsError():
		f.fence.holds = true
		n.askForInfo()
	case f.fence.refusal == "":
		f.fence.refusal = string(v.Str)
		n.commands.send(request{kind: askFence, epoch: epoch}, w.words("SLAVEOF", parkingHost, "0"))
	case f.lostData: // the replicas would lose more than the master's new writes
		w.sendPromotion()
	default:
		w.abortBecause(abortNotFenced, "it refuses CLIENT PAUSE ("+f.fence.refusal+") and REPLICAOF ("+string(v.Str)+")")
	}
}

// awaitCatchUp promotes the chosen replica as soon as that loses nothing.
func (w *Watch) awaitCatchUp(p *plan) {
	f, old := &w.failover, w.master
	limit := int64(relinkMs)
	if f.promoted.masterUp {
		limit = catchUpMs
	}
	late := p.reached(f.fence.since + limit)
	gone := old.isSilent() || old.unrelated != ""
	p.reached(w.machine.now + tickMs)

	switch {
	case old.RunID != f.fence.runID || w.fenceExpires(p):
		w.abortBecause(abortNotFenced, "it has restarted, or the time is up")
	case f.fence.measured && w.hasCaughtUp() && f.promoted.isTrusted():
		w.sendPromotion()
	case gone && (late || !f.fence.measured):
		w.sendPromotion()
	case !f.fence.measured && old.health.silentSince != 0: // it answers soon, or counts as gone
	case late:
		w.abortBecause(abortBehind, "the chosen replica has not received all writes. To promote it anyway, stop the master first")
	}
}

// fenceExpires reports whether there is a fence, and it ends too soon for a promotion.
func (w *Watch) fenceExpires(p *plan) bool {
	since := w.failover.fence.since
	return since != 0 && p.reached(since+promotionMs)
}

// hasCaughtUp reports whether the chosen replica has all that it should get from the fenced master.
func (w *Watch) hasCaughtUp() bool {
	f, old := &w.failover, w.master
	if old.serving.Reason == serving.Loading {
		return true // it has nothing to give yet
	}
	switch lineage.Compare(f.promoted.position, old.position) {
	case lineage.Behind:
		return false
	case lineage.Forked, lineage.Unrelated:
		return f.lostData || old.recovering || !old.hasKeys
	case lineage.Unknown:
		return f.promoted.offset >= old.offset
	}
	return true
}

// liftFence lets the master take writes again, because it stays the master.
func (w *Watch) liftFence() {
	w.cancelSwap()
	switch f := &w.failover.fence; {
	case f.since == 0:
		// The master was not fenced.
	case f.refusal == "":
		w.master.order("CLIENT", "UNPAUSE")
	case !w.master.wouldRollBack():
		w.master.order("SLAVEOF", "NO", "ONE")
		w.master.infoSent = longAgo
	}
	w.machine.wake(&w.master.timer)
}

// retire makes the old master a replica of the promoted one.
func (w *Watch) retire(to *Node) {
	f, old := &w.failover.fence, w.master
	old.sendReplicaOf(to)
	if f.since != 0 && f.refusal == "" {
		old.pausedUntil = f.since + fenceMs
		if !old.loading { // see dismissIfLoading
			old.order("CLIENT", "KILL", "TYPE", "normal") // it may have refused the transaction
		}
	}
}

// maybeUnpause ends the pause of a former master that is a replica by now.
func (n *Node) maybeUnpause() {
	if n.saysReplica && n.watch.machine.now < n.pausedUntil {
		n.pausedUntil = 0
		n.order("CLIENT", "UNPAUSE")
	}
}

// holdsWrites reports whether a server may postpone PUBLISH, and with it all later requests on the connection.
func (n *Node) holdsWrites() bool {
	return n.recovering || n.isBeingRetired() || n.watch.machine.now < n.pausedUntil
}

// isBeingRetired reports whether n is a master that swaps roles, or is fenced, at the request of this Sentinel.
func (n *Node) isBeingRetired() bool {
	w := n.watch
	return n == w.master && w.isLeading() && (w.failover.handover || w.failover.fence.since != 0)
}

// isParked reports whether a Sentinel has fenced the server by REPLICAOF.
func (n *Node) isParked() bool {
	return n.saysReplica && n.masterPort == 0 && n.masterHost == parkingHost
}

// wouldRollBack reports whether a replica has data that it would lose with n as its master.
func (n *Node) wouldRollBack() bool {
	return slices.ContainsFunc(n.watch.replicas, func(other *Node) bool {
		return other.saysReplica && other.health.downSince == 0 && n.lacksDataOf(other)
	})
}
