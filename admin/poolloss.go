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

// checkMasters warns of masters that have restarted or were removed since the cutover. loss is a sentence if one seems to have lost all its keys.
func (s *session) checkMasters(job *ingest.Job, p *oldPool) (loss string, err error) {
	restarted, emptied, err := p.RestartedMasters(job.Masters)
	if err != nil {
		return "", err
	}
	keys, err := ingest.CountKeys(job.Masters)
	if err != nil {
		return "", err
	}
	removed, lost := p.RemovedMasters(keys)

	const advice = " since the cutover. Make sure that they have lost no keys, before the old servers are emptied or stopped:"
	s.warnOf("These masters have started"+advice, restarted)
	s.warnOf("These masters have left the cluster"+advice, removed)
	const onlyCopy = ", so the old servers may have the only copy of its keys."
	switch {
	case emptied:
		loss = "A master has started since the cutover and is empty" + onlyCopy
	case lost:
		loss = "A master has left the cluster, which has fewer keys than at the cutover" + onlyCopy
	}
	return loss, nil
}

// warnOfFewerKeys shows a loss of any cause before a rollback, also with a record that names no masters.
func (s *session) warnOfFewerKeys(job *ingest.Job, p *oldPool) error {
	old, errOld := ingest.CountKeys(p.Servers)
	now, errNow := ingest.CountKeys(job.Masters)
	now-- // the migration record
	err := errors.Join(errOld, errNow)
	if err == nil && now < old {
		s.warn("*** The old servers have %d keys, and the cluster only %d. Unless the others were deleted or have expired, the rollback "+
			"deletes their only copy.\n", old, now)
	}
	return err
}

// refuseEmptied does what checkMasters does, and returns an error if a rollback may delete the only copy of a master's keys.
func (s *session) refuseEmptied(job *ingest.Job, p *oldPool) error {
	loss, err := s.checkMasters(job, p)
	if err == nil && loss != "" && !s.Replace {
		return wire.Failf("%s Nothing was changed. If it has lost no keys that you need, add --replace. %s", loss, p.Store.LossAdvice())
	}
	return err
}

// confirmEmptied does what checkMasters does, and asks before a migration is closed whose old servers may have the only copy of keys.
func (s *session) confirmEmptied(job *ingest.Job, p *oldPool) error {
	loss, err := s.checkMasters(job, p)
	if err != nil || loss == "" {
		return err
	}
	s.warn("*** %s %s\n", loss, p.Store.LossAdvice())
	if !s.DryRun && !s.Yes && !s.confirm("Close the migration although keys may be lost?") {
		return errors.New("*** Nothing was changed.")
	}
	return nil
}
