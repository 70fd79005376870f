package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"kvorum/admin/ingest"
	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/proxy/move"
)

// PoolImport is the part of an Import that concerns servers behind proxies.
type PoolImport struct {
	File, Name  string // file of the proxies, and the pool in it
	Dashboard   string // address of Codis's dashboard
	Strays      string // one of StrayChoices, or ""
	Leftovers   string // one of LeftoverChoices, or ""
	Prefer      string // one of PreferChoices, or ""
	HoldMs      int    // longest pause of clients in the cutover; 0 is 300
	Back, Close bool   // roll the migration back, or finalize it
	Same        bool   // the record with the pool's name is this pool's, whatever its servers are
}

const (
	holdDefault = 300 // milliseconds
	straysShown = 100
)

// The values of PoolImport.Strays, PoolImport.Leftovers and PoolImport.Prefer.
var (
	StrayChoices    = []string{"leave", "take"}
	LeftoverChoices = []string{ingest.DeleteLeftovers, ingest.KeepLeftovers}
	PreferChoices   = []string{ingest.PreferCluster, ingest.PreferOld}
)

// source returns what names the servers; "" if no pool is imported.
func (o *PoolImport) source() string {
	if o.Name != "" {
		return o.File + " (" + o.Name + ")"
	}
	return o.File + o.Dashboard
}

// checkPoolOptions returns an error if the options for pools do not fit the others.
func (s *session) checkPoolOptions() error {
	switch o := s.source.Pool; {
	case o.File == "" && o.Name != "":
		return usageError("Option --pool needs --from-pool.")
	case o.Prefer != "" && !o.Back:
		return usageError("Option --prefer needs --back.")
	case s.source.File != "" && o == PoolImport{Strays: o.Strays}:
	case o.source() == "" && o != PoolImport{}:
		return usageError("Options --strays, --leftovers, --hold, --same-pool, --back and --close need --from-pool or --from-codis.")
	case o.source() == "":
	case s.source.Copy:
		return usageError("A pool cannot be copied, only moved: leave out --copy. The old servers keep their keys all the same.")
	case o.Back && o.Close:
		return usageError("Options --back and --close exclude each other.")
	case o.Close && s.Replace:
		return usageError("Option --replace means nothing with --close.")
	case (o.Back || o.Close) && (s.Resume || s.source.DatabasesGiven || o.Strays != "" || o.Leftovers != ""):
		return usageError("Options --resume, --databases, --strays and --leftovers mean nothing with --back or --close.")
	}
	return nil
}

// oldPool is a pool with what only the command needs of it.
type oldPool struct {
	ingest.Pool
	// findServers sets Servers, Home, Placement and Unchanged. With readOnly it changes nothing.
	findServers func(readOnly bool) error
	// silentSentinels returns those of the Sentinels in the pool's file that cannot be reached; nil if the file names none.
	silentSentinels func() []string
	// checkProxies returns an error if a proxy that is known otherwise is not among those that have a report; nil if none is known.
	checkProxies func(reports map[string]move.Report) error
}

