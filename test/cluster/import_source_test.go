package cluster

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// Sentinels tell which server is the master, and a name that they do not know is refused.
//
//kvorum:also peers-long
func TestImportAsksSentinels(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	from, _ := standalone(t, false)
	names := writeValues(t, from)
	sentinel := &Node{Node: deploy.Spec{Ours: true}.Sentinel(t, deploy.Monitor("mymaster", from.Host, from.Port, 1)...)}
	silent := "127.0.0.1:" + strconv.Itoa(peer.ReservePort(t))
	args := []string{"import", c.Masters[0].address(), "--from-sentinels", silent + "," + sentinel.address(), "--copy", "--from-master"}
	if out, status := manage(t, true, append(args, "nobody")...); status != 1 || !strings.Contains(out, "No Sentinel tells the address") {
		t.Errorf("an unknown name: status %d\n%s", status, out)
	}
	mustManage(t, true, append(args, "mymaster")...)
	sameKeys(t, from, 0, names[0], c)
}

// Counter is a number that clients increase without a pause.
type counter struct {
	name  string
	steps atomic.Int64
}

// increase has clients increase counters until end is called, which returns their error.
func increase(t *testing.T, do func(ctx context.Context, key string) error, count int) (counters []*counter, end func()) {
	stop, done := make(chan struct{}), make(chan error, 6)
	for i := range count {
		counters = append(counters, &counter{name: "counter" + strconv.Itoa(i)})
	}
	for w := range cap(done) {
		go func() {
			for i := w; ; i++ {
				select {
				case <-stop:
					done <- nil
					return
				default:
				}
				c := counters[i%count]
				if err := do(context.Background(), c.name); err != nil {
					done <- err
					return
				}
				c.steps.Add(1)
			}
		}()
	}
	return counters, func() {
		close(stop)
		for range cap(done) {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}
}

// Every master of a cluster is a source. Writes that were acknowledged during the copy are in the new cluster.
//
//kvorum:also peers-long
func TestImportOfACluster(t *testing.T) {
	t.Parallel()
	source, c := Start(t, "rkr", ""), Start(t, "krk", "")
	r := client(t, source)
	fill(t, r, 0, 3000)
	if out, status := manage(t, true, "import", c.Masters[0].address(), "--from", c.Masters[1].address(), "--copy"); status != 1 || !strings.Contains(out, "the cluster itself") {
		t.Errorf("a cluster as its own source: status %d\n%s", status, out)
	}
	counters, end := increase(t, func(ctx context.Context, key string) error { return r.Incr(ctx, key).Err() }, 100)
	before := make([]int64, len(counters))
	for i, one := range counters {
		before[i] = one.steps.Load()
	}
	mustManage(t, true, "import", c.Masters[0].address(), "--from", source.Masters[1].address(), "--copy")
	end()
	copied := client(t, c)
	check(t, copied, 3000)
	for i, one := range counters {
		n, err := copied.Get(context.Background(), one.name).Int64()
		if errors.Is(err, redis.Nil) {
			err = nil // nobody had counted yet
		}
		if err != nil || n < before[i] || n > one.steps.Load() {
			t.Errorf("%s: %d (%v) is not between %d and %d", one.name, n, err, before[i], one.steps.Load())
		}
	}
}

// While keys move into a cluster, clients write to every database of the source, or to every node. Each write that was
// acknowledged is in the cluster, or it came later and is still in the source, which the command tells.
func TestMovingLosesNoWrite(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) (from *Node, clients []redis.Cmdable){
		"databases of kvorum":       func(t *testing.T) (*Node, []redis.Cmdable) { return databases(t, true) },
		"databases of redis-server": func(t *testing.T) (*Node, []redis.Cmdable) { return databases(t, false) },
		"cluster": func(t *testing.T) (*Node, []redis.Cmdable) {
			c := Start(t, "krk", "", "--io-threads", "4")
			return c.Masters[1], []redis.Cmdable{client(t, c)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kr", "")
			from, clients := start(t)
			ctx := context.Background()
			for i := range 3000 {
				clients[i%len(clients)].Set(ctx, "key"+strconv.Itoa(i), i, 0)
			}
			of := func(key string) redis.Cmdable { return clients[int(key[len(key)-1])%len(clients)] }
			counters, end := increase(t, func(ctx context.Context, key string) error { return of(key).Incr(ctx, key).Err() }, 1000)
			out, status := manage(t, true, "import", c.Masters[0].address(), "--from", from.address(), "--databases", "all")
			end()
			if status != 0 || !strings.Contains(out, "*** Clients still write to ") {
				t.Fatalf("status %d\n%s", status, out[max(0, len(out)-2000):])
			}
			moved := client(t, c)
			check(t, moved, 3000)
			for _, one := range counters {
				there, _ := moved.Get(ctx, one.name).Int64()       // 0 if there is no such key
				here, _ := of(one.name).Get(ctx, one.name).Int64() // 0 if there is no such key
				if there+here != one.steps.Load() {
					t.Errorf("%s: %d in the cluster and %d in the source are not %d", one.name, there, here, one.steps.Load())
				}
			}
		})
	}
}

