package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/ingest"
	"kvorum/admin/wire"
	"kvorum/base/checksum"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
)

// run checks the cluster, and imports from the source that op names.
func (op Import) run(s *session) error {
	s.source = op
	first, err := parseAddress(op.Node)
	if err != nil {
		return err
	}
	if err := s.checkImport(); err != nil {
		return err
	}
	what := s.source.From + s.source.File + s.source.Master + s.source.Pool.source()
	if err := s.openTarget(first, what); err != nil {
		return err
	}
	job := &ingest.Job{
		What: what, Pattern: s.source.Pattern, Replace: s.Replace, Move: !s.source.Copy && s.source.File == "", Resume: s.Resume, Databases: s.source.Databases,
		DropSearchIndexes: s.source.DropSearchIndexes, AllowDifferences: s.source.AllowDifferences, Strays: s.source.Pool.Strays,
		Out: ingest.Messages{Writer: s.Out, Terminal: isTerminal(s.Out), Good: s.good, Warn: s.warn, Bad: s.bad, OK: s.paint(green, "OK\n")},
	}
	target := first.address()
	if t := s.monitored; t != nil {
		target, job.Target, job.Confirm = t.journalKey(), "deployment", t.confirm
	}
	job.Journal, err = journalPath(what, target)
	if err != nil {
		return err
	}
	for _, m := range s.masters() {
		missing, err := m.lacks([]int{1})
		if err != nil {
			return err
		}
		if len(missing) == 0 {
			job.Layout = ingest.Separate
		}
		job.Masters = append(job.Masters, &ingest.Server{Host: m.Host, Port: m.Port, Login: s.Dialer, ID: m.ID, Slots: m.Slots})
	}
	ctx, end := s.interruptible()
	defer end()
	defer context.AfterFunc(ctx, job.Interrupt)()
	if s.source.File != "" {
		return s.importFile(ctx, job)
	}
	if s.source.Pool.source() != "" {
		return s.importPool(ctx, job)
	}
	return s.importServers(job)
}

// openTarget connects to the masters that get the keys, and checks them.
func (s *session) openTarget(first *node, what string) (err error) {
	s.monitored, err = s.openMonitored(first)
	if err != nil {
		return err
	}
	if t := s.monitored; t != nil {
		s.step(">>> Importing data from %s to %s, the master of %s\n", what, t.master.address(), t.name)
		return nil
	}
	if !s.source.Pool.Back && !s.source.Pool.Close {
		s.step(">>> Importing data from %s to cluster %s\n", what, first.address())
	}
	if err := s.open(first); err != nil {
		return withSentinelHint(err, first)
	}
	if err := s.awaitAgreement(); err != nil {
		return err
	}
	if err := s.inspect(true); err != nil {
		return err
	}
	if !s.source.Pool.Back && !s.source.Pool.Close { // these two write nothing to the cluster
		if err := s.awaitGroups(); err != nil {
			return err
		}
	}
	return nil
}

// checkImport returns an error if the options of import do not fit together.
func (s *session) checkImport() error {
	given := 0
	for _, o := range []string{s.source.From, s.source.File, s.source.Master, s.source.Pool.File, s.source.Pool.Dashboard} {
		if o != "" {
			given++
		}
	}
	switch {
	case given == 0:
		return usageError("Option '--cluster-from' is required for subcommand 'import'.")
	case given > 1:
		return usageError("Options --from, --from-master, --from-pool, --from-codis and --from-file exclude each other.")
	case (s.source.Master == "") != (s.source.Sentinels == ""):
		return usageError("--from-master and --from-sentinels belong together: the name of a master, and the addresses of its Sentinels.")
	case s.source.Pattern != "" && s.source.File == "" && !s.source.Copy:
		return usageError("Only all keys can be moved: --pattern needs --copy.")
	}
	return s.checkPoolOptions()
}

