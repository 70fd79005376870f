//go:build !portable

package netloop

import (
	"math"
	"math/bits"
	"syscall"
	"unsafe"
)

// A loop that has nothing to do may pause before it sleeps. No request ends a pause: requests
// collect until it is over, and are served in one round. So clients on the same machine need not
// wake the loop, which costs them more than sending the request, and the loop polls and sleeps
// less often. With 50 clients that wait for each reply the server needs less processor time, and
// the clients get more replies (docs/design/event-loop.md).
//
// Other clients would only see a longer latency. So the loop tries out which clients it has: for
// some slices of time it pauses in every second one. It goes on with pauses only if the clients
// sent clearly more requests in these slices.

const (
	// pauseNs is the length of a pause that the loop asks for. The kernel adds its timer slack, 50 us.
	pauseNs = 50_000

	pauseClients  = 16            // fewest clients within a slice for which the loop pauses: a few clients would wait for the loop
	pausePairs    = 8             // fewest pairs of slices in a trial
	pausePairsMax = 32            // pairs of slices after which a trial without a clear result ends
	pauseGain     = 0.03          // smallest gain in requests that counts
	pauseDoubt    = 3             // standard errors by which the gain must exceed zero
	pauseKeepNs   = 1_000_000_000 // time between two trials while the loop pauses
	pauseRetryNs  = 4_000_000_000 // time between two trials while the loop does not pause
)

// pauser decides whether a loop pauses before it sleeps.
type pauser struct {
	on      bool    // the loop pauses in this slice
	weak    bool    // the slice before had too few clients, or less than one request per pauseNs
	clients uint64  // clients with requests in this slice: bit slot%64 of each
	began   int64   // Mono at the begin of the slice
	reads   uint64  // Loop.Reads at the begin of the slice
	restsTo int64   // Mono at which the next trial begins
	before  float64 // requests per nanosecond in the first slice of a pair, while the second one runs; else 0
	trial   pauseTrial
}

// pauseTrial sums up pairs of slices, one without pauses and one with them. The gain of a pair is
// how many more requests per nanosecond the clients sent during the slice with pauses.
type pauseTrial struct {
	pairs          float64
	rate           float64 // sum of the rates without pauses
	gain, gainSqrd float64 // sums of the gains and of their squares
}

// endSlice ends a slice and decides whether the loop pauses in the next one. reads is Loop.Reads
// with the requests that are about to be read.
func (p *pauser) endSlice(now int64, reads uint64) {
	ns, requests, clients := float64(now-p.began), float64(reads-p.reads), bits.OnesCount64(p.clients)
	p.began, p.reads, p.clients = now, reads, 0
	weak := clients < pauseClients || requests*pauseNs < ns
	if p.on && p.before != 0 {
		weak = false // the pauses of the trial may be why there were few requests
	}
	if weak && p.weak {
		if p.on && now < p.restsTo {
			p.restsTo = 0 // the clients that gained by pauses are gone: the next ones get a trial at once
		}
		p.on, p.before = false, 0
		return
	}
	p.weak = weak
	if weak || now < p.restsTo {
		return
	}
	rate := requests / ns
	p.on = !p.on
	if p.before == 0 {
		p.before = rate
		return
	}
	with, without := rate, p.before
	if p.on { // the slice that ended had no pauses
		with, without = without, with
	}
	p.before = 0
	t := &p.trial
	t.add(with, without)
	if t.pairs < pausePairs {
		return
	}
	// A trial without a gain so far ends early: clients that send at a fixed rate wait longer
	// while it runs.
	if gained := t.gained(); gained || !t.gaining() || t.pairs >= pausePairsMax {
		p.rest(gained, now)
	}
}

// rest ends a trial: until the next one the loop pauses, or does not.
func (p *pauser) rest(on bool, now int64) {
	p.on, p.trial, p.restsTo = on, pauseTrial{}, now+pauseRetryNs
	if on {
		p.restsTo = now + pauseKeepNs
	}
}

func (t *pauseTrial) add(with, without float64) {
	gain := with - without
	t.pairs++
	t.rate += without
	t.gain += gain
	t.gainSqrd += gain * gain
}

// gaining reports whether the clients sent more requests in slices with pauses.
func (t *pauseTrial) gaining() bool { return t.gain >= pauseGain*t.rate }

// gained reports whether the clients sent so many more that it is no accident.
func (t *pauseTrial) gained() bool {
	if !t.gaining() {
		return false
	}
	variance := (t.gainSqrd - t.gain*t.gain/t.pairs) / (t.pairs - 1)
	return t.gain > pauseDoubt*math.Sqrt(variance*t.pairs)
}

// pause sleeps for pauseNs. The call is raw: the goroutine keeps its processor, as other
// goroutines have another one (Server.spareCPU).
func pause() {
	length := syscall.Timespec{Nsec: pauseNs}
	syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&length)), 0, 0)
}
