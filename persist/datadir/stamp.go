package datadir

import (
	"cmp"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/data/rdb"
)

// Aux names an aux field of the RDB files of servers that keep a record. Other servers ignore it.
const Aux = "kvorum-record"

// sampleBytes is how much of each end of a file a stamp covers. An RDB file begins with its time and offset, and ends with its checksum.
const sampleBytes = 4096

// Stamp identifies a file. The zero value stands for no file.
type Stamp struct {
	Size       int64  `json:"size"`
	Sum        uint32 `json:"sum"`
	ModifiedNs int64  `json:"modifiedNs,omitempty"` // tells a file from its copy, and orders nothing; 0: unknown
}

// StampOf returns the stamp of a file, the zero value if it does not exist.
func StampOf(fsys vfs.FS, path string) Stamp {
	s, _ := readStamp(fsys, path) // the load reports a file that cannot be read
	return s
}

// readStamp returns the stamp of a file. After an error it returns one with which the file passes for another.
func readStamp(fsys vfs.FS, path string) (Stamp, error) {
	info, err := fsys.Stat(path)
	if err != nil {
		return Stamp{}, err
	}
	s := Stamp{Size: info.Size, Sum: 1, ModifiedNs: timesOf(fsys, path).modifiedNs} // an empty file is not the zero value
	if s.Size == 0 {
		return s, nil
	}
	f, err := fsys.Open(path)
	if err != nil {
		return s, err
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose

	sample := make([]byte, min(s.Size, sampleBytes))
	for _, offset := range []int64{0, s.Size - int64(len(sample))} {
		n, readErr := f.ReadAt(sample, offset)
		if n < len(sample) {
			err = cmp.Or(err, readErr)
		}
		s.Sum = crc32.Update(s.Sum, crc32.IEEETable, sample[:n])
	}
	return s, err
}

// matches reports whether a file that was found is the recorded one.
func (s Stamp) matches(found Stamp) bool {
	return s.sameContent(found) && (s.ModifiedNs == 0 || s.ModifiedNs == found.ModifiedNs)
}

func (s Stamp) sameContent(other Stamp) bool { return s.Size == other.Size && s.Sum == other.Sum }

// Stat returns the version that the disk has at a place, without what only a record knows.
func Stat(fsys vfs.FS, p Place) File {
	first, last := ends(fsys, p)
	f := File{Place: p, Stamp: StampOf(fsys, first)}
	if p.IsAOF() {
		f.End = StampOf(fsys, last)
	}
	return f
}

// Identify is Stat for an AOF that must exist. It returns an error if a file cannot be read, where Stat would return a version that no
// start recognizes.
func Identify(d *aof.Dir) (File, error) {
	m, err := d.Load()
	if err != nil {
		return File{}, err
	}
	if m.Empty() {
		return File{}, fs.ErrNotExist
	}

	files := m.Files()
	first, err := readStamp(d.FS, d.Path(files[0].Name))
	if err != nil {
		return File{}, err
	}
	last, err := readStamp(d.FS, d.Path(files[len(files)-1].Name))
	if err != nil {
		return File{}, err
	}
	return File{Place: PlaceOf(d), Stamp: first, End: last}, nil
}

// ends returns the paths of the first and the last file that are loaded from a place.
func ends(fsys vfs.FS, p Place) (first, last string) {
	single := filepath.Join(p.Dir, p.Name) // also the AOF of Redis before 7.0
	if !p.IsAOF() {
		return single, single
	}
	d := p.On(fsys)
	m, err := d.Load()
	if err == nil && !m.Empty() {
		files := m.Files()
		return d.Path(files[0].Name), d.Path(files[len(files)-1].Name)
	}

	// An AOF with a lost or damaged manifest is not absent: the load must report it.
	if incr := anyIncr(d); incr != "" {
		single = incr
	} else if err != nil {
		single = d.Path(d.ManifestName())
	}
	return single, single
}

// anyIncr returns the path of an incr file in the directory of an AOF, "" if there is none.
func anyIncr(d *aof.Dir) string {
	names, _ := d.FS.List(d.Path("")) // the load reports a directory that cannot be read
	for _, name := range slices.Backward(names) {
		if strings.HasPrefix(name, d.Filename+".") && strings.HasSuffix(name, ".incr.aof") {
			return d.Path(name)
		}
	}
	return ""
}

// Modified returns when the data at a place were last written; the zero time if there are none.
func Modified(fsys vfs.FS, p Place) time.Time {
	first, last := ends(fsys, p)
	ns := max(timesOf(fsys, first).modifiedNs, timesOf(fsys, last).modifiedNs)
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns)
}

// times are what the inode of a file says; zero on a simulated file system.
type times struct {
	modifiedNs, changedNs int64
	inode                 Inode
}

func timesOf(fsys vfs.FS, path string) times {
	var st unix.Stat_t
	if info, err := fsys.Stat(path); err != nil || info.ModUnix == 0 || unix.Stat(path, &st) != nil {
		return times{}
	}
	inode := Inode{Number: st.Ino, Mode: uint32(st.Mode), User: st.Uid, Group: st.Gid, Links: uint64(st.Nlink)}
	return times{modifiedNs: st.Mtim.Nano(), changedNs: st.Ctim.Nano(), inode: inode}
}

// head is what the beginning of an RDB file says.
type head struct {
	madeUnix int64 // 0: unknown, or no RDB file
	hasAux   bool
	empty    bool // the file has no data
}

func headOf(fsys vfs.FS, path string) (h head) {
	f, err := fsys.Open(path)
	if err != nil {
		return h
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose

	scan := rdb.NewScanner(io.LimitReader(f, sampleBytes), false)
	scan.SetSize(sampleBytes)
	for {
		it, err := scan.Next()
		switch {
		case err != nil:
			return h
		case it.Kind != rdb.KindAux:
			h.empty = it.Kind == rdb.KindEnd
			return h
		case string(it.Name) == "ctime":
			h.madeUnix, _ = strconv.ParseInt(string(it.Text), 10, 64) // 0 is unknown
		case string(it.Name) == Aux:
			h.hasAux = true
		}
	}
}
