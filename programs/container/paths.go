package container

import (
	"io"
	"os"
	"path/filepath"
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
	config need     // the configuration file; its path is "" without one
	others []need   // includes, certificates, the ACL file, the log file, dir
	dir    string   // where the server keeps its data
	names  []string // patterns of data files with other names than the default ones

	hasState bool // a Sentinel writes a state file, and not its configuration
}

const (
	configBytesMax  = 64 << 20
	includeDepthMax = 8
)

// pathsOf returns the paths of the arguments of a server, or of a Sentinel if watches is true.
func pathsOf(args []string, watches bool) *paths {
	p, line := &paths{dir: "."}, config.ParseArgs(args)
	if line.File != "" {
		p.config = need{line.File, mayRead}
		p.readFile(line.File, 0)
	}
	p.readLines(line.Options, 0)
	switch {
	case !watches:
		p.others = append(p.others, need{p.dir, mayWrite | mayEnter})
	case !p.hasState:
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
		if !ok || len(words) < 2 || words[len(words)-1] == "" {
			continue
		}
		value := words[len(words)-1]
		path := value
		if !filepath.IsAbs(path) {
			path = filepath.Join(p.dir, path)
		}
		switch directive := strings.ToLower(strings.Join(words[:len(words)-1], " ")); directive {
		case "include":
			files, _ := filepath.Glob(path) // a bad pattern has no files
			for _, file := range files {
				p.others = append(p.others, need{file, mayRead})
				p.readFile(file, depth+1)
			}
		case "dir":
			p.dir = path
			p.others = append(p.others, need{path, mayEnter})
		case "dbfilename", "appendfilename", "cluster-config-file":
			p.names = append(p.names, value)
		case "appenddirname":
			p.names = append(p.names, value, value+"/*")
		case "sentinel state-file":
			p.hasState = true
			p.others = append(p.others, toCreate(path))
		case "logfile":
			p.others = append(p.others, toCreate(path))
		case "aclfile", "tls-cert-file", "tls-key-file", "tls-ca-cert-file", "tls-client-cert-file", "tls-client-key-file":
			p.others = append(p.others, need{path, mayRead})
		}
	}
}

// toCreate returns what it takes to write a file that may not exist yet.
func toCreate(path string) need {
	if _, err := os.Stat(path); err != nil {
		return need{filepath.Dir(path), mayWrite | mayEnter}
	}
	return need{path, mayWrite}
}

// dataFiles returns the files and directories that a server has stored in its data directory.
func (p *paths) dataFiles() (all []string) {
	for _, pattern := range append([]string{"appendonlydir", "appendonlydir/*", "*.aof", "*.rdb", "nodes.conf*"}, p.names...) {
		found, _ := filepath.Glob(filepath.Join(p.dir, pattern)) // a bad pattern has no files
		all = append(all, found...)
	}
	return all
}
