package geohash

import (
	"math"

	"kvorum/base/libm"
)

// SetPolygon makes the shape a polygon of at least three corners, which it keeps. Its edges are straight on a map of longitudes and
// latitudes, and none crosses the antimeridian. The center is the mean direction of the corners from the center of the earth, and distances are in meters.
func (s *Shape) SetPolygon(corners []Point) {
	var x, y, z float64
	for _, p := range corners {
		lon, lat := p.Lon*degree, p.Lat*degree
		across := libm.Cos(lat)
		x += float64(across * libm.Cos(lon))
		y += float64(across * libm.Sin(lon))
		z += libm.Sin(lat)
	}
	center := Point{Lon: libm.Atan2(y, x) / degree, Lat: libm.Atan2(z, math.Sqrt(float64(x*x)+float64(y*y))) / degree}
	*s = Shape{Center: center, Unit: 1, corners: corners}
}

// Corners returns the number of corners of a polygon, 0 for another shape. Contains looks at each of them.
func (s *Shape) Corners() int { return len(s.corners) }

// inPolygon reports whether a ray from p to the east crosses an odd number of edges.
func (s *Shape) inPolygon(p Point) (inside bool) {
	from := s.corners[len(s.corners)-1]
	for _, to := range s.corners {
		if (to.Lat > p.Lat) != (from.Lat > p.Lat) {
			crossing := to.Lon + (from.Lon-to.Lon)*(p.Lat-to.Lat)/(from.Lat-to.Lat)
			inside = inside != (p.Lon < crossing)
		}
		from = to
	}
	return inside
}

// polygonBounds returns the rectangle around the corners.
func (s *Shape) polygonBounds() area {
	first := s.corners[0]
	box := area{lonMin: first.Lon, lonMax: first.Lon, latMin: first.Lat, latMax: first.Lat}
	for _, p := range s.corners[1:] {
		box.lonMin, box.lonMax = min(box.lonMin, p.Lon), max(box.lonMax, p.Lon)
		box.latMin, box.latMax = min(box.latMin, p.Lat), max(box.latMax, p.Lat)
	}
	return box
}

// polygonReach returns the distance from the center to the farthest corner of polygonBounds, in meters.
func (s *Shape) polygonReach() (meters float64) {
	box := s.polygonBounds()
	for _, lon := range [...]float64{box.lonMin, box.lonMax} {
		meters = max(meters, Distance(s.Center, Point{lon, box.latMin}), Distance(s.Center, Point{lon, box.latMax}))
	}
	return meters
}
