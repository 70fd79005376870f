//go:build linux

package load

import (
	"time"

	"kvorum/base/hist"
)

// Windows divides the time of a run into equal windows with a histogram each, so that one can see
// when slow requests happened. Window i has the requests that were answered in [i*Width,
// (i+1)*Width) after the start.
type Windows struct {
	Width  time.Duration // 0: no histograms are kept
	Pieces []*hist.Fine
}

const windowsMax = 36_000 // an hour of 100 ms pieces; later requests count in the last

// Add counts requests that took the same time and were answered at the same moment.
func (w *Windows) Add(sinceStart, took time.Duration, count int) {
	if w.Width == 0 {
		return
	}
	i := min(int(sinceStart/w.Width), windowsMax-1)
	for len(w.Pieces) <= i {
		w.Pieces = append(w.Pieces, &hist.Fine{})
	}
	w.Pieces[i].Add(int64(took), uint64(count))
}

// Between returns the sum of the windows that overlap [from, to).
func (w *Windows) Between(from, to time.Duration) *hist.Fine {
	sum := &hist.Fine{}
	for i, p := range w.Pieces {
		begin := time.Duration(i) * w.Width
		if begin < to && begin+w.Width > from {
			sum.Merge(p)
		}
	}
	return sum
}
