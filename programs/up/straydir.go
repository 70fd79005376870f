package up

import (
	"fmt"
	"os"
	"path/filepath"
)

// checkSavedDir returns an error if a node has newer data in the dir of its configuration file, which up overrides. A node that was
// started by hand works in the current directory, and CONFIG REWRITE saves that.
func (n *node) checkSavedDir(own dataFiles) error {
	saved := ""
	for _, words := range directivesIn(n.configPath()) {
		if words[0] == "dir" {
			saved = within(n.dir, words[1])
		}
	}
	if saved == "" || n.isCopyOf(saved) {
		return nil
	}
	other := own
	other.aofDir, other.rdb = filepath.Join(saved, filepath.Base(own.aofDir)), filepath.Join(saved, filepath.Base(own.rdb))
	ownAOF, ownRDB := own.written()
	aof, rdb := other.written()
	if rdb.After(aof) {
		aof = rdb
	}
	if !aof.After(ownAOF) || !aof.After(ownRDB) {
		return nil
	}
	return fmt.Errorf("node %d has run with its data in %s, and the files there are newer than those in %s, which it would load. Choose one:\n"+
		"  keep the newer data:  replace %s and %s with the files of those names in %[2]s\n"+
		"  discard them:         delete the dir line in %[6]s",
		n.port, saved, filepath.Dir(own.rdb), own.aofDir, own.rdb, n.configPath())
}

// isCopyOf reports whether a directory is this node's in a deployment, which may be the one that this deployment was copied from.
func (n *node) isCopyOf(dir string) bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(dir), stateFile))
	return err == nil && filepath.Base(dir) == n.name()
}
