package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"kvorum/base/vfs"
	rules "kvorum/rules/quorum"
)

// stateFile is the file that min-sync-file names.
type stateFile struct {
	fs        vfs.FS
	dir, name string
}

func (f *stateFile) path() string { return filepath.Join(f.dir, f.name) }

// read returns the state in the file, zero if there is no file.
func (f *stateFile) read() (rules.State, error) {
	text, err := vfs.ReadFile(f.fs, f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return rules.State{}, nil
	}
	var state rules.State
	if err == nil {
		state, err = rules.ParseState(text)
	}
	if err != nil {
		return state, fmt.Errorf("The file %s, which says what this server has promised its group (min-sync-replicas), cannot be used: %w. "+
			"If you remove it, the server joins as a new member", f.path(), err)
	}
	return state, nil
}

// write replaces the file, and returns when the disk has the new one. A state without ID removes the file.
func (f *stateFile) write(s *rules.State) (err error) {
	if s.ID == "" {
		err = vfs.Gone(f.fs.Remove(f.path()))
	} else if err = vfs.WriteFile(f.fs, f.path()+".new", s.Text()); err == nil {
		err = f.fs.Rename(f.path()+".new", f.path())
	}
	if err != nil {
		return err
	}
	return f.fs.SyncDir(f.dir)
}
