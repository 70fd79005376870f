package datadir

import (
	"path/filepath"

	"kvorum/base/vfs"
)

// IsEmpty reports whether the start is known to load no keys. An AOF with commands counts as data, whatever they do.
func (s *State) IsEmpty(fsys vfs.FS) bool {
	isBlank := func(path string) bool { return StampOf(fsys, path).Size == 0 || headOf(fsys, path).empty }
	if !s.Source.IsAOF() {
		return isBlank(s.Source.Path())
	}

	d := s.Source.On(fsys)
	m, err := d.Load()
	if err != nil || m.Empty() {
		return false
	}
	for _, f := range m.Files() {
		path := d.Path(f.Name)
		hasCommands := filepath.Ext(path) != ".rdb" && StampOf(fsys, path).Size > 0 // perhaps behind an RDB preamble
		if hasCommands || !isBlank(path) {
			return false
		}
	}
	return true
}
