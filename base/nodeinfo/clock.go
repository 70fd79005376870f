package nodeinfo

import "time"

// TTLs are stored as points in time, so a server whose clock is ahead expires keys early once it is a master.
const (
	SkewNoted   = 5 * time.Second // from this difference between two servers' clocks on, tools mention it
	SkewHarmful = time.Minute     // from this one on it is a problem, and planned restarts are refused
)

// ClockReading is a server's time of day at some moment between a request and its reply.
type ClockReading struct {
	TimeUs         int64     // Status.TimeUs; 0 if the server does not tell it
	Sent, Received time.Time // on the observer's monotonic clock, so its own time of day does not matter
}

// Lead returns how far r's clock is at least ahead of the other one, in whole seconds. It is 0 if that is not certain: a slow reply
// never looks like a wrong clock.
func (r ClockReading) Lead(other ClockReading) time.Duration {
	if r.TimeUs == 0 || other.TimeUs == 0 {
		return 0
	}
	shown := time.UnixMicro(r.TimeUs).Sub(time.UnixMicro(other.TimeUs))
	elapsedMax := r.Received.Sub(other.Sent)
	return max(shown-elapsedMax, 0).Round(time.Second)
}

// WidestSkew returns the two servers whose clocks differ most, and the Lead of the first. Among equal pairs it returns the earliest
// in the list. If no clocks differ, all results are zero.
func WidestSkew[S any](servers []S, clock func(S) ClockReading) (ahead, behind S, skew time.Duration) {
	for _, a := range servers {
		for _, b := range servers {
			if lead := clock(a).Lead(clock(b)); lead > skew {
				ahead, behind, skew = a, b, lead
			}
		}
	}
	return ahead, behind, skew
}
