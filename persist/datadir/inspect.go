package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/config"
)

// OffMarker is a file that earlier versions of kvorum up have put into the directory of an AOF that missed writes. It has the manifest's
// line about the base file.
const OffMarker = "kvorum-up-aof-was-off"

// Currency says how up to date an AOF is.
type Currency uint8

// The currencies of an AOF.
const (
	Absent   Currency = iota // there is no AOF
	Unknown                  // there is no record, or an operator has changed a file
	Current                  // it was on until the server ended
	Stopped                  // the server has run without it, and has saved no changes since
	Outdated                 // the RDB file has later writes
)

// State is what a start finds in its data directory.
type State struct {
	Layout Layout
	// Source is what the start loads; it need not exist. An AOF may be in the directory to which CONFIG SET dir has moved it.
	Source Place
	AOF    Currency
	HasRDB bool
	// RDBNewer says that the RDB file should be preferred where appendonly is left open. If AOF is Unknown, this is a guess from
	// modification times.
	RDBNewer bool

	Recorded bool // there is a valid record
	Own      bool // Source is as the server, or another one in its directory, has left it
	Complete bool // Source has every acknowledged write of the last run
	Edited   bool // Source is an AOF whose replication offsets are wrong
	// KeepRDB says that the RDB file is the only one with the last saved writes, and an operator has made the start pass over it.
	KeepRDB bool

	Notes    []string // sentences for the operator
	Record   Record   // the record with which the server begins
	Obsolete []Place  // this server's records from when it had other ports
}

// Inspect says what a server with a configuration would load now, and why. Files that cannot be read are left to the load to report.
func Inspect(fsys vfs.FS, cfg *config.Config) *State {
	return LayoutOf(cfg).Inspect(fsys, cfg.Bool("appendonly"))
}

// Inspect does what the function Inspect does, for a caller that may not read the configuration.
func (l Layout) Inspect(fsys vfs.FS, appendOnly bool) *State {
	in := inspection{State: &State{Layout: l}, comparison: comparison{fs: fsys}, appendOnly: appendOnly}
	in.findRecord()
	if in.record != nil {
		in.compare()
	}
	if !in.Recorded {
		in.record = &Record{}
		in.rdb, in.aof = finding{File: Stat(fsys, l.RDB), verdict: changed}, finding{File: Stat(fsys, l.AOF), verdict: changed}
	}
	in.order()
	in.choose()
	in.carryOver()
	return in.State
}

// PreserveSnapshot gives the RDB file a second name, with its date, so that the next save leaves it. It returns that path.
func (s *State) PreserveSnapshot(fsys vfs.FS) (kept string, err error) {
	file := s.Layout.RDB
	kept = file.Path() + Modified(fsys, file).Format("-20060102-150405")
	if err := fsys.Link(file.Path(), kept); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return kept, nil
}

// inspection is one run of Inspect.
type inspection struct {
	*State
	comparison
	appendOnly bool
	rdb, aof   finding
	left       File // the AOF at the configured place, if aof is elsewhere
}

func (in *inspection) notef(format string, args ...any) {
	in.Notes = append(in.Notes, fmt.Sprintf(format, args...))
}

// findRecord reads the record of the server's port, or else takes over one of another port that describes the same files.
func (in *inspection) findRecord() {
	own := in.Layout.Record
	var err error
	in.record, err = read(in.fs, own)
	if err != nil {
		in.notef("Ignoring %s, the record of the data directory: %s", own.Path(), logx.Reason(err))
		return
	}
	in.times, in.running = timesOf(in.fs, own.Path()), in.record != nil && inUse(in.fs, own)

	for at, r := range in.idleRecords(own.Dir) {
		other := comparison{fs: in.fs, record: r, times: timesOf(in.fs, at.Path())}
		if in.record == nil && other.describes(in.Layout, in.appendOnly) {
			if !SameDir(r.Dir, own.Dir) { // a copy that is opened on another port, to look at it
				r.Replication = Replication{Identity: r.Replication.Identity} // the rest concerns the original
			}
			in.comparison = other
		}
		if at != own && in.record != nil && r.Run == in.record.Run {
			in.Obsolete = append(in.Obsolete, at)
		}
	}
}

// idleRecords yields the records of a directory that no running server holds, except that of the configured place.
func (in *inspection) idleRecords(dir string) func(yield func(Place, *Record) bool) {
	return func(yield func(Place, *Record) bool) {
		for at, r := range in.otherRecords(dir) {
			if !inUse(in.fs, at) && !yield(at, r) {
				return
			}
		}
	}
}

// otherRecords also yields those of running servers.
func (in *inspection) otherRecords(dir string) func(yield func(Place, *Record) bool) {
	return func(yield func(Place, *Record) bool) {
		names, _ := in.fs.List(dir) // the load reports a directory that cannot be read
		for _, name := range names {
			at := Place{Dir: dir, Name: name}
			if isRecord, _ := path.Match(NamePattern, name); !isRecord || at == in.Layout.Record {
				continue
			}
			if r, _ := read(in.fs, at); r != nil && !yield(at, r) { // a damaged one is its owner's concern
				return
			}
		}
	}
}

