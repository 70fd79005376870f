package persist

import (
	"errors"

	"kvorum/base/keptfile"
	"kvorum/base/vfs"
	"kvorum/data/aof"
)

// A server that starts with appendonly yes and finds no AOF begins one. The data may still be elsewhere: in the RDB file,
// if the AOF was off until then, or in an AOF with another name. Redis begins without data in these cases, and its next
// save replaces the RDB file.

var errAOFElsewhere = errors.New("persist: the data is in another AOF")

// loadForNewAOF loads the RDB file, with which a new AOF is to begin. It refuses to begin where newer data are in files
// that this AOF would not contain. It logs its error.
//
// COMPAT: aof-new: Redis begins a new AOF without data.
func (s *Store) loadForNewAOF() error {
	a := s.AOF
	if name := a.dir.Orphan(a.manifest); name != "" {
		s.log.Warningf("The AOF file %s exists, but the manifest %s does not list it. Restore the manifest, or move the AOF files away if "+
			"they are not needed.", a.dir.Path(name), a.dir.ManifestName())
		return errAOFElsewhere
	}
	saved := int64(-1)
	set := s.dumps.Settings.Load()
	if info, err := s.dumps.FS.Stat(set.Path(set.File)); err == nil {
		saved = info.ModUnix
	}
	for _, other := range a.dir.Others() {
		if other.Changed <= saved || keptfile.IsBeforeRecovery(other.Name) || a.inUse(other.Dir) {
			continue
		}
		s.log.Warningf("There is no AOF %s in %s, but %s in %s has newer data than the RDB file. Restore the values of appendfilename and "+
			"appenddirname that it was written with. To start without this data, start with appendonly no, then enable the AOF with CONFIG "+
			"SET.",
			a.dir.Filename, a.dir.Path(""), other.Filename, other.Path(""))
		return errAOFElsewhere
	}
	return s.loadRestoring()
}

// inUse reports whether a running server has locked an AOF.
func (a *AOF) inUse(dir aof.Dir) bool {
	if !vfs.Exists(dir.FS, dir.Path(dir.LockName())) {
		return false
	}
	f, err := dir.Lock()
	if err == nil {
		_ = f.Close() // nothing was written to the file
	}
	return errors.Is(err, vfs.ErrLocked)
}
