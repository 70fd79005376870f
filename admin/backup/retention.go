package backup

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"kvorum/admin/backup/store"
	"kvorum/client/topology"
)

const (
	skewMs       = 5 * 60_000     // by how much the clocks of two processes may differ
	uploadAgeMax = 24 * 3_600_000 // ms; a younger base that no point needs may still be on its way, or wait for its first segment
)

// shortenAfterMs is how long a period of less than half the present one waits, so that a mistake can be corrected after a weekend.
const shortenAfterMs = 3 * 24 * 3_600_000

// retention says how long recovery points are kept.
type retention struct {
	KeepMs     int64 `json:"keep_ms"`
	NextKeepMs int64 `json:"next_keep_ms,omitempty"` // replaces KeepMs at NextKeepAt
	NextKeepAt int64 `json:"next_keep_at,omitempty"`
}

// at returns the retention as it is at a time.
func (r retention) at(nowMs int64) retention {
	if r.NextKeepMs != 0 && nowMs >= r.NextKeepAt {
		return retention{KeepMs: r.NextKeepMs}
	}
	return r
}

// change returns the retention after a start with a period, which is 0 if none is given.
func (r retention) change(keepMs, nowMs int64, atOnce bool) retention {
	r = r.at(nowMs)
	switch {
	case keepMs == 0:
		r.KeepMs = cmp.Or(r.KeepMs, DefaultKeep.Milliseconds())
	case atOnce || 2*keepMs >= r.KeepMs:
		r = retention{KeepMs: keepMs}
	case keepMs != r.NextKeepMs:
		r.NextKeepMs, r.NextKeepAt = keepMs, nowMs+min(r.KeepMs, shortenAfterMs)
	}
	return r
}

// pending describes a shorter period that does not apply yet, or returns "".
func (r retention) pending(nowMs int64) string {
	if r.NextKeepMs == 0 {
		return ""
	}
	next := FormatDuration(milliseconds(r.NextKeepMs))
	if minutes, ok := strings.CutSuffix(next, "m"); ok {
		next += " (" + minutes + " minutes)"
	}
	return fmt.Sprintf("--keep %s would delete most recovery points, so it takes effect only in %v. To cancel it, restart the backup "+
		"with --keep %s; to apply it at once, add --shorten-now", next, milliseconds(r.NextKeepAt-nowMs).Round(time.Second), FormatDuration(milliseconds(r.KeepMs)))
}

