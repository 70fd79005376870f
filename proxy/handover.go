package proxy

import (
	"fmt"
	"slices"
	"syscall"

	"kvorum/netloop"
	"kvorum/proxy/backend"
	"kvorum/proxy/move"
	"kvorum/tracking"
)

// A client without TLS can be carried to another process between two requests, when all its earlier requests have their replies.
// What the client has sent since, and was not served, goes along, so no request is lost or executed twice.
//
//	old process: Dismiss ─► Carried, socket ─► new process: Receive

// Carried is a client on its way to another process. Programs of different versions read it: a field never changes its name or
// its meaning. Texts that clients choose are bytes, because they need not be UTF-8.
type Carried struct {
	Socket    int    `json:"-"` // descriptor in the process that has the client now
	Pool      string `json:"pool"`
	Memcached bool   `json:"memcached,omitempty"` // the client speaks memcached's protocol
	Input     []byte `json:"input,omitempty"`     // what the client has sent and was not served

	ID            uint64 `json:"id"`
	AgeNs         int64  `json:"age_ns"`
	IdleNs        int64  `json:"idle_ns"`
	HeaderPending bool   `json:"header_due,omitempty"` // the header of the PROXY protocol is still to come
	Address       string `json:"address,omitempty"`    // the client's address according to the PROXY protocol
	Name          []byte `json:"name,omitempty"`
	Lib           []byte `json:"lib,omitempty"`
	LibVersion    []byte `json:"lib_version,omitempty"`

	LoggedIn bool          `json:"logged_in,omitempty"` // also true if the client need not log in
	User     []byte        `json:"user,omitempty"`
	Login    *carriedLogin `json:"login,omitempty"`     // nil unless the servers check the client's password
	Counted  bool          `json:"counted,omitempty"`   // the client has a place among the clients that its user may have
	HadRules bool          `json:"had_rules,omitempty"` // the user was one of aclfile

	DB         int32 `json:"db,omitempty"`
	Proto      uint8 `json:"proto,omitempty"`
	NoTouch    bool  `json:"no_touch,omitempty"`
	NoEvict    bool  `json:"no_evict,omitempty"`
	RepliesOff bool  `json:"replies_off,omitempty"`
	SkipsReply bool  `json:"skips_reply,omitempty"` // the reply to the next request is dropped

	// Wrote has the addresses of the masters that WAIT has to ask; "" stands for a master that may have lost a write.
	Wrote    []string         `json:"wrote,omitempty"`
	Tracking *carriedTracking `json:"tracking,omitempty"`
}

// carriedLogin is the credentials that the servers have accepted.
type carriedLogin struct {
	User     []byte `json:"user,omitempty"`
	Password []byte `json:"password,omitempty"`
}

// carriedTracking is the mode of CLIENT TRACKING.
type carriedTracking struct {
	Bcast    bool     `json:"bcast,omitempty"`
	OptIn    bool     `json:"opt_in,omitempty"`
	OptOut   bool     `json:"opt_out,omitempty"`
	NoLoop   bool     `json:"no_loop,omitempty"`
	Caching  bool     `json:"caching,omitempty"` // CLIENT CACHING holds for the next request
	Prefixes [][]byte `json:"prefixes,omitempty"`
}

// movable reports whether the state of the client can be carried. A subscriber cannot: nobody could tell which messages it gets
// twice or never. Nor can a client whose invalidations go to another client, which is a subscriber.
func (s *session) movable() bool {
	return !s.conn.Encrypted() && s.txn == nil && s.watch == nil && s.topics == nil && s.redirect() <= 0
}

// pack returns the state of a client that is movable and has all its replies.
func (s *session) pack(socket int, input []byte) *Carried {
	now := s.loop.now()
	c := &Carried{
		Socket: socket, Pool: s.loopPool.pool.name, Memcached: s.layout.options.Dialect.Protocol != nil, Input: append(s.unserved, input...),
		ID: s.id, AgeNs: now - s.created, IdleNs: now - s.seen, HeaderPending: s.header, Address: s.address,
		Name: []byte(s.name), Lib: []byte(s.lib), LibVersion: []byte(s.version),
		LoggedIn: s.authenticated, User: []byte(s.userName), HadRules: s.user != nil, Counted: s.quota != nil && s.quota.counted,
		DB: s.kind.DB, Proto: s.kind.Proto, NoTouch: s.kind.NoTouch, NoEvict: s.noEvict,
		RepliesOff: s.replies == repliesOff, SkipsReply: s.replies == replySkipped && s.requests <= s.skipped,
	}
	if l := s.kind.Login; l != nil {
		c.Login = &carriedLogin{[]byte(l.User), []byte(l.Password)}
	}
	for _, k := range s.wrote {
		if s.loopPool.mayBeLost(k) {
			c.Wrote = append(c.Wrote, "")
		} else {
			c.Wrote = append(c.Wrote, k.Backend.Address())
		}
	}
	if s.tracking != nil {
		m := &s.tracking.mode
		c.Tracking = &carriedTracking{Bcast: m.Bcast, OptIn: m.OptIn, OptOut: m.OptOut, NoLoop: m.NoLoop, Caching: s.tracking.caching && s.requests <= s.tracking.cachingFor}
		for _, prefix := range m.Prefixes {
			c.Tracking.Prefixes = append(c.Tracking.Prefixes, []byte(prefix))
		}
	}
	return c
}

