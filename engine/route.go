package engine

import (
	"math"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine/route"
	"kvorum/pubsub"
	"kvorum/rules/cluster"
)

// SetView has commands use a View from now on, unless they use a newer one: when it returns, no command
// uses an older one. The first call makes the server a node of a cluster. Not in a batch.
func (e *Engine) SetView(v *cluster.View) {
	e.announceSlots(v)
	for {
		old := e.view.Load()
		switch {
		case old != nil && !isNewer(v, old):
			return
		case old != nil && !route.Contains(&v.Own, &old.Own):
			e.Undisturbed(func() { e.SetViewExclusive(v) })
			return
		case e.view.CompareAndSwap(old, v):
			e.viewChanged(old, v)
			return
		}
	}
}

// SetViewExclusive is SetView for an exclusive caller.
func (e *Engine) SetViewExclusive(v *cluster.View) {
	e.announceSlots(v)
	if old := e.view.Load(); old == nil || isNewer(v, old) {
		e.view.Store(v)
		e.exclusiveView.Store(v)
		e.viewChanged(old, v)
	}
}

// hasKeys reports whether a View gives its node keys to serve, also those of a slot that is arriving. A replica counts: a group promotes
// it, and it expires keys, before it has the slots.
func hasKeys(v *cluster.View) bool { return v.HasSlots() || len(v.Importing) > 0 || v.Replica }

// announceSlots tells origin subscribers of the slots that a View brings, before commands use it.
func (e *Engine) announceSlots(v *cluster.View) {
	if old := e.view.Load(); hasKeys(v) && (old == nil || isNewer(v, old)) {
		e.Bus.EndIdleness(pubsub.HasNoSlots, old != nil && old.OK && !route.Contains(&old.Own, &v.Own))
	}
}

func (e *Engine) viewChanged(old, v *cluster.View) {
	if !hasKeys(v) {
		e.Bus.BeginIdleness(pubsub.HasNoSlots)
	}
	if hasKeys(e.view.Load()) { // another goroutine may have brought a newer View meanwhile
		e.Bus.EndIdleness(pubsub.HasNoSlots, false)
	}
	e.forgetMovedSlots(old, v)
	if old != nil && old.Held != nil {
		e.KS.Pins.Recheck() // long commands wait for the end of a handover,
		e.wakeLoops()       // and so do blocked clients whose keys are ready
	}
}

// isGivenAway reports whether this master is handing a slot over, or another one has it. The target of a migration has its copies by
// then, and would publish the expiry of a key a second time.
func (e *Engine) isGivenAway(s int) bool {
	v := e.view.Load()
	if v == nil || v.Replica || v.Importing[s] != nil {
		return false
	}
	owner := v.Owner(s)
	return v.Held != nil && v.Held.Has(s) || owner != nil && owner != v.Self
}

func isNewer(v, old *cluster.View) bool {
	return v.Number > old.Number || v.Number == old.Number && v.Holds > old.Holds
}

// ServeUntil sets until when the server serves the slots that its View gives to it, in ms of its clock's MonoNs. So a process
// that has stood still takes no writes before it knows whether another node does.
func (e *Engine) ServeUntil(ms int64) {
	l := &lease{until: ms, ticks: e.clock.Ticks(), unixMs: e.clock.NowMs()} // first the ticks: who is interrupted here gets less time
	l.end = math.MaxInt64
	if left := ms - e.clock.MonoNs()/clock.NsPerMs; left < leaseMax {
		l.end = l.ticks + e.clock.NsToTicks(left*clock.NsPerMs)
	}
	e.lease.Store(l)
}

const (
	leaseMax = 1 << 40 // ms; a longer lease never ends
	strayMs  = 50      // ms that wall time may differ from the ticks since the beginning of a lease
)

// lease is until when the server serves its slots. Commands have the ticks and the Unix time at hand. The ticks go on while the
// process stands still, and while a virtual machine is paused, but on some machines not during a suspension.
type lease struct {
	until  int64 // ms of Clock.MonoNs
	end    int64 // ticks at that time
	ticks  int64 // at the beginning
	unixMs int64 // at the beginning
}

func (l *lease) holds(ticks, unixMs int64, c *clock.Clock) bool {
	if l == nil || ticks >= l.end {
		return false
	}
	// Otherwise somebody has set the time, or the ticks have stood still.
	stray := unixMs - l.unixMs - c.TicksToNs(ticks-l.ticks)/clock.NsPerMs
	return stray < strayMs && stray > -strayMs || c.MonoNs()/clock.NsPerMs < l.until
}

