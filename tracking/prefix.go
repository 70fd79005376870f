package tracking

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
)

// Prefixes that clients listen to (BCAST). A key is looked up once for each length that prefixes have, not once for each
// prefix.
//
// Goroutines that change keys read the set without a lock. Prefixes are added in place, which is safe because no command runs
// then. A client may leave at any time, so its prefixes stay in the set without clients, until most of the set is unused and
// a smaller copy replaces it. So each prefix costs O(1) to add and to remove, amortized.

// prefixSet is all prefixes that clients listen to, and some unused ones.
type prefixSet struct {
	byName  map[string]*prefix
	lengths []int // lengths of the prefixes, ascending, without duplicates
}

func (set *prefixSet) add(p *prefix) {
	set.byName[p.name] = p
	if at, found := slices.BinarySearch(set.lengths, len(p.name)); !found {
		set.lengths = slices.Insert(set.lengths, at, len(p.name))
	}
}

// prefix is one prefix with its clients.
type prefix struct {
	name    string
	clients atomic.Pointer[[]*Client] // ascending by id; a list that is in use is never changed
}

// Batch is the changed keys that one goroutine has still to broadcast. Not safe for concurrent use.
type Batch struct {
	keys  map[*prefix]map[string]*Client // the changed keys of each prefix, with the client that changed the key last
	count int
}

// batchMax is the number of keys at which a batch is broadcast at once.
const batchMax = 1 << 16

// Empty reports whether the batch has no keys.
func (b *Batch) Empty() bool { return b.count == 0 }

// listen adds a client to prefixes, and returns those that it did not have. The caller holds mu, and is exclusive.
func (r *Registry) listen(c *Client, names []string) (added []string) {
	set := r.prefixes.Load()
	if set == nil {
		set = &prefixSet{byName: make(map[string]*prefix)}
	}
	for _, name := range names {
		p := set.byName[name]
		if p == nil {
			p = &prefix{name: name}
			p.clients.Store(new([]*Client))
			set.add(p)
		}
		list := *p.clients.Load()
		at, found := position(list, c)
		if found {
			continue
		}
		added = append(added, name)
		if len(list) == 0 {
			r.listened.Add(1)
		}
		if at == len(list) {
			list = append(list, c) // readers of the old list do not look behind its end
		} else {
			list = slices.Concat(list[:at], []*Client{c}, list[at:])
		}
		p.clients.Store(&list)
	}
	r.prefixes.Store(set)
	return added
}

// position returns where a client is in a list of prefix.clients, or where it belongs.
func position(list []*Client, c *Client) (at int, found bool) {
	return slices.BinarySearchFunc(list, c.ID, func(c *Client, id uint64) int { return cmp.Compare(c.ID, id) })
}

// unlisten removes a client from its prefixes. The caller holds mu.
func (r *Registry) unlisten(c *Client, names []string) {
	set := r.prefixes.Load()
	for _, name := range names {
		p := set.byName[name]
		list := *p.clients.Load()
		at, _ := position(list, c)
		list = slices.Concat(list[:at], list[at+1:])
		p.clients.Store(&list)
		if len(list) == 0 {
			r.listened.Add(-1)
		}
	}
	switch used := int(r.listened.Load()); {
	case used == 0:
		r.prefixes.Store(nil)
	case used < len(set.byName)/2:
		r.prefixes.Store(set.withoutUnused())
	}
}

func (set *prefixSet) withoutUnused() *prefixSet {
	next := &prefixSet{byName: make(map[string]*prefix)}
	for _, p := range set.byName {
		if p.used() {
			next.add(p)
		}
	}
	return next
}

func (p *prefix) used() bool { return len(*p.clients.Load()) > 0 }

// note adds a changed key to the batch, for each prefix that the key begins with.
func (r *Registry) note(set *prefixSet, key []byte, a *Actor, asked bool) {
	batch, by := a.Batch, a.Client
	if !asked {
		by = nil
	}
	var own Batch
	if batch == nil {
		batch = &own
	}
	for _, size := range set.lengths {
		if size > len(key) {
			break
		}
		if p := set.byName[string(key[:size])]; p != nil && p.used() {
			batch.add(p, key, by)
		}
	}
	if a.Batch == nil || batch.count >= batchMax {
		r.Broadcast(batch)
	}
}

func (b *Batch) add(p *prefix, key []byte, by *Client) {
	if b.keys == nil {
		b.keys = make(map[*prefix]map[string]*Client)
	}
	keys := b.keys[p]
	if keys == nil {
		keys = make(map[string]*Client)
		b.keys[p] = keys
	}
	keys[string(key)] = by
	b.count++
}

// Broadcast sends the keys of the batch to the clients that listen, in one message for each prefix,
// and empties the batch.
func (r *Registry) Broadcast(b *Batch) {
	if b.Empty() {
		return
	}
	list := slices.SortedFunc(maps.Keys(b.keys), func(a, b *prefix) int { return cmp.Compare(a.name, b.name) })
	for _, p := range list {
		r.broadcast(p, b.keys[p])
	}
	*b = Batch{}
}

func (r *Registry) broadcast(p *prefix, changed map[string]*Client) {
	var all *message
	keys := slices.Sorted(maps.Keys(changed))
	for _, c := range *p.clients.Load() {
		mode := c.Mode()
		if mode == nil {
			continue
		}
		if mode.NoLoop {
			if payload := others(keys, changed, c); payload != nil {
				r.send(c, mode.Redirect, &message{payload: payload})
			}
			continue
		}
		if all == nil {
			all = &message{payload: appendKeys(nil, keys...)}
		}
		r.send(c, mode.Redirect, all)
	}
}

// others returns the payload with the keys that were last changed by another client than c, nil if
// there are none.
func others(keys []string, changed map[string]*Client, c *Client) []byte {
	var left []string
	for _, key := range keys {
		if changed[key] != c {
			left = append(left, key)
		}
	}
	if left == nil {
		return nil
	}
	return appendKeys(nil, left...)
}
