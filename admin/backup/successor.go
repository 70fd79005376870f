package backup

// What a deployment needs of the repository of a lost one that it replaces.

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/base/lineage"
)

// Choice is the recovery point that a restore would take.
type Choice struct {
	Time   time.Time // as When.At, it selects exactly this point
	Newest time.Time // of all points of the repository

	shards []shard
}

// IsOf reports whether the point was taken from the replication stream that a server has.
func (c Choice) IsOf(server lineage.Position) bool {
	return slices.ContainsFunc(c.shards, func(s shard) bool { return server.SameStream(lineage.Position{ID: s.ID}) })
}

// Exists reports whether a backup has ever run into the store. A directory or a prefix that does not exist is no error.
func (r Repository) Exists(ctx context.Context) (bool, error) {
	_, err := r.settings(ctx)
	if errors.Is(err, errNoRepository) {
		return false, nil
	}
	return err == nil, err
}

// Choose returns the point for o.At, for a restore that cannot be repeated. So after a loss of most keys it asks for a time even if
// as many keys are there again.
func (r Repository) Choose(ctx context.Context, o Restore) (Choice, error) {
	x, err := r.open(ctx, o.Progress)
	if err != nil {
		return Choice{}, err
	}
	p, _, err := x.choose(ctx, When{At: o.At}, false)
	if err != nil {
		return Choice{}, x.withReadablePoint(ctx, err, &o)
	}
	if o.At.IsZero() {
		if losses := x.losses(ctx); len(losses) > 0 {
			return Choice{}, losses[0].askForTime(p)
		}
	}
	return Choice{time.UnixMilli(p.Time), time.UnixMilli(x.newestBatch().last), p.Shards}, nil
}

// ChangeSource gives the repository to a deployment, whose Run then needs no Options.NewSource. Processes that write to it now stop.
func (r Repository) ChangeSource(ctx context.Context, to Deployment) error {
	mode, err := to.identify(ctx)
	if err != nil {
		return err
	}
	stored, err := r.settings(ctx)
	if err != nil {
		return err
	}
	a := &archive{Repository: r, stats: &Stats{}}
	return a.saveSettings(ctx, stored, stored.withoutSource().withSource(mode, to.sources()))
}
