package topology

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/certs/certstest"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

func TestMain(m *testing.M) { peer.Main(m) }

// waitTimeout is the time limit of connections. It only ends tests that hang.
const waitTimeout = time.Minute

// kinds has the letter of each kind of server, as packages ring and cluster want it.
var kinds = map[string]string{"kvorum": "k", "redis": "r"}

// forBoth runs a test with each kind of server.
func forBoth(t *testing.T, test func(t *testing.T, kind string)) {
	t.Parallel()
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

// followed is a Follower with its newest view.
type followed struct {
	*topology.Follower
	t      *testing.T
	newest atomic.Pointer[topology.View]
	log    child.Log
}

// follow starts a Follower with the rest of its options. secure is nil without TLS.
func follow(t *testing.T, how func(context.Context, topology.Options) *topology.Follower, o topology.Options, secure *tls.Config) *followed {
	f := &followed{t: t}
	o.DialServer = func(ctx context.Context, address string) (*client.Conn, error) {
		network := "tcp"
		if strings.HasPrefix(address, "/") {
			network = "unix"
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if secure != nil {
			conn = tls.Client(conn, secure)
		}
		return client.New(conn, waitTimeout), nil
	}
	o.DialSentinel, o.Changed = o.DialServer, f.newest.Store
	o.Log, o.Title = logx.New(logx.Options{Stdout: &f.log}), "Pool test"
	f.Follower = how(t.Context(), o)
	return f
}

// until waits for a view for which holds is true.
func (f *followed) until(what string, holds func(*topology.View) bool) {
	f.t.Helper()
	wait.For(f.t, what, func() bool {
		v := f.newest.Load()
		return v != nil && holds(v)
	}, func() {
		if v := f.newest.Load(); v != nil {
			f.t.Logf("shards: %+v", v.Shards)
		}
		f.t.Logf("problem: %q\n%s", f.Problem(), f.log.Text())
	})
}

// await waits until all is well and the shards have these addresses: that of the master, then those of its replicas.
func (f *followed) await(shards ...[]string) {
	f.t.Helper()
	f.until(fmt.Sprint("the view ", shards), func(v *topology.View) bool {
		return f.Problem() == "" && slices.EqualFunc(v.Shards, shards, func(have topology.Shard, want []string) bool {
			return have.Master.Address == want[0] &&
				slices.EqualFunc(have.Replicas, slices.Sorted(slices.Values(want[1:])), func(n topology.Node, address string) bool { return n.Address == address })
		})
	})
}

// at returns the addresses of ports of loopback.
func at(ports ...int) (addresses []string) {
	for _, port := range ports {
		addresses = append(addresses, "127.0.0.1:"+strconv.Itoa(port))
	}
	return addresses
}

func TestFailoverOfSentinelsIsFollowed(t *testing.T) {
	forBoth(t, func(t *testing.T, kind string) {
		r := sentineltest.Start(t, sentineltest.Plan{
			Sentinels: kind + kind, Masters: []string{kind + kind},
			MasterLines: []string{"down-after-milliseconds 600000", "failover-timeout 600000"}, // only the test begins a failover
		})
		old, next := r.Nodes[0][0], r.Nodes[0][1]
		seed, other := r.Sentinels[0], r.Sentinels[1]
		named := follow(t, topology.FollowSentinels, topology.Options{Seeds: at(seed.Port), Names: []string{"m0"}, Replicas: true}, nil)
		named.await(at(old.Port, next.Port))

		r.Until("that the replica is fit for a failover", func() bool { return other.Ask("SENTINEL", "FAILOVER", "m0") == "OK" })
		r.Until("that the replica is promoted", func() bool { return r.Master(other, 0) == next })
		if err := seed.Kill(); err != nil {
			t.Fatal(err)
		}
		named.until("the new master", func(v *topology.View) bool { return v.Shards[0].Master.Address == at(next.Port)[0] })

		// A file of twemproxy has its own name for the server, and the address of the former master.
		byAddress := follow(t, topology.FollowSentinels, topology.Options{
			Seeds: at(seed.Port, other.Port), Names: []string{"server1"}, Known: []string{"localhost:" + strconv.Itoa(old.Port)},
		}, nil)
		byAddress.await(at(next.Port))

		unknown := follow(t, topology.FollowSentinels, topology.Options{Seeds: at(other.Port), Names: []string{"other"}}, nil)
		unknown.until("the problem", func(v *topology.View) bool {
			return v.Shards[0].Master.Address == "" && unknown.Problem() == "the Sentinels know no master other"
		})
	})
}

func TestFailoverAndMovedSlotOfAClusterAreFollowed(t *testing.T) {
	forBoth(t, func(t *testing.T, kind string) {
		c := cluster.Start(t, kind+kind, kind+kind, "--cluster-node-timeout", "60000")
		a, b, nextA, nextB := c.Masters[0], c.Masters[1], c.Replicas[0], c.Replicas[1]
		f := follow(t, topology.FollowCluster, topology.Options{Seeds: at(b.Port), Replicas: true}, nil)
		f.await(at(a.Port, nextA.Port), at(b.Port, nextB.Port))

		last := strconv.Itoa(slot.Count - 1)
		a.Must("CLUSTER", "SETSLOT", last, "IMPORTING", b.ID)
		a.Must("CLUSTER", "SETSLOT", last, "NODE", a.ID)
		f.until("the moved slot", func(v *topology.View) bool {
			f.PollNow()
			return v.Slots[0] == 1 && v.Slots[slot.Count-2] == 2 && v.Slots[slot.Count-1] == 1 && v.Shards[0].Name == a.ID
		})

		c.Until("that the replica knows of the moved slot", func() bool {
			return slices.ContainsFunc(nextB.Lines(), func(line string) bool { return strings.HasPrefix(line, a.ID) && strings.HasSuffix(line, " "+last) })
		})
		if err := b.Kill(); err != nil { // the only seed
			t.Fatal(err)
		}
		nextB.Must("CLUSTER", "FAILOVER", "TAKEOVER")
		f.await(at(a.Port, nextA.Port), at(nextB.Port))
	})
}

func TestNodeIsNamedAsTheClusterPrefers(t *testing.T) {
	forBoth(t, func(t *testing.T, kind string) {
		n := cluster.StartNode(t, kind == "k")
		n.Must("CLUSTER", "ADDSLOTSRANGE", "0", strconv.Itoa(slot.Count-1))
		n.Must("CONFIG", "SET", "cluster-announce-hostname", "localhost")
		f := follow(t, topology.FollowCluster, topology.Options{Seeds: at(n.Port)}, nil)
		f.await(at(n.Port)) // a node that is alone does not know its IP address
		n.Must("CONFIG", "SET", "cluster-preferred-endpoint-type", "hostname")
		f.await([]string{"localhost:" + strconv.Itoa(n.Port)})
	})
}

func TestClusterWithTLSIsFollowed(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	c := cluster.StartSecure(t, a, "kr", "")
	f := follow(t, topology.FollowCluster, topology.Options{Seeds: at(c.Masters[0].Port)}, &tls.Config{
		ServerName: "127.0.0.1", RootCAs: a.Pool, Certificates: []tls.Certificate{a.Client("client").TLS},
	})
	f.await(at(c.Masters[0].Port), at(c.Masters[1].Port))
}

func TestLagOfAReplicaGrowsWhileItExecutesNothing(t *testing.T) {
	forBoth(t, func(t *testing.T, kind string) {
		plan := sentineltest.Plan{Masters: []string{kind + kind}}
		zone := ""
		if kind == "k" {
			zone, plan.NodeLines = "east", []string{"availability-zone east"}
		}
		r := sentineltest.Start(t, plan)
		master, replica := r.Nodes[0][0], r.Nodes[0][1]
		f := follow(t, topology.FollowServers, topology.Options{Seeds: []string{master.Sock()}, Replicas: true}, nil)
		lagIs := func(what string, fits func(time.Duration) bool) {
			f.until(what, func(v *topology.View) bool {
				s := v.Shards[0]
				return len(s.Replicas) == 1 && s.Replicas[0].Address == at(replica.Port)[0] && fits(s.Replicas[0].Lag) &&
					s.Master.Zone == zone && s.Replicas[0].Zone == zone
			})
		}
		lagIs("no lag", func(lag time.Duration) bool { return lag == 0 })
		replica.Ask("CLIENT", "PAUSE", "600000", "WRITE")
		master.Ask("SET", "key", "value")
		lagIs("a lag", func(lag time.Duration) bool { return lag > 900*time.Millisecond })
		replica.Ask("CLIENT", "UNPAUSE")
		lagIs("no lag again", func(lag time.Duration) bool { return lag == 0 })
		if err := replica.Kill(); err != nil {
			t.Fatal(err)
		}
		f.await([]string{master.Sock()})
	})
}
