// Package engine executes commands: it parses batches of requests, finds their
// rows, takes the locks of their keys, runs the handlers, feeds the effects and
// counts. Any goroutine may execute: it owns a Worker and calls Worker.Serve for
// the input of a connection, or Worker.Do for one request.
//
//	input -> up to 16 requests -> rows and hashes of keys -> prefetch buckets
//	-> prefetch records -> for each: lock shards, handler, feed, unlock
//
// Between batches the same goroutine calls Worker.Tick, which does the
// background work in slices: steps of snapshots, and what package upkeep does.
//
// Lock order: gate < shard i < shard j>i < group < arena < feed ring.
//
// I1: all locks of a command are taken before its first effect and released
// after its last, so the order of the feed is a serial order of the commands.
// I2: a Worker belongs to one goroutine. I3: no handler runs while the gate is
// closed, but for the exclusive one that closed it. I4: a worker evicts keys when it
// holds no lock, before a batch or a command that may need memory, for a bounded time
// (engine/upkeep).
//
// The package must not open sockets or files, and reads no clock but the one it
// was given.
package engine

import (
	"sync"
	"sync/atomic"

	"kvorum/acl"
	"kvorum/base/clock"
	"kvorum/base/refusal"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/load"
	"kvorum/data/snapshot"
	"kvorum/engine/gate"
	"kvorum/engine/tally"
	"kvorum/engine/upkeep"
	"kvorum/feed"
	"kvorum/pubsub"
	"kvorum/resp"
	"kvorum/rules/cluster"
	"kvorum/script"
	"kvorum/tracking"
)

// Slow is a command that took longer than the slow log's threshold, or whose request or reply is large.
type Slow struct {
	Session  *command.Session
	Spec     *command.Spec
	Args     [][]byte // borrowed
	UnixMs   int64
	Duration int64 // microseconds that the command took; set for OnSlow only
	Bytes    int   // size of the request or the reply; set for OnLargeRequest and OnLargeReply only
}

// Hooks are the engine's calls to its surroundings. Any may be nil.
type Hooks struct {
	Host   *command.Host
	OnSlow func(Slow)
	// OnLargeRequest and OnLargeReply are told of commands of clients with at least Settings.LargeRequest or
	// Settings.LargeReply bytes. Called by executing goroutines and by Tasks.
	OnLargeRequest, OnLargeReply func(Slow)
	// OnLatency is told of commands and background work of at least
	// Settings.LatencyMs milliseconds. by is the command, nil for background work. Called by
	// executing goroutines.
	OnLatency func(event string, ms int64, by *command.LatencyCause)
	// ClientBytes returns the memory of all clients. It is called by executing
	// goroutines, once per batch when there is a memory limit.
	ClientBytes func() int64
	// ClientExcess returns how much of that clients are about to give back, as they
	// take more than they may. It is called by executing goroutines when memory is
	// short.
	ClientExcess func() int64
	// ClientShare returns the memory beyond which clients are closed although no directive says so; 0: there is no such limit.
	ClientShare func() int64
	// OnAttack is told of a client that speaks HTTP, which is then closed: a page
	// in a browser may be trying to reach a server that trusts its neighbours.
	OnAttack func(*command.Session)
	// OnProtocolError is told of input that is no request, from where it went wrong on,
	// borrowed. Its client is closed once it has its replies.
	OnProtocolError func(s *command.Session, err *resp.ProtocolError, input []byte)
	// Disown has the connection of a client end at once, without the replies that Serve, Finish or Resume is about to
	// return. Its loop calls it.
	Disown func(*command.Session)
	// OnScriptCut is told that EndAll cuts a script off, before its effects are dropped. No reply may leave from then on: it could
	// acknowledge a dropped write of the same transaction, or show the half-done work. Called by executing goroutines.
	OnScriptCut func()
	// Deliver takes the reply to a request that had to wait, on any goroutine and
	// under locks, for the loop of its session, which then calls Released.
	Deliver func(b *command.Waiter, reply []byte)
	// Push hands b, which nobody changes any more, to a client that caches: to the
	// Peer of its session. On any goroutine and under locks.
	Push func(owner any, b []byte)
	// Wake is told of a session whose request was Postponed with a PinWait and is to be
	// served again. On any goroutine, holding nothing. Without it, the caller of Serve
	// tries again itself.
	Wake func(s *command.Session)
	// EndRemoteWaits ends commands that wait for other servers, unless they are over in a moment, and those that begin before done
	// is called. Any goroutine.
	EndRemoteWaits func() (done func())
	// Hasten is told that the workers of event loops have background work that should not wait for its usual time:
	// Worker.Hasten is to be called on each loop, soon. On any goroutine, also while the world stands still.
	Hasten func()
	// OnEvent, for tests, is told of the keyspace events in place of the subscribers.
	OnEvent func(class uint32, event string, key []byte, db int)
	// OnStreamError is told of each error that a command of the master's stream ended with, also of a harmless one.
	// Under no locks of keys.
	OnStreamError func(StreamError)
	// OnFailedWrite is told that the master's stream ends in front of a write that has failed. It is called in the batch
	// of this write, perhaps under its locks.
	OnFailedWrite func(FailedWrite)
	// OnScriptLog takes the lines that scripts log; level is 0 (debug) to 3 (warning).
	OnScriptLog func(level int, text string)
	// HeapBytes returns the size of Go's heap, garbage included. It is called by executing
	// goroutines, again and again while a script runs.
	HeapBytes func() int64
	// HeapFull reports whether the process lacks the memory for so many more bytes of Go's heap. Executing goroutines call
	// it while a script that takes much memory runs. It may run a garbage collection.
	HeapFull func(more int64) bool
	// OnUnsaved is told that the master's stream changes data while RefuseWrites is in
	// force, before it does. Under no locks of keys.
	OnUnsaved func()
	// OnCommand is told of the commands that MONITOR shows, while Watch is on, under
	// the locks they ran with: in an order that all clients agree on. What it
	// returns, borrowed, is appended to the client's replies.
	OnCommand func(s *command.Session, spec *command.Spec, args [][]byte) []byte
	// Feed, for tests, takes the effects of all workers in place of Engine.Feed.
	// It is called under the locks of the keys concerned.
	Feed command.Effects
}

