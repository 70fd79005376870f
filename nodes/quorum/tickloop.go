package quorum

import (
	"strconv"
	"time"

	"kvorum/resp"
	rules "kvorum/rules/quorum"
)

const (
	tickInterval = 100 * time.Millisecond // time between two checks of what waits
	askAgain     = 50 * time.Millisecond  // pause of a replica after its master has not said what is committed
)

// probe is what a master adds to its stream to have the members confirm something. Replicas of Redis know it, too.
var probe = resp.AppendCommandStrings(nil, "REPLCONF", "GETACK", "*")

// tickLoop is the goroutine that renews leases, and gives up what has waited for too long.
func (t *sharedTracker) tickLoop() {
	timer := time.NewTimer(tickInterval)
	defer timer.Stop()
	var log durabilityLog
	for ticking := true; ; {
		wanted := false
		select {
		case <-t.g.Stop:
			return
		case <-t.commits.Wanted():
			wanted = true
		case <-timer.C:
			ticking = false
			t.watchLoops()
			if !t.isBusy() {
				t.commits.GiveUp(t.expiredBefore())
				log.check(t.g)
			}
		}
		t.assign()
		t.tick(wanted)
		if !ticking && t.g.On() {
			ticking = true
			timer.Reset(tickInterval)
		}
	}
}

// expiredBefore returns the time before which output must have begun to wait, to be given up now.
func (t *sharedTracker) expiredBefore() int64 {
	t.lock()
	defer t.trackerMu.Unlock()
	return t.tracker.ExpiredBefore(t.g.Clock.MonoNs())
}

// assign finds the position of the sequence numbers that the frontend has given out.
func (t *sharedTracker) assign() {
	sequence := t.commits.LastSequence()
	t.lock()
	assigned := t.tracker.Assigned(sequence)
	t.trackerMu.Unlock()
	if assigned {
		return
	}
	began := t.g.Clock.MonoNs()
	t.g.Engine.Exclusive(func() {}) // the commands that have caused the output have their positions afterwards
	position := t.commits.Position()
	t.lock()
	defer t.trackerMu.Unlock()
	t.tracker.Stalled(t.g.Clock.MonoNs(), began)
	t.tracker.Assign(sequence, position)
	t.publish()
}

// tick lets the tracker decide what depends on the time. wanted says that somebody waits.
func (t *sharedTracker) tick(wanted bool) {
	t.lock()
	defer t.trackerMu.Unlock()
	now := t.g.Clock.MonoNs() // before the mark: bytes that are marked now renew the lease, so that no probe is needed
	if t.tracker.Tally() != nil {
		t.g.Engine.Feed.Merge()
		t.mark()
		t.tracker.Synced(now, t.g.Repl.OnDisk()) // the settings may have changed
	}
	t.carryOut(t.tracker.Tick(now, wanted, t.commits.Position(), t.g.Status()))
}

// askMaster is the goroutine by which a replica asks its master whether its data are committed. It asks only when a client waits, and
// from time to time, so that the data can be read while the master is away.
func (t *sharedTracker) askMaster() {
	for {
		select {
		case <-t.g.Stop:
			return
		case <-t.asks:
		}
		t.applying.Lock()
		generation, position, replID, end := t.commits.Generation(), t.commits.Position(), t.g.Repl.ReplID(), t.g.Engine.Feed.Offset()
		t.applying.Unlock()
		from := t.source.Load()
		if from == nil || replID == "" || position <= t.commits.Committed() {
			continue
		}

		// While the commit is under way the question stays the same: a replica that is ahead of the others may never hear yes for its newest data.
		for asks := true; asks; {
			reply, err := t.g.peers.request(*from, "REPLCONF", "SAFE", strconv.FormatInt(end, 10), "HISTORY", replID)
			if err == nil && reply.Int == 1 {
				t.lock()
				t.tracker.Confirmed(position, generation)
				t.publish()
				t.trackerMu.Unlock()
				break
			}
			asks = err == nil && reply.Int == rules.StillExecuting && t.source.Load() == from
			if asks {
				t.noteExecution()
			}
			select {
			case <-t.g.Stop:
				return
			case <-time.After(askAgain):
			}
		}
	}
}
