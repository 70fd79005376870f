package engine

import (
	"kvorum/command"
	"kvorum/data/ds/table"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// keyspaceHint is the place of one key, between the two stages of prefetching.
type keyspaceHint = table.Hint

// prefetch is prefetchFrom for the first keys of the batch.
func (b *batch) prefetch(db *keyspace.DB) { b.prefetchFrom(db, 0) }

// prefetchRest is prefetchFrom for the keys of a request that is about to run, if earlier calls have not covered them.
func (b *batch) prefetchRest(db *keyspace.DB, p *prepared) {
	b.fetched = max(b.fetched, int(p.from))
	for b.fetched < min(int(p.to), int(p.from)+requestHintsMax) {
		b.prefetchFrom(db, b.fetched)
	}
}

// prefetchFrom starts the memory accesses of up to hintMax keys of the batch: first the lines
// of the buckets, then two lines of each candidate record, so that the
// latencies overlap. It reads without locks: see table.Hint.
func (b *batch) prefetchFrom(db *keyspace.DB, from int) {
	b.fetched = min(len(b.keys), from+hintMax)
	keys := b.keys[from:b.fetched]
	n := len(keys)
	if n < 2 {
		return
	}
	if ks := b.finder.ks; ks.Waits() {
		for i := range n {
			ks.TouchWaited(keys[i].Hash)
		}
	}
	b.finder.ks.FetchLocks(keys)
	db.FetchTables(keys)
	var addrs [batchMax]uintptr
	at := 0
	for i := range n {
		if i > 0 && keys[i].Hash == keys[i-1].Hash {
			b.hints[i] = keyspaceHint{} // the bucket is being fetched for the key before
			continue
		}
		b.hints[i] = db.Hint(keys[i].Hash)
		addrs[at] = b.hints[i].Bucket()
		at++
		if at == batchMax {
			mem.Prefetch16(&addrs, at)
			at = 0
		}
	}
	mem.Prefetch16(&addrs, at)
	at = 0
	for i := range n {
		first, second := b.hints[i].Record()
		if first == 0 {
			continue
		}
		addrs[at], addrs[at+1] = first, second
		at += 2
		if at == batchMax {
			mem.Prefetch16(&addrs, at)
			at = 0
		}
	}
	mem.Prefetch16(&addrs, at)
}

// prefetchDeeply is prefetch for n requests of a master's stream. It also fetches what comes before the buckets, since the stream
// pushes that out of the cache, and what comes after the records: the roots of collections.
func (b *batch) prefetchDeeply(db *keyspace.DB, n int) {
	if len(b.keys) < 2 {
		return
	}
	db.FetchShardTables(b.keys[:min(len(b.keys), hintMax)])
	b.prefetch(db)

	const rootTail = 55 // a small root often lies in two cache lines
	var heads, tails [batchMax]uintptr
	roots := 0
	for _, p := range b.prepared[:n] {
		if p.from == p.to || p.from >= hintMax || p.spec.Categories&command.CatString != 0 {
			continue
		}
		if root := object.RootHint(b.hints[p.from].Candidate()); root != 0 {
			heads[roots], tails[roots] = root, root+rootTail
			roots++
		}
	}
	mem.Prefetch16(&heads, roots)
	mem.Prefetch16(&tails, roots)
}

// nextElement returns which element of the same value the request behind request i is about, if that is one of the same
// command; else nil.
func (b *batch) nextElement(i int) []byte {
	p, next := &b.prepared[i], &b.prepared[i+1]
	args := b.requests[i+1].Args
	if next.spec != p.spec || p.to == p.from || next.to == next.from || len(args) <= p.spec.PrefetchArg ||
		b.keys[p.from].Hash != b.keys[next.from].Hash {
		return nil
	}
	return args[p.spec.PrefetchArg]
}
