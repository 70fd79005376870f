package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/internal/acked"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
	"kvorum/test/talk"
)

// counters are clients that count up keys of their own in pipelines, transactions and scripts, and read them in between.
type counters struct {
	t      *testing.T
	rounds []atomic.Int64 // rounds that each client has finished
	unsure atomic.Int64   // writes whose error said that they may have been executed
	mayLag bool           // a master fails, so its successor may lack the newest writes
	stop   atomic.Bool
	all    sync.WaitGroup
}

const keysPerCounter = 12

func startCounters(t *testing.T, d *deployment, mayLag bool) *counters {
	cs := &counters{t: t, rounds: make([]atomic.Int64, 3), mayLag: mayLag}
	for i := range cs.rounds {
		c := connect(t, d.sock)
		cs.all.Go(func() {
			values := make([]acked.Counter, keysPerCounter)
			for !cs.stop.Load() && cs.round(c, i, values) {
				cs.rounds[i].Add(1)
			}
		})
	}
	t.Cleanup(cs.end)
	cs.awaitProgress()
	return cs
}

func (cs *counters) end() {
	cs.stop.Store(true)
	cs.all.Wait()
}

// awaitProgress waits until every client has used all its keys again.
func (cs *counters) awaitProgress() {
	cs.t.Helper()
	for i := range cs.rounds {
		before := cs.rounds[i].Load()
		wait.For(cs.t, "clients go on", func() bool { return cs.rounds[i].Load() > before+2 || cs.t.Failed() })
	}
}

// round counts each key up once, in one pipeline, and reports whether all was right.
func (cs *counters) round(c *peer.Conn, client int, values []acked.Counter) bool {
	var out bytes.Buffer
	mget := []string{"MGET"}
	for k := range values {
		key := fmt.Sprint("counter:", client, ":", k)
		values[k].Send()
		mget = append(mget, key)
		switch k % 4 {
		case 0:
			out.Write(slices.Concat(request("MULTI"), request("INCR", key), request("EXEC")))
		case 1:
			out.Write(request("EVAL", "return redis.call('INCR', KEYS[1])", "1", key))
		default:
			out.Write(request("INCR", key))
		}
	}
	err := c.Send(append(out.Bytes(), request(mget...)...))
	var replies []string
	for range len(values) + 2*len(values)/4 + 1 {
		var raw []byte
		if err == nil {
			raw, err = c.Reply()
		}
		if v, _ := peer.Parse(raw); string(raw) != "+OK\r\n" && string(raw) != "+QUEUED\r\n" {
			replies = append(replies, strings.Trim(talk.Flat(v), "[]"))
		}
	}
	if err != nil {
		cs.t.Errorf("client %d: %v", client, err)
		return false
	}
	read := strings.Fields(replies[len(values)])
	if len(read) != len(values) || read[0][0] == '-' {
		cs.t.Errorf("client %d: MGET: %s", client, replies[len(values)])
		return false
	}
	for k := range values {
		now, _ := strconv.ParseInt(read[k], 10, 64) // a missing key is 0
		if err := cs.check(&values[k], replies[k], now); err != nil {
			cs.t.Errorf("client %d, key %d: INCR replies %s, and MGET reads %d: %v", client, k, replies[k], now, err)
		}
	}
	return !cs.t.Failed()
}

// check verifies the reply to an increment, and the value that was read behind it.
func (cs *counters) check(counter *acked.Counter, reply string, now int64) error {
	var findings []error
	switch n, err := strconv.ParseInt(reply, 10, 64); {
	case strings.Contains(reply, "the command may have been executed"):
		cs.unsure.Add(1)
	case err != nil:
		return err
	case now > n:
		return acked.Doubled
	default:
		findings = append(findings, counter.Acknowledge(n))
	}
	findings = append(findings, counter.Check(now))
	if cs.mayLag {
		findings = slices.DeleteFunc(findings, func(err error) bool { return errors.Is(err, acked.Lost) })
	} else {
		counter.Settle(now)
	}
	return errors.Join(findings...)
}

// bystanders are clients whose sessions have to outlive a failover.
type bystanders struct {
	c, subscriber, waiter, writer, watcher, cache client
	lost, kept                                    string // keys of the master that fails, and of another one
}

