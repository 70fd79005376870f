package proxy

import (
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/nutcracker"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// With bad_requests: close, a request that the proxy cannot pass on ends its connection behind the earlier replies.
func TestBadRequestsCloseTheConnection(t *testing.T) {
	t.Parallel()
	redis, _ := start(t, pool{servers(t, 1), []string{longTimeout, "bad_requests: close"}})
	memcached := memcachedProxy(t, memcacheds(t, 1), []string{"bad_requests: close"}).sock
	for _, c := range []struct{ sock, requests, want string }{
		{redis, "GET a\r\nNOSUCH a\r\nGET a\r\n", "$-1\r\n"},
		{redis, "GET a\r\nGET\r\nGET a\r\n", "$-1\r\n"},
		{redis, "MSET a 1 b\r\n", ""},
		{redis, "PING\r\nSHUTDOWN\r\n", "+PONG\r\n"},
		{redis, "INCRBY a x\r\nQUIT\r\n", "-ERR value is not an integer or out of range\r\n+OK\r\n"},
		{redis, "ZREM a\r\nQUIT\r\n", "-ERR wrong number of arguments for 'zrem' command\r\n+OK\r\n"}, // as with twemproxy
		{memcached, "get a\r\nnosuch\r\nget a\r\n", "END\r\n"},
	} {
		conn, err := net.Dial("unix", c.sock)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(waitTimeout))
		io.WriteString(conn, c.requests)
		if have, err := io.ReadAll(conn); string(have) != c.want || err != nil {
			t.Errorf("%q: have %q and error %v, want %q", c.requests, have, err, c.want)
		}
		conn.Close()
	}
}

// With twemproxy_replies a pool answers as the real twemproxy does where it would otherwise say more.
func TestTwemproxyReplies(t *testing.T) {
	t.Parallel()
	readOnly := func() *peer.Server { return peer.StartOracle(t, "--save", "", "--min-replicas-to-write", "1") }
	withPassword := readOnly()
	clientOn(t, connect(t, withPassword.Sock())).Want("CONFIG SET requirepass right", "OK")
	for _, c := range []struct {
		pool     pool
		requests []string // each on a connection of its own, before a QUIT
	}{
		{pool{servers: []*peer.Server{readOnly(), readOnly()}}, []string{"PING", "", "DEL a", "DEL a a", "DEL a b c 1 22 333", "MSET a 1 22 2", "MGET a 22"}},
		{pool{[]*peer.Server{withPassword}, []string{"redis_auth: wrong"}}, []string{"GET a", "AUTH wrong;GET a"}},
	} {
		text, theirs := c.pool.text(t)
		nutcracker.Start(t, text)
		ours, _ := start(t, pool{c.pool.servers, append(c.pool.lines, "bad_requests: close", "twemproxy_replies: true")})
		for _, lines := range c.requests {
			if have, want := repliesUntilQuit(t, ours, lines), repliesUntilQuit(t, theirs, lines); have != want {
				t.Errorf("%q: have %q, want %q", lines, have, want)
			}
		}
	}
}

// twemproxy_replies hides only the errors of servers: a program can still tell that the proxy could not ask a server.
func TestTwemproxyRepliesKeepTheErrorsOfTheProxy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ line, want string }{
		{"auto_eject_hosts: false", "no connection to server"},
		{"auto_eject_hosts: true", "all servers of the pool are ejected"},
		{"auto_eject_hosts: true\n  eject_policy: error", "is ejected until it answers again"},
	} {
		all := servers(t, 1)
		sock, _ := start(t, pool{all, []string{longTimeout, "bad_requests: close", "twemproxy_replies: true", c.line}})
		if err := all[0].Kill(); err != nil {
			t.Fatal(err)
		}
		client := clientOn(t, connect(t, sock))
		client.Await("GET a", c.want)
		client.Await("MGET a b", c.want)
	}
}

