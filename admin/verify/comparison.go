package verify

import (
	"context"
	"errors"
	"sync"
	"time"

	"kvorum/base/slot"
)

// comparison compares two sides.
type comparison struct {
	*run
	findings
	sides       [2]*side
	ofReplica   bool // the sides are servers of one shard, so they must replicate each other
	exactExpiry bool // all servers tell times of expiry. Otherwise all are asked for TTLs, so that no two clocks are compared
}

// run is what all comparisons of one call share.
type run struct {
	Options
	ctx context.Context

	mu       sync.Mutex
	nextScan time.Time // before which Rate allows no further keys
}

func (r *run) newComparison(first, second *side) *comparison {
	c := &comparison{run: r, sides: [2]*side{first, second}, exactExpiry: !first.isOld() && !second.isOld()}
	c.result.First, c.result.Second = first.name, second.name
	return c
}

// pace returns after how long some more keys may be scanned.
func (r *run) pace(keys int) time.Duration {
	if r.Rate == 0 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	const credit = 50 * time.Millisecond // makes up for timers that fire late
	if earliest := time.Now().Add(-credit); r.nextScan.Before(earliest) {
		r.nextScan = earliest
	}
	r.nextScan = r.nextScan.Add(time.Duration(keys) * time.Second / time.Duration(r.Rate))
	return time.Until(r.nextScan)
}

// errEnough ends a comparison that has DifferencesMax differences.
var errEnough = errors.New("enough differences")

// errResynced says that a side has got other data since its scan began, so the scan has missed keys.
var errResynced = errors.New("a full resync replaced the data of a server during each attempt to compare them")

// compare compares the keys of some slots, and the libraries. It returns the slots that have left a side before they were scanned.
func (c *comparison) compare(slots slot.Set) (left slot.Set) {
	for pass := 1; ; pass++ {
		earlier := c.snapshot()
		left, err := c.compareOnce(slots)
		if errors.Is(err, errResynced) && pass < passesMax {
			c.restore(earlier)
			c.Progress.Total.Add(c.sides[0].keys() + c.sides[1].keys())
			continue
		}
		if err == nil {
			return left
		}
		if !errors.Is(err, errEnough) {
			c.result.Err = err
		}
		return slot.Set{}
	}
}

// compareOnce scans both sides at the same time.
func (c *comparison) compareOnce(slots slot.Set) (left slot.Set, err error) {
	ctx, stop := context.WithCancelCause(c.ctx)
	defer stop(nil)

	var workers [2]*worker
	var lefts [2]slot.Set
	var running sync.WaitGroup
	for from := range workers {
		workers[from] = c.newWorker(ctx, from)
		defer workers[from].close()
		running.Go(func() {
			var err error
			if lefts[from], err = workers[from].work(slots); err != nil {
				stop(err)
			}
		})
	}
	running.Wait()
	if err := context.Cause(ctx); err != nil {
		return left, err
	}

	// Only now: each worker relies on the other's scan, which may have ended long before its own.
	if workers[0].wasResynced() || workers[1].wasResynced() {
		return left, errResynced
	}
	lefts[0].AddAll(&lefts[1])
	return lefts[0], nil
}
