package up_test

import (
	"crypto/rand"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/client"
	"kvorum/internal/wait"
)

// following connects to the address that follows the master, which the program has to name first.
func following(t *testing.T, p *program, port int) (do func(words ...string) string) {
	t.Helper()
	p.await("Ctrl-C ends")
	if _, first, _ := strings.Cut(p.output(), " cli "); !strings.HasPrefix(first, fmt.Sprintf("-p %d\n", port+plainOffset)) {
		t.Fatalf("the port that follows the master is not named first:\n%s", p.output())
	}
	raw, err := net.Dial("tcp", client.Address("127.0.0.1", port+plainOffset))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	c := client.New(raw, patience)
	return func(words ...string) string {
		t.Helper()
		v, err := c.Do(words...)
		if err != nil {
			t.Fatalf("%v: %v\n%s", words, err, p.output())
		}
		return string(v.Str)
	}
}

// awaitWritesAt waits until what a client writes arrives at a node which is a master.
func awaitWritesAt(t *testing.T, do func(words ...string) string, port int) {
	t.Helper()
	value := rand.Text()
	wait.For(t, fmt.Sprint("that writes arrive at ", port), func() bool {
		isMaster := strings.Contains(ask(t, port, "INFO", "replication"), "role:master") // first: a replica would get the write from its master
		return isMaster && do("SET", "k", value) == "OK" && ask(t, port, "GET", "k") == value
	})
}

// Without Sentinels, one connection follows a planned failover and a promotion by hand, and the next start finds the master.
func TestOneAddressFollowsTheMaster(t *testing.T) {
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := start(t, args...)
	do := following(t, p, port)
	awaitWritesAt(t, do, port)
	if have := do("MSET", "a", "1", "b", "2") + do("RENAME", "a", "b") + do("SELECT", "1") + do("SELECT", "0"); have != "OKOKOKOK" {
		t.Errorf("keys of any slots, and databases: %s", have)
	}
	if text, _ := run(t, "status", "--dir", dir); !strings.Contains(text, fmt.Sprintf("Follows the master: 127.0.0.1:%d\n", port+plainOffset)) {
		t.Errorf("the status lacks the address:\n%s", text)
	}

	wait.For(t, "that the failover begins", func() bool { return ask(t, port, "FAILOVER", "TO", "127.0.0.1", strconv.Itoa(port+1)) == "OK" })
	awaitWritesAt(t, do, port+1)
	p.await(fmt.Sprintf("%d is the master now", port+1))
	p.await(fmt.Sprintf("%d is a replica of %d now", port, port+1))
	p.stop()

	p = start(t, args...)
	do = following(t, p, port)
	awaitWritesAt(t, do, port+1)
	if err := syscall.Kill(pid(t, port+1), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if have := ask(t, port, "REPLICAOF", "NO", "ONE"); have != "OK" {
		t.Fatal(have)
	}
	awaitWritesAt(t, do, port)
}

// With Sentinels the address follows the master that they name. If its port is in use, the deployment starts without it.
func TestOneAddressFollowsTheSentinels(t *testing.T) {
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"sentinel", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := start(t, args...)
	do := following(t, p, port)
	awaitWritesAt(t, do, port)
	wait.For(t, "that the failover begins", func() bool { return ask(t, port+20000, "SENTINEL", "FAILOVER", "mymaster") == "OK" })
	awaitWritesAt(t, do, port+1)
	p.stop()

	port, dir = reserve(t, 2), t.TempDir()
	other, err := net.Listen("tcp", client.Address("127.0.0.1", port+plainOffset))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	p = start(t, "replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off")
	p.await("There is no address that follows the master: ")
	p.await(fmt.Sprintf("Connect:\n  shell       kvorum cli -p %d\n", port))
}
