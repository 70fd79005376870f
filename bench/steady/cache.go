package steady

import (
	"math"
	"math/rand/v2"
	"time"
)

// cache is a fixed number of bytes in strings whose sizes drift: from valueBytesMin to valueBytesMax and back in each period. Each new value
// displaces random ones, so the size classes that the drift has left are thinned out evenly, and only defragmentation frees their pages.
type cache struct {
	random       *rand.Rand
	periodRounds int
	scale        int    // multiplies cacheBytes and writesPerRound
	noise        string // the values are parts of it, so that they do not compress

	entries []cacheEntry
	bytes   int // of all entries, with keyOverheadBytes
	written int
}

type cacheEntry struct{ number, size int }

const (
	cacheBytes                   = 24 << 20
	valueBytesMin, valueBytesMax = 400, 4000 // of the mean; single values differ from it by up to a quarter
	keyOverheadBytes             = 64
	writesPerRound               = 20
	readsPerWrite                = 2
)

func newCache(random *rand.Rand, period time.Duration, scale int) *cache {
	noise := make([]byte, 1<<20)
	for i := range noise {
		noise[i] = byte(random.Uint32())
	}
	return &cache{random: random, periodRounds: max(int(period/roundTime), 1), scale: scale, noise: string(noise)}
}

func (e cacheEntry) key() string { return name("cache:%d", e.number) }

func (c *cache) write(p *pipeline, round int) {
	phase := float64(round%c.periodRounds) / float64(c.periodRounds)
	height := 1 - math.Abs(2*phase-1)
	mean := valueBytesMin * math.Pow(valueBytesMax/valueBytesMin, height)
	e := cacheEntry{number: c.written, size: int(mean * (0.75 + c.random.Float64()/2))}
	at := c.random.IntN(len(c.noise) - e.size)
	p.add(e.key(), anySize, "SET", e.key(), c.noise[at:at+e.size])
	c.entries = append(c.entries, e)
	c.bytes += e.size + keyOverheadBytes
	c.written++
}

func (c *cache) deleteOne(p *pipeline) {
	i, last := c.random.IntN(len(c.entries)), len(c.entries)-1
	e := c.entries[i]
	p.add(e.key(), 1, "DEL", e.key())
	c.entries[i] = c.entries[last]
	c.entries = c.entries[:last]
	c.bytes -= e.size + keyOverheadBytes
}

// fill writes the sizes of a whole period, as a cache has them that has run for long.
func (c *cache) fill(p *pipeline) {
	for c.bytes < c.scale*cacheBytes {
		c.write(p, c.random.IntN(c.periodRounds))
	}
}

func (c *cache) round(p *pipeline, round int) {
	for range c.scale * writesPerRound {
		c.write(p, round)
		for c.bytes > c.scale*cacheBytes {
			c.deleteOne(p)
		}
		for range readsPerWrite {
			e := c.entries[c.random.IntN(len(c.entries))]
			p.add(e.key(), e.size, "GET", e.key())
		}
	}
}
