package server

import "testing"

// The Go heap and the rest of the process fit into the memory that the process can have, also when clients
// need all that they may take.
func TestHeapFitsIntoContainer(t *testing.T) {
	const available, data = int64(1 << 30), int64(150 << 20)
	clients := (available - available/reserveShare - data) / clientShare
	_, ceiling := heapCeiling(clients, 0, available, data)
	if ceiling+data > available || ceiling < clients+clients/4 {
		t.Errorf("the heap may grow to %d MB beside %d MB of data; clients take %d MB", ceiling>>20, data>>20, clients>>20)
	}
	if _, ceiling := heapCeiling(clients, 0, available, available); ceiling <= clients {
		t.Errorf("the limit of %d is below the live part %d: the collector would never rest", ceiling, clients)
	}
}

// Buffers that are alive during a collection do not multiply the heap's size. Objects with pointers keep their headroom for garbage.
func TestRoomForGarbageFollowsTheWorkOfTheCollector(t *testing.T) {
	for _, c := range []struct {
		name                                string
		percentMax                          int
		liveMB, scanMB, backlogMB, wantGoal int64
	}{
		{"small server", gcPercent, 7, 1, 0, 35},
		{"during an AOF rewrite", gcPercent, 20, 1, 0, 40},
		{"large requests", gcPercent, 100, 2, 0, 200},
		{"scripts with large tables", gcPercent, 30, 30, 0, 150},
		{"buffers beside scripts", gcPercent, 40, 20, 0, 120},
		{"the backlog of init", gcPercent, 100, 2, 64, 136},
		{"a huge backlog", gcPercent, 10000, 2, 9990, 10500},
		{"Sentinel", sentinelGCPercent, 10, 1, 0, 15},
		{"before the first collection", gcPercent, 0, 0, 0, 0},
	} {
		percent := gcPercentFor(goStats{liveBytes: c.liveMB << 20, scanBytes: c.scanMB << 20}, c.backlogMB<<20, c.percentMax)
		if goal := c.liveMB * int64(100+percent) / 100; goal != c.wantGoal {
			t.Errorf("%s: the heap may grow to %d MB, want %d", c.name, goal, c.wantGoal)
		}
	}
}

// Memory of clients that are gone is given back, unless programs will soon use it again.
func TestSpareHeapIsFound(t *testing.T) {
	for _, c := range []struct {
		name              string
		held, needed      int64
		allocatedPerRound uint64
		want              bool
	}{
		{"readers are gone", 700 << 20, 20 << 20, 0, true},
		{"few commands that allocate", 700 << 20, 20 << 20, 100 << 10, true},
		{"requests that allocate much", 700 << 20, 20 << 20, 50 << 20, false},
		{"readers are still there", 700 << 20, 690 << 20, 0, false},
		{"small server", 20 << 20, 2 << 20, 0, false},
	} {
		var spare spareHeap
		found, f := false, goStats{heldBytes: c.held}
		for range 2 * spareTicks {
			f.allocated += c.allocatedPerRound
			found = spare.found(f, c.needed)
		}
		if found != c.want {
			t.Errorf("%s: found %v", c.name, found)
		}
	}
}

// What the server needs for itself takes nothing of maxmemory, on a machine with many event loops, too, and what is
// alive for a moment takes nothing either. What lasts counts, until it is gone.
func TestOwnMemoryIsNotUsedMemory(t *testing.T) {
	const start = 60 << 20
	var g goMemory
	for cycle, step := range []struct {
		name       string
		live, want int64
	}{
		{"empty server", start, startShown},
		{"buffers of event loops", start + ownGrowth, startShown},
		{"replies that are being made", start + 200<<20, startShown},
		{"after them", start + 5<<20, startShown},
		{"scripts", start + ownGrowth + 30<<20, startShown},
		{"scripts at the next collection", start + ownGrowth + 30<<20, startShown + 30<<20},
		{"scripts are gone", start, startShown},
	} {
		if have := g.note(goStats{liveBytes: step.live, gcCycles: uint64(cycle + 1)}, 0); have != step.want {
			t.Errorf("%s: %d bytes, want %d", step.name, have, step.want)
		}
	}
}

func TestHeapThatCommandsHaveGrownIsWorkingMemory(t *testing.T) {
	const mb = 1 << 20
	var h workingHeap
	for _, step := range []struct {
		name                     string
		cycles                   uint64
		declared, live, resident int64
		wantLive, wantResident   int64
	}{
		{"cached scripts", 1, 0, 10, 20, 0, 0},
		{"commands run", 3, 20, 40, 90, 30, 70},
		{"they have ended", 3, 0, 40, 90, 30, 70},
		{"something else grows", 4, 0, 50, 100, 30, 70},
		{"their garbage is collected", 6, 0, 20, 100, 0, 70},
		{"and returned", 6, 0, 20, 30, 0, 0},
		{"a small command explains little", 8, 1, 200, 300, 20, 20},
	} {
		var live, resident int64
		for range recentBuffers {
			live, resident = h.note(step.declared*mb, goStats{gcCycles: step.cycles, heldBytes: step.resident * mb}, step.live*mb, step.resident*mb)
		}
		if live != step.wantLive*mb || resident != step.wantResident*mb {
			t.Errorf("%s: %d MB live, %d MB resident", step.name, live/mb, resident/mb)
		}
	}
}
