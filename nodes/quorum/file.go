package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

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
	g.file = stateFile{g.Files.FS(), g.Files.Dir(), FileName(g.Config)}
	g.loaded, err = g.file.read()
	given, k := g.Config.IsSet(setting), g.loaded.Setting
	switch {
	case err != nil && given && g.Config.Int(setting) == 0:
		g.Log.Warningf("%v. Without min-sync-replicas the server does not need it.", err)
		g.loaded = rules.State{}
		return nil
	case err != nil || given || k() == 0:
		return err
	}
	g.Log.Warningf("The configuration has no min-sync-replicas, but %s says that this server is a member of a group with min-sync-replicas %d. "+
		"It goes on with that value. To leave the group, set min-sync-replicas 0.", g.file.path(), k())
	return g.Config.Set([][2]string{{setting, strconv.Itoa(k())}}, config.SetContext{})
}

// MarkRestored notes in the group file of a stopped server that its data are a backup, and reports whether the server is a member of
// a group. At its next start it holds an election, wins with these data, and gives them to all members.
func MarkRestored(dir, name string) (member bool, err error) {
	f := stateFile{vfs.OS{}, dir, name}
	s, err := f.read()
	if err != nil || s.Setting() == 0 {
		return false, err
	}
	s.Restored = true
	return true, f.write(&s)
}

// stateFile is the file that min-sync-file names.
type stateFile struct {
	fs        vfs.FS
	dir, name string
}

func (f *stateFile) path() string { return filepath.Join(f.dir, f.name) }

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
		return state, fmt.Errorf("The file %s, which says what this server has promised its group (min-sync-replicas), cannot be used: %w. "+
			"If you remove it, the server joins as a new member", f.path(), err)
	}
	return state, nil
}

// write replaces the file, and returns when the disk has the new one. A state without ID removes the file.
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
