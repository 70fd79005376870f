// Package configfile reads the files of a configuration, for package config to parse: for a server, and for the programs that must know
// beforehand how a server will start.
package configfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/config"
)

// previewDepthMax ends a circle of files that include each other.
const previewDepthMax = 8

// Preview is the configuration that a command line will give a server. Wrong lines and unreadable files are left out: the server
// reports them.
type Preview struct {
	Config   *config.Config
	File     string        // the configuration file, "" without one
	Included []string      // the files that it includes
	Dirs     []string      // every value that dir gets
	LogFiles []string      // the same of logfile, as paths
	Extra    []config.Line // the directives that Config does not keep

	includes Includes
}

// Read returns the configuration of a server that starts in dir with some arguments. It changes nothing, not even the working directory.
func Read(dir string, args []string) *Preview {
	line := config.ParseArgs(config.SplitAssignments(args))
	p := &Preview{File: line.File}
	p.Config = config.New(config.Options{Dir: dir, Chdir: func(path string) (string, error) {
		p.Dirs = append(p.Dirs, p.Path(path))
		return p.Path(path), nil
	}})
	if line.File != "" {
		p.loadFile(p.Path(line.File), 0)
	}
	p.load(line.Options, 0)
	return p
}

// Path returns the path that a directive names: a relative one begins at dir.
func (p *Preview) Path(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(p.Config.String("dir"), name)
}

func (p *Preview) loadFile(path string, depth int) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || depth > previewDepthMax { // a pipe can be read only once
		return
	}
	text, _ := p.includes.readFile(path) // the server reports it
	p.load(string(text), depth)
}

// load loads line by line, so that a mistake hides no later line. Of several save lines only the last one counts.
func (p *Preview) load(text string, depth int) {
	loader := config.Loader{
		Sentinel: true,
		Extra:    func(line config.Line) error { p.Extra = append(p.Extra, line); return nil },
		Include: func(pattern string) ([]byte, error) {
			for _, file := range globPaths(p.Config.String("dir"), pattern) {
				p.Included = append(p.Included, filepath.Clean(file))
				p.loadFile(file, depth+1)
			}
			return nil, nil
		},
	}
	for line := range strings.Lines(text) {
		was := p.Config.String("logfile")
		_ = p.Config.Load([]byte(line), loader) // the server reports it
		if log := p.Config.String("logfile"); log != was && log != "" && !slices.Contains(p.LogFiles, p.Path(log)) {
			p.LogFiles = append(p.LogFiles, p.Path(log))
		}
	}
}
