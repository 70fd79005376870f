package btree

import "kvorum/data/mem"

// A tree with prefetchHeight or more levels of inner nodes is too large for the nearer caches
// of a processor. A search in one of its leaves would wait for several cache lines, one after
// the other, and an insertion moves many lines. So the whole leaf is prefetched first.
const (
	prefetchHeight = 2
	lineSize       = 64 // bytes of a cache line
	nodeLines      = nodeSize / lineSize
)

// prefetchLeaf prefetches all cache lines of a leaf.
func prefetchLeaf(n node) {
	var addrs [nodeLines]uintptr
	at := uintptr(mem.Ptr(mem.Handle(n)))
	for i := range addrs {
		addrs[i] = at
		at += lineSize
	}
	mem.Prefetch16(&addrs, nodeLines)
}

// PrefetchAhead prefetches the items of a leaf of a keyed tree when the cursor is on its first entry.
func (c *Cursor) PrefetchAhead() {
	if l := c.leaf(); l.i == 0 && l.n != 0 {
		prefetchItems(l.n)
	}
}

// prefetchItems prefetches the first cache line of all items of a leaf of a keyed tree.
func prefetchItems(n node) {
	var addrs [16]uintptr
	for from, count := 0, n.len(); from < count; from += len(addrs) {
		some := min(count-from, len(addrs))
		for i := range some {
			addrs[i] = uintptr(mem.Ptr(mem.Handle(n.entry(from + i).B)))
		}
		mem.Prefetch16(&addrs, some)
	}
}
