package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

// Contents is what a repository can restore.
type Contents struct {
	Windows     []Window  // oldest first; between two there is a gap
	Broken      []Window  // of points that cannot be restored
	Flushes     []Flush   // oldest first
	Restarts    []Restart // oldest first
	Newest      time.Time // of all points, also broken ones
	Keep        time.Duration
	PendingKeep string // describes a shorter period that does not apply yet, or is ""
}

// Restart says that a master's stream does not continue the point before: it has restarted or was replaced, and may have lost data.
type Restart struct {
	Before                time.Time // the last point before it
	Master                string
	KeysBefore, KeysAfter *int64 // nil if not known

	slots ranges // of the master
}

// String returns the time, the master, and its numbers of keys.
func (r Restart) String() string {
	text := Format(r.Before) + " master " + r.Master
	if r.KeysBefore != nil {
		text += fmt.Sprintf(", %d keys before", *r.KeysBefore)
	}
	if r.KeysAfter != nil {
		text += fmt.Sprintf(", %d keys after", *r.KeysAfter)
	}
	return text
}

// Window is a time in which recovery points are at most five seconds apart, and no part of a stream is missing.
type Window struct {
	First, Last time.Time
	NewSource   bool // the window before is of another deployment
}

// Flush is a FLUSHALL or FLUSHDB. In a cluster it stands for those of several shards: see flushes.go.
type Flush struct {
	Time    time.Time // when the backup got the first of them; later than the command if the stream was interrupted
	Command string
	Shards  int

	last     int64
	segments []segment
}

const flushSpreadMs = 60_000

// List returns what can be restored.
func (r Repository) List(ctx context.Context) (*Contents, error) {
	x, err := r.open(ctx, noProgress)
	if err != nil {
		return nil, err
	}
	t, err := x.timeline(ctx)
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixMilli()
	keep := x.retention.at(now)
	c := &Contents{Flushes: x.flushes(ctx), Restarts: t.restarts(x), Newest: time.UnixMilli(x.newestBatch().last),
		Keep: milliseconds(keep.KeepMs), PendingKeep: keep.pending(now)}
	c.Windows, c.Broken = t.divide(x.catalog, x.windows())
	return c, nil
}

func (x *index) windows() (list []Window) {
	for i, b := range x.batches {
		changed := i > 0 && b.generation != x.batches[i-1].generation
		first, last := time.UnixMilli(b.first), time.UnixMilli(b.last)
		if n := len(list) - 1; n < 0 || changed || b.first-list[n].Last.UnixMilli() > gapMs {
			list = append(list, Window{first, last, changed})
		} else if last.After(list[n].Last) {
			list[n].Last = last
		}
	}
	return list
}

func (s segment) start() position { return position{s.id, s.from} }

// generationAt returns the generation of the newest batch that begins at a time or before, or of the oldest one.
func (x *index) generationAt(ms int64) string {
	after := sort.Search(len(x.batches), func(i int) bool { return x.batches[i].first > ms })
	return x.batches[max(after-1, 0)].generation
}

// hasShardOf reports whether one of some segments is of the same shard as s.
func (x *index) hasShardOf(some []segment, s segment) bool {
	return slices.ContainsFunc(some, func(o segment) bool { return x.precedes(o.start(), s.start()) || x.precedes(s.start(), o.start()) })
}

func (f *Flush) add(s segment) {
	f.Shards, f.last, f.segments = f.Shards+1, s.time, append(f.segments, s)
}

// flushBursts returns the flushes since the oldest point. Those that different shards have got within flushSpreadMs are one.
func (x *index) flushBursts() (list []Flush) {
	var all []segment
	for _, h := range x.byReplID {
		all = append(all, h.flushes...)
	}
	slices.SortFunc(all, func(a, b segment) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.name(), b.name())) })
	seen := map[span][]segment{}
	for _, s := range all {
		if s.time < x.batches[0].first || x.hasShardOf(seen[s.span], s) {
			continue // too old, or stored twice: by two processes, or again after a failover
		}
		seen[s.span] = append(seen[s.span], s)
		n := len(list) - 1
		if generation := x.generationAt(s.time); n < 0 || slices.Contains(x.oneShard, generation) || generation != x.generationAt(list[n].last) ||
			s.time-list[n].Time.UnixMilli() > flushSpreadMs || list[n].segments[0].flush != s.flush ||
			x.hasShardOf(list[n].segments, s) {
			command := strings.ToUpper(s.flush)
			if s.flush == manyFlushes {
				command = "series of flushes"
			}
			list, n = append(list, Flush{Time: time.UnixMilli(s.time), Command: command}), len(list)
		}
		list[n].add(s)
	}
	return list
}

// FormatDuration returns a duration as usage.Duration reads it, in its largest whole unit.
func FormatDuration(d time.Duration) string {
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"}} {
		if d > 0 && d%unit.size == 0 {
			return fmt.Sprint(int64(d/unit.size), unit.name)
		}
	}
	return d.String()
}
