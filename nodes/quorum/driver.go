// Package quorum carries out what package rules/quorum decides for a server with min-sync-replicas.
//
//	orders, requests of members ─► queue ─► machine ─► file, replication, requests to members    driver.go, peers.go, file.go
//	                                           │ Rule
//	stream sent, REPLCONF HAVE ──► sharedTracker ─► frontend.Commits: what clients are shown     tracker.go, tickloop.go
//	                                           └───► INFO and the log: whether writes are durable  durability.go
//
// Writes never pass the machine: a slow disk under its file delays no client.
//
// Goroutines: Run, which lets the machine decide and carries out its actions one after the other; tickLoop, which asks for
// leases and gives up what waits for too long; on a replica one that asks the master what is committed; one for each request to a
// member. Without the setting all of them sleep.
package quorum

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/serving"
	"kvorum/config"
	"kvorum/engine"
	"kvorum/frontend"
	"kvorum/nodes/driver"
	"kvorum/nodes/repl"
	"kvorum/persist"
	rules "kvorum/rules/quorum"
)

// Options are the parts of the server that a Group needs.
type Options struct {
	Engine   *engine.Engine
	Frontend *frontend.Frontend
	Repl     *repl.Node
	Files    *persist.Store
	Clock    *clock.Clock
	Log      *logx.Logger
	Config   *config.Config
	Guard    func(run func()) // runs a goroutine of the server
	Stop     <-chan struct{}  // closed when the server ends
	// Demoting is called before the server becomes a replica, and Changed when the Status has changed in a way that concerns a
	// cluster. Both may wait.
	Demoting, Changed func()
	// Trouble returns why a master refuses some writes although its group works; "": it does not. It must not wait.
	Trouble func() string
	// Place returns what the server is in its cluster. It must not wait.
	Place func() rules.Place
	// Serving returns whether the server can serve. It must not wait.
	Serving func() serving.State
}

// Group is a server as a member of its group. It implements command.GroupHost and repl.Group.
type Group struct {
	Options
	sharedTracker
	files     stateFiles
	loaded    rules.State // what ReadFile has found
	obsolete  []stateFile // files that the server has written under other ports
	outdated  bool        // loaded names another AOF than the configuration
	peers     peers
	settings  atomic.Pointer[settings]
	status    atomic.Pointer[rules.Status]
	withdrawn atomic.Bool // see Withdraw
	prepared  atomic.Bool // Prepare has been called: later changes of the settings are events

	mu      sync.Mutex // guards the following three
	queue   []rules.Event
	calls   rules.Call
	waiting map[rules.Call]chan rules.Action // channels of the callers that wait for an Answer or an Outcome
	wake    chan struct{}

	// Only Run uses the following fields.
	machine *rules.Machine
	core    *driver.Core[rules.View, rules.Event, rules.Action]
	todo    []rules.Action
	started bool
}

// settings are the directives that a Group needs without the lock of the configuration.
type settings struct {
	rules.Config
	timeout time.Duration // min-sync-timeout
}

// New returns the Group of a server. HookConfig, ReadFile, Prepare and Run must be called, in this order.
func New(o Options) *Group {
	g := &Group{Options: o, waiting: make(map[rules.Call]chan rules.Action), wake: make(chan struct{}, 1)}
	g.status.Store(&rules.Status{Standing: rules.Off})
	g.settings.Store(&settings{})
	g.sharedTracker.init(g)
	g.peers.g = g
	return g
}

// HookConfig connects the directives.
func (g *Group) HookConfig() {
	g.Config.OnChange(g.configureFile)
	g.Config.OnChange(g.configure)
}

