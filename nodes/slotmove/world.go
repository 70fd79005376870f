package slotmove

import (
	"context"
	"time"

	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// world is what the Core of a Mover acts on. Its methods are called with the mutex held.
type world struct{ *Mover }

// View implements driver.World.
func (w world) View() rules.ServerView {
	grouped, term, _ := w.Group.Term()
	return rules.ServerView{
		Grouped: grouped, Term: term, UnixMs: w.Clock.NowMs(), Flushes: w.Engine.KS.Flushes(), JobsMax: w.JobsMax(), TimeoutMs: w.TimeoutMs(),
		Ends: w.ended(), Frozen: w.cleaner.still.Load(), Stops: w.stops,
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
	case rules.CheckOwner:
		w.soon(0, func() { w.checkOwner(a) })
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

// checkOwner finds out who serves slots.
func (m *Mover) checkOwner(a rules.CheckOwner) {
	e := rules.OwnerChecked{Link: a.Link}
	m.Node.Read(func(c *cluster.Machine, now int64, _ cluster.ServerView) {
		self, target := c.Self(), c.Find(a.Target[:])
		e.Known = c.Knows(now)
		e.Owned, e.Epoch = !self.IsReplica() && self.Owned(a.Slots), self.ConfigEpoch
		e.Lost, e.TargetDown = !rules.Overlap(self.OwnSlots(), a.Slots), target == nil || target.IsDown()
	})
	if on, _, _ := m.Group.Term(); on && a.Name != (bus.ID{}) {
		m.ledger.reconciler.Outcome(&a, &e)
	}
	m.step(e)
}

// How long a target may take to accept a connection on which it is asked for the outcome of a move, and with min-sync-replicas to answer.
const (
	inquireWithin = time.Second
	answerWithin  = 3 * time.Second
)

// inquire asks a target for the outcome of a move. With min-sync-replicas the present master of its group knows the outcome.
func (m *Mover) inquire(a rules.Inquire) {
	e := rules.Inquired{Link: a.Link}
	if on, _, _ := m.Group.Term(); on {
		e.Text = m.askShard(m.shardOf(a.Target), a.Words)
	} else {
		e.Text = m.askOutcome(a.Target, a.Words, time.Duration(m.TimeoutMs())*time.Millisecond)
	}
	m.step(e)
}

// shardOf returns the shard of a node, zero if the node is not known.
func (m *Mover) shardOf(node bus.ID) (shard bus.ID) {
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) {
		if n := c.Find(node[:]); n != nil {
			shard = n.Shard
		}
	})
	return shard
}

// askOutcome asks a node for the outcome of a move. It returns "" if there is no answer in time.
func (m *Mover) askOutcome(node bus.ID, words []string, within time.Duration) (answer string) {
	ctx, cancel := context.WithTimeout(context.Background(), inquireWithin)
	defer cancel()
	if to, err := m.dial(ctx, node, nil); err == nil {
		to.client.SetTimeout(within)
		answer, _ = to.status(words...) // after an error there is no answer
		to.close()
	}
	return answer
}

// Write implements driver.World. Nobody calls it, because the machine has no state to be saved.
func (w world) Write() {}

// Sync implements driver.World. Nobody calls it either.
func (w world) Sync() {}

// Hasten implements driver.World: it sets the timer.
func (w world) Hasten() {
	if deadline := w.core.Deadline(); w.timer != nil && deadline != rules.Never {
		w.timer.Reset(time.Duration(max(deadline-w.nowMs(), 0)) * time.Millisecond)
	}
}
