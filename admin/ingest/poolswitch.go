package ingest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/process"
	"kvorum/proxy/move"
)

// The end of a move, during which the proxies let requests wait:
//
//	         to the cluster                                   back
//	entry    Closing                                          Closing
//	stop     the old servers refuse writes                    the nodes end the connections of the proxies
//	copy     the newest writes                                the newest writes
//	check    the proxies' servers; function libraries         the same
//	freeze   the old servers cannot change any more
//	compare  the last keys                                    the last keys
//	secure   replicas have everything; reads are refused      replicas have everything
//	entry    Moved                                            Moved
//
// An attempt that takes longer than Pool.Hold is withdrawn, and the old servers are opened at once, also while the cluster does not answer. If
// this happens before the freeze, the attempt is repeated.

const (
	attemptsMax = 10
	// ReportWaitMax is the age from which on the report of a proxy is taken for that of a proxy that has ended.
	ReportWaitMax = 5 * time.Second
	// secureWaitMax is how long replicas may take for the keys that were copied before the end.
	secureWaitMax = 20 * time.Second
)

// mover is one import of a pool.
type mover struct {
	*Pool
	job   *Job
	back  bool   // the keys move from the cluster to the old servers
	name  string // random prefix of Entry.Attempt in all attempts of this import
	began time.Time
	all   []*reader // for the way back: connections to all nodes

	unfenced time.Time // for the way back: when the old servers were masters again

	fences map[string]*move.Fence // the newest attempt's fence for each old server, by the server's name; empty for the way back

	runIDs   map[*Server]string // of the servers that get keys, before the cutover
	switched bool               // the entry has said Moved, so nothing may give the move up, whatever the cluster says later
}

// errTooSlow ends an attempt whose time is over.
var errTooSlow = wire.Failf("The cutover has taken longer than --hold allows.")

func (m *mover) ownsEntry() bool { return strings.HasPrefix(m.entry.Attempt, m.name) }

// switchOver brings the newest writes to the other side and has the proxies switch.
func (m *mover) switchOver() error {
	if m.back {
		for _, n := range m.Nodes {
			r, err := n.dial()
			if err != nil {
				return err
			}
			defer r.Close()
			m.all = append(m.all, r)
		}
	} else {
		// Replicas may have come since the checks, and a server that had none has got a new replication ID for the import.
		now := m.Origin.With(m.Probe())
		m.Origin.Replicas, m.Origin.ReplIDs = now.Replicas, now.ReplIDs
	}
	m.runIDs = map[*Server]string{}
	keys := map[string]int64{}
	err := eachInfo(m.job.Masters, func(s *Server, _ string, info nodeinfo.Status) error {
		m.runIDs[s], keys[s.ID] = info.RunID, info.Keys()
		return nil
	})
	if err != nil {
		return err
	}
	if !m.back {
		m.Origin.NodeRunIDs, m.Origin.MasterKeys = m.nodeRunIDs(m.runIDs), keys
	}
	for attempt := 1; ; attempt++ {
		if err := settled(func() error { return m.copyLibraries(attempt == 1) }); err != nil {
			return err
		}
		if err := m.prepareEnd(); err != nil {
			return err
		}
		if !m.job.mayEnd() {
			return errInterrupted
		}
		began := time.Now()
		again, err := m.end(m.name + "-" + strconv.Itoa(attempt))
		if err == nil {
			return m.conclude(time.Since(began))
		}
		if !again || attempt == attemptsMax {
			return err
		}
		m.job.Out.Warn("*** The cutover has taken longer than %s: clients are resumed, and it is retried.\n", m.Hold)
		if err := m.reopen(); err != nil {
			return err
		}
		time.Sleep(m.Hold) // the requests that have waited come first
	}
}

// conclude has the result of a cutover saved, and reports it.
func (m *mover) conclude(paused time.Duration) error {
	m.switched = true
	if err := m.save(m.job.Out, m.job.Masters, m.runIDs); err != nil {
		return err
	}
	result := "The cluster has all keys, and the proxies use it"
	if m.back {
		result = "The old servers have all keys, and the proxies use them"
	}
	m.job.Out.Good("[OK] %s. Requests were paused for %d ms.\n", result, paused.Milliseconds())
	return nil
}

