package aof

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"

	"kvorum/base/vfs"
)

// The history file tells which replication ID the AOF belongs to: when the first so many bytes
// of the newest incr file have been executed, the data are the state of that ID at a certain
// offset. The file lies beside the files of the AOF and is not in the manifest, so the AOF itself
// stays what any Redis server writes, and servers that do not know the history file ignore it.
//
//	| head: 64 bytes, in place | identity: 1024 | mark 0 | mark 1 | ...   64 bytes each
//
//	mark       at byte Pos of the incr file, the replication stream is at Offset of a replication ID;
//	           the bytes from there to the next mark are the stream itself, byte for byte,
//	           except for annotation lines (#...)
//	head       count of marks, present size of the incr file, and its size after the next write; a flag
//	           after an orderly end
//	identity   name of the incr file, name and size of the base file before it; releases without a record of the data directory
//	           add the connected replicas until an orderly end
//
// P1: the head is written before the bytes that it announces. P2: a mark is written before the head
// that counts it. P3: each mark, the head and the identity end with a checksum that begins with the
// nonce of this history file, so that they never match records of an older file. P4: each mark and
// the head contain the checksum of the incr file from the first mark up to their position.
//
// So the history file is believed only if the incr file has the content that the checksums say (P4)
// and is not longer than announced: bytes that another server appended have no known replication ID. While
// the incr file has no bytes to compare, the names and sizes of the identity must match instead.
// After an orderly end the AOF is on the disk, so an incr file that is shorter has been edited, and has no known replication ID either.
// After an error of any operation on the history file it is given up. With appendfsync everysec it is
// synced before and after the AOF, so that after a power failure it covers all that the disk has of the
// AOF, unless the power failed during a sync. A history file that is older than the AOF claims nothing.

