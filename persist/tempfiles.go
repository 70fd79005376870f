package persist

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
)

// Temporary files. A file that will replace another one is first written under a name of its own,
// which contains the process ID:
//
//	dir            temp-PID.rdb, temp-diverged-PID.aof
//	redis.conf     redis.conf.temp-PID
//	appenddirname  temp-NAME..., temp-rewriteaof-NAME: of the server that holds the AOF (aofClaim)
//
// A killed server leaves such files behind, and the next start removes them. It must not remove the
// files of a running server, which may use the same directory. Those are locked, and their process
// exists. The lock also protects the files of servers in other containers, whose processes cannot
// be seen from here.

// tempFiles lists the temporary files that the server is writing.
type tempFiles struct {
	mu    sync.Mutex
	paths []string
}

// create makes a temporary file that other servers do not remove. The caller calls done when the
// file has got its final name or is removed.
func (t *tempFiles) create(fsys vfs.FS, path string) (f vfs.File, done func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f, err = fsys.Create(path); err != nil {
		return nil, nil, err
	}
	_ = f.Lock() // without a lock the process ID in the name must be enough
	t.paths = append(t.paths, path)
	return f, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if i := slices.Index(t.paths, path); i >= 0 {
			t.paths = slices.Delete(t.paths, i, i+1)
		}
	}, nil
}

// CreateTemp makes a temporary file that will replace another file. The caller calls done when the
// file has got its final name or is removed.
func (s *Store) CreateTemp(fsys vfs.FS, path string) (f vfs.File, done func(), err error) {
	return s.temps.create(fsys, path)
}

// RemoveTemps removes the temporary files of this server when the process is about to end without
// waiting for the goroutines that write them. No temporary files can be made afterwards.
func (s *Store) RemoveTemps() {
	s.temps.mu.Lock() // never unlocked
	for _, path := range s.temps.paths {
		_ = s.dumps.FS.Remove(path) // nobody is left who could be told of an error
	}
	s.AOF.claim.removeTemps()
	s.UnlinkSpools()
}

// TempID returns the process ID as it is used in the names of temporary files.
func TempID() string { return strconv.Itoa(os.Getpid()) }

var (
	dirTemps  = regexp.MustCompile(`^temp-(?:diverged-)?(\d+)\.(?:rdb|aof)$`)
	confTemps = regexp.MustCompile(`\.temp-(\d+)$`)
)

// sweepTemps removes the temporary files that killed servers have left in the directories of this
// server. It is called when the server starts.
func (s *Store) sweepTemps() {
	dir := s.dumps.Settings.Load().Dir
	s.sweepDir(s.dumps.FS, dir, func(name string) bool {
		m := dirTemps.FindStringSubmatch(name)
		return m != nil && abandoned(s.dumps.FS, filepath.Join(dir, name), m[1])
	})
	s.SweepConfigTemps()
}

// SweepConfigTemps removes the temporary files that killed servers have left beside the
// configuration file. It is called when the server starts.
func (s *Store) SweepConfigTemps() {
	if s.file == "" {
		return
	}
	dir, conf := filepath.Split(s.file)
	s.sweepDir(vfs.OS{}, dir, func(name string) bool {
		m := confTemps.FindStringSubmatch(name)
		return m != nil && name == conf+m[0] && abandoned(vfs.OS{}, filepath.Join(dir, name), m[1])
	})
}

// sweepDir removes the files of a directory whose names garbage accepts.
func (s *Store) sweepDir(fsys vfs.FS, dir string, garbage func(name string) bool) {
	names, err := fsys.List(dir)
	if err != nil {
		return // whoever needs the directory will report the error
	}
	for _, name := range names {
		if garbage(name) {
			s.removeLeft(fsys, filepath.Join(dir, name))
		}
	}
}

// removeLeft removes a temporary file of a killed server.
func (c *common) removeLeft(fsys vfs.FS, path string) {
	if err := vfs.Gone(fsys.Remove(path)); err != nil {
		c.log.Warningf("Can't remove %s, a temporary file of a server that was killed: %s", path, logx.Reason(err))
		return
	}
	c.log.Noticef("Removed %s, a temporary file of a server that was killed", path)
}

// abandoned reports whether no process writes a temporary file any more. number is the process ID
// in its name.
func abandoned(fsys vfs.FS, path, number string) bool {
	pid, err := strconv.Atoi(number)
	if err != nil || pid != os.Getpid() && processExists(pid) {
		return false
	}
	f, err := fsys.Edit(path)
	if err != nil {
		return false
	}
	err = f.Lock()
	_ = f.Close() // nothing was written to the file
	return !errors.Is(err, vfs.ErrLocked)
}

