package dashboard

import (
	"os/exec"
	"strconv"
	"testing"
	"time"

	"kvorum/admin/survey"
	"kvorum/internal/child"
	"kvorum/test/peer"
)

func TestContinuousBackupIsWatched(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--repl-diskless-sync-delay", "0")
	metrics := "127.0.0.1:" + strconv.Itoa(peer.ReservePort(t))
	p := startPage(t, "--connect", master.address(), "--backup-metrics", metrics)
	p.awaitProblem("The continuous backup at " + metrics + " is unreachable")

	run := exec.Command(peer.Binary(t), "backup", "run", t.TempDir(), "--from", master.address(), "--upload-every", "1s", "--metrics", metrics)
	backup, err := child.Start(run, &child.Log{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { backup.End(time.Minute, true) })
	began := time.Now().UnixMilli()
	p.await("a recovery point", func(v *survey.Overview) bool {
		return v.Backup != nil && v.Backup.NewestMs > began && len(v.Problems) == 0
	})
}
