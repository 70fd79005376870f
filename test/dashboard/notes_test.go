package dashboard

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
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

func TestStatusNotesMissingPermissions(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"cluster", "sentinel"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			const user = "user copier on >copies +psync +replconf +ping +info"
			spec := deploy.Spec{Ours: true, File: []string{user, "masteruser copier", "masterauth copies", "user watcher on >watches " + strings.Join(watcherPermissions(t), " ")}}
			start := func(args ...string) deploy.Node { return spec.Server(t, append(args, "--requirepass", "sesame")...) }
			var master deploy.Node
			var asked []deploy.Node
			missing := "+cluster|failover"
			if kind == "cluster" {
				master = start(deploy.InCluster(t, 60000)...)
				asked = []deploy.Node{master, start(deploy.InCluster(t, 60000)...)}
				deploy.Form([][]deploy.Node{asked})
				awaitStatus(t, "redis://watcher:watches@"+asServer(master).address(), 0, "[NOTE] The credentials for a failover were not checked")
			} else {
				master, missing = start(), "+sentinel|failover +sentinel|get-master-addr-by-name"
				deploy.AwaitSettled(t, master, start("--replicaof", here, asServer(master).port))
				lines := append(deploy.Monitor(masterName, here, master.Port, 1, "auth-pass sesame"), "requirepass sesame", "user copier on >copies +info")
				asked = []deploy.Node{spec.Sentinel(t, lines...)}
			}
			master.Must("CONFIG", "SET", "shutdown-on-sigterm", "failover")
			args := asServer(asked[0]).address() + " -a sesame"
			awaitStatus(t, args, 0, "[NOTE] A master cannot fail over before a shutdown", "rules: "+missing+"\n")
			for _, n := range asked {
				n.Must(strings.Fields("ACL SETUSER copier " + missing)...)
			}
			awaitStatus(t, args+" --json", 0, `"notes": []`)
			asServer(master).kill()
		})
	}
}

// Redis says nothing about its certificate in INFO.
func TestStatusNotesTheCertificateOfAHandshake(t *testing.T) {
	t.Parallel()
	authority := certstest.New(t)
	s, pair := asServer(deploy.Spec{Authority: authority}.Server(t)), authority.Client("status")
	args := s.address() + " --tls --cert " + pair.Cert + " --key " + pair.Key + " --cacert "
	awaitStatus(t, args+authority.File, 0, "[NOTE] TLS certificates of "+here+" expire", "--renew")
	awaitStatus(t, args+certstest.New(t).File, 1, "from an unknown CA")
}

func TestBrowserShowsNotes(t *testing.T) {
	needBrowser(t)
	dir := t.TempDir()
	b := openBrowser(t, startPage(t, "--connect", startDiverged(t, dir).address()))
	b.sees("kvorum check-rdb --report " + dir)
	b.firstLine("All nodes are healthy")
}
