package engine_test

import (
	"math/rand"
	"strconv"
	"testing"

	"kvorum/engine/upkeep"
	"kvorum/internal/need"
)

// What could break: keys that are used go before keys that are not, so that a cache
// has fewer hits than with the sampling of Redis. One trace by Zipf's law goes
// through an engine and through a model of Redis's way with as many keys, both on a
// clock that a test moves; so the rates depend on no machine.

const (
	hitsSeed     = 20240607
	hitsSamples  = 10
	hitsPool     = 16 // candidates that Redis keeps
	hitsCapacity = 5000
	hitsKeys     = 20 // times as many keys as there is room for
	hitsTurns    = 40 // requests per key that there is room for
	hitsDepth    = 16 // requests in a batch
)

// pooled is a candidate of the model.
type pooled struct {
	key  int
	idle int64
}

// sampler is eviction as Redis does it: of keys drawn at random, those idle for
// longer than others in the pool enter it, each with its idle time as of then in
// whole seconds; the best goes, if it still exists, used meanwhile or not.
type sampler struct {
	rng  *rand.Rand
	keys []int // all that are held
	at   map[int]int
	used map[int]int64 // seconds of the last access
	pool []pooled      // by idle time, the longest last
}

func (m *sampler) touch(key int, sec int64) (hit bool) {
	if _, hit = m.at[key]; hit {
		m.used[key] = sec
	}
	return hit
}

func (m *sampler) add(key int, sec int64, capacity int) {
	for len(m.keys) >= capacity {
		m.evict(sec)
	}
	m.at[key] = len(m.keys)
	m.keys = append(m.keys, key)
	m.used[key] = sec
}

func (m *sampler) evict(sec int64) {
	for {
		for range hitsSamples {
			n := m.rng.Intn(len(m.keys))
			m.offer(m.keys[n], sec-m.used[m.keys[n]])
		}
		for len(m.pool) > 0 {
			best := m.pool[len(m.pool)-1]
			m.pool = m.pool[:len(m.pool)-1]
			if at, ok := m.at[best.key]; ok {
				last := len(m.keys) - 1
				m.keys[at] = m.keys[last]
				m.at[m.keys[at]] = at
				m.keys = m.keys[:last]
				delete(m.at, best.key)
				delete(m.used, best.key)
				return
			}
		}
	}
}

func (m *sampler) offer(key int, idle int64) {
	at := 0
	for at < len(m.pool) && m.pool[at].idle < idle {
		at++
	}
	if at == 0 && len(m.pool) == hitsPool {
		return
	}
	if len(m.pool) == hitsPool {
		m.pool = append(m.pool[:0], m.pool[1:]...)
		at--
	}
	m.pool = append(m.pool, pooled{})
	copy(m.pool[at+1:], m.pool[at:])
	m.pool[at] = pooled{key, idle}
}

func newSampler() *sampler {
	return &sampler{rng: rand.New(rand.NewSource(hitsSeed)), at: map[int]int{}, used: map[int]int64{}}
}

// trace calls get and, for keys that are missing, set, a batch of gets before its
// sets, perMs requests to the millisecond, and returns the share of hits in the
// second half.
func trace(perMs int, advance func(), get func(key int) bool, set func(key int)) (rate float64) {
	draw := rand.NewZipf(rand.New(rand.NewSource(hitsSeed)), 1.01, 1, hitsCapacity*hitsKeys-1)
	hits, asked := 0, 0
	for done, pending := 0, 0; done < hitsCapacity*hitsTurns; done += hitsDepth {
		var missing []int
		for range hitsDepth {
			key := int(draw.Uint64())
			hit := get(key)
			if !hit {
				missing = append(missing, key)
			}
			if done >= hitsCapacity*hitsTurns/2 {
				asked++
				if hit {
					hits++
				}
			}
		}
		for _, key := range missing {
			set(key)
		}
		for ; pending < done; pending += perMs {
			advance()
		}
	}
	return 100 * float64(hits) / float64(asked)
}

// Rates of hits vary by hitsNoise from run to run, as seeds of hashes do.
const (
	hitsNoise = 0.2
	// hitsLost is what ages that are not exact may cost while the cache replaces its
	// keys several times a second.
	hitsLost = 0.8
)

func TestHitsAsManyAsRedis(t *testing.T) {
	need.Long(t)
	if testing.Short() {
		t.Skip("a million requests, which take long in the instrumented builds that run with -short")
	}
	best := 0.0 // Redis's way, at the first rate: slow enough for its seconds
	for _, perMs := range []int{1, 4, 50} {
		c := newCache(t)
		c.limit(upkeep.AllKeysLRU, 1<<40)
		c.fill("old", 0, hitsCapacity, "")
		c.limit(upkeep.AllKeysLRU, 0)
		c.fill("older", 0, hitsCapacity, "")
		held, samples := 0, 0
		ours := trace(perMs, func() { c.hand.Advance(1) },
			func(key int) bool { return c.do("GET "+strconv.Itoa(key)) != "$-1" },
			func(key int) {
				c.do("SET " + strconv.Itoa(key) + " " + value1k)
				held += int(c.KS.DB(0).Len())
				samples++
			})
		capacity := held / samples
		ms := int64(evictStartMs)
		m := newSampler()
		sec := func() int64 { return ms / 1000 }
		for i := range hitsCapacity {
			m.add(-1-i, sec(), capacity)
		}
		redis := trace(perMs, func() { ms++ },
			func(key int) bool { return m.touch(key, sec()) },
			func(key int) { m.add(key, sec(), capacity) })
		t.Logf("%d requests/ms: %d keys: %.2f %% hits, Redis's way %.2f %%", perMs, capacity, ours, redis)
		best = max(best, redis)
		if ours < redis-hitsNoise || ours < best-hitsLost {
			t.Errorf("%d requests/ms: %.2f %% hits, with Redis's way %.2f %%", perMs, ours, redis)
		}
	}
}
