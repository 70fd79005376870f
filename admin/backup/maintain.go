package backup

import (
	"context"
	"time"

	"kvorum/client"
)

// basesCheckEvery is the number of uploads after which the bases are listed. That is cheap, unlike a listing of the segments.
const basesCheckEvery = 6

// maintain takes new bases and applies the retention until the context ends.
func (r *runner) maintain(ctx context.Context) {
	pruneEvery := min(pruneEveryMax, max(r.Keep/10, r.UploadEvery))
	pruneAt := time.Now().Add(r.UploadEvery)
	retryAt := map[string]time.Time{} // by master: no base is begun before
	for n := 1; pause(ctx, r.UploadEvery); n++ {
		if time.Now().After(pruneAt) || n%basesCheckEvery == 0 && r.lacksBase(ctx) || len(r.needBases(retryAt)) > 0 { // another process may have stored one
			if err := r.prune(ctx); err != nil && ctx.Err() == nil {
				r.stats.StoreErrors.Add(1)
				r.log.Warningf("Old objects cannot be deleted: %v", err)
			}
			pruneAt = time.Now().Add(pruneEvery)
		}
		for _, master := range r.needBases(retryAt) {
			err := r.takeBase(ctx, master)
			if err != nil && ctx.Err() == nil {
				r.log.Warningf("No new base of master %s: %s", master, client.Reason(err))
			}
			retryAt[master] = time.Now().Add(min(r.BaseEvery, resyncPauseMax))
		}
	}
}

// lacksBase reports whether somebody has deleted a part of a base on which new points build.
func (r *runner) lacksBase(ctx context.Context) bool {
	missing := map[string]bool{}
	for _, s := range r.allStreams() {
		at, _ := s.position() // without a link there is no plan
		r.look(func(c *catalog) {
			if p := c.plan(at); p != nil {
				for _, name := range p.base.names() {
					missing[name] = true
				}
			}
		})
	}
	if r.Store.List(ctx, baseDir, func(name string) { delete(missing, name) }) != nil || len(missing) == 0 {
		return false
	}
	r.log.Warningf("%d objects of a base have been deleted from the repository: run kvorum backup verify", len(missing))
	return true
}

// prune deletes old objects, and updates the catalog.
func (r *runner) prune(ctx context.Context) error {
	err := r.Prune(ctx, time.Now())
	if errReload := r.reload(ctx); err == nil {
		return errReload
	}
	return err
}

// needBases returns the masters whose newest base is old, or from whose base no way leads to the present: somebody has deleted an object.
// A new replication ID needs a base too, because a partial resync does not prove equal data: the new master may have been a writable
// replica, may have been emptied by CLUSTER RESET, or may have loaded an edited AOF.
func (r *runner) needBases(retryAt map[string]time.Time) (masters []string) {
	for master, at := range retryAt {
		if time.Now().After(at) {
			delete(retryAt, master)
		}
	}
	for _, s := range r.allStreams() {
		at, linked := s.position()
		if _, waits := retryAt[s.master]; !linked || waits {
			continue
		}
		r.look(func(c *catalog) {
			if p := c.plan(at); p == nil || p.base.ID != at.ID || time.Since(time.UnixMilli(p.base.time)) >= r.BaseEvery {
				masters = append(masters, s.master)
			}
		})
	}
	return masters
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
