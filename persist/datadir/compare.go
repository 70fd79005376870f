package datadir

import (
	"time"

	"kvorum/base/vfs"
)

// verdict says how a file on the disk relates to the record. The package doc explains the values.
type verdict uint8

const (
	unchanged verdict = iota
	changed
	foreign
	shared
)

// byOperator reports whether somebody may have chosen the file on purpose.
func (v verdict) byOperator() bool { return v == changed || v == foreign }

// finding is a file on the disk, with what the record says about it if it is unchanged.
type finding struct {
	File
	verdict verdict
	short   bool // an AOF has lost its end
	edited  bool // commands were removed from the middle of an AOF
}

// comparison compares files with one record.
type comparison struct {
	fs      vfs.FS
	record  *Record
	times   times // of the record
	running bool  // its server runs, so the end of the AOF moves
}

// hostFailed reports whether the kernel is known to have restarted since the record was written.
func (c *comparison) hostFailed() bool {
	now := BootID()
	return now != "" && c.record.Boot != "" && now != c.record.Boot
}

// hostSurvived reports whether the files are known to have all that the server has written, with or without fsync.
func (c *comparison) hostSurvived() bool {
	return c.times != times{} && c.record.Boot != "" && c.record.Boot == BootID()
}

// find compares the file at a place.
func (c *comparison) find(p Place) finding {
	found := Stat(c.fs, p)
	first, _ := ends(c.fs, p)
	known, ok := c.record.version(p, found.Stamp)

	f := finding{File: found}
	switch {
	case !ok && c.writtenByOthers(first, found):
		f.verdict = foreign
	case !ok || c.putInPlace(&known, first):
		f.verdict = changed
	case p.IsAOF() && found.Exists() && !c.running:
		c.compareEnd(&f, &known)
	}

	if f.verdict == unchanged {
		f.File = known
		f.Stamp = found.Stamp // the times of a copied directory count from now on
		if known.End != (Stamp{}) {
			f.End = found.End
		}
	}
	return f
}

// writtenByOthers reports whether a server that keeps no record has made an RDB file since the record was written.
func (c *comparison) writtenByOthers(path string, found File) bool {
	if known := c.record.At(found.Place); !found.Exists() || (known != nil && known.Stamp.sameContent(found.Stamp)) {
		return false
	}
	h := headOf(c.fs, path)
	return !h.hasAux && h.madeUnix > 0 && h.madeUnix >= c.record.WrittenNs/int64(time.Second)
}

// putInPlace reports whether a file was replaced by a copy with the same modification time, as by cp -p. Only the time of its inode
// tells, which also changes with a hard link, a mode or an owner, or with that of the record when the whole directory is copied.
func (c *comparison) putInPlace(known *File, path string) bool {
	const slackNs = int64(time.Second) // for the steps of one save, or of one cp -a
	file := timesOf(c.fs, path)
	recordUntouched := c.times.modifiedNs == c.record.WrittenNs && c.times.changedNs < c.record.WrittenNs+slackNs
	ownNs := max(c.times.changedNs, file.modifiedNs) + slackNs
	if last := &c.record.Replication; last.Stopped && len(last.Replicas) > 0 { // no save was under way, and a restore may follow at once
		ownNs = c.times.changedNs
	}
	explained := known.Inode.explains(file.inode) || linkedByOthers(c.fs, known.Place, path)
	return recordUntouched && !explained && file.changedNs > ownNs
}

// compareEnd gives the verdict on the last file of an AOF whose first file is unchanged.
func (c *comparison) compareEnd(f *finding, known *File) {
	tail := f.On(c.fs).Tail()
	closed := known.End != Stamp{}
	historyDeleted := tail.NoHistory && known.Live && len(c.record.Replication.Replicas) > 0 // a master with replicas has the file

	switch {
	case closed && f.End.Size > known.End.Size && (!tail.Recorded || tail.Longer):
		f.verdict = foreign
	case closed && (!known.End.matches(f.End) || historyDeleted):
		f.verdict = changed
	case closed:
		// The file ends as it did when the server closed it, so it is unchanged.
	case !c.hostSurvived(): // the history file and the AOF may each have lost any part of their ends
		f.short = tail.Shorter
	case tail.Longer || (tail.Described && !tail.Recorded):
		f.verdict = foreign
	case tail.Spliced || historyDeleted:
		f.verdict, f.edited = changed, tail.Spliced
	default:
		f.short = tail.Shorter
	}
}
