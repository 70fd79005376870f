package engine

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine/route"
	"kvorum/resp"
)

// Requests that wait for keys.
//
//	handler ── Block ──► block: into the queues of its keys, under their locks
//	a later command of anybody changes a key ──► its shard has a ready queue
//	same goroutine, same locks, after the command ──► serve: the handler again, for
//	the one who waits longest ──► Hooks.Deliver: the reply goes to its loop
//
// So nobody gets between a push and the client that waited for it. Who serves
// touches a copy of the session: its loop goes on with the session itself.

// waiterQueue is what a worker does for clients that wait for keys.
type waiterQueue struct {
	w    *Worker
	e    *Engine
	late []lateKey // changed keys whose waiting clients have not been served yet
	text []byte    // scratch: the name of a group, or a reply
}

// wait lets the request wait if its handler wants it to. The keys are locked.
func (wq *waiterQueue) wait(s *command.Session) {
	c := &wq.w.ctx
	again, group := c.Retry.AgainMs(), c.Retry.Group()
	from, to, until, args, ok := c.Retry.TakeBlock()
	if !ok {
		return
	}
	b := &command.Waiter{Sess: s, Copy: copyForOthers(s), Spec: c.Spec, UntilMs: until, AgainMs: again}
	b.Owner = b
	b.Copy.Ran = 0
	b.Copy.Unfinished = nil // it may lie in an earlier Waiter, which this one must not keep alive
	b.Gone = c.Spec.WaitsGone
	b.Args, _ = command.CopyArgs(args)
	b.Keys = wq.w.finder.append(b.TwoKeys[:0], b.Spec, b.Args)
	b.More = b.Keys[to:]
	if from > 0 {
		b.More = slices.Concat(b.Keys[:from], b.More)
	}
	c.DB.Wait(&b.Wait, b.Keys[from:to], wq.groupName(b, group))
	if sameArgs := &args[0] == &c.Args[0]; sameArgs {
		b.Unfinished = command.Unfinished{Spec: b.Spec, Args: b.Args, BriefTask: b.Spec.BriefTask}
		wq.w.left = &b.Unfinished
	}
	s.Wait = b
	s.Flags |= command.Blocked
}

// groupName adds to the argument of BlockInGroup all else that decides whether a request is served or refused. The result is borrowed.
func (wq *waiterQueue) groupName(b *command.Waiter, group []byte) []byte {
	if group == nil {
		return nil
	}
	name := binary.LittleEndian.AppendUint32(wq.text[:0], uint32(b.Copy.Flags))
	name = resp.AppendBulk(resp.AppendCommandStrings(name, b.Copy.User.Name()), group)
	for _, k := range b.Keys {
		name = resp.AppendBulk(name, k.Bytes)
	}
	wq.keepText(name)
	return name
}

// keepText keeps the memory of some text as the scratch, and reports whether it did: not if it is large.
func (wq *waiterQueue) keepText(text []byte) bool {
	const textKept = 4 << 10
	if cap(text) > textKept {
		return false
	}
	wq.text = text
	return true
}

// serve serves those who wait for keys that the running command has changed.
// The shards of keys are locked, or all are.
func (wq *waiterQueue) serve(keys []keyspace.Key) {
	if !wq.e.KS.Waits() || (wq.w.unusual&stopReads != 0 && admit(wq.w.unusual, 0, unblocked) == mustWait) {
		return
	}
	for again := true; again; {
		again = false
		if wq.w.locks.all || isEveryShard(keys) {
			for shard := wq.e.KS.NextReadyShard(0); shard >= 0; shard = wq.e.KS.NextReadyShard(shard + 1) {
				again = wq.serveShard(shard) || again
			}
			continue
		}
		for i := range keys {
			again = wq.serveShard(keyspace.ShardOf(keys[i].Hash)) || again
		}
	}
}

