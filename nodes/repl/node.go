// Package repl is a server as its masters and replicas see it: it carries out what package repl
// decides.
//
//	replicas ◄─ stream, snapshots ─┐                    replicas.go, snapshot.go, spool.go
//	                               ├─ rules.Machine      decides; nodes/repl/driver calls it
//	master ─► payload, stream ─────┘                    applying.go, failedwrite.go
//	feed ─► files, for replicas that are behind         streamfile.go, streamretention.go
//
// Callers: New, Attach, HookConfig, Prepare and Run are called in this order. The docs of
// command.ReplicationHost, driver.Node, frontend.Replicas and persist.Replication say when to call
// the methods that implement them. Methods with a frontend.Client as an argument run on the
// client's event loop.
//
// N1: only its event loop writes to the connection of a replica. N2: Node.mu is locked before the
// lock of the driver. F1 to F5, about the stream on disk, are in streamfile.go.
//
// The package does not decide which replica gets what, nor which master is followed.
package repl

import (
	"cmp"
	"context"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/command"
	"kvorum/config"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/feed"
	"kvorum/frontend"
	"kvorum/netloop/sock"
	"kvorum/nodes/repl/driver"
	"kvorum/persist"
	"kvorum/process"
	"kvorum/pubsub"
	"kvorum/rules/outage"
	rules "kvorum/rules/repl"
)

// Options are the parts of the server that New needs.
type Options struct {
	Engine   *engine.Engine
	Table    *command.Table
	Clock    *clock.Clock
	Log      *logx.Logger
	Config   *config.Config
	ConfigMu *sync.RWMutex // guards Config once the server runs
	Frontend *frontend.Frontend
	Guard    func(run func()) // runs a goroutine of the server
	// PauseWrites delays the changes of clients until ResumeWrites. When it returns, all earlier
	// changes are in the stream.
	PauseWrites, ResumeWrites func()
	// IsNewNode reports whether this cluster node has started without nodes.conf.
	IsNewNode func() bool
	// Membership is called before Prepare returns.
	Membership func() Membership
	RunID      string
	// Stopping reports whether a shutdown has begun.
	Stopping func() bool
	// RoleKnown is called when the configuration contains the present master. ConfigMu is locked
	// then.
	RoleKnown func()
	// Synchronized is called when the stream of a master begins. full says that the master's data
	// have replaced those of this server before.
	Synchronized func(full bool)
	// StreamBegins is called when a replica that understands CLUSTER SETSLOT gets the stream: what is added to the
	// stream from now on reaches the replica.
	StreamBegins func()
	// NodeID returns the ID of this cluster node. It is called only in a cluster, as are MasterNode and Standbys: see rules.Config.
	NodeID     func() string
	MasterNode func(host string, port int) string
	Standbys   func() outage.Standbys
	// Sentinels reports whether a Sentinel monitors the server.
	Sentinels func() bool
	// NextConfig returns the configuration that a restart would read now; nil if that cannot be told.
	NextConfig func() *config.Config
}

// Node is a server as its masters and replicas see it. The embedded parts have a state of their own;
// the connections of replicas are in replicas.go.
type Node struct {
	follower  // the side towards the master: applying.go
	snapshots // data for replicas: spool.go
	ackWaits  // WAIT and WAITAOF: acks.go

	eng   *engine.Engine
	ks    *keyspace.Keyspace
	table *command.Table
	clock *clock.Clock
	log   *logx.Logger
	cfg   *config.Config
	cfgMu *sync.RWMutex
	front *frontend.Frontend
	files *persist.Store
	guard func(run func())

	opts   Options
	driver *driver.Driver
	group  Group

	startup     startup
	roleOrdered atomic.Bool            // the role has been set since the start
	fullMaster  atomic.Pointer[string] // address of the last master that has turned this server away because of maxclients
	record      record
	confirmer   confirmer
	departed    departed
	noteMu      sync.Mutex // held while noteMaster reads and writes, so that an older master cannot overwrite a newer one

	mu          sync.Mutex // guards the fields from here to role
	peers       map[rules.PeerID]*replicaConn
	addresses   map[[2]netip.Addr]bool // pairs of addresses (announced, seen) that have been logged
	olderLogged map[string]string      // what AskVersions has logged last about a replica, by its name
	role        engine.Role            // present role, as the engine knows it

	settings  atomic.Pointer[replSettings]
	replID    atomic.Pointer[string] // replication ID of the data, "" if that is unknown
	onDisk    streamFile             // the stream on disk
	limitsAt  int64                  // monotonic milliseconds of the last checkLimits; only the driver's goroutine uses it
	sentBytes atomic.Uint64          // bytes sent to replicas

}

