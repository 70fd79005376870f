package engine

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/tracking"
)

// Clients that cache. While anybody tracks, the shards tell of each change: to the
// worker whose command it is, and to nobody's in between (keyspace.Observer). Then
//
//   - a client that tracks gets what has come for it before the reply to its next
//     command, once the keys are locked: nothing in a reply is newer than the
//     invalidations in front of it;
//   - what it reads is remembered under the same locks;
//   - what its own command changed it is told behind the reply, or behind EXEC's.

// catchUps is how often a command gives its locks back to deliver messages that have
// come for its client meanwhile, before it delivers them under the locks.
const catchUps = 2

// newTracking returns the registry of clients that cache.
func (e *Engine) newTracking() *tracking.Registry {
	e.observer.Changed = func(_ int, k keyspace.Key) { e.Tracking.Changed(k, &tracking.Actor{}, false) }
	return tracking.New(e.KS, tracking.Hooks{
		Push: e.hooks.Push,
		Begin: func() {
			e.KS.SetObservers(&e.observer)
			e.unusual.Or(tracked)
		},
		End: func() {
			e.KS.SetObservers(nil)
			e.unusual.And(^tracked)
		},
	})
}

// RetireTracking ends what tracking costs if nobody tracks any more. The caller is in
// no batch.
func (e *Engine) RetireTracking() {
	if e.unusual.Load()&tracked != 0 && e.Tracking.Counts().Clients == 0 {
		e.Exclusive(func() { e.Tracking.Retire() })
	}
}

// cacheTracker is what a worker does for clients that cache.
type cacheTracker struct {
	*conditions
	e        *Engine
	ctx      *command.Ctx
	out      *output
	locks    *lockSet
	script   *runningScript
	observer keyspace.Observer // learns of the changes that this worker makes
	actor    tracking.Actor
	batch    tracking.Batch
	trims    int // times in a row that forgetting tracked keys was not enough
}

// init prepares a worker for being told of changes.
func (ct *cacheTracker) init() {
	ct.actor.Batch = &ct.batch
	ct.observer.Changed = func(_ int, k keyspace.Key) {
		// To Redis, the client of a script is another one: BCAST tells it of the changes in spite of NOLOOP.
		asked := !ct.ctx.Unasked && !ct.script.runs()
		ct.e.Tracking.Changed(k, &ct.actor, asked)
	}
	ct.ctx.Tracking, ct.ctx.Actor = ct.e.Tracking, &ct.actor
}

// beforeCommand is called before a command while anybody tracks, without locks.
func (ct *cacheTracker) beforeCommand(s *command.Session) {
	ct.trim()
	if s.Flags&command.GetsPushes != 0 {
		ct.out.pushFirst(s)
	}
}

// trimEffort is the number of keys that are forgotten at a time when too many are
// remembered; each time that it was not enough adds as many.
const trimEffort = 100

// trim keeps the number of keys that are remembered within the limit.
func (ct *cacheTracker) trim() {
	limit := ct.settings.TrackingMax
	if !ct.e.Tracking.Over(limit) {
		ct.trims = 0
		return
	}
	ct.trims++
	if ct.e.Tracking.Trim(limit, trimEffort*ct.trims, ct.ctx.Rng) {
		ct.trims = 0
	}
}

// begin is called with the locks of a command's keys, all of which are held. It
// returns what lockFor did, perhaps for locks taken anew.
func (ct *cacheTracker) begin(s *command.Session, writes bool, keys, held []keyspace.Key) (all []keyspace.Key, ok bool) {
	if s.Flags&command.Tracking != 0 && s.Inbox != nil {
		for n := 0; s.Inbox.Waiting(); n++ {
			if n == catchUps {
				ct.out.pushFirst(s)
				break
			}
			ct.locks.unlock()
			ct.out.pushFirst(s)
			if held, ok = ct.locks.lockFor(s, writes, keys, 0); !ok {
				return nil, false
			}
		}
	}
	ct.actor.Client = s.Track
	ct.observe()
	return held, true
}

// observe has the changes in the locked shards told to the worker.
func (ct *cacheTracker) observe() { ct.locks.lendObservers(&ct.observer) }

