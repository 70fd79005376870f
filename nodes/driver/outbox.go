package driver

import (
	"slices"

	"kvorum/rules/machine"
)

// The outbox holds outputs back until the machine's state is as safe as they need it. A vote, for instance, must be on
// disk before anybody sees it.
//
// Every state that must be saved has a number:
//
//	saved <= syncing <= written <= writing <= newest
//
// A written state survives the end of the process, a saved one also that of the host. Waiting for the disk takes long:
// unless somebody needs a state there, this is done only once a second, and newer states are written meanwhile.
// An output that needs state n on disk waits until saved >= n. Later outputs for the same link wait behind it.
// Everything else goes on meanwhile.

// retryMs is the time after which a state that could not be saved is tried again, unless the state changes earlier.
const retryMs = 1000

// syncMs is for how long a state may be written and not be on disk.
const syncMs = 1000

// outbox keeps outputs that wait.
type outbox[A any] struct {
	do         func(a A)
	writesSync bool // a state is on disk as soon as it is written

	newest  uint64 // number of the present state
	writing uint64 // number of the state that is being written, or was written last
	written uint64 // number of the newest state that the system has
	syncing uint64 // number of the state that is being synced, or was synced last
	saved   uint64 // number of the newest state on disk
	sealed  uint64 // number of a state that must be on disk before any output for a link is begun
	writes  bool   // a state is being written
	syncs   bool   // a state is being synced
	writeAt int64  // time before which a state is written only if somebody waits
	syncAt  int64  // time at which a written state must go to the disk; 0: there is none
	retryAt int64  // time at which a failed write or sync is tried again; 0 if the last one succeeded

	held   []waiting[A]           // outputs that wait, oldest first
	heldOn map[machine.LinkID]int // outputs in held by link
	waits  []wait                 // callers of await, oldest first
}

// waiting is an output that waits for its state, or behind one that does.
type waiting[A any] struct {
	do    A
	link  machine.LinkID
	after machine.Level
	state uint64 // number of the state that must reach this level first
}

// wait is a caller that wants to know when a state is safe.
type wait struct {
	state uint64
	sync  bool // the state must be on disk, and not just written
	done  func(err error)
}

// newOutbox returns an empty outbox. do begins an output that waits for nothing.
func newOutbox[A any](do func(a A), writesSync bool) *outbox[A] {
	return &outbox[A]{do: do, writesSync: writesSync, heldOn: make(map[machine.LinkID]int)}
}

// changed says that there is a new state, which must be saved.
func (o *outbox[A]) changed() { o.newest++ }

// isWritten reports whether the present state is written.
func (o *outbox[A]) isWritten() bool { return o.written == o.newest }

// beginWrite reports whether the caller is to write the present state now, and to call endWrite afterwards. It is
// to be called after all calls of other methods, and from time to time.
func (o *outbox[A]) beginWrite(nowMs int64) bool {
	if o.writes || o.written == o.newest || o.writing == o.newest && o.rests(nowMs) {
		return false
	}
	if nowMs < o.writeAt && len(o.held) == 0 && len(o.waits) == 0 {
		return false
	}
	o.writing, o.writes = o.newest, true
	return true
}

// takeNewest says that the write that beginWrite has begun takes the present state, which may have changed since then.
func (o *outbox[A]) takeNewest() { o.writing = o.newest }

// beginSync reports whether the caller is to bring to the disk now what has been written, and to call endSync
// afterwards. It is to be called after beginWrite.
func (o *outbox[A]) beginSync(nowMs int64) bool {
	needed := o.syncAt != 0 && nowMs >= o.syncAt || slices.ContainsFunc(o.waits, func(w wait) bool { return w.sync }) ||
		slices.ContainsFunc(o.held, func(w waiting[A]) bool { return w.after == machine.Synced })
	if !needed || o.writes || o.syncs || o.saved == o.written || o.syncing == o.written && o.rests(nowMs) {
		return false
	}
	o.syncing, o.syncs = o.written, true
	return true
}

// rests reports whether what has failed is to be tried later, and not now.
func (o *outbox[A]) rests(nowMs int64) bool { return nowMs < o.retryAt && len(o.waits) == 0 }