// New makes the machine of replication and its driver. Attach must be called next; nothing happens
// before Run.
func New(o Options) *Node {
	r := &Node{
		eng: o.Engine, ks: o.Engine.KS, table: o.Table, clock: o.Clock, log: o.Log, cfg: o.Config, cfgMu: o.ConfigMu,
		front: o.Frontend, guard: o.Guard, opts: o,
		peers: make(map[rules.PeerID]*replicaConn), addresses: make(map[[2]netip.Addr]bool), olderLogged: make(map[string]string),
	}
	r.replID.Store(new(string))
	r.follower.node, r.follower.lost.node, r.follower.apply = r, r, newApplier(o.Engine)
	r.snapshots.node, r.snapshots.list = r, make(map[uint64]*syncSnapshot)
	r.ackWaits.node, r.lost.files.node = r, r
	r.lost.files.added = make(chan struct{}, 1)
	r.departed.unsynced, r.departed.backupChanged = map[string]int64{}, make(chan struct{}, 1)
	r.onDisk.r, r.onDisk.lagMax = r, streamLagMax
	r.onDisk.create = func() (spool, error) { return r.files.SpoolFile() }
	r.onDisk.free = func(f spool) (int64, error) { return vfs.FreeSpace(f.(*persist.Spool).File) }
	r.driver = driver.New(rules.New(r.replConfig(), process.NewID), r, r.Dial)
	return r
}

// Attach gives the node the files of its server. It is called before HookConfig.
func (r *Node) Attach(files *persist.Store) { r.files = files }

// Run carries out the decisions of the machine until stop is closed.
func (r *Node) Run(stop <-chan struct{}) {
	ctx, cancel := context.WithTimeout(context.Background(), askAgainFor)
	var asking sync.WaitGroup
	asking.Go(func() { r.guard(func() { r.askAgain(ctx) }) })
	go r.guard(func() { r.lost.files.watchRecent(stop) })
	go r.guard(func() { r.keepBackupMark(stop) })
	go r.guard(func() { r.front.Resolver.KeepCurrent(stop, r.peerHosts) })
	r.driver.Run(stop)
	cancel()
	asking.Wait()
}

// Ask calls read with the machine, which read must not change. Any goroutine that does not hold
// ConfigMu may call Ask.
func (r *Node) Ask(read func(*rules.Machine)) { r.driver.Ask(read) }

// BeginEnd tells the machine that the server is about to stop, or, with on false, that it continues
// after all. waits says whether the server waits for its replicas first.
func (r *Node) BeginEnd(on, waits bool) { r.driver.Call(rules.Ending{On: on, Waits: waits}) }

// HoldStream keeps the stream as it is while the cluster has this master pause writes for a replica, or ends this.
func (r *Node) HoldStream(on bool) { r.driver.Call(rules.Pausing{On: on}) }

// StartInSite says what the server is in the sites of its cluster. It is called before Run.
func (r *Node) StartInSite(s rules.Site) {
	r.driver.Change(func(m *rules.Machine) { m.StartInSite(s) })
}

// ChangeSite is StartInSite for a running server. When it returns, a suspended server applies no more of its master's stream.
func (r *Node) ChangeSite(s rules.Site) { r.driver.Call(s) }

