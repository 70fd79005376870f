package repl

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/feed"
	"kvorum/persist"
	rules "kvorum/rules/repl"
)

// A replica may have changes that its new master does not have: writes that the old master accepted
// after another server was promoted, or writes that had reached this replica but not the promoted
// one. The master's data replace those of the replica. So the end of the replica's stream is first
// written to a file, as commands that redis-cli --pipe can send.
//
//	common offset        end of this server's stream
//	      │ SET a 1 │ ... │ DEL b │                 ──► diverged-TIME-ID-FROM-TO.aof
//	      └── second_repl_offset of the new master
//
// The file has only changes whose result the master does not have: see judge.go.
//
// COMPAT: repl-diverged: Redis drops these changes without a word.

const (
	divergedPrefix = "diverged-"
	divergedSuffix = ".aof"
)

// lostChanges finds the changes that get lost when a master's data replace those of its replica, and
// keeps them in a file.
type lostChanges struct {
	node  *Node
	found rules.Divergence // what the last find has found
}

// limits returns how many such files may exist, and the largest number of stream bytes in one of
// them.
func (l *lostChanges) limits() (files int, most int64) {
	l.node.cfgMu.RLock()
	defer l.node.cfgMu.RUnlock()
	return int(l.node.cfg.Int("replica-diverged-files")), int64(l.node.cfg.Memory("replica-diverged-size"))
}

// find finds out which changes get lost when the loaded payload comes into use. It may have to ask
// the master, and stops waiting for the answer when ctx ends. few says that the payload has far fewer keys
// than this server. find reports whether the master has had all of this server's stream, as
// far as it has asked. The link's goroutine calls it.
func (l *lostChanges) find(ctx context.Context, few bool) (later bool) {
	l.found = rules.Divergence{}
	files, _ := l.limits()
	var d rules.Divergence
	l.node.driver.Ask(func(m *rules.Machine) { d = m.Divergence() })
	if len(d.Past) == 0 || files == 0 && !few || d.Common < 0 && !l.askCommon(ctx, &d) {
		return false
	}
	if files > 0 {
		l.found = d
	}
	return few && l.changedNothing(d.Common)
}

// changedNothing reports whether this server's stream has no changes behind an offset.
func (l *lostChanges) changedNothing(offset int64) bool {
	end := l.node.eng.Feed.Offset()
	if offset < 0 || offset >= end {
		return offset >= end
	}
	_, most := l.limits()
	piece, from, err := l.lastOfStream(end, most)
	if err != nil || from > offset {
		return false
	}
	tail := changesOf(piece, int(offset-from), l.selectedLast(), func(int, [][]byte) bool { return true })
	return tail.count == 0 && tail.skipped == 0
}

// keep writes the changes that find has found to a file. The driver's goroutine calls it right
// before the new data come into use, while no stream is executed.
func (l *lostChanges) keep() {
	d := l.found
	files, most := l.limits()
	end := l.node.eng.Feed.Offset()
	if files == 0 || len(d.Past) == 0 || d.Common >= end {
		return
	}
	piece, from, err := l.lastOfStream(end, most)
	if err != nil {
		l.node.log.Warningf("Changes that master %s:%d does not have are lost: %v", d.Host, d.Port, err)
		return
	}
	judge := l.newJudge(d.Common >= 0)
	tail := changesOf(piece, int(max(d.Common-from, 0)), l.selectedLast(), judge.lost)
	judge.close()
	if tail.count == 0 {
		return
	}
	name := fmt.Sprintf("%s-%d-%d", d.Past[0].ID[:8], max(d.Common, from), end)
	if name, err = l.write(name, tail.text, files); err != nil {
		l.node.log.Warningf("%d changes that master %s:%d does not have are lost, they cannot be written to a file: %s", tail.count, d.Host, d.Port, logx.Reason(err))
		return
	}
	has, more := "does not have", ""
	if d.Common < 0 {
		has = "may not have"
	} else if lost := max(from-d.Common, 0) + tail.skipped; lost > 0 {
		more = fmt.Sprintf(" %d earlier bytes of the replication stream are lost.", lost)
	}
	l.node.log.Warningf("%d changes that master %s:%d %s are replaced by its data and saved in %s. Its values for the same keys may be "+
		"newer: compare them before you send any of these changes to it.%s",
		tail.count, d.Host, d.Port, has, name, more)
}

// askCommon asks the master how much of this server's history it has. It reports whether there is
// anything to keep. If the master cannot answer, only changes that this server made as a master are
// kept.
func (l *lostChanges) askCommon(ctx context.Context, d *rules.Divergence) bool {
	if s, err := l.node.askStanding(ctx, d.Host, d.Port); err == nil {
		d.Common = rules.CommonPast(d.Past, []rules.Past{{ID: s.id2, To: s.id2To - 1}})
	}
	return d.Common >= 0 || d.Own
}

// lastOfStream returns the last bytes of the stream up to offset end, most bytes at most, and the
// offset at which they begin.
func (l *lostChanges) lastOfStream(end, most int64) (piece []byte, from int64, err error) {
	st := l.node.eng.Feed.Stats()
	from = st.Start
	if onDisk, ok := l.node.onDisk.start(); ok {
		from = min(from, onDisk)
	}
	from = max(from, end-most)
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

// write writes the file and removes the oldest ones. rest is the end of its name and describes the
// content: if a synchronization is tried again, no second file is made.
func (l *lostChanges) write(rest string, text []byte, files int) (name string, err error) {
	fsys, dir := l.node.files.FS(), l.node.files.Dir()
	list, err := fsys.List(dir)
	if err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(name string) bool {
		return !strings.HasPrefix(name, divergedPrefix) || !strings.HasSuffix(name, divergedSuffix)
	})
	for _, name := range list {
		if strings.HasSuffix(name, "-"+rest+divergedSuffix) {
			return name, nil
		}
	}
	name = divergedPrefix + time.UnixMilli(l.node.clock.NowMs()).UTC().Format("20060102T150405.000") + "-" + rest + divergedSuffix
	temp := filepath.Join(dir, "temp-diverged-"+persist.TempID()+divergedSuffix)
	f, done, err := l.node.files.CreateTemp(fsys, temp)
	if err != nil {
		return "", err
	}
	defer done()
	_, err = f.Write(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = fsys.Rename(temp, filepath.Join(dir, name))
	}
	if err != nil {
		return "", errors.Join(err, vfs.Gone(fsys.Remove(temp)))
	}
	slices.Sort(list) // the names begin with the time, so the oldest come first
	for _, old := range list[:max(len(list)+1-files, 0)] {
		if err := vfs.Gone(fsys.Remove(filepath.Join(dir, old))); err != nil {
			l.node.log.Warningf("Can't remove %s: %s", old, logx.Reason(err))
		}
	}
	return name, nil
}

// DivergedMax returns about how many bytes SaveDiverged may be given; 0 if no files are wanted.
func (r *Node) DivergedMax() int64 {
	files, most := r.follower.lost.limits()
	if files == 0 {
		return 0
	}
	return most
}

// SaveDiverged writes commands to one of these files. rest ends its name. It is for a master, which writes none by itself.
func (r *Node) SaveDiverged(rest string, commands []byte) (name string, err error) {
	files, _ := r.follower.lost.limits()
	return r.follower.lost.write(rest, commands, files)
}
