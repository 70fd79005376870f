// Package vfs is the file system for the parts of the server that keep data on disk. It has few
// operations, and tests can make each of them fail or be the last one before a crash. OS is the
// real file system; Mem is one in memory that can crash; package errfs adds errors to either.
//
//	Create, Write, Sync, Close, Rename, SyncDir    how to replace a file safely
//
// Programs, which have only the real file system, call Replace for these steps.
//
// Names are paths with slashes. Relative ones are relative to the working directory of the
// process (OS), or to a working directory that is not the root (Mem).
//
// A crash leaves what POSIX promises and no more. V1: bytes of a file survive once Sync has
// returned; of later writes any beginning may survive. V2: the creation, renaming or removal of a
// name survives once SyncDir of its directory has returned; of later changes in this directory, in
// their order, any beginning may survive. V3: Rename replaces the old file in one step: a reader
// finds either the old file or the new one.
//
// Who may call what: any goroutine. A File belongs to one goroutine at a time, with two
// exceptions: ReadAt may run at any time, and Sync, WriteBack and Forget may run during a Write
// of another goroutine.
//
// Errors are those of the system (io/fs.PathError with an errno inside), so errors.Is(err,
// fs.ErrNotExist) and the messages of errno work with every FS.
package vfs

import (
	"errors"
	"io"
	"io/fs"
)

// ErrLocked says that another File, of this process or another one, holds the lock.
var ErrLocked = errors.New("the file is locked")

// FS is a file system.
type FS interface {
	// Open opens a file for reading.
	Open(name string) (File, error)
	// Create makes a new file, or empties an existing one, for reading and writing.
	Create(name string) (File, error)
	// Append opens a file for writing at its end, and makes it if it does not exist.
	Append(name string) (File, error)
	// Edit opens an existing file for reading and writing, from its beginning.
	Edit(name string) (File, error)
	// Rename gives a file another name. A file that had this name is replaced.
	Rename(from, to string) error
	// Link gives a file a second name. It returns fs.ErrExist if the name is in use. Some file
	// systems do not support it.
	Link(from, to string) error
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// Mkdir makes a directory. It is no error if the directory exists.
	Mkdir(name string) error
	// List returns the names in a directory, sorted.
	List(name string) ([]string, error)
	// Stat describes a file or a directory.
	Stat(name string) (Info, error)
	// Touch sets the modification time of an existing file to the present, by the clock of the file system.
	Touch(name string) error
	// SyncDir brings the names in a directory to the disk, if the file system supports it.
	SyncDir(name string) error
}

// File is an open file. Read and Write share one position. A file opened with Append is always
// written at its end.
type File interface {
	io.Reader
	io.ReaderAt
	io.Writer
	// WriteAt writes at an offset. It fails for a file opened with Append.
	io.WriterAt
	io.Closer
	// Name returns the path with which the file was opened.
	Name() string
	// Size returns the length in bytes.
	Size() (int64, error)
	// Sync brings the written bytes to the disk, and what the file system needs to read them
	// again.
	Sync() error
	// WriteBack starts to bring size bytes, from an offset on, to the disk, so that a later Sync
	// has little to do. With wait it returns when they are there. It promises nothing about a
	// crash. An error means that bytes may be lost; a later Sync may not report it again.
	// WriteBack may run during a Write.
	WriteBack(offset, size int64, wait bool) error
	// Forget tells the system that size bytes, from an offset on, will not be read soon: it need
	// not keep those that are on the disk in memory. The content of the file does not change.
	// Forget may do nothing.
	Forget(offset, size int64)
	// Lock takes the lock of the file for this File until it is closed or the process ends, in
	// whatever way. The lock does not prevent reading and writing: it works only between programs
	// that call Lock. Errors: ErrLocked; others if the file system has no locks.
	Lock() error
	// Truncate changes the file's size to size bytes: it cuts the end or appends zeros.
	Truncate(size int64) error
	// Preallocate reserves disk space for size bytes from the beginning of the file. The file's
	// size does not change. It does nothing if the system does not support it.
	Preallocate(size int64) error
}

// Info describes a file.
type Info struct {
	Size    int64 // bytes
	Dir     bool
	Mode    fs.FileMode // permission bits
	ModUnix int64       // modification time, Unix seconds; 0 for Mem
}

// ReadFile returns the bytes of a file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	return data, errors.Join(err, f.Close())
}

// WriteFile makes or replaces a file and brings its bytes to the disk. Its name needs a SyncDir.
func WriteFile(fsys FS, name string, data []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return err
}

// Exists reports whether a file or directory with this name exists.
func Exists(fsys FS, name string) bool {
	_, err := fsys.Stat(name)
	return err == nil
}
