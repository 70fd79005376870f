package engine

import (
	"kvorum/command"
	"kvorum/engine/upkeep"
)

// ticker says when a worker does background work, in slices between its batches.
type ticker struct {
	e     *Engine
	calls *serveCalls

	spentTicks uint64 // clock ticks spent in slices
	nextNs     int64  // when the next slice may begin
	seen       uint64 // requests at the last slice
	activeNs   int64  // when the last slice began that followed requests
	quiet      bool   // slices are rare, until the next requests
	noted      uint64 // requests at the last call of noteRequests

	walks    bool   // a snapshot was under way at the last check
	walkedNs int64  // when the last slice of a walk began; 0 between walks
	served   uint64 // calls of Serve at the last walk
	servedNs int64  // when served was seen to change
}

// quietAfterNs is for how long a worker must have served nobody before its slices become rare.
const quietAfterNs = 2_000_000_000

// requests returns a number that changes with the requests of clients and with those of a master, except for heartbeats.
func (tk *ticker) requests() uint64 { return tk.calls.works + tk.e.Streamed() }

// PauseBackground stops all background work, or lets it go on, as DEBUG PAUSE-CRON
// does.
func (e *Engine) PauseBackground(on bool) { e.noUpkeep.Store(on) }

// Hasten has the next Tick do its work, whenever it was due.
func (w *Worker) Hasten() { w.ticker.nextNs = 0 }

// untilNextSlice returns how long until the next slice may begin at nowNs, 0 if it may begin now.
func (tk *ticker) untilNextSlice(nowNs int64) (waitNs int64) {
	if tk.quiet && tk.requests() != tk.seen {
		tk.nextNs = 0 // what clients begin, such as keys that expire soon, does not wait for the long pause
	}
	walks := tk.e.snapshots.Load() != nil
	if nowNs < tk.nextNs && (tk.walks || !walks) {
		return tk.nextNs - nowNs
	}
	tk.walks = walks // a walk that has just begun does not wait for the next slice
	return 0
}

// noteRequests keeps all loops from freeing without pauses while this one has requests.
func (tk *ticker) noteRequests(nowNs int64) {
	if have := tk.requests(); have != tk.noted {
		tk.noted = have
		tk.e.NoteRequests(nowNs)
	}
}

// restFor has the next slice begin ns nanoseconds after nowNs, and returns ns.
func (tk *ticker) restFor(nowNs, ns int64) int64 {
	tk.nextNs = nowNs + ns
	return ns
}

// updateQuiet decides whether slices become rare, because nobody has sent requests for a while. mayRest is false if something
// else needs frequent slices.
func (tk *ticker) updateQuiet(nowNs int64, mayRest bool) bool {
	if have := tk.requests(); have != tk.seen {
		tk.seen, tk.activeNs = have, nowNs
	}
	tk.quiet = nowNs-tk.activeNs > quietAfterNs && mayRest
	if tk.quiet {
		tk.e.streamed.quiet.Store(true)
		tk.quiet = tk.requests() == tk.seen // from now on the master's stream wakes the loop
	}
	return tk.quiet
}

// Tick does one slice of background work if one is due at nowNs, a monotonic
// time, and returns how long until the next may be. Called by the worker's
// goroutine between batches.
func (w *Worker) Tick(nowNs int64) (waitNs int64) {
	tk := &w.ticker
	if w.e.KS.Freeing() {
		tk.noteRequests(nowNs)
	}
	if wait := tk.untilNextSlice(nowNs); wait > 0 {
		return wait
	}
	if w.e.noUpkeep.Load() {
		return tk.restFor(nowNs, upkeep.QuietNs)
	}
	w.time.readSoon()
	w.begin()
	if w.unusual&slowScript != 0 {
		w.end()
		return tk.restFor(nowNs, upkeep.ExpireNs)
	}
	w.e.KS.AdvanceClock(w.ctx.Now)
	if w.unusual&tracked != 0 {
		w.tracker.trim()
	}
	quiet := tk.updateQuiet(nowNs, w.unusual&^roles == 0)
	rest := w.maintainer.Slice(nowNs, w.time.in(upkeep.SliceNs), w.unusual&ownWrites != 0, quiet)
	if walk := tk.walk(nowNs); walk >= 0 {
		rest = min(rest, walk)
	}
	tk.spentTicks += uint64(max(w.e.clock.Ticks()-w.time.last, 0))
	w.waiters.late = append(w.waiters.late, w.e.long.takeLate()...)
	w.end()
	return tk.restFor(nowNs, rest)
}

// BackgroundNs returns the time that the worker has spent in slices of background
// work. Called by its goroutine.
func (w *Worker) BackgroundNs() int64 { return w.e.clock.TicksToNs(int64(w.ticker.spentTicks)) }

// maintainerHost is a worker as its maintainer sees it: upkeep.Host.
type maintainerHost struct {
	w    *Worker
	sess command.Session // session of work that no client asked for
}

// BeginInternal implements upkeep.Host.
func (h *maintainerHost) BeginInternal() {
	h.w.ctx.Sess = &h.sess
	h.sess.Flags = command.Internal | command.NoTouch | command.Authenticated
}

// LimitChanged implements upkeep.Host.
func (h *maintainerHost) LimitChanged() bool {
	latest := h.w.e.Settings()
	return latest != h.w.settings && latest.Memory != h.w.settings.Memory
}

// Sample implements upkeep.Host.
func (h *maintainerHost) Sample(event string, ticks int64) { h.w.Sample(event, ticks) }

// LockShard implements upkeep.Host.
func (h *maintainerHost) LockShard(shard int) {
	h.w.e.KS.Lock(shard)
	if h.w.unusual&tracked != 0 {
		h.w.tracker.observeShard(shard)
	}
}

// UnlockShard implements upkeep.Host.
func (h *maintainerHost) UnlockShard(shard int) {
	if h.w.unusual&tracked != 0 {
		h.w.e.KS.ReturnObserver(shard)
	}
	h.w.e.KS.Unlock(shard)
}

// CommandBegins implements upkeep.Host.
func (h *maintainerHost) CommandBegins(ticks int64) { h.w.time.begin(ticks) }
