package quorum

import (
	"time"

	rules "kvorum/rules/quorum"
	"kvorum/rules/repl"
)

// A planned failover answers all writes that the master has executed:
//
//	writes are paused ─► they are committed ─► the successor holds its election ─► the AOF has them ─► the master steps down
//
// The commit comes before the election, because a member acknowledges nothing once it has promised (Q3). That the successor has applied
// the stream is not enough: its acknowledgement may await an fsync, or be lost with the link. Both waits are limited, and a master
// whose disk has failed skips them.

// aofCheckInterval is the time between two checks whether the AOF has the last writes.
const aofCheckInterval = 2 * time.Millisecond

// HasUncommitted reports whether this server is the master of a group, and has changes that are not committed. Any goroutine.
func (t *sharedTracker) HasUncommitted() bool {
	return t.counts.Load() && t.commits.Committed() < t.commits.Position()
}

// AwaitPausedWrites gives the writes of a master that has paused them some time to be committed. Not to be called on an event loop.
func (t *sharedTracker) AwaitPausedWrites() {
	if t.HasUncommitted() && !t.diskHasFailed() {
		t.await(tickInterval, false, func(since, now int64) bool { return t.tracker.HandOverWaits(since, now) && !t.diskHasFailed() })
	}
}

// awaitHandOver is AwaitPausedWrites for FAILOVER. It reports false if that has ended meanwhile.
func (t *sharedTracker) awaitHandOver() (goesOn bool) {
	t.AwaitPausedWrites()
	t.g.Repl.Ask(func(m *repl.Machine) { goesOn = m.FailoverState() == repl.FailoverInProgress })
	return goesOn
}

// drain lets the last replies of a master leave before it steps down. New commands are postponed. The mutex is not held.
func (t *sharedTracker) drain() {
	began := time.Now()
	t.g.Engine.Exclusive(func() {})
	end := t.g.Engine.Feed.Settle()
	t.await(rules.DrainIdleMax, false, func(_, now int64) bool { return t.tracker.DrainGoesOn(now) })
	t.g.Frontend.AwaitLoops()

	// The replicas may be faster than this server's AOF, for which replies wait, too.
	for logged := false; !logged && t.g.Frontend.HoldsReplies() && time.Since(began) < rules.DrainMax && !t.diskHasFailed(); {
		offset := t.g.Files.Acknowledgeable()
		logged = offset >= end || offset < 0 // the AOF releases its replies just after that, so one more round follows
		select {
		case <-t.g.Stop:
			return
		case <-time.After(aofCheckInterval):
		}
		t.g.Frontend.AwaitLoops()
	}
}

// diskHasFailed reports whether this server's disk is stalled or failing. It takes no lock.
func (t *sharedTracker) diskHasFailed() bool {
	return t.g.Files.DiskState(t.g.Frontend.HoldsReplies()).Reason.IsDisk()
}
