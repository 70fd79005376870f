package quorum

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/slotmove"
)

// silentMs is for how long a connection of a move may carry nothing until it ends (repl-timeout).
const silentMs = 3000

// mover carries out what the Machine of package rules/slotmove decides for a node. Each move has one slot.
type mover struct {
	n        *node
	m        *slotmove.Machine
	held     *slotmove.Slots // slots whose requests wait
	ends     map[slotmove.LinkID]*end
	accepted slotmove.LinkID
	timer    int
}

// end is one end of a connection between two nodes.
type end struct {
	n       *node
	life    int
	link    slotmove.LinkID
	other   *end
	slot    int
	closed  bool
	barred  string       // at the target: why the source may not change anything any more
	replied func(string) // at the source: takes the next reply; "": the connection is lost
	sending []func()     // what is on its way to the other end, the oldest first
	jobs    []func()     // what is to be done for the connection, one after the other
}

func (v *mover) init(n *node) { v.n, v.m, v.ends = n, slotmove.New(), make(map[slotmove.LinkID]*end) }

func (n *node) id() bus.ID { return bus.ID{'0' + byte(n.number)} }

func (c *cluster) node(id bus.ID) *node { return c.nodes[id[0]-'0'] }

// change calls fn, which may change the machine, and carries out what follows.
func (v *mover) change(fn func(now int64, s slotmove.ServerView)) {
	s := v.n.s
	_, term, _ := v.n.Term()
	fn(s.clock(), slotmove.ServerView{JobsMax: 20, TimeoutMs: silentMs, Grouped: v.n.c.mistake != takesBack, Term: term})
	for _, o := range slices.Clone(v.m.Take()) {
		v.do(o.Do)
	}
	v.timer++
	if timer, deadline := v.timer, v.m.Deadline(); deadline != slotmove.Never {
		s.later(max(deadline-s.clock(), 1), func() {
			if timer == v.timer {
				v.change(v.m.Tick)
			}
		})
	}
}

func (v *mover) step(e slotmove.Event) {
	v.change(func(now int64, s slotmove.ServerView) { v.m.Step(now, s, e) })
}

// begin is CLUSTER MIGRATESLOTS.
func (v *mover) begin(at int, to *node) {
	n := v.n
	if !n.isMaster || n.owner[at] != n.shard || v.m.Exports(at) {
		return
	}
	n.c.count++
	name, _ := bus.ParseID(fmt.Sprintf("%040x", n.c.count)) // has the form of an ID
	v.change(func(now int64, s slotmove.ServerView) {
		v.m.Change(now, s, func() { v.m.Begin(name, n.id(), slotmove.Order{Slots: oneSlot(at).Ranges(), Target: to.id()}) })
	})
}

// do begins an action.
func (v *mover) do(a slotmove.Action) {
	n := v.n
	switch a := a.(type) {
	case slotmove.Notice:
		if n.c.trace != nil {
			n.c.trace("%v: %s", n.s, strings.ReplaceAll(a.Text, "00000000", ""))
		}
	case slotmove.Clean:
		n.kick()
		n.s.later(n.c.delay(), n.clean)
	case slotmove.HoldSlots:
		v.held = a.Slots
	case slotmove.CheckOwner:
		n.spawn(func() { v.step(v.inspect(a)) })
	case slotmove.Inquire:
		n.spawn(func() { v.step(slotmove.Inquired{Link: a.Link, Text: v.askShard(1-n.shard, a.Words)}) })
	case slotmove.Reclaim:
		n.spawn(func() { n.claim(new(slotmove.Slots), 0); v.step(slotmove.Reclaimed(a)) })
	case slotmove.Bar:
		v.ends[a.Link].barred = a.Reason
	case slotmove.Forget:
	case slotmove.Dial:
		e := &end{n: n, life: n.s.life, link: a.Link}
		v.ends[a.Link] = e
		e.add(func() { e.export(a) })
	default:
		if e := v.ends[slotmove.LinkOf(a)]; e.link&slotmove.Inbound != 0 {
			e.add(func() { e.receive(a) })
		} else {
			e.add(func() { e.export(a) })
		}
	}
}

// inspect tells who serves a slot.
func (v *mover) inspect(a slotmove.CheckOwner) slotmove.OwnerChecked {
	n := v.n
	own := n.owner[a.Slots.Next(0)] == n.shard && n.isMaster
	e := slotmove.OwnerChecked{Link: a.Link, Known: true, Owned: own, Lost: !own, Epoch: n.epochs[n.shard]}
	if a.Target != (bus.ID{}) {
		to := n.c.node(a.Target)
		e.TargetDown = !to.s.up || !n.c.reaches(n, to)
	}
	switch {
	case a.Name == bus.ID{}:
	case n.c.mistake == answersUnchecked:
		_, epoch, note := n.Term()
		e.Doubt, e.Owned = epoch == 0, e.Owned || slices.Contains(slotmove.ParseLedger(note).Names, a.Name.String())
	default:
		n.reconciler().Outcome(&a, &e)
	}
	return e
}

