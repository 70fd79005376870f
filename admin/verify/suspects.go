package verify

import (
	"cmp"
	"slices"
	"time"

	"kvorum/admin/compare"
	"kvorum/base/slot"
)

// A suspect is read from both sides again and again, until
//
//	it is equal                                                          ─► equal
//	both sides were unchanged for readingsMin readings and the hold time ─► a difference
//	the same side has lacked it for as many readings, and as long        ─► a difference
//	its values have outlasted outlastedMin catch-ups of the replica      ─► a difference
//	it still changes after the hold time and changesMin changes          ─► busy: not compared
//	a server keeps redirecting it                                        ─► its slot is left to another attempt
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

	suspectsMax = 5000 // with so many, the scan waits
)

type suspect struct {
	Name
	foundAt   time.Time
	counts    bool             // in the Tally, if it is equal. Libraries do not, nor keys of the second side, which the scan of the first one counts
	states    [2]compare.State // at the first of the readings without a change
	still     streak           // of these readings
	changes   int
	outlasted int // catch-ups

	missing    streak // of readings in which the same side has lacked the key
	missingOn  compare.Verdict
	redirected streak
}

// streak is readings in a row that have something in common.
type streak struct {
	since    time.Time
	readings int
}

func (s *streak) note(goesOn bool, now time.Time) {
	switch {
	case !goesOn:
		*s = streak{}
	case s.readings == 0:
		*s = streak{now, 1}
	default:
		s.readings++
	}
}

func (s *streak) hasLasted(hold time.Duration, now time.Time) bool {
	return s.readings >= readingsMin && now.Sub(s.since) >= hold
}

func (w *worker) suspect(name Name) {
	w.suspects = append(w.suspects, suspect{Name: name, foundAt: time.Now(), counts: w.scanning && w.from == 0})
}

// reportUndecided accounts for the suspects of a comparison that has failed.
func (w *worker) reportUndecided() {
	w.update(func(r *Result) {
		for _, s := range w.suspects {
			if s.DB != Libraries {
				r.Undecided.Add(one(s.Name))
			}
		}
	})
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
			w.suspects = append(open, rest...)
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
	var busy Some
	defer w.update(func(r *Result) {
		r.add(tally)
		r.Busy.Add(busy)
	})
	now, hold := time.Now(), w.holdTime()
	for i, s := range suspects {
		states := [2]compare.State{w.states[0][i], w.states[1][i]}
		counted := &tally
		if !s.counts {
			counted = new(Tally)
		}
		verdict := w.compareAndCount(&states[0], &states[1], counted)
		if verdict == compare.Equal {
			continue
		}

		s.note(&states, verdict, now, &w.link)
		if s.redirected.readings > 0 {
			w.expectChange()
		}
		mayStayMissing := s.missing.readings > 1
		switch {
		case s.outlasted >= outlastedMin, s.still.hasLasted(hold, now), s.missing.hasLasted(hold, now):
			if !w.differs(Difference{s.Name, verdict, states[0], states[1]}) {
				return nil, errEnough
			}
		case s.redirected.hasLasted(w.redirectTime(), now):
			w.left.Add(slot.Of([]byte(s.Key)))
		case s.still.readings == 1 && s.changes > changesMin && now.Sub(s.foundAt) > hold && !mayStayMissing && s.redirected.readings == 0:
			busy.Add(one(s.Name))
		default:
			open = append(open, s)
		}
	}
	return open, nil
}

// redirectTime returns for how long a key may be redirected. A cluster's side follows a slot once the survey has seen it move.
func (w *worker) redirectTime() time.Duration {
	if w.ofReplica {
		return linkedHold
	}
	return outageMax
}

// note takes a reading in which the sides were not equal. If they replicate each other, a catch-up has come since the last one.
func (s *suspect) note(states *[2]compare.State, verdict compare.Verdict, now time.Time, l *link) {
	s.redirected.note(states[0].Redirect != 0 || states[1].Redirect != 0, now)
	if verdict != s.missingOn {
		s.missing, s.missingOn = streak{}, verdict
	}
	s.missing.note(isMissing(states, verdict, now.Add(TTLSlack+l.clockSkew())), now)

	unchanged := s.still.readings > 0 && s.states[0].SameValue(&states[0]) && s.states[1].SameValue(&states[1])
	outlasted := l.replicated && unchanged && differsInValue(states, verdict, now)
	if outlasted {
		s.outlasted++
	}
	if s.still.readings == 0 || verdict == compare.Unknown || !s.states[0].Same(&states[0]) || !s.states[1].Same(&states[1]) {
		s.states, s.still = *states, streak{}
		if !outlasted {
			s.changes++
		}
	}
	s.still.note(true, now)
}

// isMissing reports whether one side lacks a key that does not expire until some time. Where the clocks differ, a key with a shorter TTL
// can be missing on the same side at each reading.
func isMissing(states *[2]compare.State, verdict compare.Verdict, until time.Time) bool {
	atMs := max(states[0].Expiry.AtMs, states[1].Expiry.AtMs)
	return (verdict == compare.OnlyFirst || verdict == compare.OnlySecond) && (atMs == 0 || atMs > until.UnixMilli())
}

// clockSkewMax is by how much the clocks of two servers may differ before kvorum status reports a problem.
const clockSkewMax = time.Minute

// differsInValue reports whether two states differ in more than TTLs.
func differsInValue(states *[2]compare.State, verdict compare.Verdict, now time.Time) bool {
	return isMissing(states, verdict, now.Add(clockSkewMax)) ||
		verdict == compare.Types || verdict == compare.Values || verdict == compare.Groups || verdict == compare.Pending
}
