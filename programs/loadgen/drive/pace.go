package drive

import (
	"fmt"
	"time"
)

const (
	// drainLimit is how long a run with a fixed rate waits for its last replies.
	drainLimit = 20 * time.Second
	// paceStep is the longest wait, so that the end of the run is not missed.
	paceStep = 100 * time.Millisecond
	// lateMax is how long after the end of a run its last requests may still be sent, if the worker is late.
	lateMax = time.Second
)

// pace sends requests at the worker's share of the rate, whether replies arrive or not. Each request
// has a time at which it is due. All that are due go out together, spread over the connections.
func (w *worker) pace() error {
	threads := min(max(w.Threads, 1), w.Conns)
	gap := time.Duration(float64(time.Second) * float64(threads*w.Sequence) / w.Rate)
	if gap <= 0 {
		return fmt.Errorf("a rate of %.0f requests per second is too high", w.Rate)
	}
	nextAt, turn, waiting, over := gap*time.Duration(w.index)/time.Duration(threads), 0, 0, false
	ended := time.Duration(0)
	for !over || waiting > 0 {
		now := w.now()
		if !over && w.ended.Load() {
			over, ended = true, now
		}
		for first := turn; !over && nextAt <= now; {
			if over = w.take(1, max(nextAt, now-lateMax)) == 0; over {
				ended = now
				break
			}
			if err := w.issue(turn%len(w.conns), nextAt); err != nil {
				return err
			}
			nextAt += gap
			waiting += w.Sequence
			turn++
			if turn-first == len(w.conns)*8 {
				break // send these before the next ones are made
			}
		}
		if w.Beat == 0 { // otherwise issue has sent them
			if err := w.sendAll(); err != nil {
				return err
			}
		}
		if over && now > ended+drainLimit {
			return fmt.Errorf("%d replies are missing after %v", waiting, drainLimit)
		}
		limit := paceStep
		if !over {
			limit = max(w.Beat, min(limit, nextAt-w.now()))
		}
		err := w.poll.wait(limit, func(id int) error {
			c := w.conns[id]
			done, err := w.receive(c, id)
			now := w.now()
			for range done {
				w.record(now, now-c.scheduled.pop(), 1)
			}
			waiting -= done
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendAll writes what the connections have to send.
func (w *worker) sendAll() error {
	for id, c := range w.conns {
		if len(c.rest) == 0 {
			continue
		}
		if err := w.send(c, id); err != nil {
			return err
		}
	}
	return nil
}

// issue adds a request to what a connection has to send, and with a Beat writes it at once.
func (w *worker) issue(id int, scheduledAt time.Duration) error {
	c := w.conns[id]
	if len(c.rest) == 0 {
		c.rest = c.batch.buf[:0]
	}
	c.rest = w.append(c.rest, c)
	if cap(c.rest) > cap(c.batch.buf) {
		c.batch.buf = c.rest
	}
	if w.Beat > 0 {
		scheduledAt = w.now()
	}
	for range w.Sequence {
		c.scheduled.push(scheduledAt)
	}
	if w.Beat == 0 {
		return nil
	}
	return w.send(c, id)
}
