package cluster

import (
	"crypto/tls"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/certs/certstest"
	connection "kvorum/client"
	"kvorum/resp"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// The port cluster-plain-port. Of two masters the first one has the keys with the tags 06S (slot 0) and b, the second one those with the
// tag a.

// startPlain starts a cluster of kvorum whose nodes have plain ports.
func startPlain(t *testing.T, masters, replicas string, args ...string) *Cluster {
	t.Helper()
	return start(t, masters, replicas, func(bool, int, bool) *Node {
		return StartNode(t, true, append([]string{"--cluster-plain-port", strconv.Itoa(peer.ReservePort(t))}, args...)...)
	})
}

// plainAddress returns the address of a node's plain port.
func plainAddress(n *Node) string {
	return connection.Address(n.Host, mustNumber(n.Args[slices.Index(n.Args, "--cluster-plain-port")+1]))
}

func mustNumber(text string) int {
	n, _ := strconv.Atoi(text) // nobody listens on port 0
	return n
}

// plainClient is a connection to a plain port.
type plainClient struct {
	*connection.Conn
	t *testing.T
}

func dialPlain(t *testing.T, n *Node) plainClient {
	t.Helper()
	raw, err := net.Dial("tcp", plainAddress(n))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	return plainClient{connection.New(raw, waitTimeout), t}
}

// next returns the next reply, with blanks for the ends of its lines, or why there is none.
func (p plainClient) next() string {
	v, err := p.Read()
	if err != nil {
		return "no reply: " + err.Error()
	}
	return strings.ReplaceAll(string(v.AppendWire(nil)), "\r\n", " ")
}

// ask sends a request, in which "_" stands for a blank within a word, and returns what next does.
func (p plainClient) ask(request string) string {
	if err := p.Send(encoded(request)); err != nil {
		return "no reply: " + err.Error()
	}
	return p.next()
}

func encoded(request string) []byte {
	words := strings.Fields(request)
	for i := range words {
		words[i] = strings.ReplaceAll(words[i], "_", " ")
	}
	return resp.AppendCommandStrings(nil, words...)
}

// want sends requests one after the other. Each line has a request, "=>", and the beginning of the reply.
func (p plainClient) want(lines string) {
	p.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if have := p.ask(request); !strings.HasPrefix(have, want) {
			p.t.Errorf("%s: have %s, want %s", request, have, want)
		}
	}
}

// wantAtOnce does what want does, with all requests in one pipeline.
func (p plainClient) wantAtOnce(lines string) {
	p.t.Helper()
	var requests []byte
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		request, _, _ := strings.Cut(line, " => ")
		requests = append(requests, encoded(request)...)
	}
	if err := p.Send(requests); err != nil {
		p.t.Fatal(err)
	}
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if have := p.next(); !strings.HasPrefix(have, want) {
			p.t.Errorf("%s: have %.100s, want %.100s", request, have, want)
		}
	}
}

// passedOn returns how many requests the client's node has sent to nodes.
func (p plainClient) passedOn() (sum int) {
	for _, field := range strings.Split(p.ask("INFO proxy"), ",requests=")[1:] {
		number, _, _ := strings.Cut(field, ",")
		sum += mustNumber(number)
	}
	return sum
}

