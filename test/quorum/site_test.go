package quorum

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/test/deploy"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// The processes that an operator looks after, and how they are started.

const (
	siteHosts  = 5 // a group has four servers at most, each on a host of its own, and one host is free for a replacement
	clientsMax = 150
	// Times of failure detection in milliseconds.
	downAfterMs   = 1000
	nodeTimeoutMs = 1500
)

// topology says who replaces a master that has failed.
type topology string

const (
	manual    topology = "manual"
	sentinels topology = "sentinels"
	clustered topology = "cluster"
)

// persistence is the value of appendfsync, or noAOF.
type persistence string

const (
	noAOF    persistence = "no AOF"
	everysec persistence = "everysec"
	always   persistence = "always"
)

// node is a server of a site.
type node struct {
	*member
	machine   int    // number of the host
	config    string // path of the configuration file, which a lost disk spares
	binary    string // path of a link to the binary, which an upgrade changes
	busPort   int    // 0 outside of a cluster, like plainPort
	plainPort int

	idle  []*client.Conn // connections that keep the server at maxclients
	admin *client.Conn   // the one of them that the operator uses meanwhile

	down   bool // the process has been ended, or is about to end
	paused bool
	fresh  bool // the server has lost its group file, and has not joined its group again
}

// shard is the servers that the operator wants in one group.
type shard struct{ nodes []*node }

// site is a deployment whose servers come and go. Only one goroutine uses it; clients call only the methods for endpoints.
type site struct {
	t           *testing.T
	net         *netns.Network
	random      *rand.Rand
	topology    topology
	async       bool // the servers have the defaults of the Debian package instead of min-sync-replicas
	persistence persistence
	settings    map[string]string // directives that all servers have, and that new ones get
	release     string            // binary that new servers get

	shards    []*shard
	sentinels []*peer.Server
	proxy     *endpoint // nil: there is none
	proxyLog  child.Log

	mu      sync.Mutex
	running []*node // all servers but those that are gone for good
}

// needed returns min-sync-replicas.
func (s *site) needed() int {
	k, _ := strconv.Atoi(s.settings["min-sync-replicas"]) // only numbers are set
	return k
}

// detectionMs returns a time of failure detection. It is longer in asynchronous sites: there an immediate restart has to be quicker
// even on a busy machine, and a needless failover loses writes.
func (s *site) detectionMs(ms int) int {
	if s.async {
		return 2 * ms
	}
	return ms
}

// nodes returns the servers of all shards.
func (s *site) nodes() (all []*node) {
	for _, sh := range s.shards {
		all = append(all, sh.nodes...)
	}
	return all
}

// pick returns one of some things at random.
func pick[T any](random *rand.Rand, things []T) T { return things[random.IntN(len(things))] }

// where returns the servers for which holds returns true.
func where(nodes []*node, holds func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !holds(n) })
}

// without returns the other servers of a shard.
func (sh *shard) without(n *node) []*node {
	return where(sh.nodes, func(other *node) bool { return other != n })
}

// freeMachine returns a host that has no server of a shard.
func (s *site) freeMachine(sh *shard) int {
	machines := slices.DeleteFunc(s.random.Perm(siteHosts), func(machine int) bool {
		return slices.ContainsFunc(sh.nodes, func(n *node) bool { return n.machine == machine })
	})
	return machines[0]
}

// startNode starts a new server of the deployment. lines are added to its configuration file.
func (s *site) startNode(machine int, lines ...string) *node {
	for name, value := range s.settings {
		lines = append(lines, name+" "+value)
	}
	n := s.startServer(machine, s.topology == clustered, lines...)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = append(s.running, n)
	return n
}

// startServer starts a server that clients do not know. Like a service, it has all directives in a writable configuration file.
func (s *site) startServer(machine int, inCluster bool, lines ...string) *node {
	dir := s.t.TempDir()
	n := &node{
		member:  &member{t: s.t, host: s.net.Host(machine), port: peer.ReservePort(s.t), dir: s.t.TempDir()},
		machine: machine, config: filepath.Join(dir, "kvorum.conf"), binary: filepath.Join(dir, "kvorum"),
	}
	if inCluster {
		n.busPort, n.plainPort = peer.ReservePort(s.t), peer.ReservePort(s.t)
		lines = append(lines, "cluster-enabled yes", fmt.Sprint("cluster-node-timeout ", s.detectionMs(nodeTimeoutMs)))
	}
	lines = append(lines, "dir "+n.dir, "protected-mode no", "enable-debug-command yes", "enable-protected-configs yes")
	lines = append(lines, n.addressLines()...)
	n.must(os.WriteFile(n.config, []byte(strings.Join(lines, "\n")+"\n"), 0o600))

	n.install(s.release)
	n.Server = peer.StartCommand(s.t, s.command(n)...)
	s.t.Cleanup(func() { _ = n.Kill() }) // an orderly shutdown would wait for replicas; the process may have ended
	return n
}

