package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"kvorum/test/deploy"
	"kvorum/test/sentineltest"
)

// ask does what do does on a new connection, because Sentinels close the connections of clients
// when they change a server's role. It returns "" if the server does not answer now.
func (n *server) ask(words ...string) string {
	v, _ := deploy.Node{Server: n.Server}.Do(words...) // empty after an error
	return string(v.Str)
}

// followers are programs with the default settings of their libraries. Each one counts up a key for
// ever, at the master that the Sentinels name, and repeats what fails.
var followers = map[string]func(t *testing.T, sentinels []string, key string){
	"go-redis": func(t *testing.T, sentinels []string, key string) {
		client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: sentineltest.Name(0), SentinelAddrs: sentinels})
		t.Cleanup(func() { _ = client.Close() })
		count(t, func(ctx context.Context) error { return client.Incr(ctx, key).Err() })
	},
	"rueidis": func(t *testing.T, sentinels []string, key string) {
		client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: sentinels, Sentinel: rueidis.SentinelOption{MasterSet: sentineltest.Name(0)}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		count(t, func(ctx context.Context) error { return client.Do(ctx, client.B().Incr().Key(key).Build()).Error() })
	},
	"ioredis":    func(t *testing.T, sentinels []string, key string) { countByNode(t, "ioredis", sentinels, key) },
	"node-redis": func(t *testing.T, sentinels []string, key string) { countByNode(t, "node-redis", sentinels, key) },
}

// count calls incr for ever.
func count(t *testing.T, incr func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	over := make(chan struct{})
	go func() {
		defer close(over)
		for ctx.Err() == nil {
			_ = incr(ctx) // the test looks at the counter
			time.Sleep(5 * time.Millisecond)
		}
	}()
	t.Cleanup(func() {
		stop()
		<-over
	})
}

// countByNode runs node/failover.mjs.
func countByNode(t *testing.T, library string, sentinels []string, key string) {
	type address struct {
		Host string `json:"host"`
		Port int    `json:"port"`
	}
	var roots []address
	for _, s := range sentinels {
		host, port, err := net.SplitHostPort(s)
		if err != nil {
			t.Fatal(err)
		}
		n, err := strconv.Atoi(port)
		if err != nil {
			t.Fatal(err)
		}
		roots = append(roots, address{host, n})
	}
	where, err := json.Marshal(map[string]any{"master": sentineltest.Name(0), "sentinels": roots, "key": key})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(node(t), filepath.Join("node", "failover.mjs"), library, string(where))
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s: %s", library, output.Bytes()[:min(output.Len(), 2000)])
		}
	})
}

// Clients go on when a killed master is replaced, and when an operator asks for a failover.
func TestLibrariesFollowFailovers(t *testing.T) {
	t.Parallel() // the test mostly waits for the Sentinels
	withNode := hasNode(t)
	for _, sentinels := range []string{"kkk", "rrr"} {
		t.Run(sentinels, func(t *testing.T) {
			t.Parallel()
			r := sentineltest.Start(t, sentineltest.Plan{Sentinels: sentinels, Masters: []string{"kkk"}})
			var addrs, keys []string
			for _, s := range r.Sentinels {
				addrs = append(addrs, net.JoinHostPort(s.Host, strconv.Itoa(s.Port)))
			}
			for name, start := range followers {
				if withNode || name == "go-redis" || name == "rueidis" {
					start(t, addrs, name)
					keys = append(keys, name)
				}
			}
			master := r.Nodes[0][0]
			counted(t, r, keys)
			if err := master.Kill(); err != nil {
				t.Fatal(err)
			}
			master = r.AwaitSwitch(0, master)
			counted(t, r, keys)
			if err := r.Nodes[0][0].Restart(); err != nil {
				t.Fatal(err)
			}
			r.AwaitHealthy()
			if have := r.Sentinels[0].Ask("SENTINEL", "FAILOVER", sentineltest.Name(0)); have != "OK" {
				t.Fatal(have)
			}
			r.AwaitSwitch(0, master)
			counted(t, r, keys)
		})
	}
}

// counted waits until each key grows on the server that the Sentinels name as the master. On a busy machine that may
// change meanwhile.
func counted(t *testing.T, r *sentineltest.Ring, keys []string) {
	t.Helper()
	from := time.Now()
	for _, key := range keys {
		var master *sentineltest.Server
		before := ""
		r.Until("that "+key+" writes to the master", func() bool {
			if now := r.Master(r.Sentinels[0], 0); now != master {
				master = now
				if now != nil {
					before = now.Ask("GET", key)
				}
				return false
			}
			return master != nil && master.Info("role") == "master" && master.Ask("GET", key) != before
		})
		t.Logf("%s writes after %v", key, time.Since(from).Round(time.Millisecond))
	}
}