// prepareEnd does all that need not be done while requests wait. It returns when all proxies have seen the step Copying, at which they
// look at the entry often.
func (m *mover) prepareEnd() error {
	if err := m.awaitSentinels(); err != nil {
		return err
	}
	if err := m.Unchanged(); err != nil {
		return err
	}
	if err := m.awaitStore(); err != nil {
		return err
	}
	m.awaitProxies(ReportWaitMax, func(r move.Report) bool { return strings.HasPrefix(r.Seen, m.name) })
	if _, _, err := m.AwaitProxies(context.Background(), func(map[string]move.Report) error { return nil }); err != nil {
		return err
	}
	if !m.back { // so that the uptime of every server that is older than the import shows that it is older than the cutover
		time.Sleep(move.UptimeError - time.Since(m.began))
	}
	return m.job.each(func(p *part) error {
		if err := p.catchUp(); err != nil {
			return err
		}
		if err := m.secure(p, secureWaitMax); err != nil {
			return err
		}
		return p.catchUp()
	})
}

// awaitProxies waits until the report of each proxy that is alive fulfils a condition, but no longer than limit. Nothing is lost if a
// proxy is late: its requests are refused.
func (m *mover) awaitProxies(limit time.Duration, holds func(move.Report) bool) {
	process.Until(context.Background(), 2*time.Millisecond, limit, func() bool {
		reports, _, err := m.Reports()
		all := err == nil
		for _, r := range reports {
			all = all && (r.Age >= ReportWaitMax || holds(r))
		}
		return all
	})
}

// secure waits until the replicas of all masters have what a part has written.
func (m *mover) secure(p *part, limit time.Duration) error {
	await := move.AwaitReplicas
	if m.back {
		await = move.AwaitOldReplicas
	}
	return eachOf(p.sinks, func(k *sink) error { return about(k.to.Address, "is not safe", await(k.to.Do, limit)) })
}

// end makes one attempt. again says that another one may follow.
func (m *mover) end(attempt string) (again bool, err error) {
	m.fences = map[string]*move.Fence{}
	if !m.back {
		for _, s := range m.Servers {
			c, err := wire.Dial(s.Host, s.Port, s.Login)
			if err != nil {
				return false, err
			}
			defer c.Close()
			if m.fences[s.Name], err = move.NewFence(c.Conn, attempt, m.entry.Servers[s.Name]); err != nil {
				return false, about(c.Address, "cannot be made to refuse clients", err)
			}
		}
	}
	closing := m.entry.With(move.Closing)
	closing.Attempt = attempt
	if !m.back {
		closing.Origin.Replicas, closing.Origin.ReplIDs = m.Origin.Replicas, m.Origin.ReplIDs
		closing.Origin.NodeRunIDs, closing.Origin.MasterKeys = m.Origin.NodeRunIDs, m.Origin.MasterKeys
		if err := withRetries(context.Background(), func() error {
			now, err := m.Store.Now()
			closing.Origin.CutoverMs = now.UnixMilli()
			return err
		}); err != nil {
			return false, err
		}
	}
	if err := m.change(closing); err != nil {
		return false, err
	}
	fences := slices.Collect(maps.Values(m.fences))
	lift := func() { _ = eachOf(fences, func(f *move.Fence) error { f.Lift(); return nil }) } // Lift has no error
	store := m.Store.Another()
	alarm := time.AfterFunc(m.Hold, func() { // complete may hang with a node of the cluster
		defer store.Close()
		lift()
		_, _ = store.Withdraw(attempt, move.GivenUp) // after an error mover.withdraw tries again
	})
	frozen, err := m.complete(attempt, time.Now().Add(m.Hold))
	if inTime := alarm.Stop(); err != nil || !inTime {
		lift()
		if err == nil || errors.Is(err, move.ErrLifted) {
			err = errTooSlow
		}
		if again = errors.Is(err, errTooSlow) && !frozen; again {
			return m.withdraw(attempt, move.Copying), err
		}
		m.withdraw(attempt, move.GivenUp)
		return false, err
	}
	moved := m.entry.With(move.Moved)
	moved.InCluster, moved.DecidedMs = !m.back, moved.DecidedMs+1
	if err = m.change(moved); errors.Is(err, errOvertaken) && m.ownsEntry() {
		return m.back && m.change(m.entry.With(move.Copying)) == nil, errTooSlow
	}
	return false, err
}

