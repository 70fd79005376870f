package backup

import (
	"strconv"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/base/usage"
)

// The options that say what is restored.

func setTime(o *options, v string) error {
	at, err := parseTime(v, time.Now())
	if err != nil {
		return &usage.BadValue{Problem: err.Error()}
	}
	o.restore.At, o.restore.Precision, o.assumed = at.Time, at.precision, at.assumed
	return nil
}

// ParseTime reads the value of an option --at.
func ParseTime(value string) (time.Time, error) {
	var o options
	err := setTime(&o, value)
	return o.restore.At, err
}

func addPattern(o *options, v string) error {
	o.restore.Patterns = append(o.restore.Patterns, v)
	return nil
}

func addDatabases(o *options, v string) error {
	const count = 4096 // those of the temporary server
	return eachNumber(v, count, func(n int) { o.restore.Databases = append(o.restore.Databases, n) })
}

func addSlots(o *options, v string) error {
	if o.restore.Slots == nil {
		o.restore.Slots = new(slot.Set)
	}
	return eachNumber(v, slot.Count, o.restore.Slots.Add)
}

// eachNumber reads numbers below count and ranges of them, also as CLUSTER NODES and kvorum cluster check print slots.
func eachNumber(list string, count int, add func(int)) error {
	bad := &usage.BadValue{Problem: "numbers or ranges from 0 to " + strconv.Itoa(count-1) + " are expected, such as 0-5,9"}
	parts := strings.Fields(strings.NewReplacer(",", " ", "[", " ", "]", " ").Replace(list))
	if len(parts) == 0 {
		return bad
	}
	for _, part := range parts {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.Atoi(from)
		last, errLast := strconv.Atoi(to)
		inRange := first <= last && last < count
		if errFirst != nil || errLast != nil || !inRange {
			return bad
		}
		for n := first; n <= last; n++ {
			add(n)
		}
	}
	return nil
}
