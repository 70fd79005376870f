package repl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	rules "kvorum/rules/repl"
)

// A master that comes back without its data has new keys within a moment, and these few replace all data of its replicas.
// A replica cannot tell it from a master that was set up anew, or that keeps nothing on disk, and has to follow it. So the
// replica first writes all its data to an RDB file, if it saves data at all:
//
//	diverged-TIME-ID-END.rdb
//
// COMPAT: repl-empty-master: in Redis the data are lost.

const (
	fewShare   = 10 // the master has lost its data if it has less than this part of the replica's keys
	wholeFiles = 2  // such files at most; the oldest ones stay, since a master may come back empty again and again
)

var errDiskFull = errors.New("not enough disk space")

// keepWhole writes all data to a file if they are about to be replaced by those of a master that has probably lost its own.
// The link's goroutine calls it when the payload e is loaded.
func (f *follower) keepWhole(ctx context.Context, e *rules.Loaded, alive func()) {
	r, mistrusts := f.node, false
	var link rules.MasterLink
	r.driver.Ask(func(m *rules.Machine) { mistrusts, link = m.MistrustsMaster(), m.Link() })
	if files, _ := f.lost.limits(); !mistrusts || files == 0 || !r.files.HasSavePoints() && !r.files.LogWanted() {
		return
	}
	name, err := f.writeWhole(ctx, alive)
	if err != nil {
		r.log.Warningf("Replication ID mismatch with master %s:%d (%d keys): the %d keys of this replica are lost. They cannot be written to a file: %s",
			link.Host, link.Port, e.Keys, e.Kept, logx.Reason(err))
		return
	}
	r.log.Warningf("Replication ID mismatch with master %s:%d (%d keys): the %d keys of this replica are saved in %s. If the master has lost "+
		"its data, restore this file there.", link.Host, link.Port, e.Keys, e.Kept, name)
}

// writeWhole writes the file and returns its name. If a synchronization is tried again, no second file is made.
func (f *follower) writeWhole(ctx context.Context, alive func()) (name string, err error) {
	r := f.node
	id := ""
	r.driver.Ask(func(m *rules.Machine) { id, _, _ = m.History() })
	rest := fmt.Sprintf("-%s-%d.rdb", id[:8], r.eng.Feed.Offset())
	list, err := r.files.FS().List(r.files.Dir())
	if err != nil {
		return "", err
	}
	list = slices.DeleteFunc(list, func(name string) bool {
		return !strings.HasPrefix(name, divergedPrefix) || filepath.Ext(name) != ".rdb"
	})
	for _, name := range list {
		if strings.HasSuffix(name, rest) {
			return name, nil
		}
	}
	if len(list) >= wholeFiles {
		return "", fmt.Errorf("there are %d files of this kind already, such as %s", len(list), list[0])
	}
	if !r.roomForWhole() {
		return "", errDiskFull
	}
	name = divergedPrefix + time.UnixMilli(r.clock.NowMs()).UTC().Format("20060102T150405.000") + rest
	return name, r.files.WriteCopy(ctx, name, alive)
}

// roomForWhole reports whether the disk has room for a file with all data, and as much again.
func (r *Node) roomForWhole() bool {
	dir, err := os.Open(r.files.Dir())
	if err != nil {
		return true // the write will report the error
	}
	defer dir.Close()
	room, err := vfs.Room(dir)
	return err != nil || room/2 >= r.eng.UsedMemory()
}
