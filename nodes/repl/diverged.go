package repl

import (
	"context"
	"fmt"

	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/feed"
	rules "kvorum/rules/repl"
)

// A full resync may discard data that no other server has: writes that an old master accepted after another server was promoted, or
// everything, if the master has lost its own data or is the wrong server. So they are first written to a file.
//
//	the old data are        and                                    file
//	Equal or Behind                                                none
//	Ahead or Forked         the backlog reaches back to the fork   diverged-TIME-ID-FROM-TO.aof: the commands since then
//	                        it does not                            diverged-TIME-ID-END.rdb: all keys
//	Unrelated or Unknown                                           diverged-TIME-ID-END.rdb
//
// A file is written only for data that differ from the master's: see losschecker.go. A server without persistence writes no RDB file. So the
// commands that the backlog still has are saved in any case, unless they came from an unrelated master. Deletions of expired keys
// alone are not worth a file: see lastwrite.go.
//
// COMPAT: repl-diverged: Redis drops these data without a word.

// lostChanges saves what gets lost when a master's data replace those of its replica. The link's goroutine calls its methods,
// while no stream is executed.
type lostChanges struct {
	node      *Node
	files     divergedFiles
	lastWrite lastWrite
	// atAdopt writes a file for a payload whose link has ended, and which may never come into use; else nil.
	atAdopt func()
}

// resync is a full resync with the offset up to which the old and the new data have the same stream; -1 if none is known.
type resync struct {
	rules.Resync
	common int64
}

// compare locates the present data in the stream of the payload. It may have to ask the master, and stops waiting when ctx ends.
func (l *lostChanges) compare(ctx context.Context) resync {
	l.atAdopt = nil
	d := resync{common: -1}
	l.node.driver.Ask(func(m *rules.Machine) { d.Resync = m.Resync() })
	if !d.Introduced && lineage.Compare(d.Old, d.New) == lineage.Unrelated {
		s, _ := l.node.askStatus(ctx, d.Host, d.Port, "replication") // without an answer the data remain unrelated
		d.New.Former = s.Position.Former
	}
	if common, related := lineage.Common(d.Old, d.New); related {
		d.common = common
	}
	return d
}

// changedNothing reports whether this server's stream has no changes behind an offset.
func (l *lostChanges) changedNothing(offset int64) bool {
	end := l.node.eng.Feed.Offset()
	if offset < 0 || offset >= end {
		return offset >= end
	}
	_, bytesMax := l.files.limits()
	piece, from, err := l.lastOfStream(end, bytesMax)
	if err != nil || from > offset {
		return false
	}
	tail := changesOf(piece, int(offset-from), l.selectedLast(), func(int, [][]byte) bool { return true })
	return tail.count == 0 && tail.skipped == 0
}

// save writes what a resync would discard to files. It reports false if ctx has ended before that was done.
func (l *lostChanges) save(ctx context.Context, d resync, alive func()) (done bool) {
	switch relation := lineage.Compare(d.Old, d.New); {
	case l.isEmptyClusterNode(): // its stream may end with the FLUSHALL of a reset, which nobody must replay
		return true
	case d.Writable:
		// The payload has changes that are in no stream, so only a comparison of the keys shows what gets lost.
	case relation == lineage.Equal, relation == lineage.Behind:
		return true
	case relation.Related() && l.lastWrite.endsBy(l.node.eng, d.common):
		return true
	case d.Recovery && !l.node.files.AOFWanted(): // the old data are an earlier snapshot of the new ones
		return true
	case relation.Related(), relation == lineage.Unrelated && d.Own:
		if l.saveTail(ctx, d) {
			return true
		}
	}
	return d.Elsewhere || l.saveKeys(ctx, d, alive)
}

func (l *lostChanges) isEmptyClusterNode() (empty bool) {
	if ks := l.node.ks; ks.BySlot() {
		l.node.eng.Exclusive(func() { empty = ks.Len() == 0 })
	}
	return empty
}

