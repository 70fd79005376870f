package engine

import (
	"math"

	"kvorum/base/rng"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/engine/route"
	"kvorum/engine/tally"
	"kvorum/engine/upkeep"
	"kvorum/resp"
)

// More, as need from Serve, says that complete requests are left in the input:
// the caller writes the replies, gives others a turn and calls again.
const More = -1

// Worker is the context of one executing goroutine: its scratch, its counters,
// its flag at the gate.
type Worker struct {
	e *Engine

	// What each command uses. Small fields that are used together are neighbours: they share cache lines.
	place place
	conditions
	recorder recorder
	time     workerTime
	calls    serveCalls
	turn     spotTurn
	yieldAt  int64 // ticks at which Serve returns
	out      output
	locks    lockSet
	ctx      command.Ctx
	totals   tally.Worker
	finder   keyFinder
	batch    batch

	// SingleUse lets Serve destroy the large arguments that it has stored: its caller does
	// not read the input that was consumed.
	SingleUse bool
	// LendInput is called in Serve when a large request goes on in a Task. It reports whether its arguments
	// stay where they are until Finish has returned; otherwise the worker copies them. May be nil.
	LendInput func() bool
	// Direct lets Serve write large strings to the socket itself; the replies that it returns lack these bytes. May be nil.
	Direct DirectWriter

	rng  rng.Rand
	long *offLoop            // command that this worker runs in slices; nil on event loops
	left *command.Unfinished // the running command, if it has just left the loop

	awaitsEviction bool // the running request has just been postponed for eviction

	// What some commands use. Parts that run commands themselves have the worker; others have only what they need of it.
	admission   admission         // whether a command may run
	route       routing           // requests that other nodes of a cluster serve
	reporter    reporter          // slow and large commands, and the load of keys
	events      eventPublisher    // keyspace events
	tracker     cacheTracker      // clients that cache
	waiters     waiterQueue       // clients that wait for keys
	transaction transaction       // EXEC
	scripting   scripting         // EVAL
	coroutine   scriptCoroutine   // batches that run scripts
	master      masterStream      // requests of a master
	ticker      ticker            // times of background work
	maintainer  upkeep.Maintainer // expiry, eviction, compaction
	host        maintainerHost    // what maintainer uses of the worker
}

// conditions are what all commands of a batch run under.
type conditions struct {
	settings *Settings
	unusual  uint32 // states that requests are checked for: paused, loading, monitored
	relays   bool   // the commands are those of a master's stream, which is passed on as it is
	loads    bool   // the commands are those of an AOF: memory limits do not count
}

// limits returns the limits of what a session may send. proto-max-bulk-len is for clients:
// what a master or the AOF holds was taken under the settings of its time.
func (c *conditions) limits(s *command.Session) resp.Limits {
	l := c.settings.Limits
	if s.Flags&command.Internal != 0 {
		l.MaxBulk = math.MaxInt64
	}
	return l
}

// NewWorker returns a worker for the calling goroutine, until Close.
func (e *Engine) NewWorker() *Worker {
	w := &Worker{e: e, place: e.newPlace()}
	w.init() // before others see it
	w.ctx.OnLoop(w.goOff)
	e.mu.Lock()
	e.workers = append(e.workers, w)
	e.mu.Unlock()
	return w
}

