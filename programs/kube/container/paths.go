package container

import (
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/quote"
	"kvorum/config"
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

	// opened has the files that the server opens when it has read all lines, by their directives: relative names begin at the last dir.
	opened map[string]string
}

const (
	configBytesMax  = 64 << 20
	includeDepthMax = 8

	stateFile = "sentinel state-file"

	usualGroupFiles = "syncgroup-*.json" // a server also looks at those of other ports, which it may have had before
)

// pathsOf returns the paths of the arguments of a server, or of a Sentinel if watches is true.
func pathsOf(args []string, watches bool) *paths {
	p, line := &paths{dir: ".", public: map[string]string{}, opened: map[string]string{}}, config.ParseArgs(args)
	p.names = map[string]string{
		"dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir", "cluster-config-file": "nodes.conf",
		"min-sync-file": usualGroupFiles,
	}
	if line.File != "" {
		p.config = need{line.File, mayRead}
		p.readFile(line.File, 0)
	}
	p.readLines(line.Options, 0)
	for _, directive := range slices.Sorted(maps.Keys(p.opened)) {
		p.others = append(p.others, needFor(directive, p.resolve(p.opened[directive])))
	}
	switch {
	case !watches:
		p.others = append(p.others, need{p.dir, mayRead | mayWrite | mayEnter})
	case p.opened[stateFile] == "": // else a Sentinel writes that file, and not its configuration
		p.config.mode |= mayWrite
	}
	return p
}

func (p *paths) readFile(path string, depth int) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || depth > includeDepthMax { // a pipe can be read only once
		return
	}
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, configBytesMax)) // the server reports a file that it cannot read
	p.readLines(string(config.Decode(text)), depth)
}

func (p *paths) readLines(text string, depth int) {
	for line := range strings.Lines(text) {
		words, ok := quote.Words(strings.TrimSpace(line))
		if !ok || len(words) < 2 {
			continue
		}
		value := words[len(words)-1]
		if value == "" {
			delete(p.public, strings.ToLower(words[0]))
			delete(p.opened, strings.ToLower(words[0]))
			continue
		}
		path := p.resolve(value)
		switch directive := strings.ToLower(strings.Join(words[:len(words)-1], " ")); directive {
		case "include":
			for _, file := range existing(p.dir, value) {
				p.others = append(p.others, need{file, mayRead})
				p.readFile(file, depth+1)
			}
		case "dir":
			p.dir = path
			p.others = append(p.others, need{path, mayEnter})
		case "dbfilename", "appendfilename", "appenddirname", "cluster-config-file", "min-sync-file":
			p.names[directive] = literal(value)
		case "logfile": // is also tried when its line is read
			p.public[directive], p.opened[directive] = value, value
			p.others = append(p.others, toCreate(path))
		case "pidfile": // the server starts without it
			p.public[directive] = value
		case stateFile, "unixsocket", "aclfile", "tls-ca-cert-dir", "tls-cert-file", "tls-key-file", "tls-ca-cert-file", "tls-client-cert-file", "tls-client-key-file":
			p.opened[directive] = value
		}
	}
}

// needFor returns what the server needs to use the path of a directive.
func needFor(directive, path string) need {
	switch directive {
	case stateFile, "logfile":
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
	for _, path := range existing(p.dir, group, "temp-[0-9]*.rdb", "temp-diverged-*") { // are replaced or removed, never changed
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
