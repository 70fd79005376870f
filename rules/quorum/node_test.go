package quorum

import (
	"iter"
	"slices"
	"strconv"

	"kvorum/rules/slotmove"
)

// node is a server as a node of a cluster. It does what packages rules/cluster and nodes/slotmove do around the ledger, and
// implements slotmove.Member.
type node struct {
	c      *cluster
	s      *server
	shard  int
	number int

	chart         // outlives the process, as nodes.conf does
	isMaster bool // the node claims the slots of its shard; outlives the process, too
	*process
}

// chart is what a node knows of the slots.
type chart struct {
	owner    [slots]int  // shard that serves each slot
	released [slots]bool // the owner has stopped claiming the slot, and nobody else has claimed it yet
	epochs   [2]uint64   // newest epoch of each shard's claims
}

// process is the part of a node that ends with its process.
type process struct {
	mover
	status     Status    // what the group's machine said when it last had nothing to do
	outcomes   []Outcome // not told yet: whoever gets one sees the status behind it
	noting     map[Call]func(reason string)
	opened     uint64 // epoch in which Inherit has succeeded
	taken      *slotmove.Slots
	least      uint64 // epoch of the ledger
	demoted    bool   // moves and the cleaner must not change the data
	reconciles bool   // the ledger is being reconciled, or will be soon
	again      bool   // the ledger has to be reconciled once more afterwards
	locked     bool
	lockers    []func()

	running  *routine
	routines map[*routine]bool
}

// routine stands for a goroutine. Only one runs at a time, so a seed determines everything.
type routine struct {
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
	stop   func()
}

// ended is the panic by which a routine ends with its process.
type ended struct{}

// spawn has a function called soon that may wait.
func (n *node) spawn(run func()) {
	n.s.later(0, func() {
		p, r := n.process, &routine{}
		r.resume, r.stop = iter.Pull(func(yield func(struct{}) bool) {
			defer func() {
				if cause := recover(); cause != nil && cause != (ended{}) {
					panic(cause)
				}
			}()
			r.yield = yield
			run()
			delete(p.routines, r)
		})
		p.routines[r], p.running = true, r
		r.resume()
	})
}

// await calls begin, and returns when begin's argument has been called for the first time. Only a routine calls await.
func (n *node) await(begin func(done func())) {
	p, r, over := n.process, n.running, false
	begin(func() {
		if !over && p == n.process {
			over = true
			n.s.later(0, func() { p.running = r; r.resume() })
		}
	})
	if !r.yield(struct{}{}) {
		panic(ended{})
	}
}

func (n *node) sleep(ms int64) { n.await(func(done func()) { n.s.later(ms, done) }) }

func (n *node) start() {
	n.process = &process{noting: make(map[Call]func(string)), routines: make(map[*routine]bool), demoted: true}
	n.mover.init(n)
	n.tick()
}

// end ends the routines and the connections of the process.
func (n *node) end() {
	n.lockers = nil
	for r := range n.routines {
		r.stop()
	}
	clear(n.routines)
	n.closeAll()
}

// tick does what a node does from time to time.
func (n *node) tick() {
	n.s.later(20+n.c.upTo(200), n.tick)
	n.gossip()
	n.clean()
}

// see takes over what the group's machine says.
func (n *node) see(status *Status) {
	changed := status.Established != n.status.Established || status.Epoch != n.status.Epoch
	n.status = *status
	for _, o := range n.outcomes {
		if done := n.noting[o.Call]; done != nil {
			done(o.Reason)
		}
	}
	n.outcomes = nil
	if changed {
		n.kick()
	}
}

// demote is called before the server becomes a replica in its group.
func (n *node) demote() {
	n.demoted = true
	n.step(slotmove.Interrupted{Reason: "failover"})
}

func (n *node) reconciler() slotmove.Reconciler { return slotmove.Reconciler{Member: n} }

// kick has the ledger reconciled soon.
func (n *node) kick() {
	n.again = true
	if n.reconciles {
		return
	}
	n.reconciles = true
	n.spawn(func() {
		for n.again {
			n.again = false
			if !n.reconcile() {
				n.again = true
				n.sleep(50)
			}
		}
		n.reconciles = false
	})
}

