package proxy

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/certs"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

// manualFailover is a proxy, and the shard of the key b, which fails over only on request.
type manualFailover struct {
	proxy           redis.Options
	master, replica deploy.Node
	promote         func()
}

func manualSentinelPool(t *testing.T) manualFailover {
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"kk"}})
	sentinel := clientOn(t, connect(t, r.Sentinels[0].Sock()))
	sentinel.Want("SENTINEL SET m0 down-after-milliseconds 600000", "OK")
	return manualFailover{
		redis.Options{Network: "unix", Addr: behindSentinels(t, r, longTimeout).sock}, r.Nodes[0][0].Node, r.Nodes[0][1].Node,
		func() { sentinel.AwaitIs("SENTINEL FAILOVER m0", "OK") },
	}
}

// manualCluster returns a cluster without a proxy. A proxy port needs its second master to check the permission for INFO.
func manualCluster(t *testing.T, replicaArgs ...string) manualFailover {
	args := []string{"--cluster-node-timeout", "600000"}
	master, replica := cluster.StartNode(t, true, args...), cluster.StartNode(t, true, append(args, replicaArgs...)...)
	deploy.Form([][]deploy.Node{{master.Node, replica.Node}, {cluster.StartNode(t, true, args...).Node}})
	return manualFailover{master: master.Node, replica: replica.Node, promote: func() { replica.Must("CLUSTER", "FAILOVER", "TAKEOVER") }}
}

func manualClusterPoolWithTLS(t *testing.T) manualFailover {
	f := manualCluster(t)
	dir := t.TempDir() + "/"
	must(t, certs.Create(dir, "127.0.0.1"))
	f.proxy = redis.Options{Addr: fmt.Sprint("127.0.0.1:", peer.ReservePort(t)), TLSConfig: &tls.Config{InsecureSkipVerify: true}}
	startChangeable(t, []*peer.Server{f.replica.Server}).reload(fmt.Sprintf(
		"secure:\n  listen: %s\n  cluster: true\n  %s\n  tls_cert_file: %s\n  tls_key_file: %s\n  servers:\n   - 127.0.0.1:%d\n",
		f.proxy.Addr, longTimeout, dir+certs.CreatedCert, dir+certs.CreatedKey, f.master.Port), reloaded)
	return f
}

// manualProxyPort uses the port of the node that is promoted.
func manualProxyPort(t *testing.T) manualFailover {
	port := strconv.Itoa(peer.ReservePort(t))
	f := manualCluster(t, "--cluster-plain-port", port)
	f.proxy.Addr = "127.0.0.1:" + port
	return f
}

// go-redis writes all the time while the master fails. It times out, closes its connections and retries. The new master executes none of
// these attempts, so whatever it has twice had been at the old one.
func TestTimedOutWritesAreNotExecutedAfterAFailover(t *testing.T) {
	t.Parallel()
	pools := map[string]func(*testing.T) manualFailover{"Sentinel": manualSentinelPool, "TLS": manualClusterPoolWithTLS, "port": manualProxyPort}
	for pool, setUp := range pools {
		for fault, fail := range map[string]func(*peer.Server) error{"killed": (*peer.Server).Kill, "silent": (*peer.Server).Pause} {
			t.Run(pool+" "+fault, func(t *testing.T) {
				t.Parallel()
				setUp(t).writeThrough(t, fail)
			})
		}
	}
}

func (f manualFailover) client(t *testing.T, timeout time.Duration, retries int) *redis.Client {
	f.proxy.ReadTimeout, f.proxy.MaxRetries = timeout, retries
	c := redis.NewClient(&f.proxy)
	t.Cleanup(func() { c.Close() })
	return c
}

func (f manualFailover) writeThrough(t *testing.T, fail func(*peer.Server) error) {
	const writers = 8
	ctx, replica := t.Context(), clientOn(t, connect(t, f.replica.Sock()))
	replica.Ask("READONLY") // for a cluster
	hasty, waiting := f.client(t, 300*time.Millisecond, 2), f.client(t, waitTimeout, -1)
	must(t, waiting.RPush(ctx, "b", "first").Err())

	var failed atomic.Bool
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			for !failed.Load() && ctx.Err() == nil {
				hasty.RPush(ctx, "b", "early")
			}
			hasty.RPush(ctx, "b", "late")
		})
	}
	replica.Await("LINDEX b 100", "early")
	must(t, fail(f.master.Server))
	defer f.master.Kill()
	failed.Store(true)
	all.Wait()
	wait.For(t, "that the proxy notices the failure", func() bool {
		info, err := waiting.Info(ctx, "proxy").Result()
		must(t, err)
		return strings.Contains(info, "state=away") || !strings.Contains(info, "stalled_connections:0")
	})

	replicated := replica.Ask("LLEN b")
	all.Go(func() {
		if err := waiting.RPush(ctx, "b", "patient").Err(); err != nil {
			t.Errorf("a write that began after the failure: %v", err)
		}
	})
	f.promote()
	all.Wait()
	hasty.Close()
	wait.For(t, "the end of the abandoned sessions", func() bool { return strings.Count(waiting.ClientList(ctx).Val(), " addr=") == 1 })
	added, err := waiting.Do(ctx, "LRANGE", "b", replicated, -1).StringSlice()
	if !slices.Equal(added, []string{"patient"}) {
		t.Errorf("the new master has executed %v, error %v", added, err)
	}
}
