package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
)

// bitnamiDirs are the data directories of Bitnami's images. The official images have /data, the working directory.
var bitnamiDirs = []string{"/bitnami/redis/data", "/bitnami/valkey/data"}

// bitnamiDir returns the data directory of Bitnami's images if a volume is there, else "".
func bitnamiDir() string {
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // without /proc the files in the directory decide
	for _, dir := range bitnamiDirs {
		if entries, _ := os.ReadDir(dir); len(entries) > 0 { // a directory that cannot be read has no data
			return dir
		}
	}
	for _, dir := range bitnamiDirs {
		for line := range strings.Lines(string(mounts)) {
			const mountPoint = 4
			if f := strings.Fields(line); len(f) > mountPoint && f[mountPoint] != "/" && strings.HasPrefix(dir+"/", f[mountPoint]+"/") {
				return dir
			}
		}
	}
	return ""
}

// enterDir makes the data directory the working directory. p has the names of the data files.
func enterDir(p *paths, bitnami bool) error {
	dir, err := chooseDir(p, bitnami, bitnamiDirs)
	if err != nil || dir == "." {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("the data directory cannot be created: %w", err)
	}
	return os.Chdir(dir)
}

// chooseDir returns DATA_DIR, or else the one that has data of the working directory and Bitnami's directories. Volumes of earlier images
// often stay mounted, and Compose files often use the name DATA_DIR for the path on the host. So it refuses to guess, and to leave data behind.
func chooseDir(p *paths, bitnami bool, ofBitnami []string) (string, error) {
	named, err := Variable("DATA_DIR")
	if err != nil || named != "" && p.hasData(named) {
		return named, err
	}
	filled := slices.DeleteFunc(slices.Clone(ofBitnami), func(dir string) bool { return !p.hasData(dir) })
	// With one of Bitnami's variables, data in Bitnami's directory counts before that in /data, which may be a backup.
	if p.hasData(".") && (len(filled) == 0 || !bitnami || firstBitnamiVariable() == "") {
		filled = append(filled, ".")
	}
	filled = slices.CompactFunc(filled, datadir.SameDir) // one volume may be mounted twice
	switch {
	case len(filled) == 0:
		return cmp.Or(named, bitnamiDir(), "."), nil
	case len(filled) > 1:
		return "", fmt.Errorf("both %s and %s have data. Name the right one in REDIS_DATA_DIR, or unmount the other", absolute(filled[0]), absolute(filled[1]))
	case named != "" && bitnami:
		return "", fmt.Errorf("REDIS_DATA_DIR names %s, which has no data, while %s has. Remove the variable, or move the data", named, absolute(filled[0]))
	}
	return filled[0], nil
}

func absolute(path string) string {
	full, _ := filepath.Abs(path) // "" if the working directory is gone, which the server reports
	return full
}

// hasData reports whether a server that starts in a directory finds its files in or below it.
func (p *paths) hasData(start string) bool {
	dir := p.dir
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(start, dir)
	}
	files := existing(dir, p.names["dbfilename"], p.names["appendfilename"], p.names["appenddirname"]+"/*.manifest", p.names["cluster-config-file"])
	below := strings.TrimSuffix(absolute(start), "/") + "/" // dir and cluster-config-file may be absolute paths
	return slices.ContainsFunc(files, func(file string) bool { return strings.HasPrefix(absolute(file), below) })
}

// isOfficialDir reports whether the data directory is that of the official images, whose volume may go back to one of them.
func (s *Setup) isOfficialDir() bool {
	dir := absolute(".")
	return dir == "/data" || s.Variable("DATA_DIR") == "" && !strings.HasPrefix(dir, "/bitnami/")
}

// logDir names the data directory if it might be another one.
func (s *Setup) logDir() {
	if name, _ := lookup("DATA_DIR"); name != "" {
		s.Log.Warningf("The variable %s is set, and the data directory is %s. Data outside of a volume is lost with the container.", name, absolute("."))
	} else if bitnamiDir() != "" {
		s.Log.Noticef("The data directory is %s. REDIS_DATA_DIR names another.", absolute("."))
	}
}

