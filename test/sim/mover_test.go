package sim

import (
	"slices"

	"kvorum/base/slot"
	"kvorum/nodes/driver"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/slotmove"
)

// mover is what a member of a cluster needs to move slots: the machine, connections, and the data.
type mover struct {
	n          *member
	m          *slotmove.Machine
	core       *driver.Core[slotmove.ServerView, slotmove.Event, slotmove.Action]
	held       *slot.Set     // slots whose requests wait
	lost       slotmove.Lost // slots that other nodes have claimed, or have got by a move
	inProgress slot.Set      // slots that the cleaner has taken from lost and deals with now
	frozen     bool          // the data must not change, because a replica takes over
	replica    bool          // the data are those of a master
	follows    bool          // the node was a replica in the last view
	cleans     bool          // the cleaner is about to look at the slots, or does
	again      bool          // the cleaner has to check once more afterwards

	lanes    map[slotmove.LinkID]*lane
	leaving  map[slotmove.LinkID]*leaving
	coming   map[slotmove.LinkID]*coming
	wires    []*moveLink
	accepted slotmove.LinkID
	timer    int64
}

// lane has what is to be done one after the other.
type lane struct {
	jobs []func(end func())
	busy bool
}

// begin gives a member the machine of a process that starts.
func (v *mover) begin() {
	v.m = slotmove.New()
	v.core = driver.New[slotmove.ServerView, slotmove.Event, slotmove.Action](v.m, ground{v}, false)
	v.held, v.lost, v.inProgress, v.wires = nil, slotmove.Lost{}, slot.Set{}, nil
	v.frozen, v.replica, v.follows, v.cleans, v.again = false, false, false, false, false
	v.lanes, v.leaving, v.coming = map[slotmove.LinkID]*lane{}, map[slotmove.LinkID]*leaving{}, map[slotmove.LinkID]*coming{}
	v.core.Tick(v.n.r.now)
	// A node that ends a second time before it could compare keys with their new owner counts as importing them, as in
	// Redis, until an operator repairs the cluster. Here this happens at once.
	var others slot.Set
	for s := range v.keys().counts {
		if owner := v.n.m.View().Owner(s); owner != nil && owner.ID != v.n.m.Self().ID {
			others.Add(s)
		}
	}
	v.lose(&others, false)
}

// end closes the connections of a process that ends.
func (v *mover) end() {
	for _, w := range v.wires {
		w.close(slices.Index(w.ends[:], v))
	}
}

// later does something after some time, unless the process ends before.
func (v *mover) later(ms int64, run func()) {
	start := v.n.starts
	v.n.r.after(ms, func() {
		switch {
		case !v.n.up || v.n.starts != start:
		case v.n.frozen:
			v.later(resendMs, run)
		default:
			run()
		}
	})
}

// soon does something after a moment.
func (v *mover) soon(run func()) { v.later(int64(v.n.r.rnd.Intn(3)), run) }

// step gives the machine an event.
func (v *mover) step(e slotmove.Event) {
	v.core.Step(v.n.r.now, e)
	v.rest()
}

// change calls fn, which may change the machine.
func (v *mover) change(fn func()) {
	now := v.n.r.now
	v.core.Change(now, func() { v.m.Change(now, ground{v}.View(), fn) }, nil)
	v.rest()
}

// rest sets the timer for the next Tick.
func (v *mover) rest() {
	v.timer++
	timer, deadline := v.timer, v.m.Deadline()
	if deadline == slotmove.Never {
		return
	}
	v.later(max(deadline-v.n.r.now, 0), func() {
		if v.timer == timer {
			v.core.Tick(v.n.r.now)
			v.rest()
		}
	})
}

// serves reports whether clients can count in a slot here.
func (v *mover) serves(s int) bool {
	return v.n.takesWrites() && v.n.view.Owner(s) == v.n.view.Self && !v.holds(s)
}

// holds reports whether requests for a slot wait.
func (v *mover) holds(s int) bool { return v != nil && v.held != nil && v.held.Has(s) }

// add has something done for a connection after what is to be done already.
func (v *mover) add(link slotmove.LinkID, job func(end func())) {
	l := v.lanes[link]
	if l == nil {
		l = &lane{}
		v.lanes[link] = l
	}
	l.jobs = append(l.jobs, job)
	if !l.busy {
		v.next(l)
	}
}

func (v *mover) next(l *lane) {
	l.busy = len(l.jobs) > 0
	if !l.busy {
		return
	}
	job := l.jobs[0]
	l.jobs = l.jobs[1:]
	v.soon(func() { job(func() { v.next(l) }) })
}

// act does what the rules of clusters want to have done with the data.
func (v *mover) act(a cluster.DataAction) {
	switch a.Kind {
	case cluster.FollowMaster:
		v.step(slotmove.Interrupted{Reason: "failover"})
		v.replica = true
	case cluster.BecomeMaster:
		v.replica = false
		v.clean()
	case cluster.PauseWrites:
		v.frozen = true
		v.step(slotmove.Interrupted{Reason: "frozen"})
	case cluster.ResumeWrites:
		v.frozen = false
	case cluster.DeleteLost:
		v.lose(a.Slots, false)
	}
}

// write changes the data of the node. Replicas get the change by the stream.
func (v *mover) write(c command) { v.n.data.append(c.encode()) }

// keys returns the data of the node.
func (v *mover) keys() *keys { return v.n.data.keys() }

