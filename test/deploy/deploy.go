// Package deploy starts real processes that reach each other at ports, kvorum and the server that it is compared with in any mix, makes
// deployments of them, and waits until these have settled: see topology.Settled.
//
//	master with replicas   Group
//	Sentinels              Spec.Sentinel with the lines of Monitor, then AwaitSentinels
//	cluster                Spec.Server with the arguments of InCluster, then Form
//
// Packages ring and cluster describe Sentinel deployments and clusters by letters, and have the steps that their tests share. Tests
// reach each process through its Unix socket, whatever happens to the network. All processes end with the test.
//
// Tests only; no package of the program may import it.
package deploy

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/certs/certstest"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

// Spec says which program runs, and where. The zero value is Redis on a reserved port of 127.0.0.1.
type Spec struct {
	Ours      bool     // kvorum
	Under     []string // words that run a program on Host: see peer.StartUnder
	Host      string
	Port      int
	Authority *certstest.Authority // signs the certificate of a process that uses nothing but TLS; nil: no TLS
	File      []string             // lines of a data server's configuration file; nil: it has none
}

// Node is a running data server or Sentinel.
type Node struct {
	*peer.Server
	T    testing.TB
	Ours bool // kvorum
	Host string
	Port int
}

// node returns a node that does not run yet, and the directives for its address and its port.
func (s Spec) node(t testing.TB) (n Node, address, port []string) {
	n = Node{T: t, Ours: s.Ours, Host: cmp.Or(s.Host, "127.0.0.1"), Port: s.Port}
	if n.Port == 0 {
		n.Port = peer.ReservePort(t)
	}
	port = []string{"port " + strconv.Itoa(n.Port)}
	if s.Authority != nil {
		port = peer.SecureLines(s.Authority, n.Port)
	}
	return n, []string{"bind " + n.Host, "protected-mode no"}, port
}