// observeShard is observe for one more shard.
func (ct *cacheTracker) observeShard(shard int) { ct.e.KS.LendObserver(shard, &ct.observer) }

// observeLater sets whether the shards that handlers lock for themselves tell the worker of changes.
func (ct *cacheTracker) observeLater(on bool) {
	ct.ctx.Observer = nil
	if on {
		ct.ctx.Observer = &ct.observer
	}
}

// remember notes what a command that reads has read, under the locks of its keys.
func (ct *cacheTracker) remember(s *command.Session, spec *command.Spec, keys []keyspace.Key) {
	if s.Flags&command.Tracking == 0 || spec.Flags&command.ReadOnly == 0 || spec.Flags&command.PubSub != 0 || spec.RunsScripts {
		return
	}
	mode, caching := s.Track.Mode(), s.Flags&command.Caching != 0
	if mode == nil || mode.Bcast || mode.OptIn && !caching || mode.OptOut && caching {
		return
	}
	for i := range keys {
		if ct.locks.holds(keyspace.ShardOf(keys[i].Hash)) {
			ct.e.Tracking.Remember(s.Track, keys[i])
		}
	}
}

// notifyOwn lets the client learn behind the reply what its command has changed.
func (ct *cacheTracker) notifyOwn(s *command.Session) {
	if ct.actor.HasOwn() {
		s.Pushes = ct.e.Tracking.Own(&ct.actor, s.Pushes)
		s.Flags |= command.Pushed
	}
}

// end is called before the locks are given back.
func (ct *cacheTracker) end() {
	ct.actor.Client = nil
	ct.locks.returnObservers()
}

// beginExclusive and endExclusive are begin and end for an exclusive command.
func (ct *cacheTracker) beginExclusive(s *command.Session) {
	ct.actor.Client = s.Track
	ct.e.KS.LendObservers(&ct.observer)
}

func (ct *cacheTracker) endExclusive() {
	ct.actor.Client = nil
	ct.e.KS.ReturnObservers()
}

// beginLong and endLong are for a long command of a session: its client gets messages about its own changes as others do.
func (ct *cacheTracker) beginLong(s *command.Session) {
	ct.actor.Client, ct.actor.OffLoop = s.Track, true
}

func (ct *cacheTracker) endLong() { ct.actor.Client, ct.actor.OffLoop = nil, false }

// beginWaiter has the changes told as those of a client that has waited for keys, until endWaiter gets the result.
func (ct *cacheTracker) beginWaiter(s *command.Session) (running tracking.Actor) {
	running = ct.actor
	ct.actor = tracking.Actor{Client: s.Track, Batch: running.Batch}
	return running
}

// endWaiter ends beginWaiter. It appends what the client learns of its own changes to its reply, if the client was served.
func (ct *cacheTracker) endWaiter(running tracking.Actor, served bool) {
	if served && ct.actor.HasOwn() {
		ct.out.B = ct.e.Tracking.Own(&ct.actor, ct.out.B)
	}
	ct.actor = running
}

// forgetCaching ends what CLIENT CACHING said: it is about the next command that is no
// CLIENT, or the next transaction.
func forgetCaching(s *command.Session, spec *command.Spec) {
	if s.Flags&command.Caching != 0 && s.Txn == nil && (spec == nil || !isClient(spec)) {
		s.Flags &^= command.Caching
	}
}

func isClient(spec *command.Spec) bool {
	const name = "client"
	return spec.Name == name || spec.Parent != nil && spec.Parent.Name == name
}

// Broadcasts reports whether changes wait for Broadcast. By the worker's goroutine, as
// Broadcast.
func (w *Worker) Broadcasts() bool { return !w.tracker.batch.Empty() && !w.coroutine.away }

// Broadcast tells the clients that listen to prefixes what has changed since the last
// call, in one message for each prefix. Called before the replies to the commands that
// did it are written, at the end of the loop's round. Do and Replicate, which run outside of loops, call it themselves.
//
// COMPAT: tracking-bcast: loops tell of their own changes.
func (w *Worker) Broadcast() {
	if !w.coroutine.away {
		w.e.Tracking.Broadcast(&w.tracker.batch)
	}
}
