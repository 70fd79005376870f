package ingest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/checksum"
	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
	"kvorum/proxy/move"
	"kvorum/resp"
)

// Pool is servers behind proxies, whose keys move to the cluster or back while clients go on. Package move has the rules that the
// import and the proxies keep.
type Pool struct {
	Name      string
	Servers   []*Server            // the old masters
	Home      func(key []byte) int // index of the server on which the proxies look for a key
	Placement string               // checksum that each proxy must report as move.Report.Placement
	DB        int                  // the only database that the pool's clients use; 0: they see all
	Unchanged func() error         // returns an error if the pool has other masters now, or a proxy that cannot follow
	Unsettled func() error         // returns an error while a Sentinel may be about to replace an old server; nil if the file names none
	Login     client.Dialer        // for the old servers and their replicas
	Nodes     []*Server            // all nodes of the cluster
	Store     *move.Store
	Hold      time.Duration // longest time for which requests wait at the end
	Identity  move.Identity
	Origin    move.Origin // what the import records; the checks before the copy fill it
	Leftovers string      // DeleteLeftovers, KeepLeftovers or ""
	Renames   bool        // the servers may have other names than in the record, as after promotions in Codis
	MayEvict  bool        // the operator accepts that the servers which get the keys evict some
	Prefer    string      // PreferCluster, PreferOld or ""
	Unrelated []string    // addresses of Relatives that no Sentinel monitors, as the operator says

	LeavesStrays bool // the operator accepts that keys stay behind which are not on the server that they hash to

	shadowed map[uint64]bool // by hashes of keys: true if Strays has found the key at its home and elsewhere, false if BringHome has moved it

	emptied []int // databases of the old servers that a rollback replaces; nil for all
	left    []int // databases of the cluster that the operator leaves behind in a rollback

	running []move.Process      // the old servers at the last call of AwaitProxies
	proxies map[string][]string // move.Report.Addresses of each proxy that was found to use these servers

	announced []uint64 // sorted hashes of the leftovers that Inspect has found

	replacesLibraries bool // a library of the targets gives way to a conflicting one of the sources, whoever has loaded it

	entry move.Entry // the entry of the move that was read or written last
	past  past
}

// storeRetryMax is how long the import waits for a cluster that does not answer questions about the entry: a failover takes less.
const storeRetryMax = time.Minute

// withRetries calls f until it succeeds, for at most storeRetryMax. Once an import has changed something, ctx must not end.
func withRetries(ctx context.Context, f func() error) (err error) {
	cannotSave := func() bool { return strings.Contains(err.Error(), "MISCONF") } // no failover ends that
	process.Until(ctx, 20*time.Millisecond, storeRetryMax, func() bool { err = f(); return err == nil || cannotSave() })
	switch {
	case err == nil:
		return nil
	case cannotSave():
		return wire.Failf("The migration record cannot be used: %w\n%s", err, saveAdvice)
	}
	return wire.Failf("The migration record cannot be used: %w", err)
}

// ReadEntry returns the entry of the pool.
func (p *Pool) ReadEntry(ctx context.Context) (move.Entry, error) {
	err := withRetries(ctx, func() error {
		e, err := p.Store.Load()
		if err == nil {
			p.entry = e
		}
		return err
	})
	return p.entry, err
}

// Probe returns the old servers that answer.
func (p *Pool) Probe() []move.Process {
	var names []string
	byName := map[string]*Server{}
	for _, s := range p.Servers {
		names, byName[s.Name] = append(names, s.Name), s
	}
	address := func(name string) string { return client.Address(byName[name].Host, byName[name].Port) }
	return move.Probe(names, address, func(name string) (*client.Conn, error) {
		s := byName[name]
		c, err := wire.Dial(s.Host, s.Port, s.Login)
		if err != nil {
			return nil, err
		}
		return c.Conn, nil
	})
}

// Adopt records that the entry is about the present servers of the pool. Its proxies then follow the entry.
func (p *Pool) Adopt() error { return p.change(p.entry.Adopt(p.Identity, p.Probe())) }