// announced returns the address at which the other members reach this server. Behind port mapping, a node that announces an IP address to
// its cluster is reached at the port that it announces with it.
func (g *Group) announced() rules.Address {
	cfg, mapped := g.Config, "cluster-announce-port"
	if cfg.Bool("tls-replication") {
		mapped = "cluster-announce-tls-port"
	}
	host, port := g.Repl.Announced()
	public := cfg.String("cluster-announce-ip")
	host = cmp.Or(host, public)
	if cfg.Bool("cluster-enabled") && public != "" && host == public && cfg.Int("replica-announce-port") == 0 {
		port = cmp.Or(int(cfg.Int(mapped)), port)
	}
	return rules.Address{Host: host, Port: port}
}

// configure is a hook of the configuration.
func (g *Group) configure() error {
	cfg := g.Config
	at := g.announced()
	witness, err := witnessAddress(cfg)
	if err != nil {
		return err
	}
	set := &settings{
		Config: rules.Config{
			K: int(cfg.Int("min-sync-replicas")), LeaseMs: cfg.Int("min-sync-lease"), RemoveMs: cfg.Int("repl-timeout") * clock.MsPerSec,
			At: at, Cluster: cfg.Bool("cluster-enabled"),
			Resigns:       cfg.Bool("cluster-enabled") && cfg.Bool("repl-fast-failover"),
			RestartWaitMs: cfg.Int("min-sync-restart-wait") * clock.MsPerSec,
			Witness:       witness, IsWitness: cfg.Bool("witness"),
		},
		timeout: time.Duration(cfg.Int("min-sync-timeout")) * time.Millisecond,
	}
	evicts := !cfg.Bool("replica-ignore-maxmemory") && cfg.Memory("maxmemory") > 0
	switch writable := !cfg.Bool("replica-read-only"); {
	case writable:
		set.Alters = "replica-read-only no"
	case evicts:
		set.Alters = "replica-ignore-maxmemory no"
	}
	if set.K > 0 && at.Port == 0 {
		return errors.New("min-sync-replicas needs a port, at which the other servers reach this one: port, or tls-port with tls-replication yes")
	}
	if g.withdrawn.Load() {
		set.K, set.Withdrawn = 0, true
	}
	old := g.settings.Swap(set)
	if !g.prepared.Load() || old.Config == set.Config {
		return nil
	}
	master := g.configuredMaster()
	if old.K == 0 && set.K > 0 && master == (rules.Address{}) {
		g.closeIfPlain() // the tracker stops committing at once, so that the next write waits for replicas
	}
	g.post(rules.Configured{Config: set.Config, Master: master})
	return nil
}

// Withdraw makes the effective min-sync-replicas 0, or ends this. The configuration is locked, or the server does not run yet.
func (g *Group) Withdraw(on bool) {
	if g.withdrawn.Swap(on) != on && g.prepared.Load() {
		_ = g.configure() // it has accepted this configuration before
	}
}

// Disown says that the group file is a copy of another server's, so there is no group to rejoin or to leave. It is called after Withdraw
// and before Prepare.
func (g *Group) Disown() {
	g.loaded = rules.State{}
	_ = g.configure() // it has accepted this configuration before
}

// configuredMaster returns the master that the configuration names. The configuration is locked, or the server does not run yet.
func (g *Group) configuredMaster() (master rules.Address) {
	if host, port, ok := g.Config.ReplicaOf(); ok {
		master = rules.Address{Host: host, Port: port}
	}
	return master
}

// Prepare is called before the data are loaded: a member starts as a replica, so that its data stay as they were until an election
// has compared them.
func (g *Group) Prepare() {
	set, master, state := g.settings.Load(), g.configuredMaster(), g.loaded
	if set.K > 0 && state.Group.Name != "" {
		from := cmp.Or(master, rules.Address{Host: "127.0.0.1", Port: set.At.Port})
		g.Repl.StartBound(from.Host, from.Port)
		g.status.Store(&rules.Status{Standing: rules.Off, Rejoining: !state.Restored})
	}
	if set.K > 0 && (state.Group.Name != "" || master == rules.Address{}) {
		g.closeIfPlain()
	}
	g.Files.SetVouched(state.Intact != "")
	g.machine = rules.New(set.Config, state, rand.Uint64())
	g.core = driver.New[rules.View, rules.Event, rules.Action](g.machine, world{g}, false)
	g.post(rules.Started{Master: master})
	g.prepared.Store(true)
}

