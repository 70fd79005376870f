package quorum

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
)

// The AOF of a member has annotations with its replication position. Redis loads it all the same. What Redis appends to it
// does not pass for the stream of the group.
func TestRedisUsesTheAOFOfAMember(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--appendonly", "yes", "--appendfsync", "always")
	g[0].send("SET x 1", "MULTI", "INCR x", "PUBLISH gap in-a-transaction", "INCR x", "EXEC", "SELECT 3", "SET y 1").
		want("OK", "OK", "QUEUED", "QUEUED", "QUEUED", "2 0 3", "OK", "OK")
	g[0].must(g[0].Terminate())
	g[0].must(g[0].AwaitEnd(time.Minute))
	manifest := filepath.Join(g[0].dir, "appendonlydir", "appendonly.aof.manifest")
	incr, err := os.ReadFile(strings.Replace(manifest, "manifest", "1.incr.aof", 1))
	if err != nil || !strings.Contains(string(incr), "#REPL:") {
		t.Fatalf("the AOF has no annotation: %q, %v", incr, err)
	}
	if out, err := exec.Command(need.Program(t, "redis-check-aof"), manifest).CombinedOutput(); err != nil {
		t.Fatalf("redis-check-aof: %v\n%s", err, out)
	}
	redis := startMember(t, nil, "127.0.0.1", false, "--appendonly", "yes", "--dir", g[0].dir)
	redis.send("GET x", "SET x not-of-the-group", "SELECT 3", "GET y").want("3", "OK", "OK", "1")
	redis.must(redis.Terminate())
	redis.must(redis.AwaitEnd(time.Minute))

	g[0].must(g[0].StartAgain())
	g.awaitWhole().want("GET x", "3")
}

// A crash leaves a new incr file with its first annotation, and without the SELECT behind it. The stream goes on without a SELECT.
func TestMemberCrashesBeforeTheSelectOfANewFile(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--appendonly", "yes", "--appendfsync", "always")
	writer, m := g[0].send("SELECT 3", "SET x 1").want("OK", "OK"), g[1]
	m.must(m.Kill())
	dir := filepath.Join(m.dir, "appendonlydir")
	manifest, err := os.ReadFile(filepath.Join(dir, "appendonly.aof.manifest"))
	m.must(err)
	m.must(os.WriteFile(filepath.Join(dir, "appendonly.aof.manifest"), append(manifest, "file appendonly.aof.9.incr.aof seq 9 type i\n"...), 0o644))
	m.must(os.WriteFile(filepath.Join(dir, "appendonly.aof.9.incr.aof"), []byte("#REPL:local\r\n"), 0o644))
	m.must(os.Remove(filepath.Join(dir, "appendonly.aof.history")))
	m.must(m.StartAgain())
	writer.send("SET x 2").want("OK")
	m.must(m.Kill())
	startMember(t, nil, "127.0.0.1", true, "--dir", m.dir, "--appendonly", "yes").send("SELECT 3", "GET x").want("OK", "2")
}
