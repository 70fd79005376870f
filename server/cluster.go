package server

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/command"
	"kvorum/config"
	"kvorum/data/keyspace"
	"kvorum/engine"
	clusternode "kvorum/nodes/cluster"
	slotmover "kvorum/nodes/slotmove"
	"kvorum/pubsub"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/handover"
	"kvorum/rules/repl"
)

// clustering makes a Server a node of a cluster.
type clustering struct {
	*clusternode.Driver
	s         *Server
	file      *clusternode.Files
	path      string           // of nodes.conf, as last configured; guarded by the lock of the configuration
	machine   *cluster.Machine // belongs to the Driver once it runs
	isNew     bool             // the node has started without nodes.conf
	startFile []byte           // the text of nodes.conf at the start
	listeners []net.Listener
	settings  atomic.Pointer[busSettings]
	worker    *engine.Worker // deletes all data; only Act uses it
	session   *command.Session
	moves     *slotmover.Mover
	siteMu    sync.Mutex // held by CLUSTER SITE

	mu       sync.Mutex  // guards pausedTo and unpause, and is held while writes are paused or go on
	pausedTo time.Time   // end of a pause of writes that nobody ends earlier; zero: writes are not paused
	unpause  *time.Timer // ends the last pause; nil before the first one

	self      atomic.Pointer[cluster.Place]      // where clients find this node
	latest    atomic.Pointer[cluster.View]       // newest View of the machine, without what is held
	master    atomic.Pointer[cluster.DataAction] // the last order to follow a master
	announced announcedMoves
	relay     commitRelay
	held      atomic.Pointer[holding] // never nil
	holdMu    sync.Mutex              // guards changes of held

	peerImports sync.Map // names of the slot migrations to a Valkey master whose end this server has not seen
	peerCopies  sync.Map // by name, the peerCopies of each migration to the Redis or Valkey master that runs according to the present link

	// startSlots are the slots that a master had at its start, as long as it recovers from its replicas; otherwise nil.
	startSlots atomic.Pointer[slot.Set]

	moveLagMax atomic.Int64 // slotmover.Options.LagMax
}

// busSettings are settings that must be readable while another goroutine holds the lock of the
// configuration.
type busSettings struct {
	endpoint  string        // cluster-preferred-endpoint-type
	source    string        // bind-source-addr
	sendMax   int64         // cluster-link-sendbuf-limit
	inputMax  int64         // client-query-buffer-limit
	movesMax  int           // cluster-slot-migration-log-max-len
	timeoutMs int64         // repl-timeout
	syncsAll  bool          // appendfsync always
	user      string        // masteruser
	password  string        // masterauth
	keepAlive time.Duration // period of TCP probes
}

// portMax is the largest port that a node may have unless cluster-port names the port of the bus.
const portMax = 65535 - cluster.BusOffset