// importPool moves the keys of a pool to the cluster or back, or closes the way back.
func (s *session) importPool(ctx context.Context, job *ingest.Job) error {
	open := s.twemproxyPool
	if s.source.Pool.Dashboard != "" {
		open = s.codisPool
	}
	p, err := open()
	if err != nil {
		return err
	}
	var addresses []string
	for _, n := range s.nodes {
		p.Nodes, addresses = append(p.Nodes, &ingest.Server{Host: n.Host, Port: n.Port, Login: s.Dialer, ID: n.ID}), append(addresses, n.address())
	}
	p.Hold, p.Store = time.Duration(cmp.Or(s.source.Pool.HoldMs, holdDefault))*time.Millisecond, move.NewStore(p.Name, addresses, s.dialNode)
	defer p.Store.Close()
	p.Prefer = s.source.Pool.Prefer
	e, err := p.ReadEntry(ctx)
	if err == nil {
		err = p.checkLoss(e, s.source.Pool.Same)
	}
	if err == nil && e.Step != "" {
		err = s.checkRecord(p, e)
	}
	switch {
	case err != nil:
		return err
	case s.source.Pool.Close:
		return s.closeWayBack(job, p, e)
	case s.source.Pool.Back:
		return s.moveBack(ctx, job, p, e)
	case e.InCluster:
		if _, err := s.checkMasters(job, p); err != nil {
			return err
		}
		if err := s.savePool(job, p); err != nil {
			return err
		}
		if err := s.checkMigrated(p, e); err != nil {
			return err
		}
		s.good("[OK] The keys of the pool %s have moved to the cluster already.\n", p.Name)
		if p.FindJournal(job) == nil {
			_ = os.Remove(job.Journal) // a journal is left if the import was killed after its decision
		}
		return nil
	}
	p.Leftovers, p.LeavesStrays = s.source.Pool.Leftovers, s.source.Pool.Strays == "leave"
	return s.movePool(ctx, job, p)
}

// checkMigrated returns an error if the command asks for databases that the finished migration of an entry has left out.
func (s *session) checkMigrated(p *oldPool, e move.Entry) error {
	var asked []int // nil for all
	if p.DB != 0 {
		asked = []int{p.DB}
	} else if s.source.DatabasesGiven {
		asked = s.source.Databases
	}
	if e.Databases == nil || asked != nil && !slices.ContainsFunc(asked, func(db int) bool { return !slices.Contains(e.Databases, db) }) {
		return nil
	}
	advice := "To move them, roll back with --back, and migrate again."
	if e.Step == move.Final {
		advice = "The migration is closed, so they cannot be added to it."
	}
	return wire.Failf("Only DB %s of the pool %s has moved to the cluster. The keys of other databases are only on the old servers. %s",
		numbers(e.Databases), p.Name, advice)
}

// warnOfUnmigrated warns of databases that the migration of an entry has left out, and reports whether the old servers may have keys there.
func (s *session) warnOfUnmigrated(p *oldPool, e move.Entry) bool {
	if e.Databases == nil {
		return false
	}
	defer func() { p.Servers = nil }()
	var left []int
	err := p.findServers(true)
	if err == nil {
		left, err = p.Unmigrated()
	}
	if err != nil {
		s.warn("*** Only DB %s was migrated, and not all old servers tell whether they have keys in other databases.\n", numbers(e.Databases))
	} else if len(left) > 0 {
		s.warn("*** DB %s was not migrated: the old servers have the only copy of its keys.\n", numbers(left))
	}
	return err != nil || len(left) > 0
}

// warnOfOpenServers names the old servers that accept clients. It says nothing if they have been stopped.
func (s *session) warnOfOpenServers(p *oldPool) {
	defer func() { p.Servers = nil }()
	if p.findServers(true) != nil {
		s.warn("*** The pool's present masters cannot be found, so only the servers in the migration record are checked.\n")
	}
	open, unchecked := p.OpenServers()
	s.warnOf("These old servers accept clients again, as after a restart or a failover. What was written there since the migration is not in the cluster:",
		open)
	s.warnOf("These former masters or replicas cannot be checked. If one of them accepts clients, what was written there is not in the cluster:", unchecked)
}

