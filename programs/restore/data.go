package restore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvorum/base/vfs"
	"kvorum/config"
	"kvorum/persist/datadir"
)

// disk is the file system of the machine.
var disk vfs.OS

// The RDB file, the AOF and the group file cannot be replaced in one step, and every mixture of them is wrong: with the mark, old or
// missing data would replace those of the group, and without it the backup would pass for the history that the group file names. So a
// guard file keeps the server from starting meanwhile (I3):
//
//	create the guard ─► fsync ─► old data aside, backup in place, mark ─► fsync ─► remove the guard ─► fsync
//
// The rollback has the same frame. A restore that finds a guard replaces whatever the interrupted one has left, and cannot be rolled back.

// data are the files of a server.
type data struct {
	dir    string     // absolute path
	names  []string   // RDB file, directory of the AOF, and the one file that the AOF was before Redis 7
	owner  owner      // owner of the directory, who also gets the new files
	group  *groupFile // nil: the server is no member of a group
	copied string     // path of the copied backup; "" once it is in place
	placed bool       // the backup is in place, so all old data are in the directory aside
	aside  string     // directory with the old data; "" if there were none

	before *datadir.State // what the stopped server had recorded; nil: its record is left alone

	resumed bool   // an earlier restore was interrupted, so the old data may be incomplete
	stepped func() // called after each step that changes what a server would start with; tests crash there
}

func newData(cfg *config.Config) (*data, error) {
	dir, err := filepath.Abs(cfg.String("dir"))
	if err != nil {
		return nil, err
	}
	d := &data{dir: dir, names: []string{cfg.String("dbfilename"), cfg.String("appenddirname"), cfg.String("appendfilename")}}
	info, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	d.owner = ownerOf(info)
	_, err = os.Lstat(d.guard())
	d.resumed = err == nil
	return d, nil
}

// refuseSharedAOF returns an error if the directory of the AOF, which is moved aside as a whole, also has the AOF of another server.
func (d *data) refuseSharedAOF() error {
	dir, own := filepath.Join(d.dir, d.names[1]), d.names[2]+".manifest"
	entries, _ := os.ReadDir(dir) // the server may have no AOF
	for _, e := range entries {
		if name := e.Name(); strings.HasSuffix(name, ".manifest") && name != own && name != "temp-"+own {
			return fmt.Errorf("%s also has the AOF of another appendfilename (%s), whose server would lose it; nothing was changed. "+
				"Give each server its own appenddirname, or move that AOF away if it is unused", dir, name)
		}
	}
	return nil
}

// guard returns the path of the guard file.
func (d *data) guard() string { return filepath.Join(d.dir, config.RestoreGuard(d.names[0])) }

// take copies the backup into the data directory, under a name of its own.
func (d *data) take(backup string) (err error) {
	from, err := os.Open(backup)
	if err != nil {
		return err
	}
	defer from.Close()
	d.copied, err = writeTemp(d.dir, "restore-*.rdb", from, d.owner)
	return err
}

// writeTemp makes a new file that is readable for its owner only, fsyncs it, and returns its path. After an error there is no file.
func writeTemp(dir, pattern string, from io.Reader, o owner) (path string, err error) {
	return vfs.WriteTemp(dir, pattern, 0o600, func(to *os.File) error {
		if _, err := io.Copy(to, from); err != nil {
			return err
		}
		return o.own(to)
	})
}

// dropCopy removes the copy of the backup unless it is in place.
func (d *data) dropCopy() {
	if d.copied != "" {
		_ = os.Remove(d.copied) // a copy that stays has a name that says what it is
		d.copied = ""
	}
}

// exchange moves the old data into a directory beside them, puts the backup in place, and marks the group file. After an error, call back.
func (d *data) exchange(now time.Time) error {
	return d.guarded(func() error {
		for _, name := range d.names {
			old := filepath.Join(d.dir, name)
			if _, err := os.Lstat(old); err != nil {
				continue // the server had no such file
			}
			if err := d.makeAside(now); err != nil {
				return err
			}
			if err := d.step(os.Rename(old, filepath.Join(d.aside, name))); err != nil {
				return err
			}
		}
		if err := d.step(os.Rename(d.copied, filepath.Join(d.dir, d.names[0]))); err != nil {
			return err
		}
		d.copied, d.placed = "", true
		if d.before != nil {
			if err := d.before.MarkRestored(); err != nil {
				return err
			}
		}
		if d.group == nil {
			return nil
		}
		return d.step(d.group.mark())
	})
}

// makeAside makes the directory for the old data, unless it exists.
func (d *data) makeAside(now time.Time) error {
	if d.aside != "" {
		return nil
	}
	first := filepath.Join(d.dir, "before-restore-"+now.Format("20060102-150405"))
	aside := first
	err := os.Mkdir(aside, 0o700)
	for n := 2; errors.Is(err, os.ErrExist); n++ { // another backup was restored in the same second
		aside = fmt.Sprintf("%s-%d", first, n)
		err = os.Mkdir(aside, 0o700)
	}
	if err != nil {
		return err
	}
	d.aside = aside
	return errors.Join(d.owner.ownPath(aside), disk.SyncDir(d.dir))
}

// back gives the server its old data and its old group file again. The backup, and an AOF that a server has begun with it, are removed.
func (d *data) back() error {
	if d.resumed {
		return errors.Join(errors.New("an earlier restore was interrupted, so there are no complete old data to go back to"), d.raiseGuard())
	}
	if !d.placed && d.aside == "" { // nothing was moved, perhaps because not even the guard can be made
		return d.dropGuard()
	}
	err := d.guarded(func() error {
		for _, name := range d.names {
			path := filepath.Join(d.dir, name)
			if d.placed {
				if err := d.step(os.RemoveAll(path)); err != nil {
					return err
				}
			}
			if d.aside == "" {
				continue
			}
			if err := d.step(os.Rename(filepath.Join(d.aside, name), path)); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
		if d.before != nil {
			_ = d.before.UnmarkRestored() // on a full disk the server must still start; its files then pass for an operator's
		}
		if d.group == nil {
			return nil
		}
		return d.step(d.group.unmark())
	})
	if err == nil && d.aside != "" {
		_ = os.Remove(d.aside) // an empty directory that stays does no harm
	}
	return err
}

// guarded changes the server's files while the guard exists. If that fails, the guard stays.
func (d *data) guarded(change func() error) error {
	if err := d.step(d.raiseGuard()); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if d.aside != "" {
		if err := disk.SyncDir(d.aside); err != nil {
			return err
		}
	}
	if err := disk.SyncDir(d.dir); err != nil {
		return err
	}
	return d.step(d.dropGuard())
}

// raiseGuard durably creates the guard.
func (d *data) raiseGuard() error {
	temp, err := writeTemp(d.dir, "restore-*.guard", strings.NewReader(""), d.owner)
	if err != nil {
		return err
	}
	return vfs.Install(temp, d.guard())
}

// dropGuard durably removes the guard, if there is one.
func (d *data) dropGuard() error {
	if err := os.Remove(d.guard()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return disk.SyncDir(d.dir)
}

// step returns the error of a step that has just been made.
func (d *data) step(err error) error {
	if d.stepped != nil {
		d.stepped()
	}
	return err
}