// databases starts a server and returns clients that use different databases of the server.
func databases(t *testing.T, ours bool) (from *Node, clients []redis.Cmdable) {
	from, first := standalone(t, ours, "--io-threads", "4")
	clients = append(clients, first)
	for _, db := range []int{3, 9, 15} {
		r := redis.NewClient(&redis.Options{Addr: from.address(), DB: db})
		t.Cleanup(func() { _ = r.Close() })
		clients = append(clients, r)
	}
	return from, clients
}

// An import that is killed at any moment can be continued. The cluster then has what the server has, and the keys that
// the cluster had before are as they were.
func TestInterruptedImportGoesOn(t *testing.T) {
	t.Parallel()
	c := Start(t, "kr", "")
	from, r := standalone(t, false)
	ctx := context.Background()
	const count = 200000
	from.Must("DEBUG", "POPULATE", strconv.Itoa(count))
	copied := client(t, c)
	copied.Set(ctx, "own", "stays", 0)
	args := []string{"import", c.Masters[0].address(), "--from", from.address(), "--copy"}
	if out, status := manage(t, true, append(args, "--resume")...); status != 1 || !strings.Contains(out, "Leave out --resume") {
		t.Errorf("nothing to continue: status %d\n%s", status, out)
	}
	for _, part := range []int64{1, count / 3, count / 2} {
		cmd := exec.Command(peer.Binary(t), append([]string{"cluster"}, args...)...)
		cmd.Env = environment(t)
		if part > 1 {
			cmd.Args = append(cmd.Args, "--resume")
		}
		var errOut, out strings.Builder
		cmd.Stdout, cmd.Stderr = &out, &errOut
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		wait.For(t, "that some keys are copied", func() bool { return keys(c) > part })
		if part == 1 {
			_ = cmd.Process.Kill() // the import may have ended
			_ = cmd.Wait()
			continue
		}
		_ = cmd.Process.Signal(os.Interrupt) // the import may have ended
		if err := cmd.Wait(); err == nil || !strings.Contains(out.String(), "*** Interrupted after ") {
			t.Errorf("Ctrl-C: %v, %s%s", err, out.String()[max(0, out.Len()-500):], errOut.String())
		}
	}
	if out, status := manage(t, true, args...); status != 1 || !strings.Contains(out, "--resume continues it") {
		t.Errorf("an import that is begun again: status %d\n%s", status, out)
	}
	for i := range 1000 { // the server goes on meanwhile
		r.Del(ctx, "key:"+strconv.Itoa(i))
		r.Set(ctx, "key:"+strconv.Itoa(1000+i), "new", time.Hour)
		r.Set(ctx, "added"+strconv.Itoa(i), i, 0)
	}
	out, status := manage(t, true, append(args, "--resume")...)
	if status != 0 {
		t.Fatalf("status %d\n%s", status, out[max(0, len(out)-2000):])
	}
	if keys(c) != count+1 {
		t.Errorf("the cluster has %d keys, not %d", keys(c), count+1)
	}
	if v := copied.Get(ctx, "own").Val(); v != "stays" {
		t.Errorf("the key that the cluster had before is %q", v)
	}
	sameKeys(t, from, 0, []string{"key:1000", "key:1999", "key:2000", "key:199999", "added0", "added999"}, c)
}

// Somebody who writes to the cluster during an import spoils keys. The import finds and names them.
func TestImportNamesDifferences(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	from, r := standalone(t, false)
	copied := client(t, c)
	_, end := increase(t, func(ctx context.Context, _ string) error { return copied.Set(ctx, "key5", "wrong", 0).Err() }, 1)
	defer end()
	out, status := "", 0
	wait.For(t, "that somebody writes between the copy of a key and the last look at it", func() bool {
		for i := range 100 {
			r.Set(context.Background(), "key"+strconv.Itoa(i), i, 0)
		}
		out, status = manage(t, true, "import", c.Masters[0].address(), "--from", from.address(), "--replace")
		return status != 0
	})
	if status != 1 || !strings.Contains(out, "key5: the values differ") || !strings.Contains(out, "1 keys differ") {
		t.Errorf("status %d\n%s", status, out)
	}
	if from.Must("DBSIZE").Int != 100 {
		t.Error("the server was emptied although a key differs")
	}
}
