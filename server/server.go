// Package server is the data server. It builds the keyspace, the engine and the event loops from
// a configuration, runs them, and answers requests about the server as a whole (INFO, CLIENT,
// CONFIG, DEBUG). It connects all other parts: it may use every package below it, and none of
// them uses it.
//
//	frontend: connections and clients -> engine -> keyspace, feed -> log, replicas
//
// Goroutines of a running server: one per event loop (each owns one engine.Worker and executes
// commands, expiry and other background work in slices), one for cron, one for signals, and one
// for each long command that runs off its loop. docs/design/concurrency.md lists them all.
//
// Who may call what: New and Run are called once, from one goroutine; Stop, Addrs and Started
// from any. The methods of command.Host are called by command handlers and Tasks, as their
// comments in package command say.
//
// Lock order: config mutex < gate < shards < monitors. A goroutine that holds the config mutex
// may wait for the gate. So a goroutine in a batch of the engine must never take the config
// mutex, and hooks of CONFIG SET publish settings through atomics only. The mutex of client
// eviction is never taken on a loop, because its holder waits for the loops.
//
// A server that Main runs has a program, which manages the process: signals, pid file, title,
// crash report. A Server made by New alone has none. It also leaves the settings of Go's garbage
// collector and the limit of open files as they are, and does not count Go's heap, which it shares, as used memory.
//
// I1: only the goroutine of its loop touches a session; others use EachClient. I2: if a command
// waits for something, this something never waits for the command.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/vnet"
	"kvorum/client/resolve"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/config"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/engine"
	"kvorum/frontend"
	"kvorum/nodes/handover"
	groupnode "kvorum/nodes/quorum"
	replnode "kvorum/nodes/repl"
	sentinelnode "kvorum/nodes/sentinel"
	sharednode "kvorum/nodes/shared"
	"kvorum/persist"
	"kvorum/persist/datadir"
	"kvorum/process"
	"kvorum/remote"
	"kvorum/rules/sentinel"
)

// shutdownWait is how long the last replies may take to be written.
const shutdownWait = 500 * time.Millisecond

// Server is a running data server.
type Server struct {
	environment

	cfgMu             sync.RWMutex // guards cfg
	cfg               *config.Config
	file              string // absolute path of the configuration file; "" without one
	source            configSource
	loggedIneffective map[string]bool // directives without effect that were logged; guarded by cfgMu
	rewriteMu         sync.Mutex      // held while the configuration file is written

	log            *logx.Logger
	clock          clock.Clock
	table          *command.Table
	eng            *engine.Engine
	parts          *command.Host
	ks             *keyspace.Keyspace
	front          *frontend.Frontend
	stats          stats
	goMem          goMemory    // used by cron only
	working        workingHeap // used by cron only
	replyHeap      workingHeap
	ownResident    int64        // anonymous bytes of the process without data, when it was empty; used by cron only
	available      atomic.Int64 // bytes of memory that this process can have; 0 if it is not known
	heapSpace      atomic.Int64 // bytes of address space for Go's heap; 0 without ulimit -v
	availableFixed atomic.Bool  // a test has set available
	runID          string
	executable     string // absolute path of the program
	startMs        int64  // Unix ms

	debugFor   int64 // config.Action: who may use DEBUG
	modulesFor int64 // config.Action: who may use MODULE LOAD and UNLOAD
	protectFor int64 // config.Action: who may change protected directives

	ready    chan struct{} // closed when the server accepts connections
	stop     chan struct{} // closed to end the server
	ending   atomic.Bool   // a shutdown has begun
	shutdown shutdown
	serving  servingWatch
	heard    handover.Heard // messages of the Sentinels that watch this server
	reports  reports
	frozen   uint32           // reasons for which the data are frozen (frozenFor...); guarded by the engine's gate
	process  *process.Process // nil if the server does not manage its process
	stopOnce sync.Once
	served   bool // Run has come as far as end
	done     sync.WaitGroup

	sequencer sync.WaitGroup // goroutine of the feed, which ends after all of done

	compression  compression
	installation installation

	latency    latencyMonitor
	diskSpace  diskSpace
	metrics    *metricsPort
	repl       *replnode.Node
	group      *groupnode.Group
	shared     *sharednode.Node
	targets    *remote.Pool // connections of MIGRATE
	cronPaused atomic.Bool  // DEBUG PAUSE-CRON
	untracked  int          // rounds of cron since a client last tracked keys

	files    *persist.Store
	exitLock datadir.ExitLock // held from end until the process exits, like the lock of nodes.conf

	sentinel      *sentinelnode.Driver // nil unless the server is a Sentinel
	sentinelState string               // path of the Sentinel's state file; "": the configuration file has the state
	cluster       *clustering          // nil unless the server is a node of a cluster
	plain         *plainPort           // nil without cluster-plain-port
}

