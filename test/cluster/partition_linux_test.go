package cluster

import (
	"context"
	"net"
	"strconv"
	"testing"

	"kvorum/test/deploy"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// Three hosts in a network of their own, each with a master and with the replica of the master before it. On
// host 0, beside the master that gets into trouble, and on a fourth one are clients that write to this master
// or to the one that takes its place.

// troubles are faults of the first host. end repairs it.
var troubles = []struct {
	name              string
	masters, replicas string
	begin, end        func(t *testing.T, n *netns.Network, old *Node)
}{
	{"master in a minority", "kkk", "kkk", isolate(true, true), isolate(false, false)},
	{"nobody hears the master", "krk", "krk", isolate(true, false), isolate(false, false)},
	{"the master hears nobody", "kkr", "rkk", isolate(false, true), isolate(false, false)},
	{"paused master", "krk", "kkr", pause, resume},
	{"vanished host", "rkk", "kkk", vanish, comeBack},
}

// isolate returns a function that blocks the frames from host 0, to host 0, or both, and opens the other directions.
func isolate(from, to bool) func(*testing.T, *netns.Network, *Node) {
	return func(_ *testing.T, n *netns.Network, _ *Node) { n.Isolate(0, from, to) }
}

func pause(t *testing.T, _ *netns.Network, old *Node)  { must(t, old.Pause()) }
func resume(t *testing.T, _ *netns.Network, old *Node) { must(t, old.Resume()) }

func vanish(t *testing.T, n *netns.Network, old *Node) {
	n.Isolate(0, true, true)
	must(t, old.Kill())
}

func comeBack(t *testing.T, n *netns.Network, old *Node) {
	n.Isolate(0, false, false)
	must(t, old.StartAgain())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Whatever happens to a master, its replica takes over. Afterwards all agree, and the only confirmed writes that
// are missing are those that the old master took alone.
func TestOnlyUnreplicatedWritesAreLost(t *testing.T) {
	t.Parallel()
	for _, trouble := range troubles {
		t.Run(trouble.name, func(t *testing.T) {
			t.Parallel()
			n := netns.New(t, 1, 4)
			c := start(t, trouble.masters, trouble.replicas, func(ours bool, i int, replica bool) *Node {
				if replica {
					i = (i + 1) % 3
				}
				return startAs(t, deploy.Spec{Ours: ours, Under: n.Enter(i), Host: n.Host(i)})
			})
			old, now := c.Masters[0], c.Replicas[0]
			peer.CheckFailover(c.write(n, 0), c.write(n, 3), old.Server, []*peer.Server{now.Server}, func() *peer.Server {
				c.MissSoon()
				trouble.begin(t, n, old)
				c.Until("that the replica takes over", now.IsMaster)
				return now.Server
			}, func() {
				trouble.end(t, n, old)
				c.Until("that the old master follows the new one", old.IsReplica)
				c.AwaitHealthy()
			})
		})
	}
}

// write starts a client on a host, which writes to the first master of a cluster or to its replica, whichever takes
// the writes.
func (c *Cluster) write(n *netns.Network, host int) *peer.Writer {
	nodes, next := []*Node{c.Masters[0], c.Replicas[0]}, 0
	connect := func() (*peer.Server, net.Conn, error) {
		node := nodes[next]
		next = 1 - next
		conn, err := n.Dial(context.Background(), host, &net.Dialer{Timeout: peer.WriterDialTimeout}, "tcp", net.JoinHostPort(node.Host, strconv.Itoa(node.Port)))
		return node.Server, conn, err
	}
	return peer.StartWriter(c.T, "{"+c.keyOf(0)+"}"+strconv.Itoa(host), connect, c.Until)
}

// While cluster-node-timeout is changed on one node after the other, a master of kvorum is cut off. It stops before its replica
// takes its place, although nodes of Redis vote as soon as their own time is over.
func TestNodeTimeoutOfRedisNodesDiffers(t *testing.T) {
	t.Parallel()
	const short, long = "1000", "5000"
	for name, change := range map[string]struct {
		from, to string
		ours     bool // only nodes of kvorum have the new value, or only those of Redis
	}{
		"raised on kvorum first": {short, long, true},
		"lowered on Redis first": {long, short, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := netns.New(t, 1, 3)
			c := start(t, "krr", "krr", func(ours bool, i int, replica bool) *Node {
				if replica {
					i = (i + 1) % 3
				}
				return startAs(t, deploy.Spec{Ours: ours, Under: n.Enter(i), Host: n.Host(i)}, "--cluster-node-timeout", change.from)
			})
			for _, node := range c.Nodes() {
				if node.Ours == change.ours {
					node.Must("CONFIG", "SET", "cluster-node-timeout", change.to)
				}
			}
			old, now := c.Masters[0], c.Replicas[0]
			n.Isolate(0, true, true)
			c.Until("that the replica takes over", now.IsMaster)
			if reply := old.Ask("SET", c.keyOf(0), "late"); reply == "OK" {
				t.Error("the old master takes a write although its replica has replaced it")
			}
			n.Isolate(0, false, false) // masters that end wait for their replicas
		})
	}
}
