package manager

import (
	"errors"
	"fmt"

	"kvorum/programs/manager/ingest"
	"kvorum/route/move"
)

// What the import of a pool does about a cluster that may lose, or has lost, keys or the migration record.

// savePool has the pool's keys and the migration record written to disk, except in a dry run.
func (s *session) savePool(job *ingest.Job, p *oldPool) error {
	if s.dryRun {
		return nil
	}
	return p.Save(job.Out, job.Masters)
}

// checkLoss returns an error if the entry that the cluster has is not the latest one.
func (p *oldPool) checkLoss(e move.Entry) error {
	if e.Lost != nil {
		return fmt.Errorf("[ERR] The cluster has lost the latest migration record of the pool %s, and perhaps keys. It has %s, but a proxy has followed %s. "+
			"Nothing was changed. %s", p.Name, e, e.Lost, move.LossAdvice)
	}
	if !e.PrecedesFreeze() {
		return nil
	}
	_ = p.findServers(true) // whatever needs the servers reports the error
	defer func() { p.Servers = nil }()
	if move.AnyFrozen(p.Probe()) {
		return fmt.Errorf("[ERR] The servers of the pool %s refuse clients because of another migration, of which this cluster has no record. "+
			"Nothing was changed. Check the names of the cluster and the pool. If the cluster has lost the record: %s", p.Name, move.LossAdvice)
	}
	return nil
}

// checkRestarts warns of masters that have restarted since the cutover, and reports whether one of them has come back empty.
func (s *session) checkRestarts(job *ingest.Job, p *oldPool) (emptied bool, err error) {
	lines, emptied, err := p.RestartedMasters(job.Masters)
	s.warnOf("These masters have restarted since the cutover. Make sure that they have lost no keys, before the old servers are emptied or stopped:", lines)
	return emptied, err
}

// refuseEmptied does what checkRestarts does, and returns an error if the old servers may have the only copy of a master's keys.
func (s *session) refuseEmptied(job *ingest.Job, p *oldPool) error {
	emptied, err := s.checkRestarts(job, p)
	if err == nil && emptied {
		return errors.New("[ERR] A master that had keys at the cutover has restarted and is empty, so the old servers may have the only copy. " +
			"Nothing was changed. --keys-in old-servers returns to their keys; --keys-in cluster accepts the cluster as it is.")
	}
	return err
}

// declareSide makes the proxies use the side that the operator names.
func (s *session) declareSide(job *ingest.Job, p *oldPool, e move.Entry) error {
	inCluster, side, other := s.pool.keysIn == "cluster", "the old servers", "the cluster"
	if inCluster {
		side, other = other, side
	}
	if e.Latest().Step == move.Final && !inCluster {
		return fmt.Errorf("[ERR] The migration of the pool %s is closed: rollback is no longer possible.", p.Name)
	}
	if err := p.findServers(true); err != nil {
		return err
	}
	s.warn("*** The latest known migration record says %s. --keys-in copies no keys: clients then see what is in %s now, and nothing that is only in %s.\n",
		e.Latest(), side, other)
	if s.dryRun {
		s.wouldDo("the proxies would use %s", side)
		return nil
	}
	if !s.yes && !s.confirm("Switch the proxies to "+side+"?") {
		return errors.New("*** Nothing was changed.")
	}
	if err := p.Declare(job.Out, job.Masters, inCluster); err != nil {
		return err
	}
	if err := s.savePool(job, p); err != nil {
		return err
	}
	s.good("[OK] The proxies of the pool %s use %s.\n", p.Name, side)
	return nil
}
