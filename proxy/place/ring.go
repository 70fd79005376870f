package place

import (
	"crypto/md5"
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
)

// point is the end of a range of hashes: all from the point before it up to its value belong to a
// server.
type point struct {
	value  uint32
	server int32
}

// ring finds the first point that is not below a hash. Hashes above the last point belong to the
// first one.
//
// The hashes are divided into equal ranges, at least four times as many as there are points. A search begins at
// the first point of the hash's range, or behind it, and nine of ten searches end at this point.
//
//	points  │   4  │ 9 11 │      │ 25   │ 35
//	begin   │0     │1     │3     │3     │4          ranges of 8 hashes
type ring struct {
	points []point  // in ascending order
	begin  []uint32 // for each range, the first point that is not below the range
	shift  uint8    // hash>>shift is the number of the hash's range
}

// newRing returns the ring for points in ascending order, of which there is at least one.
func newRing(points []point) ring {
	last := points[len(points)-1].value
	r := ring{points: points}
	ranges := bits.Len(uint(4 * len(points)))
	r.shift = uint8(max(0, bits.Len32(last)-ranges))
	r.begin = make([]uint32, last>>r.shift+1)
	next := uint32(0)
	for i := range r.begin {
		for points[next].value>>r.shift < uint32(i) {
			next++
		}
		r.begin[i] = next
	}
	return r
}

// find returns the server of a hash.
func (r *ring) find(h uint32) int {
	if n := h >> r.shift; int(n) < len(r.begin) {
		for _, p := range r.points[r.begin[n]:] {
			if p.value >= h {
				return int(p.server)
			}
		}
	}
	return int(r.points[0].server)
}

const (
	serverPoints = 160 // points of a server whose weight is the average one
	digestPoints = 4   // points that one MD5 digest gives
	labelMax     = 272 // longest text that nutcracker hashes for a point; it cuts the rest off
)

// ketama returns the ring on which each live server has points in proportion to its weight, at the
// MD5 digests of NAME-0, NAME-1 and so on.
//
// The number of points must have the rounding errors of nutcracker's single-precision arithmetic:
// 25 equal servers have 156 points each, not 160.
func ketama(servers []Server, live []int) ring {
	total := uint32(0)
	for _, i := range live {
		total += uint32(servers[i].Weight)
	}
	var sorted []uint64 // value of a point above the place of its server in live: the first one wins a tie
	var label []byte
	for place, i := range live {
		s := &servers[i]
		// The conversions keep the compiler from joining two steps, which would round only once.
		share := float32(uint32(s.Weight)) / float32(total)
		digests := float32(share * serverPoints)
		digests = float32(digests / digestPoints)
		digests = float32(digests * float32(len(live)))
		for n := range uint32(digests) {
			label = append(append(label[:0], s.Name...), '-')
			label = strconv.AppendUint(label, uint64(n), 10)
			digest := md5.Sum(label[:min(len(label), labelMax)])
			for d := digest[:]; len(d) > 0; d = d[4:] {
				sorted = append(sorted, uint64(binary.LittleEndian.Uint32(d))<<32|uint64(place))
			}
		}
	}
	slices.Sort(sorted)
	points := make([]point, len(sorted))
	for i, p := range sorted {
		points[i] = point{uint32(p >> 32), int32(live[uint32(p)])}
	}
	return newRing(points)
}

// modula returns the ring for hashes modulo the sum of all weights, and this sum. Each live server
// has as many successive remainders as its weight.
func modula(servers []Server, live []int) (ring, uint32) {
	var points []point
	total := uint32(0)
	for _, i := range live {
		total += uint32(servers[i].Weight)
		points = append(points, point{total - 1, int32(i)})
	}
	return newRing(points), total
}
