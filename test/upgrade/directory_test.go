package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/vfs"
	"kvorum/internal/need"
	"kvorum/internal/wait"
	"kvorum/persist/datadir"
	"kvorum/process/configfile"
	"kvorum/test/peer"
)

// directory is a data directory d, with the servers that run in it one after the other, and their configuration file conf.
type directory struct {
	t    *testing.T
	root string
	s    *peer.Server
	c    *client
}

// stories runs each story in a directory of its own. Semicolons separate its steps: those of directory.step, or commands.
func stories(t *testing.T, all map[string]string) {
	t.Parallel()
	for name, story := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &directory{t: t, root: t.TempDir()}
			for step := range strings.SplitSeq("sh mkdir d e; conf dir ROOT/d; conf bind 127.0.0.1; conf enable-protected-configs yes; port;"+story, ";") {
				t.Log(step)
				d.step(strings.ReplaceAll(strings.TrimSpace(step), "ROOT", d.root))
			}
		})
	}
}

func (d *directory) step(step string) {
	t, conf := d.t, filepath.Join(d.root, "conf")
	switch verb, rest, _ := strings.Cut(step, " "); verb {
	case "sh":
		cmd := exec.Command("sh", "-ec", rest)
		cmd.Dir = d.root
		if text, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
	case "conf":
		d.step("sh echo '" + rest + "' >> conf")
	case "port":
		d.step(fmt.Sprint("conf port ", peer.ReservePort(t)))
	case "start":
		d.use(peer.StartCommand(t, append([]string{peer.Binary(t), "server", conf}, strings.Fields(rest)...)...))
	case "released":
		if os.Getenv("KVORUM_RELEASED") == "" {
			t.Skip("KVORUM_RELEASED does not name the binary of the last release")
		}
		d.use(peer.StartCommand(t, os.Getenv("KVORUM_RELEASED"), "server", conf))
	case "redis":
		d.use(peer.StartOracle(t, "--dir", d.root+"/d", "--appendonly", rest))
	case "replica": // gives the server a replication ID
		port := configfile.Read(d.root, []string{conf}).Config.Int("port")
		replica := peer.StartKvorum(t, "--bind", "127.0.0.1", "--port", strconv.Itoa(peer.ReservePort(t)), "--replicaof", "127.0.0.1", strconv.Itoa(int(port)))
		c := dial(t, replica)
		wait.For(t, "the replica is in sync", func() bool { return c.info("master_link_status") == "up" })
		wait.For(t, "the replica is recorded", func() bool { return len(d.inspect().Record.Replication.Replicas) > 0 })
	case "kill":
		must(t, d.s.Kill())
	case "stop":
		must(t, d.s.Terminate())
		must(t, d.s.AwaitEnd(time.Minute))
	case "off":
		d.c.Must("CONFIG", "SET", "appendonly", "no")
		wait.For(t, "the AOF is closed", func() bool {
			s := d.inspect()
			return s.Record.At(s.Layout.AOF).End != datadir.Stamp{}
		})
	case "on":
		d.c.Must("CONFIG", "SET", "appendonly", "yes")
		wait.For(t, "the AOF is written", func() bool { return d.c.info("aof_rewrite_in_progress") == "0" })
	case "logs":
		wait.For(t, rest, func() bool { return strings.Contains(d.s.Log(), rest) }, func() { t.Log(d.s.Log()) })
	case "has":
		if have := string(d.c.Must("GET", "a").Str); have != rest {
			t.Fatalf("a is %q, want %q\n%s", have, rest, d.s.Log())
		}
	case "complete", "own", "changed", "edited", "void":
		if s := d.inspect(); verdictOf(s) != verb {
			t.Fatalf("the files are %s: %+v", verdictOf(s), s)
		}
	default:
		d.c.Must(strings.Fields(step)...)
	}
}

func (d *directory) use(s *peer.Server) {
	d.s, d.c = s, dial(d.t, s)
	d.c.awaitLoad()
}

func (d *directory) inspect() *datadir.State {
	return datadir.Inspect(vfs.OS{}, configfile.Read(d.root, []string{"conf"}).Config)
}

func verdictOf(s *datadir.State) string {
	switch {
	case s.Complete:
		return "complete"
	case s.Own:
		return "own"
	case s.Edited:
		return "edited"
	case s.Recorded:
		return "changed"
	}
	return "void"
}

const (
	withAOF   = "conf appendonly yes; start; SET a 1;"
	withRDB   = "start; SET a 1; SAVE;"
	abandoned = withAOF + "off; SET a 2; stop;"
	moved     = withAOF + "CONFIG SET dir ROOT/e; logs The AOF has moved; SET a 2;"
	streamed  = "conf repl-diskless-sync-delay 0;" + withAOF + "replica; SET a 2;"
)

