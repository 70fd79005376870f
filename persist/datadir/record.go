package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/base/vfs"
	"kvorum/config"
	"kvorum/data/aof"
)

// NamePattern matches the records of all ports.
const NamePattern = "kvorum-*.json"

const (
	format         = 1
	recordBytesMax = 1 << 20
)

// Layout says where a configuration puts the files of a server.
type Layout struct {
	Record, RDB, AOF Place
}

// LayoutOf returns the layout of a configuration.
func LayoutOf(cfg *config.Config) Layout {
	dir := cmp.Or(cfg.String("dir"), ".")
	port := cmp.Or(cfg.Int("port"), cfg.Int("tls-port")) // several servers may share a directory
	return Layout{
		Record: Place{Dir: dir, Name: fmt.Sprintf("kvorum-%d.json", port)},
		RDB:    Place{Dir: dir, Name: cfg.String("dbfilename")},
		AOF:    Place{Dir: dir, AOFDir: cfg.String("appenddirname"), Name: cfg.String("appendfilename")},
	}
}

// Place names a file, or an AOF as a whole.
type Place struct {
	Dir    string `json:"dir"`
	AOFDir string `json:"aofDir,omitempty"` // appenddirname; "" for a single file
	Name   string `json:"name"`
}

// PlaceOf returns the place of an AOF.
func PlaceOf(d *aof.Dir) Place { return Place{Dir: d.Root, AOFDir: d.Name, Name: d.Filename} }

// IsAOF reports whether the place is that of an AOF.
func (p Place) IsAOF() bool { return p.AOFDir != "" }

// Path returns the path of the file, or of the directory of the AOF.
func (p Place) Path() string { return filepath.Join(p.Dir, cmp.Or(p.AOFDir, p.Name)) }

// In returns the same name in another data directory.
func (p Place) In(dir string) Place {
	p.Dir = dir
	return p
}

// On returns the AOF at the place.
func (p Place) On(fsys vfs.FS) *aof.Dir {
	return &aof.Dir{FS: fsys, Root: p.Dir, Name: p.AOFDir, Filename: p.Name}
}

// File is one version of an RDB file or an AOF.
type File struct {
	Place
	Stamp      Stamp `json:"stamp,omitzero"` // of an AOF: of its first file. Zero: there is no file
	Generation int64 `json:"generation,omitempty"`
	Inode      Inode `json:"inode,omitzero"`    // of the file that Stamp is about, when the record was written
	Adopted    bool  `json:"adopted,omitempty"` // the server has found the file at a start, and has not written it

	// The other fields concern an AOF.
	End   Stamp `json:"end,omitzero"`    // of its last file; zero while a server appends to it
	Live  bool  `json:"live,omitempty"`  // it has got every write until now, or until the server ended
	Saved bool  `json:"saved,omitempty"` // the final snapshot has the same data
	Moved bool  `json:"moved,omitempty"` // a copy in another directory has continued it
	// Unconfigured says that CONFIG SET has enabled the AOF, while the configuration says appendonly no.
	Unconfigured bool `json:"unconfigured,omitempty"`
}

// Exists reports whether this version is a file, and not the absence of one.
func (f *File) Exists() bool { return f.Stamp != Stamp{} }

// Record is the content of the record.
type Record struct {
	Format    int    `json:"format"`
	Dir       string `json:"dir"`                 // where it was written; if it lies elsewhere, the directory was copied or moved
	WrittenNs int64  `json:"writtenNs,omitempty"` // its modification time; if it has another, so have the data files
	Run       string `json:"run,omitempty"`       // the same in all records that one server leaves after CONFIG SET dir or port
	WorkDir   string `json:"workDir,omitempty"`   // the last value of dir
	Boot      string `json:"boot,omitempty"`      // the kernel's boot ID
	Always    bool   `json:"always,omitempty"`    // every write was fsynced before its reply
	Restored  bool   `json:"restored,omitempty"`  // the files are an operator's, and no server has finished loading them

	// OwnerToken is a random name that stays as long as each start loads the undamaged AOF of the run before. Versions up to 0.3.0 drop it
	// when they start. The group file of an intact member refers to it.
	OwnerToken string `json:"custody,omitempty"`

	Files       []File      `json:"files,omitempty"` // a place without an entry has no file
	Replication Replication `json:"replication,omitzero"`
}

// Needed reports whether the record says anything that a start needs.
func (r *Record) Needed() bool {
	return r.Replication.needsRecord() || slices.ContainsFunc(r.Files, func(f File) bool { return f.Exists() })
}