// joinCluster makes the server a node, with what nodes.conf says about the cluster.
func (s *Server) joinCluster(parts *command.Host) error {
	if port := clusterPort(s.cfg); s.cfg.Int("cluster-port") == 0 && port > portMax {
		return fmt.Errorf("Redis port number too high. Cluster communication port is 10,000 port numbers higher than your Redis port. "+
			"Your Redis port number must be %d or less.", portMax)
	}
	if _, _, ok := s.cfg.ReplicaOf(); ok {
		return errors.New("replicaof directive not allowed in cluster mode")
	}
	if err := checkBusProtection(s.cfg); err != nil {
		return err
	}
	s.cfg.OnChange(func() error { return checkBusProtection(s.cfg) }, "cluster-bus-port-protected-mode", "tls-cluster")
	path := clusterFile(s.cfg)
	file, text, err := clusternode.OpenFiles(s.fileSystem(), path)
	if err != nil {
		return err
	}
	c := &clustering{s: s, file: file, path: path, isNew: len(text) == 0, machine: cluster.New(clusterSettings(s.cfg), rand.Uint64())}
	if len(text) == 0 {
		s.log.Noticef("No cluster configuration found, I'm %s", c.machine.Self().ID)
	} else if err := c.machine.Load(text); err != nil {
		return errors.Join(err, file.Close())
	}
	c.startFile = text
	c.Driver = clusternode.New(clusternode.Options{
		Resolver: s.front.Resolver,
		Machine:  c.machine, NowMs: s.repl.NowMs, View: c.dataView, Write: file.Write, Sync: file.Sync, Act: c.act, Show: c.show, ShowAlone: c.showExclusively, Locate: c.self.Store, Lease: s.eng.ServeUntil, Log: s.log,
		Publish: c.publish, Guard: func(run func()) { s.guard(nil, run) },
		Encrypt: s.front.EncryptBus, EncryptAccepted: s.front.EncryptAccepted,
		Source:        func() string { return c.settings.Load().source },
		SendBufferMax: func() int64 { return c.settings.Load().sendMax },
		RequestMax:    func() int64 { return c.settings.Load().inputMax },
		KeepAlive:     func() time.Duration { return c.settings.Load().keepAlive },
	})
	v := c.machine.View() // the cluster is down in this View, so nobody is served before the node knows the present one
	c.latest.Store(v)
	s.eng.SetViewExclusive(v)
	if m := v.Master; m != nil && m.IP != "" && m.PortFor(s.cfg.Bool("tls-replication")) != 0 {
		follow := cluster.DataAction{IP: m.IP, Port: m.PortFor(s.cfg.Bool("tls-replication")), Node: m.ID}
		c.master.Store(&follow)
		s.cfg.SetReplicaOf(follow.IP, follow.Port)
	}
	c.self.Store(v.Self)
	c.held.Store(&holding{})
	c.configure()
	c.beginSite()
	c.moves = c.newMover()
	c.worker, c.session = s.eng.NewWorker(), s.eng.NewInternal()
	s.cfg.OnChange(c.reconfigure)
	s.cluster, parts.Cluster = c, c
	s.plain = s.newPlainPort()
	return nil
}

// clusterFile returns the path of nodes.conf.
func clusterFile(cfg *config.Config) string {
	path := cfg.String("cluster-config-file")
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(cfg.String("dir"), path) // dir is the working directory only if the process is the server's
}

// followDir has nodes.conf follow CONFIG SET dir.
func (c *clustering) followDir() {
	path := clusterFile(c.s.cfg)
	if path == c.path {
		return
	}
	c.path = path
	if err := c.file.Move(path, c.Self().ID.String()); err != nil {
		c.s.log.Warningf("The cluster configuration file cannot follow dir, so a start in that directory would not be this node: %v", err)
	}
}

// configure reads the settings that are needed without the lock of the configuration.
func (c *clustering) configure() {
	cfg := c.s.cfg
	c.settings.Store(&busSettings{
		endpoint: cfg.Enum("cluster-preferred-endpoint-type"), source: cfg.String("bind-source-addr"),
		sendMax: int64(cfg.Memory("cluster-link-sendbuf-limit")), keepAlive: 2 * time.Duration(cfg.Int("cluster-node-timeout")) * time.Millisecond,
		movesMax: int(cfg.Int("cluster-slot-migration-log-max-len")), timeoutMs: cfg.Int("repl-timeout") * clock.MsPerSec, syncsAll: cfg.Enum("appendfsync") == "always",
		user: cfg.String("masteruser"), password: cfg.String("masterauth"), inputMax: cfg.Int("client-query-buffer-limit"),
	})
	c.limitMoveLag()
}

// reconfigure is a hook of the configuration.
func (c *clustering) reconfigure() error {
	c.followDir()
	c.configure()
	settings := clusterSettings(c.s.cfg)
	err := c.Change(func(m *cluster.Machine) error { m.Configure(settings); return nil }, false)
	c.SettleSoon()
	return err
}