// endWrite tells the result of the write that beginWrite has begun.
func (o *outbox[A]) endWrite(nowMs int64, err error) {
	o.writes = false
	switch {
	case err != nil:
		o.retryAt = nowMs + retryMs
	case o.writesSync:
		o.written, o.retryAt = o.writing, 0
		o.reached(o.written)
	default:
		o.written, o.retryAt = o.writing, 0
		if o.syncAt == 0 {
			o.syncAt = nowMs + syncMs
		}
		o.release()
	}
	o.answer(err, func(w wait) bool { return w.state <= o.writing && (err != nil || !w.sync || w.state <= o.saved) })
}

// endSync tells the result of the sync that beginSync has begun, and sends what waited for it.
func (o *outbox[A]) endSync(nowMs int64, err error) {
	o.syncs = false
	if err != nil {
		o.retryAt = nowMs + retryMs
	} else {
		o.retryAt, o.syncAt = 0, 0
		if o.syncing < o.written {
			o.syncAt = nowMs + syncMs
		}
		o.reached(o.syncing)
	}
	o.answer(err, func(w wait) bool { return w.sync && w.state <= o.syncing })
}

// reached notes that a state is on disk, and sends what waited for it.
func (o *outbox[A]) reached(state uint64) {
	o.saved = state
	o.release()
}

// answer calls those who wait for a state and whose wait is over.
func (o *outbox[A]) answer(err error, over func(w wait) bool) {
	var answered, rest []wait
	for _, w := range o.waits {
		if over(w) {
			answered = append(answered, w)
		} else {
			rest = append(rest, w)
		}
	}
	o.waits = rest
	for _, w := range answered {
		w.done(err)
	}
}

// await calls done when the present state is at a level, which may be at once, or when it could not be saved.
func (o *outbox[A]) await(level machine.Level, done func(err error)) {
	if level == machine.Unsaved || o.reaches(level, o.newest) {
		done(nil)
		return
	}
	o.waits = append(o.waits, wait{o.newest, level == machine.Synced, done})
}

// reaches reports whether a state is at a level.
func (o *outbox[A]) reaches(level machine.Level, state uint64) bool {
	if level == machine.Synced {
		return o.saved >= state
	}
	return o.written >= state
}

// put begins an output, or holds it back.
func (o *outbox[A]) put(out *machine.Output[A]) {
	if out.Ends {
		o.drop(out.Link)
	}
	if out.Seals {
		o.sealed = o.newest
	}
	w := waiting[A]{do: out.Do, link: out.Link, after: out.After}
	if w.after != machine.Unsaved {
		w.state = o.newest
	}
	if w.link != 0 && !out.Ends && o.sealed > o.saved {
		w.after, w.state = machine.Synced, max(w.state, o.sealed)
	}
	if o.mustWait(&w) {
		o.held = append(o.held, w)
		o.heldOn[w.link]++
		return
	}
	o.do(w.do)
}

// mustWait reports whether an output waits for its state, or behind another output for its link.
func (o *outbox[A]) mustWait(w *waiting[A]) bool {
	return w.after != machine.Unsaved && !o.reaches(w.after, w.state) || w.link != 0 && len(o.held) > 0 && o.heldOn[w.link] > 0
}

// release begins the outputs that have waited for long enough, and those behind them.
func (o *outbox[A]) release() {
	rest := o.held[:0]
	clear(o.heldOn)
	for _, w := range o.held {
		if o.mustWait(&w) {
			rest = append(rest, w)
			o.heldOn[w.link]++
			continue
		}
		o.do(w.do)
	}
	clear(o.held[len(rest):])
	o.held = rest
}

// drop forgets the outputs for a link that has ended.
func (o *outbox[A]) drop(link machine.LinkID) {
	if link == 0 || o.heldOn[link] == 0 {
		return
	}
	delete(o.heldOn, link)
	rest := o.held[:0]
	for _, w := range o.held {
		if w.link != link {
			rest = append(rest, w)
		}
	}
	clear(o.held[len(rest):])
	o.held = rest
}
