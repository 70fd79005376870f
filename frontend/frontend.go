// Package frontend is everything about the connections of clients: the listening sockets, the
// event loops, the session of each connection, passwords and protected mode, limits of memory,
// output and idle time, requests that wait for keys, messages, MONITOR, CLIENT PAUSE, and replies
// that wait for the AOF.
//
//	socket ─► netloop.Loop ─► handler.Serve ─► engine.Worker ─► replies ─► held for the AOF? ─► socket
//
// A Frontend is built in two steps, because the engine and the Frontend call each other: New and
// Hook come before the engine is made, Attach comes after. Then Sockets.Listen opens the sockets, and
// Start begins to serve clients.
//
// Who may call what: New, Hook, Attach, FollowConfig, Sockets.Listen, Start, Shutdown and Close are
// called one after the other; the methods that implement command.ClientHost as command.ClientHost
// says. All other comments name the goroutine. "On its loop" means: in a callback of the event
// loop that serves the client, or in a function that was given to Post of this loop.
//
// I1: only the goroutine of its loop touches a Client; other goroutines use Post or EachClient.
// I2: no loop waits for another loop, except in throttlePublish, whose time is bounded. H1 and H2
// about held replies are in heldreplies.go.
//
// The package must not know how data get to the disk or to replicas. It calls Replicas for
// connections of replicas, and ReleaseReplies tells it how much the AOF has.
package frontend

import (
	"context"
	"sync"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/client/resolve"
	"kvorum/command"
	"kvorum/config"
	"kvorum/engine"
	"kvorum/netloop"
	"kvorum/pubsub"
	"kvorum/rules/quorum"
)

// Replicas is the part of replication that handles the connections of replicas. Methods with a
// Client argument are called on its loop.
type Replicas interface {
	// Heard gets the input of a replica before it is served: an empty line shows that the replica
	// is alive.
	Heard(cl *Client, in []byte)
	// Answered gets the reply to a request of a replica. It is not sent, because replicas expect
	// no replies.
	Answered(cl *Client, reply []byte)
	// Gone is called when the connection of a replica has ended.
	Gone(cl *Client)
	// AwaitAcks is called when a client begins to wait for acknowledgements of replicas
	// (Session.Acks).
	AwaitAcks(cl *Client)
	// ForgetAcks is called when a client's wait for acknowledgements is over.
	ForgetAcks(w *command.Waiter)
	// MasterLink returns a copy of the session that executes the stream of the master, or nil if
	// there is no link to a master. Any goroutine.
	MasterLink() *command.Session
}

// Outgoing is the owner of a connection to another server that an event loop has taken over (netloop.Loop.Adopt).
// The loop calls its methods.
type Outgoing interface {
	// Opened is called once, before the other methods.
	Opened(c *netloop.Conn)
	// Heard takes input, which is borrowed, and returns how many bytes are done with. The rest comes again in front
	// of more input.
	Heard(in []byte) int
	// Ended is called when the connection is closed.
	Ended()
}

// Options are what New needs.
type Options struct {
	FixedFileLimit bool // the limit of open files belongs to another program, and is never raised

	Config   *config.Config
	ConfigMu sync.Locker // guards Config once clients are served
	Log      *logx.Logger
	Clock    clock.Clock
	// Guard runs a goroutine of the frontend; l is the event loop if it is a loop's goroutine,
	// else nil.
	Guard func(l *netloop.Loop, run func())
	// Stopped is closed when the program ends.
	Stopped <-chan struct{}

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}

// Frontend holds all connections of clients.
type Frontend struct {
	Options
	eng      *engine.Engine
	replicas Replicas
	net      *netloop.Server
	loops    []*loopState
	stats    counters

	proxy ProxyPort // nil without cluster-plain-port

	Sockets  Sockets
	Memory   ClientMemory
	CronIdle CronIdle
	Reserve  Reserve
	Pacer    Pacer
	// Slowlog is the log of slow commands.
	Slowlog Slowlog
	// LargeRequests and LargeReplies are the logs large-request and large-reply of COMMANDLOG.
	LargeRequests, LargeReplies Slowlog

	monitors  monitors
	outLimits atomic.Pointer[outputLimits]
	recent    recent
	idleSec   atomic.Int64 // the directive timeout, in seconds
	blocked   atomic.Int64 // clients that wait for keys, for replicas or for the end of CLIENT PAUSE
	timed     atomic.Int64 // length of all deadlines: clients that wait until a certain time

	clients         atomic.Int64 // open connections, without refused ones
	maxClients      atomic.Int64
	nodeLinks       atomic.Int64 // see NoteLinks
	maxInput        atomic.Int64 // client-query-buffer-limit
	keepAlive       atomic.Int64 // tcp-keepalive in seconds
	protected       atomic.Bool  // protected-mode
	replyCapacities replyCapacities
	sizesFixed      atomic.Bool // clients keep the sizes of their buffers: DEBUG PAUSE-CRON

	lastAttackMs atomic.Int64   // when a client that speaks HTTP was last logged
	lastAcceptMs atomic.Int64   // when the last failed accept was logged
	tasks        sync.WaitGroup // goroutines of long commands
	durable      holdState      // replies that wait for the AOF (heldreplies.go)
	commits      Commits        // replies that wait for replicas (commitwait.go)
	stall        stallState     // replies that may wait for a successor (stall.go)

	replaced atomic.Pointer[replacement] // nil unless the server is a former master (dismiss.go)

	lastHandshakeMs atomic.Int64 // when the last failed TLS handshake was logged
}

