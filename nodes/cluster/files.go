package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"kvorum/base/vfs"
)

// Files are nodes.conf at each place where the next start may look for it. CONFIG SET dir adds one, and nobody knows whether CONFIG
// REWRITE will follow. Only errors at the present place count: the operator may have left a directory because it fails.
type Files struct {
	syncMu sync.Mutex // held during Sync, and locked before mu

	mu     sync.Mutex // guards the following fields
	places []*File    // the present one is the last
	text   []byte     // the last text
}

// OpenFiles does what OpenFile does. The fsyncs at that path go through disk.
func OpenFiles(disk vfs.FS, path string) (*Files, []byte, error) {
	file, text, err := OpenFile(path)
	if err != nil {
		return nil, nil, err
	}
	file.disk = disk
	return &Files{places: []*File{file}, text: text}, text, nil
}

// Write is File.Write at all places.
func (f *Files) Write(text []byte) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.text = text
	for _, place := range f.places {
		err = place.Write(text)
	}
	return err
}

// Sync is File.Sync at all places.
func (f *Files) Sync() (err error) {
	f.syncMu.Lock()
	defer f.syncMu.Unlock()
	f.mu.Lock()
	places := slices.Clone(f.places)
	f.mu.Unlock()
	for _, place := range places {
		err = place.Sync()
	}
	return err
}

// Move makes a path the present place of the node with an ID. It leaves the file of another node alone. One goroutine at a time calls it.
func (f *Files) Move(path, id string) error {
	file, err := f.open(path, id)
	if err != nil {
		return err
	}

	f.mu.Lock()
	f.places = slices.DeleteFunc(f.places, func(place *File) bool { return place == file })
	if err = file.Write(f.text); err == nil {
		f.places = append(f.places, file)
	} else {
		f.places = slices.Insert(f.places, 0, file)
	}
	f.mu.Unlock()
	return errors.Join(err, f.Sync())
}

// open returns the place with a path, which may be a former one.
func (f *Files) open(path, id string) (*File, error) {
	if there, err := os.Stat(path); err == nil {
		for _, place := range f.places { // only Move changes the list
			if own, err := os.Stat(place.path); err == nil && os.SameFile(own, there) {
				return place, nil
			}
		}
	}

	file, text, err := OpenFile(path)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(text) {
		if bytes.Contains(line, []byte("myself")) && !bytes.HasPrefix(line, []byte(id)) {
			return nil, errors.Join(fmt.Errorf("%s belongs to another node", path), file.Close())
		}
	}
	return file, nil
}

// Close is File.Close at all places.
func (f *Files) Close() (err error) {
	for _, place := range f.places {
		err = errors.Join(err, place.Close())
	}
	return err
}