// checkRecord returns an error if the record that has the pool's name is in use for other servers.
func (s *session) checkRecord(p *oldPool, e move.Entry) error {
	underWay := e.Step == move.Copying || e.Step == move.Closing
	if !e.InCluster && (s.source.Pool.Same || !underWay || move.Overlap(p.Identity.Names, e.Names())) {
		return nil // no client depends on the record, and the import records its own servers
	}
	_ = p.findServers(true) // without servers the names decide; whatever needs the servers reports the error
	defer func() { p.Servers = nil }()
	if s.source.Pool.Same {
		return s.adoptRecord(p, e)
	}
	verdict, err := p.Store.Identify(e, p.Identity, p.Probe)
	switch {
	case err != nil:
		return wire.Failf("Pool %s: %w", p.Name, err)
	case verdict == move.Doubtful, verdict == move.Disputed:
		return wire.Failf("The migration record of this name has other servers: %s. Nothing was changed. If it is the same pool, add --same-pool. "+
			"If it is another pool called %s, use another cluster, or rename this pool and restart its proxies. %s",
			e.DescribeServers(), p.Name, p.Store.RehearsalAdvice())
	case verdict == move.Other, verdict == move.Pending:
		return wire.Failf("This cluster has the migration record of another pool called %s, whose servers are %s. Nothing was changed. "+
			"Use another cluster, or rename this pool and restart its proxies. If it is the same pool, add --same-pool. %s",
			p.Name, e.DescribeServers(), p.Store.RehearsalAdvice())
	case verdict == move.Assumed:
		s.warn("*** The servers have restarted or were replaced since the migration from %s. If that was another pool with the same names, "+
			"this pool's keys have not moved and --back would delete them: rename this pool and restart its proxies. %s\n",
			e.DescribeServers(), p.Store.RehearsalAdvice())
	}
	return nil
}

// adoptRecord adds the servers of a pool to a record whose keys are in the cluster, if the operator agrees.
func (s *session) adoptRecord(p *oldPool, e move.Entry) error {
	p.Renames = true
	s.warn("*** --same-pool adds this pool's servers to the record of the migration from %s, which cannot be undone. "+
		"The pool's proxies then use the cluster at once: clients no longer see the keys on these servers, none of them is copied, "+
		"and --back deletes them.\n", e.DescribeServers())
	if s.DryRun {
		return nil
	}
	if !s.Yes && !s.confirm("Are the keys on these servers outdated copies of those in the cluster?") {
		return errors.New("*** Nothing was changed.")
	}
	err := p.Adopt()
	if err == nil {
		s.good("[OK] The migration record now has this pool's servers.\n")
	}
	return err
}

// dialNode connects to a node of the cluster for questions that are short.
func (s *session) dialNode(address string) (*client.Conn, error) {
	n, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	c, err := wire.Dial(n.Host, n.Port, s.Dialer)
	if err != nil {
		return nil, err
	}
	c.SetTimeout(wire.DialMax)
	return c.Conn, nil
}

// movePool looks for all that stands in the way, and then moves the keys to the cluster.
func (s *session) movePool(ctx context.Context, job *ingest.Job, p *oldPool) error {
	if err := p.findServers(s.DryRun); err != nil {
		return err
	}
	if !s.DryRun {
		if err := p.Settle(); err != nil {
			return err
		}
	}
	switch {
	case p.DB != 0 && s.source.DatabasesGiven:
		return usageError("The pool has only the database of its redis_db: leave out --databases.")
	case p.DB != 0:
		s.source.Databases, job.Layout = []int{p.DB}, ingest.Merged
	case !s.source.DatabasesGiven:
		s.source.Databases, job.Layout = nil, ingest.Separate
	default:
		job.Layout = ingest.Separate
	}
	job.Databases, job.Sources = s.source.Databases, p.Servers
	if err := p.CheckMasters(); err != nil {
		return err
	}
	settings, err := p.Settings()
	if err != nil {
		return err
	}
	if err := s.checkCommands(job, p); err != nil {
		return err
	}
	reports, err := s.proxiesOf(ctx, p)
	if err != nil {
		return err
	}
	p.Recognize(reports)
	missing, err := s.missingDatabases(p)
	if err != nil {
		return err
	}
	refuses := s.reportRefused(reports, missing)
	if err := s.announceServers(job); err != nil {
		return err
	}
	strays, err := s.straysOf(p, job.Databases)
	if err != nil {
		return err
	}
	risk, err := s.checkCluster(job, p)
	p.MayEvict = s.Yes || risk.memory // the operator is asked below
	switch {
	case err != nil:
		return err
	case s.DryRun && risk.memory:
		return errMemory
	case s.DryRun:
		s.wouldDo("the keys of %d servers would move to the cluster", len(p.Servers))
		return nil
	case len(strays) > 0 && s.source.Pool.Strays == "":
		return wire.Failf("Choose what to do with these keys: with --strays leave they stay behind; with --strays take they first move " +
			"to the server that they hash to, so that clients see them. Nothing was imported.")
	case refuses && !s.Yes && !s.confirm("Move the keys although these commands will fail?"):
		return errors.New("*** Nothing was imported.")
	case risk.outdated && !s.Yes && !s.confirm("Move the keys although they may be outdated?"),
		risk.restarted && !s.Yes && !s.confirm("Delete the cluster's copies, and move the keys that the servers have now?"),
		risk.live && !s.Yes && !s.confirm("Delete these keys although others may use them?"),
		risk.revival && !s.Yes && !s.confirm("Keep these keys although deleted ones may return?"):
		return errors.New("*** Nothing was imported.")
	case risk.memory && !s.Yes && !s.confirm("Move the keys although the memory may run out?"):
		return errMemory
	case s.source.Pool.Strays == "take":
		if err := p.BringHome(strays); err != nil {
			return err
		}
	}
	if err := p.Move(job, settings); err != nil {
		return err
	}
	s.adviseAfterMove(p)
	return nil
}