// loopState is what a Frontend keeps for one event loop. Only counts and memory may be read
// outside of the loop.
type loopState struct {
	f          *Frontend
	loop       *netloop.Loop
	worker     *engine.Worker
	sessions   map[uint64]*Client
	roster     roster
	postponed  []*Client     // clients that CLIENT PAUSE keeps waiting, the first one first
	pacing     loopPacing    // writers that wait for lagging replicas
	probations []*probation  // connections above maxclients that may be those of other servers, the oldest first
	inbox      *pubsub.Inbox // messages for the clients of the loop
	deadlines  deadlines     // clients that wait for keys until a certain time
	suspended  *Client       // client whose script runs for long
	serving    *Client       // client whose requests are being executed; the crash report shows it
	direct     directReplies
	counts     loopCounts
	memory     footprints
	holders    holders // clients with held replies
	delivery   delivery
	delivering bool              // true while deliverPushes runs
	batchWait  quorum.CommitWait // condition that all messages of the running deliverPushes wait for
}

// Client is a connection with its session. Only its loop may touch it, except for the atomic
// fields.
type Client struct {
	*command.Session
	Conn   *netloop.Conn
	state  *loopState  // state of the loop that serves the connection
	local  LocalClient // nil unless the client has come through cluster-plain-port
	closed bool
	// closedByServer is true if the server has ended the connection, not the client.
	closedByServer bool
	reservedFor    caller      // whose place in Reserve the connection has; callerUnknown: none
	mayEndStream   bool        // while the client is Paced: the end of its stream does not drop its write
	gone           atomic.Bool // the connection has ended; read by the goroutine of a long command

	rosterIndex     int32     // index in roster.list
	deadlineIndex   int32     // index in loopState.deadlines during a wait with a deadline; -1 when the deadline has passed
	seenIn, seenOut uint32    // bytes that were buffered at the last visit of the sweep, modulo 2^32
	softSince       uint32    // Unix seconds since when the client's output has been over the soft limit; 0 if it is not
	unaskedSince    uint32    // the same for unasked
	counted         footprint // memory of the client that is included in loopState.memory
	peakSince       int64     // Unix ms since when Session.ReplyPeak has been measured

	unfinished atomic.Int64 // bytes of the reply that the client's long command is making
	unasked    int          // upper bound for the pending output that is not replies but messages (see noteUnasked)

	held       held   // replies that wait for the AOF, or for replicas
	generation uint32 // value of Commits.generation when the client's newest requests began, or its oldest muted write
	mutedWrite bool   // with min-sync-replicas: a write has had no reply, so the next reply acknowledges it
	midReply   bool   // a long command has sent or held a part of its reply
	sliced     bool   // the rest of a pipeline waits for a later round
	slicedUsec uint32 // how long the pipeline had waited before this round; while sliced, minus the time of its last round
	waitUsec   int32  // how long the running long command had waited to begin, in microseconds; -1 without one
}

// New makes a Frontend without an engine. It does nothing before Attach.
func New(o Options) *Frontend {
	f := &Frontend{Options: o}
	f.monitors.f = f
	f.commits.f, f.commits.wanted = f, make(chan struct{}, 1)
	f.Memory.f, f.Memory.evictNow = f, make(chan struct{}, 1)
	f.CronIdle.over = make(chan struct{}, 1)
	f.replyCapacities.peakMs.Store(command.ReplyPeakMs)
	return f
}

// Hook sets the hooks of an engine that the Frontend implements.
func (f *Frontend) Hook(h *engine.Hooks) {
	h.ClientBytes, h.ClientExcess = f.Memory.BaseBytes, f.Memory.excess
	h.OnSlow, h.OnAttack, h.OnProtocolError, h.OnCommand = f.recordSlow, f.logAttack, f.logProtocolError, f.monitors.report
	h.OnLargeRequest = func(slow engine.Slow) { f.record(&f.LargeRequests, slow) }
	h.OnLargeReply = func(slow engine.Slow) { f.record(&f.LargeReplies, slow) }
	h.Deliver, h.Push, h.Wake, h.Hasten, h.Disown = f.Deliver, f.pushTracked, f.wake, f.hasten, f.CloseClient
	h.OnScriptCut = f.Silence
}

