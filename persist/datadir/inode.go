package datadir

import (
	"path/filepath"

	"kvorum/base/vfs"
)

// Inode has the attributes of a file whose change moves its ctime, although nobody has replaced the file. The zero value says nothing.
type Inode struct {
	Number uint64 `json:"number"`
	Mode   uint32 `json:"mode"`
	User   uint32 `json:"user"`
	Group  uint32 `json:"group"`
	Links  uint64 `json:"links"`
}

// explains reports whether the recorded file is still there, and has another mode, owner or link count now.
func (i Inode) explains(now Inode) bool { return i.Number != 0 && i.Number == now.Number && i != now }

// NoteInodes is called before each write of the record. A ctime is compared with that of the record, so only later changes explain it.
func (r *Record) NoteInodes(fsys vfs.FS) {
	for i := range r.Files {
		f := &r.Files[i]
		if timesOf(fsys, f.Dir) == (times{}) {
			continue
		}
		first, _ := ends(fsys, f.Place)
		f.Inode = timesOf(fsys, first).inode
	}
}

// linkedByOthers reports whether a file of a place has further names, apart from the one under which a recovery has kept it.
func linkedByOthers(fsys vfs.FS, p Place, path string) bool {
	kept := p.BeforeRecovery().Path()
	if p.IsAOF() {
		kept = filepath.Join(kept, filepath.Base(path))
	}
	own := uint64(1)
	if SameFile(fsys, path, kept) {
		own++
	}
	return timesOf(fsys, path).inode.Links > own
}

// SameFile reports whether two paths in one file system are hard links to one file.
func SameFile(fsys vfs.FS, a, b string) bool {
	number := timesOf(fsys, a).inode.Number
	return number != 0 && number == timesOf(fsys, b).inode.Number
}