// reaches reports whether this node can exchange packets with another one.
func (v *mover) reaches(n *member) bool {
	return n != nil && n.up && !n.frozen && v.n.r.open(v.n.id, n.id) && v.n.r.open(n.id, v.n.id)
}

// member returns the member with an ID, nil if there is none.
func (r *ring) member(id bus.ID) *member {
	i := slices.IndexFunc(r.members, func(n *member) bool { return n.m.Self().ID == id })
	if i < 0 {
		return nil
	}
	return r.members[i]
}

// ground is what the Core of a mover acts on.
type ground struct{ *mover }

func (g ground) View() slotmove.ServerView {
	return slotmove.ServerView{UnixMs: g.n.r.now, JobsMax: 100, TimeoutMs: silentMax, Frozen: g.isFrozen()}
}

func (g ground) Write()  {}
func (g ground) Sync()   {}
func (g ground) Hasten() {} // the timer is set anew after each event anyway

// Do implements driver.World.
func (g ground) Do(a slotmove.Action) {
	v := g.mover
	v.n.r.act(v.n.id)
	switch a := a.(type) {
	case slotmove.Notice:
		v.n.r.note("node %d: %s", v.n.id, a.Text)
	case slotmove.Clean:
		v.clean()
	case slotmove.HoldSlots:
		v.held = a.Slots // the earliest moment: what must wait for it comes later on the lane
	case slotmove.CheckOwner:
		v.soon(func() { v.checkOwner(a) })
	case slotmove.Inquire:
		v.inquire(a)
	case slotmove.Reclaim:
		v.soon(func() {
			v.n.changeMachine(v.n.m.Reclaim, nil)
			v.n.rest()
			v.step(slotmove.Reclaimed(a))
		})
	case slotmove.Dial:
		x := &leaving{v: v, link: a.Link}
		v.leaving[a.Link] = x
		v.add(a.Link, func(end func()) { x.dial(a.Target, end) })
	default:
		link := slotmove.LinkOf(a)
		if x := v.leaving[link]; x != nil {
			x.do(a)
		} else if c := v.coming[link]; c != nil {
			c.do(a)
		}
	}
}

// checkOwner tells the machine who serves slots.
func (v *mover) checkOwner(a slotmove.CheckOwner) {
	self, target := v.n.m.Self(), v.n.m.Find(a.Target[:])
	v.step(slotmove.OwnerChecked{
		Link: a.Link, Known: v.n.m.Knows(v.n.now()), Owned: !self.IsReplica() && self.Owned(a.Slots), Epoch: self.ConfigEpoch,
		Lost: !slotmove.Overlap(self.OwnSlots(), a.Slots), TargetDown: target == nil || target.IsDown(),
	})
}

// moveLink is a connection between two movers: end 0 has made it, end 1 has accepted it.
type moveLink struct {
	ends    [2]*mover
	out     [2]direction      // what the end with this number has sent
	closed  [2]bool           // an end knows that the connection is over
	replied func(text string) // end 0 gets a reply
	lost    [2]func()         // an end learns that the other one has closed the connection
	stuckAt int64             // time since which nothing gets through; 0: it does
}

// connect makes a connection, or calls done with nil.
func (v *mover) connect(to bus.ID, done func(w *moveLink, c *coming)) {
	v.soon(func() {
		other := v.n.r.member(to)
		if !v.reaches(other) {
			done(nil, nil)
			return
		}
		there := other.moves
		there.accepted++
		w := &moveLink{ends: [2]*mover{v, there}}
		c := &coming{v: there, link: there.accepted | slotmove.Inbound, wire: w}
		w.lost[1] = func() { there.step(slotmove.LinkDown{Link: c.link}) }
		there.coming[c.link] = c
		v.wires, there.wires = append(v.wires, w), append(there.wires, w)
		done(w, c)
	})
}

// send delivers something to the other end, in order.
func (w *moveLink) send(from int, run func()) {
	r, d := w.ends[0].n.r, &w.out[from]
	d.last = max(d.last, r.now+int64(r.rnd.Intn(3)))
	d.queue = append(d.queue, item{at: d.last, run: run})
	r.after(d.last-r.now, func() { w.come(from) })
}

func (w *moveLink) come(from int) {
	a, b := w.ends[from].n, w.ends[1-from].n
	r, d := a.r, &w.out[from]
	for len(d.queue) > 0 && d.queue[0].at <= r.now && !w.closed[1-from] {
		if b.frozen || !r.open(a.id, b.id) {
			if w.stuckAt == 0 {
				w.stuckAt = r.now
			}
			if r.now-w.stuckAt > silentMax {
				w.sever()
				return
			}
			r.after(resendMs, func() { w.come(from) })
			return
		}
		w.stuckAt = 0
		it := d.queue[0]
		d.queue = d.queue[1:]
		it.run()
	}
}

// close closes an end. The other one hears of it after everything that was sent.
func (w *moveLink) close(end int) {
	if !w.closed[end] {
		w.closed[end] = true
		w.send(end, func() { w.drop(1 - end) })
	}
}

// sever ends a connection for both ends.
func (w *moveLink) sever() {
	w.drop(0)
	w.drop(1)
}

func (w *moveLink) drop(end int) {
	if !w.closed[end] {
		w.closed[end] = true
		w.ends[end].later(0, w.lost[end])
	}
}
