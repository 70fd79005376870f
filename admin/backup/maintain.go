package backup

import (
	"context"
	"maps"
	"slices"
	"time"

	"kvorum/client"
	"kvorum/process"
)

const (
	// basesCheckEvery is the number of uploads after which the bases are listed. That is cheap, unlike a listing of the segments.
	basesCheckEvery = 6
	// An application may send unknown commands all the time. So the pause between the bases that follow flaws grows, and begins anew
	// after Options.BaseEvery: that makes eight a day at most.
	repairPauseFirst  = 4 * time.Second
	repairPauseFactor = 4
)

// applyRetention deletes old objects and updates the catalog, until the context ends.
func (r *runner) applyRetention(ctx context.Context) {
	for wait := r.UploadEvery; process.Pause(ctx, wait); wait = min(pruneEveryMax, max(r.Keep/10, r.UploadEvery)) {
		err := r.reload(func() (*catalog, error) { return r.prune(ctx, time.Now(), r.log.Noticef) })
		if err != nil && ctx.Err() == nil {
			r.stats.StoreErrors.Add(1)
			r.log.Warningf("Old objects cannot be deleted: %v", err)
		}
	}
}

// inspectInherited reads the objects of earlier processes on which new points build. A flaw leads to a new base.
func (r *runner) inspectInherited(ctx context.Context, list []inspection) {
	if !process.Pause(ctx, r.UploadEvery) { // the first points are more urgent
		return
	}
	for _, objects := range list {
		var current, logged bool
		r.withCatalog(func(c *catalog) { current = !c.hasBaseAfter(objects.base.position) })
		if !current {
			continue
		}
		in := inspector{r.Repository, func(string, []byte, error) {}, func(f flaw, why error) {
			r.addFlaw(f)
			if !logged {
				r.log.Warningf("Recovery points from about %s until the next base cannot be restored: %v", formatMs(f.time), why)
			}
			logged = true
		}}
		if err := in.all(ctx, []inspection{objects}); err != nil && ctx.Err() == nil {
			r.log.Warningf("The objects on which new recovery points build are not verified: %v", err)
		}
	}
}

// baseSchedule says when the next bases of a replication ID may begin.
type baseSchedule struct {
	began       time.Time
	retryAt     time.Time
	repairAt    time.Time // for one that follows a flaw
	repairPause time.Duration
	flawLogged  bool // since the last base
}

// renewBases takes new bases until the context ends.
func (r *runner) renewBases(ctx context.Context) {
	schedules := map[string]baseSchedule{}
	for n := 1; process.Pause(ctx, r.UploadEvery); n++ {
		maps.DeleteFunc(schedules, func(_ string, s baseSchedule) bool {
			return time.Since(s.began) > r.BaseEvery && time.Now().After(s.retryAt)
		})
		if n%basesCheckEvery == 0 {
			r.listBases(ctx)
		}
		for _, s := range r.allStreams() {
			at, linked := s.position()
			schedule, known := schedules[at.ID]
			if !known {
				schedule = baseSchedule{began: time.Now(), repairPause: repairPauseFirst}
			}
			if linked && !schedule.flawLogged && r.warnOfFlaw(s.master, at, schedule.repairAt) {
				schedule.flawLogged = true
				schedules[at.ID] = schedule
			}
			if !linked || r.needsBase(at, schedule) == noBase {
				continue
			}
			r.listBases(ctx) // another process may have stored one
			need := r.needsBase(at, schedule)
			if need == noBase {
				continue
			}

			if err := r.takeBase(ctx, s.master); err != nil && ctx.Err() == nil {
				r.log.Warningf("No new base of master %s: %s", s.master, client.Reason(err))
			}
			schedule.flawLogged = false
			schedule.retryAt = time.Now().Add(min(r.BaseEvery, resyncPauseMax))
			if need == repairBase {
				schedule.repairAt = time.Now().Add(schedule.repairPause)
				schedule.repairPause *= repairPauseFactor
			}
			schedules[at.ID] = schedule
		}
	}
}