// Sizes of the records of a history file, in bytes, and other parts of its format.
const (
	historySuffix     = ".history"
	historyHead       = 64
	historyIdent      = 1024
	historyMark       = 64
	historyIDSize     = 40
	historyMagic      = "KVHIST1\n"
	historyEnded      = "FINISHED" // at historyEndedAt of the head; otherwise these bytes describe the last write
	historyEndedAt    = 48
	historyRecorded   = "RCRD" // at historyRecordedAt of the head: the server keeps a record of its data directory
	historyRecordedAt = 56
	historyMarksAt    = historyHead + historyIdent
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Mark says that the replication stream of ID is at Offset where the incr file is at byte
// Pos.
type Mark struct {
	Pos, Offset int64
	ID          string
	sum         uint32 // checksum of the incr file from the first mark to Pos
}

// Identity tells one incr file from others while it is empty.
type Identity struct {
	File     string // name of the incr file
	Base     string // name of the base file before it
	BaseSize int64  // bytes
}

// Identify returns the identity of the incr file called file, which follows the base file of m.
func (d *Dir) Identify(m *Manifest, file string) Identity {
	id := Identity{File: file}
	if m.Base != nil {
		id.Base = m.Base.Name
		if info, err := d.FS.Stat(d.Path(id.Base)); err == nil {
			id.BaseSize = info.Size
		}
	}
	return id
}

// HistoryName returns the name of the history file.
func (d *Dir) HistoryName() string { return d.Filename + historySuffix }

// DropHistory removes the history file if there is one.
func (d *Dir) DropHistory() error {
	name := d.Path(d.HistoryName())
	if !vfs.Exists(d.FS, name) {
		return nil
	}
	return failed("Can't remove the AOF history file", d.HistoryName(), d.FS.Remove(name))
}

// FileHistory is what the history file says about one incr file.
type FileHistory struct {
	File     string
	Marks    []Mark
	Replicas []string // replicas that were connected when the server ended without notice

	ident Identity
	nonce uint64 // nonce of the history file
	size  int64  // bytes of the incr file when it was verified
	sum   uint32 // checksum of the incr file from the first mark to size
}

// HistoryWriter writes the history file. Not safe for concurrent use, except for Sync, which may run during any other
// method.
type HistoryWriter struct {
	f      vfs.File
	nonce  uint64 // number that no other history file had; part of every checksum
	count  int    // marks in the file
	last   Mark   // newest mark
	pos    int64  // end of the incr file
	sum    uint32 // checksum of the incr file from the first mark to pos
	wasPos int64  // pos before the newest announced write
	wasSum uint32 // sum before the newest announced write
	ended  bool

	ident Identity
	buf   [historyMark]byte
}

// BeginHistory replaces the history file. The incr file that ident describes has pos bytes, and
// ends where the stream of the replication ID id is at offset. nonce is a number that was never used before.
func (d *Dir) BeginHistory(nonce uint64, ident Identity, pos int64, id string, offset int64) (*HistoryWriter, error) {
	f, err := d.FS.Create(d.Path(d.HistoryName()))
	if err != nil {
		return nil, err
	}
	h := &HistoryWriter{f: vfs.ClosedAfterSync(f), nonce: nonce, pos: pos, wasPos: pos}
	if err = h.Identify(ident); err == nil {
		err = h.Mark(id, offset)
	}
	if err != nil {
		_ = f.Close() // the first error is the one to report
		return nil, err
	}
	return h, nil
}

// ContinueHistory continues the history file that p was read from. The incr file was loaded up to
// byte pos, which is the end of a command. Marks behind pos are dropped.
func (d *Dir) ContinueHistory(p *FileHistory, pos int64) (*HistoryWriter, error) {
	for len(p.Marks) > 0 && p.Marks[len(p.Marks)-1].Pos > pos {
		p.Marks = p.Marks[:len(p.Marks)-1]
	}
	if len(p.Marks) == 0 {
		return nil, errors.New("aof: the history begins behind the end of the file")
	}
	if pos != p.size {
		var err error
		p.sum, err = sumOf(d.FS, d.Path(p.File), p.Marks[0].Pos, pos)
		if err != nil {
			return nil, err
		}
	}
	f, err := d.FS.Edit(d.Path(d.HistoryName()))
	if err != nil {
		return nil, err
	}
	h := &HistoryWriter{f: vfs.ClosedAfterSync(f), nonce: p.nonce, count: len(p.Marks), last: p.Marks[len(p.Marks)-1], pos: pos, sum: p.sum, ident: p.ident}
	h.wasPos = pos
	if err := h.head(pos, h.sum); err != nil {
		_ = f.Close() // the first error is the one to report
		return nil, err
	}
	return h, nil
}

// CopyTo copies the history file from one AOF to a copy of that AOF, and returns what continues it there. It returns nil after an
// error, and if h is nil.
func (h *HistoryWriter) CopyTo(from, to *Dir) *HistoryWriter {
	if h == nil {
		return nil
	}
	data, err := vfs.ReadFile(from.FS, from.Path(from.HistoryName()))
	if err != nil || vfs.WriteFile(to.FS, to.Path(to.HistoryName()), data) != nil {
		return nil
	}
	f, err := to.FS.Edit(to.Path(to.HistoryName()))
	if err != nil {
		return nil
	}
	moved := *h
	moved.f = vfs.ClosedAfterSync(f)
	return &moved
}

// Last returns the newest mark.
func (h *HistoryWriter) Last() Mark { return h.last }

// Marks returns the count of marks in the file.
func (h *HistoryWriter) Marks() int { return h.count }

// Mark records that at the present end of the incr file, which is the end of a command, the
// replication stream of the replication ID id is at offset.
func (h *HistoryWriter) Mark(id string, offset int64) error {
	if h.count == 0 || h.last.Pos != h.pos {
		h.count++
	}
	h.last = Mark{Pos: h.pos, Offset: offset, ID: id, sum: h.sum}
	b := h.buf[:0]
	b = binary.LittleEndian.AppendUint64(b, uint64(h.pos))
	b = binary.LittleEndian.AppendUint64(b, uint64(offset))
	b = append(b, id...)
	b = binary.LittleEndian.AppendUint32(b[:16+historyIDSize], h.sum)
	if _, err := h.f.WriteAt(h.sealed(b), historyMarksAt+int64(h.count-1)*historyMark); err != nil {
		return err
	}
	return h.head(h.pos, h.sum)
}

// End records an orderly end: the incr file is complete, and no replica has more than it. Only Sync and Close may follow.
func (h *HistoryWriter) End() error {
	h.ended = true
	return errors.Join(h.Identify(h.ident), h.head(h.pos, h.sum))
}

// Announce records that b is about to be appended to the incr file.
func (h *HistoryWriter) Announce(b []byte) error {
	h.wasPos, h.wasSum = h.pos, h.sum
	pos, sum := h.pos+int64(len(b)), crc32.Update(h.sum, castagnoli, b)
	err := h.head(pos, sum)
	h.pos, h.sum = pos, sum
	return err
}

// Unannounce takes back the newest Announce: nothing of its bytes was written.
func (h *HistoryWriter) Unannounce() { h.pos, h.sum = h.wasPos, h.wasSum }

// head writes the head of the history file. next and nextSum are the size and the checksum of the
// incr file after the announced write.
func (h *HistoryWriter) head(next int64, nextSum uint32) error {
	b := append(h.buf[:0], historyMagic...)
	b = binary.LittleEndian.AppendUint64(b, h.nonce)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.count))
	b = binary.LittleEndian.AppendUint64(b, uint64(h.pos))
	b = binary.LittleEndian.AppendUint64(b, uint64(next))
	b = binary.LittleEndian.AppendUint32(b, h.sum)
	b = binary.LittleEndian.AppendUint32(b, nextSum)
	b = binary.LittleEndian.AppendUint32(b, uint32(next-h.wasPos))
	_ = binary.LittleEndian.AppendUint32(b, h.wasSum) // written into h.buf, where sealed adds the checksum of the head
	copy(h.buf[historyRecordedAt:], historyRecorded)
	if h.ended {
		copy(h.buf[historyEndedAt:], historyEnded)
	}
	_, err := h.f.WriteAt(h.sealed(h.buf[:historyHead-4]), 0)
	return err
}