// complete does all of an attempt that lies between the entries Closing and Moved. frozen says that old servers may have ended their streams.
func (m *mover) complete(attempt string, limit time.Time) (frozen bool, err error) {
	m.awaitProxies(m.Hold/4, func(r move.Report) bool { return r.Seen == attempt })
	if time.Now().After(limit) { // the proxies may be sending requests again
		return false, errTooSlow
	}
	if err := m.stopWriters(); err != nil {
		return false, err
	}
	if err := m.job.each((*part).copyNewest); err != nil {
		return false, err
	}
	if err := errors.Join(m.checkProxiesNow(), m.checkDatabases()); err != nil {
		return false, err
	}
	// A client may have been stopped between two servers, and completes its change before the next attempt. A proxy may have given up.
	if err := m.copyLibraries(false); errors.Is(err, errUnequal) || errors.Is(err, errOvertaken) && m.ownsEntry() {
		return false, fmt.Errorf("%w\n%w", errTooSlow, err)
	} else if err != nil {
		return false, err
	}
	if _, err := m.ReadEntry(context.Background()); err != nil || !m.ownsEntry() {
		return false, errors.Join(err, errOvertaken)
	}
	if m.entry.Step != move.Closing {
		return false, errTooSlow
	}
	if err := m.job.each(m.finishPart); err != nil {
		return !m.back, err
	}
	if err := errors.Join(m.Unchanged(), m.checkLosses()); err != nil {
		return !m.back, err
	}
	if err := m.Store.Probe(time.Until(limit)); err != nil { // requests would wait for as long as Moved is not safe
		return !m.back, fmt.Errorf("%w\nThe decision would not be safe: %w", errTooSlow, err)
	}
	return !m.back, nil
}

// checkLosses returns an error if a server has lost keys since the copy began. A cache evicts all the time, so the operator can accept that.
func (m *mover) checkLosses() error {
	return eachOf(m.job.parts[0].sinks, func(k *sink) error {
		losses, err := k.target.Losses(k.to.Do)
		switch {
		case len(losses) == 0:
			return err
		case losses[0].Kind != plan.Evicted:
			return wire.Failf("%s during the migration.", losses[0])
		case !m.MayEvict:
			return wire.Failf("%s during the migration. Raise its maxmemory, or accept evictions with --yes.", losses[0])
		}
		m.job.Out.Warn("*** %s during the migration, perhaps some of the pool's.\n", losses[0])
		return nil
	})
}

// withdraw brings an attempt that has not asked for Moved to another step, and reports whether the entry is at this step and belongs to the
// import then. If not, giveUp tells why.
func (m *mover) withdraw(attempt string, to move.Step) bool {
	err := withRetries(context.Background(), func() error {
		e, err := m.Store.Withdraw(attempt, to)
		if err == nil {
			m.entry = e
		}
		return err
	})
	return err == nil && m.ownsEntry() && m.entry.Step == to
}

// stopWriters keeps the proxies from writing to the side that has the keys.
func (m *mover) stopWriters() error {
	if m.back {
		name := move.ConnName(m.Name)
		return eachOf(m.all, func(r *reader) error {
			return move.Disconnect(r.Do, func(c map[string]string) bool { return c["name"] == name })
		})
	}
	return m.job.each(func(p *part) error {
		return about(p.src.conn.Address, "does not refuse writes", m.fences[p.src.server.Name].RefuseWrites())
	})
}

