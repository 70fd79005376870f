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

// These errors say that a side has got other data since its scan began, so the scan has missed keys.
var (
	errResynced = errors.New("a full resync replaced the data of a server during each attempt to compare them")
	errSwapped  = errors.New("SWAPDB ran during each attempt to compare the databases")
)

// scope is the keys that a comparison is about.
type scope struct {
	slots    slot.Set
	imported bool // the sides are servers of a shard that does not own these slots, but imports them key by key
}

// remainder is what a comparison leaves to others.
type remainder struct {
	left slot.Set  // slots that have left a side before all their keys were compared
	open openSlots // slots of a certain server whose other keys are at the targets of their migrations
}

// compare compares the keys of a scope, and the libraries.
func (c *comparison) compare(s scope) remainder {
	for pass := 1; ; pass++ {
		earlier := c.snapshot()
		w := c.newWorker(s)
		err := w.work()
		w.close()
		if (errors.Is(err, errResynced) || errors.Is(err, errSwapped)) && pass < passesMax {
			c.restore(earlier)
			c.Progress.Total.Add(c.sides[0].keys() + c.sides[1].keys())
			continue
		}
		if err == nil {
			return w.remainder
		}
		if !errors.Is(err, errEnough) {
			c.result.Err = err
			w.reportUndecided()
		}
		return remainder{}
	}
}
