package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// bitnamiFolders are the data folders of Bitnami's images. The official images have /data, the working directory.
var bitnamiFolders = []string{"/bitnami/redis/data", "/bitnami/valkey/data"}

// bitnamiFolder returns the data folder of Bitnami's images if a volume is there, else "".
func bitnamiFolder() string {
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // without /proc the files in the folder decide
	for _, folder := range bitnamiFolders {
		if entries, _ := os.ReadDir(folder); len(entries) > 0 { // a folder that cannot be read has no data
			return folder
		}
	}
	for _, folder := range bitnamiFolders {
		for line := range strings.Lines(string(mounts)) {
			const mountPoint = 4
			if f := strings.Fields(line); len(f) > mountPoint && f[mountPoint] != "/" && strings.HasPrefix(folder+"/", f[mountPoint]+"/") {
				return folder
			}
		}
	}
	return ""
}

// enterFolder makes the data folder the working directory.
func enterFolder() error {
	folder, err := Variable("DATA_DIR")
	if err != nil {
		return err
	}
	if folder == "" {
		folder = bitnamiFolder()
	}
	if folder == "" {
		return nil
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return fmt.Errorf("the data directory cannot be created: %w", err)
	}
	return os.Chdir(folder)
}

// logWritten returns when the append-only log in the data folder was last written to; the zero time if there is none.
func (s *Setup) logWritten() (newest time.Time) {
	name, folder := s.Config.String("appendfilename"), s.Config.String("appenddirname")
	paths := []string{name}          // the one file of Redis before 7.0
	entries, _ := os.ReadDir(folder) // the server reports a folder that it cannot read
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); strings.HasPrefix(e.Name(), name) && (ext == ".aof" || ext == ".rdb") {
			paths = append(paths, filepath.Join(folder, e.Name()))
		}
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(newest) {
			newest = info.ModTime()
		}
	}
	return newest
}

// logIsNewest reports whether the data folder has an append-only log, and no RDB file that is newer.
func (s *Setup) logIsNewest() bool {
	written := s.logWritten()
	dump, err := os.Stat(s.Config.String("dbfilename"))
	return !written.IsZero() && (err != nil || !dump.ModTime().After(written))
}

// HasFiles reports whether the data folder has a file that the server will load.
func (s *Setup) HasFiles() bool {
	_, err := os.Stat(s.Config.String("dbfilename"))
	return !errors.Is(err, fs.ErrNotExist) || s.Config.Bool("appendonly") && !s.logWritten().IsZero()
}
