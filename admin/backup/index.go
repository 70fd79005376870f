package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/admin/backup/store"
)

// index is what the names of a repository's objects say at one moment.
type index struct {
	Repository
	*catalog
	batches       []batchID           // ordered by their first points
	extents       map[string][]extent // the segments that are not empty, by replication ID
	retention     retention
	oneShard      []string // the generations that are no cluster
	lacksSettings bool
	knownFlushes  []Flush // see flushes
}

// extent is a segment in 32 bytes. A repository can have millions.
type extent struct {
	span
	time int64
	full *segment // only if it has a parent or a flush
}

// lister lists a directory of numbered objects: Store.List with the fewest requests, or Repository.listFast.
type lister func(ctx context.Context, dir string, see func(name string)) error

func (r Repository) listFast(ctx context.Context, dir string, see func(name string)) error {
	return store.ListNumbered(ctx, r.Store, dir, see)
}

// listBatches returns the objects with recovery points, ordered by their first ones.
func listBatches(ctx context.Context, list lister) (batches []batchID, err error) {
	err = list(ctx, pointsDir, func(name string) {
		if b, ok := parseBatch(name); ok {
			batches = append(batches, b)
		}
	})
	slices.SortFunc(batches, func(a, b batchID) int {
		return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.last, b.last), cmp.Compare(a.writer, b.writer))
	})
	return batches, err
}

// eachData calls see with the name of each part, segment and flaw.
func (r Repository) eachData(ctx context.Context, list lister, see func(name string)) error {
	if err := r.Store.List(ctx, baseDir, see); err != nil {
		return err
	}
	if err := list(ctx, logDir, see); err != nil {
		return err
	}
	return list(ctx, flawsDir, see)
}

// listWith returns a fast lister that counts the names in a step.
func (r Repository) listWith(step Step) lister {
	return func(ctx context.Context, dir string, see func(string)) error {
		return r.listFast(ctx, dir, func(name string) {
			step.Add(1)
			see(name)
		})
	}
}

// index lists the repository. The points come first: what they need was stored before them.
func (r Repository) index(ctx context.Context, progress Progress) (x *index, err error) {
	step := progress("Listing the repository", 0, "objects")
	defer step.End()
	x = &index{Repository: r, catalog: newCatalog(), extents: map[string][]extent{}}
	x.batches, err = listBatches(ctx, r.listWith(step))
	if err == nil {
		err = r.eachData(ctx, r.listWith(step), x.addListed)
	}
	if err != nil {
		return nil, fmt.Errorf("the repository cannot be listed: %w", err)
	}
	for _, list := range x.extents {
		slices.SortFunc(list, func(a, b extent) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.time, b.time)) })
	}
	return x, nil
}

func (x *index) addListed(name string) {
	s, ok := parseSegment(name)
	if !ok {
		x.add(name)
		return
	}
	x.objectsOf(s.id).addSegment(s)
	e := extent{span: s.span, time: s.time}
	if s.parent != "" || s.flush != "" {
		e.full = new(s)
	}
	if s.from < s.to {
		x.extents[s.id] = append(x.extents[s.id], e)
	}
}

// open returns the index of a repository that has recovery points. Its data can be read without the object of the settings.
func (r Repository) open(ctx context.Context, progress Progress) (*index, error) {
	s, errSettings := r.settings(ctx)
	if errSettings != nil && !errors.Is(errSettings, errNoRepository) {
		return nil, errSettings
	}
	x, err := r.index(ctx, progress)
	switch {
	case err != nil:
		return nil, err
	case len(x.batches) == 0:
		return nil, cmp.Or(errSettings, errNoPoints)
	}
	x.retention, x.oneShard, x.lacksSettings = s.retention, s.OneShardBefore, errSettings != nil
	if s.OneShard {
		x.oneShard = append(x.oneShard, s.Generation)
	}
	return x, nil
}

// newestBatch returns the batch with the newest point. There must be one.
func (x *index) newestBatch() batchID {
	return slices.MaxFunc(x.batches, func(a, b batchID) int { return cmp.Compare(a.last, b.last) })
}

// slice is a span of a segment.
type slice struct {
	of segment
	span
}

// slices returns the parts of segments that make up the pieces of a plan. Segments of several processes overlap.
func (x *index) slices(pieces []piece) (list []slice) {
	for _, p := range pieces {
		at := p.from
		for _, e := range x.extents[p.id] { // a plan has no hole, so the first that ends after an offset contains it
			if at >= p.to || e.to <= at {
				continue
			}
			s := segment{id: p.id, span: e.span, time: e.time}
			if e.full != nil {
				s = *e.full
			}
			list = append(list, slice{s, span{at, min(e.to, p.to)}})
			at = e.to
		}
	}
	return list
}

// noProgress is a Progress that shows nothing.
func noProgress(string, int64, string) Step { return hiddenStep{} }

type hiddenStep struct{}

func (hiddenStep) Add(int64)      {}
func (hiddenStep) Set(_, _ int64) {}
func (hiddenStep) End()           {}