// commandTable returns the table of all commands. All servers in one process share it, because a
// row can belong to one table only.
var commandTable = sync.OnceValues(func() (*command.Table, error) { return command.NewTable(all.Families()...) })

// New builds a server from a loaded configuration. file is the absolute path of the configuration
// file, "" without one. The server does not listen before Run.
func New(cfg *config.Config, file string, log *logx.Logger) (*Server, error) {
	table, err := commandTable()
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	return newServer(cfg, file, log, table, nil, environment{})
}

// newServer does what New does, with a table in which commands may be renamed. If machine is not
// nil the server is a Sentinel.
func newServer(cfg *config.Config, file string, log *logx.Logger, table *command.Table, machine *sentinel.Machine, env environment) (*Server, error) {
	s := &Server{
		cfg: cfg, file: file, log: log, clock: vnet.OrOS(env.network).Clock(), table: table, runID: process.NewID(), executable: os.Args[0],
		environment:       env,
		loggedIneffective: make(map[string]bool),
		ready:             make(chan struct{}), stop: make(chan struct{}),
		debugFor:   cfg.EnumBits("enable-debug-command"),
		modulesFor: cfg.EnumBits("enable-module-command"),
		protectFor: cfg.EnumBits("enable-protected-configs"),
	}
	s.startMs = s.clock.NowMs()
	s.latency.now = s.clock.NowMs
	if s.ownsProcess {
		mem.SetHugePages(!cfg.Bool("disable-thp"))
	}
	s.ks = newKeyspace(cfg, machine != nil)
	s.front = frontend.New(frontend.Options{
		Config: cfg, ConfigMu: &s.cfgMu, Log: log, Clock: s.clock, Guard: s.guard, Stopped: s.stop, FixedFileLimit: !s.ownsProcess,
		Resolver: resolve.On(env.network),
	})
	s.heard.Resolver = s.front.Resolver
	s.targets = remote.New(remote.Options{Resolver: s.front.Resolver, Encrypt: s.front.EncryptBus, Guard: s.guard})
	s.reports.s, s.shutdown.s = s, s
	parts := &command.Host{Server: host{&s.shutdown, s}, Clients: s.front, Config: s, Report: &s.reports, Slowlog: &s.front.Slowlog, Targets: s.targets, Hellos: s, Debugger: s, Users: s}
	parts.Load, parts.LargeRequests, parts.LargeReplies = &loadWatch{s: s}, &s.front.LargeRequests, &s.front.LargeReplies
	s.parts = parts
	hooks := engine.Hooks{Host: parts, OnLatency: s.latency.record, OnUnsaved: func() { s.repl.ApplyUnsaved() }, OnScriptLog: s.logScript, EndRemoteWaits: s.targets.AbortSoon}
	hooks.HeapBytes, hooks.HeapFull, hooks.ClientShare = goHeapBytes, s.heapFull, s.front.Memory.DefaultLimit
	hooks.OnStreamError = func(e engine.StreamError) { s.repl.StreamError(e) }
	hooks.OnFailedWrite = func(w engine.FailedWrite) { s.repl.WriteFailed(w) }
	s.front.Hook(&hooks)
	guard := func(run func()) { s.guard(nil, run) }
	s.eng = engine.New(s.ks, table, s.clock, hooks)
	s.eng.Users.SetPassword(cfg.String("requirepass"))
	s.repl = replnode.New(replnode.Options{
		Engine: s.eng, Table: table, Clock: &s.clock, Log: log, Config: cfg, ConfigMu: &s.cfgMu, Frontend: s.front, Guard: guard,
		PauseWrites: func() { s.freeze(frozenForFailover) }, ResumeWrites: func() { s.thaw(frozenForFailover) },
		RoleKnown: func() { _ = s.process.ApplyOOM() }, Synchronized: s.synchronized, StreamBegins: s.streamBegins, // errors are logged
		NodeID:     func() string { return s.cluster.latest.Load().Self.ID.String() },
		Membership: s.membership, RunID: s.runID, Stopping: s.ending.Load,
		IsNewNode:  func() bool { return s.cluster.isNew },
		Standbys:   s.outageStandbys,
		MasterNode: func(host string, port int) string { return s.cluster.masterAt(host, port) }, Sentinels: s.hasSentinels, NextConfig: s.nextConfig,
	})
	parts.Repl = s.repl
	if err := s.front.Attach(s.eng, s.repl, cmp.Or(env.cpus, process.Processors(cfg.String("server_cpulist")))); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	s.files = persist.New(persist.Options{
		Engine: s.eng, Table: table, Clock: &s.clock, Log: log, Config: cfg, ConfigMu: &s.cfgMu, ConfigFile: file, Disk: env.disk,
		Replication: s.repl, Replies: s.front, Stop: s.stop, Ending: s.ending.Load,
		Guard: guard, Latency: func(event string, ms int64) { s.latency.record(event, ms, nil) },
	})
	parts.Saves, parts.Libraries = s.files, s.files.Libraries()
	s.hookConfig()
	s.metrics = s.newMetricsPort()
	s.repl.Attach(s.files)
	s.group = s.newGroup()
	s.repl.SetGroup(s.group)
	s.shared = s.newShared()
	parts.Group, parts.Shared = s.group, s.shared
	if machine != nil {
		if err := s.watch(machine, parts); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	} else {
		s.repl.HookConfig()
		s.files.HookConfig()
		s.group.HookConfig()
	}
	if cfg.Bool("cluster-enabled") && machine == nil {
		if err := s.joinCluster(parts); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	s.settleHeap()
	return s, nil
}

func newKeyspace(cfg *config.Config, isSentinel bool) *keyspace.Keyspace {
	if cfg.Bool("cluster-enabled") && !isSentinel {
		return keyspace.NewBySlot(int(cfg.Int("cluster-databases")))
	}
	return keyspace.New(int(cfg.Int("databases")))
}

// Run listens and serves clients until Stop. It returns when everything has ended.
func (s *Server) Run() error {
	defer s.files.EndRecord() // for a start that fails
	if err := s.front.RaiseFileLimit(); err != nil {
		return err
	}
	s.cfgMu.Lock()
	err := s.applyConfig()
	s.cfgMu.Unlock()
	if err != nil {
		return err
	}
	if err := s.front.Sockets.LoadCertificates(); err != nil {
		return err
	}
	s.readInstallation()
	if !s.watches() {
		sweep := s.files.SweepSpools()
		s.done.Go(func() { s.guard(nil, sweep) })
		s.repl.Prepare()
		s.diskSpace.measure(s.files.Dir())
	}
	if s.cluster != nil {
		s.cluster.isolateCopy()
	}
	if err := s.openShared(); err != nil {
		return err
	}
	if err := s.listen(); err != nil {
		return err
	}
	if s.plain != nil {
		if err := s.plain.begin(); err != nil {
			return err
		}
	}
	endFeed := make(chan struct{})
	defer close(endFeed)
	s.sequencer.Go(func() { s.guard(nil, func() { s.eng.Feed.Run(endFeed) }) })
	s.done.Add(1)
	go s.guard(nil, s.cron)
	s.log.Noticef("Server initialized")
	if asked := int(s.cfg.Int("io-threads")); asked > len(s.front.Loops()) {
		s.log.Noticef("io-threads is %d: there are %d event loops, one for each CPU", asked, len(s.front.Loops()))
	}
	if s.watches() {
		s.runSentinel()
		return s.end()
	}
	s.warnOfDir()
	s.group.Prepare()
	s.repl.RefreshRole()
	origin := s.files.Origin()
	s.serving.restoring.Store(origin.Recorded && !origin.Own)
	s.done.Go(func() { s.guard(nil, s.watchDisk) })
	if err := s.load(); err != nil {
		s.Stop()
		return errors.Join(err, s.end())
	}
	s.beginReplication()
	s.done.Go(func() { s.guard(nil, s.group.Run) })
	loaded := s.files.Loaded() // if not loaded, the server was told to end during the load
	if loaded {
		s.shared.Loaded()
		s.done.Go(func() { s.guard(nil, func() { s.shared.Run(s.stop) }) })
		s.front.Sockets.LogReady()
	}
	close(s.ready)
	if loaded {
		s.process.Ready()
	}
	<-s.stop
	return s.end()
}

// listen opens the ports for clients, the cluster bus and metrics.
func (s *Server) listen() error {
	if err := s.front.Sockets.Listen(); err != nil {
		return err
	}
	if s.cluster != nil {
		if err := s.cluster.listen(); err != nil {
			return err
		}
	}
	return s.metrics.listen()
}

// load loads the data. A cluster node does not talk on the bus meanwhile. With repl-fast-failover, the master of a group also refuses
// connections there, so that the others replace it as after a crash, and do not wait for the node timeout.
func (s *Server) load() error {
	if s.group.IsWitness() {
		return s.loadAsWitness()
	}
	c := s.cluster
	if c != nil {
		defer c.redirectDuringLoad()()
	}
	if c == nil || !s.cfg.Bool("repl-fast-failover") || !s.group.Status().Rejoining {
		return s.files.Load(s.beginServing)
	}
	c.closeListeners()
	if err := s.files.Load(s.beginServing); err != nil {
		return err
	}
	s.cfgMu.RLock()
	defer s.cfgMu.RUnlock()
	return c.listen()
}

// beginReplication begins to talk to masters, replicas and the other nodes of a cluster.
func (s *Server) beginReplication() {
	run := func() { s.guard(nil, func() { s.repl.Run(s.stop) }) }
	if s.cluster == nil {
		s.done.Go(run)
		return
	}
	loaded, filled := s.cluster.loadedSlots()
	if s.cluster.postponeAdoption() {
		clear(filled[:])
	}
	s.done.Go(run)
	s.cluster.begin(loaded, &filled)
}

// applyConfig puts the configuration in force at the start, together with what the group file adds to it. The caller holds cfgMu.
func (s *Server) applyConfig() error {
	if name, err := s.cfg.RunHooks(); err != nil {
		return fmt.Errorf("server: %s: %w", name, err)
	}
	if s.watches() {
		return nil
	}
	return s.group.ReadFile()
}

// beginServing lets clients and Prometheus in.
func (s *Server) beginServing() {
	// A cluster node writes nothing before beginReplication has seen whether its data are lost.
	s.shared.Serving(s.cluster == nil && s.files.Loaded())
	s.front.Start()
	s.metrics.serve()
}

// Files returns the part of the server that keeps the data on disk.
func (s *Server) Files() *persist.Store { return s.files }

// Started returns a channel that is closed when the server accepts connections.
func (s *Server) Started() <-chan struct{} { return s.ready }

// Addrs returns the addresses of the listening sockets: "ip:port", and the path
// of a Unix socket last. To be called after Started.
func (s *Server) Addrs() []string { return s.front.Sockets.Addrs() }

// Stop lets Run return. Any goroutine may call it, any number of times.
func (s *Server) Stop() { s.stopOnce.Do(func() { close(s.stop) }) }

// end closes the sockets and then completes the files. The exit lock makes a successor wait meanwhile. The other signs of an exit come
// after the last write: the pid file is removed, and the connection of SHUTDOWN closes.
func (s *Server) end() error {
	if s.ownsProcess && !s.watches() {
		s.exitLock = s.files.LockExit()
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownWait)
	defer cancel()
	s.served = true
	s.eng.EndScripts(engine.EndAll)
	s.eng.Exclusive(func() {}) // returns when no script runs
	s.metrics.end()
	s.files.StopBackground() // background saves need the loops, which are about to end
	s.repl.StopSnapshots()
	s.targets.End()
	s.front.Sockets.CloseUnix()
	s.files.EndAOF(false)
	if s.ownsProcess {
		s.front.HoldShutdownClients()
	}
	err := s.front.Shutdown(ctx)

	s.files.EndAOF(true)
	s.done.Wait()
	s.files.UnlinkSpools()
	s.files.EndRecord()
	s.process.End()

	name := "Redis"
	if s.watches() {
		name = "Sentinel"
	}
	s.log.Warningf("%s is now ready to exit, bye bye...", name)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil // a command that still runs is cut off, which is allowed: no client has its reply
	}
	return err
}

// Close frees the data after Run has returned, or instead of Run, and returns an error if memory blocks were lost.
// It visits all data. It is for processes that continue after the server, such as tests.
func (s *Server) Close() error {
	if !s.served {
		s.closeUnserved()
	}
	if s.watches() {
		s.sentinel.Close()
	}
	s.files.StopBackground() // a save that began while the event loops were ending would never end
	s.parts.Load.StopHotKeys()
	s.eng.Unpause() // a long command may wait for the end of the pause
	s.eng.Thaw()
	s.repl.Wait()
	s.files.Wait()
	s.front.Close()
	s.sequencer.Wait()
	err := s.ks.MemCheck()
	s.eng.Tracking.Close()
	s.ks.Close()
	if s.cluster != nil {
		err = errors.Join(err, s.cluster.end())
	}
	return err
}

// closeUnserved closes the sockets and loops of a server whose start has failed.
func (s *Server) closeUnserved() {
	s.Stop()
	s.metrics.end()
	s.targets.End()
	s.front.Sockets.CloseUnix()
	_ = s.front.Shutdown(context.Background()) // fails only if its context ends
}