func TestStartLoadsTheNewerFile(t *testing.T) {
	stories(t, map[string]string{
		"AOF turned off":         abandoned + "own; start; has 2; logs is outdated; sh ls d/*/outdated-*/*.incr.aof; SET a 3; kill; complete; start; has 3",
		"off without a snapshot": withAOF + "SAVE; SET a 2; off; SET a 3; kill; own; start; has 2",
		"off for one run":        withAOF + "stop; start --appendonly no; SET a 2; stop; start; has 2",
		"off for an idle run":    withAOF + "kill; start --appendonly no; has; stop; start; has 1",
		"off and on again":       withAOF + "off; SAVE; on; SET a 2; kill; start; has 2",
		"AOF enabled":            withRDB + "on; SET a 2; kill; complete; start; has 2; logs is outdated; kill; start; has 2; SET a 3; stop; start; has 3",
		"overridden":             "start --appendonly no; on; CONFIG REWRITE; SET a 2; kill; start --appendonly no; has 2",
		"edited back":            withRDB + "on; CONFIG REWRITE; SET a 2; kill; conf appendonly no; start; has 1",
		"edited to no":           withAOF + "SAVE; SET a 2; kill; conf appendonly no; start; has 1; logs is not loaded",
		"another port":           abandoned + "port; start; has 2; sh test $(ls d/kvorum-*.json | wc -l) = 1",
		"another dbfilename":     withAOF + "off; CONFIG SET dbfilename x.rdb appendonly no; SET a 2; stop; conf dbfilename x.rdb; start; has 2",
		"marker of up":           abandoned + "sh rm d/*.json && cd d/appendonlydir && grep 'type b' *.manifest > " + datadir.OffMarker + " && touch -t 200001010000 *; start; has 2",
		"damaged record":         withAOF + "stop; sh echo { | tee d/*.json; start; has 1; logs Ignoring; kill; complete",
		"cache":                  `conf save ""; start; SET a 1; stop; sh rmdir d`,
	})
}

func TestAOFFollowsDir(t *testing.T) {
	stories(t, map[string]string{
		"rewritten":     moved + "CONFIG REWRITE; kill; sh rm -r d; complete; start; has 2",
		"not rewritten": moved + "kill; complete; start; has 2; logs The AOF has moved; SET a 3; kill; sh rm -r e; start; has 3",
		"at once":       withAOF + "CONFIG SET dir ROOT/e; CONFIG REWRITE; SET a 2; kill; start; has 2",
		"and back":      moved + "CONFIG SET dir ROOT/d; logs moved to ROOT/d; SET a 3; kill; start; has 3; sh ! ls d/*/outdated-*",
		"onto another":  withAOF + "sh cp -r d/appendonlydir e; CONFIG SET dir ROOT/e; logs The AOF has moved; sh ls e/*/outdated-*/*.incr.aof",
		"with history":  streamed + "CONFIG SET dir ROOT/e; logs The AOF has moved; SET a 3; CONFIG REWRITE; kill; complete; sh ls e/*/*.history",
		"a copy":        moved + "kill; sh cp -a d f; conf dir ROOT/f; start; has 1",
	})
}

func TestFilesOfAnOperatorAreLoaded(t *testing.T) {
	const older = withAOF + "sh cp -a d/appendonlydir e; SET a 2;"
	stories(t, map[string]string{
		"older RDB":             withRDB + "sh cp d/dump.rdb e; SET a 2; stop; own; sh cp e/dump.rdb d; changed; start; has 1; kill; own",
		"identical RDB":         withRDB + "sh cp d/dump.rdb e; SET a 2; kill; own; sh cp e/dump.rdb d; changed",
		"deleted RDB":           withRDB + "stop; sh rm d/dump.rdb; changed; start; has",
		"RDB beside a new AOF":  withRDB + "sh cp d/dump.rdb e; on; SET a 2; kill; sh cp e/dump.rdb d; changed; start; has 1",
		"older AOF":             older + "stop; sh rm -r d/appendonlydir && mv e/* d; changed; start; has 1",
		"older AOF after kill":  older + "kill; sh cp -r e/* d; changed; start; has 1",
		"over an outdated one":  older + "off; SET a 3; stop; sh cp -r e/* d; start; has 1; sh ls d/dump.rdb-*",
		"deleted AOF":           withAOF + "SAVE; SET a 2; kill; sh rm -r d/appendonlydir; changed; start; has 1",
		"copied directory":      abandoned + "sh cp -r d f; conf dir ROOT/f; own; start; has 2",
		"directory rolled back": withRDB + "sh cp -a d f; SET a 2; stop; sh rm -r d && cp -a f d; own",
	})
}

func TestEditedAOFIsToldFromALostTail(t *testing.T) {
	need.File(t, "/proc/sys/kernel/random/boot_id")
	stories(t, map[string]string{
		"lost tail":       streamed + "SET a 3; kill; complete; sh truncate -s -30 d/*/*.incr.aof; own",
		"deleted history": streamed + "kill; sh rm d/*/*.history; changed",
		"removed command": streamed + `FLUSHDB; SET b 3; kill; sh sed -zi 's/\*1\r\n$7\r\nFLUSHDB\r\n//I' d/*/*.incr.aof; edited; start; logs has been edited; has 2`,
	})
}

func TestRecordThatOthersHaveOutdatedIsVoid(t *testing.T) {
	stories(t, map[string]string{
		"Redis saves":           withRDB + "on; SET a 2; kill; redis no; has 1; SET a 3; SAVE; kill; void; start; has 3",
		"Redis appends":         abandoned + "redis yes; has 1; SET a 3; kill; void; start; has 3",
		"Redis after a crash":   streamed + "kill; redis yes; has 2; SET a 3; kill; void",
		"Redis loads a new AOF": abandoned + "start; stop; redis yes; has 2",
	})
}

// After a rollback, the last release reads this version's record and continues it.
func TestRecordSurvivesARollback(t *testing.T) {
	stories(t, map[string]string{
		"release saves":         withRDB + "stop; released; has 1; SET a 3; stop; own; start; has 3",
		"release appends":       abandoned + "released; has 2; SET a 3; kill; complete; start; has 3",
		"release after a crash": streamed + "kill; released; has 2; SET a 3; kill; complete",
	})
}
