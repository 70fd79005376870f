package store

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"kvorum/base/vfs"
)

// Directory is a Store in which each object is a file. Only their owner can read new files.
type Directory string

const (
	tempPrefix = ".upload-"
	tempAgeMax = 24 * time.Hour // an older temporary file is left from a crash
)

func (d Directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Put implements Store.
func (d Directory) Put(_ context.Context, name string, data []byte) error {
	path := d.path(name)
	if err := d.makeDirectory(filepath.Dir(path)); err != nil {
		return err
	}
	temp, err := vfs.WriteTemp(filepath.Dir(path), tempPrefix+"*", 0o600, func(f *os.File) error {
		d.inheritOwner(filepath.Dir(path), f.Chown)
		_, err := f.Write(data)
		return err
	})
	if err != nil {
		return err
	}
	return vfs.Install(temp, path)
}

// makeDirectory is os.MkdirAll for directories that must survive a crash.
func (d Directory) makeDirectory(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := d.makeDirectory(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	d.inheritOwner(parent, func(uid, gid int) error { return os.Lchown(dir, uid, gid) })
	return vfs.OS{}.SyncDir(parent)
}

// inheritOwner gives what root creates in a directory of the store to the owner of that, who could not read it otherwise.
func (d Directory) inheritOwner(parent string, chown func(uid, gid int) error) {
	if within, _ := filepath.Rel(string(d), parent); os.Geteuid() != 0 || !filepath.IsLocal(within) {
		return
	}
	if info, err := os.Stat(parent); err == nil {
		owner := info.Sys().(*syscall.Stat_t)
		_ = chown(int(owner.Uid), int(owner.Gid)) // some file systems have no owners
	}
}

// Get implements Store.
func (d Directory) Get(_ context.Context, name string) ([]byte, error) {
	data, err := os.ReadFile(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrMissing
	}
	return data, err
}

// List implements Store.
func (d Directory) List(ctx context.Context, dir string, see func(name string)) error {
	entries, err := os.ReadDir(d.path(dir))
	if err != nil {
		return vfs.Gone(err)
	}
	for _, e := range entries {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case e.IsDir():
			if err := d.List(ctx, dir+e.Name()+"/", see); err != nil {
				return err
			}
		case !strings.HasPrefix(e.Name(), tempPrefix):
			see(dir + e.Name())
		}
	}
	return nil
}

// Delete implements Store.
func (d Directory) Delete(_ context.Context, name string) error {
	return vfs.Gone(os.Remove(d.path(name)))
}

// Tidy removes what crashes and deletions have left in a directory of the store and below it: old temporary files, and old empty
// directories. What cannot be removed stays.
func (d Directory) Tidy(dir string) {
	_ = filepath.WalkDir(d.path(dir), func(path string, e fs.DirEntry, err error) error { // the function returns no error
		if err != nil || !e.IsDir() && !strings.HasPrefix(e.Name(), tempPrefix) {
			return nil
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > tempAgeMax {
			_ = os.Remove(path) // fails for a directory with files
		}
		return nil
	})
}
