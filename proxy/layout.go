package proxy

import (
	"hash/crc32"
	"slices"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/proxy/backend"
	"kvorum/proxy/codis"
	"kvorum/proxy/place"
)

// layout says which server has each key of a pool. It never changes: a failover, an ejection or a new file makes another one.
type layout struct {
	*setup
	shards []shard
	places *place.Map // with Rehash, without the ejected servers; nil for a cluster and for Codis
	codis  *slotTable // nil unless the pool is of the kind Codis
	slots  []uint16   // for each slot of a cluster 1 + its shard; 0: nobody serves it
	// blocks has for each blockSlots slots what slots has for all of them, or 0 if they differ. It stays in the processor's cache.
	blocks [slot.Count / blockSlots]uint16
	held   bool          // no key has a master until the entry of a move says where the keys are
	hold   time.Duration // how long the end of a move may keep the layout held

	standbys []*server // the servers that may get keys next: see subscribeorigin.go

	sharedStamp uint32 // checksum of the masters and their keys, the same in all proxies: a cluster's masters count by node ID, others by address
}

// shard is a part of the keys with its servers.
type shard struct {
	id      string    // ID of the master in a cluster
	master  *server   // nil while no master is known
	readers []*server // servers that answer commands that only read; empty: the master does
	ejected bool
}

func (a shard) equal(b shard) bool {
	return a.master == b.master && a.ejected == b.ejected && slices.Equal(a.readers, b.readers)
}

// equal reports whether two layouts are known to be the same. Those of Codis never are.
func (l *layout) equal(other *layout) bool {
	sameKeys := l.sharedStamp == other.sharedStamp && l.held == other.held && slices.Equal(l.slots, other.slots)
	sameServers := slices.Equal(l.standbys, other.standbys) && slices.EqualFunc(l.shards, other.shards, shard.equal)
	return l.codis == nil && l.setup == other.setup && sameKeys && sameServers
}

// blockSlots is how many slots one element of layout.blocks stands for.
const blockSlots = 64

// noSlots is the slots of a cluster that has not answered yet.
var noSlots = make([]uint16, slot.Count)

// placeOf returns a number that is the same for keys that one command may name together: the slot in a cluster, else the shard.
// It is -1 if all servers are ejected, or if the key's slot of Codis is locked, moving or offline.
func (l *layout) placeOf(key []byte) int {
	switch {
	case l.places != nil:
		return l.places.Find(key)
	case l.codis != nil:
		return int(l.codis.places[codis.SlotOf(key)])
	}
	return slot.Of(key)
}

// shardOf returns the shard of a place, -1 if it has none.
func (l *layout) shardOf(place int) int {
	if l.slots == nil {
		return place
	}
	if n := l.blocks[place/blockSlots]; n != 0 {
		return int(n) - 1
	}
	return int(l.slots[place]) - 1
}

// placeCount returns the number of places.
func (l *layout) placeCount() int { return max(len(l.slots), len(l.shards)) }

