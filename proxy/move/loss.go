package move

import (
	"encoding/json"
	"slices"
	"time"

	"kvorum/client"
)

// A node that restarts empty or from an older snapshot loses the entry, and the keys of its shard with it. Only the operator knows which side
// is worth more then. So no proxy changes sides, and none repairs the entry: they refuse requests until the operator chooses a side by hand.
//
// A proxy notices the loss by the decision that it remembers, and notes that decision in the record for the import and for proxies that start
// later. Without such a memory, an old server that is still frozen shows that there has been a cutover.

// LossManual names the part of the manual that has the procedures of LossAdvice.
const LossManual = `"If the cluster loses the record" in docs/ops/pool-migration.md`

// LossAdvice tells an operator how to go on after the loss of a record or of keys.
func (s *Store) LossAdvice() string {
	return "To keep the cluster as it is, give each proxy a pool with cluster: true. To return to the keys that the old servers have, " +
		"stop all proxies, run DEL " + s.key + " in the cluster and then SAVE on each node that has save points, run SLAVEOF NO ONE on each old server and restore its " +
		minReplicas + ", " + maxLag + " and " + serveStale + ", and start the proxies. See " + LossManual + "."
}

// loss is the problem of a proxy whose cluster does not have the latest decision.
type loss string

func (l loss) Error() string { return string(l) }

// overrules reports whether an entry is a later decision for the other side than the entry that the cluster has. An entry of an older
// version has no time, and is never overruled.
func (e Entry) overrules(found Entry) bool {
	return e.InCluster != found.InCluster && (found.Step == "" || found.DecidedMs != 0 && found.DecidedMs < e.DecidedMs)
}

// newest returns the lost entry if there is one, and otherwise the entry itself.
func (e Entry) newest() Entry {
	if e.Lost != nil {
		return *e.Lost
	}
	return e
}

// precedesFreeze reports whether no old server can be frozen while the entry is the latest one.
func (e Entry) precedesFreeze() bool {
	return e.Step == "" || e.Step == Copying && !e.InCluster && !e.Withdrawn
}

// anyFrozen reports whether one of some old servers is frozen.
func anyFrozen(running []Process) bool {
	return slices.ContainsFunc(running, func(p Process) bool { return p.Frozen })
}

// noteLost writes an entry into the record as one that the cluster has lost.
func (s *Store) noteLost(e Entry) error {
	origin, _ := json.Marshal(e.Origin) // an Origin has a JSON
	return s.use(func(c *client.Conn) error {
		_, err := s.eval(c, lostScript, e.text, string(origin))
		return err
	})
}

// wasFlushed reports whether the entry has just been deleted at a node that has kept running, so that the proxy may write it anew.
func (w *Watcher) wasFlushed(found Entry) bool {
	return found.Step == "" && found.Lost == nil && w.entry.InCluster && (w.entry.Step == Moved || w.entry.Step == GivenUp) &&
		time.Since(w.polledAt) < restoreWithin && w.process == w.Store.process
}

// isOtherMigration reports whether a pool whose keys are in a cluster finds the record of another migration, such as a rehearsal, at
// nodes that it has not asked before.
func (w *Watcher) isOtherMigration(found Entry) bool {
	followed := w.latest.Origin.ID
	return !w.polled.Load() && w.latest.InCluster && followed != "" && found.Origin.ID != "" && found.Origin.ID != followed
}

// contradictsServers reports whether an old server has been through a cutover that an entry does not know.
func (w *Watcher) contradictsServers(found Entry) bool {
	if server := w.server.Load(); found.Step == "" && server != nil && server.Frozen { // one that has answered late, or Codis has named late
		return true
	}
	// All servers are asked only at the first poll that finds the entry, because one that hangs delays the poll until its time limit.
	return found.precedesFreeze() && !(w.known && found.Is(w.entry)) && anyFrozen(Probe(w.Identity().Names, w.AddressOf, w.DialOld))
}

// refuse holds the requests because the entry that the cluster has is not the latest one, and returns the reason.
func (w *Watcher) refuse(found Entry) error {
	w.Hold()
	if found.Lost == nil && !w.polled.Load() { // nothing shows that this cluster is the one of the migration
		return loss("this pool has been migrated, but the cluster of moves_to does not have its latest migration record, so requests are refused. " +
			"If moves_to was changed, change it back. " + w.Store.LossAdvice())
	}
	if found.Lost == nil && w.latest.overrules(found) {
		_ = w.Store.noteLost(w.latest) // the next poll tries again
	}
	return loss("the cluster of moves_to has lost the latest migration record of this pool, and perhaps keys, so requests are refused. " +
		"Check that moves_to names the right cluster. " + w.Store.LossAdvice())
}