// At returns the newest version at a place, nil if there is no entry.
func (r *Record) At(p Place) *File {
	for i := range slices.Backward(r.Files) {
		if r.Files[i].Place == p {
			return &r.Files[i]
		}
	}
	return nil
}

// Announce adds a version that is about to replace the one at its place (D1).
func (r *Record) Announce(f File) {
	if r.At(f.Place) == nil {
		r.Files = append(r.Files, File{Place: f.Place})
	}
	r.Files = append(r.Files, f)
}

// Settle drops the versions at a place that the disk does not have, given the stamp of what it has.
func (r *Record) Settle(p Place, found Stamp) {
	kept, ok := r.version(p, found)
	r.Files = slices.DeleteFunc(r.Files, func(f File) bool { return f.Place == p })
	if ok && kept.Exists() {
		r.Files = append(r.Files, kept)
	}
}

// version returns the newest version at a place that has a stamp.
func (r *Record) version(p Place, found Stamp) (f File, ok bool) {
	for _, f := range slices.Backward(r.Files) {
		if f.Place == p && f.Stamp.matches(found) {
			return f, true
		}
	}
	return File{Place: p}, r.At(p) == nil && found == Stamp{}
}

// Generation returns the highest generation of any file.
func (r *Record) Generation() (highest int64) {
	for _, f := range r.Files {
		highest = max(highest, f.Generation)
	}
	return highest
}

// read returns the record at a place, adapted to a directory that was copied; nil if there is none.
func read(fsys vfs.FS, at Place) (*Record, error) {
	f, err := fsys.Open(at.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose

	r := new(Record)
	if err := json.NewDecoder(io.LimitReader(f, recordBytesMax)).Decode(r); err != nil {
		return nil, err
	}
	if r.Format != format {
		return nil, fmt.Errorf("unknown format %d", r.Format)
	}

	if !SameDir(r.Dir, at.Dir) { // a copy must not lead to the files of the original
		r.Files = slices.DeleteFunc(r.Files, func(f File) bool { return f.Dir != r.Dir })
	}
	if r.WorkDir == r.Dir {
		r.WorkDir = at.Dir
	}
	hasNewTimes := timesOf(fsys, at.Path()).modifiedNs != r.WrittenNs
	for i := range r.Files {
		f := &r.Files[i]
		if f.Dir == r.Dir {
			f.Dir = at.Dir
		}
		if hasNewTimes {
			f.Stamp.ModifiedNs, f.End.ModifiedNs = 0, 0
		}
	}
	return r, nil
}

// SameDir reports whether two paths name one directory.
func SameDir(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// Write replaces the record at a place atomically and durably. Until the returned file is closed, its lock tells other servers in the
// directory that the record is in use.
func (r Record) Write(fsys vfs.FS, at Place) (vfs.File, error) {
	temp := at.Path() + ".new"
	if vfs.Exists(fsys, temp) {
		_ = fsys.Remove(temp) // it may be another user's; Create reports what matters
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return nil, err
	}
	_ = f.Lock() // without locks, a new server on the same data files takes the record over

	r.Format, r.Dir, r.WrittenNs = format, at.Dir, timesOf(fsys, temp).modifiedNs
	err = r.fill(f)
	if err == nil {
		err = fsys.Rename(temp, at.Path())
	}
	if err == nil {
		err = fsys.SyncDir(at.Dir)
	}
	if err != nil {
		_, _ = f.Close(), fsys.Remove(temp) // the first error is the one to report
		return nil, err
	}
	return f, nil
}

// fill writes the record to a new file, and fsyncs it.
func (r *Record) fill(f vfs.File) error {
	text := json.NewEncoder(f)
	text.SetIndent("", "\t")
	if err := text.Encode(r); err != nil {
		return err
	}
	if r.WrittenNs != 0 {
		_ = os.Chtimes(f.Name(), time.Time{}, time.Unix(0, r.WrittenNs)) // after an error, files are compared by content only
	}
	return f.Sync()
}

// inUse reports whether a running server holds the record at a place.
func inUse(fsys vfs.FS, at Place) bool {
	f, err := fsys.Open(at.Path())
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // nothing was written
	return errors.Is(f.Lock(), vfs.ErrLocked)
}

// BootID returns what tells this run of the kernel from all others, "" if it is unknown.
func BootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // other systems than Linux have none
	return strings.TrimSpace(string(id))
}