// Reports returns the reports of the pool's proxies, and those of proxies that have other servers under the same name.
func (p *Pool) Reports() (own, others map[string]move.Report, err error) {
	own, err = p.Store.Reports()
	others = map[string]move.Report{}
	for name, r := range own {
		if r.RunID != "" && !p.serves(r) {
			others[name] = r
			delete(own, name)
		}
	}
	return own, others, err
}

// serves reports whether the proxy of a report seems to serve this pool. One with an unknown run_id may have a server too many in its file.
func (p *Pool) serves(r move.Report) bool {
	if p.Origin.Has(r.RunID, r.MasterID) {
		return true
	}
	for _, b := range r.Backends {
		if p.Origin.Has(b.RunID, b.MasterID) {
			return true
		}
	}
	return r.Rejected == "" && move.Overlap(r.Names, p.Identity.Names) && move.Overlap(r.Addresses, p.Identity.Addresses)
}

// Recognize adds to Origin the addresses under which the running proxies know the old servers, and whether Sentinels monitor them.
func (p *Pool) Recognize(reports map[string]move.Report) {
	p.Origin.Sentinels = p.Unsettled != nil || p.SeesSentinels()
	p.Origin.Addresses = p.Identity.Addresses
	for _, r := range reports {
		if r.Age < ReportWaitMax && p.serves(r) {
			p.Origin.Addresses = move.Union(p.Origin.Addresses, r.Addresses)
		}
	}
}

// checkRunIDs returns an error unless Origin has the processes that the import is connected to. The proxies know their record by them.
func (p *Pool) checkRunIDs() error {
	for _, running := range p.Probe() {
		if !slices.Contains(p.Origin.RunIDs, running.RunID) {
			return wire.Failf("The server %s has restarted since the import began.", running.Name)
		}
	}
	return nil
}

// awaitStore waits until a new entry would reach the replicas at once. A proxy makes no connection while it sees an entry that has not.
func (p *Pool) awaitStore() error {
	return withRetries(context.Background(), func() error { return p.Store.Probe(time.Second) })
}

// errOvertaken says that somebody else has changed the entry.
var errOvertaken = wire.Failf("Another import of this pool has begun, or the migration record was deleted.")

// change replaces the entry that was read or written last.
func (p *Pool) change(to move.Entry) error {
	changed := false
	err := withRetries(context.Background(), func() error {
		now, ours, err := p.Store.Change(p.entry, to)
		if err == nil {
			p.entry, changed = now, ours
		}
		return err
	})
	if err == nil && !changed {
		return errOvertaken
	}
	return err
}

// decideOn does what change does, and makes the new entry later than the one that it replaces.
func (p *Pool) decideOn(to move.Entry) error {
	if err := withRetries(context.Background(), func() error {
		now, err := p.Store.Now()
		to.DecidedMs = max(now.UnixMilli(), p.entry.DecidedMs+1) // the clocks of the nodes may differ
		return err
	}); err != nil {
		return err
	}
	return p.change(to)
}

// Settle gives up a move to the cluster that an earlier import has left undecided, and makes the old servers serve clients again.
func (p *Pool) Settle() error {
	if p.entry.Step == move.Closing {
		if err := p.change(p.entry.With(move.GivenUp)); err != nil {
			return err
		}
	}
	return p.reopen()
}

// reopen makes the old servers serve clients again, unless the entry forbids it.
func (p *Pool) reopen() error {
	var mu sync.Mutex // guards the store
	return eachOf(p.Servers, func(s *Server) error {
		was := p.entry.Servers[s.Name]
		if was == nil {
			return nil
		}
		c, err := wire.Dial(s.Host, s.Port, s.Login)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = move.Reopen(c.Conn, was, false, func() bool {
			mu.Lock()
			defer mu.Unlock()
			e, err := p.Store.Load()
			return err == nil && e.AllowsReopening()
		})
		return about(c.Address, "may still refuse clients", err)
	})
}

// about returns an error that names a server and what is wrong with it; nil if err is nil.
func about(address, what string, err error) error {
	if err == nil {
		return nil
	}
	return wire.Failf("%s %s: %w", address, what, err)
}

// eachOf calls f for all elements of a list at the same time, and waits.
func eachOf[T any](list []T, f func(T) error) error { return errors.Join(topology.AskAll(list, f)...) }

