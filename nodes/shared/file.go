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
	err         error // why the last save has failed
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
		f.mentionOtherPorts(path)
		return rules.State{}, nil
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
	f.path, f.digest, f.peers, f.node, f.clusterNode = path, state.Set.Digest(), state.Peers, state.Node, state.ClusterNode
	return state, nil
}

// setAside renames the file of a server that has become a new cluster node, whose entries would spread to the cluster that it joins.
func (f *file) setAside(path string, state rules.State) error {
	owner := "a standalone server"
	if state.ClusterNode != "" {
		owner = "cluster node " + state.ClusterNode
	}
	if e, shared := state.Set.Find(rules.Key{Kind: rules.User, Name: rules.DefaultUser}); shared && !rules.AccountOf(e).NoPass {
		return fmt.Errorf("The shared entries in %s are those of %s, and protect the user default. A new cluster node cannot keep them: "+
			"set a password in the configuration, and remove the file", path, owner)
	}
	f.o.Log.Warningf("Not loading the shared entries in %s, which are those of %s. The file is renamed to %s.", path, owner, filepath.Base(path+oldSuffix))
	return os.Rename(path, path+oldSuffix)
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
func (f *file) save(m *rules.Machine, held map[string]string) {
	path, state, digest := f.wanted(), m.State(), m.Summary().Digest
	state.ClusterNode, state.Held = f.ownID(), held
	if f.err == nil && path == f.path && digest == f.digest && slices.Equal(state.Peers, f.peers) && state.Node == f.node && state.ClusterNode == f.clusterNode &&
		maps.Equal(held, f.held) {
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
	*f = file{o: f.o, path: path, digest: digest, peers: state.Peers, node: state.Node, clusterNode: state.ClusterNode, held: maps.Clone(held)}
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
