package sketch

import (
	"encoding/binary"
	"math"
	"sort"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// A t-digest (Dunning and Ertl, 2019) summarizes a distribution by centroids, which are small at both ends. This is the merging variant:
// new observations are appended, and merged with the centroids when the capacity is reached or an estimate is asked for.
//
//	array: | merged centroids, by mean | unmerged ones | free |      centroid: | mean 8 | weight 8 |
//
// The array grows on demand up to the capacity. Since estimates merge in place, commands that only read change the centroids, though never
// the block, the total weight, the minimum or the maximum. Whoever reads the centroids must therefore not pause.
//
// Conversions to float64 around products keep the compiler from fusing them with additions, which would round differently.

// Words of a t-digest.
const (
	digestCompression = iota
	digestMin
	digestMax
	digestMerged
	digestUnmerged
	digestMergedWeight
	digestUnmergedWeight
	digestMerges
	digestWords
)

const (
	centroidSize   = 16
	centroidsFirst = 15 // capacity of a new array

	// CompressionMax is the highest compression: RedisBloom keeps the capacity in 32 bits.
	CompressionMax = (math.MaxInt32 - 10) / 6
)

// DigestHead describes a t-digest.
type DigestHead struct {
	Compression                  int64
	Min, Max                     float64
	Merged, Unmerged             int // numbers of centroids
	MergedWeight, UnmergedWeight int64
	Merges                       int64 // how many times the centroids were merged
}

// Capacity returns how many centroids there can be.
func (h DigestHead) Capacity() int { return 6*int(h.Compression) + 10 }

// Digest is a view of a t-digest.
type Digest struct{ object.Sketch }

// DigestOf returns the view of a record.
func DigestOf(rec mem.Handle) Digest { return Digest{object.SketchOf(rec)} }

// NewDigest makes an empty t-digest. The limit is for the size at the full capacity.
func NewDigest(to Target, compression int64, limit int) (Digest, error) {
	if compression < 1 {
		return Digest{}, ErrInvalid
	}
	if compression > CompressionMax || !fits(uint64(DigestHead{Compression: compression}.Capacity()), centroidSize, limit) {
		return Digest{}, ErrTooLarge
	}
	d := Digest{to.sketch(object.TDigest, digestWords)}
	d.AddArray(centroidsFirst * centroidSize)
	d.SetWord(digestCompression, uint64(compression))
	d.Reset()
	return d, nil
}

// Reset forgets all observations.
func (d Digest) Reset() {
	d.setHead(DigestHead{Compression: int64(d.Word(digestCompression)), Min: math.MaxFloat64, Max: -math.MaxFloat64})
}

// Head describes the t-digest.
func (d Digest) Head() DigestHead {
	return DigestHead{
		int64(d.Word(digestCompression)), math.Float64frombits(d.Word(digestMin)), math.Float64frombits(d.Word(digestMax)),
		int(d.Word(digestMerged)), int(d.Word(digestUnmerged)),
		int64(d.Word(digestMergedWeight)), int64(d.Word(digestUnmergedWeight)), int64(d.Word(digestMerges)),
	}
}

func (d Digest) setHead(h DigestHead) {
	for i, n := range [digestWords]uint64{
		uint64(h.Compression), math.Float64bits(h.Min), math.Float64bits(h.Max), uint64(h.Merged), uint64(h.Unmerged),
		uint64(h.MergedWeight), uint64(h.UnmergedWeight), uint64(h.Merges),
	} {
		d.SetWord(i, n)
	}
}

// Observations returns the total weight.
func (d Digest) Observations() int64 {
	return int64(d.Word(digestMergedWeight) + d.Word(digestUnmergedWeight))
}

// Centroids is a sequence of centroids, borrowed.
type Centroids []byte

// Centroids returns all centroids, merged or not.
func (d Digest) Centroids() Centroids {
	return d.Array(0).B[:centroidSize*(d.Word(digestMerged)+d.Word(digestUnmerged))]
}

// Len returns the number of centroids.
func (c Centroids) Len() int { return len(c) / centroidSize }

// Mean returns the mean of centroid i.
func (c Centroids) Mean(i int) float64 {
	return math.Float64frombits(binary.LittleEndian.Uint64(c[i*centroidSize:]))
}

// Weight returns the weight of centroid i.
func (c Centroids) Weight(i int) int64 {
	return int64(binary.LittleEndian.Uint64(c[i*centroidSize+8:]))
}

func (c Centroids) set(i int, mean float64, weight int64) {
	binary.LittleEndian.PutUint64(c[i*centroidSize:], math.Float64bits(mean))
	binary.LittleEndian.PutUint64(c[i*centroidSize+8:], uint64(weight))
}

// Less implements sort.Interface.
func (c Centroids) Less(i, j int) bool { return c.Mean(i) < c.Mean(j) }

// Swap implements sort.Interface.
func (c Centroids) Swap(i, j int) {
	a, b := (*[centroidSize]byte)(c[i*centroidSize:]), (*[centroidSize]byte)(c[j*centroidSize:])
	*a, *b = *b, *a
}

// sort orders the centroids by mean. The order of equal means decides which are merged, so this is the quicksort that gives
// RedisBloom's order: Lomuto's partition around the middle element. That takes quadratic time for many equal means; after a budget of
// comparisons, of which it returns the rest, a stable sort takes over.
func (c Centroids) sort(budget int) int {
	for c.Len() > 2 {
		if budget < 0 {
			sort.Stable(c)
			return budget
		}
		last, below := c.Len()-1, 0
		c.Swap(last/2, last)
		pivot := c.Mean(last)
		for i := range last {
			if c.Mean(i) < pivot {
				c.Swap(below, i)
				below++
			}
		}
		c.Swap(below, last)
		budget = c[:below*centroidSize].sort(budget - last)
		c = c[(below+1)*centroidSize:]
	}
	if c.Len() == 2 && c.Less(1, 0) {
		c.Swap(0, 1)
	}
	return budget
}

// Merge merges the new observations with the centroids. A single observation stays unmerged, as in RedisBloom.
func (d Digest) Merge() {
	h, c := d.Head(), d.Centroids()
	if h.Unmerged == 0 || d.Observations() <= 1 {
		return
	}
	c.sort(1<<20 + 64*c.Len())
	total := float64(d.Observations())
	scale := float64(h.Compression) / (2 * math.Pi * total * math.Log(total))
	last, before := 0, 0.0 // the centroid that is growing, and the weight to the left of it
	for i := 1; i < c.Len(); i++ {
		weight := c.Weight(last) + c.Weight(i)
		left, right := before/total, (before+float64(weight))/total
		if size := float64(weight) * scale; size <= left*(1-left) && size <= right*(1-right) {
			c.set(last, pull(c.Mean(last), c.Mean(i), float64(c.Weight(i)), float64(weight)), weight)
			continue
		}
		before += float64(c.Weight(last))
		last++
		c.set(last, c.Mean(i), c.Weight(i))
	}
	h.Merged, h.MergedWeight = last+1, d.Observations()
	h.Unmerged, h.UnmergedWeight = 0, 0
	h.Merges++
	d.setHead(h)
}

// pull returns the mean of a centroid of the weight total after it has taken in the mean to with the weight part.
func pull(from, to, part, total float64) float64 {
	mean := from + (to-from)*part/total
	if math.IsInf(mean, 0) { // only an intermediate result is too large
		share := part / total
		return max(from, min(to, float64(from*(1-share))+float64(to*share)))
	}
	return mean
}

// Add adds a finite value with a positive weight.
func (d Digest) Add(value float64, weight int64) error {
	if weight > math.MaxInt64-d.Observations() {
		return ErrOverflow
	}
	capacity := d.Head().Capacity()
	if d.Centroids().Len() >= capacity-1 {
		d.Merge()
	}
	if d.Centroids().Len() >= capacity {
		return ErrOverflow
	}
	d.push(value, weight)
	h := d.Head()
	if value < h.Min {
		d.SetWord(digestMin, math.Float64bits(value))
	}
	if value > h.Max {
		d.SetWord(digestMax, math.Float64bits(value))
	}
	return nil
}

// push appends an unmerged centroid.
func (d Digest) push(mean float64, weight int64) {
	c := d.Centroids()
	if len(c) == len(d.Array(0).B) {
		larger := Target{Arena: d.Arena()}.sketch(object.TDigest, 0)
		copy(larger.AddArray(min(2*c.Len(), d.Head().Capacity())*centroidSize).B, c)
		d.TakeArray(larger)
	}
	Centroids(d.Array(0).B).set(c.Len(), mean, weight)
	d.SetWord(digestUnmerged, d.Word(digestUnmerged)+1)
	d.SetWord(digestUnmergedWeight, d.Word(digestUnmergedWeight)+uint64(weight))
}

// AddDigest adds the centroids of another t-digest. After an error d has some of them.
func (d Digest) AddDigest(other Digest) error {
	d.Merge()
	other.Merge()
	c := other.Centroids()
	for i := range c.Len() {
		if err := d.Add(c.Mean(i), c.Weight(i)); err != nil {
			return err
		}
	}
	return nil
}

// Load gives an empty t-digest the merged centroids of a file, and Min, Max and Merges of h. After an error d has some of them.
//
// RedisBloom reloads a single observation as a centroid without weight, and two of these merge into one whose mean is NaN, which then
// takes in others. The former are dropped; the latter get the mean of their left neighbor.
func (d Digest) Load(h DigestHead, means, weights []float64) error {
	if len(means) > d.Head().Capacity() || len(means) > 0 && !(h.Min <= h.Max && finite(h.Min) && finite(h.Max)) {
		return ErrInvalid
	}
	last := h.Min
	for i, mean := range means {
		weight := weights[i]
		if weight == 0 {
			continue
		}
		if !(weight >= 1 && weight < 1<<63) || int64(weight) > math.MaxInt64-d.Observations() {
			return ErrInvalid
		}
		if finite(mean) {
			last = mean
		}
		d.push(last, int64(weight))
	}
	now := d.Head()
	if now.Unmerged > 0 {
		now.Min, now.Max = h.Min, h.Max
	}
	now.Merged, now.MergedWeight, now.Merges = now.Unmerged, now.UnmergedWeight, h.Merges
	now.Unmerged, now.UnmergedWeight = 0, 0
	d.setHead(now)
	return nil
}

func finite(x float64) bool { return math.Abs(x) <= math.MaxFloat64 }
