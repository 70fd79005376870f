package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// client returns a client of go-redis. Each function of change may change its options.
func client(t *testing.T, c *Cluster, change ...func(*redis.ClusterOptions)) *redis.ClusterClient {
	options := &redis.ClusterOptions{
		Addrs:                      []string{"127.0.0.1:" + strconv.Itoa(c.Masters[0].Port), "127.0.0.1:" + strconv.Itoa(c.Masters[1].Port)},
		ClusterStateReloadInterval: time.Second, // the default of the client is to try a dead master for a minute
	}
	for _, f := range change {
		f(options)
	}
	r := redis.NewClusterClient(options)
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// fill writes keys to all slots' owners, and check reads them again.
func fill(t *testing.T, r *redis.ClusterClient, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		if err := r.Set(context.Background(), "key"+strconv.Itoa(i), i, 0).Err(); err != nil {
			t.Fatalf("SET key%d: %v", i, err)
		}
	}
}

func check(t *testing.T, r *redis.ClusterClient, to int) {
	t.Helper()
	for i := range to {
		v, err := r.Get(context.Background(), "key"+strconv.Itoa(i)).Int()
		for end := time.Now().Add(waitTimeout); err != nil && !errors.Is(err, redis.Nil) && time.Now().Before(end); {
			v, err = r.Get(context.Background(), "key"+strconv.Itoa(i)).Int() // the client has yet to learn who is master
		}
		if err != nil || v != i {
			t.Fatalf("GET key%d: %d (%v)", i, v, err)
		}
	}
}

// moveKey moves one of the keys of fill from a master to another one, and leaves the slot open.
func (c *Cluster) moveKey(from, to int) {
	c.T.Helper()
	a, b := c.Masters[from], c.Masters[to]
	key := ""
	for i := 0; key == "" || slot.Of([]byte(key))*len(c.Masters)/slot.Count != from; i++ {
		key = "key" + strconv.Itoa(i)
	}
	number := strconv.Itoa(slot.Of([]byte(key)))
	b.Must("CLUSTER", "SETSLOT", number, "IMPORTING", a.Ask("CLUSTER", "MYID"))
	a.Must("CLUSTER", "SETSLOT", number, "MIGRATING", b.Ask("CLUSTER", "MYID"))
	if reply := a.Ask("MIGRATE", "127.0.0.1", strconv.Itoa(b.Port), key, "0", "5000"); reply != "OK" {
		c.T.Fatal("MIGRATE: ", reply)
	}
}

// In a ring of kvorum and real nodes any replica takes over from any master: after a crash, when it is
// told to, and when it returns.
//
//kvorum:also peers-long
func TestReplicasTakeOver(t *testing.T) {
	t.Parallel()
	for _, kinds := range [][2]string{{"kkk", "kkk"}, {"krr", "rkr"}, {"rkk", "krk"}} {
		t.Run(kinds[0]+" "+kinds[1], func(t *testing.T) {
			t.Parallel()
			c := Start(t, kinds[0], kinds[1])
			r := client(t, c)
			fill(t, r, 0, 200)
			if kinds == [2]string{"kkk", "kkk"} {
				c.moveKey(0, 1) // the replicas that take over know where the key is
			}
			for i, n := range c.Masters[:2] { // the third one keeps the majority
				c.Until("that the replica has all data", func() bool { return n.Ask("DBSIZE") == c.Replicas[i].Ask("DBSIZE") })
			}
			c.MissSoon()
			old, now := c.Masters[0], c.Replicas[0]
			if err := old.Kill(); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			c.Until("that the replica of the dead master takes over", now.IsMaster)
			t.Logf("a replica is master %d ms after the kill, node timeout %d ms", time.Since(began).Milliseconds(), soon)
			c.AwaitHealthy()
			check(t, r, 200)
			fill(t, r, 200, 300)

			c.Promote(c.Replicas[1], c.Masters[1])
			c.AwaitHealthy()
			check(t, r, 300)
		})
	}
}