func milliseconds(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// cutoff returns the time before which points expire. The period is extended by the longest gap that ends in it, or still lasts:
//
//	points  ─────────────┤      gap      ├──────┤ now
//	           ├─── a ───┤               ├─ b ──┤        a + b = keepMs
//
// So the last point before any gap stays for a full period after that has ended. Neither does an outage, or a clock that jumps ahead,
// use up the period of the points before a flush or a restart.
func cutoff(batches []batchID, nowMs, keepMs int64) int64 {
	since, longest, reached := nowMs-keepMs, int64(0), batches[0].last
	for _, b := range batches {
		if b.first >= since {
			longest = max(longest, min(b.first, nowMs)-reached)
		}
		reached = max(reached, b.last)
	}
	return since - max(longest, nowMs-reached)
}

// prune deletes the recovery points that have expired, and then what no point needs. It returns the catalog of the rest, also if a
// deletion fails, or nil if it has no listing. It lists each object once.
//
// It reads no points. Let T be the time of the oldest one that stays. By invariant 2 the others have only replication IDs with a segment
// from T or later. They have no offset below the end of a segment that was cut before T, because their masters had sent that by then.
func (r Repository) prune(ctx context.Context, now time.Time, logf func(string, ...any)) (rest *catalog, err error) {
	s, err := r.settings(ctx)
	if err != nil {
		return nil, err
	}
	batches, err := listBatches(ctx, r.Store.List)
	if err != nil || len(batches) == 0 {
		return nil, err
	}
	keepMs := s.at(now.UnixMilli()).KeepMs
	since, oldest := cutoff(batches, now.UnixMilli(), keepMs), int64(math.MaxInt64)
	var expired []string
	for _, b := range batches {
		if b.last >= since {
			oldest = min(oldest, b.first)
		} else {
			expired = append(expired, b.name())
		}
	}
	obsolete, rest, err := r.obsoleteData(ctx, oldest, now.UnixMilli())
	if err != nil {
		return nil, err
	}

	if len(expired) > 0 {
		logf("Retention of %s: deleting the recovery points from %s until before %s (%d objects)",
			FormatDuration(milliseconds(keepMs)), formatMs(batches[0].first), formatMs(oldest), len(expired))
	}
	if err := r.deleteAll(ctx, expired, 1); err != nil { // in order: a hole would count as a gap
		return rest, err
	}
	if len(obsolete) > 0 {
		logf("Retention: deleting %d objects that no recovery point needs%s", len(obsolete), describeBases(obsolete))
	}
	if err := r.deleteAll(ctx, obsolete, uploaders); err != nil {
		return rest, err
	}
	if d, ok := r.Store.(store.Directory); ok {
		for _, dir := range []string{baseDir, logDir, flawsDir, pointsDir, sharedDir, probesDir} {
			d.Tidy(dir)
		}
	}
	return rest, nil
}

func describeBases(names []string) string {
	var times []string
	for _, name := range names {
		if p, ok := parsePart(name); ok && p.last {
			times = append(times, formatMs(p.time))
		}
	}
	if times == nil {
		return ""
	}
	return fmt.Sprintf(", with %d bases from %s to %s", len(times), slices.Min(times), slices.Max(times))
}

// obsoleteData returns the objects that no point from a time on needs, and the catalog of the others.
func (r Repository) obsoleteData(ctx context.Context, oldest, nowMs int64) (obsolete []string, rest *catalog, err error) {
	since, all, rest := oldest-skewMs, newCatalog(), newCatalog()
	floors := map[string]int64{}
	var candidates []string
	err = r.eachData(ctx, r.Store.List, func(name string) {
		all.add(name)
		s, ok := parseSegment(name)
		if ok && s.time >= since {
			rest.objectsOf(s.id).addSegment(s)
			return
		}
		if ok {
			floors[s.id] = max(floors[s.id], s.to)
		}
		candidates = append(candidates, name)
	})
	if err != nil {
		return nil, nil, err
	}
	needs := all.needs(since, floors)
	for _, name := range candidates {
		if needs.has(name, nowMs) {
			rest.add(name)
		} else {
			obsolete = append(obsolete, name)
		}
	}

	for _, dir := range []string{sharedDir, probesDir} {
		if err != nil {
			break
		}
		err = r.Store.List(ctx, dir, func(name string) {
			var ms int64
			// The first points of the next period name shared entries, too.
			if parseNumbers(strings.Split(strings.TrimPrefix(name, dir), "-"), &ms) && ms+2*sharedPeriodMs < oldest {
				obsolete = append(obsolete, name)
			}
		})
	}
	return obsolete, rest, err
}

// needs is what the points from a time on need.
type needs struct {
	since  int64
	pieces []piece
	bases  map[baseID]bool
	known  *catalog
}

// needs takes the lowest offset that a point may have, by replication ID.
func (c *catalog) needs(since int64, floors map[string]int64) *needs {
	n := &needs{since: since, bases: map[baseID]bool{}, known: c}
	for id, h := range c.byReplID {
		if h.newest < since {
			continue
		}
		floor := floors[id]
		n.pieces = append(n.pieces, piece{id, span{floor, math.MaxInt64}})
		starts := []int64{floor} // the plans of all higher offsets begin as one of these does, or with a base in between
		for _, fork := range h.forks {
			starts = append(starts, fork.Offset)
		}
		for _, offset := range starts {
			if p := c.plan(position{id, offset}); p != nil && offset >= floor {
				n.bases[p.base.baseID] = true
				n.pieces = append(n.pieces, p.pieces...)
			}
		}
		for _, b := range h.bases {
			n.bases[b.baseID] = n.bases[b.baseID] || b.complete() && b.Offset >= floor
		}
	}
	return n
}

// has reports whether an object must stay. So must all unknown ones.
func (n *needs) has(name string, nowMs int64) bool {
	if s, ok := parseSegment(name); ok {
		// Empty segments, and the end of an idle stream, would stay for as long as nobody writes.
		idle := s.from == s.to && s.parent == ""
		return s.time >= n.since || !idle && n.touches(s.id, s.span)
	}
	if f, ok := parseFlaw(name); ok {
		return f.time >= n.since || n.touches(f.id, f.span)
	}
	p, ok := parsePart(name)
	if !ok || n.bases[p.baseID] || p.time >= n.since {
		return true
	}
	h := n.known.byReplID[p.ID]
	unfinished := h == nil || h.newest == 0 || h.bases[p.baseID] == nil || !h.bases[p.baseID].complete()
	return unfinished && nowMs-p.time < uploadAgeMax
}

func (n *needs) touches(id string, s span) bool {
	return slices.ContainsFunc(n.pieces, func(p piece) bool { return p.id == id && p.touches(s) })
}

func (r Repository) deleteAll(ctx context.Context, names []string, atOnce int) error {
	for some := range slices.Chunk(names, atOnce) {
		for _, err := range topology.AskAll(some, func(name string) error { return r.Store.Delete(ctx, name) }) {
			if err != nil {
				return err
			}
		}
	}
	return nil
}