// routing sends requests away that other nodes of a cluster serve.
type routing struct {
	route.Router
	*conditions
	e         *Engine
	ctx       *command.Ctx
	time      *workerTime
	locks     *lockSet
	finder    *keyFinder
	admission *admission
	scripts   *knownScripts
	keys      []keyspace.Key // what a request names that has a slot, if these are not the keys of its row
}

// leased reports whether the server may serve the slots of a View at the end of the last command.
func (r *routing) leased(v *cluster.View) bool {
	return !needsLease(v) || r.e.lease.Load().holds(r.time.last, r.ctx.Now, &r.e.clock)
}

// leasedNow is leased for the newest View and the present time.
func (e *Engine) leasedNow() bool {
	return !needsLease(e.view.Load()) || e.lease.Load().holds(e.clock.Ticks(), e.clock.NowMs(), &e.clock)
}

func needsLease(v *cluster.View) bool { return v != nil && v.OK && !v.Replica && v.HasSlots() }

// present returns the View for commands that begin now.
func (r *routing) present() *cluster.View {
	v := r.e.view.Load()
	if r.leased(v) {
		return v
	}
	return v.Stop() // until the node itself notices
}

// disown ends the connection of a client whose requests have changed data after another node may have taken the slots over:
// the process has stood still since it checked the requests. The client must not believe the replies. In a batch.
func (r *routing) disown(s *command.Session) {
	if !r.leased(r.e.view.Load()) {
		r.e.disown(s)
	}
}

// disown ends the connection of a client without its pending replies.
func (e *Engine) disown(s *command.Session) {
	if s.Flags&(command.Internal|command.MasterLink) == 0 && e.hooks.Disown != nil {
		e.hooks.Disown(s)
	}
}

// View returns the View that commands use, nil if the server is no node of a cluster.
func (e *Engine) View() *cluster.View { return e.view.Load() }

// Elsewhere returns the error of a request that waits for keys which this node of a cluster does not
// serve any more, "" if it still does. On the client's loop.
func (e *Engine) Elsewhere(s *command.Session, w *command.Waiter) string {
	return route.Waiting(e.view.Load(), e.hooks.Host, s, w)
}

// misrouted replies a redirection, or an error, if this node of a cluster does not serve the request, and
// reports whether it did.
func (r *routing) misrouted(s *command.Session, spec *command.Spec, flags command.Flags, args [][]byte, keys []keyspace.Key) bool {
	r.Begin(s, spec)
	if s.Flags&(command.Internal|command.MasterLink) != 0 {
		return s.Import != nil && r.strays(s, spec, args, keys)
	}
	channels := false // all that has a slot is a sharded channel
	switch {
	case spec.Mode == command.Transaction && s.Txn != nil && !s.Txn.Failed:
		flags |= s.Txn.Flags
		r.keys = r.keys[:0]
		channels = r.settings.AsRedis8 && flags&command.Write == 0 && !s.Txn.Scripts
		for i := range s.Txn.Queue {
			queued, before := &s.Txn.Queue[i], len(r.keys)
			r.keys = r.finder.appendSlotted(r.keys, queued.Spec, queued.Args)
			isChannel := queued.Spec.NamesChannels() && queued.Spec.Flags&command.PubSub != 0
			channels = channels && (isChannel || len(r.keys) == before)
		}
		keys = r.keys
	case spec.WhileSubscribed && s.Sub != nil && s.Sub.IsOrigin(): // it subscribes to shard channels before their slots arrive
		keys = nil
	case spec.NamesChannels():
		channels = flags&command.PubSub != 0
		r.keys = r.finder.appendSlotted(r.keys[:0], spec, args)
		keys = r.keys
	}
	text := r.Check(s, spec, flags&command.Write != 0, channels, r.settings.Route, keys)
	if text == "" && r.View.Held != nil && r.mayUseAnySlot(s, spec, args) {
		text = route.Wait
	}
	if text == "" && r.Moves() && s.Txn != nil && !spec.AtOnce && (!s.Txn.Selects || r.e.KS.DBCount() == 1) && !r.e.hooks.Host.InGroup() {
		// A client that queues the command gets ASK at once, and not only when it sends EXEC. Behind a queued SELECT
		// only EXEC finds out in which database the keys are. With min-sync-replicas EXEC decides, too: the client would take the
		// whole transaction to the target, where another of its keys may be a copy that does not count yet.
		r.locks.lock(keys)
		text = r.Elsewhere(s, spec, args, r.settings.Route, keys, r.ctx.Now)
		r.locks.unlock()
	}
	if text != "" {
		r.sendAway(s, spec, text)
	}
	return text != ""
}