// init makes what a worker works with.
func (w *Worker) init() {
	e := w.e
	id := e.nextID.Add(1)
	w.rng.Seed(id*0x9e3779b97f4a7c15 ^ uint64(e.clock.NowMs()))
	w.totals.Init(len(e.Table.Specs()))
	e.Register.Add(&w.totals)
	w.ctx = command.Ctx{W: &w.out.Writer, KS: e.KS, Host: e.hooks.Host, World: e, Bus: &e.Bus, Users: e.Users, Rng: &w.rng, St: &w.totals.Stats, OnEvent: e.hooks.OnEvent}
	w.ctx.Refusals = &e.Refusals
	w.out.Writer = resp.Writer{InPieces: true, Whole: replyWhole, Large: w.ctx.CheckSoon}
	if w.ctx.OnEvent == nil {
		w.ctx.OnEvent = w.events.publish
	}
	w.locks.e, w.events.ctx = e, &w.ctx
	w.recorder = recorder{Ring: e.Feed.NewRing(), e: e, ctx: &w.ctx}
	w.reporter = reporter{e: e, conditions: &w.conditions, ctx: &w.ctx, out: &w.out}
	w.reporter.meter = meter{id: id, finder: keyFinder{ks: e.KS}}
	w.reporter.meter.random.Seed(id)
	w.time.clock, w.time.ctx = &e.clock, &w.ctx
	w.finder = keyFinder{ks: e.KS}
	w.batch.table, w.batch.finder = e.Table, &w.finder
	w.admission = admission{conditions: &w.conditions, e: e, ctx: &w.ctx, out: &w.out, totals: &w.totals, recorder: &w.recorder, route: &w.route}
	w.transaction = transaction{w: w, e: e}
	w.waiters = waiterQueue{w: w, e: e}
	w.route = routing{
		Router: route.New(e.hooks.Host, e.KS), conditions: &w.conditions, e: e, ctx: &w.ctx, time: &w.time, locks: &w.locks, finder: &w.finder,
		admission: &w.admission, scripts: &w.scripting.known,
	}
	w.tracker = cacheTracker{conditions: &w.conditions, e: e, ctx: &w.ctx, out: &w.out, locks: &w.locks, script: &w.scripting.runningScript}
	w.host.w = w
	w.maintainer.Init(e.Shared, &w.host, &w.ctx, &w.totals.Counts, &w.totals.Dirty)
	w.master = masterStream{w: w, e: e}
	w.ticker = ticker{e: e, calls: &w.calls}
	w.scripting = scripting{w: w, e: e, known: knownScripts{conditions: &w.conditions, e: e}}
	w.coroutine = scriptCoroutine{w: w}
	w.tracker.init()
	w.ctx.OnRemoval = w.recorder.noteRemoval
	w.ctx.Held, w.ctx.ServeLater = w.locks.holds, w.waiters.serveLater
	w.ctx.Feed, w.ctx.ReplyLarge = e.hooks.Feed, w.replyLarge
	w.ctx.FindScript = w.scripting.known.scriptOf
	w.ctx.Scripts, w.ctx.RunScript = &e.Scripts, w.scripting.runScript
	w.ctx.Functions, w.ctx.RunFunction, w.ctx.ScriptHost = e.Functions, w.scripting.runFunction, &w.scripting
	w.settings = e.Settings()
}

// Close ends the worker; its counts stay in the engine's totals.
func (w *Worker) Close() {
	w.coroutine.close()
	w.e.gate.Unregister(w.place.flag)
	w.maintainer.Leave()
	w.quit()
}

// quit takes the worker off the engine's list.
func (w *Worker) quit() {
	w.recorder.Close()
	w.e.Register.Retire(&w.totals)
	w.e.mu.Lock()
	defer w.e.mu.Unlock()
	for i, have := range w.e.workers {
		if have == w {
			w.e.workers = append(w.e.workers[:i:i], w.e.workers[i+1:]...)
			break
		}
	}
}

// begin prepares a batch: settings, time, gate.
func (w *Worker) begin() {
	w.place.enter()
	w.adoptNew()
	w.time.begin(w.e.clock.Ticks())
	w.refreshState()
}

// end ends a batch and lets its effects into the stream.
func (w *Worker) end() {
	if len(w.waiters.late) > 0 && w.unusual&slowScript == 0 {
		w.waiters.serveLate()
	}
	w.totals.Publish()
	w.place.leave()
	w.turn.handOver()
	if w.recorder.on || w.relays {
		w.recorder.send()
	}
}

// updateFeeding begins or ends the recording of the effects of the worker's commands, as the role
// of the server and the readers of the feed want it now. A worker that executes a master's stream
// records none, except those of scripts: the stream itself is passed on.
func (w *Worker) updateFeeding() {
	w.recorder.set(w.e.feeds() && (!w.relays || w.master.scripted))
}

// adoptNew takes over the settings in force if they are not the worker's.
func (w *Worker) adoptNew() {
	if s := w.e.settings.Load(); s != w.settings || w.ctx.Settings == nil {
		w.adopt(s)
	}
}

// changesView are the flags of commands behind which the next command of the same batch may
// meet other settings, another role of the server or another amount of free memory.
const changesView = command.Admin | command.Grows

// renew reads again what a batch reads at its beginning. It follows a command with a flag of
// changesView, so that what that command has changed holds for the next one of the batch.
func (w *Worker) renew(s *command.Session) {
	limits := w.settings.Limits
	w.adoptNew()
	w.refreshState()
	w.maintainer.RecheckMemory()
	if w.settings.Limits != limits {
		s.Flags |= command.RecheckMemory // the requests behind are parsed already
	}
}