// journalPath returns where the notes about an import are, by which it can be continued.
func journalPath(what, cluster string) (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil { // there is no home directory
		dir = os.TempDir()
	}
	sum := checksum.CRC64(0, []byte(what+"\n"+cluster))
	return filepath.Join(dir, "kvorum", "import-"+strconv.FormatUint(sum, 16)), nil
}

// importFile imports an RDB file or an AOF.
func (s *session) importFile(ctx context.Context, job *ingest.Job) error {
	file, err := job.OpenFile(s.source.File)
	if err != nil {
		return err
	}
	if file.AOF == nil {
		if err := s.announceImport(job, file.Keys); err != nil || s.DryRun {
			return err
		}
		return job.RunFile(file)
	}
	s.step(">>> Loading the AOF %s into a server for this import\n", s.source.File)
	server, err := job.LoadAOF(ctx, file.AOF)
	if err != nil {
		return err
	}
	job.Sources = []*ingest.Server{&server.Server}
	err = s.importFrom(job)
	return errors.Join(err, server.Close())
}

// announceImport says which databases are imported, from the number of keys in each. It returns an error if a master
// lacks a database that is to get keys.
func (s *session) announceImport(job *ingest.Job, sizes map[int]int64) error {
	total, all := int64(0), slices.Sorted(maps.Keys(sizes))
	chosen, rest := s.source.Databases, []int(nil)
	if chosen == nil {
		chosen = all
	}
	if len(chosen) == 0 {
		chosen = []int{0}
	}
	for _, db := range all {
		if slices.Contains(chosen, db) {
			total += sizes[db]
		} else {
			rest = append(rest, db)
		}
	}
	s.warn("*** Importing %d keys from DB %s\n", total, numbers(chosen))
	if len(rest) > 0 && s.source.Pool.source() != "" && job.Layout == ingest.Merged {
		s.warn("*** DB %s has keys, too. They are not imported: the pool has only the database of its redis_db.\n", numbers(rest))
	} else if len(rest) > 0 {
		s.warn("*** DB %s has keys, too. They are not imported without --databases all.\n", numbers(rest))
	}
	if job.Layout == ingest.Merged {
		return nil
	}
	for _, m := range s.masters() {
		missing, err := m.lacks(chosen)
		if err != nil {
			return err
		}
		if len(missing) > 0 && s.monitored != nil {
			return wire.Failf("The master %s has no database %s. Start all servers with 'databases %d' or more, or choose other databases with --databases.",
				m.address(), numbers(missing), slices.Max(chosen)+1)
		}
		if len(missing) > 0 {
			return wire.Failf("Keys keep their databases in a cluster that has several, and node %s has no database %s. "+
				"Start all nodes with 'cluster-databases %d' or more, or choose other databases with --databases.", m.address(), numbers(missing), slices.Max(chosen)+1)
		}
	}
	return nil
}

func numbers(list []int) string {
	words := make([]string, len(list))
	for i, n := range list {
		words[i] = strconv.Itoa(n)
	}
	return strings.Join(words, ",")
}

// importServers imports a server, or all masters of a cluster.
func (s *session) importServers(job *ingest.Job) error {
	login, err := s.sourceLogin()
	if err != nil {
		return err
	}
	var source *node
	if s.source.Master != "" {
		sentinels := client.Dialer{User: s.source.SentinelUser, Password: s.source.SentinelPassword, TLS: login.TLS}
		source, err = askSentinels(strings.Split(s.source.Sentinels, ","), sentinels, s.source.Master)
	} else if source, err = parseAddress(s.source.From); err != nil {
		err = usageError("Invalid --cluster-from host. You need to pass a valid address (ie. 120.0.0.1:7000).")
	}
	if err != nil {
		return err
	}
	if source.conn, err = wire.Dial(source.Host, source.Port, login); err != nil {
		return err
	}
	defer source.close()
	info, err := source.status()
	if err != nil {
		return err
	}
	if s.monitored != nil && s.monitored.hasMember(info) {
		return wire.Failf("The source is a server of %s itself.", s.monitored.name)
	}
	if !info.Clustered {
		job.Sources = []*ingest.Server{{Host: source.Host, Port: source.Port, Login: login}}
		return s.importFrom(job)
	}
	if err := s.sourceCluster(job, source, login); err != nil {
		return err
	}
	return s.importFrom(job)
}

