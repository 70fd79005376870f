// Package keyspace holds the data: databases of shards, each a table of
// records, with expiry, watched keys, lazy freeing and compaction.
//
// The hash of a key decides which shard it belongs to: the same one in every database. Whoever
// looks at or changes a key holds the lock of its shard; the engine takes the locks of all keys of
// a command, ascending, before the first effect. Lock order: gate < shard i < shard j>i < group <
// arena.
//
// A shard has one table in each database. In a keyspace for a node of a cluster the slot of a key takes
// the place of some bits of the hash: every slot has a table of its own, slot i belongs to shard
// i modulo ShardCount, and the keys of a slot are found without looking at others.
//
// Shards are dealt to groups. A group owns the arena that its shards' records
// live in, and, per database, the wheel with the timers of its volatile keys.
//
// I1: a record is in the table that the hash of its key names, and nowhere
// else; its block comes from the arena of that shard's group.
// I2: every volatile key has at least one timer in its group's wheel, due not
// later than the key, and exactly one that its record calls valid; so has every
// hash with TTLs on fields, for the field that expires next.
// I3: the counters of keys and volatile keys of a group are exact whenever none
// of its shards is locked.
// I4: byte views and Entries are valid until the shard is unlocked, or until the next write to the
// same shard.
//
// The package must not reply, log, look at a clock or at configuration files:
// time is an argument.
package keyspace

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"kvorum/base/slot"
	"kvorum/data/ds/table"
	"kvorum/data/ds/wheel"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/lockorder"
)

const (
	// ShardCount is the number of shards: so many that two loops rarely need the same one, few
	// enough to walk over (docs/design/table-locks-feed.md).
	ShardCount = 1024
	// GroupCount is the number of arenas and, per database, of wheels.
	GroupCount = 16

	shardShift = 32 // first of the bits of a hash that name the table
	shardMask  = ShardCount - 1
	slotMask   = slot.Count - 1
	groupMask  = GroupCount - 1
	cacheLine  = 64
)

// Shard is the unit of locking.
type Shard struct {
	mu       sync.Mutex
	watchers map[watchKey][]watch // nil while nothing in the shard is watched
	waited   *waited              // queues of clients that wait for keys of the shard; nil while nobody waits
	ready    []*queue             // the ready list: queues whose keys have changed, to be served
	observer *Observer            // learns of every change; nil while nobody wants to know
	pins     *pin                 // list of keys that long commands use, or that others wait for
}

// group is what the shards of a group, a sixteenth of all, have in common.
type group struct {
	arena         *mem.Arena
	foreignGroups atomic.Uint32 // a groupSet: other groups whose keys have had values in the arena; see noteForeignValue
	_             [cacheLine - 12]byte
}

// dbGroup is a group's part of one database.
type dbGroup struct {
	mu       sync.Mutex
	wheel    *wheel.Wheel // guarded by mu; nil before the first TTL
	keys     atomic.Int64
	volatile atomic.Int64
	timed    atomic.Int64 // hashes with a timer for their fields
	newer    atomic.Int64 // streams for which object.NewerStream is true
	streams  atomic.Int64 // streams with a field timer
	_        [cacheLine - 56]byte
}

// Keyspace is all databases of a server.
type Keyspace struct {
	seed   maphash.Seed
	bySlot bool // hashes contain the slot of the key
	shards []Shard
	// filters are the shards' waitFilters, guarded by their locks.
	filters []waitFilter
	// hasReady has a 1 for each shard whose ready list is not empty, guarded by its lock.
	hasReady []byte
	groups   []group
	dbs      []*DB

	timers *mem.Arena    // blocks of all wheels
	tick   atomic.Uint64 // the present time in ticks, for new wheels

	waits    atomic.Int64 // clients that wait for keys
	needMore atomic.Int64 // clients that will need more keys (Wait.More), plus the pins of all shards
	observer *Observer    // observer of the shards that were lent no other one; changed exclusively
	Pins     Pins         // keys that long commands use

	watchingClients atomic.Int64 // see Watched
	watchedKeys     atomic.Int64

	backlog   backlog // what waits to be freed
	compactor compactor
	flushes   atomic.Uint64 // see Flushes
	walks     [WalksMax]atomic.Pointer[Walk]
	hidden    atomic.Pointer[slot.Set] // slots whose keys clients do not see; nil: none
	partMu    sync.Mutex
	parts     map[mem.Handle]*part // by the handle of their cut; guarded by partMu

	compression compression

	// IsGivenAway, if not nil, reports whether another node lets the keys of a slot expire, although it is not hidden yet. Any goroutine.
	IsGivenAway func(slot int) bool
}

