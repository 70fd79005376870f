package slotmove

import (
	"errors"
	"sync/atomic"
	"time"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/cluster"
	rules "kvorum/rules/slotmove"
)

// inbound is a connection that another node has made because of a move. It brings keys of slots, or asks once for the
// outcome of a move. The machine decides about everything else.
type inbound struct {
	m       *Mover
	id      rules.LinkID
	slots   *slot.Set   // slots whose keys come; nil: none
	answers chan string // answer to the request that is being served
	lane    lane

	why atomic.Pointer[string] // why the other node may not change anything any more; nil: it may
}

// Has implements command.Import.
func (in *inbound) Has(s int) bool { return in.slots.Has(s) }

// Over implements command.Import.
func (in *inbound) Over() string {
	if why := in.why.Load(); why != nil {
		return *why
	}
	return ""
}

// Ended implements command.Import.
func (in *inbound) Ended() { go in.m.Guard(func() { in.m.step(rules.LinkDown{Link: in.id}) }) }

// accept gives a connection a number. The mutex is held.
func (m *Mover) accept(slots *slot.Set) *inbound {
	m.accepted++
	in := &inbound{m: m, id: m.accepted | rules.Inbound, slots: slots, answers: make(chan string, 1)}
	m.inbound[in.id] = in
	return in
}

// Offer implements command.MoveHost.
func (m *Mover) Offer(s *command.Session, o rules.Offer) (task command.Task, err error) {
	self := m.self()
	m.change(func(r *rules.Machine) {
		in := m.accept(rules.Set(o.Slots))
		if err = r.Offer(in.id, self, o); err != nil {
			delete(m.inbound, in.id)
			return
		}
		s.Import, task = in, in.reply
	})
	if err == nil {
		s.Flags |= command.Internal | command.MasterLink | command.NoTouch
		m.Migrating()
	}
	return task, err
}

// Message implements command.MoveHost.
func (m *Mover) Message(s *command.Session, msg rules.Message) command.Task {
	if in, ok := s.Import.(*inbound); ok && msg.Kind != rules.Outcome {
		return func(w *resp.Writer) {
			m.step(rules.Asked{Link: in.id, Message: msg})
			in.reply(w)
		}
	}
	return func(w *resp.Writer) {
		m.mu.Lock()
		in := m.accept(nil)
		m.mu.Unlock()
		m.step(rules.Asked{Link: in.id, Message: msg})
		in.reply(w)
		m.mu.Lock()
		delete(m.inbound, in.id)
		m.mu.Unlock()
	}
}

// reply waits for the answer of the machine, and replies it.
func (in *inbound) reply(w *resp.Writer) {
	if text := <-in.answers; text[0] == '-' {
		w.Err(text)
	} else {
		w.Simple(text[1:])
	}
}

// cleanerPause is the time between two checks whether keys of an earlier move are deleted.
const cleanerPause = 10 * time.Millisecond

// empty returns when the keys are deleted that earlier moves have left, and this node knows who serves which slots. A replica that
// takes over is a master for the others before its data are its own.
func (in *inbound) empty() {
	m := in.m
	for (m.cleaner.owes(in.slots) || !m.knows() || m.cleaner.isReplica()) && !m.ended() && in.Over() == "" {
		m.cleaner.kick()
		time.Sleep(cleanerPause)
	}
	m.step(rules.Emptied{Link: in.id})
}

// knows reports whether this node has learned since its start who serves which slots.
func (m *Mover) knows() (yes bool) {
	m.Node.Read(func(c *cluster.Machine, now int64, _ cluster.ServerView) { yes = c.Knows(now) })
	return yes
}

// claim makes a change of the node by which slots belong to it, and returns when the disk has it.
func (in *inbound) claim(change func(a *cluster.Machine) (epoch uint64, err error)) {
	m := in.m
	e := rules.Claimed{Link: in.id}
	var err error
	e.Counts, err = m.Node.ChangeSaved(func(a *cluster.Machine) (err error) {
		e.Epoch, err = change(a)
		return err
	})
	if err != nil {
		e.Reason = err.Error()
	}
	m.Node.Read(func(a *cluster.Machine, _ int64, _ cluster.ServerView) {
		own := *a.Self().OwnSlots()
		for i := range own {
			own[i] &= in.slots[i]
		}
		e.Own = &own
	})
	m.step(e)
}

// take carries out Claim. With min-sync-replicas the ledger decides, and nothing can keep the node from the claim afterwards.
func (in *inbound) take(a rules.Claim) {
	m := in.m
	may := func(c *cluster.Machine) error {
		if m.nowMs() > a.Until {
			return errors.New(rules.ReasonTooLate)
		}
		return c.MayTakeSlots(a.Slots, a.Source[:])
	}
	if on, _, _ := m.Group.Term(); !on {
		in.claim(func(c *cluster.Machine) (uint64, error) {
			if err := may(c); err != nil {
				return 0, err
			}
			return c.TakeSlots(a.Slots, a.Source[:], a.Epoch)
		})
		return
	}
	var err error
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) { err = may(c) })
	if err == nil {
		err = m.ledger.reconciler.Take(&a, func() {
			in.claim(func(c *cluster.Machine) (uint64, error) { return c.ClaimSlots(a.Slots, a.Epoch), nil })
		})
	}
	if err != nil {
		m.step(rules.Claimed{Link: in.id, Reason: err.Error(), Doubt: errors.Is(err, rules.ErrDoubt)})
	}
}

// carryOut begins what the machine wants for this connection. The mutex is held.
func (in *inbound) carryOut(a rules.Action) {
	m := in.m
	do := func(job func()) { in.lane.add(m.Guard, job) }
	switch a := a.(type) {
	case rules.Bar:
		in.why.Store(&a.Reason)
		m.barred++
	case rules.Forget:
		delete(m.inbound, in.id)
	case rules.Answer:
		do(func() { in.answers <- a.Text })
	case rules.Empty:
		do(in.empty)
	case rules.Hide:
		do(func() {
			m.cleaner.hide(a.Slots, true)
			m.step(rules.Hidden{Link: in.id, Used: m.firstUsed(a.Slots, m.Engine.KS.SlotLen)})
		})
	case rules.Show:
		do(func() {
			m.cleaner.hide(a.Slots, false)
			m.step(rules.Shown{Link: in.id})
		})
	case rules.Settle:
		do(func() {
			m.Engine.Exclusive(func() {})
			m.step(rules.Settled{Link: in.id})
		})
	case rules.Secure:
		do(func() {
			m.Secure(a.All)
			m.step(rules.Secured{Link: in.id})
		})
	case rules.Claim:
		do(func() { in.take(a) })
	case rules.SaveClaim:
		do(func() {
			in.claim(func(c *cluster.Machine) (uint64, error) { c.SaveAgain(); return 0, nil })
		})
	}
}
