package verify

import (
	"fmt"
	"time"

	"kvorum/admin/compare"
	"kvorum/base/nodeinfo"
)

// link is how the two sides are related.
type link struct {
	statuses   [2]nodeinfo.Status // zero for a side with several servers
	replicated bool               // one replicates the other, or both the same master
}

// explains reports whether a replica's key expires later only because its master is older than Redis 7.0. Such a master sends TTLs as
// durations, which begin when the replica gets them.
func (l *link) explains(first, second compare.Expiry) bool {
	later := 0
	if second.AtMs > first.AtMs {
		later = 1
	}
	bothExpire := first.AtMs != 0 && second.AtMs != 0
	return bothExpire && l.replicated && l.statuses[later].IsReplica() && !l.statuses[1-later].RedisVersion.AtLeast(7, 0)
}

// dropsPending reports whether a server of Redis 7.0 or later replicates an older one. If a consumer claims an entry that was deleted, the
// older server keeps it pending, and the newer one does not.
func (l *link) dropsPending() bool {
	for i, s := range l.statuses {
		if l.replicated && s.IsReplica() && s.RedisVersion.AtLeast(7, 0) && !l.statuses[1-i].RedisVersion.AtLeast(7, 0) {
			return true
		}
	}
	return false
}

// clockSkew returns by how much the clocks of the two servers differ, or 0 if that is not known.
func (l *link) clockSkew() time.Duration {
	if l.statuses[0].TimeUs == 0 || l.statuses[1].TimeUs == 0 {
		return 0
	}
	return (time.Duration(l.statuses[0].TimeUs-l.statuses[1].TimeUs) * time.Microsecond).Abs()
}

// examineLink asks the servers how they are related now.
func (w *worker) examineLink() error {
	w.link = link{replicated: w.ofReplica}
	for _, cs := range w.conns {
		if err := cs.refresh(); err != nil || !cs.layout.isSingle() {
			return err
		}
	}
	for i, cs := range w.conns {
		c, err := cs.to(cs.layout.servers[0])
		if err != nil {
			return err
		}
		if w.link.statuses[i], err = c.status(); err != nil {
			return err
		}
	}
	a, b := &w.link.statuses[0], &w.link.statuses[1]
	if a.RunID == b.RunID && a.RunID != "" {
		return fmt.Errorf("%s and %s lead to the same server", w.sides[0].name, w.sides[1].name)
	}
	// A replica that has lost its link, or has none yet, must catch up like any other.
	waits := func(s *nodeinfo.Status) bool { return s.IsReplica() && !s.Link.Up }
	if shareStream(a, b) || waits(a) || waits(b) {
		w.link.replicated = true
	}
	w.update(func(r *Result) { r.Replicated = w.link.replicated })
	return nil
}

// wasResynced reports whether a server has taken data that do not continue those at the beginning, as a new replica does in its first sync.
func (w *worker) wasResynced() bool {
	if w.examineLink() != nil {
		return false
	}
	for i, now := range w.link.statuses {
		if w.beganAt[i].Known() && now.IsReplica() && !now.Position.Continues(w.beganAt[i].ID) {
			return true
		}
	}
	return false
}

// outOfSync returns why two servers are not on one working replication stream, or "".
func (w *worker) outOfSync() string {
	for i, s := range w.link.statuses {
		if s.IsReplica() && !s.Link.Up {
			return w.sides[i].name + " has no link to its master"
		}
	}
	a, b := &w.link.statuses[0], &w.link.statuses[1]
	if !shareStream(a, b) {
		return fmt.Sprintf("%s and %s do not replicate each other", w.sides[0].name, w.sides[1].name)
	}
	return ""
}

// shareStream reports whether one server replicates the other, or both replicate the same master.
func shareStream(a, b *nodeinfo.Status) bool {
	return a.Position.SameStream(b.Position) && (a.IsReplica() || b.IsReplica())
}

// awaitCatchUp returns when each side has all writes that the other had at the call. It does not matter which of them is the master, so a
// failover between the two changes nothing. Sides that do not replicate each other have nothing to wait for.
func (w *worker) awaitCatchUp() error {
	var goal *nodeinfo.Status // of the side that was ahead
	var loading nodeinfo.Progress
	var reached int64
	advancedAt := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, retryPause) {
		if err := w.examineLink(); err != nil || !w.link.replicated {
			return err
		}
		ahead, behind := 0, 1
		statuses := w.link.statuses
		if statuses[behind].Position.Offset > statuses[ahead].Position.Offset {
			ahead, behind = behind, ahead
		}
		offset, why := statuses[behind].Position.Offset, w.outOfSync()
		if why == "" {
			if goal == nil || !goal.Position.SameStream(statuses[ahead].Position) {
				goal = &statuses[ahead]
			}
			if offset >= goal.Position.Offset {
				return nil
			}
			if offset > reached {
				reached, advancedAt = offset, time.Now()
			}
			why = w.sides[behind].name + " does not catch up with its master"
		}
		if loading.Advanced(map[string]nodeinfo.Status{w.sides[0].name: statuses[0], w.sides[1].name: statuses[1]}) {
			advancedAt = time.Now()
		}
		if time.Since(advancedAt) > outageMax {
			return fmt.Errorf("%s, so keys that differ may only be late", why)
		}
		if err := w.sleep(pause); err != nil {
			return err
		}
	}
}
