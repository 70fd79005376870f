package verify

import (
	"context"
	"maps"
	"time"

	"kvorum/admin/compare"
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// worker makes one attempt at a comparison. It belongs to one goroutine.
type worker struct {
	*comparison
	scope
	remainder
	from  int // index of the side that is being scanned
	conns [2]*conns

	link     link
	beganAt  [2]lineage.Position // of the servers before the scans; unknown if a side has several
	swaps    map[string]int64    // calls of SWAPDB before the scans, by run ID
	scanning bool
	suspects []suspect
	states   [2][]compare.State // of the newest reading
	nextRead time.Time          // of the suspects
}

func (c *comparison) newWorker(s scope) *worker {
	w := &worker{comparison: c, scope: s, remainder: remainder{open: openSlots{}}}
	for i, side := range c.sides {
		w.conns[i] = &conns{side: side, comparison: c, open: map[string]*conn{}, imported: s.imported}
	}
	return w
}

func (w *worker) close() {
	for _, cs := range w.conns {
		cs.close()
	}
}

// work scans the second side for keys that the first one lacks, and only then the first side, whose keys it compares. In the other order,
// a key that reaches the first side in between would be seen by neither scan.
func (w *worker) work() error {
	if err := w.retry(w.begin); err != nil {
		return err
	}
	w.scanning = true
	for _, w.from = range []int{1, 0} {
		for member := range max(len(w.sides[w.from].members), 1) {
			left, err := w.scanSlots(member)
			if err != nil {
				return err
			}
			w.left.AddAll(&left)
		}
	}
	w.scanning = false
	for len(w.suspects) > 0 {
		if err := w.awaitAndReread(); err != nil {
			return err
		}
	}
	return w.checkSameData()
}

// begin notes what checkSameData needs, and looks at the libraries.
func (w *worker) begin() (err error) {
	if err := w.examineLink(); err != nil {
		return err
	}
	w.beganAt = [2]lineage.Position{w.link.statuses[0].Position, w.link.statuses[1].Position}
	if w.swaps, err = w.countSwaps(); err != nil {
		return err
	}
	if w.Match != "" {
		return nil
	}
	return w.compareLibraries()
}

// checkSameData returns an error if the scans may have missed keys, because data have been exchanged behind their cursors. A server that
// has failed after the comparison does not spoil it.
func (w *worker) checkSameData() error {
	if w.wasResynced() {
		return errResynced
	}
	swaps, _ := w.countSwaps()
	for runID, calls := range swaps {
		if calls != w.swaps[runID] {
			return errSwapped
		}
	}
	return nil
}

// countSwaps returns how often each server that answers has executed SWAPDB, by its run ID.
func (w *worker) countSwaps() (calls map[string]int64, failure error) {
	calls = map[string]int64{}
	for _, cs := range w.conns {
		if err := cs.refresh(); err != nil {
			failure = err
			continue
		}
		for _, address := range cs.layout.servers {
			var status nodeinfo.Status
			c, err := cs.to(address)
			if err == nil {
				status, err = client.AskStatus(c.Do, "commandstats")
			}
			if err != nil {
				failure = err
				continue
			}
			calls[c.runID] = status.Calls["swapdb"]
		}
	}
	return calls, failure
}

const (
	outageMax  = 30 * time.Second // for how long a server may be unreadable, as during a failover or a restart
	retryPause = 200 * time.Millisecond
)

// retry repeats a step with new connections for as long as its errors may pass.
func (w *worker) retry(step func() error) error {
	var failedAt time.Time
	for {
		if err := context.Cause(w.ctx); err != nil {
			return err
		}
		err := step()
		if err == nil || !isTransient(err) {
			return err
		}
		if failedAt.IsZero() {
			failedAt = time.Now()
		} else if time.Since(failedAt) > outageMax {
			return err
		}
		w.close()
		w.expectChange()
		if err := w.sleep(retryPause); err != nil {
			return err
		}
	}
}

// expectChange has the surveys look for a change of the topology.
func (w *worker) expectChange() {
	for _, s := range w.sides {
		s.survey.ExpectChange()
	}
}

func (w *worker) sleep(d time.Duration) error { return sleep(w.ctx, d) }

// sleep returns an error if ctx has ended, also without any time to wait.
func sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// prepareStates reserves space for a reading of some keys.
func (w *worker) prepareStates(keys int) {
	for i, states := range w.states {
		w.states[i] = append(states[:0], make([]compare.State, keys)...)
	}
}

// readBoth reads keys from both sides at the same time, with the types in w.states as guesses.
func (w *worker) readBoth(db int, keys []string) error {
	read := func(i int) func() error {
		return func() error { return w.conns[i].read((*compare.Reader).Read, db, keys, w.states[i]) }
	}
	return together(read(0), read(1))
}

// examine makes the first comparison of keys that a scan has returned. Most are equal, and the others become suspects.
func (w *worker) examine(db int, keys []string, tally *Tally) error {
	w.prepareStates(len(keys))
	if err := w.conns[0].read((*compare.Reader).Types, db, keys, w.states[0]); err != nil {
		return err
	}
	if w.from == 1 { // the next scan compares the keys that the first side has
		for i, key := range keys {
			if !w.states[0][i].Exists() {
				w.suspect(Name{db, key})
			}
		}
		return nil
	}
	for i := range keys {
		w.states[1][i].Type = w.states[0][i].Type
	}
	if err := w.readBoth(db, keys); err != nil {
		return err
	}
	for i, key := range keys {
		if w.compareAndCount(&w.states[0][i], &w.states[1][i], tally) != compare.Equal {
			w.suspect(Name{db, key})
		}
	}
	return nil
}

// compareAndCount compares two states, and counts them if they are as equal as they can be.
func (w *worker) compareAndCount(first, second *compare.State, tally *Tally) compare.Verdict {
	switch verdict := compare.States(first, second, TTLSlack); {
	case verdict == compare.NearlyEqual && w.link.replicated: // the stream has the times of fields, not durations
		return compare.FieldTTLs
	case verdict == compare.NearlyEqual:
		tally.NearTTLs++
	case verdict == compare.TTLs && w.link.explains(first.Expiry, second.Expiry):
		tally.LaterTTLs++
	case verdict == compare.Pending && w.link.dropsPending():
		tally.OtherPending++
	case verdict != compare.Equal:
		return verdict
	}
	if first.Exists() {
		tally.Equal++
	}
	if first.Partial {
		tally.addPartial(first.Type, 1)
	}
	return compare.Equal
}

// compareLibraries makes a suspect of each function library.
func (w *worker) compareLibraries() error {
	names := map[string]compare.State{}
	for _, cs := range w.conns {
		all, err := cs.libraries()
		if client.IsReply(err, "NOPERM") {
			w.update(func(r *Result) { r.LibrariesDenied = err })
			return nil
		}
		if err != nil {
			return err
		}
		for _, libraries := range all {
			maps.Copy(names, libraries)
		}
	}
	for name := range names {
		w.suspect(Name{Libraries, name})
	}
	return nil
}