// replSettings are settings that must be readable while another goroutine holds the lock of the
// configuration.
type replSettings struct {
	readOnly     bool  // replica-read-only
	serveStale   bool  // replica-serve-stale-data
	keepsAll     bool  // replica-ignore-maxmemory
	least        int   // min-replicas-to-write
	lagMax       int64 // min-replicas-max-lag in seconds
	panics       bool  // propagation-error-behavior: panic when a command of the master's stream fails
	waitsForMore bool  // repl-disable-tcp-nodelay
	backlog      int64 // repl-backlog-size
	backlogDisk  int64 // repl-backlog-disk-size
	timeoutMs    int64 // repl-timeout

	announcedIP   string // replica-announce-ip
	announcedPort int    // the port that the master is told
}

// applySettings is a hook of the configuration.
func (r *Node) applySettings() error {
	cfg, machine := r.cfg, r.replConfig()
	r.settings.Store(&replSettings{
		announcedIP: machine.AnnounceIP, announcedPort: machine.Port,
		readOnly: cfg.Bool("replica-read-only"), serveStale: cfg.Bool("replica-serve-stale-data"),
		keepsAll: cfg.Bool("replica-ignore-maxmemory"), least: int(cfg.Int("min-replicas-to-write")), lagMax: cfg.Int("min-replicas-max-lag"),
		panics:       cfg.Enum("propagation-error-behavior") != "ignore" && cfg.Bool("replica-read-only"),
		waitsForMore: cfg.Bool("repl-disable-tcp-nodelay"),
		backlog:      int64(cfg.Memory("repl-backlog-size")), backlogDisk: int64(cfg.Memory("repl-backlog-disk-size")),
		timeoutMs: cfg.Int("repl-timeout") * clock.MsPerSec,
	})
	r.refreshRules() // at once, so that the next command follows the new settings
	r.driver.Post(rules.Configured{Config: machine})
	return nil
}

// replConfig returns the settings that the machine needs. The configuration is locked, or the
// server does not run yet.
func (r *Node) replConfig() rules.Config {
	ms := func(name string) int64 { return r.cfg.Int(name) * clock.MsPerSec }
	port := int(r.cfg.Int("replica-announce-port"))
	if port == 0 && r.cfg.Bool("tls-replication") {
		port = int(r.cfg.Int("tls-port"))
	}
	if port == 0 {
		port = int(r.cfg.Int("port"))
	}
	cfg := rules.Config{
		Port: port, AnnounceIP: r.cfg.String("replica-announce-ip"), OwnPassword: r.ownPassword(),
		MasterUser: r.cfg.String("masteruser"), MasterAuth: r.cfg.String("masterauth"), GroupPassword: r.groupPassword(),
		DisklessSync: r.cfg.Bool("repl-diskless-sync"), DisklessDelay: ms("repl-diskless-sync-delay"),
		DisklessMax: int(r.cfg.Int("repl-diskless-sync-max-replicas")), MinReplicas: int(r.cfg.Int("min-replicas-to-write")),
		PingPeriod: ms("repl-ping-replica-period"), Timeout: ms("repl-timeout"), BacklogTTL: ms("repl-backlog-ttl"),
		KeepOverEmpty: r.cfg.Bool("replica-keep-data-over-empty-master"),
		DisklessLoad:  r.cfg.Enum("repl-diskless-load") != "disabled",
		Self:          r.self, Offer: r.offer,
		LagTarget: ms("repl-lag-target"), FastFailover: r.cfg.Bool("repl-fast-failover"),
	}
	if r.cfg.Bool("cluster-enabled") {
		cfg.NodeID, cfg.MasterNode = r.opts.NodeID, r.opts.MasterNode
		cfg.Standbys = r.opts.Standbys
	}
	return cfg
}

// HookConfig connects the settings of replication.
func (r *Node) HookConfig() {
	r.cfg.OnChange(r.applySettings)
	r.cfg.OnChange(func() error {
		r.eng.Feed.SetWindow(int64(r.cfg.Memory("repl-backlog-size")))
		return nil
	})
}