// reconcile does what the ledger needs, and reports whether it is in order.
func (n *node) reconcile() bool {
	_, epoch, _ := n.Term()
	if epoch == 0 {
		return true
	}
	if n.Opened() != epoch {
		taken, reason := n.reconciler().Inherit(epoch)
		if reason != "" {
			return false
		}
		n.opened, n.taken = epoch, taken
		n.takeOver()
	}
	return n.reconciler().Follow(epoch) == ""
}

// takeOver makes the master of a group the master of its shard.
func (n *node) takeOver() {
	if !n.isMaster && n.opened > 1 && !n.status.FounderOnly { // as in leadsGroup of package rules/cluster
		n.isMaster = true
		if n.c.mistake == forgetsTaken {
			n.taken = new(slotmove.Slots)
		}
		n.c.voted = n.claim(n.taken, n.least)
	}
	n.demoted = n.s.isReplica || !n.isMaster
}

func (n *node) newestEpoch() uint64 { return max(n.epochs[0], n.epochs[1], n.c.voted) }

// claim has a master claim its slots and further ones under an epoch that is newer than all that it knows, and than least.
func (n *node) claim(more *slotmove.Slots, least uint64) (epoch uint64) {
	const nodesMax = 16 // the low bits tell the epochs of two nodes apart, which the real bus does in a further step
	if !n.isMaster {
		return 0
	}
	epoch = (max(n.newestEpoch(), least)/nodesMax+1)*nodesMax + uint64(n.number)
	n.epochs[n.shard] = epoch
	for at := range slots {
		if more.Has(at) || n.owner[at] == n.shard {
			n.owner[at], n.released[at] = n.shard, false
		}
	}
	if n.c.trace != nil {
		n.c.trace("%v claims under epoch %d; owners %v", n.s, epoch, n.owner)
	}
	n.gossip()
	n.kick()
	return epoch
}

// gossip tells the other nodes which slots this master claims.
func (n *node) gossip() {
	if !n.isMaster || n.c.silent {
		return
	}
	said := n.chart
	for _, to := range n.c.nodes {
		if to != n && to.s.up && n.c.reaches(n, to) {
			to.s.later(n.c.delay(), func() { to.hear(n, &said) })
		}
	}
}

// hear takes over the claims of a master. The claim with the newer epoch counts.
func (n *node) hear(from *node, said *chart) {
	shard := from.shard
	epoch, before := said.epochs[shard], n.chart
	if epoch < n.epochs[shard] || shard == n.shard && n.isMaster && epoch == n.epochs[shard] {
		return
	}
	n.epochs[shard] = epoch
	if shard == n.shard && n.isMaster {
		n.isMaster = false
		n.demote()
		n.s.master = from.s.address()
		n.s.post(Follow{Master: n.s.master})
	}
	for at := range slots {
		switch claimed := said.owner[at] == shard; {
		case n.owner[at] == shard:
			n.released[at] = !claimed
		case claimed && (n.released[at] || epoch > n.epochs[n.owner[at]]):
			n.owner[at], n.released[at] = shard, false
		}
	}
	if n.owner != before.owner {
		n.kick()
		if n.c.trace != nil {
			n.c.trace("%v hears of epoch %d; owners %v", n.s, epoch, n.owner)
		}
	}
}

// list returns the key of a slot, nil if it does not exist.
func (n *node) list(at int) []uint64 {
	for _, entry := range slices.Backward(n.s.stream) {
		if c, ok := n.c.changes[entry]; ok && c.slot == at {
			return c.list
		}
	}
	return nil
}

// put changes the key of a slot for no client, unless the server is a replica.
func (n *node) put(at int, list []uint64) {
	if s := n.s; !s.isReplica {
		n.c.changes[s.write()] = change{at, list}
		s.pump()
	}
}

// request executes a client's read or write in some slot, and reports whether the node serves the slot.
func (n *node) request(write bool) bool {
	c, at := n.c, n.c.random.Intn(slots)
	if n.Opened() == 0 || !n.isMaster || n.owner[at] != n.shard || n.held != nil && n.held.Has(at) {
		return false
	}
	list, least := n.list(at), c.confirmed[at]
	if write {
		list = append(slices.Clip(list), c.count)
	}
	if n.s.request(write, func() {
		c.show(n, at, list, least)
		if write {
			c.confirmed[at] = max(c.confirmed[at], len(list))
		}
	}) && write {
		c.changes[n.s.stream[len(n.s.visible())-1]] = change{at, list}
	}
	return true
}

