package host

// Without the Debian package, kvorum host install writes the units and the log rotation. It renews a unit only if nobody has edited it,
// which a checksum in its first line tells.

import (
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"kvorum/base/vfs"
)

// Each unit is its own file followed by units/common. tools/package.sh builds the same.
//
//go:embed units
var units embed.FS

const (
	unitDir        = "etc/systemd/system/"
	packageUnitDir = "lib/systemd/system/"
	logrotateFile  = "etc/logrotate.d/kvorum"
)

// systemFile is a file outside of kvorum's own directories. Without a text, it should not exist.
type systemFile struct{ path, text string }

func unitChecksum(content string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(content))) }

const stampPrefix = "# kvorum host install renews this file unless you edit it; prefer systemctl edit. Checksum: "

func stamped(content string) string {
	if content == "" {
		return ""
	}
	return stampPrefix + unitChecksum(content) + "\n" + content
}

func embeddedUnit(name string) string {
	content, _ := units.ReadFile("units/" + name) // embedded files can be read
	return string(content)
}

// mayReplace reports whether a file is as kvorum host install has written it. The unit of another binary is that one's to renew.
func (m machine) mayReplace(live string) bool {
	content := live
	if strings.HasPrefix(live, stampPrefix) {
		_, content, _ = strings.Cut(live, "\n")
	}
	switch {
	case content == "": // a masked unit
		return false
	case strings.Contains(content, "\nExecStart=") && !strings.Contains(content, "\nExecStart="+m.binary+" "):
		return false
	}
	return live == stamped(content)
}

// unpackagedFiles returns the files that no package has brought.
func (m machine) unpackagedFiles() (list []systemFile) {
	paths, _ := fs.Glob(units, "units/*.service") // the pattern is valid
	for _, path := range paths {
		if name := filepath.Base(path); !exists(m.path(packageUnitDir + name)) {
			content := strings.ReplaceAll(embeddedUnit(name)+embeddedUnit("common"), packageBinary, m.binary)
			list = append(list, systemFile{m.path(unitDir + name), stamped(content)})
		}
	}
	// This one has no stamp, or dpkg would ask about it when the package follows the tarball.
	if len(list) > 0 && !exists(m.path(logrotateFile)) {
		list = append(list, systemFile{m.path(logrotateFile), embeddedUnit("logrotate")})
	}
	return list
}

// compareSystemFiles returns the unpackaged files and the drop-ins that are not as they should be.
func (m machine) compareSystemFiles(dropIns []systemFile) (outdated, kept []systemFile) {
	for _, f := range append(m.unpackagedFiles(), dropIns...) {
		live, err := os.ReadFile(f.path)
		switch {
		case string(live) == f.text:
		case errors.Is(err, fs.ErrNotExist) || m.mayReplace(string(live)):
			outdated = append(outdated, f)
		default:
			kept = append(kept, f)
		}
	}
	return outdated, kept
}

// outdatedUnits returns the paths of the units and other system files that install would write or delete. It changes nothing, and
// needs the manifest.
func (s *session) outdatedUnits() (paths []string) {
	if s.isRemoved(s.Host) {
		return nil
	}
	outdated, _ := s.compareSystemFiles(s.dataDropIns())
	for _, f := range outdated {
		paths = append(paths, f.path)
	}
	return paths
}

// installUnits brings the system files up to date.
func (s *session) installUnits(dropIns []systemFile) error {
	outdated, kept := s.compareSystemFiles(dropIns)
	for _, f := range kept {
		s.say("%s is edited or runs another binary, so it stays. To renew it, delete it and repeat this command.", f.path)
	}
	for _, f := range outdated {
		if exists(f.path) && f.text != "" {
			s.say("Renewing %s.", f.path)
		}
		if err := s.writeSystemFile(f); err != nil {
			return err
		}
	}
	return s.systemctl("daemon-reload")
}

func (m machine) writeSystemFile(f systemFile) error {
	runnable := strings.HasPrefix(m.binary, "/usr/") || strings.HasPrefix(m.binary, "/opt/")
	switch {
	case f.text == "":
		return os.Remove(f.path)
	case filepath.Ext(f.path) == ".service" && !runnable:
		return fmt.Errorf("services cannot run %s. Install the package, or copy the program to /usr/local/bin and run that one", m.binary)
	}
	if err := makePublic(filepath.Dir(f.path)); err != nil {
		return err
	}
	return vfs.ReplaceText(f.path, f.text, 0o644)
}