// Identify replaces the identity in the history file.
func (h *HistoryWriter) Identify(ident Identity) error {
	h.ident = ident
	b := binary.LittleEndian.AppendUint64(nil, uint64(ident.BaseSize))
	b = append(append(b, ident.File...), 0)
	b = append(append(b, ident.Base...), 0)
	if len(b) > historyIdent-4 {
		return errors.New("aof: the names of files are too long")
	}
	b = append(b, make([]byte, historyIdent-4-len(b))...)
	_, err := h.f.WriteAt(h.sealed(b), historyHead)
	return err
}

// sealed appends the checksum of the record b to it.
func (h *HistoryWriter) sealed(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, recordSum(h.nonce, b))
}

func recordSum(nonce uint64, b []byte) uint32 {
	var n [8]byte
	binary.LittleEndian.PutUint64(n[:], nonce)
	return crc32.Update(crc32.Checksum(n[:], castagnoli), castagnoli, b)
}

// Sync brings the history file to the disk.
func (h *HistoryWriter) Sync() error { return h.f.Sync() }

// Close closes the history file.
func (h *HistoryWriter) Close() error { return h.f.Close() }

// sumOf returns the checksum of the bytes [from, to) of a file.
func sumOf(disk vfs.FS, path string, from, to int64) (uint32, error) {
	f, err := disk.Open(path)
	if err != nil {
		return 0, err
	}
	sum := crc32.New(castagnoli)
	_, err = io.Copy(sum, io.NewSectionReader(f, from, to-from))
	return sum.Sum32(), errors.Join(err, f.Close())
}

// Altered reports whether the last incr file with data contradicts a checksum of the history file, however old that is: the
// incr file is damaged then, or has been edited.
func (d *Dir) Altered(m *Manifest) bool {
	data, err := vfs.ReadFile(d.FS, d.Path(d.HistoryName()))
	r, ok := parseHistory(data)
	if err != nil || !ok {
		return false
	}
	p := &FileHistory{Marks: r.marks}
	p.File, p.size, err = d.lastData(m, r.ident.File)
	if err != nil || p.File != r.ident.File || p.size < r.marks[0].Pos {
		return false
	}
	_, err = d.verify(p, r)
	return err == nil && len(p.Marks) == 0
}

// ReadHistory returns what the history file says about the last incr file with data, or nil if it
// says nothing reliable. The error comes from reading files.
func (d *Dir) ReadHistory(m *Manifest) (*FileHistory, error) {
	data, err := vfs.ReadFile(d.FS, d.Path(d.HistoryName()))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, failed("Can't read the AOF history file", d.HistoryName(), err)
	}
	r, ok := parseHistory(data)
	if !ok {
		return nil, nil
	}
	p := &FileHistory{nonce: r.nonce, Marks: r.marks, Replicas: r.replicas, ident: r.ident}
	if p.File, p.size, err = d.lastData(m, r.ident.File); err != nil || p.File == "" {
		return nil, err
	}
	if p.size > r.next || p.size < r.marks[0].Pos || r.ended && p.size < r.pos {
		return nil, nil
	}
	shown, err := d.verify(p, r)
	if err != nil || !shown && r.ident != d.Identify(m, p.File) {
		return nil, err
	}
	if len(p.Marks) == 0 {
		return nil, nil
	}
	return p, nil
}

// historyRecords is the content of a history file.
type historyRecords struct {
	nonce        uint64
	marks        []Mark
	pos, next    int64  // size of the incr file: present, and after the announced write
	sum, nextSum uint32 // checksums of the incr file up to pos and up to next
	lastSize     int64  // of the write that ends at next; 0: unknown
	lastSum      uint32 // checksum up to its beginning
	ended        bool
	recorded     bool
	ident        Identity
	replicas     []string
}