// serveShard serves those who wait for keys of a locked shard, and reports whether
// anybody was: then other keys may have changed.
func (wq *waiterQueue) serveShard(shard int) (served bool) {
	for {
		ready, ok := wq.e.KS.Ready(shard)
		if !ok {
			return served
		}
		for wait := ready.Next(); wait != nil; wait = ready.Next() {
			b := wait.Owner.(*command.Waiter)
			if e := b.Copy.DB.Find(ready.Key()); !b.Gone && (!e.OK() || e.Expired(wq.w.ctx.Now)) {
				// Others have taken everything. The client may also wait for a key at which somebody has waited longer.
				wait.Unserved()
				if !ready.AnyGone() {
					break // there is nothing for those behind it either
				}
				continue
			}
			outcome := waiterPutOff
			if !wq.pinnedFor(b) {
				outcome, _ = wq.serveOne(b)
			}
			if outcome == waiterServed {
				wait.Served()
				served = true
				continue
			}
			wait.Unserved()
			if outcome == waiterFoundNothing {
				ready.Drained()
			}
			if outcome == waiterPutOff {
				wq.serveLater(b.Copy.DB, ready.Key())
				break // nobody overtakes it
			}
		}
	}
}

// pinnedFor reports whether a long command reads one of the keys of a request that waits,
// or is about to read it when a transaction is over: to serve the request may change it.
func (wq *waiterQueue) pinnedFor(b *command.Waiter) bool {
	if !wq.e.KS.Pins.Any() {
		return false
	}
	for _, k := range b.Keys {
		if wq.w.locks.holds(keyspace.ShardOf(k.Hash)) && wq.e.KS.Pins.Has(k) {
			return true
		}
	}
	return false
}

// lateKey is a key of a database: somebody waits for it, and is to look at it again.
type lateKey struct {
	db  *keyspace.DB
	key keyspace.Key
}

// serveLater has those who wait for a key looked at once the running command is over
// and its locks are free: an expired or evicted key is gone, or to serve them takes
// locks that it does not have.
func (wq *waiterQueue) serveLater(db *keyspace.DB, k keyspace.Key) {
	k.Bytes = append([]byte(nil), k.Bytes...)
	wq.late = append(wq.late, lateKey{db, k})
}

// takeLate returns the keys that serveLater was told, and forgets them.
func (wq *waiterQueue) takeLate() (list []lateKey) {
	list, wq.late = wq.late, nil
	return list
}

// serveLate does what serveLater was told, with the locks that it takes. The worker
// is in a batch and holds no lock.
func (wq *waiterQueue) serveLate() {
	for _, l := range wq.takeLate() {
		keys := []keyspace.Key{l.key}
		wq.w.locks.lock(keys)
		held := wq.w.locks.lockMore(keys, 0)
		if wq.e.KS.Pins.HasAny(held) {
			wq.late = append(wq.late, l) // a long command reads one of them: after another batch
			wq.e.long.pinned.Store(true)
			wq.e.long.wakeReplies()
		} else {
			l.db.Signal(l.key)
			wq.serve(held)
		}
		wq.w.locks.unlock()
	}
}

// waiterOutcome is the result of a try to serve a request that waits.
type waiterOutcome uint8

const (
	waiterServed       waiterOutcome = iota // or refused: it has its reply
	waiterFoundNothing                      // its handler has blocked again
	waiterPutOff                            // it takes a lock more, or waits for pins or the handover of its slot
	waiterDisconnects                       // it was not tried, because its connection is about to end
)

