package up_test

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/programs/dashboard/act"
)

// refusedStart returns the output of a start that must fail.
func refusedStart(t *testing.T, part string, args ...string) string {
	t.Helper()
	p := start(t, args...)
	until(t, "for the refusal", p, func() bool {
		if strings.Contains(p.output(), "Ctrl-C stops") || strings.Contains(p.output(), "still waiting") {
			t.Fatalf("the start is not refused:\n%s", p.output())
		}
		return strings.Contains(p.output(), part)
	})
	<-p.done
	return p.output()
}

// choose runs the shell command that a refusal offers.
func choose(t *testing.T, refusal, choice string) {
	t.Helper()
	line := regexp.MustCompile(choice + `: +(.*)`).FindStringSubmatch(refusal)[1]
	if text, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", line, err, text)
	}
}

func TestOutdatedAOFIsNotLoaded(t *testing.T) {
	t.Parallel()
	port := reserve(t, 1)
	args := []string{"single", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--", "--appendonly", "yes"}
	p := started(t, args...)
	off := act.Request{Action: "setting", Name: "appendonly", Value: "no"}
	awaitPlan(t, p, off, "risk.aof.off")
	awaitPlan(t, p, off, "risk.directive")
	wantReply(t, ask(t, port, "CONFIG", "SET", "appendonly", "no")+ask(t, port, "SET", "a", "later"), "OKOK")
	p.stop()
	p = started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "later")

	// An AOF that is turned on again at runtime is complete.
	wantReply(t, ask(t, port, "CONFIG", "SET", "appendonly", "no")+ask(t, port, "SET", "a", "last")+ask(t, port, "CONFIG", "SET", "appendonly", "yes"), "OKOKOK")
	until(t, "that the AOF is rewritten", p, func() bool {
		info := ask(t, port, "INFO", "persistence")
		return strings.Contains(info, "aof_enabled:1") && strings.Contains(info, "aof_rewrite_in_progress:0") && strings.Contains(info, "aof_rewrite_scheduled:0")
	})
	p.stop()
	started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "last")
}

// One start without the AOF saves an empty snapshot, which is newer than the AOF.
func TestAOFOutlastsAStartWithoutIt(t *testing.T) {
	t.Parallel()
	port := reserve(t, 1)
	args := []string{"single", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, append(args, "--", "--save", "")...)
	wantReply(t, ask(t, port, "SET", "a", "kept"), "OK")
	p.stop()
	p = started(t, append(args, "--", "--appendonly", "no")...)
	p.await("is not loaded, although")
	p.stop()
	started(t, append(args, "--forget", "appendonly")...)
	wantReply(t, ask(t, port, "GET", "a"), "kept")
}

func TestFailedStartLeavesTheAOFValid(t *testing.T) {
	t.Parallel()
	port := reserve(t, 1)
	args := []string{"single", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, args...)
	wantReply(t, ask(t, port, "SET", "a", "kept"), "OK")
	p.stop()
	refusedStart(t, "exited with status", append(args, "--", "--appendonly", "no", "--maxmemroy", "1gb")...)
	started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "kept")
}

// turnAOFOff returns when the server has closed its AOF.
func turnAOFOff(t *testing.T, p *program, dir string, port int) {
	t.Helper()
	recordHas := func(field, without string) func() bool {
		return func() bool {
			text, _ := os.ReadFile(nodeFile(dir, port, "kvorum-"+strconv.Itoa(port)+".json"))
			return strings.Contains(string(text), field) && !strings.Contains(string(text), without)
		}
	}
	// After a full resync, the record has the end of the former AOF until the new one is complete.
	until(t, "for a live AOF in the record", p, recordHas(`"live"`, `"end"`))
	wantReply(t, ask(t, port, "CONFIG", "SET", "appendonly", "no"), "OK")
	until(t, "for its end in the record", p, recordHas(`"end"`, `"live"`))
}

func TestReplicaStartsWithAnOutdatedAOF(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, args...)
	for _, value := range []string{"crash", "stop"} {
		hasValue := func() bool { return ask(t, port+1, "GET", "a") == value }
		turnAOFOff(t, p, dir, port+1)
		wantReply(t, ask(t, port, "SET", "a", value), "OK")
		until(t, "for the write", p, hasValue)
		until(t, "for the snapshot", p, func() bool { return ask(t, port+1, "SAVE") == "OK" })
		if value == "crash" {
			crash(t, p, port+1, "")
			p.await("All nodes are healthy again")
		} else {
			p.stop()
			p = started(t, args...)
		}
		p.await("is outdated")
		until(t, "for the resync", p, hasValue)
		until(t, "that the AOF is rewritten", p, func() bool {
			info := ask(t, port+1, "INFO", "persistence")
			return strings.Contains(info, "aof_enabled:1") && strings.Contains(info, "aof_rewrite_in_progress:0") && strings.Contains(info, "aof_rewrite_scheduled:0")
		})
	}
}

func TestOutdatedMasterDoesNotRollBackItsReplica(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	p := started(t, "replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir)
	turnAOFOff(t, p, dir, port)
	wantReply(t, ask(t, port, "SET", "a", "later"), "OK")
	until(t, "for the write", p, func() bool { return ask(t, port+1, "GET", "a") == "later" })
	crash(t, p, port, "")
	p.await("All nodes are healthy again")
	wantReply(t, ask(t, port, "GET", "a"), "later")
	wantReply(t, ask(t, port+1, "GET", "a"), "later")
}

func TestSharedSnapshotIsNamed(t *testing.T) {
	t.Parallel()
	port := reserve(t, 2)
	p := started(t, "replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir(),
		"--", "--appendonly", "no", "--dir", t.TempDir())
	p.await("overwrite each other's snapshot")
}

// The node completes the rewrite while it stops, without the writes that have followed.
func TestRewriteDuringAStopLeavesTheAOFOutdated(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 1), t.TempDir()
	args := []string{"single", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p := started(t, args...)
	wantReply(t, ask(t, port, "MSET", "a", "1", "b", "2"), "OK")
	turnAOFOff(t, p, dir, port)
	wantReply(t, ask(t, port, "CONFIG", "SET", "rdb-key-save-delay", "500000"), "OK")
	ask(t, port, "BGREWRITEAOF")
	wantReply(t, ask(t, port, "SET", "a", "later"), "OK")
	p.stop()
	started(t, args...)
	wantReply(t, ask(t, port, "GET", "a"), "later")
}

func TestCommentAfterReplicaofIsNoChangeOfRole(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	started(t, args...).stop()
	file := nodeFile(dir, port+1, "kvorum.conf")
	line := "replicaof 127.0.0.1 " + strconv.Itoa(port) + " # the master\n"
	want := editFile(t, file, func(old string) string { return old + line }) + line
	started(t, args...).stop()
	if have := editFile(t, file, func(old string) string { return old }); have != want {
		t.Errorf("the file was rewritten:\n%s", have)
	}
}