// Server starts a data server with further arguments (--directive value), and returns when it has loaded its data.
func (s Spec) Server(t testing.TB, args ...string) Node {
	t.Helper()
	n, lines, port := s.node(t)
	lines = append(lines, "repl-diskless-sync-delay 0")
	first := peer.AsArgs(lines)
	if s.File != nil {
		first = []string{filepath.Join(t.TempDir(), "server.conf")}
		if err := os.WriteFile(first[0], []byte(strings.Join(slices.Concat(lines, s.File), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	n.Server = peer.StartUnder(t, s.Under, s.Ours, slices.Concat(first, peer.AsArgs(port), args)...)
	return n
}

// Sentinel starts a Sentinel with further lines in its configuration file.
func (s Spec) Sentinel(t testing.TB, lines ...string) Node {
	t.Helper()
	n, address, port := s.node(t)
	n.Server = peer.StartSentinel(t, s.Under, s.Ours, slices.Concat(address, port, lines)...)
	return n
}

// Monitor returns the lines by which a Sentinel monitors a master. The setting "auth-pass x" becomes "sentinel auth-pass NAME x".
func Monitor(name, host string, port, quorum int, settings ...string) []string {
	lines := []string{fmt.Sprintf("sentinel monitor %s %s %d %d", name, host, port, quorum)}
	for _, setting := range settings {
		lines = append(lines, "sentinel "+strings.Replace(setting, " ", " "+name+" ", 1))
	}
	return lines
}

// Group starts a master and its replicas, and waits until they have settled. A letter stands for each: k for kvorum, r for Redis.
func Group(t testing.TB, kinds string, args ...string) (nodes []Node) {
	t.Helper()
	for i, kind := range kinds {
		if i == 1 {
			args = slices.Concat(args, []string{"--replicaof", nodes[0].Host, strconv.Itoa(nodes[0].Port)})
		}
		nodes = append(nodes, Spec{Ours: kind == 'k'}.Server(t, args...))
	}
	AwaitSettled(t, nodes...)
	return nodes
}

// Do sends a command on a new connection, because Sentinels close those of clients when they change a server's role.
func (n Node) Do(words ...string) (resp.Value, error) { return sender(n)(words...) }

// Must does what Do does, and ends the test after an error or an error reply.
func (n Node) Must(words ...string) resp.Value {
	n.T.Helper()
	v, err := n.Do(words...)
	if err != nil || v.IsError() {
		n.T.Fatalf("%s: %q: %s, %v", n.Server, words, v.Str, err)
	}
	return v
}

// Ask returns the reply to a command as text, or "" if the node does not answer now.
func (n Node) Ask(words ...string) string {
	v, _ := n.Do(words...) // empty after an error
	if v.Type == ':' {
		return strconv.FormatInt(v.Int, 10)
	}
	return string(v.Str)
}

// InCluster returns the arguments of a cluster node that knows no other one.
func InCluster(t testing.TB, nodeTimeoutMs int) []string {
	return []string{"--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(peer.ReservePort(t)), "--cluster-node-timeout", strconv.Itoa(nodeTimeoutMs)}
}

// Form makes one cluster of new nodes, and waits until it has settled. The first node of each shard is its master. The serving shards
// get equal parts of the slots, and the empty ones none.
func Form(serving [][]Node, empty ...[]Node) {
	shards := slices.Concat(serving, empty)
	all, t := slices.Concat(shards...), shards[0][0].T
	t.Helper()
	for i, shard := range serving {
		shard[0].awaitOK("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(i*slot.Count/len(serving)), strconv.Itoa((i+1)*slot.Count/len(serving)-1))
	}
	// Future replicas need epochs of their own, too: they meet as masters, and each collision would raise some node's epoch.
	next := len(shards)
	for i, shard := range shards {
		shard[0].Must("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		for _, n := range shard[1:] {
			next++
			n.Must("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(next))
		}
	}
	for i, n := range all {
		n.Join(all[:i]...)
	}
	for _, shard := range shards {
		for _, n := range shard[1:] {
			n.awaitOK("CLUSTER", "REPLICATE", shard[0].Ask("CLUSTER", "MYID"))
		}
	}
	AwaitSettled(t, all...)
}

// Join waits until a cluster node and each of some others know each other. Nodes forget whom they have not met within their timeout,
// so it introduces them as often as needed.
func (n Node) Join(others ...Node) {
	n.T.Helper()
	for _, other := range others {
		n.Meet(other)
	}
	for _, other := range others {
		wait.For(n.T, "that two nodes know each other", func() bool { return n.knows(other) && other.knows(n) },
			func() { showLogs(n.T, "server", []Node{n, other}) })
	}
}

// knows reports whether a node has met another one. It begins a handshake if none is under way.
func (n Node) knows(other Node) bool {
	own, table := other.Table().Myself(), n.Table()
	if own != nil && !slices.ContainsFunc(table, func(seen nodetable.Node) bool { return seen.BusPort == own.BusPort }) {
		n.Meet(other)
	}
	return own != nil && table.ByID(own.ID) != nil
}

// Meet sends a cluster node CLUSTER MEET with the address of another one, if that one answers now.
func (n Node) Meet(other Node) {
	if own := other.Table().Myself(); own != nil {
		n.Ask("CLUSTER", "MEET", other.Host, strconv.Itoa(other.Port), strconv.Itoa(own.BusPort))
	}
}

// Table returns CLUSTER NODES, which is empty if the node does not answer now.
func (n Node) Table() nodetable.Table {
	table, _ := nodetable.Parse(n.Ask("CLUSTER", "NODES")) // empty after an error
	return table
}

func (n Node) awaitOK(words ...string) {
	n.T.Helper()
	wait.For(n.T, "OK", func() bool { return n.Ask(words...) == "OK" }, func() { n.Must(words...) })
}

// Process is a peer.Server, or a test's own type that embeds one.
type Process interface {
	Dial() (*peer.Conn, error)
	Log() string
}

// AwaitSettled waits until the nodes of a cluster, or a master and its replicas, have settled. All other nodes count as down.
func AwaitSettled[P Process](t testing.TB, servers ...P) {
	t.Helper()
	AwaitSentinels[P, P](t, "", nil, servers...)
}

// AwaitSentinels does what AwaitSettled does for servers that Sentinels monitor under a name.
func AwaitSentinels[S, P Process](t testing.TB, name string, sentinels []S, servers ...P) {
	t.Helper()
	d := topology.Deployment{Servers: processes("server", servers), Sentinels: processes("Sentinel", sentinels), MasterName: name}
	var reason error
	wait.For(t, "that the deployment settles", func() bool { reason = topology.Settled(d); return reason == nil }, func() {
		showLogs(t, "server", servers)
		showLogs(t, "Sentinel", sentinels)
		t.Log(reason)
	})
}

func processes[P Process](kind string, all []P) (list []topology.Process) {
	for i, p := range all {
		list = append(list, topology.Process{Name: fmt.Sprint(kind, " ", i), Do: sender(p)})
	}
	return list
}

func showLogs[P Process](t testing.TB, kind string, all []P) {
	for i, p := range all {
		table, _ := sender(p)("CLUSTER", "NODES")   // an error outside of a cluster
		info, _ := sender(p)("INFO", "replication") // says what a group waits for, which its log says only once
		t.Logf("%s %d:\n%s\n%s\n%s", kind, i, table.Str, info.Str, p.Log())
	}
}

func sender(p Process) client.Sender {
	return func(words ...string) (resp.Value, error) {
		c, err := p.Dial()
		if err != nil {
			return resp.Value{}, err
		}
		defer c.Close()
		return c.Do(words...)
	}
}
