package ingest

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/admin/hidden"
	"kvorum/admin/wire"
	"kvorum/base/logx"
	"kvorum/data/aof"
	"kvorum/data/rdb"
	"kvorum/proxy/move"
)

// File is what a file has that is imported.
type File struct {
	Paths []string      // the RDB files; a backup of a cluster has several
	AOF   *AOF          // nil for RDB files
	Keys  map[int]int64 // number of keys in each database that the RDB files have; nil for an AOF

	unowned unowned // of a backup of a cluster
}

// AOF has the files of one AOF, in the order in which they are read.
type AOF struct {
	Files []string
	// DropSearchIndexes lets an AOF with search indexes load.
	DropSearchIndexes bool
	// Arguments has further directives for the server that loads the AOF.
	Arguments []string
	// MayFail has Replay count commands that fail as uncertain: a server that starts from the AOF skips them.
	MayFail bool

	progress func(done, total int64) // see Replay; nil for an import
}

const (
	aofDir        = "appendonlydir"
	manifestEnd   = ".manifest"
	manifestBegin = "file "
)

// OpenFile finds out what a file is, and reads an RDB file to its end, so that damage is noticed before anything is
// copied. path may also be the directory or the manifest of an AOF, or the directory of a backup of a cluster.
func (j *Job) OpenFile(path string) (*File, error) {
	if _, err := os.Stat(filepath.Join(path, BackupIndex)); err == nil {
		if manifests(path) == nil {
			return j.openBackup(path)
		}
		j.Out.Warn("*** %s has an AOF and a cluster backup. The AOF is imported; move it away to import the backup.\n", path)
	}
	if m, ok := listedMaster(path); ok {
		return j.openMasters([]Saved{m})
	}
	if j.Strays == "leave" {
		return nil, wire.Failf("--strays leave needs the slots that the server of %s owned, and no %s next to it lists the file.", path, BackupIndex)
	}
	if lacks, _ := PartOfAOF(path); lacks != "" {
		j.Out.Warn("*** %s.\n", lacks)
	}
	return j.openOne(path, func(*rdb.Item) {})
}

// openOne is OpenFile for the data of one server. see gets each key of an RDB file.
func (j *Job) openOne(path string, see func(*rdb.Item)) (*File, error) {
	return openAny(path, func(f *os.File, size int64) (*File, error) { return j.openRDB(path, f, size, see) })
}