// Attach makes the event loops, each with a worker of the engine. processors is the number of
// processors that this process may use.
func (f *Frontend) Attach(eng *engine.Engine, replicas Replicas, processors int) (err error) {
	f.eng, f.replicas = eng, replicas
	wanted, _ := netloop.ParseIOUring(f.Config.Enum("io-uring")) // the directive accepts only these words
	ring := wanted.Safe()
	if ring != wanted {
		f.Log.Noticef("%s", netloop.SeccompNotice)
	}
	f.net, err = netloop.New(netloop.Config{
		Loops:       loopCount(int(f.Config.Int("io-threads")), f.Config.IsSet("io-threads"), processors, int(f.Config.Int("servers-per-host"))),
		Host:        f.Resolver.Host(),
		MaxInput:    f.inputLimit,
		Overflow:    f.overflow,
		Kept:        f.kept,
		ParkAtEnd:   parkAtEnd,
		Pending:     f.pendingOut,
		Flush:       func(l *netloop.Loop) { l.User.(*loopState).worker.Broadcast() },
		KeepAlive:   func() int { return int(f.keepAlive.Load()) },
		AcceptError: f.acceptFailed,
		IOUring:     ring,
		FileReserve: f.fileReserve,
		Refused:     func() { f.stats.rejected.Add(1) },
		RingFailed:  f.ringFailed,
		Unshared:    true,
		Guard:       f.Guard,
	}, handler{f})
	if err != nil {
		return err
	}
	f.Sockets.cfg, f.Sockets.log, f.Sockets.net, f.Sockets.resolver = f.Config, f.Log, f.net, f.Resolver
	f.Sockets.tls.tls = f.listenerTLS()
	for _, l := range f.net.Loops() {
		state := &loopState{f: f, loop: l, worker: eng.NewWorker(), sessions: make(map[uint64]*Client)}
		state.worker.SingleUse, state.worker.LendInput, state.worker.Direct = true, state.lendInput, state
		state.worker.SuspendScripts(func(run func()) { f.Guard(l, run) })
		f.loops = append(f.loops, state)
		state.inbox = state.newInbox()
		state.initHolders()
		l.User = state
	}
	return nil
}

// loopCount returns the number of event loops. If io-threads is set it is used, but at most the
// number of processors, because more loops would only take turns. The default is one less than
// the processors: clients and the kernel's network code need one too (docs/design/event-loop.md). The servers
// of a host divide that default among them.
func loopCount(ioThreads int, set bool, processors, servers int) int {
	if set {
		return max(min(ioThreads, processors), 1)
	}
	return max((processors-1)/servers, 1)
}

// FollowConfig registers the hooks that apply the directives about clients. Hooks run in the
// order in which they are registered, so the hooks of the engine's settings must be registered
// before.
func (f *Frontend) FollowConfig() {
	cfg := f.Config
	cfg.OnChange(f.applyMaxClients)
	cfg.OnChange(func() error { f.maxInput.Store(cfg.Int("client-query-buffer-limit")); return nil })
	cfg.OnChange(func() error { f.protected.Store(cfg.Bool("protected-mode")); return nil })
	cfg.OnChange(func() error {
		f.keepAlive.Store(cfg.Int("tcp-keepalive"))
		f.net.KeepAliveChanged() // applies to connections that are accepted from now on
		return nil
	})
	cfg.OnChange(func() error { f.Slowlog.setMax(cfg.Int("slowlog-max-len")); return nil })
	cfg.OnChange(func() error { f.idleSec.Store(cfg.Int("timeout")); return nil })
	cfg.OnChange(f.followLargeLogs)
	cfg.OnChange(f.followEntryLimits)
	cfg.OnChange(f.applyOutputLimits)
	cfg.OnChange(f.Memory.apply)
	cfg.OnChange(f.Sockets.renewCertificates, tlsDirectives...)
	cfg.OnChange(func() error { return f.Sockets.relisten(errListenPort) }, "port", "tls-port")
	cfg.OnChange(func() error { return f.Sockets.relisten(errListenBind) }, "bind")
	cfg.OnChange(f.Sockets.relistenRouted, "bind", "port", "tls-port", "tls-cluster")
}

// Loops returns the event loops. Any goroutine.
func (f *Frontend) Loops() []*netloop.Loop { return f.net.Loops() }

// Rings returns how many event loops use io_uring now. Any goroutine.
func (f *Frontend) Rings() int { return f.net.Rings() }

// Start starts the loops: from now on clients are served.
func (f *Frontend) Start() { f.net.Start() }

// Shutdown ends all connections and loops. Pending replies are written until ctx ends.
func (f *Frontend) Shutdown(ctx context.Context) error {
	if f.proxy != nil {
		f.proxy.Stop()
	}
	for _, state := range f.loops {
		state.loop.Post(state.inbox.Flush)
	}
	return f.net.Shutdown(ctx)
}

// Silence lets no more output reach any client or replica. Any goroutine.
func (f *Frontend) Silence() { f.net.Silence() }

// Close releases the workers of the loops, after Shutdown. It waits for the loops, which Shutdown may
// have left behind, and for the goroutines of long commands, so nothing may pause them any more.
func (f *Frontend) Close() {
	f.tasks.Wait()
	f.net.Wait()
	if f.proxy != nil {
		f.proxy.Close()
	}
	for _, l := range f.loops {
		l.worker.Close()
	}
}
