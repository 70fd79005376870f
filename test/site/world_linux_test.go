package site

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

var (
	all       = flag.Bool("all", false, "run all disasters")
	measuring = flag.Bool("figures", false, "measure, and check the limits")
	roundTrip = flag.Duration("round-trip", 50*time.Millisecond, "between the sites")
	outage    = flag.Int("outage", 2, "with -figures: seconds for which the partition outlasts the promotion")
)

func TestMain(m *testing.M) { peer.Main(m) }

// The hosts of the network.
const (
	east = iota
	west
	app
)

// tags has a hash tag of each shard.
var tags = [...]string{"{b}", "{c}", "{a}"}

// mode is a kind of replication, with the number of nodes that a shard has at each site.
type mode struct {
	name                     string
	syncReplicas, east, west int
}

var (
	asynchronous = mode{"async", 0, 2, 1}
	synchronous  = mode{"sync", 1, 3, 3}
)

type node struct {
	deploy.Node
	host int
}

func (n node) address() string         { return client.Address(n.Host, n.Port) }
func (n node) id() string              { return n.Ask("CLUSTER", "MYID") }
func (n node) status() nodeinfo.Status { return nodeinfo.Parse(n.Ask("INFO")) }

// world is a cluster of three shards.
type world struct {
	*testing.T
	mode
	net        *netns.Network
	east, west []node
}

// inBothModes runs a test on a cluster with standbys, with and without min-sync-replicas.
func inBothModes(t *testing.T, test func(*world)) {
	t.Parallel()
	for _, m := range []mode{asynchronous, synchronous} {
		t.Run(m.name, func(t *testing.T) {
			if m == synchronous {
				onlyWithAll(t)
			}
			t.Parallel()
			w := newWorld(t, m)
			w.addStandbys(west)
			test(w)
		})
	}
}

func onlyWithAll(t *testing.T) {
	if !*all {
		t.Skip("needs -all")
	}
}

// newNetwork returns a world without nodes.
func newNetwork(t *testing.T, m mode) *world {
	w := &world{T: t, mode: m, net: netns.New(t, 0, 3)}
	for _, near := range []int{east, app} {
		w.net.Way(near, west).Delay.Store(int64(*roundTrip / 2))
		w.net.Way(west, near).Delay.Store(int64(*roundTrip / 2))
	}
	return w
}

// newWorld starts the active site.
func newWorld(t *testing.T, m mode) *world {
	w := newNetwork(t, m)
	shards := make([][]deploy.Node, len(tags))
	for i := range m.east * len(tags) {
		n := w.startNode(east, "east")
		w.east = append(w.east, n)
		shards[i%len(tags)] = append(shards[i%len(tags)], n.Node)
	}
	deploy.Form(shards)
	return w
}

func (w *world) startServer(host int, args ...string) node {
	return node{deploy.Spec{Ours: true, Under: w.net.Enter(host), Host: w.net.Host(host)}.Server(w, args...), host}
}

// startNode starts a node with the default node timeout, and without persistence.
func (w *world) startNode(host int, site string) node {
	n := w.startServer(host, append(deploy.InCluster(w, 15000), "--cluster-site", site, "--min-sync-replicas", fmt.Sprint(w.syncReplicas))...)
	w.Cleanup(func() {
		if w.Failed() {
			w.Logf("%s:\n%s%s%s", n.address(), n.Ask("INFO", "cluster", "replication"), n.Ask("CLUSTER", "NODES"), n.Log())
		}
		w.kill(n) // an orderly shutdown would hand the slots over
	})
	return n
}

func (w *world) addStandbys(host int) {
	args := []string{"cluster", "site", "add", w.east[0].address(), "--yes"}
	for i := range w.mode.west * len(tags) {
		w.west = append(w.west, w.startNode(host, "west"))
		args = append(args, w.west[i].address())
	}
	w.run(east, args...)
	w.settle()
}

func (w *world) nodes() []node { return slices.Concat(w.east, w.west) }

func (w *world) settle() { w.Helper(); deploy.AwaitSettled(w, w.nodes()...) }

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) kill(nodes ...node) {
	for _, n := range nodes {
		if n.Alive() {
			w.must(n.Kill())
		}
	}
}

func (w *world) startAgain(nodes ...node) {
	for _, n := range nodes {
		w.must(n.StartAgain())
	}
}

// partition drops all packets between two hosts.
func (w *world) partition(a, b int) {
	w.net.Way(a, b).Blocked.Store(true)
	w.net.Way(b, a).Blocked.Store(true)
}

