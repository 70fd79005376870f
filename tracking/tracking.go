// Package tracking is the server's side of client-side caching: which clients may
// hold which keys in a cache of their own, and telling them when these change.
//
//	reading command ── Remember ──► table of the key's shard: key ► ids of clients
//	change of a key ── Changed ──┬► clients of the key: told once, then forgotten
//	                             └► prefixes that clients listen to: Batch
//	end of a loop's round ── Broadcast ──► one message per prefix
//
// Who may call what. Remember and Changed want the lock of the key's shard; the keyspace's Observer
// calls Changed wherever a key changes. TurnOn and Flushed are exclusive: no command runs. All
// other functions are safe from any goroutine, except where Client or Batch says otherwise. Lock
// order: shard < the registry's mutex < a client's; the hook Push is called under all of them and
// must take no lock that comes before them.
//
// I1: a client that was sent the value of a key, and had it remembered, gets a message after the
// next change of that key, before any other client that sees the change can tell it: Changed sends
// the message before the shard is unlocked. I2: a key is in the table of its shard only, once, with
// ids in ascending order. I3: ids are never reused, so the table may hold ids of clients that are
// gone or track no more: such ids are dropped with the key, and those of clients that are gone also
// when the key needs room for another. I4: the counts of keys and ids are exact whenever no shard
// is locked.
//
// The package must not touch sessions, sockets or the data.
package tracking

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/data/keyspace"
)

// Hooks are functions of the server that the package calls.
type Hooks struct {
	// Push sends b to a client; b is never changed afterwards. The caller may hold locks of shards,
	// so Push must not wait. If Push is nil all messages are dropped.
	Push func(owner any, b []byte)
	// Begin is called when the first client turns tracking on: from now on the keyspace must report
	// changes. Exclusive: no command runs.
	Begin func()
	// End is called by Retire, when no client tracks any more. Exclusive: no command runs.
	End func()
}

// Mode is how a client tracks. A Mode that is in use is never changed.
type Mode struct {
	Redirect uint64 // id of the client that gets the messages; 0: the client itself
	Bcast    bool   // the client gets messages about all keys with its prefixes, whether it has read them or not
	OptIn    bool   // keys are remembered only after CLIENT CACHING YES
	OptOut   bool   // keys are remembered except after CLIENT CACHING NO
	NoLoop   bool   // the client gets no messages about its own changes
	// Prefixes are prefixes of a client with Bcast; "" stands for all keys. In a Mode that is in use they are ascending, and if TurnOn
	// has made it they may be only the newest ones: see PrefixLists.
	Prefixes []string

	// older has the other prefixes, in ascending lists of which each is more than twice as long as the next. Modes share these lists, and
	// only lists of similar length are merged, so adding a prefix costs O(log n), amortized, and not a copy of all.
	older [][]string
	bytes int
}

// PrefixLists returns all prefixes of a Mode that is in use, as a few ascending lists. Nobody may change them.
func (m *Mode) PrefixLists() [][]string { return append(slices.Clip(m.older), m.Prefixes) }

// AllPrefixes returns all prefixes of a Mode that is in use, ascending.
func (m *Mode) AllPrefixes() []string {
	all := slices.Concat(m.PrefixLists()...)
	slices.Sort(all)
	return all
}

// setPrefixes gives a Mode the prefixes of old, which may be nil, and others that old does not have. It keeps added.
func (m *Mode) setPrefixes(old *Mode, added []string) {
	m.older, m.bytes = nil, 0
	if old != nil {
		m.older, m.bytes = old.PrefixLists(), old.bytes
	}
	for _, p := range added {
		m.bytes += len(p) + prefixBytes
	}
	for last := len(m.older) - 1; last >= 0 && len(m.older[last]) <= 2*len(added); last-- {
		added, m.older = slices.Concat(m.older[last], added), m.older[:last]
	}
	slices.Sort(added)
	m.Prefixes = added
}

// Bytes returns about the memory that a Mode of TurnOn takes: that of its prefixes.
func (m *Mode) Bytes() int { return m.bytes }

// prefixBytes is the memory of a client's prefix besides its bytes.
const prefixBytes = 64

// Client is a connection, tracking or not. Its methods are safe from any goroutine.
type Client struct {
	ID    uint64
	Owner any // the receiver for Hooks.Push

	mode       atomic.Pointer[Mode] // nil: the client does not track
	broken     atomic.Bool          // the client that messages are redirected to is gone
	mu         sync.Mutex           // held while a message is encoded for the client's protocol and handed over
	resp3      atomic.Bool
	subscribed atomic.Bool
}

