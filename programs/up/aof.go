package up

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/client"
)

// A server loads the AOF or the RDB file, as appendonly says, whichever has the newer data. The files do not tell which that is: every
// shutdown leaves a newer RDB file, and after a start with appendonly no it may be empty. So this program notes when a server runs
// without its AOF, and lets the user choose before that AOF is loaded again. It moves no file itself.

// aofOffFile is in the directory of an AOF that has missed writes. Whoever moves the AOF away, as kvorum restore does, moves it too.
const aofOffFile = "kvorum-up-aof-was-off"

// dataFiles are the files from which a server can load its data.
type dataFiles struct {
	aofDir, rdb string
	aofName     string
	loadsAOF    bool
}

// nextSettings returns the last value of each directive with one value that the next start of a server gets.
func (n *node) nextSettings() map[string]string {
	values := map[string]string{}
	var read func(lines [][]string, depth int)
	read = func(lines [][]string, depth int) {
		const depthMax = 8 // the server reports files that include each other
		for _, words := range lines {
			values[words[0]] = words[1]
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
	for _, e := range entries {
		ext := filepath.Ext(e.Name())
		info, err := e.Info()
		if err == nil && strings.HasPrefix(e.Name(), f.aofName) && (ext == ".aof" || ext == ".rdb") && info.ModTime().After(aof) {
			aof = info.ModTime()
		}
	}
	if info, err := os.Stat(f.rdb); err == nil {
		rdb = info.ModTime()
	}
	return aof, rdb
}

// checkFiles returns an error if a server's next start may discard writes that are on disk, and a warning if it leaves some unloaded or
// lost.
func (n *node) checkFiles() (warning string, err error) {
	if !n.hasData() {
		return "", nil
	}
	f := n.nextFiles()
	aof, rdb := f.written()
	_, errOff := os.Stat(f.offPath())
	switch {
	case aof.IsZero():
	case !f.loadsAOF && aof.After(rdb):
		return fmt.Sprintf("%d has appendonly no, so it does not load its AOF %s, although %s is older or missing. To get the data of the AOF, "+
			"start again with -- --appendonly yes. CONFIG SET appendonly yes would overwrite it.", n.port, f.aofDir, f.rdb), nil
	case !f.loadsAOF || errOff != nil:
	case aof.After(rdb):
		return fmt.Sprintf("%d has run with appendonly no and saved no snapshot since, so the writes of that time are lost. It loads %s.", n.port, f.aofDir), nil
	default:
		return "", fmt.Errorf("node %d has run with appendonly no, and would now load an AOF that lacks the writes of that time.\n"+
			"The snapshot %s has what the node held then, which may lack the data of the AOF; kvorum check-rdb counts its keys. Choose one:\n"+
			"  load the snapshot:  mv %s %s\n  load the AOF:       cp %[2]s %[5]s && rm %[6]s",
			n.port, shellWord(f.rdb), shellWord(f.aofDir), shellWord(f.aofDir+rdb.Format("-20060102-150405")),
			shellWord(f.rdb+rdb.Format("-20060102-150405")), shellWord(f.offPath()))
	}
	return "", nil
}

// checkFiles checks the files of servers that are about to start, and prints the warnings.
func (r *run) checkFiles(nodes ...*node) error {
	var errs []error
	for _, n := range nodes {
		warning, err := n.checkFiles()
		if warning != "" {
			r.say("Warning: %s", warning)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// noteAOF saves whether a server runs without its AOF.
func (n *node) noteAOF(off bool) error {
	var err error
	if off {
		err = replaceFile(n.files.offPath(), "", 0o644)
	} else {
		err = os.Remove(n.files.offPath())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a server without an AOF needs no note
		return err
	}
	n.aofOff = off
	return nil
}

// followAOF notes an appendonly that was changed at runtime. An AOF that is turned on counts once it has been rewritten.
func (n *node) followAOF(f client.Info) {
	switch {
	case n.cmd == nil || f["loading"] == "1": // up status changes nothing
	case !n.aofOff && f["aof_enabled"] == "0":
		v, err := n.health.do(n.port, "CONFIG", "GET", "appendonly")
		if err != nil || len(v.Elems) != 2 || string(v.Elems[1].Str) == "no" { // a full resync also stops the AOF for a while
			_ = n.noteAOF(true) // the next look tries again
		}
	case n.aofOff && f["aof_enabled"] == "1" && f["aof_rewrite_in_progress"] == "0" && f["aof_rewrite_scheduled"] == "0" &&
		f["aof_last_bgrewrite_status"] == "ok":
		_ = n.noteAOF(false) // the next look tries again
	}
}
