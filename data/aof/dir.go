package aof

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"kvorum/base/vfs"
)

// Dir says where the files of an AOF are.
type Dir struct {
	FS       vfs.FS
	Root     string // directory that contains the AOF's own directory
	Name     string // name of the AOF's own directory: option appenddirname
	Filename string // start of the names of the AOF's files: option appendfilename
}

// OpError is a failed operation on a file, with the name of the file as Redis reports it.
type OpError struct {
	Op   string // in Redis's words, e.g. "Can't open the append-only file"
	File string
	Err  error
}

// Error implements error.
func (e *OpError) Error() string { return fmt.Sprintf("aof: %s %s: %v", e.Op, e.File, e.Err) }

// Unwrap returns the error of the file system.
func (e *OpError) Unwrap() error { return e.Err }

func failed(op, file string, err error) error {
	if err == nil {
		return nil
	}
	return &OpError{op, file, err}
}

// Path returns the path of the AOF file called name.
func (d *Dir) Path(name string) string { return path.Join(d.Root, d.Name, name) }

// single returns the path of the only AOF file that Redis versions before 7.0 kept.
func (d *Dir) single() string { return path.Join(d.Root, d.Filename) }

// ManifestName returns the name of the manifest.
func (d *Dir) ManifestName() string { return d.Filename + manifestSuffix }

// TempIncr returns the name of the file that receives the effects while the first base file of a
// AOF is being written.
func (d *Dir) TempIncr() string { return tempPrefix + d.Filename + incrSuffix }

// LockName returns the name of the lock file: the server that has locked it owns the AOF.
func (d *Dir) LockName() string { return d.Filename + LockSuffix }

// Temps returns the temporary names that files have before they become part of the AOF.
func (d *Dir) Temps() []string { return []string{d.TempIncr(), tempPrefix + d.ManifestName()} }

// Lock makes this process the owner of the AOF until the returned file is closed. The lock file is
// never removed: other servers ignore it, and after a removal two servers could lock two different
// files. Errors: vfs.ErrLocked; others where the file cannot be made or locked.
func (d *Dir) Lock() (vfs.File, error) {
	f, err := d.FS.Append(d.Path(d.LockName())) // opened for writing because network file systems require this for a lock
	if err != nil {
		return nil, err
	}
	if err = f.Lock(); err != nil {
		_ = f.Close() // the first error is the one to report
		return nil, err
	}
	return f, nil
}

// Make creates the AOF's directory if it is missing.
func (d *Dir) Make() error {
	return failed("Can't open or create append-only dir", d.Name, d.FS.Mkdir(d.Path("")))
}

// Load reads the manifest. Without a manifest the AOF is empty. Errors: *ManifestError, *OpError.
func (d *Dir) Load() (*Manifest, error) {
	data, err := vfs.ReadFile(d.FS, d.Path(d.ManifestName()))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &Manifest{}, nil
	case err != nil:
		return nil, failed("Fatal error: can't open the AOF manifest file", d.ManifestName(), err)
	}
	return ParseManifest(data)
}

// Save replaces the manifest on the disk in one step (L1).
func (d *Dir) Save(m *Manifest) error {
	temp := tempPrefix + d.ManifestName()
	if err := vfs.WriteFile(d.FS, d.Path(temp), m.Append(nil)); err != nil {
		_ = d.FS.Remove(d.Path(temp)) // the first error is the one to report
		return failed("Error trying to write the temporary AOF manifest file", temp, err)
	}
	if err := d.FS.Rename(d.Path(temp), d.Path(d.ManifestName())); err != nil {
		return failed("Error trying to rename the temporary AOF manifest file", temp, err)
	}
	return failed("Fail to fsync AOF directory", d.Name, d.FS.SyncDir(d.Path("")))
}

// Upgrade takes over the single AOF file that versions before Redis 7.0 wrote, unless m shows that
// this has been done already, and reports whether it did. The file keeps its name and becomes the
// base file. After a crash at any point the next call completes the work.
func (d *Dir) Upgrade(m *Manifest) (done bool, err error) {
	if !vfs.Exists(d.FS, d.single()) {
		return false, nil
	}
	begun := m.Base != nil && len(m.Incr) == 0 && m.Base.Name == d.Filename && !vfs.Exists(d.FS, d.Path(d.Filename))
	if vfs.Exists(d.FS, d.Path("")) && !m.Empty() && !begun {
		return false, nil
	}
	if err := d.Make(); err != nil {
		return false, err
	}
	m.Base, m.baseSeq = &File{Name: d.Filename, Seq: 1, Type: Base}, 1
	if err := d.Save(m); err != nil {
		return false, err
	}
	if err := d.FS.Rename(d.single(), d.Path(d.Filename)); err != nil {
		return false, failed("Error trying to move the old AOF file", d.Filename, err)
	}
	if err := d.FS.SyncDir(d.Path("")); err != nil {
		return false, failed("Fail to fsync AOF directory", d.Name, err)
	}
	return true, nil
}

