// Package hist is a histogram of durations in fixed memory: every power of two is cut into equal
// steps, 32 of them in a Histogram and 128 in a Fine one. So the relative error of a value is at most
// about 3 %, or 0.8 %. The caller chooses the unit (nanoseconds or microseconds).
//
// COMPAT: latency-precision: values are exact to 3 %, not 1 % as in Redis, in a fraction of the
// memory.
//
//	value    0 1 2 ... 31 | 32 33 ... 63 | 64,65 ... 126,127 | 128-131 ...
//	counter  0 1 2 ... 31 | 32 33 ... 63 | 64    ... 95      | 96      ...
//
// One goroutine owns a histogram: only this goroutine records, reads, merges and copies it.
// Others get a copy that the owner made ("snapshot := *h"), or read while the owner is stopped.
// So recording needs no atomic operations.
//
// I1: Count is the sum of all counters. I2: Percentile is never below the step of the true value
// and never above Max.
//
// The package must not read clocks, and a histogram never grows.
package hist

import "math/bits"

const (
	// rangeBits limits the values: the largest one is 2^42, 73 minutes in nanoseconds, and larger ones
	// count in the last counter.
	rangeBits = 42

	// 1<<stepBits is the number of counters for one power of two. The values below have a counter each.
	stepBits     = 5
	stepBitsFine = 7

	size     = (rangeBits - stepBits + 1) << stepBits
	sizeFine = (rangeBits - stepBitsFine + 1) << stepBitsFine
)

// Histogram is exact to 3 % and takes about 10 KB.
type Histogram = Of[[size]uint64]

// Fine is exact to 0.8 % and takes about 37 KB.
type Fine = Of[[sizeFine]uint64]

// Of counts values from 0 on, in counters of the type C. The zero value is empty and ready to use.
type Of[C [size]uint64 | [sizeFine]uint64] struct {
	counts C
	total  uint64
	sum    uint64
	max    int64
}

// New returns an empty histogram.
func New() *Histogram { return new(Histogram) }

// stepBits returns the constant that belongs to the number of counters. The compiler knows it.
func (h *Of[C]) stepBits() uint {
	if len(h.counts) == size {
		return stepBits
	}
	return stepBitsFine
}

// slot returns the index of the counter for a value.
func slot(v uint64, stepBits uint) int {
	// The index is made of the highest stepBits+1 bits of v, or of all bits if v is small.
	octave := bits.Len64(v>>stepBits|1) - 1
	return octave<<stepBits + int(v>>uint(octave))
}

// top returns the largest value that counter i counts.
func top(i int, stepBits uint) int64 {
	steps := 1 << stepBits
	if i < 2*steps {
		return int64(i)
	}
	octave := i/steps - 1
	return int64(i%steps+steps+1)<<uint(octave) - 1
}

// Record counts a value; a negative one counts as 0. Cost: about 2 ns.
func (h *Of[C]) Record(v int64) {
	u := uint64(max(v, 0))
	h.counts[min(slot(u, h.stepBits()), len(h.counts)-1)]++
	h.total++
	h.sum += u
	h.max = max(h.max, v)
}

// Add counts a value n times.
func (h *Of[C]) Add(v int64, n uint64) {
	u := uint64(max(v, 0))
	h.counts[min(slot(u, h.stepBits()), len(h.counts)-1)] += n
	h.total += n
	h.sum += u * n
	h.max = max(h.max, v)
}

// Count returns the number of values.
func (h *Of[C]) Count() uint64 { return h.total }

// Sum returns the sum of the values, modulo 2^64.
func (h *Of[C]) Sum() uint64 { return h.sum }

// Max returns the largest value, exactly; 0 if there is none.
func (h *Of[C]) Max() int64 { return h.max }

// Percentile returns a value that p percent of all values do not exceed; 0 if there are none. It
// is the largest value of a step, at most 3 % or 0.8 % above the true value. p is from 0 to 100; 0 gives
// the smallest step in use, 100 gives Max.
func (h *Of[C]) Percentile(p float64) int64 {
	if h.total == 0 || p >= 100 {
		return h.max
	}
	// want is the position of the wanted value in ascending order, from 1.
	want := max(uint64(float64(h.total)*p/100+0.5), 1)
	seen := uint64(0)
	for i := range len(h.counts) {
		seen += h.counts[i]
		if seen >= want {
			return min(top(i, h.stepBits()), h.max)
		}
	}
	return h.max
}

// used returns the number of counters up to that of Max. All others are 0.
func (h *Of[C]) used() int { return min(slot(uint64(h.max), h.stepBits())+1, len(h.counts)) }

// Merge adds the values of o, which does not change.
func (h *Of[C]) Merge(o *Of[C]) {
	for i := range o.used() {
		h.counts[i] += o.counts[i]
	}
	h.total += o.total
	h.sum += o.sum
	h.max = max(h.max, o.max)
}

// Each calls fn for every step that has values, in ascending order, with the largest value of the
// step and the number of its values.
func (h *Of[C]) Each(fn func(top int64, count uint64)) {
	for i := range h.used() {
		if n := h.counts[i]; n > 0 {
			fn(top(i, h.stepBits()), n)
		}
	}
}

// Reset forgets all values.
func (h *Of[C]) Reset() { *h = Of[C]{} }
