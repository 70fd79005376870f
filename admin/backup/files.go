package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/admin/backup/store"
	"kvorum/admin/hidden"
	"kvorum/admin/ingest"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// IsRepository reports whether a local path has a repository, or what is left of one.
func IsRepository(path string) bool {
	settings, errSettings := os.Stat(filepath.Join(path, settingsName))
	_, errPoints := os.Stat(filepath.Join(path, pointsDir))
	return errPoints == nil || (errSettings == nil && !settings.IsDir())
}

// otherData names the data sets that share the repository's directory, or returns "".
func (r Repository) otherData() string {
	if dir, local := r.Store.(store.Directory); local {
		return strings.Join(ingest.SavedIn(string(dir)), ", ")
	}
	return ""
}

// Files is the path of an RDB file, an AOF, or a directory that Save or a backup of a cluster has written.
type Files string

// Restore does what Repository.Restore does. The files are only read.
func (f Files) Restore(ctx context.Context, o Restore) (*Restored, error) {
	path := string(f)
	if lacks, consistent := ingest.PartOfAOF(path); consistent {
		o.Say("Warning: %s", lacks)
	} else if lacks != "" {
		return nil, errors.New(lacks + "; to restore only this part, copy it to another directory")
	}
	saved, err := ingest.FindSaved(path)
	if err != nil {
		return nil, err
	}
	if !o.At.IsZero() || o.BeforeFlush {
		return nil, fmt.Errorf("%s has only one state of the data: --at and --before-flush need a repository of kvorum backup run", path)
	}

	var shards []shard
	var covered, missing slot.Set
	for _, s := range saved {
		shards = append(shards, shard{Slots: rangesOf(&s.Slots), Imports: rangesOf(&s.Imports)})
		covered.AddAll(&s.Slots)
		if _, err := os.Stat(s.Name + ingest.MisplacedSuffix); err == nil {
			o.Say("Warning: %s has keys that clients did not see. To restore them too, name that file.", s.Name+ingest.MisplacedSuffix)
		}
	}
	for i := range missing {
		missing[i] = ^covered[i]
	}
	if o.mayBeIn(missing) {
		has := strings.NewReplacer("[", "", "]", "").Replace(nodetable.SlotText(&covered))
		return nil, fmt.Errorf("the backup in %s lacks %d slots; --slots %s restores those that it has", path, missing.Len(), has)
	}

	return o.run(ctx, path, shards, func(i int, dir, title string) (*replayed, error) {
		return o.replayFiles(ctx, shards[i], saved[i], dir, title)
	})
}

// replayFiles loads the files of one server. Even an RDB file goes through the temporary server, which checks all values, and converts
// those of Valkey and of newer versions of Redis.
func (o *Restore) replayFiles(ctx context.Context, s shard, saved ingest.Saved, dir, title string) (*replayed, error) {
	log := &ingest.AOF{Files: slices.Clone(saved.Files), MayFail: true}
	for len(log.Files) > 1 && sizeOf(log.Files[len(log.Files)-1]) == 0 {
		log.Files = log.Files[:len(log.Files)-1]
	}

	// A crash leaves half a command at the end of an AOF. The server cuts that off, so it gets a copy of the last file.
	last, tail := &log.Files[len(log.Files)-1], filepath.Join(dir, "tail.aof")
	if filepath.Ext(*last) != ".rdb" {
		defer os.Remove(tail)
		if err := copyFile(*last, tail); err != nil {
			return nil, err
		}
		*last, log.Arguments = tail, []string{"--aof-load-truncated", "yes"}
	}
	tailSize := sizeOf(tail)

	unseen, err := hidden.AfterAOF(ctx, log.Files)
	if err != nil {
		return nil, fmt.Errorf("%s cannot be read: %w", saved.Name, err)
	}
	s.Slots, s.Imports = rangesOf(unseen.Visible(saved.Slots)), rangesOf(unseen.Visible(saved.Imports))
	r, err := o.execute(ctx, log, s, saved.Name, dir, title)
	if err != nil {
		return nil, err
	}
	if cut := tailSize - sizeOf(tail); cut > 0 {
		o.Say("Warning: %s ends in an incomplete command or transaction, whose %d bytes are left out", saved.Name, cut)
	}
	r.origin = saved.Name
	return r, nil
}

// sizeOf returns the size of a file, or -1 if it is unknown.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return -1
	}
	return info.Size()
}

func copyFile(from, to string) error {
	return writeFile(to, func(w io.Writer) error {
		f, err := os.Open(from)
		if err != nil {
			return err
		}
		_, err = io.Copy(w, f)
		return errors.Join(err, f.Close())
	})
}