func (s *session) adviseAfterMove(p *oldPool) {
	s.printf("The old servers refuse clients now. The same command with --back rolls back to them; with --close it finalizes the migration.\n")
	if p.Origin.Sentinels {
		s.warn("*** Stop the Sentinels now, or send them SENTINEL REMOVE for these masters. Otherwise they promote replicas, which accept clients: " +
			"the writes of a client that was missed would be lost.\n")
	}
}

// proxiesOf returns the reports of the proxies of a pool, or an error if they cannot follow a move.
func (s *session) proxiesOf(ctx context.Context, p *oldPool) (reports map[string]move.Report, err error) {
	p.Origin = p.Origin.With(p.Probe())
	reports, others, err := p.AwaitProxies(ctx, p.requireProxies)
	if err != nil {
		return nil, err
	}
	s.step(">>> These proxies follow the migration. Any other program that uses the old servers will be refused.\n")
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		if r := reports[name]; r.Age >= ingest.ReportWaitMax {
			s.warn("    %s has been silent for %s\n", name, r.Age)
		} else {
			s.printf("    %s has counted commands for %s\n", name, time.Duration(r.Seconds)*time.Second)
		}
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if r := others[name]; r.Age < ingest.ReportWaitMax {
			lines = append(lines, name+" with "+strings.Join(r.Addresses, ", "))
		}
	}
	s.warnOf("These proxies have a pool of this name with other servers. Unless those are replicas of the old servers, the proxies stay on them:", lines)
	return reports, nil
}

// requireProxies returns an error if a proxy is missing among those that are running.
func (p *oldPool) requireProxies(alive map[string]move.Report) error {
	if p.checkProxies != nil {
		if err := p.checkProxies(alive); err != nil {
			return err
		}
	}
	if len(alive) == 0 {
		return wire.Failf("No proxy of the pool %s reports to this cluster. Name its nodes in moves_to in the file of each proxy, and send the proxy SIGUSR1. "+
			"If that is done, the log of the proxy says what it lacks.", p.Name)
	}
	return nil
}

// reportRefused lists the commands in use that a cluster refuses, and reports whether there are any. missing is the result of
// missingDatabases.
func (s *session) reportRefused(reports map[string]move.Report, missing []int) bool {
	if len(missing) > 0 {
		s.warn("*** Clients have selected DB %s, which the cluster lacks, so their commands will fail. Start all nodes with 'cluster-databases %d' or more.\n",
			numbers(missing), slices.Max(missing)+1)
	}
	counts := map[string]int64{}
	for _, r := range reports {
		for command, n := range r.Refused {
			counts[command] += n
		}
	}
	if len(counts) == 0 {
		if len(missing) == 0 {
			s.good("[OK] The proxies have seen no command that a cluster refuses.\n")
		}
		return len(missing) > 0
	}
	s.warn("*** A cluster refuses these commands, because their keys are in several slots or are not named. Keys with the same {hash tag} are in one slot.\n")
	for _, command := range slices.Sorted(maps.Keys(counts)) {
		s.warn("    %s: %d times\n", command, counts[command])
	}
	return true
}

