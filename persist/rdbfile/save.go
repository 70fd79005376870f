package rdbfile

import (
	"io"
	"runtime"
	"slices"
	"strconv"
	"time"

	"kvorum/base/checksum"
	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/persist/datadir"
)

// Walk hands out all data as of one moment, as frames of package rdb. The keys of one database
// follow those of another.
type Walk func(form *rdb.Form, to Sink) error

// Sink receives what a walk hands out. An error ends the walk.
type Sink interface {
	// Database announces that the keys of database db follow, and about how many: all, and those
	// with a TTL.
	Database(db int, keys, volatile int64) error
	// Frames receives whole keys, or the next part of one key. The bytes are borrowed. keys is the
	// number of keys that begin in them.
	Frames(staged []byte, keys int) error
}

const (
	stagedMax  = 64 << 10  // bytes of frames that are handed out at once; one key may be longer
	fileBuffer = 256 << 10 // bytes of one write to a file
)

// walkPlain walks over the data when no snapshot can be made. No command runs until it returns.
func (d *Dumps) walkPlain(form *rdb.Form, to Sink) error {
	var staged []byte
	var views keyspace.Views
	for i := range d.ks.DBCount() {
		db := d.ks.DB(i)
		if db.Len() == 0 {
			continue
		}
		if err := to.Database(i, db.Len(), db.VolatileLen()); err != nil {
			return err
		}
		var err error
		for shard := range keyspace.ShardCount {
			keys := 0
			db.ScanShard(shard, func(e keyspace.Entry) {
				if err != nil {
					return
				}
				e = views.Plain(d.ks, e)
				defer views.Release(d.ks, 0)
				if object.Load(e.Rec).Type() == object.String && object.StringLen(e.Rec) > stagedMax {
					err = passLongString(form, e.Rec, to)
					return
				}
				staged = form.StageKey(staged, e.Rec)
				keys++
				if len(staged) >= stagedMax {
					err = to.Frames(staged, keys)
					staged, keys = staged[:0], 0
				}
			})
			if err == nil && keys > 0 {
				err = to.Frames(staged, keys)
				staged = staged[:0]
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// passLongString hands out the key of a long string in parts, so that the Go heap needs no room for a copy.
func passLongString(form *rdb.Form, rec mem.Handle, to Sink) error {
	text := object.StringView(rec, nil)
	if err := to.Frames(form.StageHead(nil, rec, len(text), 0), 1); err != nil {
		return err
	}
	for part := range slices.Chunk(text, stagedMax) {
		if err := to.Frames(part, 0); err != nil {
			return err
		}
	}
	return nil
}

// Target is what an RDB file is written to: a file on disk, or a snapshot for replicas.
type Target interface {
	io.Writer
	Sync() error
	WriteBack(offset, size int64, wait bool) error
	Forget(offset, size int64)
}

// WriteOptions say what an RDB file contains besides the keys, and how it is written.
type WriteOptions struct {
	Settings    *Settings
	Head        Head
	NoFunctions bool        // the file is for a replica that asked for a file without libraries
	AOFBase     bool        // the file is the base file of the AOF
	Stopped     func() bool // reports whether the save is cancelled; nil: it cannot be
}

// Write writes a whole file with the keys that all hands out, in the given form, and syncs it.
func (d *Dumps) Write(to Target, form *rdb.Form, all Walk, o WriteOptions) error {
	return d.newWriter(to, o).content(form, all)
}

// writer writes one RDB file.
type writer struct {
	WriteOptions
	d       *Dumps
	f       Target
	fin     rdb.Finisher
	buf     []byte // not written yet
	sum     uint64 // checksum of the bytes written so far
	keys    int64  // keys that begin in buf
	back    BackWriter
	partErr error // of a write in the middle of a long string
}

func (d *Dumps) newWriter(to Target, o WriteOptions) *writer {
	w := &writer{WriteOptions: o, d: d, f: to}
	w.fin.Part = w.writePart
	return w
}

// Database implements Sink.
func (w *writer) Database(db int, keys, volatile int64) error {
	w.buf = rdb.AppendDB(w.buf, db, keys, volatile)
	return w.flush(fileBuffer)
}

// Frames implements Sink.
func (w *writer) Frames(staged []byte, keys int) error {
	w.buf = w.fin.Finish(w.buf, staged, rdb.Options{Compress: w.Settings.Compress, Sampled: true})
	if w.partErr != nil {
		return w.partErr
	}
	w.keys += int64(keys)
	if w.Settings.SaveDelay > 0 {
		w.delay(int64(keys))
	}
	return w.flush(fileBuffer)
}

// writePart is rdb.Finisher.Part: it keeps the buffer small during a long string.
func (w *writer) writePart(finished []byte) (left []byte) {
	w.buf = finished
	if w.partErr == nil {
		w.partErr = w.flush(fileBuffer)
	}
	if w.partErr != nil {
		return finished[:0]
	}
	return w.buf
}

// flush writes the buffer to the file, unless it contains fewer than least bytes.
func (w *writer) flush(least int) error {
	if len(w.buf) < least {
		return nil
	}
	w.d.KeysWritten.Add(w.keys)
	w.keys = 0
	if w.Settings.Checksum {
		w.sum = checksum.CRC64(w.sum, w.buf)
	}
	if _, err := w.f.Write(w.buf); err != nil {
		return err
	}
	if w.Settings.SyncOften {
		if err := w.back.Wrote(w.f, len(w.buf)); err != nil {
			return err
		}
	}
	w.buf = w.buf[:0]
	return nil
}

// appendHead appends the start of the file: version, aux fields and libraries.
func (w *writer) appendHead(form *rdb.Form) {
	w.buf = rdb.AppendHead(w.buf, form.Version)
	aux := [][2]string{
		{"redis-ver", command.RedisVersion},
		{"redis-bits", strconv.Itoa(strconv.IntSize)},
		{"ctime", strconv.FormatInt(form.NowMs/clock.MsPerSec, 10)},
		{"used-mem", strconv.FormatInt(w.d.plainMemory(), 10)},
	}
	aux = w.d.appendCompressedMemory(aux)
	aofBase := "0"
	if w.AOFBase {
		aofBase = "1"
	}
	aux = append(aux, [2]string{datadir.Aux, "1"}) // before the scripts, which may be long
	aux = append(append(aux, w.Head.Aux...), [2]string{"aof-base", aofBase})
	if d := w.d.eng.Dialect(); d == command.DialectValkey || d != command.DialectOwn && w.d.eng.IsReplica() {
		aux = append(aux, [2]string{dialectAux, strconv.Itoa(int(d.Stored()))})
	}
	if w.Head.Hidden != nil {
		aux = append(aux, [2]string{hiddenAux, rangesText(w.Head.Hidden)})
	}
	for _, aux := range aux {
		w.buf = w.fin.AppendAux(w.buf, aux[0], aux[1])
	}
	if !w.NoFunctions {
		w.appendLibraries(form.Version)
	}
}

// content writes the whole file.
func (w *writer) content(form *rdb.Form, all Walk) error {
	w.appendHead(form)
	if err := all(form, w); err != nil {
		return err
	}
	w.buf = rdb.AppendEnd(w.buf)
	if err := w.flush(0); err != nil {
		return err
	}
	w.buf = rdb.AppendSum(w.buf, w.sum)
	if _, err := w.f.Write(w.buf); err != nil {
		return err
	}
	if err := w.f.Sync(); err != nil {
		return err
	}
	w.back.end(w.f)
	return nil
}

// processorsUsed is how many goroutines may work on one task beside the event loops.
func processorsUsed() int { return runtime.GOMAXPROCS(0) }

// delayStep is the longest single sleep for rdb-key-save-delay.
const delayStep = 10 * time.Millisecond

// delay sleeps for rdb-key-save-delay times keys, but no longer than until the save is cancelled.
func (w *writer) delay(keys int64) {
	left := time.Duration(w.Settings.SaveDelay*keys) * time.Microsecond
	for ; left > 0 && (w.Stopped == nil || !w.Stopped()); left -= delayStep {
		time.Sleep(min(left, delayStep))
	}
}
