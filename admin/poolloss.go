package admin

import (
	"errors"
	"strings"

	"kvorum/admin/ingest"
	"kvorum/admin/wire"
	"kvorum/proxy/move"
)

// What the import of a pool does about a cluster that may lose, or has lost, keys or the migration record.

// savePool has the pool's keys and the migration record written to disk, except in a dry run.
func (s *session) savePool(job *ingest.Job, p *oldPool) error {
	if s.DryRun {
		return nil
	}
	return p.Save(job.Out, job.Masters)
}

// checkLoss returns an error if the entry that the cluster has is not the latest one, or the old servers contradict it.
// same says that the operator has declared their keys outdated.
func (p *oldPool) checkLoss(e move.Entry, same bool) error {
	if e.Lost != nil {
		return wire.Failf("The cluster has lost the latest migration record of the pool %s, and perhaps keys. It has %s, but a proxy has followed %s. "+
			"Nothing was changed. %s", p.Name, e, e.Lost, p.Store.LossAdvice())
	}
	_ = p.findServers(true) // whatever needs the servers reports the error
	defer func() { p.Servers = nil }()
	running := p.Probe()
	if names := e.Reopened(running); len(names) > 0 && !same {
		return wire.Failf("The migration record says that the keys of the pool %s are in the cluster, but these old servers have been "+
			"reopened by hand, and may have newer keys: %s. Nothing was changed. %s", p.Name, strings.Join(names, ", "), p.Store.ReopenedAdvice())
	}
	if e.AnyForeign(running) {
		return wire.Failf("The servers of the pool %s refuse clients because of another migration, of which this cluster has no record. "+
			"Nothing was changed. Check the names of the cluster and the pool. If the cluster has lost the record: %s", p.Name, p.Store.LossAdvice())
	}
	return nil
}

// checkRestarts warns of masters that have started since the cutover, and reports whether one of them is empty.
func (s *session) checkRestarts(job *ingest.Job, p *oldPool) (emptied bool, err error) {
	lines, emptied, err := p.RestartedMasters(job.Masters)
	s.warnOf("These masters have started since the cutover. Make sure that they have lost no keys, before the old servers are emptied or stopped:", lines)
	return emptied, err
}

// emptiedMaster says what the result of checkRestarts means.
const emptiedMaster = "A master has started since the cutover and is empty, so the old servers may have the only copy of its keys."

// refuseEmptied does what checkRestarts does, and returns an error if a rollback may delete the only copy of a master's keys.
func (s *session) refuseEmptied(job *ingest.Job, p *oldPool) error {
	emptied, err := s.checkRestarts(job, p)
	if err == nil && emptied && !s.Replace {
		return wire.Failf("%s Nothing was changed. If it has lost no keys that you need, add --replace. %s", emptiedMaster, p.Store.LossAdvice())
	}
	return err
}

// confirmEmptied does what checkRestarts does, and asks before a migration is closed whose old servers may have the only copy of keys.
func (s *session) confirmEmptied(job *ingest.Job, p *oldPool) error {
	emptied, err := s.checkRestarts(job, p)
	if err != nil || !emptied {
		return err
	}
	s.warn("*** %s %s\n", emptiedMaster, p.Store.LossAdvice())
	if !s.DryRun && !s.Yes && !s.confirm("Close the migration although keys may be lost?") {
		return errors.New("*** Nothing was changed.")
	}
	return nil
}
