package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	clusternode "kvorum/nodes/cluster"
	"kvorum/nodes/driver"
	groupnode "kvorum/nodes/quorum"
	replnode "kvorum/nodes/repl"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/quorum"
	"kvorum/rules/repl"
)

// The driver of a server's group (min-sync-replicas). It imitates the queue, the disk and the sockets of package nodes/quorum, and takes
// its decisions from product code. In a server each machine has its own goroutine, so here each step between two machines is delayed at
// random.

const (
	syncLeaseMs   = 500    // min-sync-lease
	syncTimeoutMs = 2000   // min-sync-timeout
	removeMs      = 20_000 // repl-timeout, after which a master removes an absent member
	askTimeoutMs  = 1500   // for a request to another member
	orderWaitMs   = 30_000 // for the outcome of an order
	scheduleMax   = 4      // longest wait of a goroutine for a CPU, ms
)

// group is the part of one server process that belongs to synchronous replication.
type group struct {
	commits
	n      *node
	host   *syncHost
	cfg    quorum.Config
	m      *quorum.Machine
	core   *driver.Core[quorum.View, quorum.Event, quorum.Action]
	status *quorum.Status // what the other machines see; it lags while actions are carried out

	queue    []quorum.Event
	todo     []quorum.Action
	outcomes []quorum.Outcome // held until the status is published
	busy     bool             // an event or its actions are under way
	tickAt   int64

	calls    quorum.Call
	orders   map[quorum.Call]func() // what follows the outcome of each order
	refusal  string                 // why the last order has failed
	requests []*request             // of other members, not answered yet
	opened   term                   // in a cluster: the term in which the node may serve slots
}

// term is an epoch of a group.
type term struct {
	group string
	epoch uint64
}

// startGroup is called before the data are loaded. master is the configured one.
func (n *node) startGroup(master quorum.Address) {
	w := n.w
	g := &group{n: n, host: w.sync.hosts[n.id], status: &quorum.Status{Standing: quorum.Off}, orders: map[quorum.Call]func(){}}
	n.group = g
	g.cfg = g.config(g.host.member != nil && g.host.member.m.SiteState().Role != bus.SiteActive)
	g.startCommits()

	var state quorum.State
	if g.host.groupFile != nil {
		var err error
		state, err = quorum.ParseState(g.host.groupFile)
		if err != nil {
			w.fail("node %d does not load its group file: %v", n.id, err)
		}
	}
	rejoins := g.on() && state.Group.Name != ""
	if rejoins {
		from := cmp.Or(master, quorum.Address{Host: "127.0.0.1", Port: g.cfg.At.Port})
		n.changeMachine(func() { n.m.FollowBound(from.Host, from.Port) })
		g.status.Rejoining = true
	}
	if rejoins || g.on() && master.Host == "" {
		g.closeIfPlain()
	}

	g.m = quorum.New(g.cfg, state, w.rnd.Uint64())
	g.core = driver.New[quorum.View, quorum.Event, quorum.Action](g.m, g, false)
	g.post(quorum.Started{Master: master})
}

func (g *group) config(withdrawn bool) quorum.Config {
	cfg := quorum.Config{
		LeaseMs: syncLeaseMs, RemoveMs: removeMs, At: quorum.Address{Port: g.n.w.ports + g.n.id}, Cluster: g.host.member != nil, Withdrawn: withdrawn,
		Resigns: g.n.w.fast && g.host.member != nil,
	}
	witness := g.n.w.sync.witness
	cfg.IsWitness = witness == quorum.Address{Host: hostIP, Port: cfg.At.Port}
	if !withdrawn && !g.host.async && !cfg.IsWitness {
		cfg.K, cfg.Witness = g.n.w.sync.k, witness
	}
	return cfg
}

// withdraw takes a node out of synchronous replication while it is not active in its site, or ends this.
func (g *group) withdraw(on bool) {
	if on == g.cfg.Withdrawn {
		return
	}
	g.cfg = g.config(on)
	link := g.n.m.Link()
	if !on && link.Host == "" {
		g.closeIfPlain()
	}
	g.post(quorum.Configured{Config: g.cfg, Master: quorum.Address{Host: link.Host, Port: link.Port}})
}

