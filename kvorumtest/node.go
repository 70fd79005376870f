package kvorumtest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/base/quote"
	"kvorum/client"
	"kvorum/config"
	"kvorum/data/mem"
	"kvorum/internal/child"
	"kvorum/resp"
	"kvorum/server"
)

const host = "127.0.0.1"

// node is a data server or a Sentinel, through all its restarts.
type node struct {
	addr     string
	port     int
	busPort  int    // 0 outside of a cluster
	id       string // node ID in a cluster, run ID of a Sentinel
	dir      string
	ports    []child.Port // port and busPort
	sentinel bool
	log      logBuffer

	// These fields change only while the node is started, which one goroutine does at a time.
	restarts bool          // the node has run before
	done     chan struct{} // closed when the last run is over and has freed everything; nil if stop has seen that
	err      error         // of the last run; valid when done is closed

	mu     sync.Mutex     // guards server, and keeps it from being closed
	server *server.Server // nil while the node is down
}

// newNodes returns nodes that have a port and a directory, and do not run yet.
func (d *Deployment) newNodes(count int) []*node {
	d.t.Helper()
	nodes := make([]*node, count)
	for i := range nodes {
		var id [20]byte
		_, _ = rand.Read(id[:]) // never fails
		n := &node{id: hex.EncodeToString(id[:])}
		n.port = d.reservePort(n)
		n.addr, n.dir = client.Address(host, n.port), filepath.Join(d.dir, strconv.Itoa(n.port))
		d.check(os.Mkdir(n.dir, 0o700))
		nodes[i] = n
	}
	return nodes
}

// reservePort gives a node a port that nobody else gets until the deployment has stopped.
func (d *Deployment) reservePort(n *node) int {
	d.t.Helper()
	p, err := child.Reserve()
	d.check(err)
	d.ports, n.ports = append(d.ports, p), append(n.ports, p)
	return p.Number
}

// lendPorts says whether a server can begin to listen on the node's ports. While the node is down none must: the other nodes would
// take it for this one, and a replica would replace its data with those of the stranger.
func (n *node) lendPorts(yes bool) (err error) {
	for _, p := range n.ports {
		err = errors.Join(err, p.Lend(yes))
	}
	return err
}

func addrsOf(nodes []*node) (addrs []string) {
	for _, n := range nodes {
		addrs = append(addrs, n.addr)
	}
	return addrs
}

func (n *node) file() string { return filepath.Join(n.dir, "kvorum.conf") }

// configure writes the configuration file. Later directives override earlier ones, so the reserved ones come last: an included
// redis.conf must not give the node the port or the data of a real server.
func (n *node) configure(directives ...[]string) error {
	own := []string{"bind " + host, "port " + strconv.Itoa(n.port), string(quote.Append([]byte("dir "), n.dir))}
	if n.busPort != 0 {
		own = append(own, "cluster-enabled yes", "cluster-port "+strconv.Itoa(n.busPort), "cluster-config-file "+nodesFile)
	} else if !n.sentinel {
		own = append(own, "cluster-enabled no")
	}
	given, err := n.detach(slices.Concat(directives...))
	return errors.Join(err, writeLines(n.file(), slices.Concat([]string{"io-threads 1", "io-uring no"}, given, own)))
}

// unconnected has the directives by which a node would listen in a real server's place, or follow one, with the values that do not.
var unconnected = []string{
	`unixsocket ""`, "tls-port 0", "tls-replication no", "tls-cluster no", "metrics-port 0", "cluster-plain-port 0", "replicaof no one",
	`replica-announce-ip ""`, "replica-announce-port 0", `cluster-announce-ip ""`, "cluster-announce-port 0", "cluster-announce-bus-port 0",
}

// detach returns the lines of some directives, and after each include another one that resets the directives of unconnected, except those
// that the test has set before. They need a file of their own, because CONFIG REWRITE drops lines such as "replicaof no one".
func (n *node) detach(directives []string) (lines []string, err error) {
	for line := range strings.Lines(strings.Join(directives, "\n")) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
		if valuesOf([]string{line}, "include") == nil {
			continue
		}
		resets := slices.DeleteFunc(slices.Clone(unconnected), func(reset string) bool {
			name, _, _ := strings.Cut(reset, " ")
			return valuesOf(lines, name) != nil || valuesOf(lines, strings.Replace(name, "replica", "slave", 1)) != nil
		})
		file := filepath.Join(n.dir, fmt.Sprintf("detached-%d.conf", len(lines)))
		err = errors.Join(err, writeLines(file, resets))
		lines = append(lines, string(quote.Append([]byte("include "), patternChars.Replace(file))))
	}
	return lines, err
}

