package upkeep

import "math"

// Backpressure. A batch evicts for a bounded time, but may write any amount, so writers can outrun eviction. Once they have
// raised the memory in use by a 16th of the limit above a baseline, eviction is behind, and the engine makes them wait.
//
// The baseline is usually the limit. But a lowered limit, a load or a promotion can leave an excess that takes minutes to evict, and that
// is no reason to stop all writes. The baseline then begins at the memory in use, and follows it down. Each write also lowers it by a
// part of its size, so that writers cannot keep the excess forever.
//
// Nobody waits for eviction that makes no progress: with nothing to evict writes are refused, and if all candidates are pinned they run.

const (
	behindShare = 16 // of the limit
	repayShare  = 4  // of a write
)

// ResetBaseline says that writers are not to wait for the memory that is in use now. Any goroutine may call it.
func (s *Shared) ResetBaseline() { s.pressure.baseline.Store(math.MaxInt64) }

// Behind reports whether writers had to wait for eviction at the last check of the memory in use.
func (k *Maintainer) Behind() bool { return k.evictor.behind }

// BehindNow is Behind with a new look. It evicts nothing, so the caller may hold locks.
func (k *Maintainer) BehindNow() bool {
	ev := &k.evictor
	ev.measure()
	return ev.isBehind()
}

// measure is Shared.over for the worker's limit. It also updates the baseline, and how far the memory in use is above it.
func (ev *evictor) measure() (missing, holes int64) {
	missing, holes = ev.s.over(&ev.limit)
	used, shared := ev.limit.Max+missing-holes, &ev.s.pressure.baseline
	baseline := shared.Load()
	if used < baseline {
		shared.CompareAndSwap(baseline, used)
	}
	ev.growth = used - max(baseline, ev.limit.Max)
	return missing, holes
}

// repay lowers a baseline that is above the limit, for bytes that clients have written.
func (ev *evictor) repay(written int64) {
	if baseline := &ev.s.pressure.baseline; written > 0 && baseline.Load() > ev.limit.Max {
		baseline.Add(-written / repayShare)
	}
}

func (ev *evictor) isBehind() bool {
	progresses := !ev.idle && !ev.full && !ev.stalled
	return progresses && ev.growth > ev.limit.Max/behindShare
}
