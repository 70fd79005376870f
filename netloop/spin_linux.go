//go:build !portable

package netloop

// A loop whose first poll has found nothing spins: it polls for up to pollForNs. That pays if the next request comes
// soon. If its clients are slower, the loop would spin in vain before each sleep.
//
// So the loop keeps a balance: a spin costs its time, and one that finds an event earns spinGain. When the balance is used up, the loop
// leaves out some spins, and then tries again.

const (
	spinGain      = 2 * pollForNs // about what a sleep costs the loop, and its wakeup the client, in nanoseconds
	spinCreditMax = 8 * pollForNs // so many nanoseconds may be lost after a time in which spinning has paid
	spinCreditNew = 3 * pollForNs // and so many in a new trial
	spinsSkipped  = 256           // spins that are left out before a new trial
)

// spinner decides whether a loop spins.
type spinner struct {
	creditNs int64
	skips    int // spins that are still to be left out
}

// tries reports whether the loop spins now.
func (s *spinner) tries() bool {
	if s.skips > 0 {
		s.skips--
		return false
	}
	return true
}

// ended notes how long the loop has spun, and whether an event has come.
func (s *spinner) ended(ns int64, found bool) {
	s.creditNs -= min(ns, pollForNs) // more is time in which the loop was preempted
	if found {
		s.creditNs = min(s.creditNs+spinGain, spinCreditMax)
	}
	if s.creditNs < 0 {
		s.creditNs, s.skips = spinCreditNew, spinsSkipped
	}
}

// spin polls until an event comes, for pollNs at most. It fills l.events and returns their number.
func (l *Loop) spin() (n int) {
	began := l.server.Mono()
	now := began
	for n == 0 && now-began < l.pollNs {
		n, now = epollPoll(l.epfd, l.events), l.server.Mono()
	}
	l.spinner.ended(now-began, n > 0)
	return n
}