// patternChars makes a path the pattern that matches only itself.
var patternChars = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]")

func writeLines(file string, lines []string) error {
	return os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// startAll starts nodes for the first time, side by side.
func startAll(nodes []*node) error {
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() { errs[i] = n.start(0) })
	}
	all.Wait()
	return cmp.Or(errs...) // a wrong directive is wrong for all of them
}

// start runs the node with its clock ahead of the machine's, and returns when it accepts connections.
func (n *node) start(ahead time.Duration) error {
	s, err := server.Embed(n.file(), server.EmbedOptions{Log: &n.log, Sentinel: n.sentinel, NewCluster: !n.restarts, Ahead: ahead})
	if wrong, ok := errors.AsType[*config.LoadError](err); ok {
		if wrong.Text == "" { // no single line is wrong
			return fmt.Errorf("directives: %s", wrong.Problem)
		}
		return fmt.Errorf("directive %q: %s", wrong.Text, wrong.Problem)
	}
	if err != nil {
		return fmt.Errorf("%s did not start: %w", n.addr, err)
	}
	done := make(chan struct{})
	n.restarts, n.done = true, done
	n.setServer(s)
	go func() {
		defer close(done)
		err := n.lendPorts(true)
		if err == nil {
			err = s.Run() // also ends with SHUTDOWN
		}
		n.setServer(nil)
		n.err = errors.Join(err, n.lendPorts(false), s.Close())
		mem.Purge(math.MaxInt64) // no other server may be left to return the pages
	}()
	select {
	case <-s.Started():
	case <-done:
		n.done = nil
		return fmt.Errorf("%s did not start: %w", n.addr, n.err)
	}
	if n.sentinel {
		_, err = n.ask(sentinelPeriods...)
	}
	return err
}

func (n *node) setServer(s *server.Server) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.server = s
}

// ifRunning calls use unless the node is down, and reports whether it did.
func (n *node) ifRunning(use func(s *server.Server)) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.server != nil {
		use(n.server)
	}
	return n.server != nil
}

func (n *node) running() bool { return n.ifRunning(func(*server.Server) {}) }

// stop returns when the node is down and has freed everything.
func (n *node) stop() error {
	if n.done == nil {
		return nil
	}
	err := n.lendPorts(false)
	n.ifRunning((*server.Server).Kill)
	<-n.done
	n.done = nil
	err = errors.Join(err, n.err)
	if err != nil {
		return fmt.Errorf("%s stopped with an error: %w", n.addr, err)
	}
	return nil
}

// askTimeout is how long a node may take to answer. It only ends tests that hang.
const askTimeout = time.Minute

// ask runs a command on a connection of its own. An error reply is an error.
func (n *node) ask(words ...string) (resp.Value, error) {
	dialer := client.Dialer{Password: n.setting("requirepass"), Timeout: askTimeout}
	if user := n.setting("masteruser"); user != "" {
		dialer.User, dialer.Password = user, n.setting("masterauth")
	}
	conn, err := dialer.Connect(context.Background(), n.addr)
	if err != nil {
		return resp.Value{}, err
	}
	_ = conn.(*net.TCPConn).SetLinger(0) // otherwise each poll would use up a local port for a minute
	c := client.New(conn, askTimeout)
	defer c.Close()
	if err := dialer.Greet(c.Call); err != nil {
		return resp.Value{}, err
	}
	return c.Call(words...)
}

// setting returns the present value of a directive, "" if the node is down.
func (n *node) setting(name string) (value string) {
	n.ifRunning(func(s *server.Server) { value = s.ConfigGet([]string{name})[0].Text })
	return value
}

// logBytesMax is how much of a node's log a failed test shows.
const logBytesMax = 8 << 10

// logBuffer keeps the end of a log.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

// Write implements io.Writer.
func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p...)
	if extra := len(b.text) - logBytesMax; extra > 0 {
		_, b.text, _ = bytes.Cut(b.text[extra:], []byte("\n"))
	}
	return len(p), nil
}

func (b *logBuffer) tail() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.text)
}
