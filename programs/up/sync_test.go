package up_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/internal/wait"
)

// longSyncTimeout keeps a busy machine from failing a write.
var longSyncTimeout = []string{"--", "--min-sync-timeout", "600000"}

// wantRun runs kvorum up to its end, and checks the exit status and a part of the output.
func wantRun(t *testing.T, status int, part string, args ...string) string {
	t.Helper()
	text, have := run(t, args...)
	if have != status || !strings.Contains(text, part) {
		t.Fatalf("up %v: want status %d and %q, have %d:\n%s", args, status, part, have, text)
	}
	return text
}

// By default all servers are in groups of three when up says Healthy. A later start needs no option for that.
func TestSyncGivesGroupsOfThree(t *testing.T) {
	t.Parallel()
	for kind, servers := range map[string]int{"replication": 3, "sentinel": 3, "cluster": 9} {
		t.Run(kind, func(t *testing.T) {
			port, dir := reserve(t, servers), t.TempDir()
			defer run(t, "down", "--dir", dir)
			for start, args := range [][]string{{kind, "--port", strconv.Itoa(port)}, nil} {
				wantRun(t, 0, "with synchronous replication.\n", append(append(args, "--dir", dir, "--detach", "--dashboard", "off"), longSyncTimeout...)...)
				written := 0
				for p := port; p < port+servers; p++ {
					reply := ask(t, p, "SET", "a", "kept", "GET")
					if reply == strings.Repeat("kept", start) {
						written++
					} else if !strings.HasPrefix(reply, "READONLY") && !strings.HasPrefix(reply, "MOVED") {
						t.Errorf("start %d: SET at %d gives %q", start, p, reply)
					}
					if f := client.ParseInfo(ask(t, p, "INFO", "replication")); f["sync_members"] != "3" || f["sync_replicas_needed"] != "1" {
						t.Errorf("start %d: %d is in no group of three: %v", start, p, f)
					}
				}
				if written != 1 {
					t.Errorf("start %d: %d servers have taken the write", start, written)
				}
				wantRun(t, 0, "Stopped.", "down", "--dir", dir)
			}
			wantRun(t, 1, "--min-sync-replicas 0 turns that off", "--dir", dir, "--", "--min-sync-replicas", "0")
			wantRun(t, 1, "the data of another deployment", kind, "--async", "--dir", dir)
		})
	}
}

// The running program and the status tell when a group could not fail over, and when it commits nothing.
func TestGroupThatLosesReplicas(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	p := start(t, "replication", "--sync", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off")
	p.await("Ctrl-C stops")
	for i, says := range []string{"fails, its group cannot elect a new one", "cannot satisfy min-sync-replicas"} {
		shutDown(t, port+1+i)
		p.await(fmt.Sprintf(" %d %s", port, says))
		wait.For(t, "the status says "+says, func() bool {
			text, status := run(t, "status", "--dir", dir)
			return status == 1 && strings.Contains(text, says)
		})
	}
}

// The first write after the start is taken, also if the setting is a directive and the group has only two members.
func TestFirstWriteMeetsMinSyncReplicas(t *testing.T) {
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	start(t, append(append(args, longSyncTimeout...), "--min-sync-replicas", "1")...).await("Process IDs")
	if reply := ask(t, port, "SET", "a", "1"); reply != "OK" {
		t.Errorf("the first write gets %q", reply)
	}
}

// A master that can never have the replicas that it needs is not called healthy, wherever the setting comes from.
func TestMasterWithoutEnoughReplicasIsNotHealthy(t *testing.T) {
	port, dir := reserve(t, 1), t.TempDir()
	defer run(t, "down", "--dir", dir)
	args := []string{"single", "--port", strconv.Itoa(port), "--dir", dir, "--detach", "--dashboard", "off"}
	const never = "it would never accept a write: lower the setting, or use up replication --replicas 2"
	wantRun(t, 1, never, append(args, "--", "--min-sync-replicas", "1")...)

	text := wantRun(t, 0, "rejects writes: too few replicas", append(args, "--", "--min-replicas-to-write", "1")...)
	if strings.Contains(text, "Healthy after") {
		t.Error(text)
	}
	wantRun(t, 0, "Stopped.", "down", "--dir", dir)

	conf := filepath.Join(dir, strconv.Itoa(port), "kvorum.conf")
	lines, err := os.ReadFile(conf)
	if err == nil {
		err = os.WriteFile(conf, append(lines, "min-sync-replicas 1\n"...), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	wantRun(t, 1, never, args...)
}

// The master counts a replica for min-replicas-to-write later than the replica calls its link up.
func TestFirstWriteMeetsMinReplicasToWrite(t *testing.T) {
	port, dir := reserve(t, 3), t.TempDir()
	p := start(t, "replication", "--async", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off", "--", "--min-replicas-to-write", "2")
	p.await("Healthy after")
	if reply := ask(t, port, "SET", "a", "1"); reply != "OK" {
		t.Errorf("the first write gets %q", reply)
	}
}

// The quick start of the README.
func TestKilledMasterLosesNoWrite(t *testing.T) {
	t.Parallel()
	port := reserve(t, 9)
	p := started(t, append([]string{"--port", strconv.Itoa(port), "--dir", t.TempDir(), "--dashboard", "off"}, longSyncTimeout...)...)
	wantReply(t, ask(t, port+2, "SET", "greeting", "hi"), "OK")
	crash(t, p, port+2, "")
	until(t, "for the key", p, func() bool { return ask(t, port+plainOffset, "GET", "greeting") == "hi" })
	p.await(fmt.Sprintf("was promoted to master, replacing %d", port+2))
}

func TestAsyncSaysOnceWhatItCanLose(t *testing.T) {
	t.Parallel()
	args := []string{"replication", "--async", "--port", strconv.Itoa(reserve(t, 3)), "--dir", t.TempDir(), "--dashboard", "off"}
	for _, want := range []int{1, 0} {
		p := started(t, args...)
		p.stop()
		if have := strings.Count(p.output(), "can lose writes"); have != want {
			t.Errorf("it is said %d times, want %d:\n%s", have, want, p.output())
		}
	}
}