// Settings returns what the old servers have to get back if the move is given up. An error says that a server cannot be made to refuse.
func (p *Pool) Settings() (map[string]move.Settings, error) {
	all, mark := map[string]move.Settings{}, move.NewMark()
	for _, s := range p.Servers {
		c, err := wire.Dial(s.Host, s.Port, s.Login)
		if err != nil {
			return nil, err
		}
		if all[s.Name], err = move.ReadSettings(c.Do, mark); err == nil {
			err = move.Disconnect(c.Do, func(map[string]string) bool { return false })
		}
		c.Close()
		if err != nil {
			return nil, about(c.Address, "cannot be made to refuse clients, which takes CONFIG, CLIENT and SLAVEOF", err)
		}
	}
	return all, nil
}

// sources returns the old servers, each with the keys that the proxies look for there.
func (p *Pool) sources() (all []*Server) {
	for i, s := range p.Servers {
		source := *s
		source.has = func(key []byte) bool { return p.Home(key) == i }
		if !p.LeavesStrays {
			source.outdated = p.shadowed
		}
		all = append(all, &source)
	}
	return all
}

// Move copies the keys of the old servers into the cluster of a job, and has the proxies switch. settings is the result of Settings.
// Inspect and CheckLibraries must have found no objection.
func (p *Pool) Move(j *Job, settings map[string]move.Settings) error {
	if err := p.trySnapshots(j); err != nil {
		return err
	}
	j.inPool, j.Move, j.Sources = true, false, p.sources()
	return p.run(j, move.Entry{Databases: j.Databases, Servers: settings, Origin: p.Origin}, func(m *mover) []func() error {
		return []func() error{j.connect, p.checkRunIDs, m.excludeOthers, func() error { return p.deleteLeftovers(j) }}
	})
}

// MoveBack empties the old servers, copies the keys of the cluster of a job to them, and has the proxies switch. PlanRollback must have
// found no objection.
func (p *Pool) MoveBack(j *Job) error {
	j.inPool, j.Move, j.Replace, j.home = true, false, true, p.Home
	j.Databases, j.Layout, j.Sources = p.databasesBack(), Separate, nil
	for _, m := range j.Masters {
		if source := *m; m.Slots.Len() > 0 {
			source.has = func(key []byte) bool { return !isRecord(string(key)) }
			j.Sources = append(j.Sources, &source)
		}
	}
	j.Masters = nil
	conns := map[*Server]*wire.Conn{} // made before the entry changes: a later import ends them
	for _, s := range p.Servers {
		c, err := wire.Dial(s.Host, s.Port, s.Login)
		if err != nil {
			return err
		}
		defer c.Close()
		target := *s
		target.DB, conns[s] = p.DB, c
		j.Masters = append(j.Masters, &target)
	}
	j.Journal += "-back"
	defer os.Remove(j.Journal) // a move back always begins anew
	if err := j.begin(); err != nil {
		return err
	}
	emptyAll := func() error {
		if err := eachOf(p.Servers, func(s *Server) error { return p.unfence(s, conns[s]) }); err != nil {
			j.Out.Warn("*** If one of these servers was a master at the cutover and has had a failover since, restore its "+
				"min-slaves-to-write, min-slaves-max-lag and slave-serve-stale-data, also in its configuration file:\n%s\n", err)
		}
		return eachOf(p.Servers, func(s *Server) error {
			return about(conns[s].Address, "cannot take the keys back", p.empty(conns[s], p.entry.Servers[s.Name]))
		})
	}
	first := p.entry.Adopt(p.Identity, p.Probe())
	p.Origin.Libraries, p.replacesLibraries = first.Origin.Libraries, true
	first.Databases = p.emptied           // if this rollback is aborted, the next one must delete what it has copied
	first.Origin.Shared = p.Origin.Shared // the next migration must know it even if the other pool's record is gone by then
	first.Origin.Sentinels = p.Origin.Sentinels
	return p.run(j, first, func(m *mover) []func() error {
		noteTime := func() error { m.unfenced = time.Now(); return nil }
		return []func() error{emptyAll, noteTime, j.connect, p.checkRunIDs, m.excludeOthers}
	})
}

