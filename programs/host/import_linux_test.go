package host

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/wait"
)

// startRedis runs redis-server without TLS on an address of the fleet.
func (f *fleet) startRedis(port int, lines string, args ...string) (address string) {
	t, host, dir := f.t, f.subnet+".200", f.t.TempDir()
	conf := filepath.Join(dir, "redis.conf")
	must(t, os.WriteFile(conf, fmt.Appendf(nil, "bind %s\nport %d\ndir %s\n%s\n", host, port, dir, lines), 0o600))
	var log child.Log
	p, err := child.Start(exec.Command(need.Program(t, "redis-server"), append([]string{conf}, args...)...), &log)
	must(t, err)
	t.Cleanup(func() { _ = p.Kill() }) // fails if the process has exited
	wait.For(t, "that Redis listens", func() bool {
		closed, _ := new(machine).probe([]service{{host: host, port: port}})
		return len(closed) == 0
	})
	return client.Address(host, port)
}

func TestRunningRedisMovesIntoASentinelDeployment(t *testing.T) {
	need.Long(t)
	f := newFleet(t)
	f.unedited = true
	source := f.startRedis(f.port, "requirepass secret\nsave \"\"\nrepl-diskless-sync-delay 0")
	watcher := f.startRedis(f.port+1, "sentinel monitor old "+strings.Replace(source, ":", " ", 1)+" 1\nsentinel auth-pass old secret", "--sentinel")
	must(t, installAtOnce(f.init("sentinel")))
	a, ctx, uri := f.hosts[0], t.Context(), "redis://:secret@"+source
	old := goRedis(t, uri+"?read_timeout=1m")
	must(t, old.MSet(ctx, "plain", "old", "taken", "old").Err())
	must(t, goRedis(t, uri+"/3").Set(ctx, "third", "old", 0).Err())
	a.expect(proxyOffset, "SET taken new", "OK")

	for _, refused := range [][2]string{
		{"cluster import --from " + uri + " --master-name other", "masters of this Sentinel: shop"},
		{"cluster import --from " + uri + " --databases 99", "'databases 100'"},
		{"cluster import --replace --from rediss://admin:" + a.admin().dialer.Password + "@" + f.hosts[1].address(), "a server of shop itself"},
		{"backup save " + f.dir + "/saved --from " + uri, "unset KVORUM_CONNECTION"},
		{"backup save " + f.dir + "/saved --connection /dev/null --from " + a.address(), "may require TLS"},
		{"cluster import --from " + uri, "BUSYKEY"},
	} {
		if err := a.tool("%s", refused[0]); !strings.Contains(fmt.Sprint(err), refused[1]) {
			t.Errorf("have %v, want %q", err, refused[1])
		}
	}

	// The last import continues after a failover, and through another address.
	must(t, old.Del(ctx, "taken").Err())
	must(t, f.masterHost().run("restart"))
	must(t, a.tool("cluster import %s --from %s --copy --resume", f.hosts[2].address(), uri))
	a.expect(proxyOffset, "GET plain", "old<nil>")
	a.expect(proxyOffset, "GET taken", "new<nil>")

	// A client counts until the source is emptied. The deployment then has its last number.
	var last atomic.Int64
	var writer sync.WaitGroup
	writer.Go(func() {
		for old.Incr(ctx, "counter").Val() > last.Load() {
			last.Add(1)
		}
	})
	wait.For(t, "a write", func() bool { return last.Load() > 0 })
	must(t, a.tool("cluster import --from-master old --from-sentinels %s --from-pass secret --databases all --replace", watcher))
	writer.Wait()
	a.expect(proxyOffset, "GET counter", fmt.Sprintf("%d<nil>", last.Load()))
	if keys := f.masterHost().masters()[0].Databases; fmt.Sprint(keys) != "map[0:3 3:1]" {
		t.Errorf("the databases have %v keys", keys)
	}
}
