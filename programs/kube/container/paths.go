package container

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"kvorum/config"
	"kvorum/persist/datadir"
	"kvorum/process/configfile"
)

// The user and the umask are chosen before the server reads its configuration, which the user may not be allowed to read. So the entry point
// looks through it for paths, and leaves all mistakes to the server.

// The modes of access(2).
const (
	mayEnter = 1
	mayWrite = 2
	mayRead  = 4
)

// need is a path and the access to it without which the server does not start.
type need struct {
	path string
	mode uint32
}

// paths are the files that a command line names, directly or in its configuration files.
type paths struct {
	config need              // the configuration file; its path is "" without one
	others []need            // includes, certificates, the ACL file, the log file, the socket, dir
	dir    string            // where the server keeps its data
	names  map[string]string // patterns for the names of the data files, by their directives
	public map[string]string // the log file and the PID file, by their directives
}

const (
	stateFile = "sentinel state-file"

	usualGroupFiles = "syncgroup-*.json" // a server also looks at those of other ports, which it may have had before
)

// pathsOf returns the paths of the arguments of a server, or of a Sentinel if watches is true.
func pathsOf(args []string, watches bool) *paths {
	read := configfile.Read(".", args)
	cfg := read.Config
	p := &paths{dir: cfg.String("dir"), names: map[string]string{}, public: map[string]string{}}
	for _, directive := range []string{"dbfilename", "appendfilename", "appenddirname", "cluster-config-file"} {
		p.names[directive] = literal(cfg.String(directive))
	}
	p.names["min-sync-file"] = cmp.Or(literal(cfg.String("min-sync-file")), usualGroupFiles)
	for _, directive := range []string{"logfile", "pidfile"} {
		if value := cfg.String(directive); value != "" {
			p.public[directive] = value
		}
	}

	if read.File != "" {
		p.config = need{read.File, mayRead}
	}
	for _, file := range read.Included {
		p.others = append(p.others, need{file, mayRead})
	}
	for _, dir := range read.Dirs {
		p.others = append(p.others, need{dir, mayEnter})
	}
	for _, file := range read.LogFiles {
		p.others = append(p.others, toCreate(file))
	}
	for _, directive := range openedLast {
		if value := cfg.String(directive); value != "" {
			p.others = append(p.others, needFor(directive, p.resolve(value)))
		}
	}

	switch state := stateFileOf(read.Extra); {
	case !watches:
		p.others = append(p.others, need{p.dir, mayRead | mayWrite | mayEnter})
	case state != "": // a Sentinel writes that file, and not its configuration
		p.others = append(p.others, toCreate(p.resolve(state)))
	default:
		p.config.mode |= mayWrite
	}
	return p
}

// openedLast are the directives whose files the server opens when it has read all lines: relative names begin at the last dir.
var openedLast = []string{
	"aclfile", "logfile", "tls-ca-cert-dir", "tls-ca-cert-file", "tls-cert-file", "tls-client-cert-file", "tls-client-key-file", "tls-key-file", "unixsocket",
}

// stateFileOf returns the state file that the lines of a Sentinel name, or "".
func stateFileOf(lines []config.Line) (file string) {
	for _, line := range lines {
		if last := len(line.Args) - 1; strings.EqualFold(strings.Join(line.Args[:last], " "), stateFile) {
			file = line.Args[last]
		}
	}
	return file
}

// needFor returns what the server needs to use the path of a directive.
func needFor(directive, path string) need {
	switch directive {
	case "logfile":
		return toCreate(path)
	case "unixsocket":
		return need{filepath.Dir(path), mayWrite | mayEnter}
	case "tls-ca-cert-dir":
		return need{path, mayRead | mayEnter}
	}
	return need{path, mayRead}
}

// resolve returns the path that a directive names: a relative one begins at dir.
func (p *paths) resolve(value string) string {
	if filepath.IsAbs(value) {
		return value
	}
	return filepath.Join(p.dir, value)
}

// toCreate returns what it takes to write a file that may not exist yet.
func toCreate(path string) need {
	if _, err := os.Stat(path); err != nil {
		return need{filepath.Dir(path), mayWrite | mayEnter}
	}
	return need{path, mayWrite}
}

// ownData returns what this server needs of the files and directories that it loads or writes in its data directory. They include the
// temporary files that a killed server has left: in a container the next one has the same process ID, and uses the same names.
func (p *paths) ownData() (all []need) {
	aofDir, group := p.names["appenddirname"], p.names["min-sync-file"]
	for _, path := range existing(p.dir, p.names["dbfilename"], p.names["appendfilename"], aofDir, aofDir+"/*", p.names["cluster-config-file"]+"*", group+".new") {
		all = append(all, needOf(path))
	}
	for _, path := range existing(p.dir, group, datadir.NamePattern, "temp-[0-9]*.rdb", "temp-diverged-*") { // are replaced or removed, never changed
		all = append(all, need{path, mayRead})
	}
	return all
}

// leftovers returns what it takes to reuse the temporary files that a killed server has left beside its configuration, ACL or state file.
func (p *paths) leftovers() (all []need) {
	for _, n := range append([]need{p.config}, p.others...) {
		for _, path := range existing(".", literal(n.path)+".temp-[0-9]*") {
			all = append(all, need{path, mayRead | mayWrite})
		}
	}
	return all
}

// usualData returns the files and directories in a directory that look like the data of some server.
func usualData(dir string) []string {
	return existing(dir, "appendonlydir", "appendonlydir/*", "*.aof", "*.rdb", "nodes.conf*")
}

// literal returns a pattern that matches only the given path.
var literal = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`).Replace

// existing returns the paths that match patterns. Relative patterns begin at dir.
func existing(dir string, patterns ...string) (all []string) {
	for _, pattern := range patterns {
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(literal(dir), pattern)
		}
		found, _ := filepath.Glob(pattern) // a bad pattern has no files
		all = append(all, found...)
	}
	return all
}
