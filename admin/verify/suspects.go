package verify

import (
	"cmp"
	"slices"
	"time"

	"kvorum/admin/compare"
)

// A suspect is read from both sides again and again, until
//
//	it is equal                                                          ─► equal
//	both sides were unchanged for readingsMin readings and the hold time ─► a difference
//	its values have outlasted outlastedMin catch-ups of the replica      ─► a difference
//	it still changes after the hold time and changesMin changes          ─► busy: not compared
//
// One reading proves nothing, nor do two: a lock that is taken and released all the time can look the same at each of them. That both
// sides show the same opposite states of such a key in all of readingsMin readings has a chance of less than one in a billion.
//
// A key in use, such as a session or a counter, may never hold still for so long. Its values outlast a catch-up if they differ, and are
// the same before and after it. That need not happen in a row, so it must happen more often for the same certainty.
const (
	readingsMin  = 16
	outlastedMin = 24
	changesMin   = 8
	// linkedHold is the hold time for servers that replicate each other. It covers clocks that differ slightly, and so expire a key at
	// different moments. Others have Options.RetryTime.
	linkedHold = 2 * time.Second

	suspectsMax = 5000 // of a worker; with so many, its scan waits
)

type suspect struct {
	Name
	foundAt    time.Time
	states     [2]compare.State // at the first of the readings without a change
	stillSince time.Time
	readings   int // since then
	changes    int
	outlasted  int // catch-ups
}

func (w *worker) suspect(name Name) {
	w.suspects = append(w.suspects, suspect{Name: name, foundAt: time.Now()})
}

func (w *worker) holdTime() time.Duration {
	if w.link.replicated {
		return linkedHold
	}
	return w.RetryTime
}

// attendToSuspects is called between two steps of a scan.
func (w *worker) attendToSuspects() error {
	for ready := len(w.suspects) > 0 && !time.Now().Before(w.nextRead); ready || len(w.suspects) >= suspectsMax; ready = false {
		if err := w.awaitAndReread(); err != nil {
			return err
		}
	}
	return nil
}

// awaitAndReread reads all suspects once, and removes those that it can decide.
func (w *worker) awaitAndReread() error {
	if err := w.sleep(time.Until(w.nextRead)); err != nil {
		return err
	}
	began := time.Now()
	if err := w.retry(w.awaitCatchUp); err != nil {
		return err
	}
	slices.SortStableFunc(w.suspects, func(a, b suspect) int { return cmp.Compare(a.DB, b.DB) })
	open := w.suspects[:0]
	for rest := w.suspects; len(rest) > 0; {
		var keys []string
		for _, s := range rest[:min(len(rest), nearBatchKeys*w.conns[1].scale())] {
			if s.DB == rest[0].DB {
				keys = append(keys, s.Key)
			}
		}
		err := w.retry(func() error {
			w.prepareStates(len(keys))
			return w.readBoth(rest[0].DB, keys)
		})
		if err != nil {
			return err
		}
		if open, err = w.decide(rest[:len(keys)], open); err != nil {
			return err
		}
		rest = rest[len(keys):]
	}
	w.suspects = open
	// The scan gets at least as much time as the suspects, also while a replica lags.
	pause := w.holdTime() / readingsMin
	if len(open) < suspectsMax && w.scanning {
		pause = max(pause, time.Since(began))
	}
	w.nextRead = time.Now().Add(pause)
	return nil
}

// decide takes the newest reading of some suspects, and appends those to open that need another one.
func (w *worker) decide(suspects, open []suspect) ([]suspect, error) {
	var tally Tally
	var busy []Name
	defer w.update(func(r *Result) {
		r.add(tally)
		r.Busy += int64(len(busy))
		r.SomeBusy = append(r.SomeBusy, busy[:min(len(busy), busyNamesMax-len(r.SomeBusy))]...)
	})
	now := time.Now()
	for i, s := range suspects {
		states := [2]compare.State{w.states[0][i], w.states[1][i]}
		counted := &tally
		if s.DB == Libraries || w.from == 1 { // no key, or one that is new or that the other worker counts
			counted = new(Tally)
		}
		verdict := w.compareAndCount(&states[0], &states[1], counted)
		if verdict == compare.Equal {
			continue
		}
		if states[0].Elsewhere || states[1].Elsewhere {
			w.expectChange()
		}

		s.note(&states, verdict, now, w.link.replicated)
		switch {
		case s.outlasted >= outlastedMin, s.readings >= readingsMin && now.Sub(s.stillSince) >= w.holdTime():
			if !w.differs(Difference{s.Name, verdict, states[0], states[1]}) {
				return nil, errEnough
			}
		case s.readings == 1 && s.changes > changesMin && now.Sub(s.foundAt) > w.holdTime():
			busy = append(busy, s.Name)
		default:
			open = append(open, s)
		}
	}
	return open, nil
}

// note takes a reading in which the sides were not equal. caughtUp says that a catch-up has come between the last reading and this one.
func (s *suspect) note(states *[2]compare.State, verdict compare.Verdict, now time.Time, caughtUp bool) {
	unchanged := s.readings > 0 && s.states[0].SameValue(&states[0]) && s.states[1].SameValue(&states[1])
	outlasted := caughtUp && unchanged && differsInValue(states, verdict, now)
	if outlasted {
		s.outlasted++
	}
	if s.readings == 0 || verdict == compare.Unknown || !isStill(&s.states[0], &states[0]) || !isStill(&s.states[1], &states[1]) {
		s.states, s.stillSince, s.readings = *states, now, 0
		if !outlasted {
			s.changes++
		}
	}
	s.readings++
}

// clockSkewMax is by how much the clocks of two servers may differ before kvorum status reports a problem.
const clockSkewMax = time.Minute

// differsInValue reports whether two states differ in more than TTLs. Where the clocks differ, a key with a short TTL can be missing on the
// same side at each reading.
func differsInValue(states *[2]compare.State, verdict compare.Verdict, now time.Time) bool {
	if verdict == compare.OnlyFirst || verdict == compare.OnlySecond {
		atMs := max(states[0].Expiry.AtMs, states[1].Expiry.AtMs)
		return atMs == 0 || atMs > now.Add(clockSkewMax).UnixMilli()
	}
	return verdict == compare.Types || verdict == compare.Values || verdict == compare.Groups || verdict == compare.Pending
}

// isStill reports whether two readings of one server are the same.
func isStill(before, now *compare.State) bool { return compare.States(before, now, 0) == compare.Equal }