// DB is one database. Its data move to another DB with SwapDB.
type DB struct {
	ks       *Keyspace
	tables   []table.Table // table i belongs to shard i modulo ShardCount, whose lock guards it
	walks    atomic.Uint32 // bit i: walk i still goes through the tables
	index    int
	unseen   bool // no client sees the database yet: NewDetached
	groups   []dbGroup
	sections sections

	hiddenKeys atomic.Int64 // keys in hidden slots
	reserved   reservedSet

	// hands are those of eviction, each guarded by the lock of its shard. nil until a shard has more keys than a draw takes.
	hands atomic.Pointer[[ShardCount]clockHand]
}

// Key is a key with its hash. Bytes are borrowed.
type Key struct {
	Bytes []byte
	Hash  uint64
}

// New returns an empty keyspace of the given number of databases (at least 1).
func New(databases int) *Keyspace { return newKeyspace(databases, false) }

// NewBySlot returns an empty keyspace that finds the keys of a slot.
func NewBySlot(databases int) *Keyspace { return newKeyspace(databases, true) }

// BySlot reports whether the keyspace is that of a node of a cluster.
func (ks *Keyspace) BySlot() bool { return ks.bySlot }

func newKeyspace(databases int, bySlot bool) *Keyspace {
	ks := &Keyspace{
		bySlot:   bySlot,
		seed:     maphash.MakeSeed(),
		shards:   make([]Shard, ShardCount),
		filters:  make([]waitFilter, ShardCount),
		hasReady: make([]byte, ShardCount),
		groups:   make([]group, GroupCount),
		timers:   mem.NewArena(),
	}
	ks.Pins.init(ks)
	ks.backlog.init()
	for i := range ks.groups {
		ks.groups[i].arena = mem.NewArena()
		ks.groups[i].arena.SetAssist(ks.assist)
	}
	for i := range databases {
		db := &DB{ks: ks, index: i}
		db.reset()
		ks.dbs = append(ks.dbs, db)
	}
	return ks
}

func (db *DB) reset() {
	db.tables = make([]table.Table, db.ks.tableCount())
	db.groups = make([]dbGroup, GroupCount)
	db.reserved.replace(nil)
}

// DB returns database i, or nil when there is none.
func (ks *Keyspace) DB(i int) *DB {
	if uint(i) >= uint(len(ks.dbs)) {
		return nil
	}
	return ks.dbs[i]
}

// DBCount returns the number of databases.
func (ks *Keyspace) DBCount() int { return len(ks.dbs) }

// Index returns the number of the database.
func (db *DB) Index() int { return db.index }

// Hash returns the hash of a key: bits 0-31 choose the bucket, 32-41 the shard,
// 56-63 are the tag. In a keyspace by slots, bits 32-45 are the slot.
func (ks *Keyspace) Hash(key []byte) uint64 {
	if ks.bySlot {
		return maphash.Bytes(ks.seed, key)&^(slotMask<<shardShift) | uint64(slot.Of(key))<<shardShift
	}
	return maphash.Bytes(ks.seed, key)
}

// Key returns key with its hash.
func (ks *Keyspace) Key(key []byte) Key { return Key{key, ks.Hash(key)} }

// ShardOf returns the number of the shard of a hash.
func ShardOf(hash uint64) int { return int(hash>>shardShift) & shardMask }

// PartsMax is the most parts that PartOf makes.
const PartsMax = GroupCount

// PartOf divides the keys among n goroutines that fill a keyspace side by side. A part consists of whole groups, so it has its arenas
// and counters to itself. These are neighbors, so that parts share few cache lines of the arrays of shards and tables.
func PartOf(hash uint64, n int) int { return (ShardOf(hash) & groupMask) * n / GroupCount }

// SlotOf returns the slot of a hash, in a keyspace by slots.
func SlotOf(hash uint64) int { return int(hash>>shardShift) & slotMask }

// tableCount returns the number of tables of a database.
func (ks *Keyspace) tableCount() int {
	if ks.bySlot {
		return slot.Count
	}
	return ShardCount
}