// warnOfFlaw logs and reports whether new points cannot be restored until the next base.
func (r *runner) warnOfFlaw(master string, at position, repairAt time.Time) (flawed bool) {
	r.withCatalog(func(c *catalog) { flawed = !c.restorable(at) && !c.hasBaseAfter(at) })
	if flawed {
		r.log.Warningf("New recovery points of master %s cannot be restored; kvorum backup verify says why. The next base begins within %v, "+
			"or after a restart of the backup", master, (max(time.Until(repairAt), 0) + r.UploadEvery).Round(time.Second))
	}
	return flawed
}

type baseNeed int

const (
	noBase baseNeed = iota
	regularBase
	repairBase
)

// needsBase decides about the stream at a position. It needs a base if its newest one is old, or no way leads from there to the present.
// A new replication ID needs one too, because a partial resync does not prove equal data: the new master may have been a writable
// replica, may have been emptied by CLUSTER RESET, or may have loaded an edited AOF.
func (r *runner) needsBase(at position, schedule baseSchedule) (need baseNeed) {
	r.withCatalog(func(c *catalog) {
		p := c.plan(at)
		outdated := p == nil || p.base.ID != at.ID || time.Since(time.UnixMilli(p.base.time)) >= r.BaseEvery
		switch {
		case c.hasBaseAfter(at): // the next segment reaches it
		case outdated && time.Now().After(schedule.retryAt):
			need = regularBase
		case !c.restorable(at) && time.Now().After(schedule.repairAt):
			need = repairBase
		}
	})
	return need
}

// listBases adds the bases of other processes to the catalog. It removes those on which new points build if somebody has deleted a part.
func (r *runner) listBases(ctx context.Context) {
	missing := map[string]baseID{}
	for _, s := range r.allStreams() {
		at, _ := s.position() // without a link there is no plan
		r.withCatalog(func(c *catalog) {
			if p := c.plan(at); p != nil {
				for _, name := range p.base.names() {
					missing[name] = p.base.baseID
				}
			}
		})
	}
	err := r.Store.List(ctx, baseDir, func(name string) {
		delete(missing, name)
		r.withCatalog(func(c *catalog) { c.add(name) })
	})
	if err != nil || len(missing) == 0 { // the uploads report a store that fails
		return
	}
	r.log.Warningf("%d objects of a base have been deleted from the repository: run kvorum backup verify", len(missing))
	r.withCatalog(func(c *catalog) {
		for _, id := range missing {
			delete(c.objectsOf(id.ID).bases, id)
		}
	})
}

// warnOfPromotions logs when a replica has become a master while its former master is still followed. Without Sentinels or a cluster,
// nothing says whether that is a failover or a copy for another purpose.
func (r *runner) warnOfPromotions(ctx context.Context) {
	var before *reading
	for process.Pause(ctx, r.UploadEvery) {
		for _, s := range r.allStreams() {
			s.mu.Lock()
			now := s.latest
			s.mu.Unlock()
			if now == nil {
				continue
			}
			if before != nil && before.address == now.address {
				r.warnIfPromoted(ctx, before.replicas, now)
			}
			before = now
		}
	}
}

func (r *runner) warnIfPromoted(ctx context.Context, replicas []string, master *reading) {
	for _, address := range replicas {
		if slices.Contains(master.replicas, address) {
			continue
		}
		l, err := r.open(ctx, address)
		if err != nil {
			continue // it is down
		}
		l.close()
		if l.info.IsMaster() {
			r.log.Warningf("Replica %s has become a master, but the backup still follows %s. If this is a failover, make the old master "+
				"a replica of the new one", address, master.address)
		}
	}
}

// takeBase stores a base by a link of its own, while the master's stream goes on.
func (r *runner) takeBase(ctx context.Context, master string) error {
	release, err := r.admitBase(ctx)
	if err != nil {
		return err
	}
	defer release()
	l, err := r.openFor(ctx, master, func(_, _ *link) bool { return true })
	if err != nil {
		return err
	}
	defer l.close()
	at, rdbFile, err := l.snapshot()
	if err != nil {
		return err
	}
	return r.storeBase(ctx, at, rdbFile, l.address)
}