// clean deletes the keys of slots that the other shard serves, unless a move still needs them.
func (n *node) clean() {
	pending := n.m.Pending()
	for at := range slots {
		early := n.c.mistake == deletesEarly && pending.Moving.Has(at) && !pending.Coming.Has(at)
		if !n.demoted && (early || n.owner[at] != n.shard && !pending.Moving.Has(at)) && n.list(at) != nil {
			n.put(at, nil)
		}
	}
	if len(pending.Failed) > 0 {
		n.step(slotmove.Cleaned{Links: pending.Failed})
	}
}

func (n *node) Term() (on bool, epoch uint64, note string) {
	note = n.status.Group.Note
	if n.c.mistake == forgetsGone {
		book := slotmove.ParseLedger(note)
		book.Gone = nil
		note = book.Text()
	}
	if n.status.Established {
		epoch = n.status.Epoch
	}
	return n.status.Group.Name != "", epoch, note
}

func (n *node) Note(epoch uint64, text string) (reason string) {
	n.c.count++
	call, reason := Call(n.c.count), "timeout"
	n.await(func(done func()) {
		n.noting[call] = func(outcome string) { reason = outcome; done() }
		n.s.later(1000, done)
		n.s.later(0, func() { n.s.post(Note{call, epoch, text}) })
	})
	delete(n.noting, call)
	if n.c.trace != nil {
		n.c.trace("%v notes %s in epoch %d: %q", n.s, text, epoch, reason)
	}
	return reason
}

func (n *node) Protects() bool { return n.status.Established && n.status.Trouble == "" }

func (n *node) IsSoleMember() bool {
	return n.status.Standing == Leads && len(n.status.Group.Members) == 1
}

// AwaitShown does what a read does.
func (n *node) AwaitShown() (shown bool) {
	if n.c.mistake == takesUncommitted {
		return true
	}
	n.await(func(done func()) {
		n.s.later(1000, done)
		n.s.later(0, func() { n.s.request(false, func() { shown = true; done() }) })
	})
	return shown
}

func (n *node) Opened() uint64 {
	if _, epoch, _ := n.Term(); epoch == n.opened {
		return epoch
	}
	return 0
}

func (n *node) Lock() {
	for n.locked {
		n.await(func(done func()) { n.lockers = append(n.lockers, done) })
	}
	n.locked = true
}

func (n *node) Unlock() {
	for _, done := range n.lockers {
		done()
	}
	n.locked, n.lockers = false, nil
}

func (n *node) Standing() *slotmove.Standing {
	now := &slotmove.Standing{IsMaster: n.isMaster, Epoch: n.newestEpoch()}
	for at := range slots {
		if n.owner[at] == n.shard {
			now.Own.Add(at)
		}
	}
	return now
}

func (n *node) UnderWay() (names []string) {
	for _, j := range n.m.Jobs() {
		if !j.State.Ended() {
			names = append(names, j.Name.String())
		}
	}
	return names
}

// Serves is for slots that move key by key, which the simulation does not have.
func (n *node) Serves(string, int) bool { return false }

func (n *node) ServedElsewhereSince(some *slotmove.Slots, epoch uint64) *slotmove.Slots {
	served := new(slotmove.Slots)
	for at, owner := range n.owner {
		if some.Has(at) && owner != n.shard && n.epochs[owner] > epoch {
			served.Add(at)
		}
	}
	return served
}

func (n *node) AskShard(shard string, words []string) (answer string) {
	if n.c.mistake == inheritsBlindly {
		return "FREE"
	}
	number, _ := strconv.Atoi(shard) // the mover has written it
	return n.askShard(number, words)
}

func (n *node) Restore(claim *slotmove.Slots, book *slotmove.Ledger) error {
	n.least = book.Epoch
	if n.c.mistake == forgetsEpoch {
		n.least = 0
	}
	if claim.Len() > 0 && n.c.mistake != forgetsTaken || n.epochs[n.shard] < n.least {
		n.claim(claim, n.least)
	}
	return nil
}
