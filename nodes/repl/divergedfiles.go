package repl

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/keptfile"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/persist"
	rules "kvorum/rules/repl"
)

const divergedPrefix = "diverged-"

var (
	errFilesOff      = errors.New("replica-diverged-files is 0")
	errNoPersistence = errors.New("this server has neither save points nor an AOF")
	errDiskFull      = errors.New("not enough disk space")
)

// Diverged counts the diverged-* files since the start.
type Diverged struct {
	Saved   int64
	Unsaved int64  // saving was turned off, or has failed
	Last    string // name of the newest file

	Recent []string // names of the recent files in Dir, also of earlier runs; the newest first
	Dir    string
}

// divergedFiles names, writes, counts and rotates the diverged-* files. Any goroutine may call its methods.
type divergedFiles struct {
	node  *Node
	mu    sync.Mutex // guards count
	count Diverged
	added chan struct{} // wakes watchRecent
	kept  sync.Once     // a server recovers once in a run, though perhaps from several replicas
}

// keepBeforeRecovery keeps the data files if the server has become a replica in order to recover. Nothing has been fetched yet.
func (d *divergedFiles) keepBeforeRecovery() {
	recovering := false
	d.node.driver.Ask(func(m *rules.Machine) { recovering = m.Recovering() })
	if recovering && d.node.SavesDiverged() {
		d.kept.Do(d.node.files.KeepBeforeRecovery)
	}
}

// limits returns how many files of each format may exist, and the largest number of stream bytes in one of them.
func (d *divergedFiles) limits() (files int, bytesMax int64) {
	d.node.cfgMu.RLock()
	defer d.node.cfgMu.RUnlock()
	return int(d.node.cfg.Int("replica-diverged-files")), int64(d.node.cfg.Memory("replica-diverged-size"))
}

// writeCommands writes an AOF, and returns its name. content ends the name, and identifies what the file has.
func (d *divergedFiles) writeCommands(content string, commands []byte) (string, error) {
	return d.add(content, ".aof", func(name string) error {
		fsys, dir := d.node.files.FS(), d.node.files.Dir()
		temp := filepath.Join(dir, "temp-diverged-"+persist.TempID()+".aof")
		f, done, err := d.node.files.CreateTemp(fsys, temp)
		if err != nil {
			return err
		}
		defer done()
		_, err = f.Write(commands)
		err = errors.Join(err, f.Sync(), f.Close())
		if err == nil {
			err = fsys.Rename(temp, filepath.Join(dir, name))
		}
		if err != nil {
			return errors.Join(err, vfs.Gone(fsys.Remove(temp)))
		}
		return fsys.SyncDir(dir)
	})
}

// writeSnapshot does the same with an RDB file of all data. If ctx ends meanwhile, it returns its error.
func (d *divergedFiles) writeSnapshot(ctx context.Context, content string, alive func()) (string, error) {
	return d.add(content, ".rdb", func(name string) error {
		switch files := d.node.files; {
		case !files.HasSavePoints() && !files.AOFWanted():
			return errNoPersistence
		case !d.hasSpace():
			return errDiskFull
		}
		if err := d.node.files.WriteCopy(ctx, name, alive); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		return nil
	})
}

// hasSpace reports whether the disk has space for a file with all data, and as much again.
func (d *divergedFiles) hasSpace() bool {
	dir, err := os.Open(d.node.files.Dir())
	if err != nil {
		return true // the write will report the error
	}
	defer dir.Close()
	free, err := vfs.FreeSpace(dir)
	return err != nil || free/2 >= d.node.eng.UsedMemory()
}

// add has write make a file. If a resync is tried again, no second file is made for the same content.
func (d *divergedFiles) add(content, ext string, write func(name string) error) (name string, err error) {
	older, _ := d.node.files.FS().List(d.node.files.Dir()) // the write will report the error
	older = slices.DeleteFunc(older, func(name string) bool { return !strings.HasPrefix(name, divergedPrefix) || filepath.Ext(name) != ext })
	for _, name := range older {
		if strings.HasSuffix(name, "-"+content+ext) {
			return name, nil
		}
	}

	name = divergedPrefix + time.UnixMilli(d.node.clock.NowMs()).UTC().Format(keptfile.DivergedTime) + "-" + content + ext
	files, _ := d.limits()
	err = errFilesOff
	if files > 0 {
		err = write(name)
	}
	if err == nil {
		d.prune(older, files-1)
		select {
		case d.added <- struct{}{}:
		default:
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case err == nil:
		d.count.Saved++
		d.count.Last = name
	case !errors.Is(err, context.Canceled): // else the data stay
		d.count.Unsaved++
	}
	return name, err
}

// prune removes the oldest files of a sorted list until keep are left. The largest RDB file stays in any case: if a master comes back
// empty again and again, the first one has the data.
func (d *divergedFiles) prune(names []string, keep int) {
	if len(names) <= keep {
		return
	}
	fsys, dir, excess := d.node.files.FS(), d.node.files.Dir(), len(names)-keep
	if filepath.Ext(names[0]) == ".rdb" {
		size := func(name string) int64 {
			info, _ := fsys.Stat(filepath.Join(dir, name)) // a file that is gone has no size
			return info.Size
		}
		largest := slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(size(a), size(b)) })
		names = slices.DeleteFunc(names, func(name string) bool { return name == largest })
	}
	for _, name := range names[:min(excess, len(names))] {
		if err := vfs.Gone(fsys.Remove(filepath.Join(dir, name))); err != nil {
			d.node.log.Warningf("Can't remove %s: %s", name, logx.Reason(err))
		} else {
			d.node.log.Noticef("Removed %s because of replica-diverged-files.", name)
		}
	}
}

// Diverged returns the counts of these files.
func (r *Node) Diverged() Diverged {
	d := &r.lost.files
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.count
}

// SavesDiverged reports whether these files are wanted. If not, SaveDiverged only counts an unsaved one.
func (r *Node) SavesDiverged() bool {
	files, _ := r.lost.files.limits()
	return files > 0
}

// SaveDiverged writes commands to one of these files. rest ends its name. It is for a master, which writes none by itself.
func (r *Node) SaveDiverged(rest string, commands []byte) (name string, err error) {
	return r.lost.files.writeCommands(rest, commands)
}