// describes reports whether the record is about the very data files of a layout.
func (c *comparison) describes(l Layout, appendOnly bool) bool {
	rdb, aof := c.find(l.RDB), c.find(l.AOF)
	usesAOF := aof.Exists() && (appendOnly || aof.Unconfigured)
	if usesAOF {
		return aof.verdict == unchanged
	}
	return rdb.Exists() && rdb.verdict == unchanged
}

// compare compares the files with the record, and finds out whether that is valid.
func (in *inspection) compare() {
	in.rdb, in.aof = in.find(in.Layout.RDB), in.find(in.Layout.AOF)
	if in.rdb.verdict == changed && in.savedByAnother() {
		in.rdb.verdict = shared
	}
	in.followMove()

	known := in.record.At(in.aof.Place)
	usesAOF := in.appendOnly || (known != nil && known.Live) // else it may belong to another server in the directory
	in.Recorded = in.rdb.verdict != foreign && !(usesAOF && in.aof.verdict == foreign)
	if !in.Recorded {
		in.notef("Ignoring %s: Redis, Valkey or an earlier kvorum has written the data files since.", in.Layout.Record.Path())
	}
}

// savedByAnother reports whether another server in the directory has saved the RDB file, and nobody has touched it since.
func (in *inspection) savedByAnother() bool {
	known := in.record.At(in.rdb.Place)
	touched := known != nil && known.Stamp.sameContent(in.rdb.Stamp) && known.Inode.Number == timesOf(in.fs, in.rdb.Path()).inode.Number
	if touched || !in.rdb.Exists() {
		return false
	}
	for at, r := range in.otherRecords(in.rdb.Dir) {
		other := comparison{fs: in.fs, record: r, times: timesOf(in.fs, at.Path())}
		if f := other.find(in.rdb.Place); f.verdict == unchanged && !f.Adopted {
			return true
		}
	}
	return false
}

// followMove looks for a newer AOF in another directory. There is one after CONFIG SET dir without CONFIG REWRITE, and after both if the
// server ended before the AOF had arrived.
func (in *inspection) followMove() {
	home := in.Layout.AOF
	var newest File
	for _, f := range in.record.Files {
		if f.In(home.Dir) == home && f.Generation >= newest.Generation {
			newest = f
		}
	}
	if !newest.Exists() || newest.Place == home {
		return
	}

	vouched := false // no server has started there since
	for _, r := range in.idleRecords(newest.Dir) {
		vouched = vouched || r.Run == in.record.Run
	}
	arriving := in.record.WorkDir == home.Dir && newest.Live // the server has not loaded the files here, and was replacing them
	untouched := in.aof.verdict == unchanged && (in.aof.Exists() || in.rdb.verdict == unchanged)
	there := in.find(newest.Place)
	usable := vouched && there.verdict == unchanged && there.Exists()
	if !usable || !(arriving || untouched) {
		in.notef("After CONFIG SET dir, the server's last AOF was %s. It is not loaded, because files there or in %s have changed or are missing.",
			newest.Path(), home.Dir)
		in.aof.Live = false
		return
	}

	in.left, in.aof = in.aof.File, there
	in.left.Live = false
	if arriving {
		in.rdb.verdict = unchanged
	}
}

// order finds out which of the two files is newer.
func (in *inspection) order() {
	in.HasRDB = in.rdb.Exists()
	switch {
	case !in.aof.Exists():
		in.AOF = Absent
	case in.aof.verdict != unchanged || in.rdb.verdict != unchanged:
		in.guessOrder()
	case in.HasRDB && in.rdb.Generation > in.aof.Generation:
		in.AOF, in.RDBNewer = Outdated, true
	case in.record.Restored && !in.aof.Live:
		in.guessOrder()
	case in.aof.Live:
		in.AOF = Current
	default:
		in.AOF, in.RDBNewer = Stopped, in.HasRDB && (in.aof.Saved || in.seemsOlder())
	}
}

// guessOrder orders files about which the record says nothing.
func (in *inspection) guessOrder() {
	in.AOF, in.RDBNewer = Unknown, in.HasRDB && in.seemsOlder()
	in.rdb.Generation, in.aof.Generation, in.left.Generation = 0, 0, 0
	in.aof.Unconfigured, in.aof.Saved = false, false
	if in.Recorded || !in.hasOffMarker() {
		return
	}

	in.AOF = Stopped
	if in.RDBNewer && !headOf(in.fs, in.rdb.Path()).empty { // a start with appendonly no may have saved nothing
		in.AOF, in.rdb.Generation = Outdated, in.aof.Generation+1
	}
}

