package repl

import (
	"context"

	"kvorum/process"
	rules "kvorum/rules/repl"
	"kvorum/tracking"
)

// Memory for a master's data. They are loaded beside the old data, which clients read meanwhile, if the memory
// does for both. If not, or if repl-diskless-load says so, the old data go first, and clients are told that the
// server is loading. The first key decides: data without keys, as of a master that has lost its own, replace
// nothing this way.
//
// COMPAT: repl-load: old and new data are beside each other where Redis flushes the old ones first.

// reclaimBudget is how many buckets of the old data are freed at a time.
const reclaimBudget = 4096

// Values of repl-diskless-load that decide about the old data.
const (
	loadBeside = "swapdb"
	loadAfter  = "flush-before-load"
	loadFlush  = "flushdb" // Redis's name for loadAfter
)

// fits reports whether data that take usedMem bytes at the master are to be loaded beside the present ones.
func (f *follower) fits(usedMem int64) bool {
	f.node.cfgMu.RLock()
	how, limit := f.node.cfg.Enum("repl-diskless-load"), int64(min(f.node.cfg.Memory("maxmemory"), 1<<62))
	servers := f.node.cfg.Int("servers-per-host") // all of them may resync at once, as after a reboot
	f.node.cfgMu.RUnlock()
	switch how {
	case loadBeside:
		return true
	case loadAfter, loadFlush:
		return false
	}
	if available := process.AvailableMemory() / servers; available > 0 && (limit == 0 || available < limit) {
		limit = available
	}
	need := f.node.eng.UsedMemory() + usedMem
	if limit == 0 || need <= limit {
		return true
	}
	f.node.log.Noticef("The master's dataset (%d MB) and the current one need %d MB of memory together, but the limit is %d MB.", usedMem>>20, need>>20, limit>>20)
	return false
}

// dropOld frees all present data. The link's goroutine calls it while it loads new ones.
func (f *follower) dropOld(ctx context.Context, alive func()) {
	r := f.node
	if !f.lost.save(ctx, f.lost.compare(ctx), alive) || ctx.Err() != nil {
		return // the link has ended
	}
	r.log.Noticef("MASTER <-> REPLICA sync: Flushing old data")
	f.dropped = true
	r.eng.SetLoading(true)
	r.eng.Undisturbed(func() {
		r.ks.Adopt(r.ks.NewDetached(), r.clock.NowMs())
		r.replID.Store(new(string))
		f.unlogged.Store(true)
		r.eng.Tracking.Flushed(&tracking.Actor{})
	})
	r.driver.Post(rules.DataDropped{})
	for r.ks.ReclaimNow(reclaimBudget) {
		alive()
	}
}

// endDrop lets clients see the data again after dropOld: the new ones, or none if they could not be loaded.
func (f *follower) endDrop() {
	if f.dropped {
		f.dropped = false
		f.node.eng.SetLoading(false)
	}
}