// on reports whether the group decides about the role of the server. g may be nil.
func (g *group) on() bool { return g != nil && (g.cfg.K > 0 || g.status.Standing != quorum.Off) }

// View implements driver.World.
func (g *group) View() (v quorum.View) {
	if n := g.n; g.on() {
		v = groupnode.ViewOf(replnode.ProgressOf(n.m, g.acknowledged))
		v.ReplID, v.End, v.Empty = n.m.Saved(), n.end(), !hasKeys(n.log)
		v.Logged, v.GrantedAt = true, g.grantedAt
		v.AOF = quorum.AOF{OwnerToken: fmt.Sprint(g.host.damages), Current: true, Synced: math.MaxInt64}
		v.Acks = g.tracker.Acks(g.nowNs())
	}
	if mb := g.host.member; mb != nil {
		v.Place = clusternode.PlaceOf(mb.m.Self().ID, mb.view)
	}
	return v
}

// Do implements driver.World. The machine needs none of the other three methods.
func (g *group) Do(a quorum.Action) { g.todo = append(g.todo, a) }
func (g *group) Write()             {}
func (g *group) Sync()              {}
func (g *group) Hasten()            {}

// soon runs something as another goroutine of the server would.
func (g *group) soon(run func()) { g.n.later(int64(g.n.w.rnd.Intn(scheduleMax)), run) }

func (g *group) post(e quorum.Event) {
	g.queue = append(g.queue, e)
	if !g.busy {
		g.busy = true
		g.soon(g.next)
	}
}

// order gives the machine an order, and calls done when it has ended, or takes too long.
func (g *group) order(event func(quorum.Call) quorum.Event, done func()) {
	g.calls++
	call := g.calls
	g.orders[call] = done
	g.post(event(call))
	g.n.later(orderWaitMs, func() { g.endOrder(call) })
}

func (g *group) endOrder(call quorum.Call) {
	if done := g.orders[call]; done != nil {
		delete(g.orders, call)
		done()
	}
}

// changeMaster is REPLICAOF, or the like order of the cluster.
func (g *group) changeMaster(master quorum.Address, sender groupnode.Sender, foreign bool, done func()) {
	g.order(func(call quorum.Call) quorum.Event { return groupnode.OrderFor(call, master, sender, foreign) }, done)
}

// next gives the machine the next event or Tick, or sets the timer.
func (g *group) next() {
	now, deadline := g.n.w.now, g.m.Deadline()
	g.busy = len(g.queue) > 0 || deadline <= now
	switch {
	case len(g.queue) > 0:
		e := g.queue[0]
		g.queue = g.queue[1:]
		g.core.Step(now, e)
		g.carryOut()
	case deadline <= now:
		g.core.Tick(now)
		g.carryOut()
	case deadline != g.tickAt && deadline != math.MaxInt64:
		g.tickAt = deadline
		g.n.later(deadline-now, func() {
			if !g.busy {
				g.next()
			}
		})
	}
}

// carryOut does the actions one after the other, and then publishes the status.
func (g *group) carryOut() {
	for len(g.todo) > 0 {
		a := g.todo[0]
		g.todo = g.todo[1:]
		switch a := a.(type) {
		case quorum.Log:
			g.n.w.note("group %d: %s", g.n.id, a.Text)
		case quorum.Ask:
			g.ask(&a)
		case quorum.Answer:
			g.answer(&a)
		case quorum.Outcome:
			g.outcomes = append(g.outcomes, a)
		default:
			g.n.w.act(g.n.id)
			g.soon(func() { g.change(a) })
			return
		}
	}

	g.publishStatus()
	for _, o := range g.outcomes {
		g.refusal = o.Reason
		if o.Reason != "" {
			g.n.w.note("group %d: The order is refused: %s", g.n.id, o.Reason)
		}
		g.soon(func() { g.endOrder(o.Call) })
	}
	g.outcomes = nil
	g.next()
}

