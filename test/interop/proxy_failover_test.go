package interop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"kvorum/internal/acked"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
)

// tally has what the libraries were told about the keys that they count up. Each key has one writer.
type tally struct {
	t *testing.T

	counters sync.Map // *acked.Counter by key
}

func (y *tally) counter(key string) *acked.Counter {
	counter, _ := y.counters.LoadOrStore(key, new(acked.Counter))
	return counter.(*acked.Counter)
}

// add takes the outcome of an INCR: the new value, or the text of an error. Libraries retry by themselves, so an increment may be doubled.
func (y *tally) add(key, outcome string) {
	n, err := strconv.ParseInt(outcome, 10, 64)
	if err == nil {
		y.counter(key).Send()
		err = y.counter(key).Acknowledge(n)
	}
	if err != nil && !errors.Is(err, acked.Doubled) && !mayFail.MatchString(outcome) {
		y.t.Errorf("%s: %v", key, err)
	}
}

// mayFail matches the errors that a program may see: a write was on its way to the killed master, or the library's own
// time limit has passed on a busy machine.
var mayFail = regexp.MustCompile(`(?i)may have been executed|timeout|deadline exceeded|^$`)

// awaitProgress waits until each key has been counted up a few more times.
func (y *tally) awaitProgress(keys []string) {
	y.t.Helper()
	for _, key := range keys {
		before := y.counter(key).Value()
		wait.For(y.t, "that "+key+" grows", func() bool { return y.counter(key).Value() > before+2 || y.t.Failed() })
	}
}

// countInGo counts up keys in turn until the end of the test.
func (y *tally) countInGo(keys []string, incr func(ctx context.Context, key string) (int64, error)) {
	turn := 0
	count(y.t, func(ctx context.Context) error {
		key := keys[turn%len(keys)]
		turn++
		n, err := incr(ctx, key)
		if err == nil {
			y.add(key, fmt.Sprint(n))
		} else if ctx.Err() == nil {
			y.add(key, err.Error())
		}
		return err
	})
}

// countInNode runs node/count.mjs until the end of the test.
func (y *tally) countInNode(library string, port int, keys []string) {
	cmd := exec.Command(node(y.t), append([]string{filepath.Join("node", "count.mjs"), library, strconv.Itoa(port)}, keys...)...)
	problems := &child.Log{}
	cmd.Stderr = problems
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		y.t.Fatal(err)
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			key, outcome, _ := strings.Cut(lines.Text(), " ")
			y.add(key, outcome)
		}
	})
	y.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
		if y.t.Failed() {
			y.t.Logf("%s: %s", library, problems.Tail())
		}
	})
}

// countWithAll has each library count up one key on each of three masters, and returns all keys.
func (y *tally) countWithAll(s *site) (all []string) {
	keysOf := func(library string) []string {
		keys := []string{"{b}" + library, "{c}" + library, "{a}" + library}
		all = append(all, keys...)
		return keys
	}
	g := redis.NewClient(&redis.Options{Addr: s.addr()})
	y.t.Cleanup(func() { _ = g.Close() })
	y.countInGo(keysOf("go-redis"), func(ctx context.Context, key string) (int64, error) { return g.Incr(ctx, key).Result() })

	u, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{s.addr()}})
	if err != nil {
		y.t.Fatal(err)
	}
	y.t.Cleanup(u.Close)
	y.countInGo(keysOf("rueidis"), func(ctx context.Context, key string) (int64, error) {
		return u.Do(ctx, u.B().Incr().Key(key).Build()).AsInt64()
	})

	if hasNode(y.t) {
		y.countInNode("ioredis", s.port, keysOf("ioredis"))
		y.countInNode("node-redis", s.port, keysOf("node-redis"))
	}
	return all
}

// Each library, with its default settings and the address of a proxy, counts up keys while a slot moves between two
// masters and the third master is killed. No confirmed write is lost, and no library sees anything of the cluster.
func TestLibrariesCountThroughProxy(t *testing.T) {
	t.Parallel()
	c := steadyCluster(t, "kkk")
	from, to, killed := c.Masters[0], c.Masters[1], c.Masters[2]
	y := &tally{t: t}
	keys := y.countWithAll(proxyOfCluster(t, c))
	y.awaitProgress(keys)
	for i, master := range c.Masters {
		master.Must("GET", keys[i]) // a master that lacks the slot would answer MOVED
	}

	slot := fmt.Sprint(from.Must("CLUSTER", "KEYSLOT", keys[0]).Int)
	to.Must("CLUSTER", "SETSLOT", slot, "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", slot, "MIGRATING", to.ID)
	moving := from.Must("CLUSTER", "GETKEYSINSLOT", slot, "100").Elems
	for i, key := range moving {
		from.Must("MIGRATE", to.Host, fmt.Sprint(to.Port), string(key.Str), "0", "60000")
		if i == 0 {
			replace(t, killed, c.Replicas[2])
		}
		y.awaitProgress(keys)
	}
	for _, n := range []*cluster.Node{to, from, c.Replicas[2]} {
		n.Must("CLUSTER", "SETSLOT", slot, "NODE", to.ID)
	}
	y.awaitProgress(keys)
}

// replace kills a master and promotes its replica. The master stops executing writes until the replica has all of them,
// because replication alone may lose the newest ones.
func replace(t *testing.T, master, replica *cluster.Node) {
	t.Helper()
	number := func(n *cluster.Node, field string) int {
		v, _ := strconv.Atoi(infoField(n.Ask("INFO"), field))
		return v
	}
	master.Must("CLIENT", "PAUSE", "600000", "WRITE")
	wait.For(t, "that a write waits at the master", func() bool { return number(master, "blocked_clients") > 0 })
	written := number(master, "master_repl_offset")
	wait.For(t, "that the replica has all writes", func() bool { return number(replica, "master_repl_offset") >= written })
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	replica.Must("CLUSTER", "FAILOVER", "TAKEOVER")
	wait.For(t, "that the replica is a master", replica.IsMaster)
}
