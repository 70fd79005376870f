package drive

import "time"

// catchUp is how far the turns may lag behind the clock. Workers that wake up late make up for that much, and no more: the
// end of a stall brings no burst.
const catchUp = 20 * time.Millisecond

// held is a connection that may send its next batch at a time since the beginning of the run.
type held struct {
	id   int
	turn time.Duration
}

// throttle sends batches as a run without a limit does, each after the replies to the one before, but only in the turns
// that all workers share.
func (w *worker) throttle() error {
	for id := range w.conns {
		w.hold(id, 0)
	}
	for {
		now := w.now()
		if w.over(now) || w.left.Load() <= 0 {
			w.held = nil
		}
		for len(w.held) > 0 && w.held[0].turn <= now {
			id := w.held[0].id
			w.held = w.held[1:]
			more, err := w.next(w.conns[id], id, now)
			if err != nil {
				return err
			}
			if more {
				w.active++
			}
		}
		if w.active == 0 && len(w.held) == 0 {
			return nil
		}
		limit := paceStep
		if len(w.held) > 0 {
			limit = max(0, min(limit, w.held[0].turn-w.now()))
		}
		if err := w.poll.wait(limit, w.handle); err != nil {
			return err
		}
	}
}

// hold gives a connection the next turn.
func (w *worker) hold(id int, now time.Duration) {
	gap := time.Duration(float64(time.Second) * float64(w.Depth*w.Sequence) / w.Limit)
	for {
		newest := w.turn.Load()
		turn := max(time.Duration(newest), now-catchUp) + gap
		if w.turn.CompareAndSwap(newest, int64(turn)) {
			w.held = append(w.held, held{id, turn})
			return
		}
	}
}