// askShard asks the nodes of a shard for the outcome of a move, until one knows it.
func (v *mover) askShard(shard int, words []string) (answer string) {
	for _, s := range v.n.c.shards[shard].servers {
		e := &end{n: v.n, life: v.n.s.life}
		if e.connect(s.node) {
			answer = e.request(func(there *end) { there.asked(words) })
			e.close()
		}
		if text, ok := strings.CutPrefix(answer, "+"); ok && text != "WAIT" {
			return text
		}
	}
	return ""
}

// closeAll closes the connections of a process that ends.
func (v *mover) closeAll() {
	for _, link := range slices.Sorted(maps.Keys(v.ends)) {
		v.ends[link].close()
	}
}

// add has a routine call a function after the earlier ones of this connection.
func (e *end) add(job func()) {
	e.jobs = append(e.jobs, job)
	if len(e.jobs) == 1 {
		e.n.spawn(func() {
			for ; len(e.jobs) > 0; e.jobs = e.jobs[1:] {
				e.jobs[0]()
			}
		})
	}
}

// connect makes a connection to a node, and reports whether that has worked.
func (e *end) connect(to *node) bool {
	e.n.sleep(e.n.c.delay())
	if !to.s.up || !e.n.c.reaches(e.n, to) {
		return false
	}
	to.accepted++
	e.other = &end{n: to, life: to.s.life, link: to.accepted | slotmove.Inbound, other: e}
	to.ends[e.other.link] = e.other
	return true
}

// send has a function called at the other end, behind all that was sent before.
func (e *end) send(arrive func()) {
	e.sending = append(e.sending, arrive)
	if len(e.sending) == 1 {
		e.carry(e.n.c.now)
	}
}

// carry brings the oldest thing that was sent to the other end. If nothing has passed since a time, the connection ends at last.
func (e *end) carry(since int64) {
	c, to := e.n.c, e.other
	c.after(c.delay(), func() {
		switch {
		case !to.n.s.up || to.n.s.life != to.life || to.closed || c.now-since > silentMs:
			e.sending = nil
			e.lose()
			to.lose()
		case !c.reaches(e.n, to.n) || c.now < to.n.s.paused:
			c.after(50, func() { e.carry(since) })
		default:
			e.sending[0]()
			e.sending = e.sending[1:]
			if len(e.sending) > 0 {
				e.carry(c.now)
			}
		}
	})
}

// close ends the connection here. The other end hears of it behind all that was sent.
func (e *end) close() {
	if !e.closed && e.other != nil {
		e.send(e.other.lose)
	}
	e.closed = true
}

// lose tells this end that the connection is over.
func (e *end) lose() {
	e.n.s.when(e.life, func() {
		if e.closed {
			return
		}
		e.closed = true
		if e.link&slotmove.Inbound != 0 {
			e.n.step(slotmove.LinkDown{Link: e.link})
		} else if e.replied != nil {
			e.replied("")
		}
	})
}

// request has a function called at the other end, and returns the reply; "": there is none in time.
func (e *end) request(arrive func(there *end)) (reply string) {
	e.n.await(func(done func()) {
		e.replied = func(text string) { reply = text; done() }
		e.n.s.later(silentMs, done)
		e.send(func() { arrive(e.other) })
	})
	return reply
}

func (e *end) reply(text string) { e.send(func() { e.other.replied(text) }) }

// broken returns the event for a reply that is an error, or for a lost connection.
func (e *end) broken(reply string) slotmove.Broken {
	return slotmove.Broken{Link: e.link, Reason: "broken " + reply, Refused: reply != ""}
}

// export carries out an action of the source.
func (e *end) export(a slotmove.Action) {
	n := e.n
	switch a := a.(type) {
	case slotmove.Dial:
		if e.connect(n.c.node(a.Target)) {
			n.step(slotmove.LinkUp{Link: e.link})
		} else {
			n.step(e.broken(""))
		}
	case slotmove.Establish:
		e.establish(a)
	case slotmove.Copy:
		e.sendKey()
		n.step(slotmove.Copied{Link: e.link, Next: slot.Count})
	case slotmove.Follow:
		e.sendKey()
		n.step(slotmove.Followed{Link: e.link})
	case slotmove.Ask:
		e.ask(a)
	case slotmove.Cede:
		if n.owner[e.slot] == n.shard && !a.Known {
			n.owner[e.slot], n.released[e.slot] = 1-n.shard, false
		}
		n.c.moved++
		n.step(slotmove.Ceded{Link: e.link})
		n.c.strike(n)
	case slotmove.HangUp:
		e.close()
		n.step(slotmove.Closed{Link: e.link})
	}
}