// idsReserved is how many numbers of clients a process keeps for itself when it begins to be replaced. No event loop accepts so many
// clients while a successor starts.
const idsReserved = 10_000_000

// ListenersForSuccessor returns what another process needs to listen in place of this one: the listening sockets, which are borrowed until the next
// Reload, and a number that no client of this process exceeds.
func (p *Proxy) ListenersForSuccessor() (sockets []int, lastID uint64) {
	return p.net.ListeningSockets(), p.clientIDs.Load() + idsReserved
}

// Migration is the migration record that a pool follows, on its way to another process. As in Carried, a field never changes its name
// or its meaning.
type Migration struct {
	Pool   string `json:"pool"`
	Listen string `json:"listen"`
	Entry  string `json:"entry"`
	Origin string `json:"origin"`

	Servers []string `json:"servers,omitempty"` // move.Identity.Addresses of the old servers
	DB      int      `json:"db,omitempty"`
	Removed bool     `json:"removed,omitempty"` // after its keys had moved, a reload has removed the pool or made it a cluster pool
}

// Migrations returns the records that the pools follow, and those of migrated pools that were removed.
func (p *Proxy) Migrations() []Migration {
	p.mu.Lock()
	all := slices.Clone(p.removed)
	p.mu.Unlock()
	for _, pool := range p.allPools() {
		pool.mu.Lock()
		if o := pool.given.options; pool.entry.Step != "" {
			entry, origin := pool.entry.Encode()
			all = append(all, Migration{
				Pool: pool.name, Listen: o.Listen.Addr, Entry: entry, Origin: string(origin),
				Servers: move.IdentityOf(o.Place.Servers, o.Sentinels).Addresses, DB: int(o.DB),
			})
		}
		pool.mu.Unlock()
	}
	return all
}

// InheritMigrations makes a proxy that has not started go on from the Migrations of another process, as it would after a reload. It
// returns an error if clients of a pool whose keys are in the cluster would get to the old servers.
func (p *Proxy) InheritMigrations(all []Migration) error {
	var list []PoolOptions
	for _, pool := range p.allPools() {
		list = append(list, *pool.given.options)
	}
	removed, err := checkRenames(all, list)
	if err != nil {
		return err
	}
	p.removed = removed
	for _, pool := range p.allPools() {
		o := pool.given.options
		e := recall(all, o)
		if at := slices.IndexFunc(all, func(m Migration) bool { return m.Pool == pool.name && !m.Removed }); at >= 0 {
			e, _ = all[at].decode() // checkRenames has decoded it
		}
		if err := o.checkMoved(); err != nil && e.InCluster {
			return err
		}
		pool.beginWith(e)
	}
	return nil
}

// beginWith makes a pool that has not started go on from a migration record. Requests still wait until the cluster has confirmed it.
func (pool *Pool) beginWith(e move.Entry) {
	if e.Step == "" {
		return
	}
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.entry = e
	pool.setup = pool.currentSetup()
	pool.layout = pool.lay()
}

// Inherit gives a proxy that does not listen yet what ListenersForSuccessor has returned in another process. The sockets belong to the proxy.
func (p *Proxy) Inherit(sockets []int, lastID uint64) {
	p.net.Inherit(sockets)
	p.clientIDs.Store(lastID)
}

// Receive serves a client that another process has dismissed. The socket belongs to the proxy. An error says why the client is
// disconnected. Any goroutine may call Receive after Start.
func (p *Proxy) Receive(c *Carried) error {
	for _, pool := range p.allPools() {
		if pool.name == c.Pool {
			return p.net.Attach(c.Socket, &arrival{pool, c})
		}
	}
	_ = syscall.Close(c.Socket) // the descriptor is closed all the same
	return fmt.Errorf("there is no pool %s", c.Pool)
}