// On implements repl.Group.
func (g *Group) On() bool { return g.settings.Load().K > 0 || g.status.Load().Standing != rules.Off }

// Status returns what the server tells about its group. Any goroutine.
func (g *Group) Status() *rules.Status { return g.status.Load() }

// nowMs returns the time of the machine, which is never 0.
func (g *Group) nowMs() int64 { return g.Repl.NowMs() + 1 }

// world is what the Core of a Group acts on.
type world struct{ *Group }

// View implements driver.World.
func (w world) View() rules.View {
	if !w.On() {
		return rules.View{Place: w.Place()}
	}

	v := ViewOf(w.Repl.Progress())
	v.ReplID = w.Repl.ReplID()
	v.End = w.Engine.Feed.Settle()
	v.Logged = w.Files.AOFWanted()
	v.AOF = rules.AOF{OwnerToken: w.Files.OwnerToken(), Current: w.Files.AOFCurrent(), Synced: w.Files.SyncedAsPromised()}
	v.AOF.Suspended = w.Files.FsyncSuspended()
	v.GrantedAt = w.Repl.GrantedAt() + 1
	v.Place = w.Place()
	v.DiskFailing = w.Serving().Reason == serving.DiskFailing
	v.Acks = w.acks()
	v.Executing = w.piece.Load() != 0 || w.Repl.Receiving()
	if !w.started || w.Status().NeedsEmpty {
		w.Engine.Exclusive(func() { v.Empty = w.Engine.KS.Len() == 0 })
	}
	return v
}

// ViewOf returns the part of a View that comes from the machine of replication.
func ViewOf(p repl.Progress) rules.View {
	return rules.View{
		Before:       p.Before,
		Dropped:      p.Dropped,
		Acknowledged: p.Acknowledged,
		NoAckReason:  p.NoAckReason,
		ApplyFailed:  p.ApplyFailed,
		Resyncs:      p.Resyncs,
	}
}

// Do implements driver.World: it leaves the action to Run.
func (w world) Do(a rules.Action) { w.todo = append(w.todo, a) }

// Write implements driver.World. Nobody calls it, because the machine has its state saved by an action.
func (w world) Write() {}

// Sync implements driver.World. Nobody calls it either.
func (w world) Sync() {}

// Hasten implements driver.World. Run looks at the time of the next Tick after each event anyway.
func (w world) Hasten() {}

func (g *Group) post(e rules.Event) {
	g.mu.Lock()
	g.queue = append(g.queue, e)
	g.mu.Unlock()
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// call posts the event that event returns, and waits for its Answer or Outcome. It returns nil if there is none in time.
func (g *Group) call(timeout time.Duration, event func(rules.Call) rules.Event) rules.Action {
	result := make(chan rules.Action, 1)
	g.mu.Lock()
	g.calls++
	call := g.calls
	g.waiting[call] = result
	g.mu.Unlock()
	defer g.end(call, nil)
	g.post(event(call))
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case a := <-result:
		return a
	case <-timer.C:
	case <-g.Stop:
	}
	return nil
}

// end gives a result to whoever waits for it.
func (g *Group) end(call rules.Call, result rules.Action) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if waiter := g.waiting[call]; waiter != nil {
		waiter <- result
		delete(g.waiting, call)
	}
}

