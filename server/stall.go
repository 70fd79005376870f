package server

import (
	"context"
	"time"

	"kvorum/base/clock"
	"kvorum/base/serving"
	"kvorum/frontend"
	"kvorum/rules/repl"
)

const (
	// yieldWaitMs is for how long a stall suspends min-sync-timeout at a master that can yield.
	yieldWaitMs = 10_000
	// successorWait is how long the clients of a demoted master wait for its successor to confirm their writes.
	successorWait = 5 * time.Second
	// stallPollInterval is the time between two polls of the role of a master whose replies wait for a failed disk.
	stallPollInterval = 20 * time.Millisecond
)

// diskWatch is the state of watchDisk.
type diskWatch struct {
	s       *Server
	stalled bool
	replID  string // under which the server has stalled as a master; "" when its replies are held as usual
	seenMs  int64  // when it was last seen so
}

// watchDisk acts on a stalled or failing disk until the server ends. It has a goroutine of its own, because cron and the maintainer of
// the AOF may themselves wait for that disk.
func (s *Server) watchDisk() {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-s.stop
		cancel()
	}()
	for w := (diskWatch{s: s}); ; {
		state := s.Serving()
		was := w.stalled
		w.stalled = state.Reason == serving.DiskStalled
		w.decideReplies(ctx, state) // first, because the log file may be on the same disk
		if w.stalled != was {
			s.noteStall(w.stalled, state.ForMs)
		}
		select {
		case <-s.stop:
			return
		case <-time.After(w.pause()):
		}
	}
}

func (w *diskWatch) pause() time.Duration {
	if w.replID != "" {
		return stallPollInterval
	}
	period := int64(clock.NsPerSec)
	if w.stalled || w.s.front.HoldsReplies() { // a stall must be noticed before min-sync-timeout
		period /= cronPerSec
	}
	return time.Duration(w.s.clock.UntilBeat(period)) + time.Millisecond
}

func (s *Server) noteStall(stalled bool, forMs int64) {
	s.eng.SetDiskStalled(stalled)
	if stalled {
		s.log.Warningf("The disk is stalled: a write or fsync of the AOF has not returned for %d ms.", forMs)
	} else {
		s.log.Noticef("The disk is no longer stalled.")
	}
}

// decideReplies says what becomes of the replies that wait for the disk. See frontend.Stall.
func (w *diskWatch) decideReplies(ctx context.Context, state serving.State) {
	s, now := w.s, w.s.repl.NowMs()
	replica := s.eng.IsReplica()
	// A failing disk refuses new writes. For those that came before its first error it is a stalled one.
	holdsUp := w.stalled || state.Reason == serving.DiskFailing && s.front.HoldsReplies()
	switch {
	case replica && w.replID != "":
		w.answerInherited(ctx)
		w.replID = ""
	case !replica && holdsUp:
		w.seenMs = now
		s.repl.Ask(func(m *repl.Machine) {
			if !m.IsReplica() {
				w.replID = m.Position().ID
			}
		})
		if state.ForMs < yieldWaitMs && s.canYield(state.Reason) {
			s.front.SetStall(frontend.StalledToYield)
		} else {
			s.front.SetStall(frontend.Stalled)
		}
	case w.replID != "" && now-w.seenMs < serving.StallMs: // one write has returned, and most replies wait for the next one
	default:
		w.replID = ""
		s.front.SetStall(frontend.NoStall)
		if w.stalled {
			s.front.DropReplies() // these clients must look for the master
		}
	}
}

// canYield reports whether somebody would replace this master for a reason.
func (s *Server) canYield(reason serving.Reason) bool {
	_, yields := serving.Policy{Fast: s.eng.Settings().Config.Bool("repl-fast-failover")}.YieldsAfter(reason)
	return yields && (s.cluster != nil || s.hasSentinels()) && !s.group.Status().FailoverReadiness.NoFailover
}

// answerInherited lets a demoted master answer the writes that its successor has.
func (w *diskWatch) answerInherited(ctx context.Context) {
	s, inherited := w.s, int64(0)
	ctx, cancel := context.WithTimeout(ctx, successorWait)
	defer cancel()
	if s.front.HoldsReplies() {
		inherited = s.repl.AwaitInherited(ctx, w.replID)
	}
	answered, dropped := s.front.SettleStall(inherited)
	if answered > 0 {
		s.log.Noticef("The new master has the writes of %d clients that were waiting for the disk. Sending their replies.", answered)
	}
	if dropped > 0 {
		s.log.Warningf("The new master has not confirmed the writes of %d clients that were waiting for the disk. Closing their connections.", dropped)
	}
}