// repliesUntilQuit sends requests with semicolons between them, or an empty line for "", and then QUIT. It returns all that comes back.
func repliesUntilQuit(t *testing.T, sock, lines string) string {
	conn, err := net.Dial("unix", sock)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(waitTimeout))
	var requests []byte
	for line := range strings.SplitSeq(lines+";QUIT", ";") {
		if line == "" {
			requests = append(requests, "\r\n"...)
		} else {
			requests = append(requests, request(strings.Fields(line)...)...)
		}
	}
	conn.Write(requests)
	replies, err := io.ReadAll(conn)
	if err != nil {
		t.Fatalf("%q: %v", lines, err)
	}
	return string(replies)
}

// No client may use the commands of deny_commands. The list changes with the file, and a name that does not exist is refused.
func TestDeniedCommands(t *testing.T) {
	t.Parallel()
	all := []*peer.Server{peer.StartOracle(t, "--save", "", "--rename-command", "append", "x.add")}
	r := startChangeable(t, all, `deny_commands: [KEYS flushall, "client|kill", script, "@hyperloglog", x.add]`)
	c := r.client(t)
	c.Want("KEYS *", "-NOPERM this pool of the proxy does not allow the 'keys' command")
	for _, line := range []string{"FLUSHALL", "CLIENT KILL TYPE normal", "SCRIPT FLUSH", "PFADD h a", "X.ADD k v"} {
		c.Want(line, "-NOPERM this pool")
	}
	c.Want("CLIENT SETNAME me", "OK")
	c.Want("MULTI", "OK")
	c.Want("SET k v", "QUEUED")
	c.Want("FLUSHALL", "-NOPERM")
	c.Want("EXEC", "-EXECABORT")

	r.reload(poolText("main", r.sock, all), reloaded)
	c.AwaitIs("KEYS *", "[]")
	r.reload(poolText("main", r.sock, all, "deny_commands: get"), reloaded)
	c.Await("GET k", "NOPERM")

	for line, want := range map[string]string{
		"deny_commands: flushal":  `pool main: deny_commands: there is no command "flushal"`,
		`deny_commands: "@risky"`: `pool main: deny_commands: there is no category "@risky"`,
		`command_limits: [keys requests_per_second=1, "@dangerous requests_per_second=5"]`: "both @dangerous and keys have the command keys",
	} {
		file := write(t, filepath.Join(t.TempDir(), "wrong.yml"), poolText("main", r.sock, all, line))
		if out, err := exec.Command(peer.Binary(t), "proxy", "-t", file).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: have %q, want %q", line, out, want)
		}
	}
}

// Requests beyond the rate of their command or their prefix wait, and get an error if they would wait longer than the pool's timeout.
func TestRatesOfCommandsAndPrefixes(t *testing.T) {
	t.Parallel()
	sock, _ := start(t, pool{servers(t, 1), []string{
		"command_limits: [dbsize requests_per_second=100, echo requests_per_second=1]",
		`prefix_limits: ["cart: requests_per_second=100", "rare: requests_per_second=1"]`,
	}})
	c := clientOn(t, connect(t, sock))
	for _, line := range []string{"DBSIZE", "EXISTS other cart:1"} {
		begun := time.Now()
		for range 40 {
			c.Say(line)
		}
		for range 40 {
			c.WantNext("0")
		}
		if took := time.Since(begun); took < 250*time.Millisecond {
			t.Errorf("40 times %s with 100 per second took %v", line, took)
		}
	}
	for range 2000 { // with the rate of the prefix, the test would not end in time
		c.Want("EXISTS rare", "0")
	}

	replies := make(chan string, 20)
	for range cap(replies) {
		c := connect(t, sock)
		go func() {
			c.Send(request("ECHO", "a"))
			reply, _ := c.Reply() // the test ends before some clients have their turn
			replies <- string(reply)
		}()
	}
	for range cap(replies) {
		if <-replies == "-ERR too many requests: this pool of the proxy allows 1 per second for echo\r\n" {
			return
		}
	}
	t.Error("20 requests of a command with 1 per second have all waited")
}

