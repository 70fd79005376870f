package hosts

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvorum/test/peer"
	"kvorum/test/talk"
)

// The containers' entry point keeps an AOF on through snapshots, and loads the RDB file once the AOF has been turned off.
func TestEntryPointLoadsTheFileWithTheLatestWrites(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	volume, entry := t.TempDir(), filepath.Join(t.TempDir(), "docker-entrypoint.sh")
	must(os.Symlink(peer.Binary(t), entry))
	program := []string{"env", "-C", volume, "KVORUM_CONTAINER=1", "SKIP_DROP_PRIVS=1", "KVORUM_HEALTH_FILE=" + entry + ".health", entry}
	var s *peer.Server
	var c talk.Client
	restart := func(args ...string) {
		if s != nil {
			must(s.Kill())
		}
		s = peer.StartProgram(t, program, append(args, "--dir", volume, "--appendfsync", "always")...)
		c = talk.Client{Conn: talk.Dial(t, s).Conn, T: t}
	}
	save := func() {
		files, _ := filepath.Glob(volume + "/appendonlydir/*")
		for _, file := range files { // the times of files are coarse
			must(os.Chtimes(file, time.Time{}, time.Now().Add(-time.Minute)))
		}
		c.Want("SAVE", "OK")
	}

	restart("--appendonly", "yes")
	c.Want("SET key logged", "OK")
	save()
	restart()
	c.Want("CONFIG GET appendonly", "[appendonly yes]")
	c.Want("GET key", "logged")

	restart("--appendonly", "no")
	c.Want("SET key saved", "OK")
	save()
	restart()
	c.Want("CONFIG GET appendonly", "[appendonly no]")
	c.Want("GET key", "saved")
}
