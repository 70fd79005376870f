package slotmove

import (
	"time"

	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// world is what the Core of a Mover acts on. Its methods are called with the mutex held.
type world struct{ *Mover }

// Sight implements driver.World.
func (w world) Sight() rules.Sight {
	grouped, _, _ := w.Group.Term()
	return rules.Sight{
		Grouped: grouped, UnixMs: w.Clock.NowMs(), Flushes: w.Engine.KS.Flushes(), JobsMax: w.JobsMax(), TimeoutMs: w.TimeoutMs(), Ends: w.ended(), Frozen: w.cleaner.still.Load(), Stops: w.stops,
	}
}

// Do implements driver.World.
func (w world) Do(a rules.Action) {
	switch a := a.(type) {
	case rules.Notice:
		w.notices = append(w.notices, a)
	case rules.Clean:
		w.cleaner.kick()
		w.ledger.kick()
	case rules.HoldSlots:
		w.wanted = a.Slots
		w.soon(a.Link, w.useHolds)
	case rules.Look:
		w.soon(0, func() { w.look(a) })
	case rules.Inquire:
		w.soon(0, func() { w.inquire(a) })
	case rules.Reclaim:
		w.soon(0, func() {
			_ = w.Node.Change(func(c *cluster.Machine) error { c.Reclaim(); return nil }) // the function returns no error
			w.step(rules.Reclaimed(a))
		})
	case rules.Dial:
		w.dialTarget(a)
	default:
		link := rules.LinkOf(a)
		if x := w.outbound[link]; x != nil {
			x.carryOut(a)
		} else if in := w.inbound[link]; in != nil {
			in.carryOut(a)
		}
	}
}

// soon has a function called that may wait: after earlier ones for a connection, or at once if there is none.
func (w world) soon(link rules.LinkID, job func()) {
	if x := w.outbound[link]; x != nil {
		x.lane.add(w.Guard, job)
	} else if in := w.inbound[link]; in != nil {
		in.lane.add(w.Guard, job)
	} else {
		go w.Guard(job)
	}
}

// look finds out who serves slots.
func (m *Mover) look(a rules.Look) {
	e := rules.Looked{Link: a.Link}
	m.Node.Read(func(c *cluster.Machine, now int64, _ cluster.Sight) {
		self, target := c.Self(), c.Find(a.Target[:])
		e.Known = c.Knows(now)
		e.Owned, e.Epoch = !self.IsReplica() && self.Owned(a.Slots), self.ConfigEpoch
		e.Lost, e.TargetDown = !rules.Overlap(self.OwnSlots(), a.Slots), target == nil || target.IsDown()
	})
	if on, _, _ := m.Group.Term(); on && a.Name != (bus.ID{}) {
		m.ledger.outcome(a.Name, &e)
	}
	m.step(e)
}

// How long a target may take to accept a connection on which it is asked for the outcome of a move, and with min-sync-replicas to answer.
const (
	inquireWithin = time.Second
	answerWithin  = 3 * time.Second
)

// inquire asks a target for the outcome of a move. With min-sync-replicas the present master of its shard knows the outcome.
func (m *Mover) inquire(a rules.Inquire) {
	on, _, _ := m.Group.Term()
	m.step(rules.Inquired{Link: a.Link, Text: m.askOutcome(func(c *cluster.Machine) *cluster.Node {
		n := c.Find(a.Target[:])
		if n != nil && on {
			return c.ShardMaster(n.Shard)
		}
		return n
	}, a.Words)})
}

// Write implements driver.World. Nobody calls it, because the machine has no state to be saved.
func (w world) Write() {}

// Sync implements driver.World. Nobody calls it either.
func (w world) Sync() {}

// Hasten implements driver.World: it sets the timer.
func (w world) Hasten() {
	if due := w.core.Due(); w.timer != nil && due != rules.Never {
		w.timer.Reset(time.Duration(max(due-w.nowMs(), 0)) * time.Millisecond)
	}
}