// Masters and replicas show the whole cluster as one server, and database and protocol hold for own keys as for those of other nodes.
func TestPlainPortShowsOneServer(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "kk", "--cluster-databases", "2", "--appendonly", "yes", "--io-threads", "2")
	large := strings.Repeat("x", 3<<20)
	session := `
		FLUSHALL => +OK
		SET {b}k 1 => +OK
		SET {a}k 2 => +OK
		INCR {b}k => :2
		MGET {a}k {b}k {06S}k => *3 $1 2 $1 2 $-1
		RENAME {a}k {b}k => -CROSSSLOT
		GET => -ERR wrong number
		NOSUCH {b}k => -ERR unknown command
		DBSIZE => :2
		CLUSTER SLOTS => -ERR This instance has cluster support disabled
		DEBUG SLEEP 0 => -ERR DEBUG is not supported by the proxy
		CONFIG SET dir /tmp => -ERR CONFIG SET is not supported by the proxy
		SELECT 1 => +OK
		GET {b}k => $-1
		HSET {b}h f v => :1
		HSET {a}h f v => :1
		HELLO 3 => %7
		HGETALL {b}h => %1
		HGETALL {a}h => %1
		MULTI => +OK
		INCR {b}n => +QUEUED
		EXEC => *1 :1
		EVAL return_redis.call('INCR',KEYS[1]) 1 {b}n => :2
		RPUSH {b}l e => :1
		BLPOP {a}l {b}l 0 => *2 $4 {b}l
		SET {b}large ` + large + ` => +OK
		GET {b}large => $` + strconv.Itoa(len(large)) + `
		RESET => +RESET
		HGETALL {b}h => *0
		GET {b}k => $1 2`
	for _, n := range []*Node{c.Masters[0], c.Replicas[1]} {
		dialPlain(t, n).want(session)
		dialPlain(t, n).wantAtOnce(session)
	}

	p := dialPlain(t, c.Masters[0])
	first, before := p.passedOn(), p.passedOn() // INFO itself asks a node
	p.wantAtOnce(strings.Repeat("SET {b}k 0 => +OK\nMSET {b}k 1 {b}l 2 => +OK\nINCR {b}k => :2\n", 20))
	if now := p.passedOn(); now-before != before-first {
		t.Errorf("%d requests were passed on, although all were for the node's own keys", now-before)
	}

	// WAIT is about the master that the client has written to, here without a connection.
	if err := c.Replicas[1].Kill(); err != nil {
		t.Fatal(err)
	}
	p.want("WAIT 1 0 => :1\nSET {a}k 1 => +OK\nWAIT 1 50 => :0")
	c.Masters[1].Must("CLUSTER", "SETSLOT", "0", "IMPORTING", c.Masters[0].ID)
	c.Masters[0].Must("CLUSTER", "SETSLOT", "0", "MIGRATING", c.Masters[1].ID)
	dialPlain(t, c.Masters[0]).want("SET {06S}redirected 1 => +OK\nWAIT 1 500 => :0")

	// Clients that wait or are subscribed are not idle.
	listener, waiter := dialPlain(t, c.Masters[0]), dialPlain(t, c.Masters[0])
	listener.want("SUBSCRIBE news => *3")
	if err := waiter.Send(encoded("BLPOP {b}queue 0")); err != nil {
		t.Fatal(err)
	}
	idle := dialPlain(t, c.Masters[0])
	c.Masters[0].Must("CONFIG", "SET", "timeout", "1")
	if have := idle.next(); !strings.HasPrefix(have, "no reply") {
		t.Errorf("an idle client got %s", have)
	}
	c.Until("that the timeout is off", func() bool { return c.Masters[0].Ask("CONFIG", "SET", "timeout", "0") == "OK" })
	dialPlain(t, c.Masters[1]).want("PUBLISH news hello => :\nRPUSH {b}queue e => :1")
	if message, element := listener.next(), waiter.next(); !strings.Contains(message, "hello") || !strings.HasSuffix(element, " e ") {
		t.Errorf("the subscriber got %s, the waiting client %s", message, element)
	}
}

// The plain port has the passwords, users, names of commands and limits of the node.
func TestPlainPortIsProtectedAsTheNode(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "", "--requirepass", "secret", "--rename-command", "flushall", "", "--rename-command", "strlen", "length")
	first := c.Masters[0]
	for _, n := range c.Masters {
		n.Must("ACL", "SETUSER", "reader", "on", ">word", "~*", "+@read", "+@connection")
	}
	c.Masters[1].Must("ACL", "SETUSER", "stranger", "on", ">word", "~*", "+@all")
	p := dialPlain(t, first)
	p.want(`
		GET {b}k => -NOAUTH
		GET {a}k => -NOAUTH
		AUTH wrong => -WRONGPASS
		AUTH stranger word => -WRONGPASS
		AUTH secret => +OK
		MSET {a}k 1 {b}k 22 => +OK
		FLUSHALL => -ERR unknown command
		STRLEN {b}k => -ERR unknown command
		LENGTH {a}k => :1
		LENGTH {b}k => :2
		MULTI => +OK
		MODULE LOAD /nosuch.so => -ERR MODULE LOAD is not supported by the proxy
		DEBUG SLEEP 0 => -ERR DEBUG is not supported by the proxy
		CONFIG SET dir /tmp => -ERR CONFIG SET is not supported by the proxy
		EXEC => -EXECABORT
		SUBSCRIBE news => *3
		RESET => +RESET
		GET {b}k => -NOAUTH
		HELLO 2 AUTH reader word => *14
		GET {a}k => $1 1
		GET {b}k => $2 22
		DEL {a}k => -NOPERM
		DEL {b}k => -NOPERM`)
	first.Must("ACL", "DELUSER", "reader")
	p.want("PING => no reply")
	dialPlain(t, first).want("MGET 1 2 3 4 5 6 7 8 9 10 11 => -ERR Protocol error: unauthenticated")

	if have := first.Ask("CONFIG", "SET", "cluster-plain-port", "0"); !strings.Contains(have, "immutable") {
		t.Errorf("CONFIG SET cluster-plain-port: %s", have)
	}
	admin, err := first.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.DoChecked("CONFIG", "SET", "maxclients", "1"); err != nil {
		t.Fatal(err)
	}
	if have := dialPlain(t, first).next(); !strings.HasPrefix(have, "-ERR max number of clients") {
		t.Errorf("a client beyond maxclients got %s", have)
	}
}

