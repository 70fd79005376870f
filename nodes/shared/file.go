package shared

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/config"
	rules "kvorum/rules/shared"
)

// FileName returns the name of the file in dir of the server with a port. Several servers may have the same dir.
func FileName(port int) string { return fmt.Sprintf("shared-%d.state", port) }

// fileMode keeps other users from reading masterauth and the password hashes.
const fileMode = 0o600

// file is the node's state on disk. Node.mu guards it.
type file struct {
	o      *Options
	path   string // of the file that has digest and peers; "" if there is none
	digest string
	peers  []rules.Member
	err    error // why the last save has failed
}

// wanted returns the path that the configuration demands now. If CONFIG SET changes dir or the port, the old file stays: the next
// start may have the old configuration.
func (f *file) wanted() string {
	f.o.ConfigMu.RLock()
	defer f.o.ConfigMu.RUnlock()
	cfg := f.o.Config
	return filepath.Join(cfg.String("dir"), FileName(int(cmp.Or(cfg.Int("port"), cfg.Int("tls-port")))))
}

// read returns the state in the file, which is empty if there is no file.
func (f *file) read() (rules.State, error) {
	path := f.wanted()
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EACCES) { // EACCES: dir is unusable, and has no data either
		f.mentionOtherPorts(path)
		return rules.State{}, nil
	}
	text, err := vfs.ReadLimited(path, config.FileBytesMax)
	if err != nil {
		return rules.State{}, fmt.Errorf("Can't read the shared entries in %s: %s", path, logx.Reason(err))
	}
	state, err := rules.ParseState(string(text))
	if err != nil {
		return rules.State{}, fmt.Errorf("Can't load the shared entries in %s: %w. Replace the file with that of another node, or remove it: "+
			"the node then starts with the users and settings of its configuration, and gets the entries from its peers", path, err)
	}
	f.path, f.digest, f.peers = path, state.Set.Digest(), state.Peers
	return state, nil
}

// mentionOtherPorts tells of a file that a server may have written before its port was changed.
func (f *file) mentionOtherPorts(path string) {
	others, _ := fs.Glob(os.DirFS(filepath.Dir(path)), "shared-*.state") // the pattern is valid
	if len(others) > 0 {
		f.o.Log.Warningf("Not loading the shared entries in %s, which are for another port. If they are this server's, rename the file to %s and restart.",
			others[0], filepath.Base(path))
	}
}

// save writes the state of a machine that has entries, unless the file has it. A failure is logged once, and stays in f.err.
func (f *file) save(m *rules.Machine) {
	path, state, digest := f.wanted(), m.State(), m.Summary().Digest
	if f.err == nil && path == f.path && digest == f.digest && slices.Equal(state.Peers, f.peers) {
		return
	}
	if err := vfs.ReplaceText(path, state.Text(), fileMode); err != nil {
		if f.err == nil {
			f.o.Log.Warningf("Can't save the shared entries to %s, retrying every second: %s", path, logx.Reason(err))
		}
		f.err = fmt.Errorf("%s: %s", path, logx.Reason(err))
		return
	}
	if f.err != nil {
		f.o.Log.Noticef("The shared entries are saved again")
	}
	f.path, f.digest, f.peers, f.err = path, digest, state.Peers, nil
}

func (f *file) remove() error {
	if f.path != "" {
		err := vfs.Gone(os.Remove(f.path))
		if err == nil {
			err = vfs.OS{}.SyncDir(filepath.Dir(f.path))
		}
		if err != nil {
			return fmt.Errorf("Can't remove the shared entries in %s: %s", f.path, logx.Reason(err))
		}
	}
	*f = file{o: f.o}
	return nil
}