// serveOne tries to serve one request that waits, which is the caller's to try. againMs is what the handler has passed to BlockAgainAt.
func (wq *waiterQueue) serveOne(b *command.Waiter) (outcome waiterOutcome, againMs int64) {
	// COMPAT: acl-waiting: its connection is about to end.
	if b.Copy.User.Gone() || wq.e.AwaitsKill(&b.Copy) {
		return waiterDisconnects, 0
	}
	away := wq.w.route.ofWaiter(b)
	if away == route.Wait {
		return waiterPutOff, 0
	}
	if away == "" { // the callers have ruled out that it must wait
		away = wq.w.admission.errorOf(wq.w.admission.decide(unblocked, &b.Copy, b.Spec, b.Spec.Flags, 0), b.Spec)
	}
	c := &wq.w.ctx
	saved, out := *c, wq.w.out.Writer
	wq.w.out.Writer = resp.Writer{Proto: b.Copy.Proto, B: wq.text[:0]} // the reply is handed over in one piece
	c.Serving = true
	if wq.w.long != nil {
		c.OnLoop(nil) // nothing gives way while others are served
	}
	actor := wq.w.tracker.beginWaiter(&b.Copy)
	errors, recorder := wq.w.totals.Errors, wq.w.recorder
	if wq.w.relays && wq.e.feeds() { // what a replica's client does to a key is no part of the master's stream
		wq.w.recorder.set(true)
	}
	if text, _ := wq.w.admission.refusal(&b.Copy, b.Spec, b.Args, b.Keys, b.Spec, atTopLevel); text != "" {
		b.Refused = true
		wq.w.out.Err("-NOPERM " + text)
	} else if away != "" {
		b.Refused = true
		wq.w.out.Err(away)
	} else {
		wq.w.call(&b.Copy, b.Spec, b.Args, b.Keys)
	}
	againMs = c.Retry.AgainMs()
	_, _, _, _, blocked := c.Retry.TakeBlock()
	missed := c.Retry.TakeMissed()
	wq.w.recorder = recorder // the Feed of c is restored with it
	wq.w.tracker.endWaiter(actor, !blocked)
	reply := wq.w.out.B
	wq.w.totals.Errors = errors // what was replied counts when it reaches its loop
	buf, buf2 := c.Buf, c.Buf2
	*c, wq.w.out.Writer = saved, out
	c.Buf, c.Buf2 = buf, buf2
	if blocked && missed {
		return waiterPutOff, againMs
	}
	if blocked {
		return waiterFoundNothing, againMs
	}
	if wq.keepText(reply) {
		reply = bytes.Clone(reply)
	}
	wq.e.hooks.Deliver(b, reply)
	return waiterServed, 0
}

// againPauseMs is how long ServeAgain puts a request off that cannot be tried now.
const againPauseMs = 100

// PutOff moves the AgainMs of a request that cannot be tried at nowMs.
func PutOff(b *command.Waiter, nowMs int64) { b.AgainMs = nowMs + againPauseMs }

// ServeAgain tries to serve a request whose AgainMs has come, and sets the next one. No command of a client
// has caused this write, so it is put off while clients may not write. The caller is on the session's loop,
// whose worker this is, and in no batch.
func (w *Worker) ServeAgain(b *command.Waiter) {
	w.time.readSoon()
	w.begin()
	defer w.end()
	PutOff(b, max(w.ctx.Now, b.AgainMs))
	if w.admission.decide(retried, &b.Copy, b.Spec, b.Spec.Flags|command.Write, slotsFrozen.when(w.e.Frozen())) != mayRun {
		return
	}
	w.locks.lock(b.Keys)
	defer w.locks.unlock()
	if w.waiters.pinnedFor(b) || !b.Try() {
		return
	}
	outcome, againMs := w.waiters.serveOne(b)
	if outcome == waiterServed {
		b.Served()
		return
	}
	b.Unserved()
	if againMs != 0 {
		b.AgainMs = againMs
	}
}

// Released ends what is left of a wait that is over: the places in queues. The
// caller is on the session's loop, whose worker this is, and in no batch; it passes
// the gate, as who is exclusive walks all queues.
func (w *Worker) Released(s *command.Session) {
	if b := s.Wait; b != nil {
		if s.Unfinished != nil {
			s.Unfinished.Refused = b.Refused
		}
		s.Ran |= b.Copy.Ran & command.Acted
		w.place.enter()
		w.e.KS.Leave(&b.Wait)
		w.place.leave()
		s.Wait = nil
		s.Flags &^= command.Blocked
	}
}
