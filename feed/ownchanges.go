package feed

import (
	"bytes"

	"kvorum/internal/invariants"
)

// A replica's stream is its master's, byte for byte, so what the replica changes by itself (writes
// of its clients, keys that they let expire, evicted keys) has no place there. Its own AOF must
// have these changes all the same. While the feed diverts, effects of rings therefore go to a
// separate list, each with the offset in the stream that it follows:
//
//	stream   SET a 1 | SET b 1 | SET a 3         offsets 0, 27, 54, 81
//	own                SET a 2 at 54
//	AOF      SET a 1 | SET b 1 | SET a 2 | SET a 3
//
// Whoever writes the AOF takes the list with TakeOwn. List and stream together are in the order in
// which the data changed, because a replica's link calls AppendRaw while it holds the locks of the
// keys that the master's command has changed.

// A master has such changes, too, when a script has said that only the AOF is to get them
// (AppendForAOF).

// Own is a piece of what the stream does not have and the AOF needs.
type Own struct {
	At   int64  // offset in the stream that the piece follows
	Seq  uint64 // 1 for the first piece, then each time one more
	Data []byte // whole commands; they end with the database selected that the stream has selected
}

// own is the list of own changes and what is needed to write it. Guarded by Feed.mu.
type own struct {
	wanted       bool   // there is an AOF
	db           int    // database that the stream has selected at its end
	aofDBUnknown bool   // which database the AOF has selected is not known
	seq          uint64 // number of the newest piece
	list         []Own
}

// Divert sends effects of rings to the list of own changes from now on, or to the stream
// again. db is the database that the stream has selected at its end. Exclusive (gate).
func (f *Feed) Divert(on bool, db int) {
	f.Cut()
	f.mu.Lock()
	if f.diverts.Swap(on) && !on {
		// The master's stream has no numbers. One without an effect stands for it, so that whoever waits for Taken waits for it, too.
		f.nextNumber++
		f.mergedTo.Store(f.counter.Add(1))
		f.win.wake(f.nextNumber - 1)
	}
	f.own.db, f.own.aofDBUnknown = db, true
	f.unlock()
}

// Diverts reports whether effects of rings are own changes of a replica.
//
//kvorum:inline
func (f *Feed) Diverts() bool { return f.diverts.Load() }

// SetAOFEnabled says whether there is an AOF, which takes the own changes. Exclusive (gate).
func (f *Feed) SetAOFEnabled(on bool) {
	f.mu.Lock()
	f.own.wanted = on
	f.unlock()
}

// TakeOwn appends the own changes that were not taken yet to dst, the oldest first. Changes of all
// effects that an earlier call of Merged has counted are among them.
func (f *Feed) TakeOwn(dst []Own) []Own {
	f.mu.Lock()
	dst = append(dst, f.own.list...)
	f.own.list = nil
	f.unlock()
	return dst
}

// DropOwn empties the list of own changes, which nobody has taken, for an AOF that begins now with a
// snapshot: the snapshot has these changes already. Exclusive (gate).
func (f *Feed) DropOwn() {
	f.mu.Lock()
	f.own.list = nil
	f.ownBytes.Store(0)
	f.unlock()
}

// OwnSeq returns the number of the newest piece of own changes, 0 before the first.
func (f *Feed) OwnSeq() uint64 {
	f.mu.Lock()
	defer f.unlock()
	return f.own.seq
}

// OwnWritten tells that size bytes of own changes are written and need no memory any more.
func (f *Feed) OwnWritten(size int) { f.ownBytes.Add(-int64(size)) }

// OwnBytes returns the size of the own changes that are not written yet: see OwnWritten.
func (f *Feed) OwnBytes() int64 { return f.ownBytes.Load() }

// AppendWithoutAOF is AppendRaw of commands that the AOF does not get as they are: what they have changed
// are own changes, appended before.
func (f *Feed) AppendWithoutAOF(data []byte, selected int) {
	f.settleOwn()
	f.mu.Lock()
	f.win.writeControl(data)
	if selected != f.own.db && f.diverts.Load() {
		f.addOwn(appendSelect(nil, selected))
	}
	f.streamDB, f.lastDB, f.own.db = noDB, noDB, selected
	f.win.wake(unnumbered)
	f.unlock()
}

