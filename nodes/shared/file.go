package shared

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/config"
	rules "kvorum/rules/shared"
)

const (
	fileMode  = 0o600  // keeps other users from reading masterauth and the password hashes
	oldSuffix = ".old" // of a file that is not this server's any more
)

// file is the node's state on disk. Node.mu guards it.
type file struct {
	o           *Options
	path        string // of the file that has digest and peers; "" if there is none
	digest      string
	peers       []rules.Member
	node        string
	clusterNode string
	held        map[string]string
	err         error    // why the last save has failed
	locked      *os.File // the file at path, whose lock tells servers with the same dir that it is in use; may be nil
}

// wanted returns the path that the configuration demands now. If CONFIG SET changes dir or the port, the old file stays: the next
// start may have the old configuration.
func (f *file) wanted() string {
	f.o.ConfigMu.RLock()
	defer f.o.ConfigMu.RUnlock()
	cfg := f.o.Config
	name := fmt.Sprintf("shared-unix-%08x.state", crc32.ChecksumIEEE([]byte(cfg.String("unixsocket"))))
	if port := cmp.Or(cfg.Int("port"), cfg.Int("tls-port")); port != 0 {
		name = fmt.Sprintf("shared-%d.state", port) // several servers may have the same dir
	}
	return filepath.Join(cfg.String("dir"), name)
}

// ownID returns the server's ID in its cluster, or "".
func (f *file) ownID() string {
	if cluster := f.o.Host.Cluster; cluster != nil {
		return cluster.Self().ID.String()
	}
	return ""
}

// read returns the state in the file, which is empty if there is no file.
func (f *file) read() (rules.State, error) {
	path := f.wanted()
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EACCES) { // EACCES: dir is unusable, and has no data either
		return rules.State{}, f.checkOtherPorts(path, rules.State{})
	}
	text, err := vfs.ReadLimited(path, config.FileBytesMax)
	if err != nil {
		return rules.State{}, fmt.Errorf("Can't read the shared entries in %s: %s", path, logx.Reason(err))
	}
	state, err := rules.ParseState(string(text))
	if err != nil {
		return rules.State{}, fmt.Errorf("Can't load the shared entries in %s: %w. Remove the file: "+
			"the node then starts with the users and settings of its configuration, and gets the entries from its peers", path, err)
	}
	if own := f.ownID(); own != "" && own != state.ClusterNode {
		return rules.State{}, f.setAside(path, state)
	}
	if err := f.checkOtherPorts(path, state); err != nil {
		return rules.State{}, err
	}
	f.locked = lock(path, syscall.LOCK_EX)
	f.path, f.digest, f.peers, f.node, f.clusterNode = path, state.Set.Digest(), state.Peers, state.Node, state.ClusterNode
	return state, nil
}

// setAside renames the file of a server that has become a new cluster node, whose entries would spread to the cluster that it joins.
func (f *file) setAside(path string, state rules.State) error {
	owner := "a standalone server"
	if state.ClusterNode != "" {
		owner = "cluster node " + state.ClusterNode
	}
	if protection(state.Set) != "" {
		return fmt.Errorf("The shared entries in %s are those of %s, and protect the user default. A new cluster node cannot keep them: "+
			"set a password in the configuration, and remove the file", path, owner)
	}
	f.o.Log.Warningf("Not loading the shared entries in %s, which are those of %s. The file is renamed to %s.", path, owner, filepath.Base(path+oldSuffix))
	return os.Rename(path, path+oldSuffix)
}

// protection returns the rules of the shared user default if they keep out clients without a password, and otherwise "".
func protection(set rules.Set) string {
	e, shared := set.Find(rules.Key{Kind: rules.User, Name: rules.DefaultUser})
	if account := rules.AccountOf(e); !shared || account.On && account.NoPass {
		return ""
	}
	return e.Value
}

// checkOtherPorts looks at the files that the server may have written under another port, and returns an error if it would start without
// a password that one of them has. own is the state in path. A server that has one can tell its other files by their node ID: CONFIG SET
// port leaves them.
func (f *file) checkOtherPorts(path string, own rules.State) error {
	dir := filepath.Dir(path)
	names, _ := fs.Glob(os.DirFS(dir), "shared-*.state") // the pattern is valid
	for _, name := range names {
		otherPath := filepath.Join(dir, name)
		if otherPath == path || inUse(otherPath) {
			continue
		}
		text, _ := vfs.ReadLimited(otherPath, config.FileBytesMax) // an unreadable or damaged file counts as one without entries
		other, _ := rules.ParseState(string(text))
		if !own.Set.Empty() && other.Node != own.Node {
			continue
		}
		newest, _ := own.Set.Merge(other.Set) // after an error it is own.Set
		if p := protection(newest); p != "" && p != protection(own.Set) {
			return fmt.Errorf("The shared entries in %s are for another port, and protect the user default. If they are this server's, rename the "+
				"file to %s. If they are another server's, give this one a dir of its own. If they are obsolete, remove the file", otherPath, filepath.Base(path))
		}
		if own.Set.Empty() {
			f.o.Log.Warningf("Not loading the shared entries in %s, which are for another port. If they are this server's, rename the file to %s and restart.",
				name, filepath.Base(path))
		}
	}
	return nil
}

// save writes the state of a machine that has entries, unless the file has it. A failure is logged once, and stays in f.err.
func (f *file) save(m *rules.Machine, held map[string]string) {
	path, state, digest := f.wanted(), m.State(), m.Summary().Digest
	state.ClusterNode, state.Held = f.ownID(), held
	if f.err == nil && path == f.path && digest == f.digest && slices.Equal(state.Peers, f.peers) && state.Node == f.node && state.ClusterNode == f.clusterNode &&
		maps.Equal(held, f.held) {
		return
	}
	if err := f.replace(path, state.Text()); err != nil {
		if f.err == nil {
			f.o.Log.Warningf("Can't save the shared entries to %s, retrying every second: %s", path, logx.Reason(err))
		}
		f.err = fmt.Errorf("%s: %s", path, logx.Reason(err))
		return
	}
	if f.err != nil {
		f.o.Log.Noticef("The shared entries are saved again")
	}
	*f = file{o: f.o, path: path, digest: digest, peers: state.Peers, node: state.Node, clusterNode: state.ClusterNode, held: maps.Clone(held),
		locked: f.locked}
}

// replace writes the file anew. A lock does not belong to a name, so the new file gets its own before it takes the name.
func (f *file) replace(path, text string) error {
	var next *os.File
	err := vfs.Replace(path, fileMode, func(temp *os.File) error {
		next = lock(temp.Name(), syscall.LOCK_EX)
		_, err := temp.WriteString(text)
		return err
	})
	if err != nil {
		unlock(next)
		return err
	}
	unlock(f.locked)
	f.locked = next
	return nil
}

// lock returns the file at path with a flock(2) of the given kind, or nil if it cannot have one.
func lock(path string, kind int) *os.File {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	if syscall.Flock(int(f.Fd()), kind|syscall.LOCK_NB) != nil {
		unlock(f)
		return nil
	}
	return f
}

// unlock closes a result of lock.
func unlock(f *os.File) {
	if f != nil {
		_ = f.Close() // nothing was written
	}
}

// inUse reports whether a running server has the file at path.
func inUse(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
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
	unlock(f.locked)
	*f = file{o: f.o}
	return nil
}
