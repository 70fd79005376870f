package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/backup/store"
)

// Verdict is what Verify has found.
type Verdict struct {
	Objects, Bytes int64    // that were read; the bytes are not compressed
	Points, Broken int      // recovery points that were read, and those of them that cannot be restored
	Problems       []string // damaged and missing objects
	Notes          []string // about data that are intact, but cannot be replayed
	NeedsBase      bool     // the newest point has such data
}

// Verify reads all objects, and checks that each recovery point has what it needs. It may run while a backup is written and pruned. The
// error says that the check is incomplete.
func (r Repository) Verify(ctx context.Context, progress Progress) (*Verdict, error) {
	v := &Verdict{}
	_, errSettings := r.settings(ctx)
	if errors.Is(errSettings, errNewer) {
		return nil, errSettings
	}
	x := &index{Repository: r, catalog: newCatalog()}
	listed := newCatalog()
	var names []string
	var err error
	listing := progress("Listing the repository", 0, "objects")
	x.batches, err = listBatches(ctx, r.listWith(listing))
	if err == nil {
		err = r.eachData(ctx, r.listWith(listing), func(name string) {
			listed.add(name)
			if !strings.HasPrefix(name, flawsDir) { // flaws are found anew
				names = append(names, name)
			}
		})
	}
	if err == nil {
		err = r.Store.List(ctx, sharedDir, func(name string) { names = append(names, name) })
	}
	listing.End()
	switch {
	case err != nil:
		return nil, fmt.Errorf("the repository cannot be listed: %w", err)
	case len(x.batches) == 0 && errSettings != nil:
		return nil, errSettings
	case len(x.batches) == 0:
		return nil, errNoPoints
	case errors.Is(errSettings, errNoRepository):
		v.Problems = append(v.Problems, "object "+settingsName+" is missing")
	case errSettings != nil:
		v.Problems = append(v.Problems, errSettings.Error())
	}
	step := progress("Verifying", int64(len(names)+len(x.batches)), "objects")
	defer step.End()
	if err := x.verifyData(ctx, v, listed, names, step); err != nil {
		return nil, err
	}
	return v, x.verifyPoints(ctx, v, step)
}

// verifyData reads the listed objects, and adds the intact ones to the catalog, with their flaws.
func (x *index) verifyData(ctx context.Context, v *Verdict, listed *catalog, names []string, step Step) error {
	in := inspector{Repository: x.Repository}
	in.read = func(name string, content []byte, err error) {
		step.Add(1)
		if v.read(content, err) {
			x.add(name)
		}
	}
	in.found = func(f flaw, why error) {
		if errors.As(why, new(*objectError)) { // it is left out of the catalog, and other objects may replace it
			return
		}
		x.addFlaw(f)
		if note := "Cannot be replayed: " + why.Error(); len(v.Notes) < unknownLoggedMax && !slices.Contains(v.Notes, note) {
			v.Notes = append(v.Notes, note)
		}
	}
	slices.Sort(names)
	var others []string
	for _, name := range names {
		p, ok := parsePart(name)
		if !ok || !listed.byReplID[p.ID].bases[p.baseID].complete() {
			others = append(others, name)
		} else if p.last {
			if err := in.base(ctx, listed.byReplID[p.ID].bases[p.baseID]); err != nil {
				return err
			}
		}
	}
	return in.segments(ctx, others)
}

// read counts an object, and reports whether it is intact.
func (v *Verdict) read(content []byte, err error) bool {
	if err == nil {
		v.Objects, v.Bytes = v.Objects+1, v.Bytes+int64(len(content))
	} else if !errors.Is(err, store.ErrMissing) { // retention has just deleted it; if not, a point misses it
		v.Problems = append(v.Problems, err.Error())
	}
	return err == nil
}

// stoppingError returns an error of get unless it is about that object alone.
func stoppingError(err error) error {
	if errors.Is(err, store.ErrMissing) || errors.Is(err, errDamaged) {
		return nil
	}
	return err
}

// brokenBatch has the points of a batch that cannot be restored.
type brokenBatch struct {
	batchID
	from, to int64
	count    int
	shard    shard // the first one that cannot be restored
}

// verifyPoints checks the points against the catalog of the intact objects.
func (x *index) verifyPoints(ctx context.Context, v *Verdict, step Step) error {
	var names, previous []string
	for _, b := range x.batches {
		names = append(names, b.name())
	}
	var broken []brokenBatch
	shared := map[string]batchID{} // the last batch that names each
	err := x.fetch(ctx, names, func(name string, content []byte, err error) error {
		step.Add(1)
		var b batch
		if !v.read(content, err) {
			return stoppingError(err)
		}
		if err := json.Unmarshal(content, &b); err != nil {
			return &objectError{name, err}
		}
		previous = append(previous, b.Previous)
		found := brokenBatch{}
		found.batchID, _ = parseBatch(name)
		for _, p := range b.Points {
			v.Points++
			shared[p.Shared] = found.batchID
			if i := slices.IndexFunc(p.Shards, func(s shard) bool { return !x.restorable(s.position) }); i >= 0 {
				found.count++
				if found.count == 1 {
					found.from, found.shard = p.Time, p.Shards[i]
				}
				found.to = p.Time
			}
		}
		if found.count > 0 {
			broken = append(broken, found)
		}
		return nil
	})
	if err != nil {
		return err
	}
	present, err := listBatches(ctx, x.listFast) // without those that retention has deleted meanwhile
	if err != nil || len(present) == 0 {
		return errors.Join(err, errNoPoints)
	}
	v.noteMissing(previous, present)
	x.noteBroken(v, slices.DeleteFunc(broken, func(b brokenBatch) bool { return b.first < present[0].first }))
	return x.noteMissingShared(ctx, v, shared, present)
}

// noteMissing reports the batches that others name, unless they are older than all that are present.
func (v *Verdict) noteMissing(named []string, present []batchID) {
	have, oldest := map[batchID]bool{}, present[0].last
	for _, b := range present {
		have[b], oldest = true, min(oldest, b.last)
	}
	for _, name := range named {
		if b, ok := parseBatch(name); ok && !have[b] && b.last > oldest {
			have[b] = true
			v.Problems = append(v.Problems, fmt.Sprintf("object %s is missing: the recovery points from %s to %s", name, formatMs(b.first), formatMs(b.last)))
		}
	}
}

// noteBroken reports each run of points that cannot be restored.
func (x *index) noteBroken(v *Verdict, broken []brokenBatch) {
	for len(broken) > 0 {
		run := broken[0]
		for broken = broken[1:]; len(broken) > 0 && broken[0].from-run.to <= gapMs; broken = broken[1:] {
			run.to, run.count = max(run.to, broken[0].to), run.count+broken[0].count
		}
		v.Broken += run.count
		text := fmt.Sprintf("%d recovery points from %s to %s cannot be restored: ", run.count, formatMs(run.from), formatMs(run.to))
		if x.plan(run.shard.position) == nil {
			v.Problems = append(v.Problems, text+errNoPlan(run.shard).Error())
			continue
		}
		v.Notes = append(v.Notes, text+"master "+run.shard.Master+" has data that cannot be replayed")
		v.NeedsBase = v.NeedsBase || run.to == x.newestBatch().last
	}
}

func errNoPlan(s shard) error {
	return fmt.Errorf("the base or a part of the stream of master %s is missing or damaged (%s)", s.Master, s.position)
}
