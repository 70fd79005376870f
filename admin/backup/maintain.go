package backup

import (
	"context"
	"time"

	"kvorum/client"
)

// maintain takes new bases and applies the retention until the context ends.
func (r *runner) maintain(ctx context.Context) {
	pruneEvery := min(pruneEveryMax, max(r.Keep/10, r.UploadEvery))
	pruneAt := time.Now().Add(r.UploadEvery)
	retryAt := map[string]time.Time{} // by master: no base is begun before
	for pause(ctx, r.UploadEvery) {
		if time.Now().After(pruneAt) || len(r.needBases(retryAt)) > 0 { // another process may have stored one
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

// prune deletes old objects, and updates the catalog.
func (r *runner) prune(ctx context.Context) error {
	err := r.Prune(ctx, time.Now())
	if errReload := r.reload(ctx); err == nil {
		return errReload
	}
	return err
}

// needBases returns the masters whose newest base is old, or from whose base no way leads to the present: somebody has deleted an object.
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
			if p := c.plan(at); p == nil || time.Since(time.UnixMilli(p.base.time)) >= r.BaseEvery {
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
	at, rdbFile, err := l.psync(position{})
	if err != nil {
		return err
	}
	return r.storeBase(ctx, at, rdbFile, l.address)
}
