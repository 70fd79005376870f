package sim

import (
	"runtime/debug"
	"testing"

	"kvorum/internal/need"
	"kvorum/internal/seed"
)

// Simulations make much garbage in a small heap, and would spend their time collecting it. The limit is for the cluster of 1000
// nodes, whose live heap is 2 GB.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(4 << 30)
	m.Run()
}

var flagPinned = need.CountFlag("pinned", 20, 100, "percentage of the seeds that run in tests with fixed seeds")

// pinnedSeeds returns how many of a test's count seeds run.
func pinnedSeeds(count int) uint64 { return uint64(count * flagPinned() / 100) }

// seedRange returns the seeds of count worlds, or of the one that -seed names.
func seedRange(t *testing.T, count int) (first, last uint64) {
	if *flagSeed != 0 {
		return *flagSeed, *flagSeed
	}
	first = seed.Of(t)
	return first, first + uint64(count) - 1
}
