package aof

import (
	"path"
	"strings"
)

// AOFs that a server does not load, because its configuration names another one.

// Other is an AOF with at least one file.
type Other struct {
	Dir
	Changed int64 // Unix time in seconds at which its newest file was changed
}

// Others returns the AOFs beside d: those in its directory, and in the other directories of Root. What cannot be read is left
// out.
func (d *Dir) Others() (list []Other) {
	dirs, _ := d.FS.List(d.Root) // an error leaves the list empty
	for _, dir := range dirs {
		if info, err := d.FS.Stat(path.Join(d.Root, dir)); err != nil || !info.Dir {
			continue
		}
		names, _ := d.FS.List(path.Join(d.Root, dir)) // an error leaves the list empty
		for _, name := range names {
			prefix, ok := strings.CutSuffix(name, manifestSuffix)
			other := Other{Dir: Dir{FS: d.FS, Root: d.Root, Name: dir, Filename: prefix}}
			if !ok || other.Dir == *d || strings.HasPrefix(name, tempPrefix) {
				continue
			}
			m, err := other.Load()
			if err != nil || m.Empty() {
				continue
			}
			for _, f := range m.Files() {
				if info, err := d.FS.Stat(other.Path(f.Name)); err == nil {
					other.Changed = max(other.Changed, info.ModUnix)
				}
			}
			list = append(list, other)
		}
	}
	return list
}

// Orphan returns the name of an incr file with data that m does not name, "" if there is none. The manifest was lost
// then: a crash while an AOF begins leaves no such file.
func (d *Dir) Orphan(m *Manifest) string {
	names, _ := d.FS.List(d.Path("")) // an error leaves the list empty
	for _, name := range names {
		if !strings.HasPrefix(name, d.Filename+".") || !strings.HasSuffix(name, incrSuffix+aofSuffix) || m.names(name) {
			continue
		}
		if info, err := d.FS.Stat(d.Path(name)); err == nil && info.Size > 0 {
			return name
		}
	}
	return ""
}

// names reports whether the manifest has a line for a file.
func (m *Manifest) names(file string) bool {
	for _, list := range [][]File{m.Files(), m.History} {
		for _, f := range list {
			if f.Name == file {
				return true
			}
		}
	}
	return false
}