// command returns the command line of a server.
func (s *site) command(n *node) []string {
	return append(s.net.Enter(n.machine), n.binary, "server", n.config)
}

// addressLines returns the directives that say where a server listens.
func (n *node) addressLines() []string {
	lines := []string{"bind " + n.host, fmt.Sprint("port ", n.port)}
	if n.busPort != 0 {
		lines = append(lines, fmt.Sprint("cluster-port ", n.busPort), fmt.Sprint("cluster-plain-port ", n.plainPort))
	}
	return lines
}

// editConfig replaces the lines of a directive in the configuration file by one line, which may be empty.
func (n *node) editConfig(directive, line string) {
	config, err := os.ReadFile(n.config)
	n.must(err)
	config = regexp.MustCompile(`(?m)^`+directive+` .*\n`).ReplaceAll(config, nil)
	n.must(os.WriteFile(n.config, append(config, line+"\n"...), 0o600))
}

// discard forgets a server that has ended for good.
func (s *site) discard(n *node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = where(s.running, func(other *node) bool { return other != n })
}

// install chooses the binary of the next start.
func (n *node) install(binary string) {
	path, err := filepath.Abs(binary)
	n.must(err)
	n.must(os.RemoveAll(n.binary))
	n.must(os.Symlink(path, n.binary))
}

// replicaOf returns the line by which a server follows this one.
func (n *node) replicaOf() string { return fmt.Sprint("replicaof ", n.host, " ", n.port) }

func (n *node) String() string { return n.address() }

// reachable reports whether a server can answer.
func (n *node) reachable() bool { return !n.down && !n.paused }

// do sends a request, and returns the reply as text. Unlike a member, a node is not waited for while it is paused or stuck.
func (n *node) do(words ...string) string {
	if !n.reachable() {
		return "-down or paused"
	}
	c := n.admin
	if c == nil {
		var err error
		if c, err = n.connect(); err != nil {
			return "-" + err.Error()
		}
		defer c.Close()
	}
	v, err := c.Do(words...)
	if err != nil {
		n.release() // the operator needs capacity for another connection
		return "-" + err.Error()
	}
	return text(v)
}

// release closes the connections that keep a server at maxclients.
func (n *node) release() {
	for _, c := range n.idle {
		c.Close()
	}
	n.idle, n.admin = nil, nil
}

func (n *node) connect() (*client.Conn, error) {
	socket, err := net.Dial("unix", n.Sock())
	if err != nil {
		return nil, err
	}
	return client.New(socket, 2*replyTimeout), nil // an election is tried for 3 seconds
}

func (n *node) ask(request string) string { return n.do(strings.Fields(request)...) }

func (n *node) info() client.Info { return client.ParseInfo(n.ask("INFO replication")) }

func (n *node) status() nodeinfo.Status { return nodeinfo.Parse(n.ask("INFO replication persistence")) }

func (n *node) id() string { return n.ask("CLUSTER MYID") }

// master returns the server that says that it is the master in the newest epoch, nil if there is none.
func (sh *shard) master() (master *node) {
	newest := -1
	for _, n := range sh.nodes {
		info := n.info()
		epoch, _ := strconv.Atoi(info["sync_epoch"]) // 0 without the setting
		if info["role"] == "master" && epoch > newest && (!n.fresh || info["sync_promise"] == "holds") {
			master, newest = n, epoch
		}
	}
	return master
}

// build starts the servers, the Sentinels and the proxy.
func (s *site) build() {
	if s.topology == clustered {
		s.buildCluster()
		s.startProxy("cluster: true", "servers:", " - "+s.shards[0].nodes[0].address(), " - "+s.shards[1].nodes[0].address())
		return
	}
	first := s.startNode(0)
	s.shards = []*shard{{[]*node{first, s.startNode(1, first.replicaOf()), s.startNode(2, first.replicaOf())}}}
	if s.topology == manual {
		return
	}
	if s.async {
		deploy.AwaitSettled(s.t, s.nodes()...) // or the Sentinels find the replicas only at their second look
	}
	// After a split vote Sentinels wait for twice the failover-timeout.
	downAfter := s.detectionMs(downAfterMs)
	lines := deploy.Monitor("main", first.host, first.port, 2, fmt.Sprint("down-after-milliseconds ", downAfter), fmt.Sprint("failover-timeout ", 2*downAfter))
	var addresses []string
	for machine := range 3 {
		n := deploy.Spec{Ours: true, Under: s.net.Enter(machine), Host: s.net.Host(machine)}.Sentinel(s.t, lines...)
		s.sentinels, addresses = append(s.sentinels, n.Server), append(addresses, fmt.Sprint(n.Host, ":", n.Port))
	}
	s.startProxy("redis: true", `hash_tag: "{}"`, "sentinels: "+strings.Join(addresses, " "), "servers:", " - "+first.address()+":1 main")
}