// seemsOlder compares the modification times of the AOF and the RDB file, unless the record orders them.
func (in *inspection) seemsOlder() bool {
	if in.aof.Generation > 0 && in.rdb.verdict == unchanged {
		return false
	}
	d := in.aof.On(in.fs)
	// BGREWRITEAOF with the AOF off leaves only a base file, which has the data of its beginning and the time of its end.
	if _, last := ends(in.fs, in.aof.Place); path.Base(last) != d.Filename && !strings.HasSuffix(last, ".incr.aof") {
		return true
	}
	touchedNs := timesOf(in.fs, d.Path(d.ManifestName())).modifiedNs // a server touches it after each snapshot while the AOF is on
	return in.rdb.Stamp.ModifiedNs > max(touchedNs, Modified(in.fs, in.aof.Place).UnixNano())
}

// hasOffMarker reports whether OffMarker names the present base file.
func (in *inspection) hasOffMarker() bool {
	d := in.aof.On(in.fs)
	line, err := vfs.ReadFile(in.fs, d.Path(OffMarker))
	if err != nil {
		return false
	}
	manifest, _ := vfs.ReadFile(in.fs, d.Path(d.ManifestName())) // the load reports a file that cannot be read
	return len(line) > 0 && strings.Contains(string(manifest), string(line))
}

// choose decides what is loaded.
//
// COMPAT: outdated-file: in Redis, appendonly alone decides.
func (in *inspection) choose() {
	rdb, aof := in.rdb.Path(), in.aof.Path()
	aofNewer := in.aof.Exists() && !in.RDBNewer && !in.aof.Saved
	source := &in.rdb

	switch {
	case in.AOF == Absent:
		// Without an AOF, the RDB file is the only source.
	case in.appendOnly && in.AOF == Outdated:
		in.notef("The AOF in %s is outdated: the server has run with appendonly no, and has saved later writes. Loading %s instead.", aof, rdb)
	case in.appendOnly:
		source, in.KeepRDB = &in.aof, in.rdbWasNewest()
		if in.AOF == Stopped {
			in.notef("The server has run without its AOF, and no snapshot has later writes. Loading %s, which lacks any writes of that time.", aof)
		}
	case aofNewer && in.aof.Unconfigured:
		source = &in.aof
		in.notef("%s is outdated or missing: CONFIG SET had enabled the AOF. Loading %s instead. The AOF is off again, as configured.", rdb, aof)
	case aofNewer:
		in.notef("With appendonly no, the AOF in %s is not loaded, although %s is older or missing. To get its data, restart with "+
			"appendonly yes before any write. CONFIG SET appendonly yes would overwrite it.", aof, rdb)
	}
	if source.Dir != in.Layout.AOF.Dir {
		in.notef("The data files in %s are outdated after CONFIG SET dir. Loading the AOF in %s instead.", in.Layout.AOF.Dir, aof)
	}

	in.Source, in.Edited = source.Place, source.edited
	in.Own = in.Recorded && !in.record.Restored && !source.verdict.byOperator() && !in.lostNewest(source)
	durable := source.End != Stamp{} || in.record.Always || !in.hostFailed()
	in.Complete = in.Own && source.Live && !source.short && durable
}

// rdbWasNewest reports whether the RDB file has the content of a snapshot that had outdated the AOF.
func (in *inspection) rdbWasNewest() bool {
	rdb, aof := in.record.At(in.rdb.Place), in.record.At(in.aof.Place)
	if rdb == nil || aof == nil {
		return false
	}
	return in.HasRDB && rdb.Generation > aof.Generation && rdb.Stamp.sameContent(in.rdb.Stamp)
}

// lostNewest reports whether an operator has made the start load source, by changing the newer file or the name of that file.
func (in *inspection) lostNewest(source *finding) bool {
	for _, f := range in.record.Files {
		isNewer := f.Generation > source.Generation || (f.Live && f.Generation == source.Generation) || !source.Exists()
		if !f.Exists() || f.Place == source.Place || f.Dir != source.Dir || !isNewer {
			continue
		}
		switch f.Place {
		case in.rdb.Place:
			if in.rdb.verdict.byOperator() {
				return true
			}
		case in.aof.Place:
			if in.aof.verdict != unchanged && (in.appendOnly || f.Live) {
				return true
			}
		default:
			if !source.Exists() {
				return true
			}
		}
	}
	return false
}

// carryOver makes the record with which the server begins. Another inspection of it chooses the same source.
func (in *inspection) carryOver() {
	r := *in.record
	r.Files, r.Restored, r.WorkDir = nil, !in.Own, in.Layout.Record.Dir
	truncated := in.aof.short && in.hostSurvived() // a power loss takes only what was not fsynced
	if !in.Own || !in.Source.IsAOF() || truncated {
		r.OwnerToken = ""
	}
	in.rdb.Adopted = in.rdb.Adopted || in.rdb.verdict != unchanged
	if in.aof.edited {
		in.aof.End = Stamp{} // so that the edit is found again
	}
	for _, f := range []File{in.left, in.rdb.File, in.aof.File} {
		if f.Exists() {
			r.Files = append(r.Files, f)
		}
	}
	in.Record = r
}
