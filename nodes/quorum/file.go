package quorum

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"kvorum/base/vfs"
	"kvorum/config"
	rules "kvorum/rules/quorum"
)

// FileName returns the name of a server's group file within its dir.
func FileName(cfg *config.Config) string {
	port := cmp.Or(cfg.Int("port"), cfg.Int("tls-port")) // several servers may share a directory
	return cmp.Or(cfg.String("min-sync-file"), fmt.Sprintf("syncgroup-%d.json", port))
}

// ReadFile reads the group file. It is called before the server listens, when the hooks of the configuration have run.
//
// A member whose configuration lacks min-sync-replicas gets the value of its group: the setting may have been given by CONFIG SET
// alone, and without it a restarted master would serve whatever data it has found. Only a 0 that somebody has written means 0.
func (g *Group) ReadFile() (err error) {
	const setting = "min-sync-replicas"
	file := stateFile{g.Files.FS(), g.Files.Dir(), FileName(g.Config)}
	g.loaded, err = file.read()
	if err == nil && g.Config.String("min-sync-file") == "" && g.Config.Int(setting) > 0 { // without the setting it may be a copy to look at
		g.findFilesOfOtherPorts(file)
	}
	g.Frontend.Resolver.Prefetch(hostsOf(g.loaded.Group.Members)...)
	g.outdated = g.loaded.AOF != aofName(g.Config)
	g.files.begin(file, g.loaded, aofName(g.Config))
	given, k := g.Config.IsSet(setting), g.loaded.Setting
	switch {
	case g.IsWitness():
		return cmp.Or(err, g.checkWitnessFile(&file))
	case err != nil && given && g.Config.Int(setting) == 0:
		g.Log.Warningf("%v. Without min-sync-replicas the server does not need it.", err)
		g.loaded = rules.State{}
		return nil
	case err != nil || given || k() == 0:
		return err
	}
	g.Log.Warningf("The configuration has no min-sync-replicas, but %s says that this server is a member of a group with min-sync-replicas "+
		"%d. It continues with that value. To leave the group, set min-sync-replicas 0.", file.path(), k())
	return g.Config.Set([][2]string{{setting, strconv.Itoa(k())}}, config.SetContext{})
}

// RecordedSelf returns what the group file says about this server, if it starts as a member. It is called after ReadFile.
func (g *Group) RecordedSelf() (self rules.Member, ok bool) {
	for _, member := range g.loaded.Group.Members {
		if member.ID == g.loaded.ID && member.At.Host != "" {
			return member, g.On()
		}
	}
	return self, false
}

// findFilesOfOtherPorts looks for group files that this server has written while it had another port, and takes the state from there
// if own does not exist. Several servers may share a directory, but not an AOF. So a file is this server's if it names its AOF.
func (g *Group) findFilesOfOtherPorts(own stateFile) {
	for other, state := range own.ofOtherPorts {
		switch {
		case namesAOF(&state, g.Config):
			g.obsolete = append(g.obsolete, other)
			if g.loaded.ID == "" {
				g.Log.Noticef("%s is the group file of this server from when it had another port.", other.path())
				g.loaded, g.loaded.Moved = state, true
			}
		case state.AOF == "" && state.Setting() > 0 && g.loaded.ID == "":
			g.Log.Noticef("This server has no group file. If %s is its file from when it had another port, stop it and rename the file to %s.", other.path(), own.name)
		}
	}
}

// FileOfOtherPort returns the path of the file that findFilesOfOtherPorts would take for a stopped server, "" if there is none.
func FileOfOtherPort(cfg *config.Config, dir string) string {
	own := stateFile{vfs.OS{}, dir, FileName(cfg)}
	for other, state := range own.ofOtherPorts {
		if namesAOF(&state, cfg) {
			return other.path()
		}
	}
	return ""
}

// namesAOF reports whether a state names the AOF of a configuration.
func namesAOF(s *rules.State, cfg *config.Config) bool { return s.AOF != "" && s.AOF == aofName(cfg) }

// updateFiles brings the file up to date with the configuration, and removes those of other ports. It is called when the data are
// loaded: the lock of the AOF then shows that no running server owns them.
func (g *Group) updateFiles() {
	if g.loaded.ID == "" || !g.Files.Loaded() || !g.outdated && len(g.obsolete) == 0 || g.files.write(g.loaded) != nil {
		return
	}
	for _, f := range g.obsolete {
		_ = f.write(&rules.State{}) // a file that stays is found again at the next start
	}
}

// save carries out Save. A write that has failed may still have reached the disk, so only a success or a revocation ends the
// duty of an intact member (Q11).
func (g *Group) save(s rules.State) error {
	if s.Intact != "" {
		g.Files.SetVouched(true)
	}
	err := g.files.write(s)
	if s.Intact == "" && (err == nil || g.files.revokeIntact()) {
		g.Files.SetVouched(false)
	}
	return err
}

// MarkRestored notes in the group file of a stopped server that its data are a backup, and reports whether the server is a member of
// a group. After its next start it holds an election, wins with these data, and gives them to all members.
func MarkRestored(dir, name string) (member bool, err error) {
	f := stateFile{vfs.OS{}, dir, name}
	s, err := f.read()
	if err != nil || s.Setting() == 0 {
		return false, err
	}
	s.Restored = true
	return true, f.write(&s)
}

// stateFiles are the places at which the next start may look for the group file. CONFIG SET dir and CONFIG SET port add one, and
// nobody knows whether CONFIG REWRITE will follow. So each place gets each state, or loses its file: an old one would be worse than none.
type stateFiles struct {
	mu     sync.Mutex  // guards the following fields, and is held while the files are written
	places []stateFile // the place that the configuration names is the last one
	state  rules.State // what the files have
	aof    string      // what State.AOF is to be
}

