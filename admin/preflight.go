package admin

import (
	"strings"

	"kvorum/admin/ingest"
	"kvorum/admin/wire"
)

// The checks before the migration of a pool and before its rollback. --dry-run makes them, too.

var errMemory = wire.Failf("The keys may not fit into the memory. Raise maxmemory, add masters, or try it with --yes. Nothing was changed.")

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
		return wire.Failf("The migration needs commands that are missing:\n    %s", strings.Join(toMove, "\n    "))
	}
	s.warnOf("The migration fails if it needs one of these commands:", sometimes)
	s.warnOf("A rollback with --back would fail without these commands:", toRollBack)
	if err := job.WarnOfMinReplicas(p.Servers); err != nil {
		return err
	}
	writers, err := p.DumpWriters()
	s.warnOf("These servers persist nothing, but the copy makes them write a snapshot, whose outdated keys they would load at a restart. "+
		"Run CONFIG SET repl-diskless-sync yes on them first, or delete their dump.rdb afterwards:", writers)
	return err
}

// missingDatabases returns the databases that clients of a pool have selected, and that a master of the cluster lacks.
func (s *session) missingDatabases(p *oldPool) ([]int, error) {
	if p.DB != 0 { // it becomes database 0
		return nil, nil
	}
	selected, err := p.SelectedDatabases()
	if err != nil {
		return nil, err
	}
	for _, m := range s.masters() {
		if missing, err := m.lacks(selected); err != nil || len(missing) > 0 {
			return missing, err
		}
	}
	return nil, nil
}

// risks are what the operator has to accept before the keys of a pool move to the cluster.
type risks struct {
	memory    bool // the cluster's memory may run out
	revival   bool // keys that stay in the cluster may be deleted keys of the pool
	outdated  bool // the servers may have moved to the cluster before, as another pool
	restarted bool // the cluster may have the only copy of keys that an old server has lost
	live      bool // others may have written the keys that are deleted as leftovers
}

// checkCluster returns an error if the keys that the cluster has stand in the way, and warns of the risks.
func (s *session) checkCluster(job *ingest.Job, p *oldPool) (r risks, err error) {
	census, err := p.Inspect(job)
	if err != nil {
		return r, err
	}
	if err := p.CheckLibraries(job, census); err != nil {
		return r, err
	}
	if s.DryRun { // it takes a pass over all keys, and the copy finds the same
		if err := p.CheckTypes(job); err != nil {
			return r, err
		}
	}
	if n := census.Leftovers(); n > 0 {
		if asked := s.Resume || s.Replace || s.source.Pool.Leftovers == ingest.DeleteLeftovers; !asked && !s.DryRun {
			return r, wire.Failf("An earlier attempt has left %d keys in the cluster, such as:\n%s--resume deletes them and tries again.", n, census.LeftoverExamples())
		}
		s.warn("*** %d outdated keys are deleted from the cluster before the copy. Such as:\n%s", n, census.LeftoverExamples())
		if census.MayDeleteLive(s.Replace) || s.source.Pool.Leftovers == ingest.KeepLeftovers {
			s.warn("*** Others seem to use the cluster. If they use keys with the same names, these are their live data.\n")
			r.live = len(census.Tenants) > 0 || s.source.Pool.Leftovers != ingest.DeleteLeftovers
		}
		restarted := p.RestartedServers()
		s.warnOf("These servers have restarted or were replaced since the earlier attempt. If they have lost keys, the cluster may have the only "+
			"copy; if they have loaded an older snapshot, deleted keys are back:", restarted)
		r.restarted = len(restarted) > 0 && !s.Replace && s.source.Pool.Leftovers != ingest.DeleteLeftovers
	}
	if n := census.Foreign(); n > 0 {
		s.warn("*** The cluster has %d other keys. Clients of the pool will see those in the databases that they can use, and a rollback copies these to the old servers. Such as:\n%s", n, census.ForeignExamples())
	}
	r.revival = census.MayRevive() && s.source.Pool.Leftovers == ""
	if r.revival {
		s.warn("*** If the pool has been in this cluster before, these may be keys that its clients have deleted since. " +
			"--leftovers keep leaves them; --leftovers delete is right if no client uses the cluster.\n")
	}
	s.warnOf("These pools share the cluster's keyspace with this one. A rollback of any of them copies the keys of all to its old servers:", census.Tenants)
	s.warnOf("These pools have moved to the cluster from the same addresses. If they had the same servers, the keys there are outdated:", census.Lookalikes)
	r.outdated = len(census.Lookalikes) > 0
	unprotected, err := job.Unprotected()
	if err != nil {
		return r, err
	}
	s.warnOf("These nodes are not kvorum's, and may evict the migration record. Give them another maxmemory-policy than allkeys-*:", unprotected)
	lines, err := p.MemoryShortage(job, census)
	s.warnOf("The cluster seems to have too little memory:", lines)
	r.memory = len(lines) > 0
	return r, err
}