// buildCluster starts a cluster whose masters are on different hosts. A synchronous one has three or four shards of three nodes, an
// asynchronous one three shards of two or three.
func (s *site) buildCluster() {
	var groups []group
	count, size := shards+s.random.IntN(2), 3
	if s.async {
		count, size = shards, 2+s.random.IntN(2)
	}
	for first := range count {
		sh, g := &shard{}, group{}
		for i := range size {
			n := s.startNode((first + i) % siteHosts)
			sh.nodes, g = append(sh.nodes, n), append(g, n.member)
		}
		s.shards, groups = append(s.shards, sh), append(groups, g)
	}
	formCluster(groups...)
}

// startProxy starts a proxy on any host. lines describe its pool.
func (s *site) startProxy(lines ...string) {
	sock, file := s.running[0].Sock()+".proxy", filepath.Join(s.t.TempDir(), "pool.yml") // the path of a socket must be short
	pool := fmt.Sprintf("pool:\n  listen: %s\n  timeout: 2000\n  %s\n", sock, strings.Join(lines, "\n  "))
	if err := os.WriteFile(file, []byte(pool), 0o600); err != nil {
		s.t.Fatal(err)
	}
	process := s.spawn(s.random.IntN(siteHosts), &s.proxyLog, "proxy", file)
	s.t.Cleanup(func() {
		if !process.Alive() {
			s.t.Errorf("the proxy has ended:\n%s", s.proxyLog.Tail())
		}
		_ = os.Remove(sock) // the proxy may not have come so far
	})
	s.proxy = &endpoint{address: "the proxy", proxies: true, dial: func() (net.Conn, error) { return net.Dial("unix", sock) }}
}

// spawn starts a program of kvorum on a host. It ends with the test at the latest.
func (s *site) spawn(machine int, log *child.Log, args ...string) *child.Process {
	words := slices.Concat(s.net.Enter(machine), []string{peer.Binary(s.t)}, args)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = append(os.Environ(), "TERM=dumb") // no colors
	process, err := child.Start(cmd, log)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = process.Kill() }) // the process may have ended
	return process
}

// serverEndpoints returns the endpoints of clients that talk to the servers directly.
func (s *site) serverEndpoints() (all []endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.running {
		all = append(all, n.endpoint(s.topology != clustered))
	}
	return all
}

func (n *node) plainAddress() string { return fmt.Sprint(n.host, ":", n.plainPort) }

// plainEndpoints returns the cluster-plain-port of each node, as a client on the node's host reaches it.
func (s *site) plainEndpoints() (all []endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.running {
		address, machine := n.plainAddress(), n.machine
		all = append(all, endpoint{address: address, proxies: true, dial: func() (net.Conn, error) {
			return s.net.Dial(s.t.Context(), machine, &net.Dialer{Timeout: replyTimeout}, "tcp", address)
		}})
	}
	return all
}

// entrances returns the endpoints of each kind of client that the site has.
func (s *site) entrances() []func() []endpoint {
	all := []func() []endpoint{s.serverEndpoints}
	if s.proxy != nil {
		all = append(all, func() []endpoint { return []endpoint{*s.proxy} })
	}
	if s.topology == clustered {
		all = append(all, s.plainEndpoints)
	}
	return all
}

// explain logs the state of all processes, and what they have printed last.
func (s *site) explain() {
	for _, n := range s.running {
		s.t.Logf("%s\n%s\n%s", n, n.ask("INFO replication"), n.Log())
		if s.topology == clustered {
			s.t.Logf("%s knows:\n%s", n, n.ask("CLUSTER NODES"))
		}
	}
	for _, sentinel := range s.sentinels {
		s.t.Logf("%s\n%s", ask(sentinel, "SENTINEL", "EXPLAIN", "main"), sentinel.Log())
	}
	s.t.Logf("the proxy:\n%s", cmp.Or(s.proxyLog.Tail(), "none"))
}