// unfence takes back a refusal that a failover has made permanent, at an old server and its replicas: the master of the cutover may be any
// of them by now, and would refuse all writes after its next promotion or restart. The error names the servers that may still have it.
func (p *Pool) unfence(s *Server, master *wire.Conn) error {
	errMaster := move.Unfence(master.Conn, p.entry.Servers[s.Name])
	errReplicas := eachOf(move.ProcessAt(master.Conn).Replicas, func(address string) error {
		was := p.entry.Servers[address] // Codis names its servers by their addresses
		if was == nil {
			was = p.entry.Servers[s.Name]
		}
		c, err := p.dialAddress(address)
		if err == nil {
			defer c.Close()
			err = move.Unfence(c, was)
		}
		return listed(address, err)
	})
	return errors.Join(listed(master.Address, errMaster), errReplicas)
}

// listed returns an error as a line in a list of servers; nil if err is nil.
func listed(address string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("    %s: %s", address, logx.Reason(err))
}

// empty makes an old server a master without clients and without the keys of the pool.
func (p *Pool) empty(c *wire.Conn, was move.Settings) error {
	if _, err := move.Reopen(c.Conn, was, true, func() bool { return true }); err != nil {
		return err
	}
	move.AwaitWritable(c.Do, was, secureWaitMax)
	c.WaitForReplies() // old servers take long to free their keys
	r, databases := &reader{Conn: c}, p.emptied
	if databases == nil {
		if _, err := c.Do("FLUSHALL"); !refused(err) {
			return err
		}
		info, err := r.info("keyspace")
		if err != nil {
			return err
		}
		databases = slices.Sorted(maps.Keys(info.Databases))
	}
	for _, db := range databases {
		if err := r.emptyDatabase(db); err != nil {
			return err
		}
	}
	return nil
}

// emptyDatabase deletes all keys of a database: one by one if the server has renamed or denies FLUSHDB.
func (r *reader) emptyDatabase(db int) error {
	if err := r.use(db); err != nil {
		return err
	}
	if _, err := r.Do("FLUSHDB"); !refused(err) {
		return err
	}
	return r.scan(func(keys []string) error {
		r.requests = r.requests[:0]
		for _, key := range keys {
			r.requests = resp.AppendCommandStrings(r.requests, "DEL", key)
		}
		return r.exchange(len(keys), func(int, *resp.Value) {})
	})
}

// Close closes the way back.
func (p *Pool) Close() error { return p.change(p.entry.With(move.Final)) }

// run moves the keys from the side that the entry first names to the other one. preparation returns the steps between the moment at which
// the entry belongs to this import and the copy.
func (p *Pool) run(j *Job, first move.Entry, preparation func(m *mover) []func() error) (err error) {
	defer j.close()
	m := &mover{Pool: p, job: j, back: first.InCluster, name: rand.Text(), began: time.Now()}
	defer func() {
		if err = j.finish(err); err != nil && !m.switched {
			err = m.giveUp(err)
		}
	}()
	first = first.With(move.Copying)
	first.Attempt, first.HoldMs = m.name, p.Hold.Milliseconds()
	if !m.back {
		first.Origin.Import = m.name
	}
	claim := []func() error{p.awaitStore, j.interrupted, func() error { return p.decideOn(first) }}
	for _, step := range slices.Concat(claim, preparation(m), []func() error{j.watchTargets, j.copy, j.compare, m.switchOver}) {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// excludeOthers ends the connections by which an earlier import of the pool, which may only hang, could still write keys.
func (m *mover) excludeOthers() error {
	prefix := fmt.Sprintf("kvorum-import-%x-", checksum.CRC64(0, []byte(m.Name)))
	for _, p := range m.job.parts {
		for _, k := range p.sinks {
			if _, err := k.to.Do("CLIENT", "SETNAME", prefix+m.name); err != nil {
				return err
			}
		}
	}
	if _, err := m.ReadEntry(context.Background()); err != nil || !m.ownsEntry() { // a later import finds these connections by their names
		return errors.Join(err, errOvertaken)
	}
	return eachOf(m.job.parts[0].sinks, func(k *sink) error {
		return move.Disconnect(k.to.Do, func(c map[string]string) bool {
			return strings.HasPrefix(c["name"], prefix) && c["name"] != prefix+m.name
		})
	})
}