// inspect returns what the server would find in its data directory with the configuration so far.
func (s *Setup) inspect() *datadir.State { return datadir.Inspect(vfs.OS{}, s.Config) }

// ForgetRole makes the server start in the role that this start configures, whatever a failover had made it. It is called when the
// configuration is complete.
func (s *Setup) ForgetRole() {
	if s.err != nil {
		return
	}
	if err := datadir.ForgetRole(s.Config); err != nil {
		s.Log.Warningf("The server may start in the role of its last failover, because its record cannot be changed: %v", err)
	}
}

// adoptAOF turns the AOF on if the configuration leaves that open, and the AOF has the newest data.
func (s *Setup) adoptAOF() {
	switch state := s.inspect(); {
	case state.AOF == datadir.Absent || s.Config.IsSet("appendonly"):
	case state.AOF == datadir.Outdated:
		s.Log.Noticef("The AOF in the data directory is not loaded, because it is outdated and appendonly is not set.")
	case state.RDBNewer:
		s.Log.Warningf("The AOF in the data directory is not loaded, because the RDB file is newer and appendonly is not set. " +
			"If the AOF was on until the last stop, it may have later writes: start with --appendonly yes to load it.")
	default:
		s.Log.Noticef("The data directory has an AOF and no newer RDB file, so appendonly is yes. To load the RDB file, set appendonly no.")
		s.Add("appendonly", "yes")
	}
}

// mayLoadOlderAOF reports whether appendonly yes could load an AOF although the RDB file is newer.
func (s *Setup) mayLoadOlderAOF() bool {
	state := s.inspect()
	return state.RDBNewer && state.AOF != datadir.Outdated // the server itself passes over an outdated one
}

// PreferAOF turns the AOF on if the configuration leaves that open, unless an AOF that was turned off long ago could replace newer
// data. Defaults, which is called afterwards, warns of that.
func (s *Setup) PreferAOF() {
	if !s.mayLoadOlderAOF() {
		s.Default("appendonly", "yes")
	}
}

var errWhichFile = errors.New("the RDB file in the data directory is newer than the AOF, which may be outdated. " +
	"Set REDIS_AOF_ENABLED=no to load the RDB file, as the official image does, or REDIS_AOF_ENABLED=yes to load the AOF, as Bitnami's does")

// checkDefaultAOF is called when only Bitnami's default turns the AOF on. Bitnami's images do not use the working directory, so an AOF of
// Redis in it is from the official image, and may have been turned off long ago.
func (s *Setup) checkDefaultAOF() error {
	_, err := os.Stat(filepath.Join(s.Config.String("appenddirname"), s.Config.String("appendfilename")+aof.LockSuffix))
	if wasOurs := err == nil; s.mayLoadOlderAOF() && !wasOurs && s.isOfficialDir() {
		return errWhichFile
	}
	return nil
}

// keepNewerSnapshot gives the RDB file a second name if an older AOF is about to be loaded, so that the next save leaves it.
func (s *Setup) keepNewerSnapshot() {
	name, state := s.Config.String("dbfilename"), s.inspect()
	if !state.RDBNewer || !state.Source.IsAOF() {
		return
	}
	kept, err := state.PreserveSnapshot(vfs.OS{})
	advice := "stop the server, copy " + filepath.Base(kept) + " over " + name
	if err != nil {
		advice = "copy " + name + " now, before a save replaces it, put it back after the stop"
	}
	s.Log.Warningf("The AOF is loaded, although the RDB file is newer. If the server has run with appendonly no, the AOF is outdated: "+
		"%s, and start with REDIS_AOF_ENABLED=no.", advice)
}

// HasFiles reports whether the data directory has a file that the server will load.
func (s *Setup) HasFiles() bool {
	_, err := os.Stat(s.Config.String("dbfilename"))
	return !errors.Is(err, fs.ErrNotExist) || s.inspect().Source.IsAOF()
}
