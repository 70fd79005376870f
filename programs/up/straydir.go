package up

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Every start writes the directory in which a node works into the dir line of its file, so a node that is started by hand finds its data
// from anywhere. The line can still name another directory: after CONFIG SET dir, a start with -- --dir, a copy of the deployment, or
// a start by hand of a file that an earlier version wrote. The data there may be the newer ones.

// workDir returns the directory in which the next start of a node has its files.
func (n *node) workDir() string { return within(n.dir, n.nextSettings()["dir"]) }

// otherDir returns the directory that the node's file names, if it exists and the next start does not use it; otherwise "".
func (n *node) otherDir() string {
	saved, found := directiveOf("dir", n.configPath(), nil)
	if !found || !n.hasData() {
		return ""
	}
	saved = within(n.dir, saved)
	other, err := os.Stat(saved)
	own, _ := os.Stat(n.workDir()) // the server reports a directory that does not exist
	if err != nil || os.SameFile(other, own) {
		return ""
	}
	return saved
}

// checkSavedDir returns an error if a node has newer data in the dir of its configuration file, which up overrides, and a warning if
// they are older, or the user has chosen the directory.
func (n *node) checkSavedDir() (warning string, err error) {
	saved, dir := n.otherDir(), n.workDir()
	if saved == "" {
		return "", nil
	}
	own := n.nextFiles()
	other := own
	other.aofDir, other.rdb = filepath.Join(saved, filepath.Base(own.aofDir)), filepath.Join(saved, filepath.Base(own.rdb))
	ownAOF, ownRDB := own.written()
	aof, rdb := other.written()
	isNewer := aof.After(ownAOF) || rdb.After(ownRDB) && rdb.After(ownAOF)
	_, isChosen := directiveOf("dir", "", n.args)
	if !isNewer || isChosen || n.isCopyOf(saved) {
		return fmt.Sprintf("%s names dir %s, but %d works in %s. Writes that only the files in %[2]s have are not loaded.",
			n.configPath(), saved, n.port, dir), nil
	}
	aside := shellWord(dated(filepath.Join(dir, "replaced"), time.Now()))
	load := fmt.Sprintf("cp -a %s %s", n.stateIn(saved), shellWord(dir))
	if files := n.stateIn(dir); files != "" {
		load = fmt.Sprintf("mkdir %s && mv %s %[1]s && %[3]s", aside, files, load)
	}
	return "", fmt.Errorf("node %d has run with its data in %s, and the files there are newer than those in %s, which it would load.\n"+
		"Either may have keys that the other lacks; kvorum check-rdb counts the keys of a snapshot. Its replicas get what it loads. Choose one:\n"+
		"  load the newer files:  %s\n  load the older files:  delete the dir line in %s",
		n.port, saved, dir, load, n.configPath())
}

// stateIn returns, as words for a shell, the files in a directory that have the node's data and its identity in a group or cluster.
func (n *node) stateIn(dir string) string {
	values, files := n.nextSettings(), n.nextFiles()
	var words []string
	for _, name := range []string{
		filepath.Base(files.aofDir), filepath.Base(files.rdb),
		cmp.Or(values["min-sync-file"], fmt.Sprintf("syncgroup-%d.json", n.port)), cmp.Or(values["cluster-config-file"], "nodes.conf"),
	} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			words = append(words, shellWord(filepath.Join(dir, name)))
		}
	}
	return strings.Join(words, " ")
}

// isCopyOf reports whether a directory is this node's in a deployment, which may be the one that this deployment was copied from.
func (n *node) isCopyOf(dir string) bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(dir), stateFile))
	return err == nil && filepath.Base(dir) == n.name()
}

// checkSavedDirs checks the dir lines of all servers before a start, and prints the warnings. A replica is not exempt: the file that
// makes it one may be outdated.
func (r *run) checkSavedDirs(nodes []*node) error {
	var errs []error
	for _, n := range nodes {
		warning, err := n.checkSavedDir()
		if warning != "" {
			r.say("Warning: %s", warning)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