// Mode returns how the client tracks, nil if it does not.
func (c *Client) Mode() *Mode { return c.mode.Load() }

// Broken reports whether messages for the client were lost because the client that they are
// redirected to is gone.
func (c *Client) Broken() bool { return c.broken.Load() }

// SetProto says which version of the protocol (2 or 3) the client speaks. Messages that are sent
// afterwards are in that version.
func (c *Client) SetProto(version uint8) {
	c.mu.Lock()
	c.resp3.Store(version >= 3)
	c.mu.Unlock()
}

// SetSubscribed says whether the client has subscribed to anything: a client that speaks RESP2 gets
// redirected messages only while it is subscribed.
func (c *Client) SetSubscribed(on bool) {
	c.mu.Lock()
	c.subscribed.Store(on)
	c.mu.Unlock()
}

// Registry is all clients of a server, and what they track.
type Registry struct {
	hooks Hooks
	table cacheTable

	mu      sync.RWMutex
	clients map[uint64]*Client
	on      map[uint64]*Client // clients that track

	count    atomic.Int64 // length of on
	prefixes atomic.Pointer[prefixSet]
	listened atomic.Int64 // prefixes that have clients
	began    bool         // hooks.Begin was called; exclusive
}

// New returns a registry without clients for the keys of ks.
func New(ks *keyspace.Keyspace, hooks Hooks) *Registry {
	r := &Registry{hooks: hooks, clients: make(map[uint64]*Client), on: make(map[uint64]*Client)}
	r.table.init(ks)
	return r
}

// Join adds a client that has connected.
func (r *Registry) Join(id uint64, owner any) *Client {
	c := &Client{ID: id, Owner: owner}
	r.mu.Lock()
	r.clients[id] = c
	r.mu.Unlock()
	return c
}

// Leave removes a client that is gone.
func (r *Registry) Leave(c *Client) {
	r.TurnOff(c)
	r.mu.Lock()
	delete(r.clients, c.ID)
	r.mu.Unlock()
}

// Has reports whether a client is connected.
func (r *Registry) Has(id uint64) bool { return r.find(id) != nil }

func (r *Registry) find(id uint64) *Client {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.clients[id]
}

// TurnOn makes a client track, or changes how it tracks. A client that has prefixes keeps them if
// mode has Bcast; the prefixes of mode are added. Exclusive.
func (r *Registry) TurnOn(c *Client, mode Mode) {
	if !r.began {
		r.began = true
		if r.hooks.Begin != nil {
			r.hooks.Begin()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if mode.Bcast {
		added := mode.Prefixes
		if len(added) == 0 {
			added = []string{""}
		}
		mode.setPrefixes(c.Mode(), r.listen(c, added))
	}
	if r.on[c.ID] == nil {
		r.on[c.ID] = c
		r.count.Add(1)
	}
	c.broken.Store(false)
	c.mode.Store(&mode)
}

// TurnOff ends a client's tracking. Keys stay remembered for the client, but it gets no message
// about them, unless it tracks again when they change.
func (r *Registry) TurnOff(c *Client) {
	mode := c.Mode()
	if mode == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if mode.Bcast {
		r.unlisten(c, slices.Concat(mode.PrefixLists()...))
	}
	delete(r.on, c.ID)
	r.count.Add(-1)
	c.mode.Store(nil)
	c.broken.Store(false)
}

// Retire forgets all keys and has the keyspace report no more changes, unless a client tracks. It
// reports whether it did. Exclusive.
func (r *Registry) Retire() bool {
	if !r.began || r.count.Load() > 0 {
		return false
	}
	r.began = false
	r.table.clear()
	if r.hooks.End != nil {
		r.hooks.End()
	}
	return true
}

// Any reports whether any client tracks.
func (r *Registry) Any() bool { return r.count.Load() > 0 }

// Counts are the statistics about tracking in INFO.
type Counts struct {
	Clients  int64 // clients that track
	Keys     int64 // keys remembered
	Items    int64 // ids of clients, of all keys together
	Prefixes int64 // prefixes that clients listen to
}

// Counts returns the statistics about tracking in INFO.
func (r *Registry) Counts() Counts {
	return Counts{Clients: r.count.Load(), Keys: r.table.keys.Load(), Items: r.table.items.Load(), Prefixes: r.listened.Load()}
}

// Bytes returns the memory of the remembered keys: their live blocks, and the spans that the blocks
// lie in.
func (r *Registry) Bytes() (used, spans int64) {
	a := r.table.arena.Load()
	return a.UsedBytes(), a.SpanBytes()
}

// Close gives all memory back. Nothing may be remembered afterwards.
func (r *Registry) Close() { r.table.arena.Load().Close() }
