package server

import (
	"fmt"
	"time"

	"kvorum/config"
	"kvorum/rules/repl"
)

// With repl-lag-target, shutdown-timeout begins anew whenever the best promotable replica has come closer to the end of the stream.
//
// Most of the lag is worked off first, while writers are only slowed down. Pausing them for that long would also hold up the Sentinels'
// messages, and the Sentinels would promote the replica as it is. And a manual failover in a cluster gives up after five seconds.

const (
	// catchUpMax is how long a shutdown is extended at most.
	catchUpMax = 5 * time.Minute
	// drainGrace is the least time that a replica gets to show progress once the writers are paused.
	drainGrace = 3 * time.Second
)

// shutdownTimer has the deadline of all waits of a shutdown together.
type shutdownTimer struct {
	timeout   time.Duration // shutdown-timeout
	began     time.Time
	restarted time.Time
	least     int64 // fewest bytes that the replica has lacked during the present wait; 0 before the first poll
}

func newShutdownTimer(now time.Time, timeout time.Duration) *shutdownTimer {
	return &shutdownTimer{timeout: timeout, began: now, restarted: now}
}

func (t *shutdownTimer) deadline() time.Time { return t.restarted.Add(t.timeout) }

// note tells the timer how many bytes the replica lacks.
func (t *shutdownTimer) note(now time.Time, lacks int64) {
	switch {
	case t.least == 0:
		t.least = lacks
	case lacks > 0 && lacks < t.least && now.Sub(t.began) <= catchUpMax:
		t.least, t.restarted = lacks, now
	}
}

// leave moves the deadline so that some time is left, at most the whole timeout, unless catchUpMax is used up.
func (t *shutdownTimer) leave(now time.Time, left time.Duration) {
	restart := now.Add(min(left-t.timeout, 0))
	if restart.After(t.restarted) && restart.Sub(t.began) <= catchUpMax {
		t.restarted = restart
	}
}

// awaitCatchUp slows writers down while a lagging replica catches up. It returns false if the shutdown was aborted meanwhile.
func (sh *shutdown) awaitCatchUp(flags int64, timer *shutdownTimer) bool {
	risk := sh.s.repl.AtRisk()
	if flags&config.ShutdownNow != 0 || timer.timeout == 0 || risk.LagMs <= repl.PaceFromMs {
		return true
	}
	notice := fmt.Sprintf("The best replica lags by %d ms. Waiting while it catches up, for at most %.0f seconds.", risk.LagMs, catchUpMax.Seconds())
	sh.s.repl.Drain(true) // until the server exits, or callOff
	catchUp := repl.NewCatchUp(sh.s.repl.NowMs(), timer.timeout.Milliseconds(), risk)
	return sh.await(timer, notice, func() bool {
		timer.leave(time.Now(), timer.timeout) // the steps after this one get all of it
		return catchUp.Over(sh.s.repl.NowMs(), sh.s.repl.AtRisk()) || time.Since(timer.began) > catchUpMax
	})
}

// await logs a notice, and waits until done reports true, or the timer expires. It returns false if the shutdown was aborted meanwhile.
func (sh *shutdown) await(timer *shutdownTimer, notice string, done func() bool) bool {
	sh.showDeadline(timer)
	defer sh.deadlineMs.Store(0)
	timer.least = 0
	return !sh.abortable(func(cancel <-chan struct{}) {
		sh.s.log.Noticef("%s", notice)
		poll := time.NewTicker(shutdownPollInterval)
		defer poll.Stop()
		for {
			timer.note(time.Now(), sh.s.repl.AtRisk().Bytes)
			if time.Now().After(timer.deadline()) || done() {
				return
			}
			sh.showDeadline(timer)
			select {
			case <-cancel:
				return
			case <-sh.s.stop:
				return
			case <-poll.C:
			}
		}
	})
}

// showDeadline publishes the deadline for INFO.
func (sh *shutdown) showDeadline(timer *shutdownTimer) {
	sh.deadlineMs.Store(sh.s.clock.NowMs() + time.Until(timer.deadline()).Milliseconds())
}
