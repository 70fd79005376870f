package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// When says which recovery point is restored. The zero value stands for the newest one.
type When struct {
	At time.Time // the newest point that is not after this time
	// Precision is the unit of the last digit of At, as the user has written it.
	Precision time.Duration
	// BeforeFlush asks for the state just before a flush: the only one, or the one that At names: see flushAt.
	BeforeFlush bool
}

// choose returns the point to restore, and what to say about it. partly says that it need not have all shards.
func (x *index) choose(ctx context.Context, w When, partly bool) (p point, about string, err error) {
	if w.BeforeFlush {
		return x.beforeFlush(ctx, w, partly)
	}
	at := x.newestBatch().last
	if !w.At.IsZero() {
		at = w.At.UnixMilli()
	} else if at > time.Now().Add(time.Minute).UnixMilli() {
		return p, "", errors.New("the newest recovery point is dated " + formatMs(at) + ", so a clock is or was wrong: choose one with --at")
	}
	points, err := x.points(ctx, at, at) // a point that is named exactly needs no earlier batch, which may be damaged
	if err == nil && len(points) == 0 {
		points, err = x.points(ctx, at-gapMs, at)
	}
	if err != nil {
		return p, "", err
	}
	if len(points) == 0 {
		return p, "", x.errNoPointAt(at)
	}
	p = points[len(points)-1]
	return p, "the recovery point of " + formatMs(p.Time), nil
}

// points returns the points from one time to another, oldest first.
func (x *index) points(ctx context.Context, from, to int64) (points []point, err error) {
	var names []string
	for _, id := range x.batches {
		if id.last >= from && id.first <= to {
			names = append(names, id.name())
		}
	}
	err = x.fetch(ctx, names, func(name string, content []byte, err error) error {
		if err != nil {
			return err
		}
		var b batch
		if err := json.Unmarshal(content, &b); err != nil {
			return &objectError{name, err}
		}
		points = append(points, slices.DeleteFunc(b.Points, func(p point) bool { return p.Time < from || p.Time > to })...)
		return nil
	})
	slices.SortStableFunc(points, func(a, b point) int { return int(a.Time - b.Time) })
	return points, err
}

// errNoPointAt names the points around a time that is in no window. An older point would silently lack writes.
func (x *index) errNoPointAt(at int64) error {
	text, before, after := "there is no recovery point for "+formatMs(at), "", ""
	for _, w := range x.windows() {
		if w.Last.UnixMilli() < at {
			before = "; the last one before is " + Format(w.Last)
		} else if after == "" {
			after = "; the first one after is " + Format(w.First)
		}
	}
	return errors.New(text + before + after)
}

// catchUpAdvice comes before the advice of an older point: the masters' backlogs may still have what a stopped backup has missed.
const catchUpAdvice = "If kvorum backup run has stopped, start it at once, let it catch up, and repeat this command"

// chooseFlush returns the flush that When describes.
func (x *index) chooseFlush(ctx context.Context, w When) (*Flush, error) {
	flushes := x.flushes(ctx)
	if x.lacksSettings && slices.ContainsFunc(flushes, func(f Flush) bool { return f.Shards > 1 }) {
		return nil, errors.New("the object " + settingsName + " is missing, so it is not known which flushes belong together: use --at")
	}
	if !w.At.IsZero() {
		return w.flushAt(flushes)
	}
	switch n := len(flushes); {
	case n == 0:
		return nil, errors.New("the backup has no FLUSHALL or FLUSHDB. One of the last seconds may not be stored yet. " + catchUpAdvice + ". Otherwise use --at")
	case n > 1: // the newest one may only have emptied the target for this restore
		return nil, fmt.Errorf("the backup has %d flushes, the last two at %s and %s: add --at with the time of one, as kvorum backup list shows it. "+
			"To undo several, begin with the newest, because a restore keeps the keys that exist",
			n, Format(flushes[n-2].Time), Format(flushes[n-1].Time))
	}
	return &flushes[len(flushes)-1], nil
}

// flushAt returns the flush whose time begins with the digits of At, or else the last one before At. That one may be days older, so it
// is refused if the next one is closer.
func (w When) flushAt(flushes []Flush) (*Flush, error) {
	countBefore := func(t time.Time) int {
		n, _ := slices.BinarySearchFunc(flushes, t, func(f Flush, t time.Time) int { return f.Time.Compare(t) })
		return n
	}
	either := func(i int) error {
		return fmt.Errorf("--at is ambiguous: it may mean the flush of %s or that of %s; give one of these times", Format(flushes[i].Time), Format(flushes[i+1].Time))
	}
	first, end := countBefore(w.At), countBefore(w.At.Add(max(w.Precision, 1)))
	switch {
	case end == 0:
		return nil, errors.New("the backup has no FLUSHALL or FLUSHDB until " + Format(w.At) + ": kvorum backup list shows their times")
	case end > first && !flushes[first].Time.Equal(flushes[end-1].Time):
		return nil, either(first)
	case end == first && end < len(flushes) && flushes[end].Time.Sub(w.At) < w.At.Sub(flushes[end-1].Time):
		return nil, either(end - 1)
	}
	return &flushes[end-1], nil
}

func (x *index) hasPointAfter(f *Flush) bool { return x.newestBatch().last > f.last }

func (p *point) isStandalone() bool { return len(p.Shards) == 1 && p.Shards[0].Node == "" }