// checkBusProtection returns an error if a node must authenticate the other nodes, and cannot. Only their certificates prove who they are.
func checkBusProtection(cfg *config.Config) error {
	if cfg.Bool("cluster-enabled") && cfg.Bool("cluster-bus-port-protected-mode") && !cfg.Bool("tls-cluster") {
		return errors.New("cluster-bus-port-protected-mode needs tls-cluster yes, which authenticates the cluster bus. " +
			"If a firewall protects the bus port, set cluster-bus-port-protected-mode no instead")
	}
	return nil
}

// busPort returns the port on which the server listens for other nodes.
func busPort(cfg *config.Config) int {
	if port := int(cfg.Int("cluster-port")); port != 0 {
		return port
	}
	return int(clusterPort(cfg)) + cluster.BusOffset
}

// clusterPort returns the port for clients from which the port of the bus follows.
func clusterPort(cfg *config.Config) int64 {
	if cfg.Bool("tls-cluster") {
		return cfg.Int("tls-port")
	}
	return mainPort(cfg)
}

// clusterSettings returns what the machine needs of the configuration.
func clusterSettings(cfg *config.Config) cluster.Settings {
	announced := func(name string, own int) int {
		if port := int(cfg.Int(name)); port != 0 {
			return port
		}
		return own
	}
	return cluster.Settings{
		Timeout: cfg.Int("cluster-node-timeout"), PingInterval: cfg.Int("cluster-ping-interval"),
		ValidityFactor: cfg.Int("cluster-replica-validity-factor"), ReplicaPing: cfg.Int("repl-ping-replica-period") * clock.MsPerSec,
		ManualTimeout: cfg.Int("cluster-manual-failover-timeout"), BanMs: min(cfg.Int("cluster-blacklist-ttl"), banSecMax) * clock.MsPerSec,
		Barrier:    int(cfg.Int("cluster-migration-barrier")),
		NoFailover: cfg.Bool("cluster-replica-no-failover"), MovesReplicas: cfg.Bool("cluster-allow-replica-migration"),
		NeedsAllSlots: cfg.Bool("cluster-require-full-coverage"), AnnounceIP: cfg.String("cluster-announce-ip"),
		Hostname: cfg.String("cluster-announce-hostname"), Name: cfg.String("cluster-announce-human-nodename"),
		Port: announced("cluster-announce-port", int(cfg.Int("port"))), TLSPort: announced("cluster-announce-tls-port", int(cfg.Int("tls-port"))),
		BusPort: announced("cluster-announce-bus-port", busPort(cfg)),
		TLS:     cfg.Bool("tls-cluster"), ReplicationTLS: cfg.Bool("tls-replication"),
		Host: cfg.String("cluster-physical-host"), Zone: cfg.String("availability-zone"), Site: cfg.String("cluster-site"),
		FastFailover: cfg.Bool("repl-fast-failover"),
		SpreadDelay:  cfg.Int("cluster-spread-delay") * clock.MsPerSec,
		SpreadFirst:  cfg.Int("cluster-spread-first-delay") * clock.MsPerSec,
		MaxMemory:    int64(min(cfg.Memory("maxmemory"), math.MaxInt64)),
		Client:       clientAddress(cfg).Checked(),
	}
}

// clientAddress returns the directives cluster-announce-client-*, and the zone.
//
// COMPAT: cluster-zone: the zone is told only from announce-version 9.0.0 on, as Redis does not load a nodes.conf that has one.
func clientAddress(cfg *config.Config) bus.ClientAddress {
	zone := ""
	if cfg.AnnouncedVersion() >= command.VersionValkey9 {
		zone = cfg.String("availability-zone")
	}
	return bus.ClientAddress{
		Zone: zone,
		IPv4: cfg.String("cluster-announce-client-ipv4"), IPv6: cfg.String("cluster-announce-client-ipv6"),
		Port: int(cfg.Int("cluster-announce-client-port")), TLSPort: int(cfg.Int("cluster-announce-client-tls-port")),
	}
}

