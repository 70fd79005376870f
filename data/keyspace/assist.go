package keyspace

import "kvorum/data/mem"

// Whoever allocates pays for lazy free, as a goroutine that allocates assists Go's collector. Background slices have a tenth of a core,
// and none at all during a load, so writers could outrun them without end.
//
// The size of the backlog is unknown: to measure a value takes as long as to free it. But the memory in use is known, and the backlog is
// part of it. So while there is a backlog, the memory in use has a ceiling:
//
//	ceiling = the least memory in use since the backlog began + backlogGrowthMax
//
// Below it nobody pays, so a server whose background slices keep up has no slower commands. Above it, the allocator's callers free what
// they have allocated, and lower the ceiling by a part of that. So the backlog ends even under a load that never pauses.
//
// The allocator asks for the payment, so it covers clients, scripts, a master's stream, loads and slot migrations alike. It is due
// after every mem.AssistBytes, so a long command pays within its slices.

const (
	// backlogGrowthMax is how many bytes can be allocated beside a backlog before anybody pays.
	backlogGrowthMax = 4 << 20
	// repayShare is the part of an allocation by which it lowers the ceiling.
	repayShare = 4
	// paymentFactor: no caller frees much more than so many times its allocation, whatever others have left unpaid.
	paymentFactor = 2
	// assistBudget is the buckets or nodes of one step. It frees more than stepBytesMin, even of the smallest elements.
	assistBudget = 32
	stepBytesMin = 1 << 10
	// assistStepsMax bounds the payment for one huge block to about half a millisecond. Later allocations pay the rest.
	assistStepsMax = 64
)

// SetBacklogMax replaces backlogGrowthMax, so that tests reach the bound with little data.
func (ks *Keyspace) SetBacklogMax(bytes int64) { ks.backlog.growthMax.Store(bytes) }

// assist frees a part of the backlog if the memory in use is above the ceiling. The caller has just allocated so many bytes, and may
// hold any lock. Concurrent callers may lose an update of the ceiling, which the next call makes up for.
func (ks *Keyspace) assist(allocated int) {
	b := &ks.backlog
	if b.isEmpty() {
		return
	}
	used, ceiling := ks.usedWithBacklog(), b.ceiling.Load()
	if used <= ceiling {
		if lower := used + b.growthMax.Load(); lower < ceiling {
			b.ceiling.CompareAndSwap(ceiling, lower)
		}
		return
	}

	ceiling = b.ceiling.Add(-int64(allocated / repayShare))
	target := max(ceiling, used-int64(allocated)*paymentFactor)
	for range min(max(allocated, mem.AssistBytes)/stepBytesMin, assistStepsMax) {
		if !ks.freeSome(assistBudget) || ks.usedWithBacklog() <= target {
			return
		}
	}
}

// usedWithBacklog is UsedBytes, plus what flushed databases keep on Go's heap.
func (ks *Keyspace) usedWithBacklog() int64 { return ks.UsedBytes() + ks.backlog.heapBytes.Load() }
