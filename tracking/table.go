package tracking

import (
	"sort"
	"sync/atomic"

	"kvorum/base/rng"
	"kvorum/data/ds/table"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
)

// The keys that clients may have in their caches. They lie outside of the Go heap: there may be a
// million of them, and the garbage collector would look at each.
//
//	shard ► table of handles ► block: | size of key 4 | ids 4 | id 8 ... free | key |
//
// The key stands at the end of its block: ids are added as long as there is room in front of it.
// Keys of the same name in different databases share a block, since messages name no database.
//
// A client that leaves does not search for its ids. They are dropped when a block is full, before it grows. Bound: a block has room for
// at most about three times the readers that were connected when it was last full. The reader that finds it full pays, O(1) amortized.

const (
	offKeySize = 0
	offCount   = 4
	offIDs     = 8
	idSize     = 8
)

// cacheTable is the remembered keys of all shards. The keys of a shard are guarded by the lock of
// the shard.
type cacheTable struct {
	ks     *keyspace.Keyspace
	shards [keyspace.ShardCount]table.Table
	arena  atomic.Pointer[mem.Arena] // replaced exclusively
	keys   atomic.Int64
	items  atomic.Int64 // ids of clients, of all keys together
}

func (t *cacheTable) init(ks *keyspace.Keyspace) {
	t.ks = ks
	t.arena.Store(mem.NewArena())
}

// clear forgets all keys at once. Exclusive.
func (t *cacheTable) clear() {
	if t.keys.Load() == 0 {
		return
	}
	old := t.arena.Swap(mem.NewArena())
	clear(t.shards[:])
	t.keys.Store(0)
	t.items.Store(0)
	old.Close()
}

// HashOf makes the table the Hasher of its tables.
func (t *cacheTable) HashOf(h mem.Handle) uint64 { return t.ks.Hash(keyOf(h)) }

// keyOf returns the key of a block: borrowed.
func keyOf(h mem.Handle) []byte {
	size := int(mem.Load32(h, offKeySize))
	all := mem.BlockSize(h)
	return mem.View(h, all)[all-size:]
}

// capacity returns the number of ids that fit into a block.
func capacity(h mem.Handle) int {
	return (mem.BlockSize(h) - offIDs - int(mem.Load32(h, offKeySize))) / idSize
}

// find returns the place of a key; its OK is false if the key is not remembered.
func (t *cacheTable) find(k keyspace.Key) table.Slot {
	for p := t.shards[keyspace.ShardOf(k.Hash)].Probe(k.Hash); p.Next(); {
		if string(keyOf(p.Handle())) == string(k.Bytes) {
			return p.Slot()
		}
	}
	return table.Slot{}
}

// newBlock returns a block for a key with room for at least n ids, none of them set.
func (t *cacheTable) newBlock(key []byte, n int) mem.Handle {
	h := t.arena.Load().Alloc(offIDs+n*idSize+len(key), mem.KindOther)
	mem.Store32(h, offKeySize, uint32(len(key)))
	mem.Store32(h, offCount, 0)
	copy(keyOf(h), key)
	return h
}

// add remembers that the client id may have a key in its cache. r knows which clients are connected.
func (t *cacheTable) add(k keyspace.Key, id uint64, r *Registry) {
	slot := t.find(k)
	if !slot.OK() {
		h := t.newBlock(k.Bytes, 1)
		insertID(h, 0, id)
		t.shards[keyspace.ShardOf(k.Hash)].Insert(t.arena.Load(), k.Hash, h, t)
		t.keys.Add(1)
		t.items.Add(1)
		return
	}
	h := slot.Handle()
	at, found := searchID(h, id)
	if found {
		return
	}
	if int(mem.Load32(h, offCount)) == capacity(h) {
		t.items.Add(-int64(r.dropGone(h)))
		h = t.refit(h)
		slot.Replace(h)
		at, _ = searchID(h, id)
	}
	insertID(h, at, id)
	t.items.Add(1)
}

// searchID returns the place in a block where an id is or belongs.
func searchID(h mem.Handle, id uint64) (at int, found bool) {
	n := int(mem.Load32(h, offCount))
	at = sort.Search(n, func(i int) bool { return idAt(h, i) >= id })
	return at, at < n && idAt(h, at) == id
}

// dropGone removes the ids of clients that have left from a block, and returns their number.
func (r *Registry) dropGone(h mem.Handle) (dropped int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n, kept := int(mem.Load32(h, offCount)), 0
	for i := range n {
		if id := idAt(h, i); r.clients[id] != nil {
			mem.Store64(h, offIDs+kept*idSize, id)
			kept++
		}
	}
	mem.Store32(h, offCount, uint32(kept))
	return n - kept
}

// refit returns a block with the key and the ids of old, and with room for half as many again. That is old itself, unless it is too
// small or more than twice too large.
func (t *cacheTable) refit(old mem.Handle) mem.Handle {
	n := int(mem.Load32(old, offCount))
	want := n + max(n/2, 1)
	if have := capacity(old); want <= have && have <= 2*want {
		return old
	}
	h := t.newBlock(keyOf(old), want)
	for i := range n {
		mem.Store64(h, offIDs+i*idSize, idAt(old, i))
	}
	mem.Store32(h, offCount, uint32(n))
	mem.Free(old, mem.KindOther)
	return h
}

func idAt(h mem.Handle, i int) uint64 { return mem.Load64(h, offIDs+i*idSize) }

// insertID puts an id in front of id number i of a block that has room.
func insertID(h mem.Handle, i int, id uint64) {
	n := int(mem.Load32(h, offCount))
	ids := mem.View(h, offIDs+(n+1)*idSize)[offIDs:]
	copy(ids[(i+1)*idSize:], ids[i*idSize:])
	mem.Store64(h, offIDs+i*idSize, id)
	mem.Store32(h, offCount, uint32(n+1))
}

// remove takes a key out and returns its block, which the caller frees.
func (t *cacheTable) remove(k keyspace.Key, slot table.Slot) mem.Handle {
	h := slot.Handle()
	t.shards[keyspace.ShardOf(k.Hash)].Delete(t.arena.Load(), k.Hash, slot, t)
	t.keys.Add(-1)
	t.items.Add(-int64(mem.Load32(h, offCount)))
	return h
}

// sample returns the block of a random key of a shard, 0 if the shard has none.
func (t *cacheTable) sample(shard int, r *rng.Rand) mem.Handle {
	tab := &t.shards[shard]
	if tab.Len() == 0 {
		return 0
	}
	slot, ok := tab.Sample(r.Uint32(), r.Uint32())
	for !ok {
		slot, ok = tab.Sample(r.Uint32(), r.Uint32())
	}
	return slot.Handle()
}