func (f *stateFiles) begin(place stateFile, loaded rules.State, aof string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.places, f.state, f.aof = []stateFile{place}, loaded, aof
}

// write returns when the disk has a state at the configured place.
func (f *stateFiles) write(s rules.State) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.writeLocked(&s)
}

// revokeIntact reports whether it has made sure, without free space, that no file calls the member intact. Disks often fill together, and
// replicas that cannot record this acknowledge nothing, so that even reads would fail.
func (f *stateFiles) revokeIntact() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Intact = ""
	return !slices.ContainsFunc(f.places, func(place stateFile) bool { return place.revokeIntact() != nil })
}

// nameAOF lets the files name another AOF. After an error the next write does.
func (f *stateFiles) nameAOF(aof string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.aof = aof
	if s := f.state; s.ID != "" && s.AOF != aof {
		_ = f.writeLocked(&s)
	}
}

func (f *stateFiles) writeLocked(s *rules.State) error {
	s.AOF = f.aof
	last := len(f.places) - 1
	for _, former := range f.places[:last] {
		if former.write(s) != nil {
			_ = former.write(&rules.State{}) // the operator has probably left this directory because it fails
		}
	}
	if err := f.places[last].write(s); err != nil {
		return err
	}
	f.state = *s
	return nil
}

// move names another place, and writes the file there. It does nothing before begin.
func (f *stateFiles) move(dir, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.places) == 0 {
		return nil
	}
	place := stateFile{f.places[0].fs, dir, name}
	if place == f.places[len(f.places)-1] {
		return nil
	}
	if f.state.ID != "" {
		if other, _ := place.read(); other.ID != "" && other.ID != f.state.ID && !slices.Contains(f.places, place) { // a damaged file is replaced
			return fmt.Errorf("%s is the group file of another server", place.path())
		}
		if err := place.write(&f.state); err != nil {
			return fmt.Errorf("the group file cannot be written to %s: %w", place.path(), err)
		}
	} else {
		f.places = nil // there is nothing at the former places
	}
	f.places = append(slices.DeleteFunc(f.places, func(p stateFile) bool { return p == place }), place)
	return nil
}

// configureFile is a hook of the configuration.
func (g *Group) configureFile() error {
	dir, _ := g.Config.Text("dir")
	if err := g.files.move(cmp.Or(dir, "."), FileName(g.Config)); err != nil {
		return err
	}
	g.files.nameAOF(aofName(g.Config))
	return nil
}

// aofName returns the name of the server's AOF within its dir, "" if the AOF is off.
func aofName(cfg *config.Config) string {
	if !cfg.Bool("appendonly") {
		return ""
	}
	return path.Join(cfg.String("appenddirname"), cfg.String("appendfilename"))
}

// stateFile is the file that min-sync-file names.
type stateFile struct {
	fs        vfs.FS
	dir, name string
}

func (f *stateFile) path() string { return filepath.Join(f.dir, f.name) }

// ofOtherPorts yields the other group files of the directory that have the default name of some port, and can be read.
func (f *stateFile) ofOtherPorts(yield func(stateFile, rules.State) bool) {
	names, _ := f.fs.List(f.dir) // the load reports a directory that cannot be read
	for _, name := range names {
		if matches, _ := path.Match("syncgroup-*.json", name); !matches || name == f.name {
			continue
		}
		other := stateFile{f.fs, f.dir, name}
		if state, err := other.read(); err == nil && !yield(other, state) {
			return
		}
	}
}

// read returns the state in the file, zero if there is no file.
func (f *stateFile) read() (rules.State, error) {
	text, err := vfs.ReadFile(f.fs, f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return rules.State{}, nil
	}
	var state rules.State
	if err == nil {
		state, err = rules.ParseState(text)
	}
	if err != nil {
		return state, fmt.Errorf("The file %s, which holds the votes and the group membership of this server (min-sync-replicas), cannot be "+
			"used: %w. If you remove it, the server joins as a new member", f.path(), err)
	}
	return state, nil
}

// write replaces the file, and returns when the disk has the new one. A state without ID removes the file.
// Unlike vfs.Replace it works on any vfs.FS, and reuses one temporary name, so that crashes leave no pile of files.
func (f *stateFile) write(s *rules.State) (err error) {
	if s.ID == "" {
		err = vfs.Gone(f.fs.Remove(f.path()))
	} else if err = vfs.WriteFile(f.fs, f.path()+".new", s.Text()); err == nil {
		err = f.fs.Rename(f.path()+".new", f.path())
	}
	if err != nil {
		return err
	}
	return f.fs.SyncDir(f.dir)
}

// revokeIntact overwrites the value of State.Intact in place. Any change makes the value invalid, so a torn write does no harm.
func (f *stateFile) revokeIntact() error {
	text, err := vfs.ReadFile(f.fs, f.path())
	if err != nil {
		return vfs.Gone(err)
	}
	stored, err := rules.ParseState(text)
	if err != nil {
		return err
	}
	file, err := f.fs.Edit(f.path())
	if err != nil {
		return err
	}
	token := []byte(stored.Intact) // random, so it stands nowhere else
	_, err = file.WriteAt(bytes.Repeat([]byte("#"), len(token)), int64(bytes.LastIndex(text, token)))
	return errors.Join(err, file.Sync(), file.Close(), f.fs.SyncDir(f.dir))
}