// A node whose plain port cannot work does not start, and says why.
func TestPlainPortThatCannotWork(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	for enabled, want := range map[string]string{"yes": "Failed listening on port " + port + " (cluster-plain-port)", "no": "needs cluster-enabled yes"} {
		out, err := exec.CommandContext(t.Context(), peer.Binary(t), "server", "--dir", t.TempDir(), "--bind", "127.0.0.1", "--cluster-enabled", enabled,
			"--port", strconv.Itoa(peer.ReservePort(t)), "--cluster-port", strconv.Itoa(peer.ReservePort(t)), "--cluster-plain-port", port).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("cluster-enabled %s: %v\n%s", enabled, err, out)
		}
	}
}

func TestPlainPortWithTLS(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	c := start(t, "kk", "", func(bool, int, bool) *Node {
		return startAs(t, deploy.Spec{Ours: true, Authority: a}, "--cluster-plain-port", strconv.Itoa(peer.ReservePort(t)))
	})
	dialPlain(t, c.Masters[0]).want("GET {b}k => no reply")
	raw, err := tls.Dial("tcp", plainAddress(c.Masters[0]), &tls.Config{RootCAs: a.Pool, Certificates: []tls.Certificate{a.Client("client").TLS}})
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	plainClient{connection.New(raw, waitTimeout), t}.want("MSET {a}k 1 {b}k 2 => +OK\nGET {a}k => $1 1\nGET {b}k => $1 2")
}

const largeBytes = 300 << 10

// countUp increments counters through a plain port, in pipelines, until ends is set. Every reply must be the next number. One counter
// is in slot 0; the other one has a slot that stays with the first shard. A key of slot 0 that does not exist and a large value are read
// behind them.
func countUp(p plainClient, name string, rounds *atomic.Int64, ends *atomic.Bool) {
	const depth = 8
	pipeline := slices.Repeat(append(encoded("INCR {06S}"+name), encoded("INCR {b}"+name)...), depth)
	pipeline = slices.Concat(encoded("GET {06S}none"), pipeline, encoded("GET {b}large"))
	var counters [2]int
	for !ends.Load() {
		if err := p.Send(pipeline); err != nil {
			p.t.Error(err)
			ends.Store(true)
		}
		none := p.next()
		for i := range 2 * depth {
			switch have := p.next(); {
			case have == fmt.Sprintf(":%d ", counters[i%2]+1):
				counters[i%2]++
			case strings.HasPrefix(have, "-TRYAGAIN "): // a node has refused the request and executed the next one for the same key
			case !ends.Swap(true):
				p.t.Errorf("%s: have %s after %d", name, have, counters[i%2])
			}
		}
		if large := p.next(); (none != "$-1 " || len(large) < largeBytes) && !ends.Swap(true) {
			p.t.Errorf("%s: the missing key is %s, the large one %.100s", name, none, large)
		}
		rounds.Add(1)
	}
}

// Clients of plain ports get no redirection, and no write is lost or repeated, when the slot of their keys moves and when the master of the keys changes.
func TestPlainPortHidesMovesAndFailovers(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "kk", "--appendonly", "yes", "--cluster-allow-replica-migration", "no", "--io-threads", "2")
	c.Masters[0].Must("SET", "{b}large", strings.Repeat("x", largeBytes))
	var rounds atomic.Int64
	var ends atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer ends.Store(true)
	for i, n := range []*Node{c.Masters[0], c.Masters[0], c.Masters[0], c.Replicas[0]} {
		p := dialPlain(t, n)
		p.want(fmt.Sprintf("SET {06S}%d 0 => +OK", i)) // a key that begins while the slot moves would be on the other node
		clients.Go(func() { countUp(p, strconv.Itoa(i), &rounds, &ends) })
	}
	goOn := func() {
		before := rounds.Load()
		c.Until("that the clients go on", func() bool { return rounds.Load() > before+20 || ends.Load() })
	}
	// With several event loops a slot may begin to move after the node has taken a request for its own.
	goOn()
	c.Masters[1].Must("CLUSTER", "SETSLOT", "0", "IMPORTING", c.Masters[0].ID)
	for range 100 {
		c.Masters[0].Must("CLUSTER", "SETSLOT", "0", "MIGRATING", c.Masters[1].ID)
		c.Masters[0].Must("CLUSTER", "SETSLOT", "0", "STABLE")
	}
	c.Masters[1].Must("CLUSTER", "SETSLOT", "0", "STABLE")
	for i := range 4 {
		goOn()
		from, to := c.Masters[i%2], c.Masters[1-i%2]
		c.Until("that the move begins", func() bool { return from.Ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", to.ID) == "OK" })
		awaitMove(t, c, from, "success")
	}
	goOn()
	c.Promote(c.Replicas[0], c.Masters[0])
	goOn()
}
