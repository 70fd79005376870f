package upkeep

import (
	"bytes"
	"math"

	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// Where eviction takes its samples. A draw has more keys than one eviction needs, so that their cache misses overlap, and the surplus
// counts for the next evictions. But the keys of a draw share their database, and in a cluster perhaps a hash tag, so they may all be hot
// while cold keys are elsewhere. Therefore:
//
//   - each database is sampled at a steady rate of its own;
//   - in a cluster, where hash tags make some shards large, a shard is drawn in proportion to its keys;
//   - while there are hash tags, each eviction has a draw of its own, and another one in which small shards are as likely as large ones.

const (
	// databaseBoost is by how much the samples of a database exceed its share of the keys, up to maxmemory-samples.
	databaseBoost = 2
	// recountDraws is the number of draws from a group after which its shards are counted again.
	recountDraws = 128
	// taggedEvictions is for how many evictions a hash tag is remembered.
	taggedEvictions = 256
)

// sampling is a worker's state for one database.
type sampling struct {
	surplus float64 // keys drawn that count for the next evictions
	groups  *[keyspace.GroupCount]shardSizes
	timers  *[keyspace.GroupCount]timerSample
}

// shardSizes is a recent count of the keys in the shards of a group.
type shardSizes struct {
	upTo      [keyspace.GroupShards]int64 // keys in a shard and all before it
	drawsLeft int
}

// fillPool samples keys for one eviction, and puts the best into the pool.
func (ev *evictor) fillPool() {
	ev.tagged = max(ev.tagged-1, 0)
	draws, i := 0, ev.k.ctx.Rng.Intn(len(ev.counts)) // among keys of one rank the pool prefers the first
	for range ev.counts {
		i++
		if i == len(ev.counts) {
			i = 0
		}
		keys := ev.counts[i]
		if i > 0 {
			keys -= ev.counts[i-1]
		}
		if keys == 0 {
			continue
		}
		db, s := ev.s.ks.DB(i), &ev.samplings[i]
		s.surplus -= float64(ev.limit.Samples) * min(databaseBoost*float64(keys)/float64(ev.total), 1)
		for ; s.surplus < 0 && draws < drawsMax; draws++ {
			s.surplus += float64(ev.drawFrom(db, ev.group(db, int64(ev.k.ctx.Rng.Uint64n(uint64(keys))))))
		}
		s.surplus = max(s.surplus, 0)
	}
	if draws == 0 && (ev.n < poolSize/2 || ev.tagged > 0) {
		ev.drawFrom(ev.place())
	}
	if ev.tagged > 0 {
		db, _ := ev.place()
		ev.drawFromShard(db, ev.k.ctx.Rng.Intn(keyspace.GroupCount), ev.k.ctx.Rng.Intn(keyspace.GroupShards))
	}
}

// firstShard returns the number of the shard of a group with which a draw begins.
func (ev *evictor) firstShard(db *keyspace.DB, group int) int {
	ks, rng := ev.s.ks, ev.k.ctx.Rng
	if !ks.BySlot() {
		return rng.Intn(keyspace.GroupShards)
	}
	s := &ev.samplings[db.Index()]
	if s.groups == nil {
		s.groups = new([keyspace.GroupCount]shardSizes)
	}
	sizes := &s.groups[group]
	sizes.drawsLeft--
	if sizes.drawsLeft < 0 {
		sizes.count(ks, db, group)
	}
	n, first := int64(rng.Uint64n(uint64(sizes.upTo[keyspace.GroupShards-1]))), 0
	for n >= sizes.upTo[first] {
		first++
	}
	return first
}

func (s *shardSizes) count(ks *keyspace.Keyspace, db *keyspace.DB, group int) {
	keys := int64(0)
	for i := range s.upTo {
		shard := group + i*keyspace.GroupCount
		ks.Lock(shard)
		keys += int64(max(db.ShardLen(shard), 1)) // an empty one may get keys before the next count
		ks.Unlock(shard)
		s.upTo[i] = keys
	}
	s.drawsLeft = recountDraws
}

// collect draws from a locked shard.
func (ev *evictor) collect(db *keyspace.DB, shard int) {
	want := math.MaxInt
	if ev.tagged > 0 {
		want = ev.limit.Samples
	}
	db.CollectNext(shard, want, &ev.draw)
	if recs := ev.draw.Records(); ev.s.ks.BySlot() && len(recs) > 0 && bytes.IndexByte(object.Key(recs[0]), '{') >= 0 {
		ev.tagged = taggedEvictions
	}
}
