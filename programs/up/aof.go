package up

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/vfs"
	"kvorum/client"
)

// A server loads the AOF or the RDB file, as appendonly says, whichever has the newer data. The files do not tell which that is: every
// shutdown leaves a newer RDB file, and after a start with appendonly no it may be empty. So this program notes when a server runs
// without its AOF, and lets the user choose before that AOF is loaded again. It moves no file itself.

// aofOffFile is in the directory of an AOF that has missed writes, and names its base file. Whoever moves the AOF away, as kvorum restore
// does, moves it too.
const aofOffFile = "kvorum-up-aof-was-off"

// dataFiles are the files from which a server can load its data.
type dataFiles struct {
	aofDir, rdb string
	aofName     string
	loadsAOF    bool
}

// nextSettings returns the last value of each directive with one value that the next start of a server gets. Of replicaof it has the port.
func (n *node) nextSettings() map[string]string {
	values := map[string]string{}
	var read func(lines [][]string, depth int)
	read = func(lines [][]string, depth int) {
		const depthMax = 8 // the server reports files that include each other
		for _, words := range lines {
			values[words[0]] = words[1]
			if words[0] == "replicaof" || words[0] == "slaveof" {
				_, rest, _ := strings.Cut(strings.Join(words[1:], " "), " ") // host and port may be one word, and a comment may follow
				values["replicaof"], _, _ = strings.Cut(rest, " ")
			}
			if words[0] != "include" || depth == depthMax {
				continue
			}
			files, _ := filepath.Glob(within(n.dir, words[1])) // the server reports a bad pattern
			for _, file := range files {
				read(directivesIn(file), depth+1)
			}
		}
	}
	read(slices.Concat(directivesIn(n.configPath()), [][]string{{"dir", n.dir}}, directivesOf(n.directives())), 0)
	return values
}

