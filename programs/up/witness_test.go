package up_test

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

func TestMasterWithAWitnessServesWithoutItsReplica(t *testing.T) {
	t.Parallel()
	for _, sync := range []bool{false, true} {
		port, dir := reserve(t, 3), t.TempDir()
		defer run(t, "down", "--dir", dir)
		wantRun(t, 0, "1 replica", "sentinel", "--witness", "--async="+strconv.FormatBool(!sync), "--port", strconv.Itoa(port), "--dir", dir, "--detach", "--dashboard", "off")
		if text, _ := run(t, "status", "--dir", dir); strings.Contains(text, " witness  ") != sync {
			t.Errorf("--sync is %v, and the nodes are:\n%s", sync, text)
		}
		shutDown(t, port+1)
		wait.For(t, "the master takes a write", func() bool { return ask(t, port, "SET", "a", "1") == "OK" })
	}
}

func TestWitnessAdmitsServersWithAPassword(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	defer run(t, "down", "--dir", dir)
	wantRun(t, 0, "a witness", "sentinel", "--witness", "--port", strconv.Itoa(port), "--dir", dir, "--detach", "--dashboard", "off", "--", "--requirepass", "secret")
	if reply := ask(t, port+2, "INFO"); !strings.HasPrefix(reply, "NOAUTH") {
		t.Errorf("the witness needs no password: %.40s", reply)
	}
}

func TestWitnessNeedsSentinelsAndOneReplica(t *testing.T) {
	t.Parallel()
	wantRun(t, 1, "up sentinel --witness", "cluster", "--witness", "--dir", t.TempDir())
	wantRun(t, 1, "up sentinel --witness", "sentinel", "--witness", "--replicas", "2", "--dir", t.TempDir())
}
