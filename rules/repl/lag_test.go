package repl

import "testing"

func TestMarksOfADayAreFewAndExact(t *testing.T) {
	const dayMs = 24 * 3600 * 1000
	var times writeTimes
	for now := int64(markMs); now <= dayMs; now += markMs {
		times.note(now, now) // a byte per millisecond
	}
	if len(times.marks) > 2000 {
		t.Errorf("%d marks", len(times.marks))
	}
	for age := int64(1); age < dayMs; age *= 2 {
		if have := times.ageMs(dayMs, dayMs-age); have < age-markMs || have > age+age/markPrecision {
			t.Errorf("an age of %d ms is reported as %d", age, have)
		}
	}
}
