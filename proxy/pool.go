package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/acl"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/client/topology"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/proxy/backend"
	"kvorum/proxy/cache"
	"kvorum/proxy/codis"
	"kvorum/proxy/move"
	"kvorum/proxy/place"
)

// Pool is one address for clients and the servers behind it. All event loops share it.
type Pool struct {
	proxy        *Proxy
	name         string
	loopPools    []*loopPool // by netloop.Loop.ID
	follower     atomic.Pointer[topology.Follower]
	certificates atomic.Pointer[tls.Config] // for the next client
	wantsHeader  atomic.Bool                // ClientOptions.ProxyProtocol for the next client with TLS

	clientCount atomic.Int64
	online      chan struct{} // closed when a proxy for Codis accepts clients
	onlineOnce  sync.Once

	watcher     atomic.Pointer[move.Watcher] // nil without PoolOptions.Move
	checksConns atomic.Bool                  // a new connection waits for a poll of the entry of the move
	servedKeys  atomic.Bool                  // see move.Identity.Served
	refused     commandCounts                // requests that the old servers execute and a cluster would refuse
	splitTags   commandCounts                // see noteSplitTag; since the last reload

	errors      *errorStats
	scripts     scriptTexts
	audience    audience
	gate        subscribeGate
	slowlog     slowlog
	quotas      quotas
	multiplexer backend.Multiplexer

	versions     *cache.Versions // see keyVersions
	versionsOnce sync.Once

	mu         sync.Mutex // guards the fields below, and the failures of the servers
	given      *setup     // the setup that the file describes
	setup      *setup     // given, or what follows from it when the keys have moved to a cluster
	listener   *netloop.Listener
	view       *topology.View        // what the follower has told last; nil before its first word
	memory     topology.Memory       // for the next follower
	recordIn   recordCluster         // for the next watcher, if there is none
	servers    map[serverKey]*server // the servers of the layout
	slots      []*codis.Slot         // what Codis's dashboard has told; never changed, only replaced
	layout     *layout
	endFollow  context.CancelFunc // ends the follower, the questions to ejected servers and the gossip
	background context.Context    // ended by endFollow
	ejects     int64              // how often a server was ejected
	gossip     gossip

	scriptHolders map[scriptHolder]bool // the servers of view that have been sent the loaded scripts

	entry        move.Entry         // what the watcher has told last
	entryAwaited bool               // the pool has begun with PoolOptions.Move and the watcher has told nothing yet, or see awaitEntry
	holding      bool               // requests wait for the end of a move
	endWatch     context.CancelFunc // ends the watcher; nil if there has been none

	abandoned   atomic.Int64 // held requests that were dropped, one for each client at most
	abandonedAt atomic.Int64 // netloop.Server.Mono of the newest one; 0: there is none

	crossPlace         atomic.Int64 // commands that named keys of several servers and went to one of them
	crossPlaceLoggedAt atomic.Int64 // netloop.Server.Mono of the newest line in the log about them; 0: there is none
}

// setup is the options of a pool, checked, and what follows from them. It never changes.
type setup struct {
	options  *PoolOptions
	settings *backend.Settings // what the backend connections need of options
	places   *place.Map        // with all servers; nil for a cluster and for Codis
	// oldPlaces has the places on the old servers of a pool that moves, if a command may name keys of several of them.
	oldPlaces *place.Map
	users     *acl.Users // nil without an ACL file
	policy    *policy    // nil if the pool allows all commands at any rate
}

// prepare checks the options of a pool.
func prepare(given *PoolOptions, commands *command.Table) (s *setup, err error) {
	o := *given
	s = &setup{options: &o}
	if o.Move != nil {
		o.Move = &MoveOptions{o.Move.Nodes, o.Move.Access, o.Place.Tag == "{}"}
	}
	if o.Kind == Fixed || o.Kind == Sentinels {
		s.places, err = place.New(o.Place)
	}
	if o.Move != nil && !o.RefuseCrossPlace && o.Place.Distribution != "random" {
		s.oldPlaces = s.places
	}
	if c := &o.Clients; err == nil && c.Users != nil {
		s.users = acl.New(commands.ForRules())
		_, err = s.users.Load(c.UsersFile, c.Users, c.Password)
	}
	if err == nil {
		s.policy, err = newPolicy(&o.Clients, commands)
	}
	if o.EjectPolicy == ReadReplica && !o.ReadReplicas { // replicas are looked for, and none is new enough while its master works
		o.ReadReplicas, o.LagMax = true, -1
	}
	if err != nil {
		return nil, fmt.Errorf("pool %s: %w", o.Name, err)
	}
	s.settings = o.backendSettings()
	return s, nil
}

// newPool returns a pool that neither listens nor follows its masters yet.
func newPool(p *Proxy, s *setup) *Pool {
	pool := &Pool{proxy: p, name: s.options.Name, given: s, setup: s, entryAwaited: s.options.Move != nil, online: make(chan struct{})}
	pool.errors = newErrorStats()
	if s.options.Kind == Codis {
		pool.slots = offlineSlots()
	}
	pool.checksConns.Store(pool.entryAwaited)
	pool.layout = pool.lay()
	for _, lp := range p.loops {
		pool.loopPools = append(pool.loopPools, newLoopPool(lp, pool, pool.layout))
	}
	return pool
}

// handshakeMax is how long a client may take for the handshake of TLS.
const handshakeMax = 10 * time.Second

