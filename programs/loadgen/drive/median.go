package drive

import (
	"math"
	"slices"
)

// Median returns the median of the values of several runs, or NaN if there are none. Infinite ones are sorted like others.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
