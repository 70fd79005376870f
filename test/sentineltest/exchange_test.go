package sentineltest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/acked"
	"kvorum/internal/wait"
)

// A running deployment of redis-server and redis-sentinel becomes one of kvorum, process by process, each on the files
// of its predecessor, and then becomes Redis again. Meanwhile a client writes and reads at the master that the
// Sentinels name, and misses nothing that was confirmed. docs/ops/migrate.md describes the same steps.
//
//kvorum:also peers-long
func TestDeploymentIsExchangedNodeByNode(t *testing.T) {
	t.Parallel()
	for _, log := range []string{"no", "yes"} {
		t.Run("appendonly-"+log, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{
				Sentinels: "rrr", Masters: []string{"rrr"}, Save: true, NodeLines: []string{"appendonly " + log},
				MasterLines: []string{"down-after-milliseconds 5000"},
			})
			u := r.use()
			// Sentinels of kvorum come first and leave last, because they lose no write in a planned failover.
			r.exchange(r.Sentinels...)
			r.exchangeNodes()
			t.Logf("all is kvorum: %s", u)
			r.exchangeNodes()
			r.exchange(r.Sentinels...)
			u.end()
			t.Logf("all is Redis again: %s", u)
			if len(u.missed) > 0 || u.longest > 5*time.Second {
				t.Errorf("reads have missed %v, and the longest pause was %v", u.missed, u.longest)
			}
			for _, n := range r.Nodes[0] {
				lost := func() error { return u.confirmed.CheckSet(n.List("SMEMBERS", u.key)).Only(acked.Lost).Err() }
				wait.For(t, "that every server has all confirmed writes", func() bool { return lost() == nil }, func() { t.Log(lost(), n.Log()) })
			}
		})
	}
}

// exchange replaces processes by the other kind, one after the other. Before the next one the ring must be whole.
func (r *Ring) exchange(servers ...*Server) {
	r.T.Helper()
	for _, s := range servers {
		if err := s.Exchange(r.T); err != nil {
			r.T.Fatal(err)
		}
		s.Ours = !s.Ours
		if s.File() != "" {
			s.Hasten(r.T)
		}
		r.AwaitHealthy()
	}
}

// exchangeNodes replaces the replicas, lets one of them become the master, and replaces the old master.
func (r *Ring) exchangeNodes() {
	r.T.Helper()
	old := r.Master(r.Sentinels[0], 0)
	r.exchange(slices.DeleteFunc(slices.Clone(r.Nodes[0]), func(n *Server) bool { return n == old })...)
	if have := r.Sentinels[0].Ask("SENTINEL", "FAILOVER", Name(0)); have != "OK" {
		r.T.Fatalf("SENTINEL FAILOVER: %q", have)
	}
	r.AwaitSwitch(0, old)
	r.AwaitHealthy()
	r.exchange(old)
}

// user is a program that knows only the Sentinels, with the default settings of its library. It adds numbers to a set,
// one in a millisecond at most, and each time looks for the number before.
type user struct {
	key  string
	stop context.CancelFunc
	over chan struct{}

	mu        sync.Mutex // guards the fields below
	confirmed acked.History[string]
	missed    []string      // confirmed numbers that a later request did not find
	failed    int           // requests that the library has given up
	last      time.Time     // time of the last confirmation
	longest   time.Duration // longest time between two confirmations
}

// use starts a user, which ends with the test.
func (r *Ring) use() *user {
	o := &redis.FailoverOptions{MasterName: Name(0)}
	for _, s := range r.Sentinels {
		o.SentinelAddrs = append(o.SentinelAddrs, net.JoinHostPort(s.Host, strconv.Itoa(s.Port)))
	}
	client := redis.NewFailoverClient(o)
	ctx, stop := context.WithCancel(context.Background())
	u := &user{key: "numbers", stop: stop, over: make(chan struct{}), last: time.Now()}
	go func() {
		defer close(u.over)
		defer client.Close()
		pace := time.NewTicker(time.Millisecond)
		defer pace.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			u.work(ctx, client, strconv.Itoa(n))
			<-pace.C
		}
	}()
	r.T.Cleanup(u.end)
	return u
}

func (u *user) work(ctx context.Context, client *redis.Client, number string) {
	err := client.SAdd(ctx, u.key, number).Err()
	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		u.failed++
		return
	}
	now := time.Now()
	u.longest, u.last = max(u.longest, now.Sub(u.last)), now
	if n := len(u.confirmed); n > 0 {
		if found, err := client.SIsMember(ctx, u.key, u.confirmed[n-1].Value).Result(); err == nil && !found {
			u.missed = append(u.missed, u.confirmed[n-1].Value)
		}
	}
	u.confirmed.Record(number, acked.Acknowledged)
}

// end stops the user after the request that is under way.
func (u *user) end() {
	u.stop()
	<-u.over
}

func (u *user) String() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return fmt.Sprintf("%d writes were confirmed, the longest pause was %v, %d requests have failed", len(u.confirmed), u.longest.Round(time.Millisecond), u.failed)
}
