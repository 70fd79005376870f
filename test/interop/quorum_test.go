package interop

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// startSyncSite starts a master with min-sync-replicas and its replica, and returns a client of the master, too.
func startSyncSite(t *testing.T) (master, replica *site, admin *redis.Client) {
	args := []string{"--min-sync-replicas", "1", "--min-sync-timeout", "600000", "--repl-diskless-sync-delay", "0"}
	master = start(t, peer.StartKvorum, args...)
	replica = start(t, peer.StartKvorum, append(args, "--replicaof", "127.0.0.1", strconv.Itoa(master.port))...)
	admin = redis.NewClient(&redis.Options{Network: "unix", Addr: master.srv.Sock()})
	t.Cleanup(func() { admin.Close() })
	deploy.AwaitSettled(t, master.srv, replica.srv)
	return master, replica, admin
}

// Each library writes with its default settings while the master loses its only replica. The program gets an error that says why.
func TestLibrariesAreToldOfMissingReplicas(t *testing.T) {
	t.Parallel()
	master, replica, admin := startSyncSite(t)
	ctx, address := t.Context(), master.addr()
	writers := map[string]func() string{ // each counts up the key with its name, and returns the first error
		"go-redis": func() string {
			c := redis.NewClient(&redis.Options{Addr: address})
			defer c.Close()
			var err error
			for err == nil {
				err = c.Incr(ctx, "go-redis").Err()
			}
			return err.Error()
		},
		"rueidis": func() string {
			c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{address}})
			if err == nil {
				defer c.Close()
			}
			for err == nil || c != nil && errors.Is(err, io.EOF) { // it caches keys, so another writer's timeout may close its connection
				err = c.Do(ctx, c.B().Incr().Key("rueidis").Build()).Error()
			}
			return err.Error()
		},
	}
	if hasNode(t) {
		for _, library := range []string{"ioredis", "node-redis"} {
			cmd := exec.CommandContext(ctx, node(t), filepath.Join("node", "refused.mjs"), library, strconv.Itoa(master.port))
			writers[library] = func() string {
				out, err := cmd.CombinedOutput()
				return fmt.Sprint(string(out), err)
			}
		}
	}
	results := make(chan string, len(writers))
	for library, write := range writers {
		go func() { results <- library + ": " + write() }()
	}
	for library := range writers {
		wait.For(t, library+" writes", func() bool { return len(results) > 0 || admin.Exists(ctx, library).Val() == 1 })
	}
	if err := replica.srv.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := admin.ConfigSet(ctx, "min-sync-timeout", "100").Err(); err != nil {
		t.Fatal(err)
	}
	for range writers {
		if text := <-results; !strings.Contains(text, "UNCONFIRMED") && !strings.Contains(text, "NOREPLICAS") {
			t.Errorf("a program was told %q", text)
		}
	}
}

// With min-sync-replicas the programs of the Go libraries see what they see without the setting.
func TestLibrariesSeeNoDifferenceWithTheSetting(t *testing.T) {
	t.Parallel()
	for _, p := range programs[:2] {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			synchronous, _, _ := startSyncSite(t)
			without, with := &recorder{TB: t, site: start(t, peer.StartKvorum)}, &recorder{TB: t, site: synchronous}
			lacks := []string{"restart", "info", "slow log"} // these scenarios notice the replica
			p.run(without, lacks)
			p.run(with, lacks)
			compare(t, without.srv, with.srv, without.lines, with.lines)
		})
	}
}
