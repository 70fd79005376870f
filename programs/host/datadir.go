package host

// With --data-dir, the data lie outside of the StateDirectory of the units, in a place that their sandbox makes read-only.

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"kvorum/base/usage"
)

const (
	defaultDataDir = "/var/lib/kvorum"
	dataDropIn     = "kvorum-data-dir.conf" // tools/deb/postrm has this name, too
)

// dataDirPattern allows what needs no quotes in a configuration or a unit.
var dataDirPattern = regexp.MustCompile(`^(/[A-Za-z0-9_.+-]+)+$`)

// unfitForData are the directories that units/common hides, or that a reboot or a purge empties.
var unfitForData = []string{"/home", "/root", "/tmp", "/var/tmp", "/run", "/var/run", "/dev", "/proc", "/sys", "/etc/kvorum", "/var/log/kvorum"}

func setDataDir(o *initOptions, path string) error {
	o.dataDir = filepath.Clean(path)
	if !dataDirPattern.MatchString(o.dataDir) {
		return &usage.BadValue{Problem: "must be an absolute path of letters, digits and _.+-, such as /srv/kvorum"}
	}
	for _, unfit := range unfitForData {
		if strings.HasPrefix(o.dataDir+"/", unfit+"/") {
			return &usage.BadValue{Problem: "must be outside of " + unfit + ", where the services cannot keep data"}
		}
	}
	return nil
}

func (d *deployment) dataDir() string { return cmp.Or(d.DataDir, defaultDataDir) }

// dataOn returns a path in the deployment's data directory on a host.
func (d *deployment) dataOn(r root, name string) string { return r.path(d.dataDir() + "/" + name) }

func (s *session) data(name string) string { return s.dataOn(s.root, name) }
func (r renderer) data(name string) string { return r.dataOn(r.root, name) }

// stockData returns a path in the data directory of the package's single server.
func (r root) stockData(name string) string { return r.path(defaultDataDir + "/" + name) }

// dataDropIns returns what lets the services wait for their disk, and write to it. The default directory needs none.
func (s *session) dataDropIns() (list []systemFile) {
	for _, own := range s.own() {
		var t text
		if own.program != proxy && s.dataDir() != defaultDataDir {
			t.line("[Unit]\nRequiresMountsFor=%s\n", s.data(own.instance))
			t.line("[Service]\nStateDirectory=\nWorkingDirectory=%s\nReadWritePaths=%[1]s", s.data(own.instance))
		}
		list = append(list, systemFile{s.path(unitDir + own.unit() + ".d/" + dataDropIn), stamped(t.String())})
	}
	return list
}

// makeOwned creates the directories that are missing, for the services' user.
func makeOwned(user *owner, paths ...string) error {
	for _, path := range paths {
		if exists(path) {
			continue
		}
		err := makePublic(filepath.Dir(path))
		if err == nil {
			err = os.MkdirAll(path, 0o750)
		}
		if err == nil {
			err = os.Lchown(path, user.uid, user.gid)
		}
		if err != nil {
			return fmt.Errorf("cannot create %s: %w", path, err)
		}
	}
	return nil
}

// makePublic creates a directory and its parents, so that the services' user can pass through them whatever the umask is.
func makePublic(path string) error {
	if exists(path) || path == filepath.Dir(path) {
		return nil
	}
	if err := makePublic(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	return os.Chmod(path, 0o755)
}