// AppendOwn gives the AOF of a replica whole commands of its master that have changed data, and that the stream must not
// have. selected is the database that they leave selected.
func (f *Feed) AppendOwn(data []byte, selected int) {
	if !f.diverts.Load() {
		return
	}
	f.settleOwn()
	f.mu.Lock()
	f.addOwn(bytes.Clone(data))
	f.streamDB, f.lastDB, f.own.db = noDB, noDB, selected
	f.win.wake(unnumbered)
	f.unlock()
}

// settleOwn merges all own changes that were numbered before the call, so that raw bytes appended
// next stand behind them. A goroutine that has taken a number needs no lock to publish its effect,
// so the wait is some instructions long.
func (f *Feed) settleOwn() {
	if f.diverts.Load() && f.mergedTo.Load() < f.Taken() {
		f.Settle()
	}
}

// mergeOwn is mergeSlice while the feed diverts. Under mu.
func (f *Feed) mergeOwn() (more bool) {
	var b []byte
	db := f.own.db
	if f.own.aofDBUnknown {
		db = noDB
	}
	put := func(command []byte, to int) {
		if to&controlDB != 0 {
			return // the AOF does not need it
		}
		to &^= aofDB
		if to != db {
			db = to
			b = appendSelect(b, db)
		}
		b = append(b, command...)
	}
	from := f.nextNumber
	for r := f.find(); r != nil && !more; r = f.find() {
		command, to, flags := r.record()
		f.nextNumber++
		group := flags&flagMulti != 0
		if group {
			b = append(b, multiCommand...)
		}
		put(command, to)
		for flags&flagMore != 0 {
			if r.available() == 0 {
				invariants.Fail("feed: group of effect %d ends early", f.nextNumber-1)
			}
			command, to, flags = r.record()
			put(command, to)
		}
		if group {
			b = append(b, execCommand...)
		}
		r.number = 0
		r.reportMerged()
		more = len(b) >= sliceSize
	}
	if more {
		f.flushSkipped.Store(true)
	}
	if f.nextNumber == from {
		return more
	}
	if db != f.own.db && len(b) > 0 {
		b = appendSelect(b, f.own.db)
	}
	if len(b) > 0 {
		f.own.aofDBUnknown = false
		f.addOwn(b)
	}
	f.mergedTo.Store(f.nextNumber - 1)
	f.win.wake(f.nextNumber - 1)
	return more
}

// addOwn adds a piece that follows the end of the stream. Under mu.
func (f *Feed) addOwn(b []byte) {
	f.own.seq++
	f.own.list = append(f.own.list, Own{At: f.win.end, Seq: f.own.seq, Data: b})
	f.ownBytes.Add(int64(len(b)))
}

// putForAOF gives commands to the AOF of a server whose rings feed the stream. They stand in b and
// more, begin with a SELECT, and leave database db selected. Under mu.
func (f *Feed) putForAOF(b, more []byte, db int) {
	if !f.own.wanted {
		return
	}
	b = append(b, more...)
	last := f.lastDB
	if last == noDB {
		last = f.own.db
	}
	if db != last {
		b = appendSelect(b, last)
	}
	f.addOwn(b)
}

// mergeDivided is mergeGroup for a group in which the AOF gets other effects than the stream. The AOF
// skips what the stream gets of the group, and has the group as a piece of its own behind it.
func (f *Feed) mergeDivided(r *Ring, command []byte, db int) {
	b, aofSelected := appendSelect(nil, db&^markedDB), db&^markedDB
	b = append(b, multiCommand...)
	f.win.writeControl(multiCommand)
	for flags := uint32(flagMore); ; command, db, flags = r.record() {
		index := db &^ markedDB
		if db&controlDB == 0 {
			if index != aofSelected {
				b, aofSelected = appendSelect(b, index), index
			}
			b = append(b, command...)
		}
		if db&aofDB == 0 {
			if index != f.streamDB {
				f.streamDB, f.lastDB = index, index
				f.win.writeControl(appendSelect(nil, index))
			}
			f.win.writeControl(command)
		}
		if flags&flagMore == 0 {
			break
		}
		if r.available() == 0 {
			invariants.Fail("feed: group of effect %d ends early", f.nextNumber-1)
		}
	}
	f.win.writeControl(execCommand)
	f.putForAOF(b, execCommand, aofSelected)
}
