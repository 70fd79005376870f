package kvorumtest

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/clock"
	"kvorum/base/slot"
	"kvorum/internal/child"
	"kvorum/server"
)

// Deployment is a running server, Sentinel deployment or cluster.
type Deployment struct {
	t         testing.TB
	dir       string
	servers   []*node // data servers, first the masters of the start
	sentinels []*node
	sharded   bool
	ports     []child.Port // of all nodes
	closed    atomic.Bool  // the test has ended; set while mu is held

	mu    sync.Mutex    // guards ahead, and is held while a node is killed or restarted
	ahead time.Duration // sum of all FastForward calls
}

// defaults come before the test's directives in the configuration of each data server.
var defaults = []string{`save ""`, "repl-diskless-sync-delay 0"}

// reserved are the directives by which the package lays out a deployment.
var reserved = []string{"port", "bind", "dir", "cluster-enabled", "cluster-port", "cluster-config-file"}

// Server starts a standalone server, and returns when it accepts connections. It writes no snapshot and no AOF unless a directive
// asks for one.
func Server(t testing.TB, directives ...string) *Deployment {
	t.Helper()
	d := newDeployment(t, directives)
	d.servers = d.newNodes(1)
	d.check(d.servers[0].configure(defaults, directives))
	d.check(startAll(d.servers))
	return d
}

// newDeployment returns a deployment without nodes, which stops when the test ends.
func newDeployment(t testing.TB, directives []string) *Deployment {
	t.Helper()
	for _, name := range reserved {
		if len(valuesOf(directives, name)) > 0 {
			t.Fatalf("kvorumtest: the directive %s cannot be set: each node gets its own address and directory", name)
		}
	}
	dir, err := filepath.Abs(t.TempDir()) // TMPDIR may be relative
	d := &Deployment{t: t, dir: dir}
	d.check(err)
	t.Cleanup(d.close) // runs before the directory is removed
	if _, ok := t.(*testing.F); ok {
		d.t = fuzzTest{t}
	}
	return d
}

// fuzzTest is a testing.F whose methods can be called inside the fuzz target, too. Those of F panic there without telling the error.
type fuzzTest struct{ testing.TB }

func (fuzzTest) Helper() {}

func (fuzzTest) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// valuesOf returns what follows the name in each directive with that name.
func valuesOf(directives []string, name string) (values []string) {
	for line := range strings.Lines(strings.Join(directives, "\n")) {
		line = strings.TrimSpace(line)
		if words := strings.Fields(line); len(words) > 0 && strings.EqualFold(strings.Trim(words[0], `"'`), name) {
			values = append(values, strings.TrimSpace(line[len(words[0]):]))
		}
	}
	return values
}

// passwordFor returns a directive that begins with prefix for each password that the directives require of clients.
func passwordFor(prefix string, directives []string) (lines []string) {
	for _, password := range valuesOf(directives, "requirepass") {
		lines = append(lines, prefix+" "+password)
	}
	return lines
}

func (d *Deployment) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("kvorumtest: %v", err)
	}
}

// checkOpen fails the test if the deployment has stopped.
func (d *Deployment) checkOpen() {
	d.t.Helper()
	if d.closed.Load() {
		d.t.Fatalf("kvorumtest: the deployment has stopped with the test that started it, %s", d.t.Name())
	}
}

func (d *Deployment) nodes() []*node { return slices.Concat(d.sentinels, d.servers) }

// Addr returns the first of Addrs. For a standalone server, this is the only one.
func (d *Deployment) Addr() string { return d.Addrs()[0] }

// Addrs returns the addresses that a client is configured with, as HOST:PORT: that of a standalone server, those of the Sentinels, or
// those of all nodes of a cluster. They never change, and include nodes that are down.
func (d *Deployment) Addrs() []string {
	if len(d.sentinels) > 0 {
		return addrsOf(d.sentinels)
	}
	return addrsOf(d.servers)
}

// MasterOf returns the address of the master that serves a key. Only in a cluster does the key matter. Until a failover is complete,
// this may be a node that is down.
func (d *Deployment) MasterOf(key string) string {
	d.t.Helper()
	return d.shardOf(key).master
}

// ReplicasOf returns the sorted addresses of the running replicas of the master that serves a key.
func (d *Deployment) ReplicasOf(key string) []string {
	d.t.Helper()
	return d.shardOf(key).replicas
}

func (d *Deployment) shardOf(key string) shard {
	d.t.Helper()
	d.checkOpen()
	s, err := d.locate(slot.Of([]byte(key)))
	d.check(err)
	return s
}

// Kill stops the data server or Sentinel at an address abruptly: it saves no snapshot, does not wait for its replicas and hands over to
// none. No reply leaves it any more, not even that of a running command. When Kill returns, the node's connections are closed and its
// port refuses new ones. A node that is down stays down.
func (d *Deployment) Kill(addr string) {
	d.t.Helper()
	n := d.nodeAt(addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.check(n.stop())
}

// Restart starts the node at an address again, from its files, and returns when it accepts connections. A node that still runs is
// killed first. Without an AOF or a snapshot, a data server starts empty.
func (d *Deployment) Restart(addr string) {
	d.t.Helper()
	n := d.nodeAt(addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkOpen() // nobody would stop the node, and its port may be another test's by now
	d.check(n.stop())
	d.check(n.start(d.ahead))
}

func (d *Deployment) nodeAt(addr string) *node {
	d.t.Helper()
	nodes := d.nodes()
	i := slices.IndexFunc(nodes, func(n *node) bool { return n.addr == addr })
	if i < 0 {
		d.t.Fatalf("kvorumtest: no node has the address %q; the nodes are %v", addr, addrsOf(nodes))
	}
	return nodes[i]
}

// FastForward moves the wall clock of all nodes forward, also of those that are restarted later. TTLs expire, TIME and the IDs of
// streams jump, and timeouts of blocking commands pass. Failure detection and the test's own clock are not affected. All calls together
// may skip ten years.
func (d *Deployment) FastForward(by time.Duration) {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if by < 0 || by > clock.ShiftMsMax*time.Millisecond-d.ahead {
		d.t.Fatalf("kvorumtest: FastForward(%v): the clock moves forward only, and by ten years in total at most", by)
	}
	d.ahead += by
	for _, n := range d.nodes() {
		n.ifRunning(func(s *server.Server) { s.SetAhead(d.ahead) })
	}
}

// close stops all nodes, and shows their logs if the test has failed.
func (d *Deployment) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed.Store(true)
	for _, n := range d.nodes() {
		if d.t.Failed() {
			d.t.Logf("kvorumtest: log of %s:\n%s", n.addr, n.log.tail())
		}
	}
	var errs []error
	for _, n := range d.nodes() {
		errs = append(errs, n.stop())
	}
	for _, p := range d.ports {
		errs = append(errs, p.Release())
	}
	if err := errors.Join(errs...); err != nil {
		d.t.Errorf("kvorumtest: %v", err)
	}
}