// Engine is the shared state of all executing goroutines.
type Engine struct {
	KS    *keyspace.Keyspace
	Table *command.Table
	Feed  *feed.Feed // disabled until somebody wants the effects
	Bus   pubsub.Bus
	// Scripts are the compiled scripts of clients.
	Scripts script.Cache
	// Functions are the compiled libraries of functions. Only an exclusive caller may use them.
	Functions *script.Functions
	Users     *acl.Users
	// Refusals are the newest errors that show a misconfigured application.
	Refusals refusal.Recent
	// Tracking is the clients that cache.
	Tracking        *tracking.Registry
	dialect         atomic.Uint32 // see SetDialect
	uncertain       atomic.Int64  // see CountUncertain
	*upkeep.Shared                // memory in use, expiry
	*tally.Register               // what all workers have counted

	clock    clock.Clock
	hooks    Hooks
	settings atomic.Pointer[Settings]
	gate     gate.Gate

	mu            sync.Mutex
	workers       []*Worker
	nextID        atomic.Uint64
	unusual       atomic.Uint32 // bits of serverstate.go
	kills         kills
	hot           atomic.Pointer[load.HotKeys] // counters of HOTKEYS; nil unless keys are being counted
	pauseEnd      atomic.Int64                 // Unix ms until which CLIENT PAUSE lasts
	noWrite       atomic.Pointer[string]
	scriptsRead   atomic.Bool                  // see CountScriptsAsReads
	refusal       atomic.Pointer[string]       // error reply for refused commands: QuorumState.Refusal
	view          atomic.Pointer[cluster.View] // state of the cluster for commands; nil: the server is no node of a cluster
	exclusiveView atomic.Pointer[cluster.View] // the last View of SetViewExclusive
	lease         atomic.Pointer[lease]        // see ServeUntil
	observer      keyspace.Observer            // told of changes that no worker makes
	long          longCommands
	working       workingMemory
	noUpkeep      atomic.Bool // no background work is done
	streamed      streamed

	masterScripts atomic.Bool // a master has sent scripts in its stream

	snapshots atomic.Pointer[[]*snapshot.Snapshot] // under way; nil: none
	slow      slowScripts
	hotSpots  [spotCount]spotQueue

	// KeyPositions says which keys may have uncommitted writes.
	KeyPositions KeyPositions

	largeReads [keyspace.ShardCount]largeReads // by shard
}