func parseHistory(data []byte) (r historyRecords, ok bool) {
	if len(data) < historyMarksAt || string(data[:len(historyMagic)]) != historyMagic {
		return r, false
	}
	r.nonce = binary.LittleEndian.Uint64(data[8:])
	intact := func(b []byte) bool {
		n := len(b) - 4
		return binary.LittleEndian.Uint32(b[n:]) == recordSum(r.nonce, b[:n])
	}
	head, ident := data[:historyHead], data[historyHead:historyMarksAt]
	marks := data[historyMarksAt:]
	count := binary.LittleEndian.Uint64(head[16:])
	if !intact(head) || !intact(ident) || count == 0 || count > uint64(len(marks)/historyMark) {
		return r, false
	}
	r.pos, r.next = int64(binary.LittleEndian.Uint64(head[24:])), int64(binary.LittleEndian.Uint64(head[32:]))
	r.sum, r.nextSum = binary.LittleEndian.Uint32(head[40:]), binary.LittleEndian.Uint32(head[44:])
	r.ended = bytes.HasPrefix(head[historyEndedAt:], []byte(historyEnded))
	r.recorded = bytes.HasPrefix(head[historyRecordedAt:], []byte(historyRecorded))
	if r.recorded && !r.ended {
		r.lastSize, r.lastSum = int64(binary.LittleEndian.Uint32(head[historyEndedAt:])), binary.LittleEndian.Uint32(head[historyEndedAt+4:])
	}
	r.ident.BaseSize = int64(binary.LittleEndian.Uint64(ident))
	words := bytes.SplitN(ident[8:], []byte{0}, 3)
	if len(words) != 3 {
		return r, false
	}
	r.ident.File, r.ident.Base = string(words[0]), string(words[1])
	for name := range bytes.SplitSeq(words[2][:len(words[2])-4], []byte{0}) {
		if len(name) > 0 {
			r.replicas = append(r.replicas, string(name))
		}
	}
	for i := range int(count) {
		b := marks[i*historyMark : (i+1)*historyMark]
		if !intact(b) {
			return r, false
		}
		r.marks = append(r.marks, Mark{
			Pos: int64(binary.LittleEndian.Uint64(b)), Offset: int64(binary.LittleEndian.Uint64(b[8:])),
			ID: string(b[16 : 16+historyIDSize]), sum: binary.LittleEndian.Uint32(b[16+historyIDSize:]),
		})
	}
	return r, true
}

// lastData returns the file that the AOF ends with: the last incr file that is not empty, or the
// empty incr file called name if it comes later.
func (d *Dir) lastData(m *Manifest, name string) (file string, size int64, err error) {
	for i := len(m.Incr) - 1; i >= 0; i-- {
		f := m.Incr[i].Name
		info, err := d.FS.Stat(d.Path(f))
		if err != nil {
			return "", 0, failed("Unable to obtain the AOF file", f, err)
		}
		if info.Size > 0 || f == name {
			return f, info.Size, nil
		}
	}
	return "", 0, nil
}

// verify compares the incr file with the checksums, and reports whether there were bytes to
// compare. Marks behind the end of the file are dropped. If a checksum differs, p has no marks
// afterwards.
func (d *Dir) verify(p *FileHistory, r historyRecords) (shown bool, err error) {
	f, err := d.FS.Open(d.Path(p.File))
	if err != nil {
		return false, failed("Can't open the append-only file", p.File, err)
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose
	start := r.marks[0].Pos
	at, sum := start, crc32.New(castagnoli)
	const readBytes = 256 << 10
	in, buf := bufio.NewReaderSize(io.NewSectionReader(f, start, p.size-start), readBytes), make([]byte, readBytes)
	check := func(pos int64, want uint32) bool {
		if pos < at || pos > p.size {
			return pos > p.size
		}
		if _, err = io.CopyBuffer(sum, io.LimitReader(in, pos-at), buf); err != nil {
			return false
		}
		at = pos
		shown = shown || at > start
		return sum.Sum32() == want
	}
	points := append(append([]Mark(nil), r.marks...), Mark{Pos: r.pos, sum: r.sum}, Mark{Pos: r.next, sum: r.nextSum})
	for _, c := range points {
		if !check(c.Pos, c.sum) {
			p.Marks = nil
			return false, err
		}
	}
	known := shown
	if !check(p.size, 0) && err != nil {
		return false, err
	}
	shown = known // the bytes behind the last checksum were not compared
	p.sum = sum.Sum32()
	for len(p.Marks) > 0 && p.Marks[len(p.Marks)-1].Pos > p.size {
		p.Marks = p.Marks[:len(p.Marks)-1]
	}
	return shown, nil
}
