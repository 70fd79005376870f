package quorum

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// awaitProgram repeats a program of kvorum until it has an exit status, and prints a text.
func awaitProgram(t *testing.T, status int, part string, args ...string) {
	t.Helper()
	var out []byte
	wait.For(t, strings.Join(args, " ")+" says "+part, func() bool {
		cmd := exec.Command(peer.Binary(t), args...)
		out, _ = cmd.CombinedOutput() // ProcessState has the result
		return cmd.ProcessState.ExitCode() == status && strings.Contains(string(out), part)
	}, func() { t.Log(string(out)) })
}

// A shard gets its backup back by cluster import. Then it loses its replicas, and cluster check and health tell each stage.
func TestToolsFollowAShard(t *testing.T) {
	t.Parallel()
	var g group
	for range 3 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, asNode(t, 600000))...))
	}
	formCluster(g)
	master := g.awaitWhole()
	check, ready := []string{"cluster", "check", master.address()}, []string{"health", "ready", "-p", strconv.Itoa(master.port)}
	awaitProgram(t, 0, "[OK] The durability guarantee of min-sync-replicas holds in 1 of 1 shards.", check...)

	master.want("SET a old", "OK")
	dir := t.TempDir()
	manage(t, "backup", master.address(), dir)
	master.want("FLUSHALL", "OK")
	files, err := filepath.Glob(dir + "/*.rdb")
	master.must(err)
	for _, file := range files {
		manage(t, "import", master.address(), "--from-file", file)
	}
	master.want("GET a", "old")

	replicas := g.without(master)
	master.must(replicas[0].Kill())
	awaitProgram(t, 0, "[WARNING] The group of "+master.address()+" could not elect a new master: ", check...)
	awaitProgram(t, 0, "ready", ready...)

	master.want("CONFIG SET min-sync-timeout 100", "OK")
	master.must(replicas[1].Kill())
	awaitProgram(t, 1, "[ERR] Master "+master.address()+" cannot keep the durability guarantee of min-sync-replicas: ", check...)
	awaitProgram(t, 1, "not ready: the master cannot commit writes: ", ready...)
	awaitProgram(t, 0, "live", "health", "live", "-p", strconv.Itoa(master.port))
}