// feedWindow is the tail of the stream that stays readable while nobody asked
// for more.
const feedWindow = 1 << 20

// New returns an engine over a keyspace and a command table.
func New(ks *keyspace.Keyspace, table *command.Table, c clock.Clock, hooks Hooks) *Engine {
	e := &Engine{KS: ks, Table: table, Feed: feed.New(0, feedWindow), clock: c, hooks: hooks}
	e.gate.Init()
	e.KeyPositions.feed = e.Feed
	ks.IsGivenAway = e.isGivenAway
	e.Register = tally.NewRegister(len(table.Specs()))
	e.Functions = script.NewFunctions(command.RedisVersion, command.RedisVersionNumber)
	e.Users = acl.New(table.ForRules())
	e.Tracking = e.newTracking()
	e.Shared = upkeep.New(ks, c, e.Tracking, upkeep.Hooks{ClientBytes: hooks.ClientBytes, ClientExcess: hooks.ClientExcess})
	e.Apply(defaultSettings())
	ks.AdvanceClock(c.NowMs())
	e.long.init()
	e.slow.heapGrowthMax = heapGrowthMax
	return e
}

// NewSession returns the session of a new client.
func (e *Engine) NewSession(peer command.Peer) *command.Session {
	s := &command.Session{
		ID: e.nextID.Add(1), DB: e.KS.DB(0), Proto: 2, Peer: peer, User: e.Users.Default(), Created: e.clock.NowMs(),
	}
	s.LastSeen = s.Created
	s.Track = e.Tracking.Join(s.ID, peer)
	if e.Users.Open() {
		s.Flags |= command.Authenticated
	}
	return s
}

// NextSessionID returns a number that is larger than the IDs of all sessions so far, and not larger than the ID of any later session.
func (e *Engine) NextSessionID() uint64 { return e.nextID.Load() + 1 }

// EndSession releases what a session holds. By the worker's goroutine between
// batches; it passes the gate, as who is exclusive walks all watches.
func (w *Worker) EndSession(s *command.Session) {
	s.LeaveUser()
	if s.Abandon != nil {
		s.Abandon()
		w.e.KS.Pins.Recheck() // the command may be postponed
	}
	if s.Import != nil {
		s.Import.Ended()
	}
	if s.Sub != nil {
		w.e.Bus.Drop(s.Sub)
	}
	if s.Track != nil {
		w.e.Tracking.Leave(s.Track)
	}
	if s.Watcher == nil && s.PinWait == nil {
		return
	}
	w.place.enter()
	if s.Watcher != nil {
		w.e.KS.Unwatch(s.Watcher)
	}
	if s.PinWait != nil {
		w.e.endPinWait(s, s.PinWait)
		s.PinWait = nil
	}
	w.place.leave()
}

// ExclusiveUnlessBusy is Exclusive for a command that a client waits for. It does not wait for a script
// that runs for long: then fn does not run, and refusal is the error for the client.
func (e *Engine) ExclusiveUnlessBusy(fn func()) (refusal string) {
	if !e.gate.Stop(true) {
		if text := e.slow.refusal.Load(); text != nil {
			return *text
		}
		return errBusy
	}
	defer e.gate.Start()
	fn()
	return ""
}

// Totals returns the sum of all workers, ended ones included, without the
// histograms. The world stops for the microseconds that it takes; the caller is
// not in a batch.
func (e *Engine) Totals() (sum tally.Totals) {
	e.Exclusive(func() { sum = e.TotalsExclusive() })
	return sum
}

// ResetTotals zeroes the counts, as CONFIG RESETSTAT does. The caller is exclusive.
func (e *Engine) ResetTotals() {
	e.Register.Reset()
	e.Refusals.Reset()
	e.ResetExceeded()
	e.forgetSlots(func(int) bool { return true })
}

// Exclusive runs fn while no command executes. The caller is not in a batch and
// holds no locks; fn may read and change all data without any.
func (e *Engine) Exclusive(fn func()) {
	e.gate.Stop(false)
	defer e.gate.Start()
	fn()
}