// saveTail writes the last commands of the stream whose results get lost. It reports whether no earlier ones can be lost.
func (l *lostChanges) saveTail(ctx context.Context, d resync) (whole bool) {
	_, bytesMax := l.files.limits()
	end := l.node.eng.Feed.Offset()
	piece, from, err := l.lastOfStream(end, bytesMax)
	if err != nil {
		return false
	}
	checker := l.newLossChecker(d.common >= 0)
	tail := changesOf(piece, int(max(d.common-from, 0)), l.selectedLast(), checker.lost)
	checker.close()
	whole = d.common >= from && tail.skipped == 0
	switch {
	case tail.count == 0, l.lastWrite.endsBy(l.node.eng, from+int64(tail.first)):
		// No write of the tail gets lost, so there is nothing to save.
	case ctx.Err() != nil:
		l.atAdopt = func() { l.writeTail(d, tail, from, end) }
	default:
		l.writeTail(d, tail, from, end)
	}
	return whole
}

// writeTail writes the changes that saveTail has found between two offsets.
func (l *lostChanges) writeTail(d resync, tail changes, from, end int64) {
	name, err := l.files.writeCommands(fmt.Sprintf("%s-%d-%d", d.Old.ID[:8], max(d.common, from), end), tail.text)
	if err != nil {
		l.node.log.Warningf("%d changes that master %s:%d does not have are lost. They are not saved in a file: %s", tail.count, d.Host, d.Port, logx.Reason(err))
		return
	}
	has, more := "does not have", ""
	if d.common < 0 {
		has = "may not have"
	} else if lacks := max(from-d.common, 0) + tail.skipped; lacks > 0 {
		more = fmt.Sprintf(" The file lacks %d earlier bytes of the replication stream.", lacks)
	}
	l.node.log.Warningf("%d changes that master %s:%d %s are replaced by its data and saved in %s. Its values for the same keys may be "+
		"newer: compare them before you send any of these changes to it.%s",
		tail.count, d.Host, d.Port, has, name, more)
}

// saveKeys writes all data to an RDB file if any key gets lost. It reports false if ctx has ended before that was done.
func (l *lostChanges) saveKeys(ctx context.Context, d resync, alive func()) (done bool) {
	r, checker := l.node, l.newLossChecker(false)
	lost := checker.anyKeyLost(alive)
	checker.close()
	if !lost {
		return true
	}

	id, keys := "", int64(0)
	r.driver.Ask(func(m *rules.Machine) { id, _, _ = m.ReplIDs() })
	r.eng.Exclusive(func() { keys = r.ks.Len() })
	name, err := l.files.writeSnapshot(ctx, fmt.Sprintf("%s-%d", id[:8], r.eng.Feed.Offset()), alive)
	switch {
	case err == nil:
		r.log.Warningf("Master %s:%d may lack data of this server. Before the full resync, its %d keys are saved in %s. If the master has "+
			"lost data, load this file there with kvorum restore.", d.Host, d.Port, keys, name)
	case err == ctx.Err():
		return false
	default:
		r.log.Warningf("Master %s:%d may lack data of this server, whose %d keys the full resync discards. They are not saved in a file: %s",
			d.Host, d.Port, keys, logx.Reason(err))
	}
	return true
}

// lastOfStream returns the last bytes of the stream up to offset end, most bytes at most, and the
// offset at which they begin.
func (l *lostChanges) lastOfStream(end, bytesMax int64) (piece []byte, from int64, err error) {
	st := l.node.eng.Feed.Stats()
	from = st.Start
	if onDisk, ok := l.node.onDisk.start(); ok {
		from = min(from, onDisk)
	}
	from = max(from, end-bytesMax)
	piece = make([]byte, end-from)
	for at := 0; at < len(piece); {
		n, err := l.readStream(piece[at:], from+int64(at))
		if err != nil {
			return nil, 0, err
		}
		at += n
	}
	return piece, from, nil
}

// readStream reads some bytes of the stream from offset at on.
func (l *lostChanges) readStream(b []byte, at int64) (int, error) {
	cursor, err := l.node.eng.Feed.NewCursor(at, feed.CursorOptions{})
	if err != nil {
		return l.node.onDisk.read(b, at)
	}
	defer cursor.Close()
	have, err := cursor.Next()
	return copy(b, have), err
}

// selectedLast returns the database that is selected at the end of the stream. It is called while
// no stream of a master is executed.
func (l *lostChanges) selectedLast() int {
	if db := l.node.eng.Feed.Selected(); db >= 0 {
		return db
	}
	return l.node.follower.apply.session.DB.Index()
}
