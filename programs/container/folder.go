package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// bitnamiFolders are the data folders of Bitnami's images. The official images have /data, the working directory.
var bitnamiFolders = []string{"/bitnami/redis/data", "/bitnami/valkey/data"}

// officialUser is the user, and the group, of the official images.
const officialUser = 999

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
		return fmt.Errorf("the data folder cannot be made: %w", err)
	}
	return os.Chdir(folder)
}

// dataFiles returns the files and folders of a server in the working directory.
func dataFiles() (names []string) {
	for _, pattern := range []string{"appendonlydir", "appendonlydir/*", "*.aof", "*.rdb", "nodes.conf*"} {
		found, _ := filepath.Glob(pattern) // the patterns are good
		names = append(names, found...)
	}
	return names
}

// dropRoot starts this program anew as the user whose data are in the working directory, if it runs as root. Data and folder
// of root are given to the user of the official images. SKIP_DROP_PRIVS keeps root, as in these images. The new
// program begins in the folder began, as this one did, because DATA_DIR may be a relative path.
func dropRoot(began string) error {
	if os.Getuid() != 0 || os.Getenv("SKIP_DROP_PRIVS") != "" {
		return nil
	}
	user, group := officialUser, officialUser
	var ofRoot []string
	for _, name := range append([]string{"."}, dataFiles()...) {
		if info, err := os.Lstat(name); err != nil {
			return err
		} else if owner := info.Sys().(*syscall.Stat_t); owner.Uid == 0 {
			ofRoot = append(ofRoot, name)
		} else {
			user, group = int(owner.Uid), int(owner.Gid)
		}
	}
	for _, name := range ofRoot {
		// The server reports a folder that it cannot write to. A read-only one may do, if dir names another folder.
		if err := os.Lchown(name, user, group); errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) {
			fmt.Fprintf(os.Stderr, "kvorum: the server runs as root, because the container may not give the data to user %d\n", user)
			return nil
		}
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("the container needs /proc: %w", err)
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(group), syscall.Setuid(user)); err != nil {
		fmt.Fprintf(os.Stderr, "kvorum: the server runs as root, because the container may not become user %d\n", user)
		return nil
	}
	_ = os.Chdir(began) // if the user may not enter that folder, the data folder is the best place to begin
	// A process that has changed its user may not open its own files under /proc until it is started anew.
	return fmt.Errorf("%s: %w", self, syscall.Exec(self, os.Args, os.Environ()))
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