// A master has a replica of Redis, and one of kvorum, while a key moves. The stream has nothing that the replica of Redis
// refuses: with this setting it would end.
//
//kvorum:also peers-long
func TestMovesDoNoHarmToRealReplicas(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "kr")
	master, real := c.Masters[0], c.Replicas[1]
	fill(t, client(t, c), 0, 20)
	real.Must("CLUSTER", "REPLICATE", master.ID)
	real.Must("CONFIG", "SET", "propagation-error-behavior", "panic")
	c.Until("that the master has both replicas", func() bool {
		return strings.Count(master.Ask("INFO", "replication"), "state=online") == 2
	})
	c.moveKey(0, 1)
	if v := master.Must("WAIT", "2", "60000"); v.Int != 2 {
		t.Errorf("%d replicas have the stream", v.Int)
	}
	if stats := real.Ask("INFO", "stats"); !strings.Contains(stats, "unexpected_error_replies:0") {
		t.Errorf("the stream has led to errors: %s", stats)
	}
}

// redis-cli creates a cluster, checks it, and moves slots from and to kvorum, while a client goes on.
//
//kvorum:also peers-long
func TestRedisCliManagesTheRing(t *testing.T) {
	t.Parallel()
	cli := need.Program(t, "redis-cli")
	c := &Cluster{T: t}
	args := []string{"--cluster", "create"}
	for _, kind := range "krk" {
		n := StartNode(t, kind == 'k')
		c.Masters = append(c.Masters, n)
		args = append(args, "127.0.0.1:"+strconv.Itoa(n.Port))
	}
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(cli, args...).CombinedOutput()
		if err != nil || strings.Contains(string(out), "[ERR]") {
			t.Fatalf("redis-cli %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run(append(args, "--cluster-yes")...)
	c.AwaitHealthy()
	r := client(t, c)
	fill(t, r, 0, 1000)
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
			key := "key" + strconv.Itoa(i%1000)
			if v, err := r.Get(context.Background(), key).Int(); err != nil || v != i%1000 {
				done <- fmt.Errorf("GET %s during a move: %d (%w)", key, v, err)
				return
			}
		}
	}()
	for _, move := range [][2]int{{0, 1}, {1, 2}, {2, 0}} {
		from, to := c.Masters[move[0]], c.Masters[move[1]]
		run("--cluster", "reshard", "127.0.0.1:"+strconv.Itoa(from.Port), "--cluster-from", from.ID, "--cluster-to", to.ID, "--cluster-slots", "300", "--cluster-yes")
		settled(c, 3) // packets from before the last slot has moved can still be on their way
	}
	close(stop)
	if err := <-done; err != nil {
		t.Error(err)
	}
	if out := run("--cluster", "check", "127.0.0.1:"+strconv.Itoa(c.Masters[1].Port)); !strings.Contains(out, "All 16384 slots covered") {
		t.Error(out)
	}
	check(t, r, 1000)
}

// A master that is killed and starts again at once serves its slots again. Its AOF has lost the end, as after a power
// failure, and its replica gives this part back.
//
//kvorum:also peers-long
func TestNodesComeBack(t *testing.T) {
	t.Parallel()
	c := Start(t, "krk", "krk", "--appendonly", "yes")
	r := client(t, c)
	fill(t, r, 0, 100)
	back := c.Masters[0]
	keys := back.Ask("DBSIZE")
	c.Until("that the replica has all data", func() bool { return c.Replicas[0].Ask("DBSIZE") == keys })
	if err := back.Kill(); err != nil {
		t.Fatal(err)
	}
	logs, err := filepath.Glob(filepath.Join(filepath.Dir(back.Sock()), "appendonlydir", "*.incr.aof"))
	if err != nil || len(logs) != 1 {
		t.Fatal(logs, err)
	}
	info, err := os.Stat(logs[0])
	if err == nil {
		err = os.Truncate(logs[0], info.Size()/2)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := back.StartAgain(); err != nil {
		t.Fatal(err)
	}
	c.Until("that the node is back with its ID", func() bool { return back.Ask("CLUSTER", "MYID") == back.ID }) // a node that loads its data replies an error
	c.Until("that the master has the lost keys back", func() bool { return back.Ask("DBSIZE") == keys })        // a master serves reads while it still fetches the lost keys
	c.AwaitHealthy()
	check(t, r, 100)
}
