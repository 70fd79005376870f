package site

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/need"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

const countEvery = 50 * time.Millisecond

// followers are the programs that must follow a change of sites. They are started once, with a seed at each site. Each client counts up
// a key with its name on each shard.
type followers struct {
	*world
	libraries  []string
	repository string
	scratch    node // the target of restores
}

func (w *world) startFollowers() *followers {
	f := &followers{world: w, repository: filepath.Join(w.TempDir(), "backup"), scratch: w.startServer(app)}
	seeds := []string{w.east[0].address(), w.west[0].address()}
	w.background(app, peer.Binary(w), "backup", "run", f.repository, "--from", strings.Join(seeds, ","), "--upload-every", "1s")
	f.startProxy(seeds)
	f.startGoRedis(seeds)
	f.startIoredis(seeds)
	return f
}

func (f *followers) startProxy(seeds []string) {
	proxy, file := node{deploy.Node{Host: "127.0.0.1", Port: peer.ReservePort(f)}, app}, filepath.Join(f.TempDir(), "proxy.yml")
	const pool = "sites:\n  listen: %s\n  redis: true\n  cluster: true\n  read_from: replicas\n  servers:\n   - %s\n   - %s\n"
	f.must(os.WriteFile(file, fmt.Appendf(nil, pool, proxy.address(), seeds[0], seeds[1]), 0o644))
	f.background(app, peer.Binary(f), "proxy", file)
	f.repeat([]node{proxy}, len(tags), countEvery, func(c *caller, shard, _ int) {
		_, _ = c.call("STRLEN", tags[shard])       // see wantNoReads
		_, _ = c.call("INCR", tags[shard]+"proxy") // the counter shows success
	})
}

func (f *followers) startGoRedis(seeds []string) {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return f.net.Dial(ctx, app, &net.Dialer{Timeout: 2 * time.Second}, network, address)
	}
	// CLUSTERDOWN does not make go-redis read the slots again, and it tries all known nodes before its seeds.
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: seeds, Dialer: dial, DialerRetries: 1, ClusterStateReloadInterval: 2 * time.Second})
	f.repeat(nil, len(tags), countEvery, func(_ *caller, shard, _ int) { c.Incr(f.Context(), tags[shard]+"go-redis") })
	f.Cleanup(func() { c.Close() })
	f.libraries = append(f.libraries, "go-redis")
}

func (f *followers) startIoredis(seeds []string) {
	program := ""
	f.Run("node", func(t *testing.T) {
		if os.Getenv("KVORUM_NO_NODE") != "" {
			t.Skip("KVORUM_NO_NODE is set")
		}
		need.File(t, "../interop/node/node_modules")
		program = need.Program(t, "node")
	})
	if program == "" {
		return
	}
	args := []string{"../interop/node/sites.mjs", strings.Join(seeds, ",")}
	for _, tag := range tags {
		args = append(args, tag+"ioredis")
	}
	f.background(app, program, args...)
	f.libraries = append(f.libraries, "ioredis")
}

// awaitAt waits until all followers use a site.
func (f *followers) awaitAt(site []node) {
	f.Helper()
	f.awaitClients(site, append([]string{"proxy"}, f.libraries...)...)
	f.awaitBackup(site)
}

func (f *followers) awaitClients(site []node, names ...string) {
	f.Helper()
	began := time.Now()
	for _, name := range names {
		for _, tag := range tags {
			master := f.master(site, tag)
			before := master.Ask("GET", tag+name)
			wait.For(f, name+" writes to "+master.address(), func() bool { return master.Ask("GET", tag+name) != before })
		}
		f.Logf("%s follows within %.1f s", name, time.Since(began).Seconds())
	}
}

// awaitBackup writes a mark to each shard of a site, and waits until the newest recovery point has it.
func (f *followers) awaitBackup(site []node) (mark string) {
	f.Helper()
	mark = rand.Text()
	for _, tag := range tags {
		f.master(site, tag).Must("SET", tag+"mark", mark)
	}
	var err error
	uploads := time.Tick(time.Second)
	wait.For(f, "a recovery point", func() bool { <-uploads; err = f.restores(mark); return err == nil }, func() { f.Log(err) })
	return mark
}

func (f *followers) restores(mark string, options ...string) error {
	f.scratch.Must("FLUSHALL")
	out, err := f.try(app, append([]string{"backup", "restore", f.repository, "--to", f.scratch.address()}, options...)...)
	if err != nil || slices.ContainsFunc(tags[:], func(tag string) bool { return f.scratch.Ask("GET", tag+"mark") != mark }) {
		return fmt.Errorf("the restore lacks the mark: %v\n%s", err, out)
	}
	return nil
}

// wantNoReads waits until the proxy reads from the replicas of the east, and checks that it has never read from the west.
func (f *followers) wantNoReads() {
	f.Helper()
	wasRead := func(n node) bool { return strings.Contains(n.Ask("INFO", "commandstats"), "cmdstat_strlen") }
	for _, tag := range tags {
		wait.For(f, "reads from replicas", func() bool { return slices.ContainsFunc(replicas(f.east, tag), wasRead) })
	}
	if slices.ContainsFunc(f.west, wasRead) {
		f.Fatal("the proxy reads from a standby")
	}
}

// share creates a shared user, from a host that reaches both sites.
func (w *world) share(through node, user string) {
	w.Helper()
	w.run(app, "shared", "set", through.address(), "user", user, "on", ">secret", "+ping")
}

func (n node) hasUser(name string) bool { return !n.Must("ACL", "GETUSER", name).Null }

func (w *world) awaitUser(name string, nodes []node) {
	w.Helper()
	for _, n := range nodes {
		wait.For(w, n.address()+" has the user "+name, func() bool { return n.hasUser(name) })
	}
}
