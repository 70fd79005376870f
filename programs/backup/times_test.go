package backup

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// inBerlin returns 2027-01-05T11:00:00Z on a machine in a zone with daylight saving time.
func inBerlin(t *testing.T) time.Time {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	return time.Date(2027, 1, 5, 12, 0, 0, 0, zone)
}

func TestFormsOfOneTime(t *testing.T) {
	want := time.Date(2027, 1, 5, 9, 30, 0, 0, time.UTC)
	for precision, texts := range map[time.Duration][]string{
		0: {"90m ago", "1h30m ago", "1.5 hours ago", "1 hour 30 mins ago", "5400s ago"},
		time.Minute: {"2027-01-05T09:30Z", " 2027-01-05\u00a09:30 utc\r\n", "2027-01-05 10:30 CET", "2027/1/5 17:30 UTC+8", "2027-01-05 15:00+0530",
			"Jan 5, 2027, 5:30 PM GMT+8"},
		time.Second: {"2027-01-05T09:30:00Z", "2027-01-05 09:30:00+0000", "2027-01-05 04:30:00-05", "2027-01-05 10:30:00 +0100 CET", "1799141400", "@1799141400",
			"Tue Jan  5 09:30:00 UTC 2027", "Tue Jan  5 09:30:00 AM UTC 2027", "Tue, 05 Jan 2027 09:30:00 GMT", "Tue 2027-01-05 09:30:00 UTC", "05 Jan 2027 10:30:00"},
		time.Millisecond: {"2027-01-05T10:30:00.000+01:00", "2027-01-05 09:30:00,000Z", "1799141400000", "05 Jan 2027 10:30:00.000", "05 Jan 2027 09:30:00.000 UTC",
			"05 Jan 2027 04:30:00.000 -0500", "71:M 05 Jan 2027 10:30:00.000 * DB saved on disk"},
		time.Microsecond: {"1799141400.000000"},
	} {
		for _, text := range texts {
			if have, err := parseTime(text, inBerlin(t)); err != nil || !have.Equal(want) || have.precision != precision {
				t.Errorf("%q: %v with a precision of %v, %v", text, have.UTC(), have.precision, err)
			}
		}
	}
}

func TestAmbiguousTimesNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"2027-01-05 09:30":          "with its zone, such as UTC, or +01:00",
		"2027-01-05":                "a date alone",
		"09:30 UTC":                 "a time of day alone",
		"01/05/2027 09:30 UTC":      "day and month",
		"2027-01-05 09:30 CST":      "abbreviations are ambiguous",
		"2027-01-05 09:30 +99":      "an offset",
		"25 Oct 2026 02:30:00.000":  "add +02:00 or +01:00",
		"29 Mar 2026 02:30:00.000":  "skipped",
		"Jan 05 09:30:00":           "incomplete",
		"2027-02-30 09:30Z":         "does not exist",
		"0001-01-01T00:00:00Z":      "does not exist",
		"2027-01-05 25:30Z":         "does not exist",
		"1 month ago":               "days or weeks",
		"10ms ago":                  "days or weeks",
		"99999999999999999999d ago": "days or weeks",
		"20270105":                  "a time is expected",
		"":                          "a time is expected",
	} {
		if have, err := parseTime(text, inBerlin(t)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %q", text, have, err, want)
		}
	}
}
