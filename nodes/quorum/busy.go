package quorum

import "time"

// How a member notices its own slow commands. rules/quorum/busy.go decides what follows.

// reportMin is the shortest time between two reports of a replica that it is executing.
const reportMin = 10 * time.Millisecond

// reportExecution is the goroutine that reports while one piece of the master's stream takes long. tickLoop cannot, because it may
// have to wait for that piece.
func (t *sharedTracker) reportExecution() {
	for {
		select {
		case <-t.g.Stop:
			return
		case <-t.pieceBegun:
		}
		for piece := t.piece.Load(); t.outlastsInterval(piece); {
			t.noteExecution()
			t.g.Repl.ReportExecuting()
		}
	}
}

// noteExecution tells the tracker of a replica that a slow command, or a slow commit, is why its clients wait.
func (t *sharedTracker) noteExecution() {
	t.lock()
	defer t.trackerMu.Unlock()
	t.tracker.Executing(t.g.Clock.MonoNs())
}

// outlastsInterval waits until the next report is due, and reports whether a piece is still being executed.
func (t *sharedTracker) outlastsInterval(piece uint64) bool {
	select {
	case <-t.g.Stop:
		return false
	case <-time.After(max(reportMin, min(tickInterval, t.g.settings.Load().timeout/4))):
		return piece != 0 && t.piece.Load() == piece
	}
}

// watchLoops tells the tracker when a master awaits acknowledgements that its event loops are too busy to read.
func (t *sharedTracker) watchLoops() {
	t.lock()
	defer t.trackerMu.Unlock()
	if tally := t.tracker.Tally(); tally != nil {
		if _, pending := tally.Oldest(); pending {
			now := t.g.Clock.MonoNs()
			t.tracker.Stalled(now, t.commits.PingLoops(now))
		}
	}
}

// isBusy reports whether a slow command suspends min-sync-timeout.
func (t *sharedTracker) isBusy() bool {
	t.lock()
	defer t.trackerMu.Unlock()
	return t.tracker.Busy(t.g.Clock.MonoNs())
}
