package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Progress begins the display of a step that handles a number of things; 0 if it is not known yet.
type Progress func(title string, total int64, unit string) Step

// Step is the display of a step.
type Step interface {
	Add(done int64)
	Set(done, total int64)
	End()
}

// Restore says what is restored, and where.
type Restore struct {
	When
	Selection
	To       *Deployment // nil for File
	File     string      // path of a new RDB file
	Replace  bool        // keys that the deployment has are overwritten
	Resume   bool        // a full restore accepts a deployment with keys, which stay
	Progress Progress
	Say      func(format string, args ...any) // gets what the user should know, one line at a time

	DropSearchIndexes bool // a base with search indexes is accepted
	AllowDifferences  bool // so are commands whose result on the source is not known
	IgnoreMemory      bool // so is a target with too little memory, and that it evicts keys
}

// Restored counts the keys of a restore.
type Restored struct {
	Keys    int64
	Kept    int64 // the target had them, and they were not replaced
	Expired int64 // their TTL has ended since the point
}

// output takes the data of a restore.
type output interface {
	// prepare is called when all shards have been replayed.
	prepare(shards []*replayed) error
	receiver
	// finish completes the output, and returns how many keys it has not taken because it had them.
	finish() (kept int64, err error)
	close()
}

// errLeftOut says that a key counts neither as restored nor as kept. The output has told the user why.
var errLeftOut = errors.New("the key is left out")

// Restore restores a recovery point. It needs space for the data in the directory for temporary files, and memory for the largest shard.
func (r Repository) Restore(ctx context.Context, o Restore) (*Restored, error) {
	if other := r.otherData(); other != "" {
		o.Say("Warning: restoring from the repository, although its directory also has %s. To restore such a file, name it", other)
	}
	x, err := r.open(ctx, o.Progress)
	if err == nil && o.BeforeFlush {
		x, err = x.awaitPointAfterFlush(ctx, &o)
	}
	if err != nil {
		return nil, err
	}
	p, about, err := x.choose(ctx, o.When, o.Partial())
	if err != nil {
		return nil, x.withReadablePoint(ctx, err, &o)
	}
	if err := x.checkRestarts(ctx, p, &o); err != nil {
		return nil, err
	}
	if err := x.limitToFlushed(ctx, &o); err != nil {
		return nil, err
	}
	x.warnOfLoss(ctx, p, &o)
	return o.run(ctx, about, p.Shards, func(i int, dir, title string) (*replayed, error) {
		data, err := x.replay(ctx, p.Shards[i], dir, title, &o)
		if err != nil {
			err = x.withAlternative(ctx, err, point{Time: p.Time, Shards: p.Shards[i : i+1]}, &o)
		}
		return data, err
	})
}

// run restores some shards, whatever their source is. replay gets the index of each that is needed, and a directory for its data.
func (o *Restore) run(ctx context.Context, about string, all []shard, replay func(i int, dir, title string) (*replayed, error)) (_ *Restored, err error) {
	var out output
	if o.To != nil {
		out, err = newTarget(ctx, o)
	} else {
		out, err = newRDBFile(o.File)
	}
	if err != nil {
		return nil, err
	}
	defer out.close()
	o.Say("Restoring %s", about)

	dir, err := os.MkdirTemp("", "kvorum-restore")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	var shards []*replayed
	for i, s := range all {
		if !o.needs(s) {
			continue
		}
		own := filepath.Join(dir, strconv.Itoa(i))
		if err := os.Mkdir(own, 0o700); err != nil {
			return nil, err
		}
		data, err := replay(i, own, fmt.Sprintf("shard %d of %d", i+1, len(all)))
		if err != nil {
			return nil, fmt.Errorf("nothing was restored: %w", err)
		}
		shards = append(shards, data)
	}
	if err := out.prepare(shards); err != nil {
		return nil, fmt.Errorf("nothing was restored: %w", err)
	}
	c := newCopier(ctx, o, out)
	err = c.copyAll("Writing", shards)
	if err == nil && c.missesAll(len(shards) < len(all)) {
		return nil, errors.New("nothing was restored: the selection matches no key of the backup")
	}
	if err == nil {
		c.Kept, err = out.finish()
		c.Keys -= c.Kept
	}
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted") // instead of an error for each connection
	}
	if err != nil && o.To != nil {
		err = fmt.Errorf("the restore is incomplete: %w", err)
	}
	return &c.Restored, err
}
