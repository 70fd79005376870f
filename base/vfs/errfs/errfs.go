// Package errfs is a file system for tests whose operations fail on demand: the n-th one, chosen
// ones, or all of them after a crash.
//
//	fsys := errfs.New(vfs.NewMem())
//
//	fsys.FailAt(7, syscall.EIO)    // the seventh operation fails, later ones work
//	fsys.CrashAt(7)                // the seventh operation and all later ones fail
//	fsys.Fail(func(op errfs.Op) error { ... })
//
// Operations that change the disk, or that can fail because of the disk, are numbered from 1:
// open, create, append, edit, rename, link, remove, mkdir, write, sync, writeback, truncate,
// preallocate, syncdir. Reading, listing, describing and closing are not counted. A write that
// fails has written half of its bytes, as on a full disk.
//
// Any goroutine may call it. Only tests may use it.
package errfs

import (
	"errors"
	"io/fs"
	"sync"

	"kvorum/base/vfs"
)

// ErrCrashed is the error of all operations after a crash.
var ErrCrashed = errors.New("errfs: the machine has crashed")

// Op describes an operation that is about to run.
type Op struct {
	Number int    // number of the operation, from 1
	Name   string // "write", "sync", "rename", ...
	Path   string // path of the file; for a rename the new path
	Size   int    // bytes of a write

	InPlace bool // the write replaces existing bytes, so it needs no free space
}

// FS is a file system whose operations may fail.
type FS struct {
	inner vfs.FS

	mu      sync.Mutex
	count   int
	fail    func(Op) error
	crashAt int
	crashed bool
	log     []Op
	logging bool
}

var _ vfs.FS = (*FS)(nil)

// New returns a file system that passes all operations on to inner. Nothing fails until a test
// asks for it.
func New(inner vfs.FS) *FS { return &FS{inner: inner} }

// Count returns how many operations have been counted.
func (f *FS) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

// Log begins to record operations; Ops returns them.
func (f *FS) Log() {
	f.mu.Lock()
	f.logging = true
	f.mu.Unlock()
}

// Ops returns the operations that ran since Log.
func (f *FS) Ops() []Op {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]Op(nil), f.log...)
}

// Fail sets a function that is called before each operation, on the goroutine of the operation:
// the operation fails with the error that fn returns. fn may block, like a disk that hangs.
// Fail(nil) ends all failures.
func (f *FS) Fail(fn func(Op) error) {
	f.mu.Lock()
	f.fail = fn
	f.mu.Unlock()
}

// FailAt makes the n-th operation fail with err.
func (f *FS) FailAt(n int, err error) {
	f.Fail(func(op Op) error {
		if op.Number == n {
			return err
		}
		return nil
	})
}

// CrashAt makes the n-th operation and all later ones fail with ErrCrashed.
func (f *FS) CrashAt(n int) {
	f.mu.Lock()
	f.crashAt = n
	f.mu.Unlock()
}

// Crashed reports whether the operation given to CrashAt has been reached.
func (f *FS) Crashed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.crashed
}

// before counts an operation and returns the error that it must fail with, or nil.
func (f *FS) before(name, path string, size int) error {
	return f.check(Op{Name: name, Path: path, Size: size})
}

func (f *FS) check(op Op) error {
	f.mu.Lock()
	f.count++
	op.Number = f.count
	if f.crashAt > 0 && f.count >= f.crashAt {
		f.crashed = true
	}
	if f.crashed {
		f.mu.Unlock()
		return &fs.PathError{Op: op.Name, Path: op.Path, Err: ErrCrashed}
	}
	if f.logging {
		f.log = append(f.log, op)
	}
	fail := f.fail
	f.mu.Unlock()
	if fail == nil {
		return nil
	}
	if err := fail(op); err != nil {
		return &fs.PathError{Op: op.Name, Path: op.Path, Err: err}
	}
	return nil
}

// Open implements vfs.FS.
func (f *FS) Open(name string) (vfs.File, error) { return f.open("open", name, f.inner.Open) }