// adopt takes over settings.
func (w *Worker) adopt(s *Settings) {
	w.settings = s
	w.ctx.Settings = &s.Settings
	w.scripting.busyThreshold = w.e.busyThreshold(s)
	w.reporter.adopt()
	if !w.loads {
		w.maintainer.Adopt(&s.Memory)
	}
	w.maintainer.AdoptCompression(&s.Memory)
	w.time.setAccess()
}

// Serve executes the requests in in, all unconsumed input of a client, appends
// the replies to out and returns it. consumed bytes of in are done with; need is
// the total that the next request wants, counted from the first byte not
// consumed, 0 when unknown. Serve returns early when the replies have grown
// large, when the client has had an event loop for serveNs, when the session is to be closed, when a Task must run first, when a
// request waits for keys, when a script is suspended, or when CLIENT PAUSE or eviction postpones a
// request, which is then not consumed.
func (w *Worker) Serve(s *command.Session, in, out []byte) (consumed, need int, replies []byte) {
	if w.coroutine.away {
		return w.coroutine.standIn.Serve(s, in, out)
	}
	w.out.begin(out, s.Proto)
	w.out.fullAt = len(out) + outMax
	w.calls.all++
	w.beginTurn(s, len(in))
	w.begin()
	w.limitServing()
	dirty := w.totals.Dirty
	s.LastSeen = w.ctx.Now
	pinWait := s.PinWait // the first request waited for pinned keys and is tried again
	limits := w.limits(s)
	if w.maintainer.Limited() {
		w.maintainer.CheckMemory()
	}
	for consumed < len(in) {
		limits.Unauth = w.needsAuth(s)
		n, used, more, perr := w.batch.parse(&s.Parser, in[consumed:], &limits)
		need, w.batch.count = more, n
		w.calls.noteWork(&w.batch, n, used)
		w.batch.prefetch(s.DB)
		w.e.KeyPositions.prefetch(w.batch.keys)
		w.turn.see(w.batch.keys)
		w.reporter.expect(used)
		ran := 0
		switch {
		case w.coroutine.suspendable(s):
			ran = w.coroutine.run(s, n)
			if w.coroutine.away {
				return w.coroutine.leave(s, consumed, pinWait)
			}
		case used < mem.SingleUseMin:
			ran = w.run(s, n)
		default:
			ran = w.runLarge(s, n, in[consumed:consumed+used])
		}
		if ran < n || s.Halted() || s.Flags&command.RecheckMemory != 0 {
			consumed += w.batch.size(ran)
			s.Parser.Reset()
			need = 0
			if w.retriesAfterEviction(s) {
				need = More
				break
			}
			if s.Halted() || s.Flags&command.Postponed != 0 {
				break
			}
			w.renew(s)
			s.Flags &^= command.RecheckMemory
			limits = w.limits(s)
		} else {
			consumed += used
			if perr != nil {
				w.protocolError(s, perr, in[consumed:])
				consumed = len(in)
				break
			}
			if n == 0 || n < batchMax && !limits.Unauth {
				break
			}
		}
		if consumed < len(in) && w.shouldYield() {
			need = More
			break
		}
	}
	w.turn.predict(s)
	s.NetIn += uint64(consumed)
	w.totals.NetIn += uint64(consumed)
	w.totals.NetOut += uint64(len(w.out.B) - len(out))
	w.endServe(s, pinWait, w.totals.Dirty != dirty)
	return consumed, need, w.out.end()
}

// serveNs is for how long an event loop executes one client's pipeline before it serves others. That also bounds a turn at a hot spot.
// A whole input buffer of cheap commands takes less, so their replies still wait for one fsync or commit.
const serveNs = 4_000_000

// limitServing starts the time of serveNs.
func (w *Worker) limitServing() {
	w.yieldAt = math.MaxInt64
	if w.place.flag.Loop {
		w.yieldAt = w.time.in(serveNs)
	}
}

// shouldYield reports whether Serve has to leave the rest of a pipeline to its next call.
func (w *Worker) shouldYield() bool { return w.out.isFull() || w.OutOfTime() }

// OutOfTime reports whether Serve has used up serveNs.
func (w *Worker) OutOfTime() bool { return w.time.last >= w.yieldAt }

