package sim

import (
	"fmt"
	"slices"

	"kvorum/base/slot"
	"kvorum/nodes/driver"
	"kvorum/rules/handover"
	"kvorum/rules/repl"
	"kvorum/rules/slotmove"
)

const (
	farewellMax = 10_000 // longest time until a replica has taken over, and then until replicas have everything, ms
	askMax      = 1000   // longest wait for the reply of another server, ms
)

// farewell is the end of a node in order, as SHUTDOWN FAILOVER wants it: a replica takes over before.
type farewell struct {
	n     *member
	m     *handover.Machine
	core  *driver.Core[handover.View, handover.Event, handover.Action]
	links map[handover.LinkID]*member // replicas at the other ends
	alone bool                        // the node ends even if no replica takes over
	over  bool
}

// retire ends a node in order. alone says that it ends even if no replica takes over.
func (n *member) retire(alone bool) {
	if !n.up || n.frozen || n.leaves {
		return
	}
	n.r.note("node %d is told to end in order, also alone: %t", n.id, alone)
	n.leaves = true
	if n.data.m.IsReplica() || n.m.Self().OwnSlots().Next(0) == slot.Count {
		n.finish()
		return
	}
	f := &farewell{n: n, m: handover.NewNode(), links: map[handover.LinkID]*member{}, alone: alone}
	f.core = driver.New[handover.View, handover.Event, handover.Action](f.m, door{f}, false)
	f.core.Change(n.r.now, func() { f.m.Begin(n.r.now, farewellMax, door{f}.View()) }, nil)
	n.data.later(farewellMax, func() { f.step(handover.Stopped{}) })
	f.rest()
}

func (f *farewell) rest() {
	if !f.over {
		f.n.data.later(max(f.m.Deadline()-f.n.r.now, 0), func() {
			if !f.over {
				f.core.Tick(f.n.r.now)
				f.rest()
			}
		})
	}
}

func (f *farewell) step(e handover.Event) {
	if !f.over {
		f.core.Step(f.n.r.now, e)
	}
}

// door is what the Core of a farewell acts on.
type door struct{ *farewell }

// View implements driver.World.
func (d door) View() handover.View {
	n := d.n
	s := handover.View{IsReplica: n.data.m.IsReplica(), Shard: handover.Shard{Joining: n.m.AwaitsReplica(), HasSlots: n.m.HasSlots()}}
	for _, other := range n.m.Successors() {
		at := n.m.AddressOf(other)
		s.Shard.Replicas = append(s.Shard.Replicas, fmt.Sprintf("%s:%d", at.IP, at.Port))
	}
	return s
}

func (d door) Write()  {}
func (d door) Sync()   {}
func (d door) Hasten() {} // the timer is short

// Do implements driver.World.
func (d door) Do(a handover.Action) {
	n := d.n
	n.r.act(n.id)
	switch a := a.(type) {
	case handover.Log:
		n.r.note("node %d: %s", n.id, a.Text)
	case handover.HangUp:
		delete(d.links, a.Link)
	case handover.Connect:
		i := slices.IndexFunc(n.r.members, func(o *member) bool { return fmt.Sprintf("%s:%d", o.ip, n.r.ports+o.id) == a.Address })
		d.links[a.Link] = n.r.members[i]
		d.call(a.Link, func() handover.Event { return handover.Connected{Link: a.Link, Ours: true} })
	case handover.Ask:
		d.call(a.Link, func() handover.Event { return d.links[a.Link].takeOver() })
	case handover.Done:
		d.over = true
		n.data.later(0, func() { d.end(a.Reason) })
	default:
		n.r.fail("node %d: %T is not for nodes of a cluster", n.id, a)
	}
}

// call has another node do something, and gives its answer to the machine.
func (d door) call(link handover.LinkID, do func() handover.Event) {
	n, r := d.n, d.n.r
	n.data.later(r.delay(), func() {
		to := d.links[link]
		if to == nil {
			return // the machine has hung up
		}
		if !r.reaches(n.data, to.data) || to.frozen {
			n.data.later(askMax, func() { d.step(handover.Broken{Reason: "no answer"}) })
			return
		}
		e := do()
		n.data.later(r.delay(), func() { d.step(e) })
	})
}

// takeOver carries out CLUSTER FAILOVER.
func (n *member) takeOver() handover.Event {
	var err error
	n.changeMachine(func() { err = n.m.Failover(false, false) }, nil)
	n.rest()
	if err != nil {
		return handover.Replied{Text: "ERR " + err.Error(), IsError: true}
	}
	return handover.Replied{Text: "OK"}
}

// end ends the node if a replica has taken over, or none has to. reason says why no replica has.
func (f *farewell) end(reason string) {
	f.n.r.note("node %d: the handover is over: %q", f.n.id, reason)
	if reason != "" && !f.alone {
		f.n.leaves = false
		return
	}
	f.n.finish()
}

// finish ends the process when all replicas have the whole stream, or some time later.
func (n *member) finish() {
	n.ending = true
	if n.moves != nil {
		n.moves.step(slotmove.Interrupted{Reason: "end"})
	}
	n.data.step(repl.Ending{On: true, Waits: true})
	until := n.r.now + farewellMax
	var poll func()
	poll = func() {
		lags := slices.ContainsFunc(n.data.m.Peers(), func(p *repl.Peer) bool { return p.Ack != n.data.end() })
		if lags && n.r.now < until {
			n.data.later(20, poll)
			return
		}
		n.stop()
		n.file.online = nil
		n.written = n.m.Lines()
		n.disk = n.written
		n.r.after(int64(n.r.rnd.Intn(3*clusterTimeout)), n.restart)
	}
	poll()
}