// checkRollback warns of what may make a rollback fail or delete data, before the operator is asked. A dry run fails instead.
func (s *session) checkRollback(job *ingest.Job, p *oldPool) error {
	if err := s.refuseEmptied(job, p); err != nil {
		return err
	}
	if err := p.CheckMasters(); err != nil {
		return err
	}
	if err := s.warnOfFewerKeys(job, p); err != nil {
		return err
	}
	inUse, err := p.InUse()
	if err != nil {
		return err
	}
	if err := s.checkFailovers(p); err != nil {
		return err
	}
	s.warnOf("These servers accept clients again, as after a restart or an aborted rollback. Whatever was written there since the migration will be deleted:", inUse)
	left, deleted, err := p.PlanRollback(job)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		s.warn("*** The keys in DB %s of the cluster stay behind: clients no longer see them after the rollback.\n", numbers(left))
	}
	if len(deleted) > 0 {
		s.warn("*** The keys in DB %s of the old servers were never migrated, and will be deleted.\n", numbers(deleted))
	}
	var outdated bool
	p.Origin.Shared, outdated, err = p.SharesCluster(job)
	if err != nil {
		return err
	}
	if p.Origin.Shared {
		s.warn("*** The cluster has keys of others, too. The old servers get copies of them.\n")
	} else if outdated {
		s.warn("*** Another pool has begun a migration to the cluster, or was rolled back. The old servers get copies of the keys that it has left.\n")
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
	p.MayEvict = s.Yes || len(short) > 0 // the operator is asked next
	if s.DryRun && len(missing)+len(short) > 0 {
		return wire.Failf("The rollback would probably fail.")
	}
	return nil
}

// checkFailovers returns an error if Sentinels may replace the keys of a rollback with those of another server, and warns of what cannot
// be checked.
func (s *session) checkFailovers(p *oldPool) error {
	connected := p.SeesSentinels()
	p.Origin.Sentinels = connected || p.Unsettled != nil || p.HadSentinels()
	relatives, unasked := p.Relatives()
	var silent []string
	for _, server := range unasked {
		silent = append(silent, server.String())
	}
	s.warnOf("These former masters or replicas do not answer. If a Sentinel takes one of them for the master, its return undoes the rollback:", silent)
	if p.silentSentinels != nil {
		s.warnOf("These Sentinels do not answer. If they know of a later failover than the others, their return undoes the rollback:", p.silentSentinels())
	}
	if p.Origin.Sentinels && !connected {
		s.warn("*** Sentinels have monitored the old servers, and none is connected now. If they have failed over, their return may undo the rollback.\n")
	}
	var masters, named, fenced []string
	reused := ""
	for _, r := range relatives {
		if r.Frozen {
			fenced = append(fenced, r.Address)
		} else if !r.IsReplica {
			masters, named = append(masters, r.Address), append(named, r.String())
			if r.Via != "" {
				reused = "If the master of a former replica belongs to another application, leave it running, and stop the former replica during the rollback. "
			}
		}
	}
	const outdated = "These former masters are not in the pool, and keep their outdated keys. Stop them, or make each a replica of its successor with REPLICAOF"
	if len(fenced) > 0 && p.Origin.Sentinels {
		return wire.Failf("%s: the Sentinels could promote them. Nothing was changed.\n    %s", outdated, strings.Join(fenced, "\n    "))
	}
	s.warnOf(outdated+":", fenced)
	if len(masters) == 0 {
		return nil
	}
	s.warnOf("These servers are masters outside of the pool, as after a failover: each was a master or replica of the pool, or has one as its replica. "+
		"Sentinels that take one of them for the master would undo the rollback, and delete all later writes:", named)
	if s.Yes || s.DryRun || !s.confirm("Are you sure that no Sentinel, running or stopped, monitors these servers?") {
		return wire.Failf("Start all Sentinels, and give the pool the masters that they name. %s"+
			"If no Sentinel monitors these servers, stop them, or run the command without --yes and confirm that. Nothing was changed.", reused)
	}
	p.Unrelated = masters
	return nil
}