// mayUseAnySlot reports whether a request runs scripts that may use other keys than those that it names.
func (r *routing) mayUseAnySlot(s *command.Session, spec *command.Spec, args [][]byte) bool {
	if s.Txn != nil {
		return spec.Mode == command.Transaction && s.Txn.Scripts
	}
	return spec.RunsScripts && !r.scripts.isConfined(spec, args)
}

// beginScript prepares for the commands of a script. Unless it is part of a transaction, this is the last moment at which the end of
// the lease can stop it.
func (r *routing) beginScript(s *command.Session, db *keyspace.DB, keys []keyspace.Key) {
	if r.View != nil && s.Flags&command.InExec == 0 {
		r.View = r.present()
	}
	r.BeginScript(db, keys)
}

// inScript returns the error of a command of a script that this node does not serve, "" if it does. oneSlot says that all
// keys of the script must have the same slot.
//
// A script keeps its View, as a transaction does: an error here would leave half of its writes, which replicas would apply, too.
// If the lease ends meanwhile, disown keeps the reply from the client.
func (r *routing) inScript(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key, oneSlot bool) string {
	if v := r.e.exclusiveView.Load(); v != nil && isNewer(v, r.View) { // so it is from an earlier command of this script or transaction
		r.View = r.present()
	}
	if spec.NamesChannels() {
		r.keys = r.finder.appendSlotted(r.keys[:0], spec, args)
		keys = r.keys
	}
	return r.InScript(s, spec, args, r.settings.Route, oneSlot, keys, r.ctx.Now)
}

// strays replies an error if a session that brings the keys of some slots wants to do anything else, and
// reports whether it did.
func (r *routing) strays(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) bool {
	text := r.Stray(s.Import, spec, args, keys)
	if text != "" {
		s.Flags |= command.CloseAfterReply
		r.admission.refuse(s, spec, text)
	}
	return text != ""
}

// gone replies a redirection if keys of the request, which are locked, have moved to another node, and
// reports whether it did. The caller has to unlock the keys.
func (r *routing) gone(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) bool {
	if r.View == nil {
		return false
	}
	text := r.Elsewhere(s, spec, args, r.settings.Route, keys, r.ctx.Now)
	if text != "" {
		r.sendAway(s, spec, text)
	}
	return text != ""
}

// again is misrouted and gone for a long command that is about to pin its keys, which are locked. It only returns the error.
func (r *routing) again(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) string {
	if r.View == nil || s.Flags&command.MasterLink != 0 {
		return ""
	}
	r.Begin(s, spec)
	if text := r.Check(s, spec, spec.Flags&command.Write != 0, false, r.settings.Route, keys); text != "" {
		return text
	}
	return r.Elsewhere(s, spec, args, r.settings.Route, keys, r.ctx.Now)
}

// ofWaiter is again for a blocked write that is about to be served. That can be long after the write that it has waited for, if its
// keys were pinned. Not all of its keys need to be locked.
func (r *routing) ofWaiter(b *command.Waiter) string {
	if r.View == nil || b.Spec.Flags&command.Write == 0 || r.View.Own.Has(keyspace.SlotOf(b.Keys[0].Hash)) {
		return ""
	}
	running := r.Router
	defer func() { r.Router = running }()
	for _, k := range b.Keys {
		if !r.locks.holds(keyspace.ShardOf(k.Hash)) {
			r.Begin(&b.Copy, b.Spec)
			return r.Check(&b.Copy, b.Spec, true, false, r.settings.Route, b.Keys)
		}
	}
	return r.again(&b.Copy, b.Spec, b.Args, b.Keys)
}

// sendAway replies the error of a request that this node does not serve, and ends its transaction. If nobody
// knows yet who serves the request, it is postponed.
func (r *routing) sendAway(s *command.Session, spec *command.Spec, text string) {
	s.LastCmd = spec
	if text == route.Wait {
		s.Flags |= command.Postponed
		return
	}
	if spec.Mode == command.Transaction {
		r.admission.abort(s, text)
	} else if s.Txn != nil {
		s.Txn.Failed = true
	}
	if r.View != nil && r.View.Fenced { // ioredis knows only the active site, and returns to its seeds when it has lost all those nodes
		s.Flags |= command.CloseAfterReply
	}
	r.admission.reply(s, spec, text)
}

// forgetAsking ends what ASKING said: it is about the next command, or the next transaction.
func forgetAsking(s *command.Session, spec *command.Spec) {
	if s.Flags&command.AskedFor != 0 && s.Txn == nil && (spec == nil || spec.Name != "asking") {
		s.Flags &^= command.AskedFor
	}
}
