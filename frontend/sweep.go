package frontend

import (
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/command"
)

// The sweep maintains the clients of a loop: it closes idle ones, checks limits that depend on
// time, and records the sizes of buffers. Each step takes a tenth of the clients, or more if the loop
// has slept for long, so that every client is visited about once a second.
const (
	sweepEveryNs = 100_000_000
	sweepRounds  = 10 // steps per second
	sweepMin     = 5  // clients that a step visits at least

	bufferIdleMs = 2000 // after this time an idle client loses its free space for input
)

// roster is the list of the clients of a loop, in an order that lets the sweep continue where it
// stopped.
type roster struct {
	list   []*Client
	next   int   // index in list of the client to maintain next
	nextAt int64 // netloop.Server.Mono at which the next step begins
	last   int64 // Unix ms of the last step
	calm   int   // clients visited since the last one with output that its socket had not taken
}

func (r *roster) add(cl *Client) {
	cl.rosterIndex = int32(len(r.list))
	r.list = append(r.list, cl)
}

// untilSweep returns the time until the next step is needed, at most wait. If time alone may take a client over a limit,
// timeout or the soft limit of its output, this happens when the next second begins, as these limits count whole seconds.
func (state *loopState) untilSweep(nowMono int64, wait time.Duration) time.Duration {
	r, f := &state.roster, state.f
	if wait <= sweepEveryNs || r.calm >= len(r.list) && (len(r.list) == 0 || f.idleSec.Load() == 0) {
		return wait
	}
	second := (r.last/clock.MsPerSec+1)*clock.MsPerSec - f.Clock.NowMs()
	return min(wait, time.Duration(max(second*clock.NsPerMs, r.nextAt-nowMono)))
}

func (r *roster) remove(cl *Client) {
	last := len(r.list) - 1
	moved := r.list[last]
	r.list[cl.rosterIndex], moved.rosterIndex = moved, cl.rosterIndex
	r.list[last] = nil
	r.list = r.list[:last]
}

// sweep maintains the next tenth of the clients. On the loop, every sweepEveryNs.
func (state *loopState) sweep(nowMono int64) {
	f := state.f
	r := &state.roster
	steps := int(min((nowMono-r.nextAt)/sweepEveryNs+1, sweepRounds))
	r.nextAt = nowMono + sweepEveryNs
	now := f.Clock.NowMs()
	r.last = now
	f.recent.advance(now / clock.MsPerSec)
	for n := min(max(len(r.list)*steps/sweepRounds, sweepMin), len(r.list)); n > 0; n-- {
		if r.next >= len(r.list) {
			r.next = 0
		}
		r.calm++
		if r.list[r.next].Conn.PendingOut() > 0 {
			r.calm = 0
		}
		r.list[r.next].maintain(now)
		r.next++
	}
	if limit := f.Memory.ceiling(); limit != 0 && f.Memory.charged() > limit {
		f.Memory.evictSoon()
	}
}

// maintain closes an idle client or one over its output limit, and fits its buffers to their use.
// now is Unix ms. On its loop, between callbacks.
func (cl *Client) maintain(now int64) {
	f := cl.state.f
	if cl.Conn.Closing() {
		return
	}
	in, out := cl.Conn.InputBuffered(), cl.Conn.PendingOut()
	if uint32(in) != cl.seenIn || uint32(out) != cl.seenOut || cl.local != nil && cl.local.Busy() {
		// Part of a request has arrived, part of a reply was sent, or a node is to answer. No command
		// has ended, but the client is not idle.
		cl.seenIn, cl.seenOut = uint32(in), uint32(out)
		cl.LastSeen = max(cl.LastSeen, now)
	}
	if idle := f.idleSec.Load(); idle > 0 && now/clock.MsPerSec-cl.LastSeen/clock.MsPerSec > idle &&
		!cl.awaitsTask() && !cl.subscribed() && cl.Flags&(command.Monitor|command.Postponed|command.Blocked|command.Replica) == 0 {
		f.Log.Verbosef("Closing idle client")
		cl.End()
		return
	}
	f.recent.note(now/clock.MsPerSec, in, out)
	if !f.sizesFixed.Load() {
		cl.Conn.TrimInput(now-cl.LastSeen > bufferIdleMs)
		f.replyCapacities.fit(cl, now)
	}
	cl.state.noteMemory(cl, cl.footprint())
	if cl.OverLimit(out) {
		line := cl.Describe()
		cl.closeSlow()
		f.Log.Warningf("Client %s closed for overcoming of output buffer limits.", line)
	}
}

// KeepBuffers(true) fixes the sizes of clients' buffers and reply capacities; KeepBuffers(false) lets
// them change again. Any goroutine.
func (f *Frontend) KeepBuffers(on bool) { f.sizesFixed.Store(on) }

// recentSec is for how many seconds the largest buffers of clients are remembered.
const recentSec = 8

// recent remembers, for each of the last seconds, the largest buffers that clients had. Any
// goroutine may use it. If two of them begin the same second at once, one of their values may be
// lost.
type recent struct {
	sec     atomic.Int64
	in, out [recentSec]atomic.Int64
}

// advance begins the second sec and forgets values that are older than recentSec seconds.
func (r *recent) advance(sec int64) {
	last := r.sec.Swap(sec)
	for n := min(sec-last, recentSec); n > 0; n-- {
		i := (sec + 1 - n) % recentSec
		r.in[i].Store(0)
		r.out[i].Store(0)
	}
}

func (r *recent) note(sec int64, in, out int) {
	raise(&r.in[sec%recentSec], int64(in))
	raise(&r.out[sec%recentSec], int64(out))
}

// raise makes v at least n.
func raise(v *atomic.Int64, n int64) {
	for have := v.Load(); n > have && !v.CompareAndSwap(have, n); {
		have = v.Load()
	}
}

// max returns the largest buffers that were seen.
func (r *recent) max() (in, out int64) {
	for i := range recentSec {
		in, out = max(in, r.in[i].Load()), max(out, r.out[i].Load())
	}
	return in, out
}