const banSecMax = 1 << 32 // a longer cluster-blacklist-ttl counts as this one

// listen opens the sockets of the bus.
func (c *clustering) listen() (err error) {
	c.listeners, err = c.s.front.Sockets.ListenBus(busPort(c.s.cfg))
	return err
}

func (c *clustering) closeListeners() {
	for _, ln := range c.listeners {
		_ = ln.Close() // it may be closed already
	}
}

// loadedSlots reports whether the start has loaded any data, and returns the slots that have keys. It must not be called during
// a full resync, which replaces the databases, and only without the lock of the machine, which clients may wait for
// while they hold keys.
func (c *clustering) loadedSlots() (loaded bool, filled slot.Set) {
	loaded = c.s.eng.Feed.Offset() > 0 || c.s.ks.Len() > 0
	for s := range slot.Count {
		if c.hasKeys(s) {
			filled.Add(s)
		}
	}
	return loaded, filled
}

// postponeAdoption reports whether this master recovers from its replicas. Then its files may be from before a resharding, and the slots
// of their keys mean nothing until recovered is called. It must be called before replication runs.
func (c *clustering) postponeAdoption() bool {
	if !c.dataView().Recovering {
		return false
	}
	c.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { c.startSlots.Store(new(*m.ShardSlots())) })
	return true
}

// recovered makes the configuration fit the data after postponeAdoption. Replication calls it before it resumes writes.
func (c *clustering) recovered() {
	own := c.startSlots.Load()
	defer c.startSlots.Store(nil)
	if own == nil || c.latest.Load().Replica {
		return
	}
	_, filled := c.loadedSlots()
	hasKeys := filled.Len() > 0
	for i := range filled {
		filled[i] &^= own[i] // the Mover knows of those that were lost since
	}
	c.adopt(&filled, func(m *cluster.Machine) { m.Recovered(hasKeys, filled.Has) })
	c.SettleSoon()
}

// adopt takes the slots whose keys are stale copies from filled, has these deleted, and calls fit for the rest.
func (c *clustering) adopt(filled *slot.Set, fit func(m *cluster.Machine)) {
	var stale, inherited slot.Set
	_ = c.Change(func(m *cluster.Machine) error {
		inherited = takeInherited(m.View(), filled)
		stale = takeLeftovers(m.View(), filled, c.s.files.Dumps().MadeBy())
		fit(m)
		return nil
	}, false) // the function returns no error
	c.deleteLeftovers(&stale)
	c.moves.DeleteLost(&inherited)
}

// begin makes the configuration fit the data that loadedSlots has found, and begins to talk to the other nodes.
func (c *clustering) begin(loaded bool, filled *slot.Set) {
	c.adopt(filled, func(m *cluster.Machine) {
		m.Adopt(loaded, filled.Has)
		if !c.s.files.AOFWanted() { // an AOF has all changes until the end of the server
			m.LoadedFrom(c.s.files.DumpedAt())
		}
	})
	c.moves.Start()
	c.s.done.Add(1)
	go c.s.guard(nil, func() {
		defer c.s.done.Done()
		c.Run(c.listeners, c.s.stop)
	})
}

// end gives back what the node has when the server has ended.
func (c *clustering) end() error {
	c.mu.Lock()
	if c.unpause != nil {
		c.unpause.Stop()
	}
	c.pausedTo = time.Time{}
	c.mu.Unlock()
	c.closeListeners()
	c.worker.Close()
	c.moves.Close()
	return c.file.Close()
}

// hasKeys reports whether a slot has keys, in any database, that do not wait to be deleted.
func (c *clustering) hasKeys(s int) bool {
	if hidden := c.s.ks.Hidden(); hidden != nil && hidden.Has(s) {
		return false
	}
	shard := s % keyspace.ShardCount
	c.s.ks.Lock(shard)
	defer c.s.ks.Unlock(shard)
	return c.s.ks.SlotLen(s) > 0
}