// establish asks the target whether it takes the slot.
func (e *end) establish(a slotmove.Establish) {
	n := e.n
	e.slot = a.Slots.Next(0)
	name, _ := bus.ParseID(a.Words[slices.Index(a.Words, "NAME")+1]) // the machine has written it
	reply := e.request(func(there *end) { there.offered(slotmove.Offer{Name: name, Source: n.id(), Slots: a.Slots.Ranges()}) })
	if reply != "+OK" {
		n.step(e.broken(reply))
		return
	}
	e.replied = func(reply string) {
		if text, ok := strings.CutPrefix(reply, "+"); ok {
			n.step(slotmove.Answered{Link: e.link, Text: text})
		} else {
			n.step(e.broken(reply))
		}
	}
	n.step(slotmove.Established{Link: e.link})
}

// sendKey sends the key of the slot as it is now.
func (e *end) sendKey() {
	list, there := e.n.list(e.slot), e.other
	e.send(func() {
		if there.barred == "" && !slices.Equal(list, there.n.list(e.slot)) {
			there.n.put(e.slot, list)
		}
	})
}

// ask sends a question to the target. A grant is in the ledger before.
func (e *end) ask(a slotmove.Ask) {
	n := e.n
	if j := a.Grants; j != nil {
		n.c.strike(n)
		if n.c.mistake != givesUnnoted {
			if reason := n.reconciler().Give(slotmove.Grant{Name: j.Name.String(), Shard: strconv.Itoa(1 - n.shard), Slots: j.Slots}); reason != "" {
				n.step(e.broken(reason))
				return
			}
		}
		n.c.strike(n)
	}
	n.step(slotmove.Sent{Link: e.link})
	e.send(func() { e.other.asked(a.Words) })
}

// offered is CLUSTER SYNCSLOTS ESTABLISH.
func (e *end) offered(o slotmove.Offer) {
	n, err := e.n, errors.New("this node takes no slots of the source")
	e.slot = o.Slots[0].First
	if n.isMaster && n.owner[e.slot] != n.shard {
		n.change(func(now int64, s slotmove.ServerView) {
			n.m.Change(now, s, func() { err = n.m.Offer(e.link, n.id(), o) })
		})
	}
	if err != nil {
		e.reply("-ERR " + err.Error())
	}
}

// asked is any other request CLUSTER SYNCSLOTS.
func (e *end) asked(words []string) {
	var args [][]byte
	for _, w := range words[2:] {
		args = append(args, []byte(w))
	}
	msg, err := slotmove.ParseMessage(args)
	if err != nil {
		e.n.c.fail("%q is not understood: %v", words, err)
	}
	e.n.step(slotmove.Asked{Link: e.link, Message: msg})
}

// receive carries out an action of the target.
func (e *end) receive(a slotmove.Action) {
	n := e.n
	switch a := a.(type) {
	case slotmove.Answer:
		e.reply(a.Text)
	case slotmove.Empty:
		for n.demoted && e.barred == "" {
			n.sleep(10)
		}
		if n.owner[e.slot] != n.shard && e.barred == "" && n.list(e.slot) != nil {
			n.put(e.slot, nil)
		}
		n.step(slotmove.Emptied{Link: e.link})
	case slotmove.Hide:
		used := -1
		if n.list(e.slot) != nil {
			used = e.slot
		}
		n.step(slotmove.Hidden{Link: e.link, Used: used})
	case slotmove.Show:
		n.step(slotmove.Shown{Link: e.link})
	case slotmove.Settle:
		n.step(slotmove.Settled{Link: e.link})
	case slotmove.Secure: // the real wait for replicas has a limit, so nothing may rely on it
		n.step(slotmove.Secured{Link: e.link})
	case slotmove.Claim:
		e.take(a)
	}
}

// take carries out Claim.
func (e *end) take(a slotmove.Claim) {
	n := e.n
	claim := func() {
		own := new(slotmove.Slots)
		epoch := n.claim(a.Slots, a.Epoch)
		if n.isMaster {
			own = a.Slots
		}
		n.step(slotmove.Claimed{Link: e.link, Epoch: epoch, Counts: true, Own: own})
		n.c.strike(n)
	}
	var err error
	n.c.strike(n)
	switch {
	case n.s.clock() > a.Until || !n.isMaster || n.owner[e.slot] == n.shard:
		err = errors.New("too late, or not the source's slot")
	case n.c.mistake == takesUnnoted:
		claim()
	default:
		err = n.reconciler().Take(&a, claim)
	}
	if err != nil {
		n.step(slotmove.Claimed{Link: e.link, Reason: err.Error(), Doubt: errors.Is(err, slotmove.ErrDoubt)})
	}
}