// Run carries out the decisions of the machine until the server ends.
func (g *Group) Run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer g.peers.close()
	defer cancel()
	g.peers.ctx = ctx
	g.updateFiles()
	g.peers.spawn(g.tickLoop)
	g.peers.spawn(g.askMaster)
	g.peers.spawn(g.peers.keepAddresses)
	g.peers.spawn(g.reportExecution)
	timer := time.NewTimer(math.MaxInt64)
	defer timer.Stop()
	for {
		select {
		case <-g.Stop:
			return
		case <-timer.C:
			g.handle(g.core.Tick)
		case <-g.wake:
			g.mu.Lock()
			events := g.queue
			g.queue = nil
			g.mu.Unlock()
			for _, e := range events {
				g.handle(func(nowMs int64) { g.core.Step(nowMs, e) })
			}
		}
		timer.Stop()
		if g.machine.Deadline() != math.MaxInt64 {
			timer.Reset(time.Duration(g.machine.Deadline()-g.nowMs()) * time.Millisecond)
		}
	}
}

// handle lets the machine decide something, and carries out what follows. Whoever gets an Outcome sees the Status behind it.
func (g *Group) handle(decide func(nowMs int64)) {
	decide(g.nowMs())
	g.started = true
	var outcomes []rules.Outcome
	for i := 0; i < len(g.todo); i++ {
		if o, ok := g.todo[i].(rules.Outcome); ok {
			outcomes = append(outcomes, o)
		} else if done := g.do(g.todo[i]); done != nil {
			g.core.Step(g.nowMs(), *done)
		}
	}
	clear(g.todo)
	g.todo = g.todo[:0]
	g.showStatus()
	for _, o := range outcomes {
		g.end(o.Call, o)
	}
}

// showStatus lets others see the present Status.
func (g *Group) showStatus() {
	now := g.machine.Status()
	before := g.status.Swap(&now)
	if now.Group.Name != before.Group.Name {
		g.Frontend.Reserve.SetGroup(now.Group.Name)
	}
	if !slices.Equal(now.Group.Members, before.Group.Members) {
		g.Frontend.Resolver.Prefetch(hostsOf(now.Group.Members)...)
	}
	wonWithBackup := now.Group.Restored > before.Group.Restored && now.Group.Restorer == before.ID && before.ID != ""
	if wonWithBackup && !g.Files.AOFWanted() {
		// The backup names no epoch, so after a crash of all members it would lose against their snapshots from before the restore.
		_, _ = g.Files.BackgroundSave(true, true) // fails only while a save is running
	}
	if now.Standing != rules.Off && (now.Master != before.Master || before.Standing == rules.Off) {
		g.Repl.NoteMaster(now.Master.Host, now.Master.Port, now.Group.Name != "" && now.Group.Name == before.Group.Name)
	}
	if now.CatchingUp != before.CatchingUp {
		g.Repl.AwaitRejoin(now.CatchingUp)
	}
	if now.AffectsCluster(before) {
		g.commits.Want()
		g.Changed()
	}
}

// do carries out an action. It returns the event Done for those that end with one.
func (g *Group) do(a rules.Action) *rules.Done {
	switch a := a.(type) {
	case rules.Log:
		g.Log.Log(a.Level, a.Text)
		return nil
	case rules.Ask:
		g.peers.spawn(func() {
			if a.Message.Kind != rules.TakeOver || g.awaitHandOver() { // nothing waits for the answer to TakeOver
				g.post(g.peers.exchange(a))
			}
		})
		return nil
	case rules.Answer:
		g.end(a.Call, a)
		return nil
	case rules.Save:
		if err := g.save(a.State); err != nil {
			return &rules.Done{Reason: logx.Reason(err)}
		}
	case rules.Replicate:
		g.Demoting()
		g.source.Store(&a.From)
		g.Repl.Bind(a)
	case rules.AssignReplID:
		g.Repl.NameData()
	case rules.Promote:
		g.Repl.Promote(a.ReplID, a.Alone)
	case rules.Serve:
		g.Engine.SetSoleMember(isSoleMember(&a.Rule))
		g.serve(a.Rule)
	}
	return &rules.Done{}
}
