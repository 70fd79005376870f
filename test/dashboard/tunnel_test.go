package dashboard

import (
	"errors"
	"os"
	"strconv"
	"testing"

	"kvorum/internal/relay"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
)

// The address by which a replica reaches its master leads the dashboard to an unrelated server.
func TestUnrelatedServerAtTheAddressOfAMasterIsRefused(t *testing.T) {
	t.Parallel()
	master, unrelated := startServer(t, "127.0.0.1", true, "--repl-diskless-sync-delay", "0"), startServer(t, "127.0.0.1", true)
	tunnel := relay.Start(t, master.address(), relay.Options{})
	entrance := &server{port: strconv.Itoa(tunnel.Port())}
	replica := startServer(t, "127.0.0.1", true, "--replicaof", "127.0.0.1", entrance.port, "--repl-timeout", "3600")
	wait.For(t, "the link is up", func() bool { return replica.follows(entrance) })
	tunnel.SetTarget(unrelated.address())
	p := startPage(t, "--connect", replica.address(), "--backup-dir", t.TempDir())
	p.awaitProblem("is not the master of")
	p.awaitRefusal(act.Request{Action: "backup"}, "error.misled")
}

func TestMasterThatComesBackEmptyIsNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	master := startServer(t, "127.0.0.1", true, "--repl-diskless-sync-delay", "0", "--save", "", "--dir", dir)
	master.want("OK", "SET", "k", "v")
	replica := master.startReplica()
	replica.awaitOnlineAt(master)
	p := startPage(t, "--connect", master.address(), "--backup-dir", t.TempDir())
	p.awaitWell(group(master.address(), replica.address()))
	master.kill()
	// It loses its disk. With the record in its directory, it would recover from the replica.
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), master.StartAgain()); err != nil {
		t.Fatal(err)
	}
	p.awaitProblem("is empty, and its replicas")
	p.awaitRiskOfKind(act.Request{Action: "backup"}, "risk.backup.empty")
	master.kill()
	p.awaitProblem("is unreachable")
	p.awaitRisk(act.Request{Action: "failover", Group: master.address()}, "risk.revived", master.address())
}
