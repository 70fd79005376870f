package rdbfile

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"

	"kvorum/base/logx"
	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/data/rdb"
	"kvorum/process"
)

// COMPAT: unreadable-keys: a file with an unreadable part is refused, as in Redis, unless the
// option rdb-skip-unreadable-keys is yes. Then a key is left out if its value is damaged or has a
// type that this server does not know: the scanner still finds the end of the value. If it cannot
// find the end, everything from there on is left out.
//
// L1: each key that is left out is counted, and the server's log names the first ones. L2: the file
// gets a second name before the server writes anything, so that no save destroys what was left out.
// L3: incomplete data are not treated as the state of a replication history: a replica asks its
// master for all data again. L4: nothing that a master sends is left out.

// skippedLogMax is how many of the left out keys the server's log names.
const skippedLogMax = 100

// loss is what a load has left out.
type loss struct {
	keys  atomic.Int64
	rest  bool // everything from some position on was left out, too
	other bool // a library of functions was left out, or the checksum is wrong, so values may be damaged
}

func (o *loss) any() bool { return o.keys.Load() > 0 || o.rest || o.other }

// unreadable reports whether an error was caused by the content of a file, not by the disk or the
// server.
func unreadable(err error) bool {
	for _, kind := range []error{rdb.ErrCorrupt, rdb.ErrType, rdb.ErrTruncated, errDuplicateKey} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return errors.As(err, new(MissingDBError))
}

// skipKey leaves out a key that could not be loaded, if that is allowed; else it returns the error.
func (l *loader) skipKey(it *rdb.Item, err error) error {
	if !l.o.skip || !unreadable(err) {
		return err
	}
	if l.lost.keys.Add(1) <= skippedLogMax {
		l.d.log.Warningf("Skipped key %s of database %d (%s) at byte %d: %s", quote.Printable(string(it.Key)), it.DB, it.TypeName(), it.At, rdb.Reason(err))
	}
	return nil
}

// skipRest leaves out everything from the scanner's present position on, if that is allowed; else
// it returns the error.
func (l *loader) skipRest(err error) error {
	switch {
	case !l.o.skip || l.scan.Version() == 0: // the file may not be an RDB file at all
		return err
	case errors.Is(err, rdb.ErrSum):
		l.lost.other = true
		l.d.log.Warningf("Wrong RDB checksum in %s: values may be corrupt although they could be read", l.name)
		return nil
	case !unreadable(err) || l.o.tail:
		return err
	}
	l.lost.rest = true
	l.d.log.Warningf("%s is unreadable from byte %d on, skipping the rest: %s", l.name, l.scan.Offset(), err)
	return nil
}

// keepDamaged gives the file a second name if something was left out of it, and writes to the
// server's log how much. After an error the server must not continue: it could destroy the only
// copy.
func (l *loader) keepDamaged(path string) error {
	if !l.lost.any() {
		return nil
	}
	kept, err := keepFile(l.d.FS, path)
	if err != nil {
		l.d.log.Warningf("Parts of %s were skipped, and it cannot be preserved as %s: %s. Copy it, or free disk space for a copy, and restart.",
			l.name, filepath.Base(kept), logx.Reason(err))
		return err
	}
	rest := ""
	if l.lost.rest {
		rest = ", and everything after the unreadable part"
	}
	l.d.log.Warningf("Skipped, as rdb-skip-unreadable-keys allows: %d keys of %s%s. The file is preserved as %s; run '%s' on it to list the errors.",
		l.lost.keys.Load(), l.name, rest, kept, process.ToolCommand("check-rdb"))
	return nil
}

// keepFile gives a file a second name, kept, which contains its time and size: a second start with
// the same file finds that the name exists. If the file system has no second names, the file is
// copied.
func keepFile(fsys vfs.FS, name string) (kept string, err error) {
	info, err := fsys.Stat(name)
	if err != nil {
		return name, err
	}
	kept = fmt.Sprintf("%s.damaged-%d-%d", name, info.ModUnix, info.Size)
	if _, err := fsys.Stat(kept); err == nil {
		return kept, nil
	}
	if err = fsys.Link(name, kept); err != nil {
		err = copyFile(fsys, name, kept)
	}
	return kept, errors.Join(err, fsys.SyncDir(filepath.Dir(name)))
}

// copyFile copies a file. The copy gets its name when all its bytes are on disk.
func copyFile(fsys vfs.FS, from, to string) error {
	in, err := fsys.Open(from)
	if err != nil {
		return err
	}
	part := to + ".part"
	out, err := fsys.Create(part)
	if err == nil {
		_, err = io.Copy(out, in)
		err = errors.Join(err, out.Sync(), out.Close())
	}
	if err = errors.Join(err, in.Close()); err == nil {
		return fsys.Rename(part, to)
	}
	_ = fsys.Remove(part) // the first error is the one to return
	return err
}
