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
	p.await("Ctrl-C stops")
	if _, first, _ := strings.Cut(p.output(), " cli "); !strings.HasPrefix(first, fmt.Sprintf("-p %d\n", port+plainOffset)) {
		t.Fatalf("the port that follows the master is not named first:\n%s", p.output())
	}
	return connect(t, p, port+plainOffset)
}

// connect returns a function that sends commands on one connection.
func connect(t *testing.T, p *program, port int) (do func(words ...string) string) {
	t.Helper()
	raw, err := net.Dial("tcp", client.Address("127.0.0.1", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	c := client.New(raw, waitLimit)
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
	t.Parallel()
	for _, mode := range []string{"--sync", "--async"} {
		t.Run(mode, func(t *testing.T) { followMasterByHand(t, mode) })
	}
}

func followMasterByHand(t *testing.T, mode string) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"replication", mode, "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := start(t, args...)
	do := following(t, p, port)
	awaitWritesAt(t, do, port)
	if have := do("MSET", "a", "1", "b", "2") + do("RENAME", "a", "b") + do("SELECT", "1") + do("SELECT", "0"); have != "OKOKOKOK" {
		t.Errorf("keys of any slots, and databases: %s", have)
	}
	if text, _ := run(t, "status", "--dir", dir); !strings.Contains(text, fmt.Sprintf("Master endpoint: 127.0.0.1:%d\n", port+plainOffset)) {
		t.Errorf("the status lacks the address:\n%s", text)
	}

	wait.For(t, "that the failover begins", func() bool { return ask(t, port, "FAILOVER", "TO", "127.0.0.1", strconv.Itoa(port+1)) == "OK" })
	awaitWritesAt(t, do, port+1)
	p.await(fmt.Sprintf("%d was promoted to master", port+1))
	p.await(fmt.Sprintf("%d is now a replica of %d", port, port+1))
	p.stop()

	p = start(t, args...)
	do = following(t, p, port)
	awaitWritesAt(t, do, port+1)
	if err := syscall.Kill(pid(t, port+1), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await(fmt.Sprintf("%d was killed", port+1)) // a write that reaches the dying master would close the client's connection
	if have := ask(t, port, "REPLICAOF", "NO", "ONE"); have != "OK" {
		t.Fatal(have)
	}
	awaitWritesAt(t, do, port)
}

// A replica is detached while the master works. After the master's crash the address goes to the promoted replica, not to the detached one.
func TestOneAddressAvoidsADetachedReplica(t *testing.T) {
	t.Parallel()
	port := reserve(t, 3)
	p := start(t, "replication", "--async", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--dashboard", "off")
	do := following(t, p, port)
	awaitWritesAt(t, do, port)
	detach := func(replica int) {
		if have := ask(t, replica, "REPLICAOF", "NO", "ONE"); have != "OK" {
			t.Fatal(have)
		}
		p.await(fmt.Sprintf("%d has stopped replicating from %d", replica, port))
	}
	detach(port + 1)
	detach(port + 2) // this takes another look
	wait.For(t, "the replica is attached again", func() bool { return ask(t, port+2, "REPLICAOF", "127.0.0.1", strconv.Itoa(port)) == "OK" })
	p.await(fmt.Sprintf("%d is now a replica of %d", port+2, port))
	if err := syscall.Kill(pid(t, port), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	p.await(fmt.Sprintf("%d was killed", port))
	if have := ask(t, port+2, "REPLICAOF", "NO", "ONE"); have != "OK" {
		t.Fatal(have)
	}
	awaitWritesAt(t, do, port+2)
}

// With Sentinels the address follows the master that they name. If its port is in use, the deployment starts without it.
func TestOneAddressFollowsTheSentinels(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 3), t.TempDir()
	args := []string{"sentinel", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off"}
	p := start(t, args...)
	do := following(t, p, port)
	awaitWritesAt(t, do, port)
	wait.For(t, "that the failover begins", func() bool { return ask(t, port+20000, "SENTINEL", "FAILOVER", "mymaster") == "OK" })
	// Each Sentinel may reconfigure the old master, also after another one has, and disconnects its clients then. A write in flight
	// closes the connection to the proxy, too. Until the old master is a replica, it would take writes and lose them.
	wait.For(t, "that the old master is a replica", func() bool {
		return strings.Contains(ask(t, port, "INFO", "replication"), "master_link_status:up")
	})
	reconnecting := func(words ...string) string { return ask(t, port+plainOffset, words...) }
	awaitWritesAt(t, reconnecting, port+1)
	p.stop()

	port, dir = reserve(t, 2), t.TempDir()
	other, err := net.Listen("tcp", client.Address("127.0.0.1", port+plainOffset))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	p = start(t, "replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off")
	p.await("The master endpoint is disabled: ")
	p.await(fmt.Sprintf("Connect:\n  shell       kvorum cli -p %d\n", port))
}

// The address lets in whoever the master does, also after the master's password has changed.
func TestOneAddressHasTheUsersOfTheMaster(t *testing.T) {
	port := reserve(t, 2)
	p := start(t, "replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--dashboard", "off")
	p.await("Ctrl-C stops")
	ask(t, port, "ACL", "SETUSER", "app", "on", ">p", "~app:*", "+@all")
	do := following(t, p, port)
	if have := do("AUTH", "app", "p") + do("SET", "app:k", "1") + do("SET", "k", "1"); !strings.HasPrefix(have, "OKOKNOPERM") {
		t.Errorf("a user of the master: %s", have)
	}

	if have := following(t, p, port)("GET", "app:k"); have != "1" {
		t.Errorf("without a password: %s", have)
	}

	ask(t, port, "CONFIG", "SET", "requirepass", "secret")
	if have := following(t, p, port)("GET", "app:k"); !strings.HasPrefix(have, "NOAUTH") {
		t.Errorf("a new client without the password: %s", have)
	}
	do = following(t, p, port)
	if have := do("AUTH", "secret") + do("GET", "app:k"); have != "OK1" {
		t.Errorf("with the password: %s", have)
	}
	wait.For(t, "that the proxy subscribes with the password", func() bool {
		subscriber := following(t, p, port)
		subscriber("AUTH", "secret")
		subscriber("SUBSCRIBE", "news")
		return do("EVAL", "return tostring(redis.call('PUBLISH', 'news', 'x'))", "0") == "1"
	})
}

// Each kind starts in the background with a password, which its nodes and status use, and with credentials that the program cannot know.
func TestServersWithCredentials(t *testing.T) {
	t.Parallel()
	const password = "it's #1"
	for _, test := range []struct {
		args    []string
		healthy bool
	}{
		{[]string{"replication", "--", "--requirepass", password}, true},
		{[]string{"sentinel", "--", "--requirepass", password}, true},
		{[]string{"proxy", "--masters", "1", "--", "--requirepass", password}, true},
		{[]string{"sentinel", "--", "--user", "default", "on", ">" + password, "~*", "+@all"}, false},
	} {
		dir := t.TempDir()
		t.Cleanup(func() { run(t, "down", "--dir", dir) })
		text, status := run(t, append([]string{"--detach", "--replicas", "1", "--port", strconv.Itoa(reserve(t, 3)), "--dir", dir, "--dashboard", "off"}, test.args...)...)
		if status != 0 || strings.Contains(text, "Healthy") != test.healthy || strings.Contains(text, "cannot be checked") == test.healthy {
			t.Errorf("%v: status %d:\n%s", test.args, status, text)
		}
		wait.For(t, fmt.Sprint("the status of ", test.args), func() bool {
			_, status := run(t, "status", "--dir", dir)
			return (status == 0) == test.healthy
		})
		run(t, "down", "--dir", dir)
	}
}