// keepAliveProbes is how many unanswered TCP probes mean that the master is gone, as for clients.
const keepAliveProbes = 3

// Dial connects to a master. It gives up after timeout or when ctx ends.
func (r *Node) Dial(ctx context.Context, host string, port int, timeout time.Duration) (net.Conn, error) {
	d := resolve.Options{Timeout: timeout}
	r.cfgMu.RLock()
	d.KeepAlive = -1
	if sec := r.cfg.Int("tcp-keepalive"); sec > 0 {
		idle := time.Duration(sec) * time.Second
		d.KeepAlive, d.KeepAliveConfig = 0, net.KeepAliveConfig{Enable: true, Idle: idle, Interval: max(idle/keepAliveProbes, time.Second), Count: keepAliveProbes}
	}
	source := r.cfg.String("bind-source-addr")
	r.cfgMu.RUnlock()
	ctx = resolve.WithCorrection(ctx, func(conn net.Conn) {
		if conn.Close() == nil {
			r.log.Warningf("Closed the connection to %s: a late DNS answer has another address for %s", conn.RemoteAddr(), host)
		}
	})
	conn, err := client.DialOn(ctx, r.front.Resolver, d, source, client.Address(host, port), func(err error) {
		r.log.Warningf("Can't connect to %s:%d from bind-source-addr %s, trying any address: %s", host, port, source, logx.Reason(err))
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err = r.front.Sockets.EncryptLink(ctx, sock.RawWhileBusy(conn), host)
	if err != nil {
		return nil, err
	}
	if err := r.greet(ctx, conn, client.Address(host, port), timeout); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// NowMs implements driver.Node.
func (r *Node) NowMs() int64 { return r.clock.MonoNs() / clock.NsPerMs }

// View implements driver.Node.
func (r *Node) View() rules.View {
	st := r.eng.Feed.Stats()
	return rules.View{
		Start: r.Reach(&st), End: st.End, Synced: r.syncedTo(), Watch: r.onDisk.anyAway(), Failed: r.lastFailed(),
		Changes: r.eng.Counts().Dirty, Sentinels: r.opts.Sentinels(),
		Subscribed: r.eng.Bus.Subscribers(pubsub.Channel, []byte(command.HelloChannel)) > 0,
	}
}

// Refresh implements driver.Node.
func (r *Node) Refresh() {
	r.RefreshRole()
	r.holdOutdatedReads()
	r.updateRecord(false)
	r.checkStalledLink()
	r.refreshPace()
	r.lost.lastWrite.sample(r.eng, r.NowMs())
	r.checkLimits(r.NowMs(), r.eng.Feed.Offset())
}

// reachSlack is how many bytes more than its limit the feed may keep, because it keeps whole pages.
const reachSlack = 128 << 10

// Reach returns the offset at which the stream begins that replicas may ask for. It includes the
// configured backlog, and what is kept beyond it for single replicas, in memory or on disk.
func (r *Node) Reach(st *feed.Stats) int64 {
	start := st.Start
	if backlog := r.settings.Load().backlog; st.End-start <= backlog+reachSlack {
		start = max(start, st.End-backlog)
	}
	if offset, ok := r.onDisk.start(); ok {
		start = min(start, offset)
	}
	if offset, ok := r.onDisk.held(); ok {
		start = min(start, offset)
	}
	return start
}

// Log implements driver.Node.
func (r *Node) Log(level logx.Level, text string) { r.log.Log(level, text) }

// KeepStream implements driver.Node.
func (r *Node) KeepStream() {
	r.cfgMu.RLock()
	size := r.cfg.Memory("repl-backlog-size")
	r.cfgMu.RUnlock()
	r.eng.Exclusive(func() {
		r.files.Record(persist.ForReplicas, true)
	})
	r.eng.Feed.SetWindow(int64(size))
	r.KeepOnDisk(true)
}

// MarkReplID implements driver.Node.
func (r *Node) MarkReplID(id string) {
	// A member that showed no replication ID would not count in an election until it has heard its master again. After a write
	// that all replicas have failed, this would be all of them at once.
	advancing := false
	r.driver.Ask(func(m *rules.Machine) { advancing = m.Advancing() })
	if !advancing {
		r.replID.Store(&id)
	}
	if id != "" {
		r.replaceOutdatedAOF(id)
	}
	r.files.MarkReplID(id)
}

// replaceOutdatedAOF begins a new AOF if the old one does not have the present data. It is called when these data get a replication ID of
// their own or a master's role: the changes from then on must not continue the old AOF.
func (r *Node) replaceOutdatedAOF(replID string) {
	if r.unlogged.Swap(false) {
		r.files.RestartAOF(func() { r.files.MarkReplID(replID) })
	}
}

// Backlog implements persist.Replication.
func (r *Node) Backlog() (memory, disk int64) {
	set := r.settings.Load()
	return set.backlog, set.backlogDisk
}

// BehindDisk implements persist.Replication.
func (r *Node) BehindDisk(end int64) int64 { return r.onDisk.behind(end) }

// KeepOnDisk implements persist.Replication: it starts or stops keeping the stream on disk, as
// repl-backlog-disk-size says. The driver's goroutine calls it.
func (r *Node) KeepOnDisk(on bool) {
	limit := int64(0)
	if on {
		limit = r.settings.Load().backlogDisk
	}
	r.onDisk.setLimit(limit)
}

// ResizeStream implements driver.Node.
func (r *Node) ResizeStream() { r.KeepOnDisk(true) }

// Stopped implements driver.Node.
func (r *Node) Stopped() {
	r.updateRecord(true)
	if done := r.files.Dumps().Refitting(); done != nil {
		<-done
	}
	r.onDisk.end()
}

// ForgetStream implements driver.Node.
func (r *Node) ForgetStream() {
	r.KeepOnDisk(false)
	r.onDisk.expire(math.MaxInt64, 0) // later histories do not reach back to what is kept for absent replicas
	r.eng.Exclusive(func() { r.files.Record(persist.ForReplicas, false) })
}

// Control implements driver.Node.
func (r *Node) Control(args []string) { r.eng.Feed.AppendControl(commandBytes(args)) }

// PauseWrites implements driver.Node.
func (r *Node) PauseWrites() {
	r.opts.PauseWrites()
	r.driver.Ask(func(m *rules.Machine) {
		if m.Recovering() {
			r.eng.FreezeAsMaster()
		}
	})
	r.holdOutdatedReads()
}

// holdOutdatedReads makes reads wait for the recovery of a master without an AOF. Its snapshot may be an hour old, and clients would
// write back what they have computed from it.
func (r *Node) holdOutdatedReads() {
	outdated := false
	r.driver.Ask(func(m *rules.Machine) { outdated = m.Outdated() })
	if r.eng.HoldReads(outdated && !r.files.AOFWanted()) {
		r.front.ResumeAll()
	}
}

// ResumeWrites implements driver.Node.
func (r *Node) ResumeWrites() { r.opts.ResumeWrites() }

// Promoting implements driver.Node.
func (r *Node) Promoting() { r.eng.SetPromoted(true) }

// RoleChanged implements driver.Node.
func (r *Node) RoleChanged(isReplica bool) {
	if !isReplica {
		r.replaceOutdatedAOF(r.ReplID())
	}
	r.RefreshRole()
	role := logx.RoleMaster
	if isReplica {
		r.lost.files.keepBeforeRecovery()
		role = logx.RoleReplica
	}
	r.log.SetRole(role)
	r.NoteRole()
	if isReplica {
		// A group demotes its master before the slots have a new owner. The cluster redirects the blocked clients when they have.
		if r.eng.View() == nil || !r.group.On() {
			r.front.UnblockAll()
		}
		return
	}
	r.group.Promoted()
	if r.eng.SetPromoted(false) {
		r.front.ResumeAll()
	}
}

// presentRole returns what the present role means for commands. The caller may hold the lock of the
// configuration.
func (r *Node) presentRole() engine.Role {
	set, now := r.settings.Load(), r.NowMs()
	role := engine.Role{ReadOnly: set.readOnly, KeepsAll: set.keepsAll}
	r.driver.Ask(func(m *rules.Machine) {
		link := m.Link()
		role.Replica = m.IsReplica()
		role.Stale = !set.serveStale && link.State != rules.LinkConnected
		role.FewReplicas = set.least > 0 && set.lagMax > 0 && m.Good(now, set.lagMax*clock.MsPerSec) < set.least
	})
	return role
}

// RefreshRole tells the engine what the present role means for commands. If the server becomes a
// replica or a master, it waits for long commands that change data: they belong to the old role.
func (r *Node) RefreshRole() {
	if r.refreshRules() {
		return
	}
	r.eng.Settled(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.role = r.presentRole()
		r.eng.SetRole(r.role)
		r.files.DivertOwn()

		starting := !r.files.Loaded()
		r.driver.Ask(func(m *rules.Machine) { starting = starting || m.Recovering() })
		if !starting {
			r.front.NoteRole(r.role.Replica)
		}
	})
}

// refreshRules does the work of RefreshRole if the server remains a replica or a master; it may be
// called by a command. If not, it returns false: the change needs exclusive access to the data, and
// the driver will make it.
func (r *Node) refreshRules() (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	role := r.presentRole() // N2: r.mu is locked before the lock of the driver
	if role.Replica != r.role.Replica {
		return false
	}
	if role != r.role {
		r.role = role
		r.eng.SetRole(role)
	}
	return true
}

// roleOf returns the role of a server for the command ROLE, without the offset.
func roleOf(m *rules.Machine) (role command.Role) {
	link := m.Link()
	role.Replica, role.Host, role.Port, role.State = m.IsReplica(), link.Host, link.Port, link.State.String()
	for _, p := range m.Peers() {
		if p.State == rules.PeerOnline {
			ip, port := p.Address()
			role.Replicas = append(role.Replicas, command.ReplicaRole{IP: ip, Port: port, Offset: p.Ack})
		}
	}
	return role
}

// Role implements command.ReplicationHost.
func (r *Node) Role() command.Role {
	var role command.Role
	r.driver.Ask(func(m *rules.Machine) { role = roleOf(m) })
	role.Offset = r.eng.Feed.Offset()
	if role.Replica && role.State != rules.LinkConnected.String() {
		role.Offset = -1
	}
	return role
}

// sameMaster is the reply to REPLICAOF if the server already follows this master.
const sameMaster = "OK Already connected to specified master"

// ReplicaOf implements command.ReplicationHost.
func (r *Node) ReplicaOf(host string, port int, by *command.Session) string {
	return r.changeMaster(host, port, by, by.IsSentinel())
}

// ChangeMaster makes the server a replica of a master that the server itself has chosen, or a master if host
// is "". keepOverEmpty says that a master without data does not replace those of this server.
func (r *Node) ChangeMaster(host string, port int, keepOverEmpty bool) {
	r.changeMaster(host, port, nil, keepOverEmpty)
}

// changeMaster changes the master and returns the reply to REPLICAOF. by is nil if the server itself wants the
// change.
func (r *Node) changeMaster(host string, port int, by *command.Session, keepOverEmpty bool) string {
	r.roleOrdered.Store(true)
	text := ""
	r.driver.Ask(func(m *rules.Machine) {
		link := m.Link()
		switch {
		case m.FailoverState() != rules.FailoverNone:
			text = "-ERR REPLICAOF not allowed while failing over."
		case host != "" && strings.EqualFold(link.Host, host) && link.Port == port && !m.Recovering():
			text = sameMaster
		}
	})
	if r.group.On() && (text == "" || text == sameMaster) {
		switch reason := r.group.ChangeMaster(host, port, by, by == nil && !keepOverEmpty); {
		case reason == "":
			return cmp.Or(text, "OK")
		case r.group.On(): // else the setting was turned off just before the order
			return "-ERR The role of this server has not changed: " + reason
		}
	}
	if text == sameMaster && !keepOverEmpty && r.refusesMaster() {
		text = ""
	}
	if text == sameMaster && by != nil {
		r.log.Noticef("REPLICAOF would result into synchronization with the master we are already connected with. No operation performed.")
	}
	if text != "" {
		return text
	}
	client := ""
	if by != nil {
		client = r.front.DescribeSession(by)
	}
	if host == "" {
		r.driver.Call(rules.NoOne{By: client})
	} else {
		r.driver.Call(rules.ReplicaOf{Host: host, Port: port, By: client, KeepOverEmpty: keepOverEmpty})
	}
	r.noteMaster()
	return "OK"
}

// refusesMaster reports whether a repeated REPLICAOF would accept data that the server has refused.
func (r *Node) refusesMaster() (refuses bool) {
	r.driver.Ask(func(m *rules.Machine) { refuses = m.RefusesMaster() })
	return refuses
}

// Introduction implements command.ReplicationHost.
func (r *Node) Introduction() (reply string) {
	r.driver.Ask(func(m *rules.Machine) { reply = m.Introduction() })
	return reply
}

// NoteRole writes the present master into the configuration. CONFIG REWRITE calls it, too: INFO shows a new role before RoleChanged runs.
func (r *Node) NoteRole() {
	if !r.group.On() { // else the group says which master the configuration names
		r.noteMaster()
	}
}

func (r *Node) noteMaster() {
	r.noteMu.Lock()
	defer r.noteMu.Unlock()
	var link rules.MasterLink
	r.driver.Ask(func(m *rules.Machine) {
		if !m.Recovering() { // else the server remains a master
			link = m.Link()
		}
	})
	r.NoteMaster(link.Host, link.Port, false)
}

// NoteMaster writes a master into the configuration; host is "" for none. elected says that a failover in the group has chosen it.
func (r *Node) NoteMaster(host string, port int, elected bool) {
	r.cfgMu.Lock()
	r.cfg.SetReplicaOf(host, port)
	r.opts.RoleKnown()
	r.cfgMu.Unlock()
	r.recordMaster(masterAddress(host, port), elected)
}

// Failover implements command.ReplicationHost.
func (r *Node) Failover(f command.FailoverRequest) (text string) {
	r.driver.Sync() // acknowledgements that have just come count, too
	event := rules.Failover{Host: f.Host, Port: f.Port, Force: f.Force, TimeoutMs: f.TimeoutMs, Successors: r.group.Successors()}
	r.driver.Ask(func(m *rules.Machine) {
		if f.Abort {
			text = m.AbortError()
		} else {
			text = m.CheckFailover(event)
		}
	})
	switch {
	case text != "":
		// The request is refused, and text says why.
	case f.Abort:
		r.driver.Call(rules.AbortFailover{})
		if !f.NoWait {
			text = r.awaitAbort()
		}
	default:
		r.driver.Call(event)
	}
	return text
}

// awaitAbort waits until an aborted failover is over, and returns why this server is not the master again, or "".
func (r *Node) awaitAbort() (text string) {
	const pollInterval = 10 * time.Millisecond
	// The machine ends the failover within AbortWaitMs, unless the server stops meanwhile.
	for deadline := r.NowMs() + 2*rules.AbortWaitMs; r.NowMs() < deadline; time.Sleep(pollInterval) {
		var running, replica bool
		r.driver.Ask(func(m *rules.Machine) {
			running, replica = m.FailoverState() == rules.FailoverInProgress, m.IsReplica()
		})
		switch {
		case !replica:
			r.driver.Sync() // the new role is in force before the reply
			return ""
		case !running:
			return "FAILOVER ABORT came too late: the target has been promoted, and this server is its replica."
		}
	}
	return "FAILOVER is still in progress."
}

// ChangeReplID implements command.ReportHost.
func (r *Node) ChangeReplID() {
	r.log.Noticef("Changing replication IDs after receiving DEBUG change-repl-id")
	r.driver.Change((*rules.Machine).ChangeID)
}