// straysOf returns and lists the keys that are only on a server where the proxies do not look for them.
func (s *session) straysOf(p *oldPool, databases []int) ([]ingest.Stray, error) {
	strays, shadowed, err := p.Strays(databases)
	s.listStrays("are on several servers. The copy on the server that a key hashes to wins, and these are lost", shadowed)
	s.listStrays("are only on a server that they do not hash to", strays)
	return strays, err
}

func (s *session) listStrays(what string, strays []ingest.Stray) {
	if len(strays) > 0 {
		s.warn("*** %d keys %s:\n", len(strays), what)
	}
	for i, stray := range strays {
		if i == straysShown && !s.Verbose {
			s.warn("    --verbose lists the others\n")
			break
		}
		s.warn("    %s\n", stray)
	}
}

// moveBack moves the keys of the cluster to the old servers.
func (s *session) moveBack(ctx context.Context, job *ingest.Job, p *oldPool, e move.Entry) error {
	switch {
	case !e.InCluster:
		if e.Step == move.Moved && p.findServers(true) == nil { // the rollback may have been interrupted before it has saved
			if err := s.savePool(job, p); err != nil {
				return err
			}
		}
		s.good("[OK] The keys of the pool %s are on the old servers.\n", p.Name)
		return nil
	case e.Step == move.Final:
		return wire.Failf("The migration of the pool %s is closed: rollback is no longer possible.", p.Name)
	case len(s.unreachableNodes) > 0:
		return wire.Failf("Node %s cannot be reached. A rollback needs all nodes: start it, or remove it from the cluster. "+
			"If a master is gone with its keys, a rollback deletes their only copy, on the old servers. %s", s.unreachableNodes[0].address(), p.Store.LossAdvice())
	}
	if err := p.findServers(s.DryRun); err != nil {
		return err
	}
	if _, err := s.proxiesOf(ctx, p); err != nil {
		return err
	}
	if err := s.checkRollback(job, p); err != nil {
		return err
	}
	if s.DryRun {
		s.wouldDo("%d old servers would be emptied and get all keys of the cluster", len(p.Servers))
		return nil
	}
	if !s.Yes {
		if !s.confirm(fmt.Sprintf("Empty the %d old servers and give them all keys of the cluster?", len(p.Servers))) {
			return errors.New("*** Nothing was changed.")
		}
		if err := s.refuseEmptied(job, p); err != nil { // a master may have restarted during the prompt
			return err
		}
	}
	s.step(">>> Moving the keys of the pool %s back\n", p.Name)
	return p.MoveBack(job)
}

// closeWayBack makes the move final.
func (s *session) closeWayBack(job *ingest.Job, p *oldPool, e move.Entry) error {
	if !e.InCluster {
		return wire.Failf("The keys of the pool %s have not moved to this cluster, so there is no migration to close.", p.Name)
	}
	if err := s.confirmEmptied(job, p); err != nil {
		return err
	}
	oldServers := "the old servers can be stopped"
	if s.warnOfUnmigrated(p, e) {
		oldServers = "the old servers are needed only for the databases that were not migrated"
	}
	s.warnOfOpenServers(p)
	if s.DryRun {
		s.wouldDo("the migration would be closed, and rollback would no longer be possible")
		return nil
	}
	if err := p.Close(); err != nil {
		return err
	}
	if err := s.savePool(job, p); err != nil {
		return err
	}
	s.good("[OK] The migration is closed: rollback is no longer possible, and %s.\n", oldServers)
	s.printf("When the file of each proxy has a pool with cluster: true instead, delete the key %s. "+
		"Keep it while other pools migrate to this cluster: it tells their imports that the cluster is shared.\n", move.Key(p.Name))
	return nil
}
