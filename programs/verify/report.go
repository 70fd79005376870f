package verify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/admin/compare"
	"kvorum/admin/text"
	"kvorum/admin/verify"
	"kvorum/base/quote"
)

const (
	listedMax   = 20  // differences that are named for each comparison
	keyBytesMax = 200 // of a key that is named
)

// report is the outcome of a run. Its text has the names of keys, and no values.
type report struct {
	verify.Outcome
	options    verify.Options
	ofReplicas bool
	out        strings.Builder
}

func differs(r verify.Result) bool { return len(r.Differences) > 0 }
func hasBusy(r verify.Result) bool { return r.Busy.Count > 0 }
func failed(r verify.Result) bool  { return r.Err != nil }

// matchedNothing reports whether --match has found no key on any server, as after a typing error.
func (r *report) matchedNothing() bool {
	return r.options.Match != "" && !slices.ContainsFunc(r.Results, func(r verify.Result) bool { return r.Scanned > 0 || failed(r) })
}

// incomplete reports whether anything was not compared, other than keys that kept changing.
func (r *report) incomplete() bool {
	lacks := func(r verify.Result) bool { return failed(r) || r.LibrariesDenied != nil }
	return slices.ContainsFunc(r.Results, lacks) || r.SlotsLeft > 0 || len(r.Alone) > 0 || r.matchedNothing()
}

func (r *report) printf(format string, args ...any) { fmt.Fprintf(&r.out, format+"\n", args...) }

func (r *report) text() string {
	for _, result := range r.Results {
		r.describe(result)
	}
	r.printf("")
	r.addNotes()
	r.conclude()
	return r.out.String()
}

func (r *report) describe(result verify.Result) {
	title := result.First + " and " + result.Second
	switch {
	case result.Second == "":
		title = result.First
	case r.ofReplicas:
		title = "Master " + result.First + " and replica " + result.Second
	}
	summary := fmt.Sprintf("%d equal, %d different, %d not compared", result.Equal, len(result.Differences), result.Busy.Count+result.Undecided.Count)
	if failed(result) || len(result.Differences) == verify.DifferencesMax {
		summary = "INCOMPLETE after " + summary
	}
	r.printf("%s: %s", title, summary)
	if failed(result) {
		r.printf("  %s", oneLine(result.Err))
	}
	for _, d := range result.Differences[:min(len(result.Differences), listedMax)] {
		r.printf("  %s: %s", nameOf(d.Name), explain(d, result.First, result.Second))
	}
	if more := len(result.Differences) - listedMax; len(result.Differences) == verify.DifferencesMax {
		r.printf("  and %d more, at which the comparison has stopped", more)
	} else if more > 0 {
		r.printf("  and %d more", more)
	}
}

// oneLine makes an error safe for a terminal. It may quote a server.
func oneLine(err error) string { return text.Line(strings.ReplaceAll(err.Error(), "\n", " ")) }

func nameOf(n verify.Name) string {
	quoted := string(quote.Append(nil, n.Key[:min(len(n.Key), keyBytesMax)]))
	if len(n.Key) > keyBytesMax {
		quoted += fmt.Sprintf("... (%d bytes)", len(n.Key))
	}
	if n.DB == verify.Libraries {
		return "library " + quoted
	}
	return fmt.Sprintf("db %d %s", n.DB, quoted)
}

func namesOf(keys verify.Some) string {
	var names []string
	for _, n := range keys.Names {
		names = append(names, nameOf(n))
	}
	return strings.Join(names, ", ")
}

func explain(d verify.Difference, first, second string) string {
	switch d.Verdict {
	case compare.Duplicate:
		return "exists on " + cmp.Or(d.First.Holders, d.Second.Holders)
	case compare.OnlyFirst:
		return "missing on " + second
	case compare.OnlySecond:
		return "missing on " + first
	case compare.Types:
		return fmt.Sprintf("a %s on %s, a %s on %s", text.Line(d.First.Type), first, text.Line(d.Second.Type), second)
	case compare.Groups:
		return "the consumer groups differ"
	case compare.Pending:
		return "the pending entries differ"
	case compare.FieldTTLs:
		return "the TTLs of fields differ"
	case compare.TTLs:
		return fmt.Sprintf("%s on %s, %s on %s", expiryText(d.First.Expiry), first, expiryText(d.Second.Expiry), second)
	}
	if d.DB == verify.Libraries {
		return "the code differs"
	}
	return fmt.Sprintf("the values differ (%s)", text.Line(d.First.Type))
}