// View implements command.ClusterHost.
func (c *clustering) View() *cluster.View { return c.s.eng.View() }

// Self implements command.ClusterHost.
func (c *clustering) Self() *cluster.Place { return c.self.Load() }

// Endpoint implements command.ClusterHost.
func (c *clustering) Endpoint(p *cluster.Place) string {
	switch c.settings.Load().endpoint {
	case "hostname":
		if p.Hostname == "" {
			return "?"
		}
		return p.Hostname
	case "unknown-endpoint":
		return ""
	}
	return p.IP
}

// dataView returns what the machine must know of the data.
func (c *clustering) dataView() (s cluster.ServerView) {
	unixMs, end := c.s.clock.NowMs(), c.s.eng.Feed.Offset()
	c.s.repl.Ask(func(m *repl.Machine) { s = clusternode.ViewOfData(m, c.s.repl.NowMs(), unixMs, end) })

	status := c.s.group.Status()
	epoch, taken := c.moves.Opening()
	s.Ending = c.s.ending.Load()
	s.Serving = c.s.Serving()
	s.Migrating = c.moves.Running()
	if s.Linked {
		s.MemoryBytes = c.s.eng.UsedMemory() - c.s.eng.NotCounted()
	}
	s.Recovering = s.Recovering || c.startSlots.Load() != nil
	return clusternode.WithGroup(s, status, epoch, taken)
}

// showExclusively has commands use a View while none runs, and reports whether no client has to be told anything.
func (c *clustering) showExclusively(v *cluster.View) bool {
	if c.moves.Veils(v) || c.s.eng.IsReplica() && !v.Replica {
		return false // something comes first that may wait
	}
	c.keep(v)
	c.announceMoves(false)
	c.s.eng.SetViewExclusive(c.newest())
	c.deletePeerCopies()
	c.moves.CheckSlots()
	return !c.s.group.On() && !c.s.ks.Waits() && c.s.eng.Bus.Count(pubsub.Shard) == 0
}

// show has commands use a View.
func (c *clustering) show(v *cluster.View) {
	c.moves.DelayView()
	c.keep(v)
	c.announceMoves(false)
	c.moves.Reveal(v)
	c.useNewest()
	c.moves.NoteOwners(v)
	c.deletePeerCopies()
	c.moves.CheckSlots()
	if c.s.group.On() {
		c.s.front.ResumeAll() // requests that have waited for the outcome of an election
	}
	if c.s.ks.Waits() {
		c.s.front.UnblockSome(c.s.eng.Elsewhere)
	}
	if c.s.eng.Bus.Count(pubsub.Shard) > 0 {
		c.s.front.EndShardChannels(func(channel []byte) bool {
			owner := v.Owner(slot.Of(channel))
			return owner != v.Self && (owner != v.Master || owner == nil)
		})
	}
}

func (c *clustering) publish(m cluster.Message) {
	if m.Sharded {
		c.s.eng.Bus.PublishShard(pubsub.Elsewhere, m.Channel, m.Text)
	} else {
		c.s.eng.Bus.PublishFrom(pubsub.Committed, m.Channel, m.Text)
	}
}

const reasonFailover = "A failover occurred during slot migration"

// act changes the data, or who may change them.
func (c *clustering) act(a cluster.DataAction) {
	switch a.Kind {
	case cluster.FollowMaster:
		c.moves.Interrupt(reasonFailover)
		c.moves.SetReplica(true)
		c.master.Store(&a)
		c.s.repl.ChangeMaster(a.IP, a.Port, a.Same)
	case cluster.BecomeMaster:
		c.AwaitWritten() // else this node would be a replica again after a crash, and lose what clients write now
		c.s.repl.ChangeMaster("", 0, false)
		recovering := c.dataView().Recovering // then it follows a standby for a moment, and stays the master
		c.moves.SetReplica(c.s.eng.IsReplica() && !recovering)
	case cluster.LeadGroup:
		c.s.group.Elect(a.Planned)
	case cluster.LeaveGroup:
		c.s.group.LeaveShard(a.Flushes)
	case cluster.DismissNode:
		c.s.group.Dismiss(a.Node.String())
	case cluster.ChangeSite:
		c.changeSite(a.Site)
	case cluster.PauseWrites:
		c.pause(time.Duration(a.Ms) * time.Millisecond)
	case cluster.ResumeWrites:
		c.resume()
	case cluster.DeleteLost:
		c.moves.DeleteLost(a.Slots)
	case cluster.Flush:
		c.worker.Do(c.session, []byte("FLUSHALL"))
	}
}

