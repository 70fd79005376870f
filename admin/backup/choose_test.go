package backup

import (
	"testing"
	"time"
)

func TestFlushAtATimeWithFewerDigits(t *testing.T) {
	const refused = -1
	flushes := []Flush{{Time: time.UnixMilli(1000)}, {Time: time.UnixMilli(600_300)}, {Time: time.UnixMilli(630_000)}}
	for _, c := range []struct {
		atMs      int64
		precision time.Duration
		want      int
	}{
		{600_300, time.Millisecond, 1}, {600_000, time.Second, 1}, {601_000, time.Second, 1}, {900_000, 0, 2}, {0, time.Minute, 0},
		{600_000, time.Minute, refused}, {599_000, time.Second, refused}, {0, time.Second, refused},
	} {
		have, err := When{At: time.UnixMilli(c.atMs), Precision: c.precision}.flushAt(flushes)
		if (err != nil) != (c.want == refused) || (err == nil && have != &flushes[c.want]) {
			t.Errorf("%+v: %v, %v", c, have, err)
		}
	}
}