// With eject_policy: error no key changes its place. With replica, the reads of an ejected server go to its replica.
func TestEjectionWithoutRehashing(t *testing.T) {
	t.Parallel()
	for policy, read := range map[string]string{"error": "-ERR the server of this request is ejected", "replica": "x"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			tcp := func(args ...string) (*peer.Server, int) {
				port := peer.ReservePort(t)
				return peer.StartOracle(t, append(args, "--save", "", "--repl-diskless-sync-delay", "0", "--bind", "127.0.0.1", "--port", fmt.Sprint(port))...), port
			}
			master, port := tcp()
			replica, _ := tcp("--replicaof", "127.0.0.1", fmt.Sprint(port))
			all, ofReplica := []*peer.Server{master, servers(t, 1)[0]}, clientOn(t, connect(t, replica.Sock()))
			sock, _ := start(t, pool{all, []string{longTimeout, "auto_eject_hosts: true", "eject_policy: " + policy, "server_retry_timeout: 20"}})
			c := clientOn(t, connect(t, sock))
			lost, kept := keyOf(t, c.Conn, all[0]), keyOf(t, c.Conn, all[1])
			ofReplica.AwaitIs("STRLEN "+lost, "1")
			if policy == "replica" {
				ofReplica.Await("CLIENT LIST", "cmd=info") // the proxy has found the replica
			}
			c.Want("GET "+lost, "x")
			if n := ofReplica.infoNumber("commandstats", "cmdstat_get:calls"); n > 0 {
				t.Error("the replica of a master that works has got a read")
			}
			if err := master.Kill(); err != nil {
				t.Fatal(err)
			}
			c.Await("SET "+lost+" y", "is ejected until it answers again: server0")
			ofReplica.Await("INFO replication", "master_link_status:down")
			if asked := ofReplica.infoNumber("commandstats", "cmdstat_info:calls"); policy == "replica" {
				wait.For(t, "the proxy looks at the replica again", func() bool {
					asked++ // the test's own question
					return ofReplica.infoNumber("commandstats", "cmdstat_info:calls") >= asked+4
				})
				c.AwaitIs("GET "+lost, read)
			}
			c.Want("GET "+lost, read)
			c.Want("GET "+kept, "x")
			c.Want("DBSIZE", "-ERR the server of this request is ejected")
			c.Await("INFO proxy", "state=ejected")
			clientOn(t, connect(t, all[1].Sock())).Want("EXISTS "+lost, "0")
			if err := master.StartAgain(); err != nil {
				t.Fatal(err)
			}
			c.AwaitIs("SET "+lost+" y", "OK")
			c.Want("GET "+lost, "y")
		})
	}
}

// The clients of a pool that the file does not have any more get the replies to their requests under way.
func TestPoolThatEndsAnswersFirst(t *testing.T) {
	t.Parallel()
	all := servers(t, 1)
	r, direct := startChangeable(t, all), clientOn(t, connect(t, all[0].Sock()))
	writer, waiter := r.client(t), r.client(t)
	waiter.Say("BLPOP l 0")
	direct.Await("INFO clients", "blocked_clients:1")
	direct.Want("CLIENT PAUSE 600000 WRITE", "OK")
	writer.Say("INCR n")
	direct.Await("INFO clients", "blocked_clients:2")
	r.reload(poolText("other", filepath.Join(shortDir(t), "other"), all), "Pool main has stopped")
	direct.Want("CLIENT UNPAUSE", "OK")
	writer.WantNext("1")
	for _, c := range []client{writer, waiter} {
		if _, err := c.Reply(); err == nil {
			t.Error("the client of a pool that has ended is still connected")
		}
	}
}

// KEYS and SCAN take the connection for long commands, so that short ones do not wait behind their replies.
func TestLongCommandsHaveTheirOwnConnection(t *testing.T) {
	t.Parallel()
	all := servers(t, 1)
	sock, _ := start(t, pool{all, []string{longTimeout}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, all[0].Sock()))
	for _, line := range []string{"keys *", "scan 0", "hgetall h"} {
		c.Want("GET k", "nil")
		c.Ask(line)
		last := regexp.MustCompile(`cmd=\w+`).FindAllString(direct.Ask("CLIENT LIST"), -1)
		if !slices.Contains(last, "cmd=get") || !slices.Contains(last, "cmd="+strings.Fields(line)[0]) {
			t.Errorf("after %s the server's connections have %s", line, last)
		}
	}
}
