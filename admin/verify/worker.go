package verify

import (
	"context"
	"maps"
	"time"

	"kvorum/admin/compare"
	"kvorum/base/lineage"
	"kvorum/base/slot"
	"kvorum/client"
)

// worker scans one side of a comparison, and settles the suspects that it finds. It belongs to one goroutine.
type worker struct {
	*comparison
	ctx   context.Context
	from  int // index of the side that is scanned
	conns [2]*conns

	link     link
	beganAt  lineage.Position // of the scanned server before the scan; unknown for a side with several servers
	scanning bool
	suspects []suspect
	states   [2][]compare.State // of the newest reading
	nextRead time.Time          // of the suspects
}

func (c *comparison) newWorker(ctx context.Context, from int) *worker {
	w := &worker{comparison: c, ctx: ctx, from: from}
	for i, s := range c.sides {
		w.conns[i] = &conns{side: s, comparison: c, open: map[string]*conn{}}
	}
	return w
}

func (w *worker) close() {
	for _, cs := range w.conns {
		cs.close()
	}
}

// work returns the slots that it could not scan.
func (w *worker) work(slots slot.Set) (left slot.Set, err error) {
	if err := w.retry(w.examineLink); err != nil {
		return slots, err
	}
	w.beganAt = w.link.statuses[w.from].Position
	if w.from == 0 && w.Match == "" {
		if err := w.retry(w.compareLibraries); err != nil {
			return slots, err
		}
	}
	w.scanning = true
	left, err = w.scanSlots(slots)
	w.scanning = false
	for err == nil && len(w.suspects) > 0 {
		err = w.awaitAndReread()
	}
	return left, err
}

const (
	outageMax  = 30 * time.Second // for how long a server may be unreadable, as during a failover or a restart
	retryPause = 200 * time.Millisecond
)

// retry repeats a step with new connections for as long as its errors may pass.
func (w *worker) retry(step func() error) error {
	var failedAt time.Time
	for {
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
	if w.from == 1 { // the other worker compares the keys that the first side has
		for i, key := range keys {
			if !w.states[0][i].Exists() {
				w.suspect(Name{db, key})
			}
		}
		return nil
	}
	copy(w.states[1], w.states[0])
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