func startBystanders(t *testing.T, d *deployment, failing, staying int) *bystanders {
	b := &bystanders{c: d.client(t), subscriber: d.client(t), waiter: d.client(t), watcher: d.client(t), cache: d.client(t)}
	b.lost, b.kept = b.c.keyAt("key", failing), b.c.keyAt("key", staying)
	b.subscriber.Want("SUBSCRIBE "+b.lost, "[subscribe "+b.lost+" 1]")
	b.waiter.Say("BLPOP {" + b.lost + "}l {" + b.kept + "}l 0")
	b.c.awaitWaiting(1)
	b.writer = d.client(t)
	b.writer.Want("SET {"+b.lost+"}written 1", "OK")
	b.writer.Say("WAIT 5 0")
	b.c.awaitWaiting(2)
	b.watcher.Want("WATCH "+b.lost, "OK")
	b.cache.Ask("HELLO 3")
	b.cache.Want("CLIENT TRACKING on", "OK")
	b.c.Want("SET "+b.lost+" before", "OK")
	b.c.Want("WAIT 1 0", "1")
	b.c.Want("SET {"+b.lost+"}unsafe 1", "OK")
	return b
}

// check is called after the failover.
func (b *bystanders) check() {
	b.c.T.Helper()
	b.c.Want("WAIT 0 0", "0") // the new master may lack the write
	b.c.Want("GET "+b.lost, "before")
	b.subscriber.wantClosed()
	b.c.Want("RPUSH {"+b.lost+"}l a", "1")
	b.waiter.WantNext("[{" + b.lost + "}l a]")
	b.writer.WantNext("0")
	b.watcher.Want("MULTI", "OK")
	b.watcher.Want("SET "+b.lost+" wrong", "QUEUED")
	b.watcher.Want("EXEC", "nil")
	b.cache.WantNext("[invalidate nil]")
}

// A master under Sentinels is killed. Clients of the proxy get no error but for writes that were on their way.
func TestFailoverWithSentinels(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kk", "rk"}})
	for _, s := range r.Sentinels {
		s.Ask("SENTINEL", "SET", sentineltest.Name(1), "down-after-milliseconds", "600000")
	}
	d, old := behindSentinels(t, r, longTimeout), r.Nodes[0][0]
	b := startBystanders(t, d, old.Port, r.Nodes[1][0].Port)
	cs := startCounters(t, d, true)
	if err := old.Kill(); err != nil {
		t.Fatal(err)
	}
	r.AwaitSwitch(0, old)
	cs.awaitProgress()
	cs.end()
	b.check()
}

// In a cluster, slots move in both ways and a master hands over: clients of the proxy get no error, and no write is lost or
// executed twice. Then a master is killed.
func TestClusterChanges(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkr", "kkk", "--cluster-node-timeout", "600000")
	d := behindCluster(t, c, longTimeout)
	reader := d.client(t)
	var keys []string
	for i := range 300 {
		keys = append(keys, fmt.Sprint("stays", i))
	}
	reader.Want("MSET "+strings.Join(keys, " v ")+" v", "OK")
	shardChannel := reader.keyAt("channel", c.Masters[0].Port)
	subscriber := d.client(t)
	subscriber.Ask("SSUBSCRIBE " + shardChannel)
	cs := startCounters(t, d, false)

	move := func(from, to *cluster.Node, slots int) {
		t.Helper()
		out, err := exec.Command(peer.Binary(t), "cluster", "reshard", fmt.Sprintf("%s:%d", from.Host, from.Port),
			"--from", from.ID, "--to", to.ID, "--slots", fmt.Sprint(slots), "--yes").CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		c.AwaitHealthy()
		cs.awaitProgress()
	}
	for k := range keysPerCounter { // key by key, with a pause while the slot is open
		moveSlotOf(t, c, fmt.Sprint("counter:0:", k), cs.awaitProgress)
	}
	steps := 0
	found := scanAll(t, reader.Conn, func() {
		steps++
		if steps == 10 {
			move(c.Masters[1], c.Masters[0], 2000)
		}
	})
	if missed := slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(found, key) }); len(missed) > 0 {
		t.Errorf("SCAN has missed %v", missed)
	}
	moveSlotOf(t, c, shardChannel, func() {})
	reader.AwaitIs("SPUBLISH "+shardChannel+" hello", "1")
	subscriber.WantNext("[smessage " + shardChannel + " hello]")
	if n := cs.unsure.Load(); n > 0 {
		t.Errorf("%d writes got an error while slots moved", n)
	}

	c.Promote(c.Replicas[1], c.Masters[1])
	c.AwaitHealthy()
	cs.awaitProgress()
	cs.end()

	b := startBystanders(t, d, c.Masters[0].Port, c.Masters[2].Port)
	if err := c.Masters[0].Kill(); err != nil {
		t.Fatal(err)
	}
	reader.Say("GET " + b.lost)
	c.Replicas[0].Must("CLUSTER", "FAILOVER", "TAKEOVER")
	reader.WantNext("before")
	b.check()
}

