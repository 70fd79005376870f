package frontend

import (
	"kvorum/command"
	"kvorum/rules/quorum"
)

// With min-sync-replicas, writers wait in the queue of pace.go while the stream ends beyond a limit, which moves on with the commits.
//
//	stream   ───────┬──────────────────┬───────┬──►
//	            committed            limit   limit for small requests
//
//	L1  A write of any size runs if it begins before the limit, behind those that have arrived earlier. So the stream exceeds the limit
//	    by one write. Until a write has run, its input stands for its size.
//	L2  Small requests pass the queue, so that a burst of large values delays them by one commit, and not until its end.
//	L3  Nobody starves: what is written outside of the queue, as by L2 or a slot migration, does not delay those who wait already.

const (
	// smallInputMax is the most input of a client that passes the queue, and smallSlack how far beyond the limit it may do so.
	smallInputMax = 4 << 10
	smallSlack    = 1 << 20
	// reservedInputMin is the least input that counts for other loops while it runs without having waited.
	reservedInputMin = 128 << 10
	// limitStep is the precision of the limit. Every Serve reads it, so it must not change with each commit.
	limitStep = 64 << 10
)

// LimitWrites puts a quorum.CommitTracker.WriteLimit in force, and wakes the writers that wait. One goroutine at a time.
func (f *Frontend) LimitWrites(limit int64) {
	limit -= limit % limitStep
	if f.Pacer.limit.Load() == limit {
		return
	}
	f.Pacer.limit.Store(limit)
	for _, state := range f.loops {
		if state.pacing.awaitsWakeup.CompareAndSwap(true, false) {
			state.loop.Post(state.resumePaced)
		}
	}
}

// exceedsWriteLimit reports whether the writes among the client's next requests have to wait for commits. endBatch must follow.
func (cl *Client) exceedsWriteLimit() bool {
	f, p, pacing := cl.state.f, &cl.state.f.Pacer, &cl.state.pacing
	limit := p.limit.Load()
	if limit == quorum.NoWriteLimit {
		return false
	}
	size := int64(cl.Conn.InputBuffered())
	if w := pacing.turns[cl]; w != nil { // the writes before this one may have been larger than their input
		w.ranFrom = f.eng.Feed.Settle()
		return !p.fits(w, limit, w.ranFrom, 0)
	}

	ahead := p.queued.Load() + p.running.Load()
	if size >= reservedInputMin {
		pacing.reserved = size
		ahead = p.queued.Load() + p.running.Add(size) - size
	}
	end := f.eng.Feed.RecentOffset() // last: a write leaves those sums after it is in the stream
	return end+ahead >= limit && !passesQueue(size, limit, end)
}

// passesQueue reports whether input of a size may run at once, whoever waits (L2).
func passesQueue(size, limit, end int64) bool { return size <= smallInputMax && end < limit+smallSlack }

// fits reports whether the limit lets a waiting client write. ahead is the input of those before it.
func (p *Pacer) fits(w *pacedClient, limit, end, ahead int64) bool {
	ownEnd := min(end, w.base+p.written.Load()) // L3
	return limit == quorum.NoWriteLimit || ownEnd+ahead < limit || passesQueue(w.size, limit, end)
}

// endBatch is called when the engine has served the client. The stream now counts in place of its input.
func (cl *Client) endBatch() {
	f, p, pacing := cl.state.f, &cl.state.f.Pacer, &cl.state.pacing
	if pacing.reserved != 0 {
		f.eng.Feed.Merge()
		p.running.Add(-pacing.reserved)
		pacing.reserved = 0
	}
	w := pacing.turns[cl]
	if w == nil || cl.Flags&command.Paced != 0 { // a client that waits again keeps its place
		return
	}
	if w.ranFrom != 0 {
		p.written.Add(max(f.eng.Feed.Settle()-w.ranFrom, 0))
	}
	p.mu.Lock()
	cl.state.dequeuePaced(w)
	p.mu.Unlock()
}
