package server

import (
	"path/filepath"

	"kvorum/base/vfs"
	"kvorum/config"
	"kvorum/process/configfile"
)

// configSource is what a start reads besides the configuration file.
type configSource struct {
	dir   string // working directory at the start
	line  config.CommandLine
	stdin []byte
}

// nextConfig returns the configuration that a restart would read now; nil if there is no file that could have changed, or if it is invalid.
func (s *Server) nextConfig() *config.Config {
	text, err := vfs.ReadLimited(s.file, config.FileBytesMax)
	if err != nil {
		return nil
	}
	cfg := config.New(config.Options{Dir: s.source.dir, Chdir: ownDirectory(s.source.dir), Warn: func(string) {}})
	var included configfile.Includes
	include := func(pattern string) ([]byte, error) {
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(cfg.String("dir"), pattern)
		}
		return included.Read(pattern)
	}
	if cfg.Load(s.source.line.Text(text, s.source.stdin), config.Loader{Include: include, Extra: func(config.Line) error { return nil }}) != nil {
		return nil
	}
	return cfg
}
