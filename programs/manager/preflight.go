package manager

import (
	"errors"
	"fmt"
	"strings"

	"kvorum/programs/manager/ingest"
	"kvorum/route/move"
)

// The checks before the migration of a pool and before its rollback. --dry-run makes the same ones.

var errMemory = errors.New("[ERR] The keys may not fit into the memory. Raise maxmemory, or add masters. Nothing was changed.")

// warnOf prints a warning with a list, unless the list is empty.
func (s *session) warnOf(title string, lines []string) {
	if len(lines) > 0 {
		s.warn("*** %s\n    %s\n", title, strings.Join(lines, "\n    "))
	}
}

// checkCommands returns an error if a server lacks a command that the migration needs, and warns of those that a rollback would need.
func (s *session) checkCommands(job *ingest.Job, p *oldPool) error {
	toMove, toRollBack, sometimes, err := p.MissingCommands(job)
	if err != nil {
		return err
	}
	if len(toMove) > 0 {
		return fmt.Errorf("[ERR] The migration needs commands that are missing:\n    %s", strings.Join(toMove, "\n    "))
	}
	s.warnOf("The migration fails if it needs one of these commands:", sometimes)
	s.warnOf("A rollback with --back would fail without these commands:", toRollBack)
	return nil
}

// checkCluster returns an error if the keys that the cluster has stand in the way, and reports whether its memory may run out.
func (s *session) checkCluster(job *ingest.Job, p *oldPool, e move.Entry) (short bool, err error) {
	census, err := p.Inspect(job)
	if err != nil {
		return false, err
	}
	if n := census.Leftovers(); n > 0 {
		if asked := s.resume || s.replace || s.pool.leftovers != ""; !asked && !s.dryRun {
			return false, fmt.Errorf("[ERR] An earlier attempt (%s) has left %d keys in the cluster. --resume deletes them and tries again.", e.Step, n)
		}
		s.warn("*** %d outdated keys are deleted from the cluster before the copy.\n", n)
	}
	if n := census.Foreign(); n > 0 {
		s.warn("*** The cluster has %d other keys. Clients of the pool will see them, and a rollback copies them to the old servers.\n", n)
	}
	unprotected, err := job.Unprotected()
	if err != nil {
		return false, err
	}
	s.warnOf("These nodes are not kvorum's, and may evict the migration record. Give them another maxmemory-policy than allkeys-*:", unprotected)
	lines, err := p.MemoryShortage(job, census)
	s.warnOf("The cluster seems to have too little memory:", lines)
	return len(lines) > 0, err
}

// checkRollback warns of what may make a rollback fail or delete data, before the operator is asked. A dry run fails instead.
func (s *session) checkRollback(job *ingest.Job, p *oldPool, e move.Entry) error {
	inUse, err := p.InUse()
	if err != nil {
		return err
	}
	s.warnOf("These servers accept clients again, as after a restart. Whatever was written there since the migration will be deleted:", inUse)
	if e.Origin.Shared {
		s.warn("*** The cluster has keys of others, too. The old servers get copies of them.\n")
	}
	_, missing, sometimes, err := p.MissingCommands(job)
	if err != nil {
		return err
	}
	s.warnOf("The rollback fails if it needs one of these commands:", append(missing, sometimes...))
	short, err := p.MemoryShortageBack(job)
	if err != nil {
		return err
	}
	s.warnOf("The old servers seem to have too little memory:", short)
	if s.dryRun && len(missing)+len(short) > 0 {
		return errors.New("[ERR] The rollback would probably fail.")
	}
	return nil
}
