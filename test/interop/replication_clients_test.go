package interop

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// lineOf returns the line of CLIENT LIST of the only client of a type.
func lineOf(t *testing.T, n *server, kind string) string {
	t.Helper()
	text := strings.TrimSuffix(n.do(t, "CLIENT", "LIST", "TYPE", kind), "\n")
	if text == "" || strings.Contains(text, "\n") {
		t.Fatalf("%s: clients of type %s: %q", n, kind, text)
	}
	return text
}

// awaitLinkClient waits until a server has a client of a type. A replica shows its link as up a moment before the link is a client.
func (n *server) awaitLinkClient(t *testing.T, kind string) {
	t.Helper()
	wait.For(t, "the link is a client", func() bool { return n.do(t, "CLIENT", "LIST", "TYPE", kind) != "" })
}

// Each end of a replication link is a client with a type of its own. CLIENT KILL can end it, and
// the numbers of clients in INFO count it.
func TestLinksAreClients(t *testing.T) {
	m, r := startNode(t, peer.StartKvorum), startNode(t, peer.StartKvorum)
	r.follow(t, m.port)
	m.do(t, "SET", "k", "v")
	inStep(t, m, r)
	for _, have := range []struct{ line, want string }{
		{lineOf(t, m, "replica"), " flags=S "}, {lineOf(t, m, "slave"), " cmd=replconf "}, {lineOf(t, r, "master"), " flags=M "},
		{lineOf(t, r, "master"), " user=(superuser) "}, {lineOf(t, r, "normal"), " flags=U "}, {lineOf(t, m, "normal"), " flags=U "},
	} {
		if !strings.Contains(have.line, have.want) {
			t.Errorf("%q has no %q", have.line, have.want)
		}
	}
	if a, b := m.info(t, "connected_clients"), r.info(t, "connected_clients"); a != "1" || b != "2" {
		t.Errorf("%s clients of the master, %s of the replica", a, b)
	}
	if m.info(t, "mem_clients_slaves") == "0" || m.info(t, "mem_replication_backlog") == "0" {
		t.Error("replicas take no memory")
	}
	for i, kill := range []struct {
		n    *server
		kind string
	}{{m, "replica"}, {r, "master"}, {m, "slave"}} {
		kill.n.awaitLinkClient(t, kill.kind)
		if v, err := kill.n.admin.Do("CLIENT", "KILL", "TYPE", kill.kind); err != nil || v.Int != 1 {
			t.Errorf("killed %v of type %s: %v", v.Int, kill.kind, err)
		}
		m.await(t, "sync_partial_ok", strconv.Itoa(i+1))
		r.await(t, "master_link_status", "up")
	}
	if full := m.info(t, "sync_full"); full != "1" {
		t.Errorf("%s full synchronizations", full)
	}
}

// A replica that sends only empty lines, as it does while it loads for long, is not disconnected.
func TestEmptyLineIsASignOfLife(t *testing.T) {
	t.Parallel()
	m := startNode(t, peer.StartKvorum, "--repl-timeout", "5")
	dial := func() *peer.Conn {
		c, err := m.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		if err := c.Send([]byte("PSYNC ? -1\r\n")); err != nil {
			t.Fatal(err)
		}
		return c
	}
	alive, silent := dial(), dial()
	_ = silent
	m.await(t, "connected_slaves", "2")
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(200 * time.Millisecond):
				_ = alive.Send([]byte("\n"))
			}
		}
	}()
	m.await(t, "connected_slaves", "1")
	// Wait longer than the timeout: there is no event that tells that a server keeps the replica.
	for end := time.Now().Add(6 * time.Second); time.Now().Before(end); time.Sleep(pollInterval) {
		if n := m.info(t, "connected_slaves"); n != "1" {
			t.Fatalf("%s replicas\n%s", n, m.Log())
		}
	}
}

// Clients that have subscribed on a replica get the messages that are published on the master, in
// the right order among the writes. The messages are in no AOF.
func TestMessagesReachReplicas(t *testing.T) {
	t.Parallel()
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			m, r := startNode(t, p.master), startNode(t, p.replica)
			r.follow(t, m.port)
			sub, err := r.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer sub.Close()
			if _, err := sub.Do("SUBSCRIBE", "ch"); err != nil {
				t.Fatal(err)
			}
			m.do(t, "SELECT", "3")
			m.do(t, "MULTI")
			m.do(t, "SET", "k", "v")
			m.do(t, "PUBLISH", "ch", "one")
			m.do(t, "EXEC")
			m.do(t, "PUBLISH", "ch", "two")
			m.do(t, "SELECT", "0")
			for _, want := range []string{"one", "two"} {
				b, err := sub.Reply()
				if err != nil || !strings.HasSuffix(string(b), "\r\n"+want+"\r\n") {
					t.Fatalf("got %q, %v, not %q", b, err, want)
				}
			}
			inStep(t, m, r)
		})
	}
}

// Clients that cache keys of a replica are told to forget all when the replica takes its master's
// data.
func TestNewDataInvalidateCaches(t *testing.T) {
	t.Parallel()
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			m, r := startNode(t, p.master), startNode(t, p.replica)
			c, err := r.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			for _, words := range [][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}, {"GET", "k"}} {
				if _, err := c.DoChecked(words...); err != nil {
					t.Fatal(err)
				}
			}
			r.follow(t, m.port)
			if b, err := c.Reply(); err != nil || string(b) != ">2\r\n$10\r\ninvalidate\r\n_\r\n" {
				t.Errorf("got %q, %v", b, err)
			}
		})
	}
}

// CONFIG GET replicaof shows the value of the last REPLICAOF.
func TestConfigurationTellsTheMaster(t *testing.T) {
	m, r := startNode(t, peer.StartKvorum), startNode(t, peer.StartKvorum)
	port := strconv.Itoa(m.port)
	get := func() string {
		v, err := r.admin.Do("CONFIG", "GET", "replicaof")
		if err != nil || len(v.Elems) != 2 {
			t.Fatal(v, err)
		}
		return string(v.Elems[1].Str)
	}
	r.follow(t, m.port)
	if have := get(); have != "127.0.0.1 "+port {
		t.Errorf("replicaof %q", have)
	}
	r.do(t, "REPLICAOF", "NO", "ONE")
	if have := get(); have != "" {
		t.Errorf("replicaof %q", have)
	}
}