// processExists reports whether a process other than this one has the given ID. The IDs of this
// process's own threads also answer to signals.
func processExists(pid int) bool {
	if _, err := os.Stat("/proc/self/task/" + strconv.Itoa(pid)); err == nil {
		return false
	}
	err := syscall.Kill(pid, 0)
	return err == nil || errors.Is(err, syscall.EPERM)
}

// aofClaim gives one server at a time the right to change the files of an AOF. It locks a file
// beside them; the system unlocks the file when the process ends, however it ends. Any goroutine
// may use it.
//
// COMPAT: aof-lock: Redis lets two servers write to the same AOF, which destroys data.
type aofClaim struct {
	*common
	mu   sync.Mutex // guards the following fields
	file vfs.File   // the locked file; nil: the AOF is not claimed, or cannot be locked
	dir  aof.Dir    // place of the claimed AOF, if held is set
	held bool
}

var errAOFTaken = errors.New("persist: another server uses the AOF")

// take claims the AOF at dir, whose directory must exist, and gives up the AOF claimed before. It logs
// its error, which means that another server has the AOF. Where files cannot be locked it logs a
// warning and returns no error.
func (c *aofClaim) take(dir aof.Dir) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held && c.dir == dir {
		return nil
	}
	c.releaseLocked()
	file, err := dir.Lock()
	if errors.Is(err, vfs.ErrLocked) {
		c.log.Warningf("The AOF %s in %s is in use by another server: the two would overwrite each other's writes. Stop that server, or give "+
			"this one another dir, appenddirname or appendfilename.", dir.Filename, dir.Path(""))
		return errAOFTaken
	}
	if err != nil {
		c.log.Warningf("The AOF cannot be locked, so nothing prevents a second server from using it: %s", logx.Reason(err))
	}
	c.file, c.dir, c.held = file, dir, true
	return nil
}

// release gives up the AOF, so that other servers can have it.
func (c *aofClaim) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked()
}

func (c *aofClaim) releaseLocked() {
	unlock(c.file)
	c.file, c.held = nil, false
}

// unlock closes a locked file, which may be nil.
func unlock(file vfs.File) {
	if f, ok := file.(interface{ Fd() uintptr }); ok {
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // closing is enough, unless a child process has a copy of the descriptor
	}
	if file != nil {
		_ = file.Close() // it has no bytes that are not on disk
	}
}

// holds reports whether the claimed AOF is the one at dir.
func (c *aofClaim) holds(dir aof.Dir) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held && datadir.SameDir(c.dir.Path(""), dir.Path(""))
}

// swap exchanges the claimed AOF with that of other, which only the caller uses.
func (c *aofClaim) swap(other *aofClaim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.file, other.file = other.file, c.file
	c.dir, other.dir = other.dir, c.dir
}

// removeTemps removes the temporary files of the claimed AOF, if there is one. The process is about
// to end.
func (c *aofClaim) removeTemps() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.held {
		return
	}
	for _, name := range aofTemps(&c.dir) {
		_ = c.dir.FS.Remove(c.dir.Path(name)) // nobody is left who could be told of an error
	}
}

// aofTemps returns the names of all temporary files that an AOF can have.
func aofTemps(dir *aof.Dir) []string {
	return append(dir.Temps(), tempBaseOf(dir))
}

// sweepTemps removes the temporary files that a killed server has left beside the AOF. It is called
// when the server starts and has located the AOF.
func (a *AOF) sweepTemps() {
	left := slices.DeleteFunc(aofTemps(&a.dir), func(name string) bool { return !vfs.Exists(a.dir.FS, a.dir.Path(name)) })
	if len(left) == 0 || a.claim.take(a.dir) != nil {
		return
	}
	for _, name := range left {
		a.removeLeft(a.dir.FS, a.dir.Path(name))
	}
	a.releaseUnlessUsed()
}

// releaseUnlessUsed gives up the AOF if it is off and shall not be turned on. Only the maintainer calls
// it, or the server before the maintainer runs.
func (a *AOF) releaseUnlessUsed() {
	if aofState(a.state.Load()) == aofOff && a.rewriting == nil && !a.wanted.Load() {
		a.claim.release()
	}
}
