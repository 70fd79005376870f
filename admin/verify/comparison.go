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

// compare compares the keys of some slots, and the libraries. It returns the slots that have left a side before they were scanned.
func (c *comparison) compare(slots slot.Set) (left slot.Set) {
	ctx, stop := context.WithCancelCause(c.ctx)
	var lefts [2]slot.Set
	var workers sync.WaitGroup
	for from := range c.sides {
		workers.Go(func() {
			w := c.newWorker(ctx, from)
			defer w.close()
			var err error
			if lefts[from], err = w.work(slots); err != nil {
				stop(err)
			}
		})
	}
	workers.Wait()
	err := context.Cause(ctx)
	stop(nil)
	if err != nil {
		if !errors.Is(err, errEnough) {
			c.result.Err = err
		}
		return slot.Set{}
	}
	lefts[0].AddAll(&lefts[1])
	return lefts[0]
}