// within returns a path that may be relative to dir.
func within(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// nextFiles returns the files that the next start of a server finds.
func (n *node) nextFiles() dataFiles {
	values := n.nextSettings()
	value := func(name, usual string) string {
		if values[name] == "" {
			return usual
		}
		return values[name]
	}
	dir := within(n.dir, values["dir"])
	return dataFiles{
		aofDir: filepath.Join(dir, value("appenddirname", "appendonlydir")), rdb: filepath.Join(dir, value("dbfilename", "dump.rdb")),
		aofName: value("appendfilename", "appendonly.aof"), loadsAOF: strings.EqualFold(values["appendonly"], "yes"),
	}
}

func (f *dataFiles) offPath() string { return filepath.Join(f.aofDir, aofOffFile) }

// written returns when the AOF and the RDB file were last written; the zero time for one that does not exist.
func (f *dataFiles) written() (aof, rdb time.Time) {
	entries, _ := os.ReadDir(f.aofDir) // the server reports a directory that it cannot read
	manifest := f.manifest()           // if only it was renamed, its files have another prefix
	for _, e := range entries {
		ext, isOwn := filepath.Ext(e.Name()), strings.HasPrefix(e.Name(), f.aofName) || strings.Contains(manifest, e.Name())
		info, err := e.Info()
		if err == nil && isOwn && (ext == ".aof" || ext == ".rdb") && info.ModTime().After(aof) {
			aof = info.ModTime()
		}
	}
	if info, err := os.Stat(f.rdb); err == nil {
		rdb = info.ModTime()
	}
	return aof, rdb
}

func (f *dataFiles) manifest() string {
	text, _ := os.ReadFile(filepath.Join(f.aofDir, f.aofName+".manifest")) // the server reports a file that it cannot read
	return string(text)
}

// base returns the manifest's line about the base file, which changes when a rewrite of the AOF is complete.
func (f *dataFiles) base() string {
	for line := range strings.Lines(f.manifest()) {
		if strings.Contains(line, " type b") {
			return line
		}
	}
	return ""
}

// outdated reports whether the AOF was turned off, and has not been rewritten since.
func (f *dataFiles) outdated() bool {
	noted, err := os.ReadFile(f.offPath())
	return err == nil && string(noted) == f.base()
}

// dated returns the name under which a file is set aside.
func dated(path string, at time.Time) string { return path + at.Format("-20060102-150405") }

// checkFiles returns an error if a server's next start may discard writes that are on disk, and a warning if it leaves some unloaded or
// lost.
func (n *node) checkFiles() (warning string, err error) {
	if !n.hasData() {
		return "", nil
	}
	f := n.nextFiles()
	aof, rdb := f.written()
	switch {
	case aof.IsZero():
	case !f.loadsAOF && aof.After(rdb):
		return fmt.Sprintf("%d has appendonly no, so it does not load its AOF %s, although %s is older or missing. To get the data of the AOF, "+
			"start again with -- --appendonly yes. CONFIG SET appendonly yes would overwrite it.", n.port, f.aofDir, f.rdb), nil
	case !f.loadsAOF || !f.outdated():
	case aof.After(rdb):
		return fmt.Sprintf("%d has run with appendonly no, and has no snapshot that is newer than its AOF. It loads %s, which lacks the writes of that time.", n.port, f.aofDir), nil
	default:
		return "", fmt.Errorf("node %d has run with appendonly no, and would now load an AOF that lacks the writes of that time.\n"+
			"The snapshot %s has what the node held then, which may lack the data of the AOF; kvorum check-rdb counts its keys. Choose one:\n"+
			"  load the snapshot:  mv %s %s\n  load the AOF:       cp %[2]s %[5]s && rm %[6]s",
			n.port, shellWord(f.rdb), shellWord(f.aofDir), shellWord(dated(f.aofDir, rdb)), shellWord(dated(f.rdb, rdb)), shellWord(f.offPath()))
	}
	return "", nil
}

// checkFiles checks the files of all servers before a start, and prints the warnings. An outdated AOF does not stop the start if only
// replicas have one, because they get the data of their masters.
func (r *run) checkFiles(nodes []*node) error {
	if err := r.checkSavedDirs(nodes); err != nil {
		return err
	}
	r.warnOfSharedSnapshot(nodes)
	r.warnOfSavedSettings(nodes)
	var errs []error
	var outdated []*node
	for _, n := range nodes {
		warning, err := n.checkFiles()
		if warning != "" {
			r.say("Warning: %s", warning)
		}
		if err != nil {
			errs, outdated = append(errs, err), append(outdated, n)
		}
	}
	for _, n := range outdated {
		hasSource := slices.ContainsFunc(nodes, func(other *node) bool { return n.sharesDataWith(other) && !slices.Contains(outdated, other) })
		if !hasSource || !n.startsAsReplica() {
			return errors.Join(errs...)
		}
	}
	for _, n := range nodes {
		r.keepSnapshot(n)
	}
	return nil
}

// warnOfSharedSnapshot tells if two servers have the same RDB file. A server refuses an AOF that is in use, but nothing guards a snapshot.
func (r *run) warnOfSharedSnapshot(nodes []*node) {
	owners := map[string]int{}
	for _, n := range nodes {
		if !n.hasData() {
			continue
		}
		path := n.nextFiles().rdb
		if other, taken := owners[path]; taken {
			r.say("Warning: %d and %d overwrite each other's snapshot %s. Put --dir before the --: then each node gets a directory of its own in it.",
				other, n.port, path)
			return
		}
		owners[path] = n.port
	}
}

// checkRestart checks the files of a node that has crashed, and prints the warnings. The running nodes decide what an outdated AOF means:
// nothing if one of them has taken over or stays the master, and a rollback of all that still replicate from this node.
func (r *run) checkRestart(n *node) error {
	warning, err := n.checkFiles()
	err = cmp.Or(r.checkSavedDirs([]*node{n}), err)
	hasSource := false
	for _, other := range r.nodes {
		if !n.sharesDataWith(other) || other.ended() || other.isRemoved() || n.isRemoved() {
			continue
		}
		hasSource = hasSource || r.d.Sync || other.seen.master == 0 // with --sync, the group finds the member with the newest data
		if r.d.Sync || n.seen.master != 0 || other.seen.master != n.port {
			continue
		}
		if f := n.nextFiles(); f.loadsAOF && f.outdated() {
			if err == nil { // there is no newer snapshot to offer
				err = fmt.Errorf("  discard those writes:  rm %s", shellWord(f.offPath()))
			}
			return fmt.Errorf("node %d has run with appendonly no, and its AOF lacks the writes of that time. A restart may roll back its replica %d.\n"+
				"Promote a replica that was in sync: send it REPLICAOF NO ONE (in a cluster, CLUSTER FAILOVER TAKEOVER), and point the other replicas to it.\n"+
				"Or lose the writes that only the replicas have:\n%w",
				n.port, other.port, err)
		} else if !f.loadsAOF {
			r.say("Warning: %d has no AOF. It loses the writes since its last snapshot, and its replica %d rolls back with it.", n.port, other.port)
		}
	}
	if warning != "" {
		r.say("Warning: %s", warning)
	}
	if err != nil && !hasSource {
		return err
	}
	r.keepSnapshot(n)
	return nil
}

// warnOfRollback tells, right after a master has crashed, that only a promotion saves its newest writes. The other kinds fail over by
// themselves.
func (r *run) warnOfRollback(n *node) {
	if r.d.Kind != replication || r.d.Sync || r.d.Replicas == 0 || n.seen.master != 0 || n.isRemoved() || !n.hasData() || n.nextFiles().loadsAOF {
		return
	}
	r.say("Warning: %d has no AOF, so any restart rolls it and its replicas back to its last snapshot. "+
		"To keep the newer writes, send a replica REPLICAOF NO ONE now, and point the others to it.", n.port)
}

// keepSnapshot gives a second name to the snapshot of a server if that is about to load an outdated AOF, so that the next save leaves it.
func (r *run) keepSnapshot(n *node) {
	f := n.nextFiles()
	_, at := f.written()
	if !n.hasData() || !f.loadsAOF || !f.outdated() || at.IsZero() {
		return
	}
	if err := os.Link(f.rdb, dated(f.rdb, at)); err != nil && !errors.Is(err, fs.ErrExist) {
		r.say("Warning: %d has run with appendonly no, and loads an outdated AOF. Its snapshot cannot be kept: %v", n.port, err)
		return
	}
	r.say("Warning: %d has run with appendonly no, and loads an outdated AOF. Its snapshot is kept as %s. "+
		"It may have writes that no other node has; kvorum check-rdb counts its keys.", n.port, dated(f.rdb, at))
}

// sharesDataWith reports whether two different servers belong to the same shard, as the deployment was created.
func (n *node) sharesDataWith(other *node) bool {
	return n != other && n.hasData() && other.hasData() && cmp.Or(n.master, n.port) == cmp.Or(other.master, other.port)
}

// startsAsReplica reports whether the files of a server make it a replica at its next start.
func (n *node) startsAsReplica() bool {
	values := n.nextSettings()
	if strings.EqualFold(values["cluster-enabled"], "yes") {
		path := within(within(n.dir, values["dir"]), cmp.Or(values["cluster-config-file"], "nodes.conf"))
		text, _ := os.ReadFile(path) // without the file a node is a master
		return strings.Contains(string(text), "myself,slave")
	}
	return n.nextMaster() != 0
}

// nextMaster returns the port that replicaof names at the next start of a server; 0 for none.
func (n *node) nextMaster() int {
	port, _ := strconv.Atoi(n.nextSettings()["replicaof"]) // "no one" is no number
	return port
}

// noteAOF saves whether a server runs without its AOF.
func (n *node) noteAOF(off bool) error {
	var err error
	if !off {
		err = os.Remove(n.files.offPath())
	} else if !n.files.outdated() {
		err = vfs.ReplaceText(n.files.offPath(), n.files.base(), 0o644)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a server without an AOF needs no note
		return err
	}
	n.aofOff = off
	return nil
}

// followAOF notes that a server answers with appendonly no. An AOF that is turned on counts once it has been rewritten.
func (n *node) followAOF(f client.Info) {
	switch {
	case n.cmd == nil || f["loading"] == "1": // up status changes nothing
	case n.aofOff && f["aof_enabled"] == "0":
		_ = n.noteAOF(true) // BGREWRITEAOF may have replaced the base file; the next look tries again
	case f["aof_enabled"] == "0":
		value, known, _ := client.AskSetting(n.ask, "appendonly")
		if !known || value == "no" { // a full resync also stops the AOF for a while
			_ = n.noteAOF(true) // the next look tries again
		}
	case n.aofOff && f["aof_enabled"] == "1" && f["aof_rewrite_in_progress"] == "0" && f["aof_rewrite_scheduled"] == "0" &&
		f["aof_last_bgrewrite_status"] == "ok":
		_ = n.noteAOF(false) // the next look tries again
	}
}
