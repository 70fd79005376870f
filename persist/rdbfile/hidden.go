package rdbfile

import (
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/slotmove"
)

// hiddenAux is the name of the aux field with the slots whose keys clients do not see, such as "0-9 20-20".
// Other servers pass over it. The programs read it in admin/hidden.
const hiddenAux = "kvorum-hidden-slots"

func rangesText(slots *slot.Set) string {
	var b []byte
	for _, r := range slots.Ranges() {
		b = strconv.AppendInt(b, int64(r.First), 10)
		b = strconv.AppendInt(append(b, '-'), int64(r.Last), 10)
		b = append(b, ' ')
	}
	return strings.TrimSpace(string(b))
}

// parseRanges reads what rangesText has written. What is no range is passed over.
func parseRanges(text string) *slot.Set {
	set := new(slot.Set)
	for _, part := range strings.Fields(text) {
		first, last, _ := strings.Cut(part, "-")
		from, err1 := strconv.Atoi(first)
		to, err2 := strconv.Atoi(last)
		if err1 != nil || err2 != nil || from < 0 || to >= slot.Count {
			continue
		}
		for s := from; s <= to; s++ {
			set.Add(s)
		}
	}
	return set
}

// AppendHidden appends the command that hides slots; nil: none.
func AppendHidden(b []byte, slots *slot.Set) []byte {
	if slots == nil {
		return b
	}
	return resp.AppendCommandStrings(b, append([]string{command.SlotsMarker, "HIDE"}, slotmove.Words(slots.Ranges())...)...)
}

// hide hides the slots that the file names.
func (l *loader) hide() {
	switch {
	case l.hidden == nil:
		// The file names no hidden slots.
	case l.o.Exclusive:
		l.d.ks.SetHidden(l.hidden)
	default:
		l.d.eng.Exclusive(func() { l.d.ks.SetHidden(l.hidden) })
	}
}