// copyNewest copies the keys that have been written up to now. They become suspects, which are compared at the very end.
func (p *part) copyNewest() error {
	if err := p.src.reach(); err != nil {
		return err
	}
	return p.copyWritten()
}

func (p *part) copyWritten() error {
	written, err := p.src.take()
	if err != nil {
		return err
	}
	p.suspects = append(p.suspects, written...)
	return p.again(written)
}

// finishPart makes sure that the other side and its replicas have all keys of a source, and that the source serves no proxy any more.
func (m *mover) finishPart(p *part) error {
	conn, fence := p.src.conn, m.fences[p.src.server.Name]
	if m.back {
		if err := errors.Join(p.src.unmoved(), p.src.reach()); err != nil {
			return err
		}
	} else if err := p.src.freeze(fence); err != nil {
		return err
	}
	if err := p.copyWritten(); err != nil {
		return err
	}
	slices.SortFunc(p.suspects, compareNames)
	differ, err := p.compareKeys(p.readers(), slices.Compact(p.suspects))
	p.suspects = nil
	if err == nil && len(differ) > 0 && m.back {
		differ, err = m.withoutWritesOfOthers(p, differ)
	}
	if err != nil {
		return err
	}
	if len(differ) > 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.list(differ)
	}
	if err := m.secure(p, m.Hold); err != nil || m.back {
		return err
	}
	return about(conn.Address, "does not refuse reads", fence.RefuseReads())
}

// withoutWritesOfOthers returns the differences of a rollback whose keys nobody has written since their last copy. The pool's proxies have
// been stopped, so the writers are others, who stay on the cluster. That is an error unless the cluster is known to be shared.
func (m *mover) withoutWritesOfOthers(p *part, differ []difference) ([]difference, error) {
	if err := p.copyNewest(); err != nil {
		return nil, err
	}
	slices.SortFunc(p.suspects, compareNames)
	written := func(d difference) bool {
		_, found := slices.BinarySearchFunc(p.suspects, d.key, compareNames)
		return found
	}
	if at := slices.IndexFunc(differ, written); at >= 0 && !m.Origin.Shared {
		return nil, wire.Failf("The key %q was written while the pool's proxies were paused. Stop the cluster's other clients during the rollback.", differ[at].key)
	}
	return slices.DeleteFunc(differ, written), nil
}

// freeze makes sure that an old server changes no more, and reads its stream to the end.
func (src *source) freeze(fence *move.Fence) error {
	if err := src.reach(); err != nil {
		return err
	}
	src.mu.Lock()
	src.frozen = true
	src.mu.Unlock()
	offset, err := fence.Freeze()
	if err != nil {
		return about(src.conn.Address, "may still change", err)
	}
	return src.reachOffset(offset)
}

// giveUp ends a move after an error, and returns the error with what the operator has to know.
func (m *mover) giveUp(cause error) error {
	slow := time.AfterFunc(wire.DialMax, func() {
		m.job.Out.Warn("*** The import has failed, and waits for up to %s to note that in the migration record. The cause: %s\n", storeRetryMax, cause)
	})
	defer slow.Stop()
	_, err := m.ReadEntry(context.Background())
	if step := m.entry.Step; err == nil && m.ownsEntry() && (step == move.Copying || step == move.Closing) {
		if err = m.change(m.entry.With(move.GivenUp)); errors.Is(err, errOvertaken) { // a proxy was faster
			err = nil
		}
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w\n%w\nThe proxies follow the migration record as soon as the cluster answers. The same command then reports where the keys are.", cause, err)
	case !m.ownsEntry():
		return cause
	case m.entry.InCluster != m.back:
		return fmt.Errorf("%w\nThe keys have moved all the same.", cause)
	case m.back:
		return fmt.Errorf("%w\nThe rollback is aborted: clients continue with the cluster. The same command, without --resume, starts over.", cause)
	}
	return errors.Join(fmt.Errorf("%w\nThe migration is aborted: clients continue with the old servers. The same command with --resume tries again.", cause), m.reopen())
}
