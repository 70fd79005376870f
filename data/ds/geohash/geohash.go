// Package geohash turns places on earth into the scores of sorted sets and back, as
// Redis does, and finds the ranges of scores that a search has to look at.
//
// A score is an integer of 52 bits. 26 of them are the longitude, counted from the west
// end of the map, and 26 are the latitude, counted from the south end; the square map ends
// at 85.05° in the south and in the north. The bits of both take turns:
//
//	| lon 25 | lat 25 | lon 24 | lat 24 | ... | lon 0 | lat 0 |
//
// The first bits of a score name a cell, a rectangle of the map, so the places in a cell
// are a range of scores. A cell of step n is named by n bits of each coordinate: the
// higher the step, the smaller the cell.
//
// I1: coordinates given to [Encode] are within the limits. I2: the cells of a search
// cover the whole part of its area that lies on the map. I3: a product is converted to float64
// before it is added. Otherwise arm64 fuses the two, and a place has a distance from itself.
//
// Pure functions: no locks, and nothing is allocated.
// Source: Redis geohash.c, geohash_helper.c; results compared with 7.2.
package geohash

import (
	"math"

	"kvorum/base/libm"
)

// Limits of coordinates, in degrees.
const (
	LonMin = -180.0
	LonMax = 180.0
	LatMin = -85.05112878
	LatMax = 85.05112878
)

const (
	stepMax    = 26                 // step of the smallest cells, those that scores name
	lonBits    = 0xaaaaaaaaaaaaaaaa // bits of a score that belong to the longitude
	latBits    = 0x5555555555555555 // bits of a score that belong to the latitude
	earth      = 6372797.560856     // radius, meters
	mercator   = 20037726.37        // half of the map's width, meters
	degree     = math.Pi / 180
	standard90 = 90.0 // the map of geohash strings ends at this latitude
)

// Point is a place, in degrees.
type Point struct{ Lon, Lat float64 }

// OK reports whether the place is on the map.
func (p Point) OK() bool {
	return p.Lon >= LonMin && p.Lon <= LonMax && p.Lat >= LatMin && p.Lat <= LatMax
}

// cell is a rectangle of the map, named by the first step bits of each coordinate. Step
// 0 means no cell.
type cell struct {
	bits uint64
	step uint
}

// spread puts the bits of v into the even bits of the result, with zeros between them.
func spread(v uint32) uint64 {
	x := uint64(v)
	x = (x | x<<16) & 0x0000ffff0000ffff
	x = (x | x<<8) & 0x00ff00ff00ff00ff
	x = (x | x<<4) & 0x0f0f0f0f0f0f0f0f
	x = (x | x<<2) & 0x3333333333333333
	return (x | x<<1) & latBits
}

// gather is the inverse of spread; it ignores the odd bits of x.
func gather(x uint64) uint32 {
	x &= latBits
	x = (x | x>>1) & 0x3333333333333333
	x = (x | x>>2) & 0x0f0f0f0f0f0f0f0f
	x = (x | x>>4) & 0x00ff00ff00ff00ff
	x = (x | x>>8) & 0x0000ffff0000ffff
	return uint32(x | x>>16)
}

// cellOf returns the cell of the given step in which the place p lies, on a map that ends
// at the latitudes latMax and -latMax.
func cellOf(p Point, step uint, latMax float64) cell {
	scale := float64(uint64(1) << step)
	lat := (p.Lat + latMax) / (latMax + latMax) * scale
	lon := (p.Lon - LonMin) / (LonMax - LonMin) * scale
	return cell{spread(uint32(lat)) | spread(uint32(lon))<<1, step}
}

// Encode returns the score of a place.
func Encode(p Point) uint64 { return cellOf(p, stepMax, LatMax).bits }

// area is a rectangle of the map, in degrees.
type area struct{ lonMin, lonMax, latMin, latMax float64 }

// area returns the rectangle that the cell covers.
func (c cell) area() area {
	lat, lon := gather(c.bits), gather(c.bits>>1)
	scale := float64(uint64(1) << c.step)
	const height, width = LatMax - LatMin, LonMax - LonMin
	return area{
		lonMin: LonMin + float64(float64(lon)/scale*width),
		lonMax: LonMin + float64(float64(lon+1)/scale*width),
		latMin: LatMin + float64(float64(lat)/scale*height),
		latMax: LatMin + float64(float64(lat+1)/scale*height),
	}
}

// Decode returns the middle of the cell that a score names. A score that Encode never
// returns gives some place on the map.
func Decode(score float64) Point {
	a := cell{libm.ToUint(score), stepMax}.area()
	return Point{
		Lon: min(max((a.lonMin+a.lonMax)/2, LonMin), LonMax),
		Lat: min(max((a.latMin+a.latMax)/2, LatMin), LatMax),
	}
}

// alphabet holds the 32 digits of geohash strings.
const alphabet = "0123456789bcdefghjkmnpqrstuvwxyz"

// StringLen is the length of a geohash string.
const StringLen = 11

// AppendString appends the standard geohash string of the place that a score names. The
// last of its 11 digits is always 0, since 52 bits are enough for ten digits only.
func AppendString(dst []byte, score float64) []byte {
	bits := cellOf(Decode(score), stepMax, standard90).bits
	for i := 1; i < StringLen; i++ {
		dst = append(dst, alphabet[bits>>(2*stepMax-5*i)&31])
	}
	return append(dst, alphabet[0])
}

// radians converts an angle in degrees (I3).
func radians(degrees float64) float64 { return float64(degrees * degree) }

// Distance returns the distance between two places in meters, on a sphere.
func Distance(a, b Point) float64 {
	v := math.Sin((radians(b.Lon) - radians(a.Lon)) / 2)
	if v == 0 {
		return latDistance(a.Lat, b.Lat)
	}
	lat1, lat2 := radians(a.Lat), radians(b.Lat)
	u := math.Sin((lat2 - lat1) / 2)
	h := float64(u*u) + float64(math.Cos(lat1)*math.Cos(lat2)*v*v)
	return 2 * earth * math.Asin(math.Sqrt(h))
}

// latDistance returns the distance in meters between two latitudes, along a meridian.
func latDistance(lat1, lat2 float64) float64 {
	return earth * math.Abs(radians(lat2)-radians(lat1))
}
