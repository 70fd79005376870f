package ingest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/admin/wire"
	"kvorum/base/keptfile"
	"kvorum/base/slot"
	"kvorum/data/aof"
)

// DumpName is the name of the RDB file in the backup of a single master.
const DumpName = "dump.rdb"

// Saved is the data of one server on disk.
type Saved struct {
	Name    string   // a path, for messages
	Files   []string // an RDB file, or the files of an AOF in their order
	Slots   slot.Set // all, unless the index of a cluster's backup says which the server owned
	Imports slot.Set // slots of other servers that were migrating key by key
}

// SavedIn returns the paths of the data sets in a directory: manifests, the index of a cluster's backup, and RDB files that are part of neither.
// What a recovery has kept counts only if there is nothing else.
func SavedIn(dir string) []string {
	found := manifests(dir)
	entries, _ := os.ReadDir(dir) // none for a file
	for _, e := range entries {
		name := e.Name()
		isPart := strings.HasPrefix(name, "redis-node-") || strings.HasSuffix(name, ".base.rdb")
		if name == BackupIndex || (filepath.Ext(name) == ".rdb" && !isPart) {
			found = append(found, filepath.Join(dir, name))
		}
	}
	present := slices.DeleteFunc(slices.Clone(found), func(path string) bool { return keptfile.IsBeforeRecovery(filepath.Base(path)) })
	if len(present) > 0 {
		return present
	}
	return found
}

// FindSaved returns what a path has, without reading the data. It is an RDB file, an AOF, a manifest, the index of a cluster's backup,
// or a directory with exactly one of SavedIn: of several, any may be outdated.
func FindSaved(path string) ([]Saved, error) {
	if _, err := os.ReadDir(path); os.IsPermission(err) {
		return nil, unreadable(path, err)
	} else if err == nil {
		found := SavedIn(path)
		if len(found) == 0 {
			return nil, fmt.Errorf("%s has no backup repository, RDB file or AOF manifest, nor the %s of a complete cluster backup", path, BackupIndex)
		}
		if len(found) > 1 {
			return nil, fmt.Errorf("%s has several data sets; name one of them: %s", path, strings.Join(found, ", "))
		}
		path = found[0]
	}
	if filepath.Base(path) == BackupIndex {
		return savedMasters(path)
	}

	file, err := openAny(path, func(*os.File, int64) (*File, error) { return &File{AOF: &AOF{Files: []string{path}}}, nil })
	if err != nil {
		return nil, err
	}
	s := Saved{Name: path, Files: file.AOF.Files}
	for number := range slot.Count {
		s.Slots.Add(number)
	}
	return []Saved{s}, nil
}

// PartOfAOF describes what a file lacks if a manifest next to it lists it among several, or returns "". consistent says that it is the
// first of them, which has an earlier state of the data.
func PartOfAOF(path string) (lacks string, consistent bool) {
	dir := filepath.Dir(path)
	for _, name := range manifests(dir) {
		text, _ := os.ReadFile(name) // one that cannot be read lists nothing
		m, err := aof.ParseManifest(text)
		if err != nil || filepath.Dir(name) != dir {
			continue
		}
		const format = "%s is only one part of an AOF, so %s. For all data, name the directory %s"
		switch i := slices.IndexFunc(m.Files(), func(f aof.File) bool { return f.Name == filepath.Base(path) }); {
		case i > 0:
			return fmt.Sprintf(format, path, "keys can be missing or have wrong values", dir), false
		case i == 0 && len(m.Files()) > 1:
			return fmt.Sprintf(format, path, "later writes are left out", dir), true
		}
	}
	return "", false
}

// savedMasters returns the masters that the index of a cluster's backup lists. Its directory may also have files of an earlier backup.
func savedMasters(index string) (masters []Saved, err error) {
	nodes, err := readIndex(index)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Replicate != "" {
			continue
		}
		path := filepath.Join(filepath.Dir(index), filepath.Base(BackupFile(n.Host, n.Port, n.Name)))
		s := Saved{Name: path, Files: []string{path}, Slots: n.owned()}
		for _, other := range nodes {
			for number := range other.Migrating {
				if number >= 0 && number < slot.Count && !s.Slots.Has(number) {
					s.Imports.Add(number)
				}
			}
		}
		masters = append(masters, s)
	}
	if masters == nil {
		return nil, wire.Failf("The file %s lists no master.", index)
	}
	return masters, nil
}
