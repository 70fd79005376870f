package compare

import (
	"math"
	"strconv"
	"strings"
)

// What is compared of a stream: its entries, its last ID, and of each group the name, the position, and the pending entries with
// their consumers. The rest differs between healthy copies. Redis does not replicate all delivery counts and times, nor a consumer
// that has claimed nothing, and versions estimate entries-read and lag in different ways.

func (r *Reader) takeEntries(w *walk) step {
	count, last := r.in.array(), ""
	for i := int64(0); i < count && r.in.err == nil; i++ {
		r.in.arrayOf(2)
		id := r.in.text()
		if i == count-1 {
			last = string(id)
		}
		w.state.value = w.state.value.then(digestOf(id)).then(r.in.digest())
	}
	w.cursor = idAfter(last)
	if count < w.size || w.cursor == "" {
		return streamLastID
	}
	return streamEntries
}

// idAfter returns the next stream ID, or "" if there is none. Exclusive ranges need Redis 6.2.
func idAfter(id string) string {
	first, second, _ := strings.Cut(id, "-")
	ms, errMs := strconv.ParseUint(first, 10, 64)
	sequence, errSequence := strconv.ParseUint(second, 10, 64)
	switch {
	case errMs != nil || errSequence != nil:
		return ""
	case sequence < math.MaxUint64:
		return first + "-" + strconv.FormatUint(sequence+1, 10)
	case ms < math.MaxUint64:
		return strconv.FormatUint(ms+1, 10) + "-0"
	}
	return ""
}

func (r *Reader) takeLastID(w *walk) step {
	for count := r.in.array() / 2; count > 0 && r.in.err == nil; count-- {
		wanted := string(r.in.text()) == "last-generated-id"
		if value := r.in.digest(); wanted {
			w.state.value = w.state.value.then(value)
		}
	}
	return streamGroups
}

func (r *Reader) takeGroups(w *walk) step {
	for count := r.in.array(); count > 0 && r.in.err == nil; count-- {
		group := r.in.value()
		name := field(group, "name").Str
		w.state.groups += digestOf(name).then(digestOf(field(group, "last-delivered-id").Str))
		if field(group, "pending").Int > 0 {
			w.names = append(w.names, string(name))
		}
	}
	return w.beginGroup()
}

func (w *walk) beginGroup() step {
	if len(w.names) == 0 {
		return ended
	}
	w.cursor = "-"
	return streamPending
}

// releasedTo is the consumer that gets the entries without one when kvorum writes a stream for a server that lacks XNACK.
const releasedTo = "XNACK"

func (r *Reader) takePending(w *walk) step {
	count, last := r.in.array(), ""
	group := digestOf([]byte(w.names[0]))
	for i := int64(0); i < count && r.in.err == nil; i++ {
		r.in.arrayOf(4)
		last = string(r.in.text())
		consumer := r.in.text()
		if len(consumer) == 0 {
			consumer = []byte(releasedTo)
		}
		w.state.pending += group.then(digestOf([]byte(last))).then(digestOf(consumer))
		r.in.sequence(0, 2) // the idle time and the delivery count
	}
	w.cursor = idAfter(last)
	if count == elementsMax && w.cursor != "" {
		return streamPending
	}
	w.names = w.names[1:]
	return w.beginGroup()
}
