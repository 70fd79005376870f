package sentinel

import (
	"strings"

	"kvorum/base/lineage"
	"kvorum/base/serving"
)

// A master that answers but cannot serve (package serving) counts as down, as long as a replica can serve and has its writes. The
// failover is an ordinary one. Since the master answers, it is fenced first, so nothing is lost if it recovers at that moment.
//
// COMPAT: serving-state: Redis waits for a loading master, and replaces one with a full disk by any replica.

const (
	yieldInfoMs = 250 // period of INFO while a master cannot serve
	// offsetMs is the period of ROLE with fast-failover. A request may be 100 ms late, so the offset before the last is at most a second
	// older than a crash.
	offsetMs = 400
)

// masterWrites says what a replica must have to replace a master that cannot serve.
type masterWrites struct {
	impaired     lineage.Position // the master's position when its present reason began
	last, before lineage.Position // its last two positions while it served
}

// startup is the time from a restart of a server until it serves. It may span several processes, if each one dies in its load.
type startup struct {
	since int64
	runID string // of the first process; "": the server is not starting
}

// noteStartup is called after each INFO.
func (n *Node) noteStartup() {
	switch {
	case n.serving.Reason != serving.Loading && !n.recovering:
		n.startup = startup{}
	case n.startup.runID == "":
		n.startup = startup{since: n.infoAt - n.serving.ForMs, runID: n.RunID}
	}
}

// keepsRestarting reports whether a server has restarted again before it could serve.
func (n *Node) keepsRestarting() bool { return n.startup.runID != "" && n.startup.runID != n.RunID }

// impairedSince returns since when a server has been unable to serve.
func (n *Node) impairedSince() int64 {
	if n.keepsRestarting() {
		return n.startup.since
	}
	return n.infoAt - n.serving.ForMs
}

func (w *Watch) policy() serving.Policy {
	return serving.Policy{TimeoutMs: w.DownAfter, Fast: w.FastFailover}
}

// rolePeriod returns the time between two ROLE requests to a master.
func (n *Node) rolePeriod() int64 {
	period := n.watch.machine.timing.PingPeriod
	if n.watch.FastFailover && !n.syncEnabled {
		return min(period, offsetMs)
	}
	return period
}

// noteOffset records the offset in a master's reply to ROLE.
func (n *Node) noteOffset(offset int64) {
	if !n.loading && !n.recovering {
		n.writes.before, n.writes.last = n.writes.last, lineage.Position{ID: n.position.ID, Offset: offset}
	}
}

// noteServing is called after each INFO, with the reason of the one before.
func (n *Node) noteServing(before serving.Reason) {
	if n.serving.Reason.IsDisk() {
		n.diskFailedAt = n.watch.machine.now
	}
	if n.serving.Reason == before {
		return
	}
	n.writes.impaired = n.position
	if n == n.watch.master && n.serving.Reason.Impaired() {
		n.watch.askReplicas()
	}
}

// noteDiskError has INFO read at once if a reply to PING is news about the disk. It reports whether the reply is left to yields, and is
// no failure by itself.
func (n *Node) noteDiskError(reply string) (excused bool) {
	stalled, failing := reply == serving.StalledError, strings.HasPrefix(reply, "MISCONF")
	if (!stalled && !failing) || n.serving.Reason == serving.Unknown {
		return false
	}
	if !n.serving.Reason.IsDisk() && !n.infoWaits {
		n.askForInfo()
	}
	return stalled || (n.watch.FastFailover && n == n.watch.master)
}

// awaitsYield reports whether the master of a server's deployment is in a state for which it may be replaced.
func (n *Node) awaitsYield() bool {
	master := n.watch.master
	_, yields := n.watch.policy().YieldsAfter(master.serving.Reason)
	return yields && (master.answers() || master.keepsRestarting()) && !master.saysReplica
}

// yields reports whether a master counts as down because it cannot serve.
func (n *Node) yields(p *plan) bool {
	w := n.watch
	after, _ := w.policy().YieldsAfter(n.serving.Reason)
	if !n.awaitsYield() || !p.reached(n.impairedSince()+after) {
		return false
	}
	beingReplaced := n.health.downSince != 0 && w.failover.state >= failoverSendPromotion
	return beingReplaced || w.yieldObstacle() == ""
}

// yieldObstacle returns why a master that cannot serve stays, "" if a replica may replace it.
func (w *Watch) yieldObstacle() string {
	master, successor := w.master, w.choose(false)
	reason := master.serving.Reason
	justReplaced := w.diskFailoverAt != 0 && w.machine.now-w.diskFailoverAt < serving.DiskFailoverGapMs
	switch {
	case successor == nil:
		return "no replica can be promoted"
	case w.policy().SharesDiskFault(reason, successor.diskFailedAt, w.machine.now):
		return "the disk of the replica that would be promoted has only just recovered"
	case reason.IsDisk() && justReplaced:
		return "the disk of the previous master failed less than a minute ago"
	case master.syncEnabled:
		if successor.noElection || w.ableReplicas() < master.copiesNeeded() {
			return "its min-sync-replicas group cannot continue without it"
		}
	case reason == serving.Loading:
		if !successor.replicated || !successor.hasReached(master.writes.before) {
			return "no replica is known to have kept running, and to have been at most a second behind"
		}
	case reason == serving.Recovering:
		source := w.replicaAt(w.machine, w.machine.address(master.masterHost, master.masterPort))
		if source == nil || !successor.hasReached(source.position) {
			return "the replica that would be promoted has less than the one from which it recovers"
		}
	case !successor.hasReached(master.writes.impaired):
		return "the replica that would be promoted lacks some of its writes"
	}
	return ""
}

// copiesNeeded returns how many data servers the group of a master needs to acknowledge writes.
func (n *Node) copiesNeeded() int {
	if n.hasWitness {
		return 1
	}
	return n.needed + 1
}

// ableReplicas counts the replicas that could acknowledge the writes of a group.
func (w *Watch) ableReplicas() (count int) {
	for _, n := range w.replicas {
		if n.syncEnabled && n.health.downSince == 0 && !n.serving.Reason.Impaired() {
			count++
		}
	}
	return count
}

// hasReached reports whether a replica has a stream up to a position.
func (n *Node) hasReached(p lineage.Position) bool {
	reach, ok := n.position.Reach(p.ID)
	return ok && p.Known() && min(reach, n.offset) >= p.Offset
}

// yield explains a master that cannot serve.
func (e *explanation) yield() {
	w, n := e.w, e.w.master
	after, _ := w.policy().YieldsAfter(n.serving.Reason)
	outcome := "After " + span(after) + " it is considered down"
	if obstacle := w.yieldObstacle(); obstacle != "" && n.health.downSince == 0 {
		outcome = "It is not replaced: " + obstacle
	}
	e.say("The master %s at %s has been unable to serve for %s (%s). %s.", w.Name, e.at(n.Addr), e.ago(n.impairedSince()), n.serving.Reason, outcome)
}
