package backup

// What a restore says about other points than the chosen one. It never takes another one by itself.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"kvorum/admin/ingest"
)

// warnOfLoss says if a point may lack data that the user expects.
func (x *index) warnOfLoss(ctx context.Context, p point, o *Restore) {
	for _, s := range p.Shards {
		if way := x.plan(s.position); way != nil && way.base.ID != s.ID {
			o.Say("Note: the shard of %s had no base yet since its failover or restart. That matters only if the new master has got data "+
				"outside of replication, as a writable replica or from an edited AOF: this point lacks those", s.Master)
		}
	}
	if o.BeforeFlush {
		x.warnOfLaterFlush(ctx, o)
	}
}

// checkRestarts returns an error if the newest point p was not asked for, and still lacks most of the keys that a restart has lost. Once
// they are back, as after a restore, it only warns: the loss stays in the repository for the whole retention period.
func (x *index) checkRestarts(ctx context.Context, p point, o *Restore) error {
	if !o.At.IsZero() || o.BeforeFlush {
		return nil
	}
	losses := x.losses(ctx)
	for _, loss := range losses {
		if o.mayBeIn(loss.slots.set()) && loss.lastsUntil(p) {
			return loss.askForTime(p)
		}
	}
	if len(losses) > 0 {
		r := losses[0]
		o.Say("Warning: master %s came back from a restart with only %d keys. The last point before that is --at %s", r.Master, *r.KeysAfter, Format(r.Before))
	}
	return nil
}

// losses returns the restarts that have lost most keys, the newest first.
func (x *index) losses(ctx context.Context) []Restart {
	t, _ := x.timeline(ctx) // if the store fails, so does the restore
	losses := slices.DeleteFunc(t.restarts(x), func(r Restart) bool { return !r.lostMajorityOfKeys() })
	slices.Reverse(losses)
	return losses
}

// lastsUntil reports whether the shards that have the restarted master's slots at a later point still lack most of its keys.
func (r Restart) lastsUntil(p point) bool {
	lost := Selection{Slots: new(r.slots.set())}
	p.Shards = slices.DeleteFunc(slices.Clone(p.Shards), func(s shard) bool { return !lost.needs(s) })
	r.KeysAfter = cmp.Or(p.keys(), r.KeysAfter)
	return r.lostMajorityOfKeys()
}

func (r Restart) askForTime(newest point) error {
	return fmt.Errorf("master %s came back from a restart with only %d keys. Add --at %s for the last point before that, or --at %s for the newest",
		r.Master, *r.KeysAfter, Format(r.Before), formatMs(newest.Time))
}

// warnOfLaterFlush says if the chosen flush may not be the last one. The keys that are restored now would then keep out newer values.
func (x *index) warnOfLaterFlush(ctx context.Context, o *Restore) {
	chosen, _ := x.chooseFlush(ctx, o.When) // choose has succeeded
	flushes, newest := x.flushes(ctx), time.UnixMilli(x.newestBatch().last)
	switch last := flushes[len(flushes)-1]; {
	case last.Time.After(chosen.Time):
		o.Say("Warning: there was another %s at %s. If that was a mistake too, undo it first; after this restore, its newer values need --replace",
			last.Command, Format(last.Time))
	case time.Since(newest) > x.uploadTimeout(ctx):
		o.Say("Warning: the backup has no recovery point after %s, so it may have missed a later flush. %s; newer values then need --replace",
			Format(newest), catchUpAdvice)
	}
}

func (r Restart) lostMajorityOfKeys() bool {
	switch {
	case r.KeysAfter == nil:
		return false
	case r.KeysBefore == nil:
		return *r.KeysAfter == 0
	}
	return *r.KeysAfter*2 < *r.KeysBefore
}

// withAlternative adds the nearest points that work to the error of a restore, if the cause is in the repository. p has the shard that
// has failed, or none if the points at its time cannot be read.
func (x *index) withAlternative(ctx context.Context, failure error, p point, o *Restore) error {
	aboutObject := errors.As(failure, new(*objectError))
	storeFails := aboutObject && stoppingError(failure) != nil
	local := errors.As(failure, new(*os.PathError)) || errors.As(failure, new(*ingest.UncertainError)) // the disk, or an option
	if ctx.Err() != nil || storeFails || local {
		return failure
	}
	o.Say("The restore has failed, and has written nothing. Looking for the newest point that works; Ctrl-C skips this")
	if errors.Is(failure, ingest.ErrCommandsFailed) && x.locateFailingCommand(ctx, p, o) != nil {
		return failure
	}
	if works, err := x.inspect(ctx, p, o); works || err != nil { // the cause is elsewhere, such as a lack of memory
		return failure
	}

	for { // each round finds a flaw, or ends
		t, err := x.timeline(ctx, p.Time)
		if err != nil {
			return failure
		}
		before, after := t.around(p.Time)
		advice := "No earlier recovery point can be restored."
		if before != nil {
			works, err := x.inspect(ctx, *before, o)
			if err != nil {
				return failure
			}
			if !works {
				continue
			}
			advice = "The newest recovery point before it that works: --at " + formatMs(before.Time)
		}
		if after != nil {
			advice += "\nThe first complete one after it: --at " + formatMs(after.Time)
		}
		return fmt.Errorf("%w\n%s", failure, advice)
	}
}

// withReadablePoint is withAlternative for an error of choose.
func (x *index) withReadablePoint(ctx context.Context, failure error, o *Restore) error {
	if object, ok := errors.AsType[*objectError](failure); ok {
		if b, ok := parseBatch(object.name); ok {
			return x.withAlternative(ctx, failure, point{Time: b.first}, o)
		}
	}
	return failure
}

// inspect reports whether the objects of a point have no flaw. It adds those that it finds to the catalog.
func (x *index) inspect(ctx context.Context, p point, o *Restore) (bool, error) {
	if !x.sample(p, nil).restorable {
		return false, nil
	}
	step := o.Progress("Checking the point of "+formatMs(p.Time), 0, "objects")
	defer step.End()
	in := inspector{x.Repository, func(string, []byte, error) { step.Add(1) }, func(f flaw, _ error) { x.addFlaw(f) }}
	err := in.all(ctx, x.inspections(p.Shards))
	return x.sample(p, nil).restorable, err
}

// locateFailingCommand finds the first point at which the replay of a shard fails, by bisection, and adds a flaw there. p has that shard.
func (x *index) locateFailingCommand(ctx context.Context, p point, o *Restore) error {
	failed := p.Shards[0]
	base := x.plan(failed.position).base
	points, err := x.points(ctx, base.time, p.Time)
	if err != nil {
		return err
	}
	var positions []position
	for _, earlier := range points {
		for _, s := range earlier.Shards {
			if x.precedes(base.position, s.position) && x.precedes(s.position, failed.position) {
				positions = append(positions, s.position)
			}
		}
	}

	for positions = slices.Compact(positions); len(positions) > 0; {
		middle, s := len(positions)/2, failed
		s.position = positions[middle]
		dir, err := os.MkdirTemp("", "kvorum-restore")
		if err != nil {
			return err
		}
		_, err = x.replay(ctx, s, dir, fmt.Sprintf("one of %d earlier states", len(positions)), o)
		switch err = errors.Join(err, os.RemoveAll(dir)); {
		case err == nil:
			positions = positions[middle+1:]
		case errors.Is(err, ingest.ErrCommandsFailed):
			failed, positions = s, positions[:middle]
		default:
			return err
		}
	}
	x.addFlaw(flaw{id: failed.ID, span: span{failed.Offset - 1, failed.Offset}})
	return nil
}
