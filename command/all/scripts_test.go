package all_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/engine/enginetest"
	"kvorum/internal/datadriven"
	"kvorum/server/servertest"
)

// The scripts and traces of each family are in its directory: command/setcmd/testdata. One program tests all of them,
// because all need all families, and linking takes longer than the tests:
//
//	go test ./command/all -run Script/setcmd/sintercard

// inServer are the families whose scripts need a whole server. For others an engine is enough.
var inServer = []string{"aclcmd", "conncmd", "pubsubcmd", "replcmd", "scriptcmd", "servercmd", "txncmd"}

// eachFamily calls run for all families that have a directory testdata/sub.
func eachFamily(t *testing.T, sub string, run func(t *testing.T, family, dir string)) {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join("..", "*", "testdata", sub))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no family has a folder testdata/%s (%v)", sub, err)
	}
	for _, dir := range dirs {
		family := strings.Split(filepath.ToSlash(dir), "/")[1]
		t.Run(family, func(t *testing.T) { run(t, family, dir) })
	}
}

// scripts runs the scripts in the directories testdata/sub of all families.
func scripts(t *testing.T, sub string) {
	eachFamily(t, sub, func(t *testing.T, family, dir string) {
		datadriven.Dir(t, dir, func(t *testing.T) datadriven.Exec {
			switch {
			case family == "sentinelcmd":
				return servertest.StartSentinel(t).Exec
			case slices.Contains(inServer, family):
				return servertest.Start(t).Exec
			}
			return enginetest.New(t, all.Families()...).Exec
		})
	})
}

// TestScript compares replies with those of a real server. With -oracle the scripts run against a real server
// instead.
func TestScript(t *testing.T) { scripts(t, "") }

// TestScriptSlow is TestScript for scripts that take a second each.
func TestScriptSlow(t *testing.T) {
	if testing.Short() {
		t.Skip("PFSELFTEST takes half a minute under the race detector, which runs with -short")
	}
	scripts(t, "slow")
}

// TestScriptWire is TestScript for clients that do not get one reply to each command, because they wait for
// something, have turned replies off, or lose their connection.
func TestScriptWire(t *testing.T) {
	eachFamily(t, "wire", func(t *testing.T, _, dir string) {
		datadriven.DirServer(t, dir, func(t *testing.T) string { return servertest.Start(t).Socket })
	})
}

// TestRows compares what COMMAND INFO and COMMAND DOCS say about each row with what a real server says. Only the
// summaries are worded differently.
func TestRows(t *testing.T) { scripts(t, "rows") }

// TestTrace compares what commands feed to replicas and AOFs, the events that they publish and the changes that they
// count with what a real server does.
func TestTrace(t *testing.T) {
	eachFamily(t, "trace", func(t *testing.T, _, dir string) {
		files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
		if err != nil || len(files) == 0 {
			t.Fatalf("no traces in %s (%v)", dir, err)
		}
		for _, file := range files {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { enginetest.Trace(t, file, all.Families()...) })
		}
	})
}