// moveSlotOf moves the slot of a key to another master, key by key. meanwhile is called before and after the keys have moved.
func moveSlotOf(t *testing.T, c *cluster.Cluster, key string, meanwhile func()) {
	t.Helper()
	slot := fmt.Sprint(c.Masters[0].Must("CLUSTER", "KEYSLOT", key).Int)
	at := slices.IndexFunc(c.Masters, func(n *cluster.Node) bool { v, err := n.Do("EXISTS", key); return err == nil && !v.IsError() })
	from, to := c.Masters[at], c.Masters[(at+1)%len(c.Masters)]
	to.Must("CLUSTER", "SETSLOT", slot, "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", slot, "MIGRATING", to.ID)
	meanwhile()
	for _, k := range from.Must("CLUSTER", "GETKEYSINSLOT", slot, "100").Elems {
		from.Must("MIGRATE", to.Host, fmt.Sprint(to.Port), string(k.Str), "0", "60000")
	}
	meanwhile()
	to.Must("CLUSTER", "SETSLOT", slot, "NODE", to.ID)
	for _, n := range c.Masters {
		n.Must("CLUSTER", "SETSLOT", slot, "NODE", to.ID)
	}
	c.AwaitHealthy()
}

// Requests for a master that nobody replaces wait for the pool's timeout. Afterwards they get their error at once, and other keys work.
func TestMasterThatStaysAway(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "", "--cluster-node-timeout", "600000")
	d := behindCluster(t, c, "timeout: 1000")
	first := d.client(t)
	first.AwaitIs("EXISTS a b c d e f", "0")
	lost, kept := first.keyAt("key", c.Masters[1].Port), first.keyAt("key", c.Masters[0].Port)
	first.AwaitIs("SET "+lost+" 0", "OK")
	if err := c.Masters[1].Pause(); err != nil {
		t.Fatal(err)
	}
	first.Want("GET "+lost, "-ERR ")
	// If each of these requests waited for the timeout, the test would not end in time.
	const requests = 2000
	for range requests {
		first.Want("INCR "+lost, "-ERR no connection to server")
	}
	first.AwaitIs("SET "+kept+" 1", "OK")
	if err := c.Masters[1].Resume(); err != nil {
		t.Fatal(err)
	}
	first.AwaitIs("GET "+lost, "0")
}

// Replicas answer reads if the operator wants that, and the master does again when they are gone.
func TestReadsFromReplicas(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "krk", "kkr", "--cluster-node-timeout", "600000")
	d := behindCluster(t, c, longTimeout, "read_from: replicas", "replica_lag_max: 60000")
	for i, replica := range c.Replicas {
		reader, other := d.client(t), d.client(t)
		key := reader.keyAt("key", c.Masters[i].Port)
		reader.Say("SET " + key + " new")
		reader.Say("STRLEN " + key)
		reader.WantNext("OK")
		reader.Next()
		reader.Want("WAIT 1 0", "1")
		wait.For(t, "the replica answers", func() bool {
			reader.Want("GET "+key, "new")
			return strings.Contains(replica.Ask("INFO", "commandstats"), "cmdstat_get:")
		})
		if err := replica.Pause(); err != nil {
			t.Fatal(err)
		}
		if err := reader.Send(slices.Concat(request("GET", key), request("SET", key, "later"), request("SET", key, "new"))); err != nil {
			t.Fatal(err)
		}
		other.Want("PING", "PONG")
		if sets := c.Masters[i].Ask("INFO", "commandstats"); !strings.Contains(sets, "cmdstat_set:calls=2,") { // one is that of WAIT
			t.Errorf("a write has overtaken a read that waits at a replica:\n%s", sets)
		}
		if err := replica.Kill(); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"new", "OK", "OK"} {
			reader.WantNext(want)
		}
		reader.Want("GET "+key, "new")
	}
}
