package geohash

import (
	"math"

	"kvorum/base/libm"
)

// ExactDistance is Distance, but nearly always with the last digit that the C library
// under Redis computes: GEOSEARCHSTORE with STOREDIST stores all digits.
//
// COMPAT: geo-digits: the C library rounds some sines the other way.
func ExactDistance(a, b Point) float64 {
	v := libm.Sin((radians(b.Lon) - radians(a.Lon)) / 2)
	if v == 0 {
		return latDistance(a.Lat, b.Lat)
	}
	lat1, lat2 := radians(a.Lat), radians(b.Lat)
	u := libm.Sin((lat2 - lat1) / 2)
	h := float64(u*u) + float64(libm.Cos(lat1)*libm.Cos(lat2)*v*v)
	return 2 * earth * libm.Asin(math.Sqrt(h))
}
