//go:build !portable

package netloop

import "syscall"

// A server on the same machine answers a short request in less time than a loop needs to fall asleep and wake up. So a loop that awaits
// an answer lingers: it polls for a moment, and between two polls it offers its processor, which the server may be waiting for.
//
// Lingering stops for a while where it does harm: if answers take longer, as those from other machines do; and if another program keeps
// the processor for its whole time slice, since the kernel would have preferred a loop that wakes up from a sleep.

const (
	lingerNs = 30_000 // how long a loop lingers

	lingerMissesMax = 8          // times in a row that nothing comes, after which the loop does not linger for lingerMissNs
	lingerMissNs    = 10_000_000 // time without lingering after such misses

	// A loop that was without its processor for lingerLostNs does not linger for lingerBusyNs. If the next such loss follows within
	// lingerBusyNs, the rest is twice as long as the one before, up to lingerBusyNsMax.
	lingerLostNs    = 1_000_000
	lingerBusyNs    = 100_000_000
	lingerBusyNsMax = 128 * lingerBusyNs
)

// lingerer decides whether a loop lingers.
type lingerer struct {
	misses  int   // times in a row that nothing has come
	restsTo int64 // Mono before which the loop does not linger
	busyNs  int64 // length of the newest rest after a loss of the processor
	busyTo  int64 // Mono at the end of that rest
}

// tries reports whether the loop lingers now.
func (g *lingerer) tries(now int64) bool { return now >= g.restsTo }

// ended notes that the loop has lingered from began to now, and whether an event has come.
func (g *lingerer) ended(began, now int64, found bool) {
	g.misses++
	switch {
	case now-began >= lingerLostNs:
		if began-g.busyTo > lingerBusyNs {
			g.busyNs = 0
		}
		g.busyNs = min(max(2*g.busyNs, lingerBusyNs), lingerBusyNsMax)
		g.misses, g.restsTo, g.busyTo = 0, now+g.busyNs, now+g.busyNs
	case found:
		g.misses = 0
	case g.misses == lingerMissesMax:
		g.misses, g.restsTo = 0, now+lingerMissNs
	}
}

// pollForAnswer lingers. It fills l.events and returns their number.
func (l *Loop) pollForAnswer() (n int) {
	began := l.server.Mono()
	now := began
	for n == 0 && now-began < lingerNs && !l.box.nonEmpty.Load() {
		syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0)
		n, now = epollPoll(l.epfd, l.events), l.server.Mono()
	}
	l.linger.ended(began, now, n > 0)
	return n
}