// tableOf returns the number of the table of a hash among n tables.
func tableOf(hash uint64, n int) int { return int(hash>>shardShift) & (n - 1) }

// tableIn returns the table of a hash.
func tableIn(tables []table.Table, hash uint64) *table.Table {
	return &tables[tableOf(hash, len(tables))]
}

// Lock locks shard i (0 .. ShardCount-1).
func (ks *Keyspace) Lock(i int) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Shard, i)
		lockorder.Here().Take(lockorder.Shard, i)
	}
	if mu := &ks.shards[i].mu; !mu.TryLock() {
		lockContended(mu)
	}
}

// lockSpins is for how many looks at a locked shard, a few microseconds, a goroutine stays awake.
const lockSpins = 2000

// lockContended waits for a shard. Most commands hold one for less than a microsecond. sync.Mutex would look only four times before it
// sleeps, and a command that sleeps with some of its shards locked sends other loops to sleep, too.
func lockContended(mu *sync.Mutex) {
	for range lockSpins {
		if mu.TryLock() {
			return
		}
	}
	mu.Lock()
}

// FetchLocks starts to fetch the locks of some keys. Another core has often used them last, and these transfers then overlap.
func (ks *Keyspace) FetchLocks(keys []Key) {
	for i := range keys {
		mem.PrefetchValueForWrite(&ks.shards[ShardOf(keys[i].Hash)])
	}
}

// TryLock locks shard i if nobody else has locked it, and reports whether it did.
func (ks *Keyspace) TryLock(i int) bool {
	ok := ks.shards[i].mu.TryLock()
	if lockorder.Enabled && ok {
		lockorder.Here().Take(lockorder.Shard, i)
	}
	return ok
}

// Unlock unlocks shard i.
func (ks *Keyspace) Unlock(i int) {
	if lockorder.Enabled {
		lockorder.Here().Give(lockorder.Shard, i)
	}
	ks.shards[i].mu.Unlock()
}

// arenaOf returns the arena of a shard's records.
func (ks *Keyspace) arenaOf(shard int) *mem.Arena { return ks.groups[shard&groupMask].arena }

// Entry is a key found in a database: borrowed, see I4.
type Entry struct {
	Rec  mem.Handle
	slot table.Slot
}

// OK reports whether the key exists (it may have expired).
func (e Entry) OK() bool { return e.Rec != 0 }

// Type returns the type of the value.
func (e Entry) Type() object.Type { return object.Load(e.Rec).Type() }

// Expiry returns when the key expires in Unix milliseconds, -1 without TTL.
func (e Entry) Expiry() int64 { return object.Expiry(e.Rec) }

// Expired reports whether the key is past its expiry time.
func (e Entry) Expired(nowMs int64) bool {
	if object.Load(e.Rec)&object.FlagVolatile == 0 {
		return false
	}
	return nowMs > object.Expiry(e.Rec)
}

// Find returns the entry of a key, expired or not. O(1).
func (db *DB) Find(k Key) Entry {
	t := tableIn(db.tables, k.Hash)
	for p := t.Probe(k.Hash); p.Next(); {
		if h := p.Handle(); object.KeyEqual(h, k.Bytes) {
			return Entry{h, p.Slot()}
		}
	}
	return Entry{}
}

// Len returns the number of keys, including expired keys that were not yet removed.
func (db *DB) Len() int64 {
	n := int64(0)
	for i := range db.groups {
		n += db.groups[i].keys.Load()
	}
	return n
}

// Len is DB.Len for all databases together.
func (ks *Keyspace) Len() (keys int64) {
	for _, db := range ks.dbs {
		keys += db.Len()
	}
	return keys
}

// VolatileLen returns the number of keys with a TTL.
func (db *DB) VolatileLen() int64 {
	n := int64(0)
	for i := range db.groups {
		n += db.groups[i].volatile.Load()
	}
	return n
}

// HashOf returns the hash of a record's key. It makes the keyspace the Hasher of its tables.
func (ks *Keyspace) HashOf(h mem.Handle) uint64 { return ks.Hash(object.Key(h)) }

