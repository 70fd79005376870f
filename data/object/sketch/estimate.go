package sketch

import "math"

// Distribution answers questions about a t-digest by interpolation between its centroids. Half of the weight of a centroid lies on
// each side of its mean, except that a centroid of weight 1 is an exact observation, as are the minimum and the maximum.
// It is valid until the t-digest changes. All estimates are NaN if there are no merged centroids.
type Distribution struct {
	c        Centroids
	min, max float64
	total    float64
}

// Distribution merges the centroids, and returns the view for estimates.
func (d Digest) Distribution() Distribution {
	d.Merge()
	h := d.Head()
	return Distribution{d.Centroids()[:h.Merged*centroidSize], h.Min, h.Max, float64(h.MergedWeight)}
}

func (d Distribution) weight(i int) float64 { return float64(d.c.Weight(i)) }

// exact returns the weight on one side of centroid i that is not spread out.
func (d Distribution) exact(i int) float64 {
	if d.c.Weight(i) == 1 {
		return 0.5
	}
	return 0
}

// CDF estimates the share of the observations below x, plus half of those equal to x.
func (d Distribution) CDF(x float64) float64 {
	last := d.c.Len() - 1
	switch {
	case last < 0:
		return math.NaN()
	case x < d.min:
		return 0
	case x > d.max:
		return 1
	case last == 0:
		return 0.5
	case x < d.c.Mean(0):
		return d.tail(0, x-d.min, d.c.Mean(0)-d.min)
	case x > d.c.Mean(last):
		return 1 - d.tail(last, d.max-x, d.max-d.c.Mean(last))
	}
	before := 0.0
	for i := range last {
		mean, next := d.c.Mean(i), d.c.Mean(i+1)
		if mean == x {
			equal := 0.0
			for j := i; j <= last && d.c.Mean(j) == x; j++ {
				equal += d.weight(j)
			}
			return (before + equal/2) / d.total
		}
		if mean < x && x < next {
			share := before + d.weight(i)/2 + d.exact(i)
			if spread := (d.weight(i)+d.weight(i+1))/2 - d.exact(i) - d.exact(i+1); spread > 0 {
				share += spread * (x - mean) / (next - mean)
			}
			return share / d.total
		}
		before += d.weight(i)
	}
	return 1 - 0.5/d.total
}

// tail returns the share between an extreme and a point at a distance from it. The outermost centroid i is at the distance width.
func (d Distribution) tail(i int, distance, width float64) float64 {
	if distance == 0 {
		return 0.5 / d.total
	}
	return (1 + float64(distance/width*(d.weight(i)/2-1))) / d.total
}

// Quantile estimates the value below which the share q of the observations lies.
func (d Distribution) Quantile(q float64) float64 {
	last, rank := d.c.Len()-1, float64(q*d.total)
	switch {
	case last < 0:
		return math.NaN()
	case last == 0:
		return d.c.Mean(0)
	case rank < 1:
		return d.min
	case rank < d.weight(0)/2:
		return d.min + float64((rank-1)/(d.weight(0)/2-1)*(d.c.Mean(0)-d.min))
	case rank > d.total-1:
		return d.max
	case d.weight(last) > 1 && d.total-rank <= d.weight(last)/2:
		return d.max - float64((d.total-rank-1)/(d.weight(last)/2-1)*(d.max-d.c.Mean(last)))
	}
	center := d.weight(0) / 2 // rank of the mean of centroid i
	for i := range last {
		next := center + (d.weight(i)+d.weight(i+1))/2
		if next > rank {
			return d.between(i, rank-center, next-rank)
		}
		center = next
	}
	return d.max
}

// between returns the value at a rank that is so far from the means of the centroids i and i+1.
func (d Distribution) between(i int, fromLeft, fromRight float64) float64 {
	low, high := d.c.Mean(i), d.c.Mean(i+1)
	if fromLeft < d.exact(i) {
		return low
	}
	if fromRight <= d.exact(i+1) {
		return high
	}
	fromLeft -= d.exact(i)
	fromRight -= d.exact(i + 1)
	x := (float64(low*fromRight) + float64(high*fromLeft)) / (fromRight + fromLeft)
	return max(min(low, high), min(x, max(low, high)))
}

// TrimmedMean estimates the mean of the observations between two quantiles.
func (d Distribution) TrimmedMean(low, high float64) float64 {
	if d.c.Len() == 1 {
		return d.c.Mean(0)
	}
	from, to := math.Floor(d.total*low), math.Ceil(d.total*high)
	var before, sum, count float64
	for i := 0; i < d.c.Len() && before < to; i++ {
		share := min(d.weight(i)-min(max(from-before, 0), d.weight(i)), to-before)
		sum += float64(d.c.Mean(i) * share)
		count += share
		before += d.weight(i)
	}
	return sum / count
}
