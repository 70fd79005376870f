package sentineltest

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"kvorum/test/netns"
	"kvorum/test/peer"
)

// Three hosts in a network of their own, each with a Sentinel and a data server; the first one has
// the master. On host 0 and on host 1 is a client that writes to the master that the Sentinel there
// names.

// troubles are faults of the first host. end repairs it.
var troubles = []struct {
	name             string
	sentinels, nodes string
	begin, end       func(t *testing.T, n *netns.Network, r *Ring)
}{
	{"master-alone-with-one-sentinel", "kkk", "kkk", isolate(true, true), isolate(false, false)},
	{"nobody-hears-the-master", "rkk", "krk", isolate(true, false), isolate(false, false)},
	{"the-master-hears-nobody", "krk", "rkk", isolate(false, true), isolate(false, false)},
	{"paused-host", "kkk", "kkr", pause, resume},
}

// isolate returns a function that blocks the frames from host 0, to host 0, or both, and opens the
// other directions.
func isolate(from, to bool) func(*testing.T, *netns.Network, *Ring) {
	return func(_ *testing.T, n *netns.Network, _ *Ring) { n.Isolate(0, from, to) }
}

func pause(t *testing.T, _ *netns.Network, r *Ring) {
	for _, s := range []*Server{r.Sentinels[0], r.Nodes[0][0]} {
		if err := s.Pause(); err != nil {
			t.Fatal(err)
		}
	}
}

func resume(t *testing.T, _ *netns.Network, r *Ring) {
	for _, s := range []*Server{r.Nodes[0][0], r.Sentinels[0]} {
		if err := s.Resume(); err != nil {
			t.Fatal(err)
		}
	}
}

// Whatever happens to the master's host, the others replace the master. Afterwards all agree, and
// the only confirmed writes that are missing are those that the old master took alone.
func TestOnlyUnreplicatedWritesAreLost(t *testing.T) {
	t.Parallel()
	for _, trouble := range troubles {
		t.Run(trouble.name, func(t *testing.T) {
			t.Parallel()
			n := netns.New(t, 1, 3)
			r := Start(t, Plan{
				Sentinels: trouble.sentinels, Masters: []string{trouble.nodes}, Place: place(n),
				NodeLines: []string{"min-replicas-to-write 1", "min-replicas-max-lag 2"},
			})
			if s := r.Sentinels[0]; !s.Ours {
				// A real Sentinel that has missed the failover makes the new master a replica after four of these periods. Its
				// subscriptions, by which it hears of the failover, may work again seconds later than its other connections.
				if have := s.Ask("SENTINEL", "DEBUG", "PUBLISH-PERIOD", "5000"); have != "OK" {
					t.Fatalf("SENTINEL DEBUG: %q", have)
				}
			}
			old := r.Nodes[0][0]
			near, far := r.Write(r.Sentinels[0], dialFrom(n, 0)), r.Write(r.Sentinels[1], dialFrom(n, 1))
			peer.CheckFailover(near, far, old.Server, []*peer.Server{r.Nodes[0][1].Server, r.Nodes[0][2].Server}, func() *peer.Server {
				trouble.begin(t, n, r)
				return r.awaitSwitch(r.Sentinels[1:], 0, old).Server
			}, func() {
				trouble.end(t, n, r)
				r.AwaitHealthy()
			})
		})
	}
}

// place puts the i-th processes on host i.
func place(n *netns.Network) func(i int) ([]string, string) {
	return func(i int) ([]string, string) { return n.Enter(i), n.Host(i) }
}

func dialFrom(n *netns.Network, host int) func(address string) (net.Conn, error) {
	return func(address string) (net.Conn, error) {
		return n.Dial(context.Background(), host, &net.Dialer{Timeout: peer.WriterDialTimeout}, "tcp", address)
	}
}

// The master's host vanishes and closes no connection. Clients with default settings notice this
// themselves and go on at the new master.
func TestClientsLeaveAVanishedHost(t *testing.T) {
	t.Parallel()
	n := netns.New(t, 1, 4) // the clients are on the last host
	r := Start(t, Plan{Sentinels: "kkk", Masters: []string{"kkk"}, Place: place(n)})
	var sentinels []string
	// Not the one beside the master: go-redis 9.23 would ask it for ever if it vanished too.
	for _, s := range r.Sentinels[1:] {
		sentinels = append(sentinels, net.JoinHostPort(s.Host, strconv.Itoa(s.Port)))
	}
	one := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: Name(0), SentinelAddrs: sentinels,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			return n.Dial(ctx, 3, &net.Dialer{Timeout: 5 * time.Second}, network, address) // the library's own timeout
		},
	})
	defer one.Close()
	two, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: sentinels, Sentinel: rueidis.SentinelOption{MasterSet: Name(0)},
		DialCtxFn: func(ctx context.Context, address string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
			return n.Dial(ctx, 3, dialer, "tcp", address)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer two.Close()
	old, ctx := r.Nodes[0][0], t.Context()
	writes := map[string]func() error{
		"go-redis": func() error { return one.Set(ctx, "go-redis", "v", 0).Err() },
		"rueidis":  func() error { return two.Do(ctx, two.B().Set().Key("rueidis").Value("v").Build()).Error() },
	}
	for name, write := range writes {
		if err := write(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	from := time.Now()
	n.Isolate(0, true, true)
	for _, s := range []*Server{old, r.Sentinels[0]} {
		if err := s.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	var clients sync.WaitGroup
	for name, write := range writes {
		clients.Go(func() {
			for err := write(); err != nil; err = write() {
				if time.Since(from) > waitTimeout {
					t.Errorf("%s: still %v", name, err)
					return
				}
				time.Sleep(pollInterval)
			}
			t.Logf("%s writes again after %v", name, time.Since(from).Round(time.Millisecond))
		})
	}
	clients.Wait()
}
