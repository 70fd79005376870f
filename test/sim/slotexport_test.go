package sim

import (
	"strings"

	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/slotmove"
)

// leaving is the connection of a move on the side of the source.
type leaving struct {
	v        *mover
	link     slotmove.LinkID
	wire     *moveLink
	to       *coming
	agreed   bool     // the target takes the slots
	followed slot.Set // slots whose changes are sent
	cursor   int64    // offset in the stream up to which the target has the changes
}

func (x *leaving) dial(target bus.ID, end func()) {
	x.v.connect(target, func(w *moveLink, c *coming) {
		defer end()
		if w == nil {
			x.v.step(slotmove.Broken{Link: x.link, Reason: "no connection"})
			return
		}
		x.wire, x.to = w, c
		w.replied = x.replied
		w.lost[0] = func() { x.v.step(slotmove.Broken{Link: x.link, Reason: slotmove.ReasonTargetLost}) }
		x.v.step(slotmove.LinkUp{Link: x.link})
	})
}

// replied handles a reply of the target.
func (x *leaving) replied(text string) {
	switch {
	case text[0] == '-':
		x.v.step(slotmove.Broken{Link: x.link, Reason: text, Refused: true})
	case !x.agreed:
		x.agreed = true
		x.v.step(slotmove.Established{Link: x.link})
	default:
		x.v.step(slotmove.Answered{Link: x.link, Text: text[1:]})
	}
}

// do carries out an action for this connection.
func (x *leaving) do(a slotmove.Action) {
	v := x.v
	if _, ends := a.(slotmove.HangUp); ends && x.wire != nil {
		x.wire.close(0)
	}
	v.add(x.link, func(end func()) {
		switch a := a.(type) {
		case slotmove.HangUp:
			if x.wire != nil {
				x.wire.close(0) // the connection was being made
			}
			v.step(slotmove.Closed{Link: x.link})
		case slotmove.Establish:
			x.send(func(c *coming) { c.asked(a.Words) })
		case slotmove.Ask:
			v.step(slotmove.Sent{Link: x.link})
			x.send(func(c *coming) { c.asked(a.Words) })
		case slotmove.Follow:
			x.follow()
			v.step(slotmove.Followed{Link: x.link, Stalled: a.WithinMs > 0 && v.n.r.rnd.Intn(20) == 0})
		case slotmove.Copy:
			x.copy(a, end)
			return
		case slotmove.Cede:
			x.cede(a)
		}
		end()
	})
}

// send has something done at the target.
func (x *leaving) send(run func(c *coming)) { x.wire.send(0, func() { run(x.to) }) }

// copy sends the keys of the next slots as they are now, and before them the changes of earlier ones.
func (x *leaving) copy(a slotmove.Copy, end func()) {
	v := x.v
	if len(x.followed.Ranges()) == 0 {
		x.cursor = v.n.data.end()
	}
	x.follow()
	values, next := map[int]int{}, a.Next
	for range 1 + v.n.r.rnd.Intn(3) {
		if s := a.Slots.Next(next); s < slot.Count {
			values[s], next = v.keys().counts[s], s+1
		}
	}
	v.later(int64(v.n.r.rnd.Intn(20)), func() {
		for s := range countedSlots {
			if value, has := values[s]; has {
				x.followed.Add(s)
				x.send(func(c *coming) { c.execute(command{'=', s, value}) })
			}
		}
		v.step(slotmove.Copied{Link: x.link, Next: next})
		end()
	})
}

// follow sends the changes so far.
func (x *leaving) follow() {
	data := x.v.n.data
	for x.cursor < data.end() {
		change, size := next(data.log[x.cursor-data.base:])
		x.cursor += int64(size)
		if strings.IndexByte("+-=", change.op) >= 0 && x.followed.Has(change.slot) {
			x.send(func(c *coming) { c.execute(change) })
		}
	}
}

// cede gives slots away.
func (x *leaving) cede(a slotmove.Cede) {
	var err error
	x.v.n.changeMachine(func() {
		if !a.Known {
			err = x.v.n.m.Cede(a.Slots, a.To[:], a.Epoch)
		}
	}, nil)
	x.v.n.rest()
	e := slotmove.Ceded{Link: a.Link}
	if err != nil {
		e.Reason = err.Error()
	} else {
		x.v.lose(a.Slots, true)
	}
	x.v.step(e)
}

// inquire asks the target of a move for the outcome on a connection of its own.
func (v *mover) inquire(a slotmove.Inquire) {
	v.connect(a.Target, func(w *moveLink, c *coming) {
		if w == nil {
			v.step(slotmove.Inquired{Link: a.Link})
			return
		}
		answered := false
		answer := func(text string) {
			if !answered {
				answered = true
				v.step(slotmove.Inquired{Link: a.Link, Text: text})
				w.close(0)
			}
		}
		w.replied = func(text string) { answer(text[1:]) }
		w.lost[0] = func() { answer("") }
		w.send(0, func() { c.asked(a.Words) })
		v.later(1000, func() { answer("") })
	})
}
