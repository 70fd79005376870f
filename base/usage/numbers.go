package usage

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
)

// Number reads a whole number. The error is a *BadValue.
func Number(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, &BadValue{Problem: "'" + text + "' is not a whole number"}
	}
	return n, nil
}

// Day is the unit d of durations.
const Day = 24 * time.Hour

// units are lower case only, so that 6M, which may mean months, is not taken for minutes.
var units = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second, "m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour, "d": Day, "day": Day, "w": 7 * Day, "week": 7 * Day,
}

// Duration reads amounts of time with their units, such as 90s, 1.5d, 1h30m or "2 weeks". The error is a *BadValue.
func Duration(text string) (time.Duration, error) {
	const digits = "0123456789."
	sum, rest := 0.0, strings.TrimPrefix(text, "+")
	for more := true; more; more = rest != "" {
		tail := strings.TrimLeft(rest, digits)
		count, err := strconv.ParseFloat(strings.TrimSuffix(rest, tail), 64)
		next := strings.IndexAny(tail+"0", digits)
		name := strings.TrimSpace(tail[:next])
		unit := cmp.Or(units[name], units[strings.TrimSuffix(name, "s")])
		sum, rest = sum+count*float64(unit), tail[next:]
		if err != nil || unit == 0 || sum >= math.MaxInt64 {
			return 0, &BadValue{Problem: "'" + text + "' is not a duration, such as 30s or 1.5h"}
		}
	}
	return time.Duration(math.Round(sum)), nil
}

// Seconds is Duration that also accepts a bare number of seconds, with a fraction or not.
func Seconds(text string) (time.Duration, error) {
	if s, err := strconv.ParseFloat(text, 64); err == nil && s >= 0 {
		text = strconv.FormatFloat(math.Abs(s), 'f', -1, 64) + "s"
	}
	return Duration(text)
}
