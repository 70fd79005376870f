package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestServiceOfAnotherConfigurationIsLeftAlone(t *testing.T) {
	const unit, other = "ExecStart=/usr/bin/kvorum server " + defaultConfig + "\n", "/srv/other.conf"
	if !servesOther(unit, other) {
		t.Error("the packaged unit is taken for that of another file")
	}
	if servesOther(unit, defaultConfig) || servesOther(unit+"ExecStart=/usr/bin/kvorum server "+other, other) || servesOther("ExecStart=/srv/start.sh", other) {
		t.Error("a unit that may use the file is left alone")
	}
}

func TestServiceThatWouldNotLoadTheBackupIsRefused(t *testing.T) {
	self, err := os.Executable()
	link := filepath.Join(t.TempDir(), "redis-server")
	if err != nil || os.Symlink(self, link) != nil {
		t.Fatal("no link to this program", err)
	}
	const redis, file = "ExecStart=/nowhere/redis-server /srv/r.conf --supervised systemd\n", "/srv/r.conf"
	for _, c := range []struct {
		unit, file string
		appendOnly bool
		refusal    string
	}{
		{redis, file, true, "starts empty"},
		{redis, file, false, ""},
		{redis, defaultConfig, false, "Add --config /srv/r.conf"},
		{redis + "ExecStart=\nExecStart=/usr/bin/kvorum server /srv/r.conf\n", file, true, ""},
		{"ExecStart=" + link + " /srv/r.conf\n", file, true, ""},
		{"ExecStart=/usr/bin/kvorum server /etc/kvorum/%i.conf\n", defaultConfig, true, ""},
	} {
		err := checkCommand("a", commandOf(c.unit), c.file, c.appendOnly)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
