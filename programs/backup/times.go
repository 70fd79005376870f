package backup

// The forms of --at. A time that can mean two moments is refused, because a restore of the wrong one succeeds.

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"kvorum/base/usage"
)

// moment is a time as the user has written it.
type moment struct {
	time.Time
	precision time.Duration // the unit of its last digit
	assumed   string        // what the text has left open, for the user
}

var errNoTime = errors.New("a time is expected, such as 2027-01-05T09:30:00Z, '2027-01-05 10:30 +0100', Unix time, or '10m ago'")

// The patterns are compiled when they are needed, so that the other programs of the binary start without that cost.
const (
	unixForm = `^@?(\d{10})(?:[.,](\d{1,9})|(\d{3}|\d{6}|\d{9}))?$`
	// logForm is a line of a log file of kvorum or Redis, or the time in it.
	logForm = `^(?:\d+:[A-Z] )?(\d\d [A-Z]{3} \d{4} \d\d:\d\d:\d\d(?:\.\d{3})?)(?: [-.*#](?: .*)?)?$`
	// clockForm is a date, a time of day, AM or PM, a zone, and the year as date(1) prints it.
	clockForm = `^(?:(.*?),?[ T_])?(\d\d?:\d\d)(:\d\d)?([.,]\d{1,9})?(?: ?([AP]M)\b)? ?(.*?)( \d{4})?$`
	// offsetForm may end in the zone's name, as Go and JavaScript print it.
	offsetForm      = `^(?:UTC|GMT)? ?([-+])(\d\d?)(?::?([0-5]\d))?(?: [A-Z]+| \(.*\))?$`
	dayOrMonthFirst = `^\d\d?[-/.]\d\d?[-/.]\d{2,4}\b`
)

var dateLayouts = []string{"2006-1-2", "2006/1/2", "2 Jan 2006", "2 January 2006", "2-Jan-2006", "Jan 2 2006", "January 2 2006", "Mon 2 Jan 2006", "Mon Jan 2 2006", "Mon 2006-1-2"}

func match(form, text string) []string { return regexp.MustCompile(form).FindStringSubmatch(text) }

// parseTime reads a time. now has the time zone of this machine.
func parseTime(text string, now time.Time) (moment, error) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if amounts, ok := strings.CutSuffix(text, " AGO"); ok {
		return parseAgo(amounts, now)
	}
	if m := match(unixForm, text); m != nil {
		seconds, _ := strconv.ParseInt(m[1], 10, 64) // ten digits
		part, precision := fraction(m[2] + m[3])
		return moment{Time: time.Unix(seconds, 0).Add(part), precision: precision}, nil
	}
	if match(dayOrMonthFirst, text) != nil {
		return moment{}, errors.New("the order of day and month is ambiguous: write the date as YEAR-MONTH-DAY")
	}
	if _, isDate := parseDate(text); isDate {
		return moment{}, errors.New("a date alone is ambiguous: add the time of day with its zone, such as 09:30 UTC")
	}

	logLine := match(logForm, text)
	if logLine != nil {
		text = logLine[1]
	}
	wall, zone, err := parseWallClock(text)
	switch {
	case err != nil:
		return wall, err
	case logLine != nil: // log files have local time, and do not say so
		return wall.local(now.Location(), "")
	case zone == "":
		return wall, fmt.Errorf("the time is ambiguous: write it with its zone, such as UTC, or %s for the present one of this machine", now.Format("-07:00"))
	}
	return wall.inZone(zone, now.Location())
}

// parseAgo reads amounts of time, such as 1H30M or 10 MINUTES.
func parseAgo(text string, now time.Time) (moment, error) {
	age, err := usage.Duration(strings.ToLower(text))
	if err != nil || strings.Contains(text, "MS") { // which may be meant as the plural of M
		return moment{}, errors.New("a number of seconds, minutes, hours, days or weeks is expected, such as '1h30m ago'")
	}
	return moment{Time: now.Add(-age)}, nil
}