// listen opens a socket for the pool's clients.
func (pool *Pool) listen(o *PoolOptions) (*netloop.Listener, error) {
	listen := o.Listen
	listen.Refusal = o.Dialect.TooManyClients()
	listen.Data = pool
	if o.Clients.TLS != nil {
		if pool.certificates.CompareAndSwap(nil, o.Clients.TLS) {
			pool.wantsHeader.Store(o.Clients.ProxyProtocol)
		}
		listen.TLS = &netloop.TLS{Config: pool.certificates.Load, Timeout: handshakeMax, Preface: pool.readPreface, Failed: pool.handshakeFailed}
	}
	ln, err := pool.proxy.net.ListenWith(listen)
	if err != nil {
		return nil, fmt.Errorf("pool %s: %w", pool.name, err)
	}
	return ln, nil
}

// handshakeFailed is netloop.TLS.Failed. It warns now and then, but not of the health checks of load balancers, which only connect.
func (pool *Pool) handshakeFailed(err error, remote, _ string) {
	log, count := pool.proxy.log, 0
	if !errors.As(err, new(netloop.NoHelloError)) {
		count = pool.errors.countToLog(errorKind{code: "TLS"}, 1, pool.proxy.net.Mono())
	}
	if count == 0 {
		log.Verbosef("Pool %s: TLS handshake with client %s failed: %v", pool.name, remote, err)
		return
	}
	log.Warningf("Pool %s: TLS handshake with client %s failed: %v %s", pool.name, remote, err, soFar(count))
}

// address returns where the pool listens.
func (pool *Pool) address() string {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	return pool.listener.Addr()
}

// start begins to look after the pool's servers.
func (pool *Pool) start() {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	o := pool.setup.options
	what := [...]string{
		Fixed:     fmt.Sprintf("has %d servers", len(o.Place.Servers)),
		Sentinels: fmt.Sprintf("follows %d masters of Sentinels", len(o.Place.Servers)),
		Cluster:   "follows a cluster",
		Codis:     "serves the slots of Codis",
	}
	pool.proxy.log.Noticef("Pool %s listens on %s and %s", pool.name, pool.listener.Addr(), what[o.Kind])
	pool.watchMove()
	pool.follow()
	pool.publish()
}

// follow starts the follower that the options ask for. pool.mu is held.
func (pool *Pool) follow() {
	ctx, cancel := context.WithCancel(pool.proxy.context)
	pool.background, pool.endFollow = ctx, cancel
	pool.startGossip(ctx)
	o := pool.setup.options
	asked := topology.Options{
		Replicas: o.ReadReplicas, Candidates: o.follows(), Log: pool.proxy.log, Title: "Pool " + pool.name, Memory: pool.memory,
		Resolver: o.Access.Resolver, Prefetch: o.Access.Resolver.Prefetch,
		DialServer: func(ctx context.Context, address string) (*client.Conn, error) {
			return o.Access.Connect(ctx, address, o.waitTimeout())
		},
		DialSentinel: func(ctx context.Context, address string) (*client.Conn, error) {
			return o.SentinelAccess.Connect(ctx, address, o.waitTimeout())
		},
		Changed: func(v *topology.View) {
			pool.mu.Lock()
			defer pool.mu.Unlock()
			if ctx.Err() == nil {
				pool.view = v
				pool.change()
			}
		},
	}
	pool.memory = topology.Memory{}
	for _, s := range o.Place.Servers {
		asked.Seeds, asked.Names = append(asked.Seeds, addressOf(s)), append(asked.Names, s.Name)
	}

	hosts := resolve.HostsOf(slices.Concat(asked.Seeds, o.Sentinels)...)
	go o.Access.Resolver.KeepCurrent(ctx.Done(), func() []string { return hosts })

	switch {
	case o.Kind == Cluster:
		asked.SeedsMayMove = o.Move == nil && !slices.ContainsFunc(o.Place.Servers, hasIPAddress)
		pool.follower.Store(topology.FollowCluster(ctx, asked))
	case o.Kind == Sentinels && len(o.Sentinels) > 0:
		asked.Known, asked.Seeds = asked.Seeds, o.Sentinels
		pool.follower.Store(topology.FollowSentinels(ctx, asked))
	case o.ReadReplicas && o.Kind == Fixed:
		pool.follower.Store(topology.FollowServers(ctx, asked))
	default:
		pool.follower.Store(nil)
	}
}

// show gives a pool without a follower a view. Any goroutine.
func (pool *Pool) show(v *topology.View) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.view = v
	pool.change()
}

// refreshMasters asks at once who the masters are. Any goroutine.
func (pool *Pool) refreshMasters() {
	if f := pool.follower.Load(); f != nil {
		f.PollNow()
	}
	if w := pool.watcher.Load(); w != nil {
		w.PollNow()
	}
}

// change gives the event loops a new layout if it differs from theirs. pool.mu is held.
func (pool *Pool) change() {
	old, now := pool.layout, pool.lay()
	if pool.shareEjections(now) {
		now = pool.lay()
	}
	if !now.equal(old) {
		pool.layout = now
		pool.publish()
	}
	pool.spreadScripts()
}

// publish gives the layout to the event loops. pool.mu is held, so that layouts arrive in their order.
func (pool *Pool) publish() {
	l := pool.layout
	for _, b := range pool.loopPools {
		b.loop.net.Post(func() { b.use(l) })
	}
}