// lay returns the layout that follows from the options, the view and the ejections. pool.mu is held.
func (pool *Pool) lay() *layout {
	l := &layout{setup: pool.setup, places: pool.setup.places, held: pool.entryAwaited || pool.holding, hold: pool.entry.Hold()}
	o, before := l.options, pool.servers
	pool.servers = map[serverKey]*server{}
	serverAt := func(name, address string) *server {
		key := serverKey{name, address}
		if pool.servers[key] == nil {
			pool.servers[key] = before[key]
			if before[key] == nil {
				pool.servers[key] = newServer(pool, o, key)
			}
		}
		return pool.servers[key]
	}
	if o.Kind == Codis {
		l.sharedStamp = crc32.ChecksumIEEE(l.laySlots(pool.slots, serverAt))
		return l
	}
	var ejected []bool
	var sum []byte
	for i, known := range pool.knownShards() {
		name := ""
		if o.Kind != Cluster {
			name = o.Place.Servers[i].Name
		}
		sh := shard{id: known.Name}
		if known.Master.Address != "" {
			sh.master = serverAt(name, known.Master.Address)
			sh.ejected = sh.master.ejected || sh.master.reported
		}
		for _, address := range readersOf(&known, o, sh.ejected) {
			sh.readers = append(sh.readers, serverAt(name, address))
		}
		for _, address := range known.Candidates {
			l.standbys = append(l.standbys, serverAt(name, address))
		}
		l.shards, ejected = append(l.shards, sh), append(ejected, sh.ejected)
		sum = append(sum, ' ')
		switch {
		case o.Kind == Cluster && sh.master != nil:
			sum = append(sum, known.Name...)
		case o.Kind != Cluster && !sh.ejected:
			sum = append(sum, known.Master.Address...)
		}
	}
	if o.Kind == Cluster {
		l.slots = noSlots
		if pool.view != nil {
			l.slots = pool.view.Slots
			for _, address := range pool.view.Spares {
				l.standbys = append(l.standbys, serverAt("", address))
			}
		}
		for _, n := range l.slots {
			sum = append(sum, byte(n), byte(n>>8))
		}
		for i := range l.blocks {
			if block := l.slots[i*blockSlots:][:blockSlots]; slices.Min(block) == slices.Max(block) {
				l.blocks[i] = block[0]
			}
		}
	} else if o.EjectPolicy == Rehash && slices.Contains(ejected, true) {
		l.places = l.places.Without(ejected)
	}
	l.sharedStamp = crc32.ChecksumIEEE(sum)
	return l
}

// knownShards returns the shards as far as they are known. pool.mu is held.
func (pool *Pool) knownShards() []topology.Shard {
	o := pool.setup.options
	var all []topology.Shard
	if o.Kind != Cluster {
		all = make([]topology.Shard, len(o.Place.Servers))
	}
	if pool.view != nil {
		all = slices.Clone(pool.view.Shards)
	}
	if o.Kind == Fixed {
		for i, s := range o.Place.Servers {
			all[i].Master.Address = addressOf(s)
		}
	}
	return all
}

// readersOf returns the addresses of the replicas that answer reads: those in the proxy's zone whose data are new enough. If there
// is none, the master answers if it is in this zone, and otherwise replicas of any zone do. ejected says that the master is ejected.
func readersOf(sh *topology.Shard, o *PoolOptions, ejected bool) []string {
	switch {
	case ejected && o.EjectPolicy == ReadReplica:
		return sh.Standbys
	case ejected:
		return nil
	}
	var near, far []string
	for _, r := range sh.Replicas {
		switch {
		case !o.ReadReplicas || r.Lag > o.LagMax:
		case o.Zone == "" || r.Zone == o.Zone:
			near = append(near, r.Address)
		default:
			far = append(far, r.Address)
		}
	}
	if near != nil || sh.Master.Zone == o.Zone {
		return near
	}
	return far
}

// serverKey tells the servers of a pool apart.
type serverKey struct {
	name    string // the server's name in the file; "" in a cluster
	address string // HOST:PORT, or the path of a Unix socket
}

// server is a server of a pool. All event loops share it.
type server struct {
	backend.Server // Failing says that failures is not 0
	pool           *Pool
	// Pool.mu guards the fields below.
	failures int       // failures in a row
	failedAt int64     // netloop.Server.Mono at the newest failure
	ejected  bool      // the server gets no requests until it answers again
	reported bool      // the server gets no requests, because another proxy has ejected it
	ejectAt  time.Time // when the server was ejected last
}

func newServer(pool *Pool, o *PoolOptions, key serverKey) *server {
	s := &server{pool: pool}
	s.Server = backend.Server{Name: key.name, Address: key.address, Title: key.address, Access: o.Access, DB: o.DB, InCluster: o.Kind == Cluster, Health: s}
	if key.name != "" && key.name != key.address {
		s.Title = key.name + " (" + key.address + ")"
	}
	return s
}

// addressOf returns the address of a server of the file.
func addressOf(s place.Server) string {
	if backend.IsSocket(s.Host) {
		return s.Host
	}
	return client.Address(s.Host, s.Port)
}