// fraction returns the time that the decimal places of a second stand for, and the unit of the last one.
func fraction(digits string) (part, unit time.Duration) {
	unit = time.Second
	for _, digit := range digits {
		unit /= 10
		part += time.Duration(digit-'0') * unit
	}
	return part, unit
}

func parseDate(text string) (time.Time, bool) {
	for _, layout := range dateLayouts {
		if t, err := time.Parse(layout, strings.ReplaceAll(text, ",", "")); err == nil {
			return t, t.Year() > 1 // the zero time would select the newest point
		}
	}
	return time.Time{}, false
}

// parseWallClock reads a date and a time of day as if they were UTC, and returns the text of their zone.
func parseWallClock(text string) (wall moment, zone string, err error) {
	m := match(clockForm, text)
	if m == nil {
		return wall, "", errNoTime
	}
	dateText, minutes, seconds, decimals, half, zone := m[1]+m[7], m[2], m[3], m[4], m[5], m[6]
	if dateText == "" {
		return wall, "", errors.New("a time of day alone is ambiguous: put the date in front, as YEAR-MONTH-DAY")
	}
	date, ok := parseDate(dateText)
	if !ok {
		return wall, "", errors.New("the date is incomplete or does not exist: write it as YEAR-MONTH-DAY")
	}

	layout := "15:04:05"
	if half != "" {
		layout = "3:04:05PM"
	}
	part, precision := fraction(strings.TrimLeft(decimals, ".,"))
	if seconds+decimals == "" {
		seconds, precision = ":00", time.Minute
	}
	clock, err := time.Parse(layout, minutes+seconds+half)
	if err != nil {
		return wall, "", errors.New("this time of day does not exist")
	}
	t := time.Date(date.Year(), date.Month(), date.Day(), clock.Hour(), clock.Minute(), clock.Second(), int(part), time.UTC)
	return moment{Time: t, precision: precision}, zone, nil
}

// inZone returns the moment at which the clocks of a zone show a wall clock time.
func (wall moment) inZone(zone string, here *time.Location) (moment, error) {
	if zone == "Z" || zone == "UTC" || zone == "GMT" {
		return wall, nil
	}
	if match(`^[A-Z]+$`, zone) != nil {
		return wall.local(here, zone)
	}
	if m := match(offsetForm, zone); m != nil {
		offset, _ := time.ParseDuration(m[1] + m[2] + "h0" + m[3] + "m") // the pattern allows only digits
		if offset.Abs() < usage.Day {
			wall.Time = wall.Add(-offset)
			return wall, nil
		}
	}
	return wall, errors.New("the zone must be UTC or an offset, such as +01:00")
}

// local returns the moment at which this machine's clock shows a wall clock time. name is the abbreviation that its zone must have
// then, or "". Others are refused, because several zones are called CST or IST.
func (wall moment) local(here *time.Location, name string) (moment, error) {
	var found []time.Time
	for _, near := range []time.Duration{-usage.Day, usage.Day} { // before and after a change to or from daylight saving time
		_, offset := wall.Add(near).In(here).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(here)
		if nameThen, offsetThen := t.Zone(); offsetThen == offset && (name == "" || name == nameThen) {
			found = append(found, t)
		}
	}
	switch {
	case found == nil && name != "":
		return wall, fmt.Errorf("%s is not the zone of this machine, and abbreviations are ambiguous: write its offset, such as +01:00", name)
	case found == nil:
		return wall, errors.New("the clock of this machine skipped that time for daylight saving time: add the zone, such as UTC")
	case len(found) == 2 && !found[0].Equal(found[1]):
		return wall, fmt.Errorf("the time is ambiguous, because daylight saving time ended then: add %s or %s", found[0].Format("-07:00"), found[1].Format("-07:00"))
	}
	wall.Time, wall.assumed = found[0], found[0].Format(", read in the zone of this machine (-07:00)")
	return wall, nil
}
