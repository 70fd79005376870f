package up_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/child"
)

// awaitTwoMasters waits until the status warns of two masters, and names the one that has the endpoint.
func awaitTwoMasters(t *testing.T, p *program, dir string, endpoint int) {
	t.Helper()
	until(t, "that the status warns of two masters", p, func() bool {
		text, _ := run(t, "status", "--dir", dir)
		return strings.Contains(text, "(split brain)") && strings.Contains(text, fmt.Sprintf("endpoint leads to %d.", endpoint))
	})
}

// A replica is detached while the master is down. It keeps the endpoint although the old master returns with the other replica: at the next
// start, and while it is down itself. REPLICAOF gives the endpoint back.
func TestEndpointOutlastsARestart(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--async", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := started(t, args...)
	crash(t, p, port, "")
	wantReply(t, ask(t, port+2, "REPLICAOF", "NO", "ONE"), "OK")
	awaitWritesAt(t, following(t, p, port), port+2)
	p.await(fmt.Sprintf("%d was promoted to master", port+2)) // the role is saved before the program handles a signal
	p.stop()

	p = started(t, args...)
	if !strings.Contains(p.output(), fmt.Sprintf("endpoint leads to %d.", port+2)) {
		t.Fatal(p.output())
	}
	awaitWritesAt(t, following(t, p, port), port+2)
	awaitTwoMasters(t, p, dir, port+2)
	crash(t, p, port+2, "") // the poll that follows this message is completed, too
	p.stop()

	p = started(t, args...)
	do := following(t, p, port)
	awaitWritesAt(t, do, port+2)
	wantReply(t, ask(t, port+2, "REPLICAOF", "127.0.0.1", strconv.Itoa(port+1)), "OK") // a replica of the old master
	awaitWritesAt(t, do, port)
}

// The directory of an earlier version does not name its master.
func TestEndpointWithoutASavedMaster(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	started(t, args...).stop()
	if err := os.Remove(filepath.Join(dir, "master.port")); err != nil {
		t.Fatal(err)
	}
	editFile(t, nodeFile(dir, port, "kvorum.conf"), func(old string) string { return old + fmt.Sprintf("replicaof 127.0.0.1 %d\n", port+1) })
	editFile(t, nodeFile(dir, port+1, "kvorum.conf"), func(old string) string { return strings.Replace(old, "replicaof", "# replicaof", 1) })
	p := started(t, args...)
	awaitWritesAt(t, following(t, p, port), port+1)

	wantReply(t, ask(t, port, "REPLICAOF", "NO", "ONE"), "OK")
	p.await(fmt.Sprintf("%d has stopped replicating from %d", port, port+1))
	p.stop()
	p = started(t, args...)
	awaitTwoMasters(t, p, dir, port+1)
	awaitWritesAt(t, following(t, p, port), port+1)
}

// wantEndpoint ends the program, which completes its look first, and checks which master it has saved.
func wantEndpoint(t *testing.T, p *program, dir string, port int) {
	t.Helper()
	p.stop()
	if saved, err := os.ReadFile(filepath.Join(dir, "master.port")); string(saved) != fmt.Sprintln(port) {
		t.Fatalf("the endpoint leads to %q, want %d; error %v\n%s", saved, port, err, p.output())
	}
}

// detach makes a replica a master, and waits until a poll has found that.
func detach(t *testing.T, p *program, port int) {
	t.Helper()
	wantReply(t, ask(t, port, "REPLICAOF", "NO", "ONE"), "OK")
	until(t, "for the event", p, func() bool {
		return strings.Contains(p.output(), fmt.Sprint(port, " was promoted")) || strings.Contains(p.output(), fmt.Sprint(port, " has stopped replicating"))
	})
}

// attach makes a node a replica, and waits until a poll has found that.
func attach(t *testing.T, p *program, port, master int) {
	t.Helper()
	wantReply(t, ask(t, port, "REPLICAOF", "127.0.0.1", strconv.Itoa(master)), "OK")
	p.await(fmt.Sprintf("%d is now a replica of %d", port, master))
}

func TestSlowMasterKeepsTheEndpoint(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	p := started(t, "replication", "--async", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off")
	if err := child.Pause(pid(t, port)); err != nil {
		t.Fatal(err)
	}
	detach(t, p, port+2)
	wantEndpoint(t, p, dir, port)
}

// A replica that was detached earlier does not inherit the endpoint by a crash, although it has the other replica.
func TestCrashAloneDoesNotMoveTheEndpoint(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--async", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := started(t, args...)
	detach(t, p, port+1)
	p.stop()
	p = started(t, args...) // now the detachment is certain to be an earlier one
	attach(t, p, port+2, port+1)
	crash(t, p, port, "")
	wantEndpoint(t, p, dir, port)
}

// The endpoint stays with a master that was shut down after its only replica was detached, and the status says so.
func TestStatusNamesAnEndpointWithoutAMaster(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := started(t, args...)
	detach(t, p, port+1)
	p.stop()
	p = started(t, args...)
	shutDown(t, port)
	until(t, "that the status warns", p, func() bool {
		text, _ := run(t, "status", "--dir", dir)
		return strings.Contains(text, fmt.Sprintf("endpoint leads to %d, which is down", port))
	})
}

func TestRoleThatChangesDuringTheStartIsSaved(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	started(t, args...).stop()
	editFile(t, nodeFile(dir, port+1, "kvorum.conf"), func(old string) string { return old + fmt.Sprintf("replicaof 127.0.0.1 %d\n", port+2) })
	p := start(t, args...)
	until(t, "that the replica runs", p, func() bool { return ask(t, port+1, "REPLICAOF", "127.0.0.1", strconv.Itoa(port)) == "OK" })
	p.await("Healthy")
	p.stop()
	if file := editFile(t, nodeFile(dir, port+1, "kvorum.conf"), func(old string) string { return old }); strings.Contains(file, fmt.Sprint(" ", port+2, "\n")) {
		t.Errorf("the file names the former master:\n%s", file)
	}
}
