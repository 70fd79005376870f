package host

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tarballHost returns a session on an empty machine without the package, whose commands all succeed.
func tarballHost(t *testing.T, args string) *session {
	dir := filepath.Join(t.TempDir(), "shop")
	initOutput(t, dir, args+" --hosts a,b,c --no-tls")
	m, err := readManifest(directory{path: dir + "/a"})
	must(t, err)
	return &session{manifest: m, out: t.Output(), machine: machine{
		root: root(t.TempDir()), binary: "/usr/local/bin/kvorum",
		exec: func(...string) (string, error) { return "", nil },
		user: func() (*owner, error) { return &owner{os.Getuid(), os.Getgid()}, nil },
	}}
}

func textOfFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func TestOnlyUneditedUnitsAreRenewed(t *testing.T) {
	s := tarballHost(t, "cluster")
	must(t, s.installUnits(nil))
	if outdated := s.outdatedUnits(); outdated != nil || !exists(s.path(logrotateFile)) {
		t.Fatalf("want log rotation, and nothing outdated: %v", outdated)
	}
	path := s.path(unitDir + "kvorum@.service")
	current := textOfFile(t, path)
	_, unstamped, _ := strings.Cut(current, "\n")
	ofOtherBinary := stamped(strings.ReplaceAll(unstamped, s.binary, packageBinary))
	const edit = "Nice=5\n"
	for live, renewed := range map[string]bool{
		stamped(unstamped + edit): true, unstamped: false, current + edit: false, ofOtherBinary: false, "": false,
	} {
		must(t, os.WriteFile(path, []byte(live), 0o644))
		announced := slices.Contains(s.outdatedUnits(), path)
		must(t, s.installUnits(nil))
		want := live
		if renewed {
			want = current
		}
		if announced != renewed || textOfFile(t, path) != want {
			t.Errorf("want renewed=%v for:\n%s", renewed, live)
		}
	}
}

func TestInstallationFollowsTheDataDirectory(t *testing.T) {
	s := tarballHost(t, "sentinel --data-dir /srv/fast/kvorum/")
	etc, err := s.prepare()
	must(t, err)
	data, dropIn := s.path("srv/fast/kvorum/shop-6379"), s.path(unitDir+"kvorum@shop-6379.service.d/"+dataDropIn)
	if content := textOfFile(t, dropIn); !strings.Contains(content, "ReadWritePaths="+data+"\n") || exists(s.stockData("")) {
		t.Error(content)
	}
	must(t, os.Mkdir(data+"/appendonlydir", 0o700))
	must(t, s.checkOccupant())
	s.ID = "another"
	if err := s.checkOccupant(); err == nil || !strings.Contains(err.Error(), data) {
		t.Errorf("the data of another deployment: %v", err)
	}

	_, err = etc.write(jsonFile(hostFile, s.manifest))
	must(t, err)
	s.DataDir = ""
	if err := s.checkOccupant(); err == nil || !strings.Contains(err.Error(), "has its data in /srv/fast/kvorum") {
		t.Errorf("files without the data directory: %v", err)
	}
	must(t, s.installUnits(s.dataDropIns()))
	if exists(dropIn) {
		t.Error("the drop-in of an earlier deployment has stayed")
	}
}