// Create implements vfs.FS.
func (f *FS) Create(name string) (vfs.File, error) { return f.open("create", name, f.inner.Create) }

// Append implements vfs.FS.
func (f *FS) Append(name string) (vfs.File, error) { return f.open("append", name, f.inner.Append) }

// Edit implements vfs.FS.
func (f *FS) Edit(name string) (vfs.File, error) { return f.open("edit", name, f.inner.Edit) }

func (f *FS) open(op, name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	if err := f.before(op, name, 0); err != nil {
		return nil, err
	}
	inner, err := open(name)
	if err != nil {
		return nil, err
	}
	return &file{inner, f}, nil
}

// Wrap gives the faults of f to a file that was opened elsewhere. vfs.Adopt calls it.
func (f *FS) Wrap(opened vfs.File) vfs.File { return &file{opened, f} }

// Rename implements vfs.FS.
func (f *FS) Rename(from, to string) error {
	if err := f.before("rename", to, 0); err != nil {
		return err
	}
	return f.inner.Rename(from, to)
}

// Link implements vfs.FS.
func (f *FS) Link(from, to string) error {
	if err := f.before("link", to, 0); err != nil {
		return err
	}
	return f.inner.Link(from, to)
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	if err := f.before("remove", name, 0); err != nil {
		return err
	}
	return f.inner.Remove(name)
}

// Mkdir implements vfs.FS.
func (f *FS) Mkdir(name string) error {
	if err := f.before("mkdir", name, 0); err != nil {
		return err
	}
	return f.inner.Mkdir(name)
}

// List implements vfs.FS.
func (f *FS) List(name string) ([]string, error) { return f.inner.List(name) }

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (vfs.Info, error) { return f.inner.Stat(name) }

// Touch implements vfs.FS. It never fails on purpose.
func (f *FS) Touch(name string) error { return f.inner.Touch(name) }

// SyncDir implements vfs.FS.
func (f *FS) SyncDir(name string) error {
	if err := f.before("syncdir", name, 0); err != nil {
		return err
	}
	return f.inner.SyncDir(name)
}

// file is an open file whose operations may fail.
type file struct {
	vfs.File
	fs *FS
}

// Write implements vfs.File.
func (f *file) Write(b []byte) (int, error) {
	if err := f.fs.before("write", f.Name(), len(b)); err != nil {
		n := 0
		if !errors.Is(err, ErrCrashed) {
			n, _ = f.File.Write(b[:len(b)/2]) // the caller gets the error that the test asked for
		}
		return n, err
	}
	return f.File.Write(b)
}

// WriteAt implements vfs.File.
func (f *file) WriteAt(b []byte, offset int64) (int, error) {
	size, _ := f.Size() // the write reports what is wrong
	if err := f.fs.check(Op{Name: "write", Path: f.Name(), Size: len(b), InPlace: offset+int64(len(b)) <= size}); err != nil {
		n := 0
		if !errors.Is(err, ErrCrashed) {
			n, _ = f.File.WriteAt(b[:len(b)/2], offset) // the caller gets the error that the test asked for
		}
		return n, err
	}
	return f.File.WriteAt(b, offset)
}

// Sync implements vfs.File.
func (f *file) Sync() error {
	if err := f.fs.before("sync", f.Name(), 0); err != nil {
		return err
	}
	return f.File.Sync()
}

// WriteBack implements vfs.File.
func (f *file) WriteBack(offset, size int64, wait bool) error {
	if err := f.fs.before("writeback", f.Name(), 0); err != nil {
		return err
	}
	return f.File.WriteBack(offset, size, wait)
}

// Truncate implements vfs.File.
func (f *file) Truncate(size int64) error {
	if err := f.fs.before("truncate", f.Name(), 0); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

// Preallocate implements vfs.File.
func (f *file) Preallocate(size int64) error {
	if err := f.fs.before("preallocate", f.Name(), 0); err != nil {
		return err
	}
	return f.File.Preallocate(size)
}
