package backup

// Each master of a cluster gets its own FLUSHALL. A tool sends them within a moment, and flushBursts finds those by their times. An
// operator who goes from master to master takes longer. Time cannot tell that from unrelated flushes, but the shards can: together the
// commands have emptied each exactly once.

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/process"
)

const (
	flushRoundMax = 24 * time.Hour   // all points of that time are read
	uploadSlack   = 20 * time.Second // how much later than its interval an upload may be
)

// flushes returns the flushes since the oldest point.
func (x *index) flushes(ctx context.Context) []Flush {
	if x.knownFlushes == nil {
		x.knownFlushes = x.mergeByShard(ctx, x.flushBursts())
	}
	return x.knownFlushes
}

// mergeByShard returns bursts as one flush, or else divides them at their longest pause. So an earlier flush of a single shard does not
// take that shard's place in a later round.
func (x *index) mergeByShard(ctx context.Context, bursts []Flush) []Flush {
	if len(bursts) < 2 {
		return bursts
	}
	if f, ok := x.joinBursts(bursts); ok && x.emptiesCluster(ctx, &f) {
		return []Flush{f}
	}
	pauseBefore := func(i int) int64 { return bursts[i].Time.UnixMilli() - bursts[i-1].last }
	cut := len(bursts) / 2
	for i := 1; i < len(bursts); i++ {
		if pauseBefore(i) > pauseBefore(cut) {
			cut = i
		}
	}
	return slices.Concat(x.mergeByShard(ctx, bursts[:cut]), x.mergeByShard(ctx, bursts[cut:]))
}

// joinBursts returns one flush for bursts of the same command that have no shard in common.
func (x *index) joinBursts(bursts []Flush) (f Flush, ok bool) {
	f = Flush{Time: bursts[0].Time, Command: bursts[0].Command}
	for _, b := range bursts {
		if b.Command != f.Command || b.Time.Sub(f.Time) > flushRoundMax {
			return f, false
		}
		for _, s := range b.segments {
			if x.hasShardOf(f.segments, s) {
				return f, false
			}
			f.add(s)
		}
	}
	return f, true
}

// emptiesCluster reports whether a flush has one command for each shard, and no slots have moved between them. If the points cannot
// be read, the commands stay apart, and the operator has to choose.
func (x *index) emptiesCluster(ctx context.Context, f *Flush) bool {
	p, _ := x.lastPointBefore(ctx, f)
	if p == nil || len(p.Shards) != f.Shards {
		return false
	}
	for _, s := range p.Shards {
		if !slices.ContainsFunc(f.segments, func(flush segment) bool { return x.precedes(s.position, flush.start()) }) {
			return false
		}
	}
	steady, _ := x.slotsStayed(ctx, p, f)
	return steady
}

// uploadTimeout returns how long after its newest point a backup that runs has stored the next.
func (x *index) uploadTimeout(ctx context.Context) time.Duration {
	var b batch
	if x.getJSON(ctx, x.newestBatch().name(), &b) != nil || b.EveryMs == 0 { // it is damaged, or of an older release
		return DefaultUploadEvery + uploadSlack
	}
	return milliseconds(b.EveryMs) + uploadSlack
}

// awaitPointAfterFlush returns a newer index if the flush in question has only just happened in a cluster. A flush is stored at once, but
// the points only with the next upload, and the writes just before the flush need a later point: see slotsStayed.
func (x *index) awaitPointAfterFlush(ctx context.Context, o *Restore) (*index, error) {
	began, timeout := time.Now(), x.uploadTimeout(ctx)
	for logged := false; ; logged = true {
		f, err := x.chooseFlush(ctx, o.When)
		if all := x.flushes(ctx); o.At.IsZero() && len(all) > 0 { // the next point may show that they are one
			f, err = &all[len(all)-1], nil
		}
		if err != nil || x.hasPointAfter(f) {
			return x, nil // choose reports the error
		}
		waited := max(time.Since(time.UnixMilli(f.last)), time.Since(began)) // the backup's clock may be ahead
		if waited > timeout {
			return x, nil
		}
		if p, _ := x.lastPointBefore(ctx, f); p == nil || p.isStandalone() {
			return x, nil
		}
		if !logged {
			o.Say("Waiting up to %v for the backup to store its first recovery point after the %s", (timeout - waited).Round(time.Second), f.Command)
		}
		if !process.Pause(ctx, DefaultPointEvery) {
			return nil, errors.New("interrupted; nothing was restored")
		}
		x, err = x.open(ctx, noProgress)
		if err != nil {
			return nil, err
		}
	}
}
