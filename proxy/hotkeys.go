package proxy

import (
	"bytes"
	"math/rand/v2"
	"time"
)

// hotKeys finds the keys that the clients of an event loop use most, in fixed memory. It looks at one request in sampleEvery, and has
// hotMax counters: a key without a counter takes the one with the lowest count (the algorithm Space-Saving). So every key that has more
// than one request in hotMax keeps a counter. Counts are halved every hotHalfLife, so they tell of the last minutes.
type hotKeys struct {
	skip     int // requests until the next one is looked at
	counters []hotKey
	halvedAt int64
}

// hotKey is a counter.
type hotKey struct {
	key   []byte // at most hotKeyMax bytes of the key
	count int64
	taken int64 // what the counter had when this key took it
}

const (
	sampleEvery = 128
	hotMax      = 64
	hotKeyMax   = 256
	hotHalfLife = time.Minute
)

// sample counts a key of a request now and then.
func (s *session) sample(key []byte) {
	h := &s.loopPool.hot
	h.skip--
	if h.skip < 0 {
		h.count(key, s.loop.net.Now)
	}
}

func (h *hotKeys) count(key []byte, now int64) {
	h.skip = rand.IntN(2*sampleEvery - 1) // a fixed distance could always hit the same request of a pipeline
	h.age(now)
	key = key[:min(len(key), hotKeyMax)]
	lowest := 0
	for i := range h.counters {
		c := &h.counters[i]
		if bytes.Equal(c.key, key) {
			c.count++
			return
		}
		if c.count < h.counters[lowest].count {
			lowest = i
		}
	}
	if len(h.counters) < hotMax {
		lowest, h.counters = len(h.counters), append(h.counters, hotKey{})
	}
	c := &h.counters[lowest]
	*c = hotKey{key: append(c.key[:0], key...), count: c.count + 1, taken: c.count}
}

// age halves the counts as often as the time demands.
func (h *hotKeys) age(now int64) {
	halvings := (now - h.halvedAt) / int64(hotHalfLife)
	if halvings <= 0 {
		return
	}
	h.halvedAt += halvings * int64(hotHalfLife)
	for i := range h.counters {
		h.counters[i].count >>= halvings
		h.counters[i].taken >>= halvings
	}
}

// addTo adds the estimated numbers of requests to a map by key.
func (h *hotKeys) addTo(all map[string]int64, now int64) {
	h.age(now)
	for _, c := range h.counters {
		if sure := c.count - c.taken; sure > 0 {
			all[string(c.key)] += sure * sampleEvery
		}
	}
}