// change carries out an action that ends with the event Done.
func (g *group) change(a quorum.Action) {
	n, done := g.n, g.done
	switch a := a.(type) {
	case quorum.Save:
		n.later(int64(n.w.rnd.Intn(saveMax)), func() {
			g.host.groupFile = nil
			if a.State.ID != "" {
				g.host.groupFile = a.State.Text()
			}
			g.soon(done)
		})
	case quorum.Serve:
		g.serve(a.Rule, done)
	case quorum.Replicate:
		g.acknowledgeTo(quorum.Replicate{})
		n.step(repl.Bind{Host: a.From.Host, Port: a.From.Port, ReplID: a.ReplID, Least: a.Least, Any: a.Any})
		g.acknowledgeTo(a)
		done()
	case quorum.AssignReplID:
		n.step(repl.NameData{})
		done()
	case quorum.Promote:
		g.acknowledgeTo(quorum.Replicate{})
		n.step(repl.Promote{ReplID: a.ReplID, Alone: a.Alone})
		done()
	default:
		n.w.fail("unknown action %T", a)
	}
}

func (g *group) done() {
	g.core.Step(g.n.w.now, quorum.Done{})
	g.carryOut()
}

func (g *group) publishStatus() {
	before := *g.status
	*g.status = g.m.Status()
	if g.host.member != nil && g.status.AffectsCluster(&before) {
		g.soon(g.host.member.groupChanged)
		g.soon(g.openSlots)
	}
}

// hear is given the actions of replication that concern the group. g may be nil.
func (g *group) hear(a repl.Action) {
	if !g.on() {
		return
	}
	switch a := a.(type) {
	case repl.Apply:
		g.soon(g.acknowledge)
	case repl.AskToLead:
		g.post(quorum.HandOver{To: quorum.Address{Host: a.Host, Port: a.Port}})
	case repl.RoleChanged:
		if !a.Replica && g.tracker.Mode() == quorum.Plain {
			g.closeIfPlain()
			g.post(quorum.Lead{})
		}
	}
}

// request is a REPLCONF GROUP between two servers.
type request struct {
	from   *group
	asked  quorum.Call // its number at the sender
	served quorum.Call // its number at the receiver
	ended  bool
}

// end gives the sender the answer or the error, whichever comes first.
func (q *request) end(e *quorum.Answered) {
	if !q.ended {
		q.ended, e.Call = true, q.asked
		q.from.post(*e)
	}
}

func (g *group) ask(a *quorum.Ask) {
	w, q := g.n.w, &request{from: g, asked: a.Call}
	g.n.later(askTimeoutMs, func() { q.end(&quorum.Answered{Reason: "timeout"}) })

	a.Message.At.Host = g.n.ip
	w.transmit(g.n.id, a.To.Port-w.ports, func() {
		to := w.server(a.To.Port).group
		if to.n.dead || w.rejects(g.n.id, to.n.id) {
			to.reply(q, &quorum.Answered{Reason: "connection refused"})
			return
		}
		to.calls++
		q.served = to.calls
		to.requests = append(to.requests, q)
		to.post(quorum.Asked{Call: q.served, Message: a.Message})
	})
}

func (g *group) answer(a *quorum.Answer) {
	i := slices.IndexFunc(g.requests, func(q *request) bool { return q.served == a.Call })
	g.reply(g.requests[i], &quorum.Answered{Message: a.Message})
	g.requests = slices.Delete(g.requests, i, i+1)
}

func (g *group) reply(q *request, e *quorum.Answered) {
	g.n.w.transmit(g.n.id, q.from.n.id, func() { q.end(e) })
}

// hangUp closes the connections of other members, because the process ends.
func (g *group) hangUp() {
	for _, q := range g.requests {
		g.reply(q, &quorum.Answered{Reason: "connection reset"})
	}
}

// transmit delivers a message between two hosts. TCP retransmits it for a while, so it may arrive after its sender has given up.
func (w *world) transmit(from, to int, arrive func()) {
	var try func(backoffMs int64)
	try = func(backoffMs int64) {
		switch {
		case w.open(from, to):
			arrive()
		case backoffMs < 2*askTimeoutMs:
			w.after(backoffMs, func() { try(2 * backoffMs) })
		}
	}
	w.after(w.delay(), func() { try(4 * resendMs) })
}