func expiryText(e compare.Expiry) string {
	if e.AtMs == 0 {
		return "has no TTL"
	}
	return "expires at " + time.UnixMilli(e.AtMs).UTC().Format(time.RFC3339)
}

// addNotes says what was not compared, or only in part.
func (r *report) addNotes() {
	var busy, undecided verify.Some
	var near, later, pending int64
	var touched []string
	var denied error
	partial := map[string]int64{}
	for _, result := range r.Results {
		busy.Add(result.Busy)
		undecided.Add(result.Undecided)
		near, later, pending = near+result.NearTTLs, later+result.LaterTTLs, pending+result.OtherPending
		touched = append(touched, result.Touched...)
		for kind, keys := range result.Partial {
			partial[kind] += keys
		}
		if result.LibrariesDenied != nil {
			denied = result.LibrariesDenied
		}
	}
	if busy.Count > 0 {
		r.printf("Not compared: %d keys that kept changing, such as %s.", busy.Count, namesOf(busy))
	}
	if undecided.Count > 0 {
		r.printf("Not compared: %d keys that seemed to differ and were still being read again, such as %s.", undecided.Count, namesOf(undecided))
	}
	if r.matchedNothing() {
		r.printf("Not compared: no key matches %s.", quote.Append(nil, r.options.Match))
	}
	if r.SlotsLeft > 0 {
		r.printf("Not compared: %d slots that kept moving, have no master, or are open. Repeat the command after the resharding, or after kvorum cluster fix.", r.SlotsLeft)
	}
	if len(r.Alone) > 0 {
		r.printf("Not compared: masters without a replica: %s.", strings.Join(r.Alone, ", "))
	}
	if denied != nil {
		r.printf("Not compared: function libraries, which --match '*' leaves out. %s", oneLine(denied))
	}
	for _, kind := range slices.Sorted(maps.Keys(partial)) {
		r.printf("Compared in part: %d keys of type %s, whose values cannot be read completely.", partial[kind], text.Line(kind))
	}
	if near > 0 {
		r.printf("Compared in part: %d hashes whose fields expire at different times. Only their mean was compared, which differs by less than %v.", near, verify.TTLSlack)
	}
	if later > 0 {
		r.printf("Compared in part: %d keys that expire later on the replica. Redis before 7.0 replicates TTLs as durations.", later)
	}
	if pending > 0 {
		r.printf("Compared in part: %d streams with other pending entries on the replica. It drops those of deleted entries, unlike Redis before 7.0.", pending)
	}
	slices.Sort(touched)
	if len(touched) > 0 {
		r.printf("The reads have updated the LRU or LFU data of servers without CLIENT NO-TOUCH: %s.", strings.Join(slices.Compact(touched), ", "))
	}
}

const resyncAdvice = `The master may be the copy that is wrong, and a resync destroys the other one. First look at these keys on both, and back up the replica.
To resync a replica, stop it, move its RDB file and its AOF directory out of its data directory, and start it again.`

func (r *report) conclude() {
	switch {
	case !slices.ContainsFunc(r.Results, differs) && r.incomplete():
		r.printf("No difference was found, but the comparison is incomplete.")
	case !slices.ContainsFunc(r.Results, differs) && slices.ContainsFunc(r.Results, hasBusy):
		r.printf("No difference was found, but not all keys were compared.")
	case !slices.ContainsFunc(r.Results, differs):
		r.printf("No difference was found.")
	case r.Results[0].Replicated || r.ofReplicas:
		r.printf("The copies differ, although the replica had caught up.\n%s", resyncAdvice)
	default:
		r.printf("The copies differ. Each of these keys was missing on one side, or unchanged on both, for %v.", r.options.RetryTime)
		r.printf("If a tool copies them with a longer delay, raise --retry-time.")
	}
}
