package up

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"kvorum/base/quote"
	"kvorum/base/vfs"
	"kvorum/persist/datadir"
)

// CONFIG REWRITE saves the directory in which a node works, and up overrides that line with the node's own directory. They differ after
// a start by hand, CONFIG SET dir or a start with -- --dir, and in a deployment that was copied or moved. The saved directory may have
// the newer data, so it is checked before a start corrects the line. A file without the line gets none: a server that is started by
// hand in a copy would work on the original's files.

// workDir returns the directory in which the next start of a node has its files.
func (n *node) workDir() string { return n.nextConfig().String("dir") }

// worksIn reports whether the value of a dir line names workDir.
func (n *node) worksIn(dir string) bool {
	return datadir.SameDir(within(n.dir, dir), n.workDir())
}

// checkSavedDir returns an error if the dir of a node's file, which up overrides, has newer data or none. It returns a warning
// if the data are older, the deployment was copied or moved, or the user has chosen the directory.
func (n *node) checkSavedDir() (warning string, err error) {
	_, isChosen := directiveOf("dir", "", n.typed)
	if dir, remembered := directiveOf("dir", "", n.args); remembered && !isChosen && n.hasData() {
		if files, _ := os.ReadDir(within(n.dir, dir)); len(files) == 0 { // also if it is missing
			return "", fmt.Errorf("an earlier start has named dir %s, which has no files. If it is not mounted, it may have the newest data of node %d.\n"+
				"Mount it and start again, or name a directory with -- --dir, or give --forget dir", dir, n.port)
		}
	}
	saved, found := directiveOf("dir", n.configPath(), nil)
	if !found || !n.hasData() || n.worksIn(saved) {
		return "", nil
	}
	saved, dir := within(n.dir, saved), n.workDir()
	state := n.nextData()
	if datadir.SameDir(state.Source.Dir, saved) { // the server fetches its AOF from there
		return "", nil
	}

	// No record relates the two directories.
	own := state.Layout
	ownAOF, ownRDB := datadir.Modified(vfs.OS{}, own.AOF), datadir.Modified(vfs.OS{}, own.RDB)
	aof, rdb := datadir.Modified(vfs.OS{}, own.AOF.In(saved)), datadir.Modified(vfs.OS{}, own.RDB.In(saved))
	isNewer := aof.After(ownAOF) || rdb.After(ownRDB) && rdb.After(ownAOF)
	isEmpty := aof.IsZero() && rdb.IsZero()
	_, missing := os.Stat(saved)
	switch {
	case missing != nil && filepath.Base(saved) == n.name():
		return fmt.Sprintf("%s names dir %s, which does not exist, so %d works in %s. That is right if you have moved the deployment. "+
			"If a disk is not mounted, the node lacks the writes on it.", n.configPath(), saved, n.port, dir), nil
	case isEmpty && !isChosen && !n.isCopyOf(saved):
		return "", fmt.Errorf("%s names dir %s, which has no data files. If it is not mounted, it may have the newest data of node %d.\n"+
			"Mount it and start again. If you have moved the data to %s, or want the files there, delete that line", n.configPath(), saved, n.port, dir)
	case aof.Equal(ownAOF) && rdb.Equal(ownRDB): // the files were copied
		return "", nil
	case !isNewer || isChosen || n.isCopyOf(saved):
		return fmt.Sprintf("%s names dir %s, but %d works in %s. Writes that only the files in %[2]s have are not loaded.",
			n.configPath(), saved, n.port, dir), nil
	}
	aside := quote.Shell(filepath.Join(dir, time.Now().Format("replaced-20060102-150405")))
	load := fmt.Sprintf("cp -a %s %s", n.stateIn(saved), quote.Shell(dir))
	if files := n.stateIn(dir); files != "" {
		load = fmt.Sprintf("mkdir %s && mv %s %[1]s && %[3]s", aside, files, load)
	}
	return "", fmt.Errorf("node %d has run with its data in %s, and the files there are newer than those in %s, which it would load.\n"+
		"Either may have keys that the other lacks; kvorum check-rdb counts the keys of a snapshot. Its replicas get what it loads.\n"+
		"A group or cluster that has met the node with the newer files may not know it with the older ones. Choose one:\n"+
		"  load the newer files:  %s\n  load the older files:  delete the dir line in %s",
		n.port, saved, dir, load, n.configPath())
}

// stateIn returns, as words for a shell, the files in a directory that have the node's data and its identity in a group or cluster.
func (n *node) stateIn(dir string) string {
	cfg, files := n.nextConfig(), n.nextFiles()
	var words []string
	for _, name := range []string{
		files.AOF.AOFDir, files.RDB.Name, files.Record.Name,
		cmp.Or(cfg.String("min-sync-file"), fmt.Sprintf("syncgroup-%d.json", n.port)), cfg.String("cluster-config-file"),
	} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			words = append(words, quote.Shell(filepath.Join(dir, name)))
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
