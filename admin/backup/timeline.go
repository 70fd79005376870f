package backup

// Which of a million points can be restored, and where has a shard lost its history? The catalog divides each stream into stretches
// that can be restored as a whole or not at all. Offsets only grow, so if two points have all shards in the same stretches, so have
// the points between them. A bisection therefore finds each change with some 17 reads, and a healthy repository costs two.

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sort"
	"time"
)

// timeline has the oldest and the newest point, and those on both sides of each change, oldest first.
type timeline []sample

// sample is a point with what the catalog says about it. It has no shards if its batch is damaged or missing.
type sample struct {
	point
	stretches  map[stretch]bool
	restorable bool
}

// stretch is a part of a stream between two of catalog.edges.
type stretch struct {
	id     string
	number int
}

// timeline also has the points at some times.
func (x *index) timeline(ctx context.Context, times ...int64) (timeline, error) {
	edges := map[string][]int64{}
	for id := range x.byReplID {
		edges[id] = x.edges(id)
	}
	samples := map[int][]sample{} // by the index of their batch
	times = append(times, x.newestBatch().last)
	var next []int
	for i, b := range x.batches {
		if i == 0 || slices.ContainsFunc(times, span{b.first, b.last}.has) {
			next = append(next, i)
		}
	}
	for ; len(next) > 0; next = midpoints(samples) {
		var names []string
		for _, i := range next {
			names = append(names, x.batches[i].name())
		}
		err := x.fetch(ctx, names, func(_ string, content []byte, err error) error {
			i := next[0]
			next = next[1:]
			var b batch
			if err != nil || json.Unmarshal(content, &b) != nil || len(b.Points) == 0 {
				b.Points = []point{{Time: x.batches[i].first}, {Time: x.batches[i].last}}
			}
			for _, p := range b.Points {
				samples[i] = append(samples[i], x.sample(p, edges))
			}
			return stoppingError(err)
		})
		if err != nil {
			return nil, err
		}
	}
	t := slices.Concat(slices.Collect(maps.Values(samples))...)
	slices.SortFunc(t, func(a, b sample) int { return cmp.Compare(a.Time, b.Time) })
	return t, nil
}

func (x *index) sample(p point, edges map[string][]int64) sample {
	s := sample{p, map[stretch]bool{}, len(p.Shards) > 0}
	for _, sh := range p.Shards {
		number, _ := slices.BinarySearch(edges[sh.ID], sh.Offset+1)
		s.stretches[stretch{sh.ID, number}] = true
		s.restorable = s.restorable && x.restorable(sh.position)
	}
	return s
}

// midpoints returns the batches to read next: one between any two that are read, and differ.
func midpoints(samples map[int][]sample) (next []int) {
	read := slices.Sorted(maps.Keys(samples))
	for i, high := range read[1:] {
		low := read[i]
		before, after := samples[low][len(samples[low])-1], samples[high][0]
		alike := len(before.Shards) > 0 && maps.Equal(before.stretches, after.stretches)
		if high-low > 1 && !alike {
			next = append(next, (low+high)/2)
		}
	}
	return next
}

// continues reports whether a sample belongs to the same window as the one before, as far as their streams tell.
func (s sample) continues(before sample, c *catalog) bool {
	if !s.restorable || !before.restorable || maps.Equal(s.stretches, before.stretches) {
		return s.restorable == before.restorable
	}
	for _, old := range before.Shards {
		for _, now := range s.Shards {
			bridges := func(stored span) bool { return stored.has(old.Offset) && stored.has(now.Offset) }
			if now.ID == old.ID && now.Offset > old.Offset && !slices.ContainsFunc(c.byReplID[now.ID].spans, bridges) {
				return false
			}
		}
	}
	return true
}

// divide splits windows where points begin or cease to be restorable, and where a stream has a gap, however short.
func (t timeline) divide(c *catalog, windows []Window) (restorable, broken []Window) {
	for first := 0; first < len(t); {
		end := first + 1
		for end < len(t) && t[end].continues(t[end-1], c) {
			end++
		}
		for _, w := range windows {
			from, to := max(w.First.UnixMilli(), t[first].Time), min(w.Last.UnixMilli(), t[end-1].Time)
			common := Window{time.UnixMilli(from), time.UnixMilli(to), w.NewSource && from == w.First.UnixMilli()}
			switch {
			case from > to:
			case t[first].restorable:
				restorable = append(restorable, common)
			default:
				broken = append(broken, common)
			}
		}
		first = end
	}
	return restorable, broken
}

// around returns the last restorable point before a time at which there is none, and the first one after it. Each may be nil.
func (t timeline) around(ms int64) (before, after *point) {
	good := slices.DeleteFunc(slices.Clone(t), func(s sample) bool { return !s.restorable })
	at := sort.Search(len(good), func(i int) bool { return good[i].Time > ms })
	if at > 0 {
		before = &good[at-1].point
	}
	if at < len(good) {
		after = &good[at].point
	}
	return before, after
}

// restarts returns where a shard's stream does not continue that of the point before. A new deployment never does, and may have other
// shards, so it counts only if it lacks most keys of the old one.
func (t timeline) restarts(x *index) (list []Restart) {
	var before point
	seen := map[string]bool{} // the points of two processes may alternate between the old stream and the new one
	for _, now := range t {
		newSource := len(before.Shards) > 0 && len(now.Shards) > 0 && x.generationAt(before.Time) != x.generationAt(now.Time)
		if newSource {
			if r := (Restart{time.UnixMilli(before.Time), now.Shards[0].Master, before.keys(), now.keys(), allSlots}); r.lostMajorityOfKeys() {
				list = append(list, r)
			}
		}
		for _, s := range now.Shards {
			if seen[s.ID] {
				continue
			}
			seen[s.ID] = true
			if old, ok := replacedShard(before, now.point, s); ok && !newSource && !x.precedes(old.position, s.position) {
				list = append(list, Restart{time.UnixMilli(before.Time), s.Master, old.Keys, s.Keys, s.Slots})
			}
		}
		if len(now.Shards) > 0 {
			before = now.point
		}
	}
	return list
}

// replacedShard returns the shard of the point before that had the first slot of s, unless its stream goes on: then the slot has migrated.
func replacedShard(before, now point, s shard) (old shard, ok bool) {
	for _, old := range before.Shards {
		if slots := old.Slots.set(); len(s.Slots) > 0 && slots.Has(s.Slots[0][0]) {
			return old, !slices.ContainsFunc(now.Shards, func(other shard) bool { return other.ID == old.ID })
		}
	}
	return old, false
}
