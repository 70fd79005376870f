package sim

import (
	"errors"
	"maps"

	"kvorum/base/slot"
	"kvorum/rules/repl"
	"kvorum/rules/slotmove"
)

// coming is a connection on the side of the target.
type coming struct {
	v      *mover
	link   slotmove.LinkID
	wire   *moveLink
	barred string      // why the source may not change anything any more; "": it may
	copied map[int]int // counts that replicas have, too
}

func (c *coming) reply(text string) { c.wire.send(1, func() { c.wire.replied(text) }) }

// execute changes a key as the source wants.
func (c *coming) execute(change command) {
	if c.barred != "" {
		c.reply("-ERR " + c.barred)
		return
	}
	if !c.v.keys().hidden.Has(change.slot) {
		c.v.n.r.fail("node %d gets a key of slot %d, which clients see", c.v.n.id, change.slot)
	}
	c.v.write(change)
}

// asked handles a CLUSTER SYNCSLOTS command of the source.
func (c *coming) asked(words []string) {
	var args [][]byte
	for _, word := range words[2:] {
		args = append(args, []byte(word))
	}
	if words[2] != "ESTABLISH" {
		msg, err := slotmove.ParseMessage(args)
		if err != nil {
			c.v.n.r.fail("%v: %v", words, err)
		}
		c.v.step(slotmove.Asked{Link: c.link, Message: msg})
		return
	}
	offer, err := slotmove.ParseOffer(c.v.n.m, args[1:])
	if err == nil {
		c.v.change(func() { err = c.v.m.Offer(c.link, c.v.n.m.Self().ID, offer) })
	}
	if err != nil {
		c.reply("-ERR " + err.Error())
	}
}

// do carries out an action for this connection.
func (c *coming) do(a slotmove.Action) {
	v := c.v
	switch a := a.(type) {
	case slotmove.Bar:
		c.barred = a.Reason
		return
	case slotmove.Forget:
		return
	}
	v.add(c.link, func(end func()) {
		switch a := a.(type) {
		case slotmove.Answer:
			c.reply(a.Text)
		case slotmove.Empty:
			c.empty(a.Slots, end)
			return
		case slotmove.Hide:
			c.hide(a.Slots, true, func() {
				v.step(slotmove.Hidden{Link: c.link, Used: v.used(a.Slots)})
				end()
			})
			return
		case slotmove.Show:
			c.hide(a.Slots, false, func() {
				v.step(slotmove.Shown{Link: c.link})
				end()
			})
			return
		case slotmove.Settle:
			v.step(slotmove.Settled{Link: c.link})
		case slotmove.Secure:
			c.secure(a.All, end)
			return
		case slotmove.Claim:
			c.claim(a, end)
			return
		}
		end()
	})
}

// hide hides slots or shows them as soon as the data may change, and goes on then. The slots of a replica stay as they are.
func (c *coming) hide(slots *slot.Set, on bool, end func()) {
	v := c.v
	switch {
	case v.replica:
	case v.isFrozen():
		v.later(10, func() { c.hide(slots, on, end) })
		return
	default:
		v.hide(slots, on)
	}
	end()
}

// secure goes on when the replicas that follow have everything so far, if that is wanted. The disk has it at once.
func (c *coming) secure(all bool, end func()) {
	data, until := c.v.n.data, c.v.n.r.now+replicasMax
	upTo, counts := data.end(), maps.Clone(data.keys().counts)
	if all && data.m.Behind(upTo) {
		data.step(repl.AskAcks{})
	}
	var poll func()
	poll = func() {
		if all && data.m.Behind(upTo) && c.v.n.r.now < until {
			c.v.later(2, poll)
			return
		}
		if all {
			c.copied = counts
		}
		c.v.step(slotmove.Secured{Link: c.link})
		end()
	}
	poll()
}

// empty waits until the keys are deleted that earlier moves have left, and the node knows who serves which slots.
func (c *coming) empty(slots *slot.Set, end func()) {
	if (c.v.owes(slots) || !c.v.n.m.Knows(c.v.n.now()) || c.v.replica) && c.barred == "" {
		c.v.clean()
		c.v.later(10, func() { c.empty(slots, end) })
		return
	}
	c.v.step(slotmove.Emptied{Link: c.link})
	end()
}

// claim claims slots, and goes on when the disk has the claim.
func (c *coming) claim(a slotmove.Claim, end func()) {
	n, start := c.v.n, c.v.n.starts
	var err error
	e := slotmove.Claimed{Link: c.link}
	take := func() {
		err = errors.New(slotmove.ReasonTooLate)
		if n.r.now <= a.Until {
			e.Epoch, err = n.m.TakeSlots(a.Slots, a.Source[:], a.Epoch)
		}
	}
	n.changeMachine(take, func(error) {
		c.v.later(0, func() {
			if n.starts != start {
				return
			}
			e.Counts = err == nil
			if err != nil {
				e.Reason = err.Error()
			} else if c.copied != nil {
				c.lastChanges(a.Slots)
			}
			own := *n.m.Self().OwnSlots()
			for i := range own {
				own[i] &= a.Slots[i]
			}
			e.Own = &own
			c.v.step(e)
			end()
		})
	})
	n.rest()
}

// lastChanges notes that the changes which came while requests for the slots waited may not be on replicas yet.
func (c *coming) lastChanges(slots *slot.Set) {
	for s, count := range c.copied {
		if slots.Has(s) {
			c.v.n.r.committed[s] = min(c.v.n.r.committed[s], count)
		}
	}
}