// beforeFlush returns the last point before a flush, with the shards that were flushed advanced to the command.
func (x *index) beforeFlush(ctx context.Context, w When, partly bool) (p point, about string, err error) {
	f, err := x.chooseFlush(ctx, w)
	if err != nil {
		return p, "", err
	}
	what := "the " + f.Command + " of " + Format(f.Time)
	before, err := x.lastPointBefore(ctx, f)
	if err != nil {
		return p, "", err
	}
	if before == nil {
		return p, "", errors.New("the backup has no recovery point before " + what)
	}
	p = *before
	instead := "--at " + formatMs(p.Time) + " restores the last recovery point before it"
	inGap := f.Time.UnixMilli()-p.Time > gapMs
	doubt := "slots may have moved meanwhile"
	if !x.hasPointAfter(f) {
		doubt = "only a later recovery point can show that no slots have moved, and none is stored yet. " + catchUpAdvice
	}
	switch steady, err := x.slotsStayed(ctx, &p, f); {
	case err != nil:
		return p, "", err
	case !steady && inGap:
		return p, "", errors.New(what + " came in a gap of the backup: " + doubt + ". As a last resort, " + instead)
	case !steady:
		return p, "the recovery point of " + formatMs(p.Time) + ", the last one before " + what + ". The writes in between are left out, because " + doubt, nil
	}
	var advanced []shard
	for i := range p.Shards {
		at := slices.IndexFunc(f.segments, func(s segment) bool { return x.precedes(p.Shards[i].position, s.start()) })
		if at < 0 {
			continue
		}
		p.Shards[i].position = f.segments[at].start()
		if x.plan(p.Shards[i].position) == nil {
			return p, "", errors.New("a part of the stream before " + what + " is missing; " + instead)
		}
		advanced = append(advanced, p.Shards[i])
	}
	about = "the state just before " + what
	if !inGap || len(p.Shards) == 1 {
		return p, about, nil
	}
	// Nothing says where the streams of the other shards were at that time, nor which flushes of different shards belong together.
	some := fmt.Sprintf("only %d of the %d shards", len(advanced), len(p.Shards))
	switch several, err := x.sharesGap(ctx, f, p.Time); {
	case err != nil:
		return p, "", err
	case several:
		some = fmt.Sprintf("%d shards, perhaps at different flushes", len(advanced))
	case len(advanced) == len(p.Shards):
		return p, about + "; it came in a gap of the backup, so the shards may have got it at different times", nil
	}
	if !partly {
		return p, "", fmt.Errorf("%s came in a gap of the backup, so the state just before it is known for %s. --match '*' restores these; %s", what, some, instead)
	}
	p.Shards = advanced
	return p, about + ", of " + some + ": it came in a gap of the backup", nil
}

// sharesGap reports whether another flush has the same last point before it as f, whose time is given.
func (x *index) sharesGap(ctx context.Context, f *Flush, pointTime int64) (bool, error) {
	for _, other := range x.flushes(ctx) {
		if other.segments[0] == f.segments[0] || other.Time.UnixMilli() < pointTime || other.Time.UnixMilli() > f.last+flushSpreadMs {
			continue
		}
		if p, err := x.lastPointBefore(ctx, &other); err != nil || p != nil && p.Time == pointTime {
			return err == nil, err
		}
	}
	return false, nil
}

// lastPointBefore returns the newest point that has none of a flush's commands, and from which a stream leads to one, or nil. Times
// do not tell that: the backup may have got the command late.
func (x *index) lastPointBefore(ctx context.Context, f *Flush) (*point, error) {
	for _, id := range slices.Backward(x.batches) {
		if id.first > f.Time.UnixMilli() {
			continue
		}
		var b batch
		if err := x.getJSON(ctx, id.name(), &b); err != nil {
			return nil, err
		}
		for _, p := range slices.Backward(b.Points) {
			flushed := func(s shard) bool {
				return slices.ContainsFunc(f.segments, func(flush segment) bool { return x.precedes(position{flush.id, flush.from + 1}, s.position) })
			}
			leads := func(s shard) bool { // a master without slots is in no point
				return slices.ContainsFunc(f.segments, func(flush segment) bool { return x.precedes(s.position, flush.start()) })
			}
			if p.Time <= f.Time.UnixMilli() && !slices.ContainsFunc(p.Shards, flushed) && slices.ContainsFunc(p.Shards, leads) {
				return &p, nil
			}
		}
	}
	return nil, nil
}

// slotsStayed reports whether each shard of a point still had its slots at a flush, as far as the points up to the next one after it show.
func (x *index) slotsStayed(ctx context.Context, p *point, f *Flush) (bool, error) {
	if p.isStandalone() {
		return true, nil
	}
	next := slices.IndexFunc(x.batches, func(b batchID) bool { return b.last > f.last })
	if next < 0 {
		return false, nil
	}
	later, err := x.points(ctx, p.Time, x.batches[next].last)
	if err != nil {
		return false, err
	}
	for _, l := range later {
		for _, s := range l.Shards {
			same := func(o shard) bool { return slices.Equal(o.Slots, s.Slots) && x.precedes(o.position, s.position) }
			if s.Imports != nil || !slices.ContainsFunc(p.Shards, same) {
				return false, nil
			}
		}
		if l.Time > f.last {
			break
		}
	}
	return true, nil
}