// masterAt returns the ID of this node's master if replication was told to reach it at an address, else "".
func (c *clustering) masterAt(host string, port int) string {
	if a := c.master.Load(); a != nil && a.IP == host && a.Port == port {
		return a.Node.String()
	}
	return ""
}

// pause delays the changes of clients, for a limited time, so that a replica can take over. It may be called again
// meanwhile, and the time begins anew.
func (c *clustering) pause(timeout time.Duration) {
	c.mu.Lock()
	c.pausedTo = time.Now().Add(timeout)
	c.s.freeze(frozenForCluster)
	c.s.repl.HoldStream(true)
	if c.unpause != nil {
		c.unpause.Stop()
	}
	c.unpause = time.AfterFunc(timeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !time.Now().Before(c.pausedTo) {
			c.endPause()
		}
	})
	c.mu.Unlock()
	if !c.s.group.HasUncommitted() {
		c.Paused()
		return
	}

	// The replica holds its election as soon as it has the stream up to the offset that Paused tells it, and acknowledges nothing then.
	go c.s.guard(nil, func() {
		c.s.group.AwaitPausedWrites()
		c.Later(c.reportPause)
	})
}

// reportPause calls Paused, unless the pause has ended.
func (c *clustering) reportPause() {
	c.mu.Lock()
	paused := !c.pausedTo.IsZero()
	c.mu.Unlock()
	if paused {
		c.Paused()
	}
}

func (c *clustering) resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endPause()
}

// endPause ends a pause, if there is one. The caller holds mu.
func (c *clustering) endPause() {
	if !c.pausedTo.IsZero() {
		c.pausedTo = time.Time{}
		c.s.repl.HoldStream(false)
		c.s.thaw(frozenForCluster)
	}
}

// shard returns which nodes could take the place of this master, now or soon.
func (c *clustering) shard() (s handover.Shard) {
	c.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
		for _, n := range m.Successors() {
			at := m.AddressOf(n)
			s.Replicas = append(s.Replicas, client.Address(at.IP, at.Port))
		}
		s.Joining, s.HasSlots = m.AwaitsReplica(), m.HasSlots()
	})
	return s
}

// spreadDelaySec returns cluster-spread-delay for INFO, or nil outside of a cluster.
func (r *report) spreadDelaySec() any {
	if r.s.cluster == nil {
		return nil
	}
	return r.setting(func(c *config.Config) any { return c.Int("cluster-spread-delay") })
}

// avoidedSec returns what is left of the time of CLUSTER AVOID for INFO, or nil outside of a cluster.
func (r *report) avoidedSec() (seconds any) {
	if c := r.s.cluster; c != nil {
		c.Read(func(m *cluster.Machine, nowMs int64, _ cluster.ServerView) {
			seconds = (m.AvoidedMs(nowMs) + clock.MsPerSec - 1) / clock.MsPerSec
		})
	}
	return seconds
}

// clusterLinks returns the number of connections to and from other nodes.
func (s *Server) clusterLinks() int {
	if s.cluster == nil {
		return 0
	}
	links, _ := s.cluster.Links()
	return links
}

// clusterLinkBytes returns the memory of what waits to be sent to other nodes.
func (s *Server) clusterLinkBytes() int64 {
	if s.cluster == nil {
		return 0
	}
	_, bytes := s.cluster.Links()
	return bytes
}
