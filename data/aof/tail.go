package aof

import (
	"errors"
	"hash/crc32"
	"io/fs"

	"kvorum/base/vfs"
)

// Tail says how the end of an AOF relates to its history file.
type Tail struct {
	NoHistory bool // there is no history file
	Described bool // the history file is about the last incr file; else the following fields are false
	Recorded  bool // its writer keeps a record of the data directory
	Longer    bool // the incr file has bytes that were not announced
	Shorter   bool // it lacks bytes that were written
	Spliced   bool // it is shorter, yet ends with the last write: something before that was removed
}

// Tail compares the end of the AOF with the history file. Of the incr file it reads one write at most.
func (d *Dir) Tail() Tail {
	data, err := vfs.ReadFile(d.FS, d.Path(d.HistoryName()))
	r, ok := parseHistory(data)
	if !ok {
		return Tail{NoHistory: errors.Is(err, fs.ErrNotExist)}
	}
	m, err := d.Load()
	if err != nil {
		return Tail{}
	}
	file, size, err := d.lastData(m, r.ident.File)
	if err != nil || file != r.ident.File {
		return Tail{}
	}

	t := Tail{Described: true, Recorded: r.recorded, Longer: size > r.next, Shorter: size < r.pos}
	t.Spliced = size < r.next && size != r.pos && d.endsWithLastWrite(file, size, &r)
	return t
}

// endsWithLastWrite reports whether an incr file of some size ends with the last announced write, and not because all writes are alike.
func (d *Dir) endsWithLastWrite(file string, size int64, r *historyRecords) bool {
	const writeBytesMax = 16 << 20
	length := r.lastSize
	if length <= 0 || length > min(size, writeBytesMax) {
		return false
	}
	f, err := d.FS.Open(d.Path(file))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose

	b := make([]byte, length)
	isAt := func(pos int64) bool {
		n, _ := f.ReadAt(b, max(pos, 0)) // the load reports errors
		return pos >= 0 && n == len(b) && crc32.Update(r.lastSum, castagnoli, b) == r.nextSum
	}
	return isAt(size-length) && !isAt(size-2*length)
}
