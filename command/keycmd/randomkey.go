package keycmd

import (
	"kvorum/base/rng"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/resp"
)

var randomkeySpec = &command.Spec{
	Name: "randomkey", Since: "1.0.0", Group: "generic", Complexity: "O(1)",
	Summary: "Draws a key of the database at random.",
	Arity:   1, Flags: command.ReadOnly, Categories: command.CatKeyspace,
	Tips: []string{"request_policy:all_shards", "response_policy:special", "nondeterministic_output"},
	Mode: command.LocksItself, Handler: randomkey,
}

// drawsMax is how many keys a RANDOMKEY draws on the loop. So many draws fail only in a database in
// which nearly all keys have expired.
const drawsMax = 100

func randomkey(c *command.Ctx) {
	for range drawsMax {
		n := c.DB.Len()
		if n <= c.DB.ReservedLen() {
			c.W.Null()
			return
		}
		shard := c.DB.ShardAt(int64(c.Rng.Uint64n(uint64(n))))
		if shard >= 0 && draw(c, shard) {
			return
		}
	}
	s := survivor{ks: c.KS, db: c.DB, now: c.KeysNow(), rng: *rng.New(c.Rng.Uint64())}
	pass := c.World.Pass()
	c.Sess.Task = func(w *resp.Writer) {
		defer pass.Close()
		s.pick(pass)
		s.reply(w)
	}
}

// draw replies a random key of a shard; each is equally likely. It returns false if the shard has
// become empty, or if the key drawn had expired; an expired key is removed.
func draw(c *command.Ctx, shard int) bool {
	c.LockShard(shard)
	live := false
	if c.DB.ShardLen(shard) > 0 {
		e, ok := c.DB.Sample(shard, c.Rng.Uint32(), c.Rng.Uint32())
		for !ok {
			e, ok = c.DB.Sample(shard, c.Rng.Uint32(), c.Rng.Uint32())
		}
		switch k := c.KS.Key(object.Key(e.Rec)); {
		case c.KS.Hides(k.Hash), c.DB.IsReserved(k.Bytes):
		case e.Expired(c.KeysNow()):
			c.Expire(c.DB, k, e)
		default:
			live = true
			c.W.Bulk(k.Bytes)
		}
	}
	c.UnlockShard(shard)
	return live
}

// survivor walks a whole database and chooses at random one of the keys that have not expired.
type survivor struct {
	ks     *keyspace.Keyspace
	db     *keyspace.DB
	now    int64
	rng    rng.Rand
	live   int
	chosen []byte
}

func (s *survivor) pick(pass command.Pass) {
	for shard := range keyspace.ShardCount {
		scanShard(s.ks, s.db, shard, pass, s.visit)
	}
}

// visit replaces the key chosen so far by the n-th live key with a probability of 1/n, so that all
// keys are equally likely.
func (s *survivor) visit(e keyspace.Entry) {
	if e.Expired(s.now) || s.db.IsReserved(object.Key(e.Rec)) {
		return
	}
	s.live++
	if s.rng.Intn(s.live) == 0 {
		s.chosen = append(s.chosen[:0], object.Key(e.Rec)...)
	}
}

func (s *survivor) reply(w *resp.Writer) {
	if s.live == 0 {
		w.Null()
		return
	}
	w.Bulk(s.chosen)
}
