package sketch

import (
	"encoding/binary"
	"math"

	"kvorum/base/murmur"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A count-min sketch (Cormode and Muthukrishnan, 2005) has rows of counters. An item has one counter in each row, chosen by a hash whose
// seed is the number of the row; the least of them is its estimate. The array has the rows in order, with little-endian counters.

// Words of a count-min sketch.
const (
	countMinWidth = iota
	countMinDepth
	countMinTotal
	countMinWords
)

const counterSize = 4

// Saturated is the value at which a counter of a count-min sketch stays.
const Saturated = math.MaxUint32

// CountMin is a view of a count-min sketch.
type CountMin struct{ object.Sketch }

// CountMinOf returns the view of a record.
func CountMinOf(rec mem.Handle) CountMin { return CountMin{object.SketchOf(rec)} }

// gridBytes returns the size of width x depth cells.
func gridBytes(width, depth uint64, cell, limit int) (int, error) {
	if width == 0 || depth == 0 {
		return 0, ErrInvalid
	}
	if !fits(width, depth, limit/cell) {
		return 0, ErrTooLarge
	}
	return int(width*depth) * cell, nil
}

// CountMinBytes returns the size of the array of a count-min sketch.
func CountMinBytes(width, depth uint64, limit int) (int, error) {
	return gridBytes(width, depth, counterSize, limit)
}

// BeginCountMin makes a sketch without its array. The caller must add one of CountMinBytes, or free the record.
func BeginCountMin(to Target, width, depth, total uint64) CountMin {
	s := CountMin{to.sketch(object.CountMin, countMinWords)}
	s.SetWord(countMinWidth, width)
	s.SetWord(countMinDepth, depth)
	s.SetWord(countMinTotal, total)
	return s
}

// NewCountMin makes an empty sketch.
func NewCountMin(to Target, width, depth uint64, limit int) (CountMin, error) {
	size, err := CountMinBytes(width, depth, limit)
	if err != nil {
		return CountMin{}, err
	}
	s := BeginCountMin(to, width, depth, 0)
	s.AddArray(size)
	return s, nil
}

// Width returns the number of counters in a row.
func (s CountMin) Width() uint64 { return s.Word(countMinWidth) }

// Depth returns the number of rows.
func (s CountMin) Depth() uint64 { return s.Word(countMinDepth) }

// Total returns the sum of all increments.
func (s CountMin) Total() uint64 { return s.Word(countMinTotal) }

// cellOf returns the number of an item's cell in a row.
func cellOf(item []byte, row, width uint64) int {
	return int(row*width + uint64(murmur.Sum32(item, uint32(row)))%width)
}

// Count returns the estimate for an item.
func (s CountMin) Count(item []byte) uint32 {
	counters, least := s.Array(0).B, uint32(Saturated)
	for row := range s.Depth() {
		least = min(least, binary.LittleEndian.Uint32(counters[counterSize*cellOf(item, row, s.Width()):]))
	}
	return least
}

// Add increases the count of an item by n, which is below 2^63, and returns the new estimate.
func (s CountMin) Add(item []byte, n uint64) uint32 {
	r, least := s.Array(0), uint32(Saturated)
	for row := range s.Depth() {
		counter := r.Change(counterSize*cellOf(item, row, s.Width()), counterSize)
		sum := uint32(min(uint64(binary.LittleEndian.Uint32(counter))+n, Saturated))
		binary.LittleEndian.PutUint32(counter, sum)
		least = min(least, sum)
	}
	s.SetWord(countMinTotal, s.Total()+n)
	return least
}

// Weighted is a source of a merge.
type Weighted struct {
	CountMin
	Weight int64
}

// addProduct returns sum + n*weight; ok is false if the product or the sum overflows.
func addProduct(sum int64, n uint64, weight int64) (result int64, ok bool) {
	product := int64(n) * weight
	if weight != 0 && (n > math.MaxInt64 || product/weight != int64(n)) {
		return 0, false
	}
	result = sum + product
	return result, result < sum == (product < 0)
}

// SumCountMin makes a sketch without a key that is the weighted sum of sketches with equal dimensions. It calls pause often.
func SumCountMin(a *mem.Arena, sources []Weighted, pause func()) (CountMin, error) {
	const countersPerPause = 64
	total, ok := int64(0), true
	arrays := make([][]byte, len(sources))
	for i, s := range sources {
		total, ok = addProduct(total, s.Total(), s.Weight)
		if !ok {
			return CountMin{}, ErrOverflow
		}
		arrays[i] = s.Array(0).B
	}
	if total < 0 {
		return CountMin{}, ErrOverflow
	}
	result := BeginCountMin(Target{Arena: a}, sources[0].Width(), sources[0].Depth(), uint64(total))
	out := result.AddArray(len(arrays[0])).B
	for at := 0; at < len(out); at += counterSize {
		sum := int64(0)
		for i := 0; i < len(arrays) && ok; i++ {
			sum, ok = addProduct(sum, uint64(binary.LittleEndian.Uint32(arrays[i][at:])), sources[i].Weight)
		}
		if !ok || sum < 0 || sum > Saturated {
			object.Free(result.Rec)
			return CountMin{}, ErrOverflow
		}
		binary.LittleEndian.PutUint32(out[at:], uint32(sum))
		if at%(counterSize*countersPerPause) == 0 {
			pause()
		}
	}
	return result, nil
}

// Take gives s the counts of a result of SumCountMin, which it frees.
func (s CountMin) Take(sum CountMin) {
	s.SetWord(countMinTotal, sum.Total())
	s.TakeArray(sum.Sketch)
}