func (w *world) heal() { w.net.Each(func(way *netns.Way) { way.Blocked.Store(false) }) }

func (w *world) dial(host int, address string) (*client.Conn, error) {
	const timeout = 30 * time.Second
	c, err := w.net.Dial(context.Background(), host, &net.Dialer{Timeout: timeout}, "tcp", address)
	if err != nil {
		return nil, err
	}
	return client.New(c, timeout), nil
}

func (w *world) command(host int, program string, args ...string) *exec.Cmd {
	words := slices.Concat(w.net.Enter(host), []string{program}, args)
	return exec.Command(words[0], words[1:]...)
}

// background runs a program until the end of the test at most.
func (w *world) background(host int, program string, args ...string) *child.Process {
	log := &child.Log{}
	p, err := child.Start(w.command(host, program, args...), log)
	w.must(err)
	w.Cleanup(func() {
		_ = p.Kill() // it may have ended
		if w.Failed() {
			w.Logf("%q:\n%s", args, log.Text())
		}
	})
	return p
}

// try runs kvorum on a host.
func (w *world) try(host int, args ...string) (string, error) {
	out, err := w.command(host, peer.Binary(w), args...).CombinedOutput()
	return string(out), err
}

func (w *world) run(host int, args ...string) string {
	w.Helper()
	began := time.Now()
	out, err := w.try(host, args...)
	if err != nil {
		w.Fatalf("kvorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	if !*measuring {
		w.Logf("%s kvorum %s (%.1f s)\n%s", began.Format(time.TimeOnly), strings.Join(args, " "), time.Since(began).Seconds(), out)
	}
	return out
}

// wantRefusal runs kvorum, which must fail and name an option.
func (w *world) wantRefusal(option string, host int, args ...string) {
	w.Helper()
	if out, err := w.try(host, args...); err == nil || !strings.Contains(out, option) {
		w.Fatalf("%q does not demand %s: %v\n%s", args, option, err, out)
	}
}

func siteArgs(verb string, at node, more ...string) []string {
	return append([]string{"cluster", "site", verb, at.address(), "--yes"}, more...)
}

func (w *world) switchover(to []node) {
	w.Helper()
	w.run(to[0].host, siteArgs("switchover", to[0])...)
	w.settle()
}

func (w *world) promote(options ...string) {
	w.Helper()
	w.run(west, siteArgs("promote", w.west[0], append(options, "--accept-loss")...)...)
}

// rejoin makes the east the standby site, and returns the tool's output.
func (w *world) rejoin() string {
	w.Helper()
	w.awaitFenced(w.east...)
	out := w.run(west, siteArgs("rejoin", w.west[0], w.east[0].address())...)
	w.settle()
	return out
}

func (w *world) awaitFenced(nodes ...node) {
	w.Helper()
	for _, n := range nodes {
		wait.For(w, n.address()+" is fenced", func() bool { return n.status().Site.Role == nodeinfo.SiteFenced })
		if reply := n.Ask("SET", "k", "v"); !strings.HasPrefix(reply, "CLUSTERDOWN") {
			w.Fatalf("the fenced node %s answers %q", n.address(), reply)
		}
	}
}

// awaitCaughtUp waits until standbys know that they have all writes so far.
func (w *world) awaitCaughtUp(standbys ...node) {
	w.Helper()
	now := time.Now().UnixMilli()
	for _, n := range standbys {
		wait.For(w, n.address()+" has caught up", func() bool { return n.status().Site.CaughtUpMs > now })
	}
}

// master waits until one of some nodes serves a key.
func (w *world) master(among []node, key string) node {
	w.Helper()
	at := -1
	wait.For(w, "a master of "+key, func() bool {
		at = slices.IndexFunc(among, func(n node) bool { v, _ := n.Do("EXISTS", key); return v.Type == ':' })
		return at >= 0
	})
	return among[at]
}

// replicas returns those of some nodes that are replicas of a key's shard.
func replicas(among []node, key string) []node {
	return slices.DeleteFunc(slices.Clone(among), func(n node) bool {
		table := n.Table()
		if table.Myself() == nil {
			return true
		}
		master := table.ByID(table.Myself().MasterID)
		return master == nil || !master.Slots.Has(slot.Of([]byte(key)))
	})
}

// failOverEast raises the epochs of the east, as failovers during its isolation do.
func (w *world) failOverEast() {
	for _, tag := range tags {
		next := replicas(w.east, tag)[0]
		next.Must("CLUSTER", "FAILOVER")
		w.master([]node{next}, tag)
	}
}