// endServe ends the last batch of Serve.
func (w *Worker) endServe(s *command.Session, pinWait *keyspace.PinWait, wrote bool) {
	if pinWait != nil {
		w.e.endPinWait(s, pinWait)
	}
	if wrote && w.route.View != nil {
		w.route.disown(s)
	}
	w.end()
	if wrote && w.e.snapshots.Load() != nil {
		w.pause()
	}
}

// needsAuth reports whether the client has still to authenticate.
func (w *Worker) needsAuth(s *command.Session) bool {
	return s.Flags&command.Authenticated == 0 && !w.e.Users.Open()
}

// run executes the first n prepared requests in order and returns how many it
// executed.
func (w *Worker) run(s *command.Session, n int) int {
	b := &w.batch
	for i := range n {
		b.running, w.out.replyAt = i, len(w.out.B)
		if w.shouldYield() && i > 0 {
			return i // others need not wait for all replies of a batch
		}
		req, spec, keys := b.request(i)
		if p := &b.prepared[i]; int(p.to) > b.fetched {
			b.prefetchRest(s.DB, p)
		}
		if spec != nil && spec.PrefetchArg > 0 && i+1 < n {
			w.ctx.Next = b.nextElement(i)
		}
		w.execute(s, spec, req.Args, keys)
		if w.ctx.Next != nil {
			w.ctx.Next = nil
		}
		if s.Task != nil || s.Flags&command.AfterRequest != 0 {
			if s.Flags&command.Postponed != 0 {
				return i
			}
			w.out.mute(s)
			forgetCaching(s, spec)
			forgetAsking(s, spec)
			if s.Flags&command.GetsPushes != 0 {
				w.out.push(s)
			}
			if s.Halted() || s.Flags&command.RecheckMemory != 0 {
				return i + 1
			}
		}
	}
	return n
}

// runLarge is run for requests that are large, in input. If it is a single one, and only its
// handler reads the arguments, their memory is given back while they are stored.
func (w *Worker) runLarge(s *command.Session, n int, input []byte) (ran int) {
	if n != 1 || !w.SingleUse || w.ctx.Feed != nil || w.unusual != 0 || s.Txn != nil {
		return w.run(s, n)
	}
	mem.SingleUse(input)
	ran = w.run(s, n)
	mem.EndSingleUse(input)
	return ran
}

// protocolError replies to in, which begins with what is no request.
func (w *Worker) protocolError(s *command.Session, err *resp.ProtocolError, in []byte) {
	if w.e.hooks.OnProtocolError != nil {
		w.e.hooks.OnProtocolError(s, err, in[min(s.Parser.Checked(), len(in)):])
	}
	if !s.Muted() {
		w.out.ProtocolErr(err)
	}
	w.totals.Errors++
	w.totals.CountError("-ERR")
	s.Flags |= command.CloseAfterReply
}

// Do executes one request, a long command's Task included, and returns the
// reply. The bytes are the caller's. It waits while long commands have pinned what it
// is to change.
func (w *Worker) Do(s *command.Session, args ...[]byte) []byte {
	for {
		seq := w.e.KS.Pins.Seq()
		reply := w.do(s, args)
		if w.retriesAfterEviction(s) {
			continue
		}
		if s.PinWait == nil {
			w.Broadcast()
			return reply
		}
		s.Flags &^= command.Postponed
		w.e.KS.Pins.Await(seq)
	}
}

// DoUnrenamed is Do for a command that only reads, named as it is without rename-command.
func (w *Worker) DoUnrenamed(s *command.Session, args ...[]byte) []byte {
	table := w.batch.table
	w.batch.table = table.Unrenamed()
	defer func() { w.batch.table = table }()
	return w.Do(s, args...)
}

func (w *Worker) do(s *command.Session, args [][]byte) []byte {
	w.out.begin(nil, s.Proto)
	pinWait := s.PinWait
	w.begin()
	if w.maintainer.Limited() {
		w.maintainer.CheckMemory()
	}
	w.batch.empty()
	w.batch.prepare(0, args)
	_, spec, keys := w.batch.request(0)
	w.execute(s, spec, args, keys)
	if pinWait != nil {
		w.e.endPinWait(s, pinWait)
	}
	w.end()
	reply := w.out.end()
	if s.Task != nil {
		reply = w.RunTask(s, reply)
	}
	return reply
}