// Append opens a file of the AOF for writing; fresh empties it first. Each write goes to the end of
// the file, also after the end of a failed write was cut off.
func (d *Dir) Append(name string, fresh bool) (f vfs.File, size int64, err error) {
	if f, err = d.FS.Append(d.Path(name)); err == nil {
		if fresh {
			err = f.Truncate(0)
		} else {
			size, err = f.Size()
		}
		if err != nil {
			_ = f.Close() // the first error is the one to report
		}
	}
	if err != nil {
		return nil, 0, failed("Can't open the append-only file", name, err)
	}
	return f, size, nil
}

// Rotate adds an empty incr file to the AOF, on the disk and in m, and opens it. After an error m
// is unchanged.
func (d *Dir) Rotate(m *Manifest) (vfs.File, File, error) {
	next := m.Clone()
	added := next.AddIncr(d.Filename)
	f, _, err := d.Append(added.Name, true)
	if err != nil {
		return nil, added, err
	}
	if err := d.Save(next); err != nil {
		_ = f.Close() // the first error is the one to report
		return nil, added, err
	}
	*m = *next
	return f, added, nil
}

// Install makes a finished file the new base file of the AOF, on the disk and in m. temp is the
// path of the finished file, which is synced already. The incr files up to number lastCovered
// become history. pending, unless it is "", is the temporary incr file with the effects since the
// cut: it gets its final name now. After an error m is unchanged.
func (d *Dir) Install(m *Manifest, temp string, rdb bool, seal Seal, lastCovered int64, pending string) (base, incr File, err error) {
	next := m.Clone()
	base = next.ReplaceBase(d.Filename, rdb, lastCovered)
	if err := d.FS.Rename(temp, d.Path(base.Name)); err != nil {
		return base, incr, failed("Error trying to rename the temporary AOF base file", temp, err)
	}
	if pending != "" {
		incr = next.AddIncr(d.Filename)
		if err := d.FS.Rename(d.Path(pending), d.Path(incr.Name)); err != nil {
			_ = d.FS.Remove(d.Path(base.Name)) // the first error is the one to report
			return base, incr, failed("Error trying to rename the temporary AOF incr file", pending, err)
		}
	}
	next.Base.Seal = seal
	next.sealFirstIncr()
	if err := d.Save(next); err != nil {
		// After an error the manifest on the disk may still be the new one: the files that it names
		// stay.
		return base, incr, err
	}
	*m = *next
	return base, incr, nil
}

// Sweep removes the history files, and then their lines in the manifest (L2). It calls each with
// the name of every file before the removal. A file that cannot be removed stays in the manifest. A
// file that the AOF still uses is not removed: redis-server can list a file as both history and
// incr when it starts to number from 1 again.
func (d *Dir) Sweep(m *Manifest, each func(name string)) error {
	if len(m.History) == 0 {
		return nil
	}
	next := m.Clone()
	next.History = nil
	for _, f := range m.History {
		if slices.ContainsFunc(m.Files(), func(used File) bool { return used.Name == f.Name }) {
			continue
		}
		each(f.Name)
		if err := d.FS.Remove(d.Path(f.Name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			next.History = append(next.History, f)
		}
	}
	if err := d.Save(next); err != nil {
		return err
	}
	*m = *next
	return nil
}

// Size returns the bytes of all files that are loaded at the start, and of the base file alone. The
// error names the file.
func (d *Dir) Size(m *Manifest) (all, base int64, err error) {
	for _, f := range m.Files() {
		info, err := d.FS.Stat(d.Path(f.Name))
		if err != nil {
			return 0, 0, &OpError{"Unable to obtain the AOF file", f.Name, err}
		}
		all += info.Size
		if f.Type == Base {
			base = info.Size
		}
	}
	return all, base, nil
}
