package dashboard

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// startDiverged returns a replica that has discarded a write of its own in a resync.
func startDiverged(t *testing.T, dir string) *server {
	s := startServer(t, here, true, "--dir", dir, "--appendonly", "yes")
	followNewMaster := func() {
		master := startServer(t, here, true, "--repl-diskless-sync-delay", "0")
		s.want("OK", "REPLICAOF", master.host, master.port)
		wait.For(t, "the server follows", func() bool { return s.follows(master) })
	}
	followNewMaster() // from now on it has a backlog, and so writes both kinds of files
	s.want("OK", "REPLICAOF", "NO", "ONE")
	s.want("OK", "SET", "discarded", "v")
	followNewMaster()
	return s
}

func TestStatusNotesDivergedFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := startDiverged(t, dir)
	awaitStatus(t, s.address(), 0, "[NOTE] "+s.address(), "check-aof", "check-rdb", "[OK]")

	s.kill()
	s = startServer(t, here, true, "--dir", dir)
	var report struct {
		Healthy bool
		Notes   []struct{ Remedy string }
	}
	err := json.Unmarshal(awaitStatus(t, s.address()+" --json", 0, `"diverged"`), &report)
	if err != nil || !report.Healthy || len(report.Notes) != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	for _, note := range report.Notes {
		_, args, _ := strings.Cut(note.Remedy, ": kvorum ")
		out, err := exec.Command(peer.Binary(t), strings.Fields(args)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "discarded") {
			t.Errorf("%s: %v\n%s", note.Remedy, err, out)
		}
	}

	files, _ := filepath.Glob(dir + "/diverged-*")
	for _, file := range files {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	awaitStatus(t, s.address()+" --json", 0, `"notes": []`)
}

func TestBrowserShowsNotes(t *testing.T) {
	needBrowser(t)
	dir := t.TempDir()
	b := openBrowser(t, startPage(t, "--connect", startDiverged(t, dir).address()))
	b.sees("kvorum check-rdb --report " + dir)
	b.firstLine("All nodes are healthy")
}