// importFrom runs the import of servers.
func (s *session) importFrom(job *ingest.Job) error {
	if err := s.announceServers(job); err != nil {
		return err
	}
	if job.Pattern == "" && !job.Resume { // else only some of the keys are new
		short, _ := job.Shortage(job.Sources, false) // the import reports an error, unless only this estimate has it
		s.warnOf("The "+job.TargetName()+" seems to have too little memory:", short)
	}
	if err := job.WarnOfMinReplicas(job.Sources); err != nil || s.DryRun {
		return err
	}
	return job.Run()
}

// announceServers does what announceImport does for the sources of a job.
func (s *session) announceServers(job *ingest.Job) error {
	sizes := map[int]int64{}
	for _, from := range job.Sources {
		c, err := wire.Dial(from.Host, from.Port, from.Login)
		if err != nil {
			return err
		}
		info, err := client.AskStatus(c.Do, "keyspace")
		c.Close()
		if err != nil {
			return err
		}
		for db, keys := range info.Databases {
			sizes[db] += keys
		}
	}
	return s.announceImport(job, sizes)
}

// sourceLogin returns how the imported server lets somebody in.
func (s *session) sourceLogin() (l client.Dialer, err error) {
	if s.source.AskPassword {
		s.source.Dialer.Password, err = s.AskPassword("Please input import source node password: ")
		if err != nil {
			return l, err
		}
	}
	return s.source.Dialer, nil
}

// askSentinels asks Sentinels for the address of a master, one after the other until one knows it.
func askSentinels(addresses []string, login client.Dialer, master string) (*node, error) {
	var reasons []string
	for _, address := range addresses {
		sentinel, err := parseAddress(strings.TrimSpace(address))
		if err != nil {
			return nil, usageError(fmt.Sprintf("%q is no address of a Sentinel. --from-sentinels takes them with commas: 10.0.0.1:26379,10.0.0.2:26379", address))
		}
		c, err := wire.Dial(sentinel.Host, sentinel.Port, login)
		if err == nil {
			host, port, errReply := topology.AskMaster(c.Do, master)
			c.Close()
			if port != "" {
				return parseAddress(host + ":" + port)
			}
			err = cmp.Or(errReply, fmt.Errorf("Sentinel %s knows no master %q", sentinel.address(), master))
		}
		reasons = append(reasons, err.Error())
	}
	return nil, wire.Failf("No Sentinel tells the address of the master %s:\n%s", master, strings.Join(reasons, "\n"))
}

// sourceCluster makes all masters of a cluster the sources of an import.
func (s *session) sourceCluster(job *ingest.Job, first *node, login client.Dialer) error {
	lines, err := first.view()
	if err != nil {
		return err
	}
	missing, err := first.lacks(job.Databases)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return wire.Failf("The nodes of the source cluster have no database %s.", numbers(missing))
	}
	for _, n := range lines {
		if n.Slots.Len() == 0 {
			continue
		}
		if s.byID(n.ID) != nil {
			return wire.Failf("The source is the cluster itself.")
		}
		if n.Is("myself") {
			n.Host, n.Port = first.Host, first.Port
		}
		job.Sources = append(job.Sources, &ingest.Server{Host: n.Host, Port: n.Port, Login: login, ID: n.ID, Slots: n.Slots})
	}
	if len(job.Sources) == 0 {
		return wire.Failf("No node of the source cluster serves slots.")
	}
	if served := lines.Covered(); served.Len() < slot.Count {
		s.warn("*** Only %d of %d slots of the source are served: the keys of the others are not imported.\n", served.Len(), slot.Count)
	}
	return nil
}
