package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/config"
)

// pageBytes is the longest text that is written in place: a page changes at once or not at all, also if the process is
// killed meanwhile. Only a power failure while the disk writes the page could mix both texts, as in Redis up to 7.0.
const pageBytes = 4096

// File is nodes.conf. The process holds a lock on it, so that two nodes never use the same file.
//
// Write has to be quick: clients wait for it, and event loops call it. A text of up to one page goes to nodes.conf
// itself. A longer one goes to the file of newest, until Sync replaces nodes.conf.
type File struct {
	path string
	disk vfs.FS

	renamed bool // the directory has to be synced, because the name leads to another file than before; only Sync uses it

	mu     sync.Mutex // guards the fields below
	file   *os.File   // nodes.conf, locked; it is never closed before another one has its name: the lock lasts as long as the process
	size   int        // length of nodes.conf, in bytes
	sum    uint32     // checksum of nodes.conf
	newest newest     // has the last text while nodes.conf has an older one
	text   []byte     // text that newest has; nil: nodes.conf has the last text, or is about to get it
	next   []byte     // text of the file that is about to replace nodes.conf; nil: none is
}

// OpenFile locks nodes.conf, makes it if it does not exist, and returns the last text that was written, which is empty
// for a new node. The errors are lines of the log.
func OpenFile(path string) (*File, []byte, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, nil, err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return nil, nil, fmt.Errorf("Can't open %s in order to acquire a lock: %s", path, logx.Reason(err))
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = file.Close() // nothing was written
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, nil, fmt.Errorf("Sorry, the cluster configuration file %s is already used by a different Redis Cluster node. "+
				"Please make sure that different nodes use different cluster configuration files.", path)
		}
		return nil, nil, fmt.Errorf("Impossible to lock %s: %s", path, logx.Reason(err))
	}
	text, err := vfs.ReadLimited(path, config.FileBytesMax)
	f := &File{
		path: path, disk: vfs.OS{}, file: file, size: len(text), sum: checksum(text), renamed: len(text) == 0,
		newest: newest{path: path + newestSuffix},
	}
	if err == nil {
		f.text, err = f.newest.open(text)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("Loading the cluster node config from %s: %s", path, logx.Reason(err))
	}
	if f.text != nil {
		text = f.text
	}
	return f, text, nil
}

// ReadFile returns the text that OpenFile would, without locking or changing anything, so the node may be running.
func ReadFile(path string) ([]byte, error) {
	// In this order: Sync removes the newest text only after nodes.conf has it.
	b, err := os.ReadFile(path + newestSuffix)
	if vfs.Gone(err) != nil {
		return nil, err
	}
	conf, err := vfs.ReadLimited(path, config.FileBytesMax)
	if err != nil {
		return nil, err
	}
	if text := new(newest).find(b, conf); text != nil {
		return text, nil
	}
	return conf, nil
}

// Close gives the lock back. It is for processes that continue after the server, such as tests.
func (f *File) Close() error {
	_ = syscall.Flock(int(f.file.Fd()), syscall.LOCK_UN) // closing is enough, unless a child process has a copy of the descriptor
	return errors.Join(f.newest.close(), f.file.Close())
}

// Write replaces the text. If the process is killed at any moment, OpenFile returns either the old text or the new one.
// Write does not wait for the disk.
func (f *File) Write(text []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := error(nil)
	if len(text) <= pageBytes && f.size <= pageBytes && f.next == nil && f.isThere() {
		if err = f.change(text); err == nil {
			f.text = nil
		}
	} else if err = f.newest.write(text, f.sum, checksum(f.next)); err == nil {
		f.text = text
	}
	return err
}

// change writes a text in place.
func (f *File) change(text []byte) error {
	// A shorter text is followed by empty lines until the file is cut.
	page := append(bytes.Clone(text), bytes.Repeat([]byte{'\n'}, max(f.size-len(text), 0))...)
	if _, err := f.file.WriteAt(page, 0); err != nil {
		return err
	}
	f.size, f.sum = len(text), checksum(text)
	if len(page) == len(text) {
		return nil
	}
	return f.file.Truncate(int64(len(text)))
}

// isThere reports whether the path still leads to the file.
func (f *File) isThere() bool {
	named, err := os.Stat(f.path)
	if err != nil {
		return false
	}
	own, err := f.file.Stat()
	return err == nil && os.SameFile(named, own)
}

// Sync returns when nodes.conf has the last text, and the disk has nodes.conf. Write may be called meanwhile, and Sync
// may not.
func (f *File) Sync() error {
	f.mu.Lock()
	file, text := f.file, f.text
	f.text, f.next = nil, text
	f.mu.Unlock()
	err := error(nil)
	if text == nil {
		err = vfs.Adopt(f.disk, file).Sync()
	} else {
		err = f.replace(text)
	}
	if err == nil && f.renamed {
		err = f.disk.SyncDir(filepath.Dir(f.path))
		f.renamed = err != nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next = nil
	switch {
	case f.text != nil: // there is a newer one
	case err != nil:
		f.text = text
	default:
		err = f.newest.remove()
	}
	return err
}

// replace writes a new file, locks it, and gives it the name of nodes.conf when the disk has it. vfs.Replace would close
// the file, and so release the lock.
func (f *File) replace(text []byte) (err error) {
	tmp := f.path + ".tmp" // a process that was killed may have left one
	next, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, next.Close(), os.Remove(tmp))
		}
	}()
	// The lock belongs to the old file, and not to its name. So the new one gets a lock of its own before it takes
	// the name.
	if err := syscall.Flock(int(next.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return err
	}
	if _, err := next.Write(text); err != nil {
		return err
	}
	if err := next.Sync(); err != nil {
		return err
	}
	if err := os.Rename(tmp, f.path); err != nil {
		return err
	}
	f.mu.Lock()
	old := f.file
	f.file, f.size, f.sum, f.renamed = next, len(text), checksum(text), true
	f.mu.Unlock()
	_ = old.Close() // everything that was written through it is replaced
	return nil
}
