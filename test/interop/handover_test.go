package interop

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// watchPair starts Sentinels for a master with one replica, and waits until all have settled.
func watchPair(t *testing.T, m, r *server, count int, ours bool) (clients []*redis.SentinelClient) {
	t.Helper()
	var sentinels []deploy.Node
	lines := deploy.Monitor("m", "127.0.0.1", m.port, 2, "down-after-milliseconds 30000", "failover-timeout 10000")
	for range count {
		n := deploy.Spec{Ours: ours}.Sentinel(t, lines...)
		c := redis.NewSentinelClient(&redis.Options{Addr: n.Host + ":" + strconv.Itoa(n.Port)})
		t.Cleanup(func() { _ = c.Close() })
		sentinels, clients = append(sentinels, n), append(clients, c)
	}
	deploy.AwaitSentinels(t, "m", sentinels, m, r)
	return clients
}

// SHUTDOWN FAILOVER gives the role of the master to a replica before the server ends. Every write
// that was acknowledged is there, whether Sentinels watch the servers or not, and the Sentinels
// know the new master when the old one is gone.
func TestShutdownHandsOver(t *testing.T) {
	t.Parallel()
	for _, sentinels := range []int{0, 3} {
		t.Run(strconv.Itoa(sentinels)+" real Sentinels", func(t *testing.T) {
			t.Parallel()
			m, r := startNode(t, peer.StartKvorum), startNode(t, peer.StartKvorum)
			r.follow(t, m.port)
			asked := watchPair(t, m, r, sentinels, false)
			writer, err := m.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer writer.Close()
			acked, over := int64(0), make(chan struct{})
			go func() {
				defer close(over)
				for {
					v, err := writer.Do("INCR", "n")
					if err != nil || v.Type != ':' {
						return // the server is a replica now, or gone
					}
					acked = v.Int
				}
			}()
			wait.For(t, "that the counter runs", func() bool { n, _ := strconv.Atoi(m.ask("GET", "n")); return n > 100 })
			if reply := m.ask("SHUTDOWN", "FAILOVER"); reply != "" {
				t.Fatalf("%s\n%s", reply, m.Log())
			}
			<-over
			if err := m.AwaitEnd(syncTimeout); err != nil {
				t.Fatal(err)
			}
			if info := r.ask("INFO", "replication"); !strings.Contains(info, "role:master") {
				t.Error(info)
			}
			if have := r.ask("GET", "n"); have != strconv.FormatInt(acked, 10) {
				t.Errorf("acknowledged up to %d, the new master has %s", acked, have)
			}
			for _, s := range asked {
				if addr, err := s.GetMasterAddrByName(t.Context(), "m").Result(); err != nil || addr[1] != strconv.Itoa(r.port) {
					t.Errorf("a Sentinel names %v %v, the master is %d\n%s", addr, err, r.port, m.Log())
				}
			}
		})
	}
}

// A server hands over even if the Sentinels are still busy with the failover that has made it the master.
func TestNewMasterHandsOver(t *testing.T) {
	t.Parallel()
	old := startNode(t, peer.StartKvorum)
	now := startNode(t, peer.StartKvorum, "--shutdown-on-sigterm", "failover", "--shutdown-timeout", "60")
	now.follow(t, old.port)
	leader := watchPair(t, old, now, 3, true)[0]
	wait.For(t, "that a Sentinel begins a failover", func() bool { return leader.Failover(t.Context(), "m").Err() == nil })
	wait.For(t, "that the replica takes over", func() bool { return strings.Contains(now.ask("INFO", "replication"), "role:master") })
	if err := errors.Join(now.Terminate(), now.AwaitEnd(2*time.Minute)); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(now.Log(), "Another server is the master now") {
		t.Errorf("no replica has taken over\n%s", now.Log())
	}
}

// A master without a replica stays, because nobody could take over; FORCE ends it.
func TestShutdownWithoutSuccessor(t *testing.T) {
	t.Parallel()
	m := startNode(t, peer.StartKvorum)
	if reply := m.ask("SHUTDOWN", "FAILOVER"); reply != "ERR Errors trying to SHUTDOWN. Check logs." {
		t.Errorf("%q", reply)
	}
	if reply := m.ask("SET", "k", "v"); reply != "OK" {
		t.Errorf("the server takes no writes any more: %q", reply)
	}
	if reply := m.ask("SHUTDOWN", "FAILOVER", "FORCE", "NOSAVE"); reply != "" {
		t.Errorf("%q", reply)
	}
	if err := m.AwaitEnd(syncTimeout); err != nil {
		t.Error(err)
	}
}