// openAny finds out what a path is. A file that begins with RDB data is left to openRDB.
func openAny(path string, openRDB func(f *os.File, size int64) (*File, error)) (*File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	if info.IsDir() {
		return openDir(path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	defer f.Close()
	head := make([]byte, rdb.HeadSize)
	n, err := io.ReadFull(f, head)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, unreadable(path, err)
	}
	switch head = head[:n]; {
	case n == 0:
		return nil, wire.Failf("The file %s is empty.", path)
	case strings.HasSuffix(path, manifestEnd) || bytes.HasPrefix(head, []byte(manifestBegin)):
		return openManifest(path)
	case rdb.IsFile(head):
		return openRDB(f, info.Size())
	case head[0] == '*' || head[0] == '#':
		return &File{AOF: &AOF{Files: []string{path}}}, nil
	}
	return nil, wire.Failf("The file %s is neither an RDB file nor an AOF: it begins with %q.", path, head)
}

func unreadable(path string, err error) error {
	return wire.Failf("The file %s cannot be read: %s", path, logx.Reason(err))
}

// openDir finds the manifest of the AOF in a directory, or in the directory of this name that servers make.
func openDir(path string) (*File, error) {
	switch names := manifests(path); {
	case len(names) > 1:
		return nil, wire.Failf("The directory %s has the manifests of several AOFs: name one of them.", filepath.Dir(names[0]))
	case len(names) == 1:
		return openManifest(names[0])
	}
	return nil, wire.Failf("The directory %s has no AOF: there is no file whose name ends in %s. Nor is it a complete cluster backup: there is no %s.",
		path, manifestEnd, BackupIndex)
}

// manifests returns the manifests in a directory, or else those in its appendonlydir.
func manifests(path string) []string {
	for _, dir := range []string{path, filepath.Join(path, aofDir)} {
		names, _ := filepath.Glob(filepath.Join(escape(dir), "*"+manifestEnd)) // the pattern is valid
		if len(names) > 0 {
			return names
		}
	}
	return nil
}

// escape makes a path match only itself.
func escape(path string) string {
	var b []byte
	for _, c := range []byte(path) {
		if bytes.IndexByte([]byte(`*?[\`), c) >= 0 {
			b = append(b, '\\')
		}
		b = append(b, c)
	}
	return string(b)
}

func openManifest(path string) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	m, err := aof.ParseManifest(text)
	if err != nil {
		return nil, wire.Failf("The manifest %s is damaged: %w", path, err)
	}
	log := &AOF{}
	for _, f := range m.Files() {
		name := filepath.Join(filepath.Dir(path), f.Name)
		if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
			return nil, wire.Failf("The file %s is missing, which the manifest %s names.", name, path)
		} else if err != nil {
			return nil, unreadable(name, err)
		}
		log.Files = append(log.Files, name)
	}
	if len(log.Files) == 0 {
		return nil, wire.Failf("The manifest %s names no file with data.", path)
	}
	return &File{AOF: log}, nil
}

// openRDB reads an RDB file to its end. If commands follow, the file is an AOF.
func (j *Job) openRDB(path string, f *os.File, size int64, see func(*rdb.Item)) (*File, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, unreadable(path, err)
	}
	in := rdb.NewScanner(f, true)
	in.SetSize(size)
	file := &File{Paths: []string{path}, Keys: map[int]int64{}}
	p, seen := &part{Job: j}, &seenKeys{}
	recordPrefix := []byte(move.Key(""))
	var slots hidden.Slots
	for {
		it, err := in.Next()
		if err == nil && it.Kind == rdb.KindKey && it.Large() {
			err = in.PassLarge(it)
		}
		if err != nil {
			return nil, wire.Failf("The file %s is damaged, and nothing was imported: %w", path, err)
		}
		slots.Note(it)
		switch {
		case it.Kind == rdb.KindKey && !absent(it) && !slots.Hides(it.Key):
			file.Keys[it.DB]++
			see(it)
			if it.DB == 0 && bytes.HasPrefix(it.Key, recordPrefix) {
				j.Out.Warn("*** %s has the migration record %s. If the cluster has none, proxies with moves_to may change sides with this one; "+
					"see %s.\n", path, it.Key, move.LossManual)
			}
			if j.Layout == Merged && p.loads(it) {
				seen.add(it)
			}
		case it.Kind == rdb.KindModule && it.SearchIndexes:
			if err := j.checkSearchIndexes(); err != nil {
				return nil, err
			}
		case it.Kind == rdb.KindEnd:
			if in.Offset() < size {
				return &File{AOF: &AOF{Files: []string{path}}}, nil
			}
			if seen.twice > 0 {
				return nil, collision(seen.twice, seen.first)
			}
			j.reportHidden(path, &slots)
			return file, nil
		}
	}
}

// reportHidden says that the keys of hidden slots are not imported, if a file has such slots.
func (j *Job) reportHidden(file string, slots *hidden.Slots) {
	if slots.Len() > 0 {
		j.Out.Warn("*** %s was written during a slot migration. Its keys in %d slots are skipped: they are copies of another node's keys.\n", file, slots.Len())
	}
}

// seenKeys finds keys that several databases of a file have.
type seenKeys struct {
	db      int
	here    []uint64 // hashes of the keys of the database that is being read
	earlier []uint64 // hashes of the keys of earlier databases, in order
	twice   int      // keys that were there before
	first   string   // the first key that was there before
}

func (s *seenKeys) add(it *rdb.Item) {
	if it.DB != s.db {
		s.earlier = append(s.earlier, s.here...)
		slices.Sort(s.earlier)
		s.db, s.here = it.DB, nil
	}
	h := hash(it.Key)
	s.here = append(s.here, h)
	if _, found := slices.BinarySearch(s.earlier, h); found {
		if s.twice == 0 {
			s.first = string(it.Key)
		}
		s.twice++
	}
}

// RunFile imports RDB files.
func (j *Job) RunFile(file *File) (err error) {
	defer j.close()
	if err := j.begin(); err != nil {
		return err
	}
	defer func() { err = j.finish(err) }()
	p, err := j.newPart(nil)
	if err != nil {
		return err
	}
	total := int64(0)
	for _, keys := range file.Keys {
		total += keys
	}
	j.shown = j.Out.start("copied", total)
	_ = j.watchTargets() // a master that refuses INFO is not watched
	err = p.loadFiles(file)
	j.shown.end()
	if err != nil {
		return err
	}
	j.warnOfLosses()
	slices.Sort(p.libraries) // each master of a cluster has them all
	for _, code := range slices.Compact(p.libraries) {
		if err := j.function(code); err != nil {
			return err
		}
	}
	if err := j.confirm(); err != nil {
		return err
	}
	if p.left > 0 {
		return wire.Failf("%d keys are imported, %d are left out. The first is %w", j.copied.Load(), p.left, p.leftFor)
	}
	j.Out.Good("[OK] %d keys imported.\n", j.copied.Load())
	return nil
}

// loadFiles loads RDB files, one after the other.
func (p *part) loadFiles(file *File) error {
	for _, path := range file.Paths {
		if err := p.loadFile(path, file.unowned.ownKeys(path)); err != nil {
			return err
		}
	}
	for _, path := range file.unowned.files() {
		if err := p.loadFile(path, file.unowned.isMissing); err != nil {
			return err
		}
	}
	return nil
}

// loadFile loads the keys of an RDB file for which takes returns true.
func (p *part) loadFile(path string, takes func(*rdb.Item) bool) error {
	f, err := os.Open(path)
	if err != nil {
		return unreadable(path, err)
	}
	return errors.Join(p.load(f, f, takes), f.Close())
}
