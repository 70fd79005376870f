package persist

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"kvorum/base/logx"
	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
)

// A directory that an operator has rolled back looks like a crash, and the master recovers from its replicas what was meant to go. So
// it first keeps its files under second names, by hard links.
//
// A linked file must never be appended to. Therefore the AOF continues in a new incr file, and the kept AOF ends with an empty one of
// its own, in case somebody starts a server on it:
//
//	appendonlydir                   1.base   1.incr   2.incr: what is recovered
//	                                  ║        ║
//	before-recovery-appendonlydir   1.base   1.incr   2.incr: empty
//
// The maintainer does the work, so no rewrite or full resync removes a file meanwhile.

// keepWait is how long a recovery waits for its files to be kept. It is well below the time after which its source counts as silent.
const keepWait = 2 * time.Second

var (
	errKeepSlow    = errors.New("the disk is too slow")
	errKeepNoSpace = errors.New("not enough disk space")
)

// KeepBeforeRecovery keeps the present data files in place of those of an earlier recovery, and logs the outcome. The data must not
// change until it returns. Not to be called by an event loop.
func (s *Store) KeepBeforeRecovery() {
	waiting, proceed := context.WithTimeout(context.Background(), keepWait)
	defer proceed()
	k := &keeping{AOF: s.AOF, waiting: waiting, proceed: proceed}
	if err := s.AOF.post(k.run); err != nil {
		k.report(err)
		return
	}
	<-waiting.Done()
}

// keeping is one call of KeepBeforeRecovery.
type keeping struct {
	*AOF
	waiting context.Context // ends when the recovery goes on
	proceed func()          // lets it go on
}

func (k *keeping) run() {
	defer k.proceed()
	switch {
	case aofState(k.state.Load()) == aofOn:
		k.report(k.keepAOF())
	case !k.recorder.state().Source.IsAOF(): // an AOF that was loaded and is off stays as it is
		k.report(k.keepRDB())
	}
	k.recorder.change(func(*datadir.Record) {}) // the record notes the new link counts
}

func (k *keeping) report(err error) {
	if err != nil {
		k.log.Warningf("The data files from before the recovery are not kept: %s.", logx.Reason(err))
	}
}

func (k *keeping) keepRDB() error {
	fsys, set := k.dumps.FS, k.dumps.Settings.Load()
	file := datadir.Place{Dir: set.Dir, Name: set.File}
	kept := file.BeforeRecovery().Path()
	info, err := fsys.Stat(file.Path())
	switch {
	case err != nil:
		return vfs.Gone(err)
	case k.waiting.Err() != nil:
		return errKeepSlow
	case !hasSpaceToKeep(file.Dir, info.Size):
		return errKeepNoSpace
	}
	if err := relink(fsys, file.Path(), kept); err != nil {
		return err
	}
	k.log.Noticef("The snapshot from before the recovery is kept as %s. To undo the recovery, run: kvorum restore %[1]s", quote.Shell(kept))
	return nil
}

func (k *keeping) keepAOF() error {
	size, _, err := k.dir.Size(k.manifest)
	if err != nil {
		return err
	}
	if !hasSpaceToKeep(k.dir.Root, size) {
		return errKeepNoSpace
	}
	if k.rewriting != nil {
		k.work.Or(rewriteScheduled)
		k.cancelRewrite()
	}

	before := k.manifest.Clone()
	file, next, err := k.dir.Rotate(k.manifest)
	if err != nil {
		return err
	}
	k.eng.Exclusive(func() { k.cutTo(file, next.Name) })
	if k.waiting.Err() != nil { // recovered writes may be in front of the cut
		return errKeepSlow
	}
	k.proceed()

	kept := datadir.PlaceOf(&k.dir).BeforeRecovery().On(k.dir.FS)
	if err := k.linkAOF(before, kept); err != nil {
		return err
	}
	k.log.Noticef("The AOF from before the recovery is kept in %s. To undo the recovery, run: kvorum backup restore %[1]s --rdb undo.rdb "+
		"&& kvorum restore undo.rdb", quote.Shell(kept.Path("")))
	return nil
}

// linkAOF makes the files of m the AOF in another directory. That has no manifest while it is incomplete.
func (k *keeping) linkAOF(m *aof.Manifest, to *aof.Dir) error {
	if err := to.Make(); err != nil {
		return err
	}
	if err := unlinkAOF(to, m.Files()); err != nil {
		return err
	}
	for _, f := range m.Files() {
		if err := relink(to.FS, k.dir.Path(f.Name), to.Path(f.Name)); err != nil {
			return err
		}
	}
	m.History = nil
	last, _, err := to.Rotate(m)
	if err != nil {
		return err
	}
	return last.Close()
}

// unlinkAOF removes an AOF, except for some of its files.
func unlinkAOF(d *aof.Dir, except []aof.File) error {
	old, err := d.Load()
	if err != nil {
		return fmt.Errorf("%s: %w", d.Path(""), err)
	}
	names := []string{d.ManifestName(), d.HistoryName()}
	for _, f := range old.Files() {
		if !slices.ContainsFunc(except, func(e aof.File) bool { return e.Name == f.Name }) {
			names = append(names, f.Name)
		}
	}
	for _, name := range names {
		if err := vfs.Gone(d.FS.Remove(d.Path(name))); err != nil {
			return err
		}
	}
	return nil
}

// relink makes to a hard link to from. If it is one already, it stays: a new ctime with the same link count would look like cp -p.
func relink(fsys vfs.FS, from, to string) error {
	if datadir.SameFile(fsys, from, to) {
		return nil
	}
	if err := vfs.Gone(fsys.Remove(to)); err != nil {
		return err
	}
	return fsys.Link(from, to)
}

// hasSpaceToKeep reports whether saves still work if files of some size are never freed: one replaces them, and the next one is written
// before that is removed.
func hasSpaceToKeep(dir string, size int64) bool {
	f, err := os.Open(dir)
	if err != nil {
		return true // the link reports the error
	}
	defer func() { _ = f.Close() }() // nothing was written
	free, err := vfs.FreeSpace(f)
	return err != nil || free/2 >= size
}