// insert adds a record under a key that is not in the database.
func (db *DB) insert(k Key, h mem.Handle) table.Slot {
	shard := ShardOf(k.Hash)
	db.groups[shard&groupMask].keys.Add(1)
	if db.ks.hidden.Load() != nil {
		db.countChange(k.Hash, 1)
	}
	if db.IsReserved(k.Bytes) {
		db.reserved.set(k.Bytes, true)
	}
	at := tableIn(db.tables, k.Hash).Insert(db.ks.arenaOf(shard), k.Hash, h, db.ks)
	if db.walks.Load() != 0 {
		db.born(k.Hash, at)
	}
	return at
}

// Delete removes a key and frees its value. e is the key's entry; the bytes of k
// may be those of its record.
func (db *DB) Delete(k Key, e Entry) {
	e = e.Stored()
	db.unlink(k, e)
	db.modified(k)
	db.ks.release(e.Rec)
}

// Drop is Delete for a key that gets another value at once, under the same lock: storing that value
// reports the change.
func (db *DB) Drop(k Key, e Entry) {
	e = e.Stored()
	db.unlink(k, e)
	db.ks.release(e.Rec)
}

// unlink takes a record out of its table without freeing it.
func (db *DB) unlink(k Key, e Entry) {
	db.Preserve(k, e)
	shard := ShardOf(k.Hash)
	g := &db.groups[shard&groupMask]
	d := object.Load(e.Rec)
	if d&object.FlagVolatile != 0 {
		g.volatile.Add(-1)
	}
	if d.HasFieldTimer() {
		g.forget(e.Rec)
	}
	tableIn(db.tables, k.Hash).Delete(db.ks.arenaOf(shard), k.Hash, e.slot, db.ks)
	g.keys.Add(-1)
	if db.ks.hidden.Load() != nil {
		db.countChange(k.Hash, -1)
	}
	if db.IsReserved(k.Bytes) {
		db.reserved.set(k.Bytes, false)
	}
}

// Touch stores an access field in the header of a record: when the key was used, or how often. The
// caller computes value for its eviction policy. The record is a stored one, and no longer idle.
func Touch(h mem.Handle, value uint32) {
	d := object.Load(h)
	if next := d.WithAccess(value).WithUse(object.Used); next != d {
		next.Store(h)
	}
}

// KeepPlain tells the sweep that a stored record is in use, and leaves its access field alone.
func KeepPlain(h mem.Handle) { Touch(h, object.Load(h).Access()) }

// SwapDB exchanges the data of two databases. The caller is exclusive.
func (ks *Keyspace) SwapDB(i, j int, nowMs int64) {
	a, b := ks.dbs[i], ks.dbs[j]
	if a == b {
		return
	}
	ks.touchWatched(a, b, nowMs)
	ks.touchWatched(b, a, nowMs)
	a.tables, b.tables = b.tables, a.tables
	a.groups, b.groups = b.groups, a.groups
	a.swapSections(b)
	ks.signalAll(a)
	ks.signalAll(b)
}

// Flush empties a database in constant time; its data are freed
// lazily. The caller is exclusive. Returns the number of keys it had.
func (db *DB) Flush() int64 {
	if !db.used() {
		return 0
	}
	d := db.content()
	db.ks.touchWatched(db, nil, 0)
	d.sections = db.takeSections()
	db.reset()
	db.hiddenKeys.Store(0)
	db.ks.flushes.Add(1)
	db.ks.signalAll(db)
	db.ks.detach(d)
	if store := db.ks.Dictionaries(); store.Used() && db.ks.Len() == 0 {
		store.Reset() // nothing of the data is to stay in memory
	}
	return d.keys
}

// Flushes returns how many times a database that had data was emptied, or all data were replaced.
func (ks *Keyspace) Flushes() uint64 { return ks.flushes.Load() }

// content returns the data of a database, for Reclaim to free.
func (db *DB) content() *detached {
	return &detached{tables: db.tables, groups: db.groups, keys: db.Len()}
}

// used reports whether a database has keys, or wheels for timers.
func (db *DB) used() bool {
	used := db.Len() > 0
	for i := range db.groups {
		used = used || db.groups[i].wheel != nil
	}
	return used
}

// Close gives all memory back at once. Nothing may use the keyspace afterwards.
func (ks *Keyspace) Close() {
	for i := range ks.groups {
		ks.groups[i].arena.Close()
	}
	ks.timers.Close()
}

// KeyIn returns a key without a name that belongs to shard i, to lock the shard by.
func KeyIn(shard int) Key { return Key{Hash: uint64(shard) << shardShift} }
