package sentinel

import "kvorum/base/logx"

// An asynchronous replica obeys REPLICAOF NO ONE. A member of a synchronous group replies OK and holds an election, which it gives up if
// too few members answer or if it is behind. Only INFO shows that, and no Sentinel should sit out the failover-timeout for it:
//
//	the master acknowledges writes again   the leader aborts, and all Sentinels are free for the next failure
//	an election has become possible        the leader repeats its order
//
// A wrong guess loses no data, because the group lets only one member lead. If the replica wins after the abort, maybeAdopt follows it.

// refusalMs is the time after which a member has given up an election that lacks voters. It tries for three seconds.
const refusalMs = 3500

// masterHasOutlasted reports whether a synchronous master acknowledges writes, although a promotion that was ordered at the given time
// should have deposed it by now.
func (w *Watch) masterHasOutlasted(orderedAt int64) bool {
	n := w.master
	acknowledges := n.syncEnabled && n.promiseTrouble == ""
	return acknowledges && n.seemsSane() && n.infoAt > orderedAt+refusalMs
}

// reviewPromotion ends or repeats a promotion that the group has refused.
func (w *Watch) reviewPromotion() {
	m, f := w.machine, &w.failover
	n := f.promoted
	if f.handover || !n.syncEnabled || n.infoAt <= f.orderedAt+refusalMs {
		return
	}

	// A hopeless order is not repeated: it would depose the master at the moment of its return.
	orphaned := w.master.votedDownSince != 0 && n.follows(w.master) && n.promiseTrouble != ""
	switch {
	case w.masterHasOutlasted(f.orderedAt):
		w.abort("-failover-abort-promotion-refused")
	case orphaned && !n.noElection && n.isTrusted() && n.isFit(f.forced):
		m.logLine(logx.LevelNotice, m.describe(n)+" has not been elected by its group, and is told to try again")
		f.orderedAt = m.now
		n.sendReplicaOf(nil)
	}
}

// closeFutileElection ends the wait for a leader that has not replaced a synchronous master. The vote itself stands.
func (w *Watch) closeFutileElection() {
	if e := &w.election; e.votedAt != 0 && w.failover.state == failoverNone && w.masterHasOutlasted(e.votedAt) {
		*e = election{notBefore: e.notBefore, excused: e.excused}
	}
}
