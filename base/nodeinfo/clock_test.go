package nodeinfo

import (
	"testing"
	"time"
)

func TestOnlyACertainSkewCounts(t *testing.T) {
	observer := time.Unix(1000, 0) // decades behind the servers
	reading := func(shownSec, sentSec, receivedSec int64) ClockReading {
		at := func(sec int64) time.Time { return observer.Add(time.Duration(sec) * time.Second) }
		return ClockReading{TimeUs: (1_800_000_000 + shownSec) * 1e6, Sent: at(sentSec), Received: at(receivedSec)}
	}
	for name, c := range map[string]struct {
		other ClockReading
		want  time.Duration
	}{
		"asked later":        {reading(90, 90, 90), 0},
		"a slow request":     {reading(90, 0, 90), 0},
		"a slow reply":       {reading(0, 0, 90), 0},
		"no time":            {ClockReading{Sent: observer, Received: observer}, 0},
		"ahead":              {reading(70, 10, 10), time.Minute},
		"behind":             {reading(-50, 10, 10), time.Minute},
		"ahead, and is slow": {reading(70, 0, 10), time.Minute},
	} {
		_, _, skew := WidestSkew([]ClockReading{reading(0, 0, 0), c.other}, func(r ClockReading) ClockReading { return r })
		if skew != c.want {
			t.Errorf("%s: %v", name, skew)
		}
	}
}