// arrival is a carried client on its way to an event loop.
type arrival struct {
	pool *Pool
	*Carried
}

// opened makes the session of a carried client, and returns false if the pool does not take the client.
func (a *arrival) opened(l *netloop.Loop, c *netloop.Conn) bool {
	b := a.pool.loopPools[l.ID]
	if o := b.layout.options; b.group.Ended || o.Clients.TLS != nil || (o.Dialect.Protocol != nil) != a.Memcached {
		return false
	}
	s := newSession(b, c)
	c.Data = s
	b.loop.proxy.clients.Delete(s.id)
	s.id, s.created, s.seen, s.address = a.ID, l.Now-a.AgeNs, l.Now-a.IdleNs, a.Address
	s.name, s.lib, s.version = string(a.Name), string(a.Lib), string(a.LibVersion)
	b.loop.proxy.clients.Store(s.id, s)
	s.header, s.noEvict = a.HeaderPending, a.NoEvict
	s.kind.DB, s.kind.Proto, s.kind.NoTouch = a.DB, max(a.Proto, 2), a.NoTouch
	s.restoreLogin(a.Carried)
	if b.layout.options.Cache != nil { // the new process may not have heard of the client's last write yet
		s.cacheState().Distrust()
	}
	if a.RepliesOff {
		s.setReplies(repliesOff)
	} else if a.SkipsReply {
		s.setReplies(replySkipped) // skipped is 0, the number of the next request
	}
	if a.Tracking != nil || !s.restoreWrites(a.Wrote) {
		s.begin(func(j *job) {
			j.awaitMasters()
			j.restoreWrites(a.Wrote)
			if a.Tracking != nil && !j.canceled {
				j.restoreTracking(a.Tracking)
			}
		})
	}
	c.Unread(a.Input)
	return true
}

// restoreLogin makes a carried client its user again, by the rules for a pool that has got other options: see loopPool.reloaded.
func (s *session) restoreLogin(c *Carried) {
	b := s.loopPool
	serverUsers := b.layout.options.Clients.ServerUsers
	if !c.LoggedIn || serverUsers && c.Login == nil {
		s.welcome()
		return
	}
	if serverUsers {
		who := backend.Credentials{User: string(c.Login.User), Password: string(c.Login.Password)}
		s.kind.Login = b.logins[who]
		if s.kind.Login == nil {
			s.kind.Login = &backend.Login{Credentials: who, Checked: -int64(checkedFor)} // no server has accepted them from this process
			if len(b.logins) < loginsMax {
				b.logins[who] = s.kind.Login
			}
		}
	}
	s.authenticated = true
	s.become(string(c.User))
	if b.layout.users != nil && s.user == nil || c.HadRules && b.layout.asksOnlyPassword() {
		s.conn.Close()
	}
	if s.quota != nil && c.Counted {
		s.quota.counted = true
		s.quota.usage.clients.Add(1)
	}
}

// restoreWrites notes for WAIT which masters a carried client has written to, and reports whether the layout has all of them.
func (s *session) restoreWrites(addresses []string) (complete bool) {
	b := s.loopPool
	s.wrote, complete = nil, true
	for _, address := range addresses {
		k := &backend.Conn{Backend: b.group.Nobody, Lost: true} // stands for a connection of the other process
		if at := slices.IndexFunc(b.masters, func(p *backend.Backend) bool { return p.Server != nil && p.Address() == address }); at >= 0 {
			k = b.masters[at].Inherit(s.kind)
		} else if address != "" && b.layout.options.follows() {
			complete = false
		}
		s.wrote = append(s.wrote, k)
	}
	return complete
}

// restoreTracking turns the tracking of a carried client on again, and tells the client to forget all keys: this process does not
// know which keys the client has read, nor which have changed meanwhile.
func (j *job) restoreTracking(t *carriedTracking) {
	c := &j.loopPool.trackers
	mode := tracking.Mode{Bcast: t.Bcast, OptIn: t.OptIn, OptOut: t.OptOut, NoLoop: t.NoLoop}
	for _, prefix := range t.Prefixes {
		mode.Prefixes = append(mode.Prefixes, string(prefix))
	}
	c.turnOn(j.session, mode)
	if t.Caching {
		j.tracking.caching, j.tracking.cachingFor = true, j.requests
	}
	j.catchUp(c.List())
	c.settled = c.Wanted
	if slices.ContainsFunc(c.List(), func(e *backend.Subscriber) bool { return e.Refused }) {
		j.conn.Close()
	}
	j.sendInvalidation(nil, false)
}
