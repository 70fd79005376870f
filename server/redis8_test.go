package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/server/servertest"
)

const asRedis8 = "announce-version 8.8.0"

// encodeAll encodes requests that are separated by |.
func encodeAll(requests string) (stream string) {
	for request := range strings.SplitSeq(requests, "|") {
		stream += command(strings.Fields(request)...)
	}
	return stream
}

// replyLine returns the reply to a request on one line.
func replyLine(c *servertest.Conn, request string) string {
	return strings.Join(strings.Fields(c.Do(strings.Fields(request)...)), " ")
}

// dirWithAOF returns a directory whose AOF has the requests.
func dirWithAOF(t *testing.T, requests string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "appendonly.aof"), []byte(encodeAll(requests)), 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// startLoneNode starts a cluster node with an AOF, and gives it the slot of {shop}.
func startLoneNode(t *testing.T, dir string, lines ...string) *servertest.Conn {
	c := servertest.Start(t, append(lines, "cluster-enabled yes", "cluster-require-full-coverage no", "bind 127.0.0.1", "dir "+dir, "appendonly yes",
		fmt.Sprint("port ", freePort(t)), fmt.Sprint("cluster-port ", freePort(t)))...).Dial()
	awaitField(t, c, "loading", "0")
	c.Do("CLUSTER", "ADDSLOTS", c.Do("CLUSTER", "KEYSLOT", "shop")[1:]) // fails if the node has taken the slot with its keys
	await(t, func() bool { return c.Do("EXISTS", "shop") == ":0" })
	return c
}

const (
	shopItems = "SADD {shop}all 1 2|HSET {shop}1 name lamp price 30|HSET {shop}2 name mug price 5"
	shopPage  = "SORT {shop}all BY {shop}*->price GET {shop}*->name STORE {shop}page"
)

func TestClusterSortsByPatternsOfOneSlot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startLoneNode(t, dir, asRedis8)
	doAll(t, c, shopItems+"|"+shopPage+"|WAITAOF 1 0 0")
	c.Want(`"mug"`, "LINDEX", "{shop}page", "0")
	aof, err := os.ReadFile(filepath.Join(dir, "appendonlydir", "appendonly.aof.1.incr.aof"))
	if err != nil || !strings.Contains(string(aof), encodeAll("RPUSH {shop}page mug lamp")) {
		t.Errorf("an older node cannot load the result from %q (%v)", aof, err)
	}

	for _, pattern := range []string{"#", "shop", "{shop}", "{shop}?*", "a}{shop}*", "a->{shop}*"} {
		doAll(t, c, "SORT {shop}all GET "+pattern)
	}
	for _, pattern := range []string{"", "x", "shop*", "{other}*", "*{shop}", "{sh*p}", "a?{shop}*", "a[{shop}*", `a\{shop}*`, "{}{shop}*", "{shop*"} {
		c.Want("-ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.", "SORT", "{shop}all", "GET", pattern)
	}

	doAll(t, c, "RPUSH {shop}long"+strings.Repeat(" 1", 5000)+" 2")
	c.Want(c.Do("LRANGE", "{shop}page", "0", "-1"), strings.Fields("SORT {shop}long BY {shop}*->price GET {shop}*->name LIMIT 0 2")...)
}

func TestClusterReplaysSortPatternsThatClientsMayNotUse(t *testing.T) {
	t.Parallel()
	c := startLoneNode(t, dirWithAOF(t, shopItems+"|"+shopPage))
	c.Want(`"mug"`, "LINDEX", "{shop}page", "0")
	c.Want("-ERR BY option of SORT denied in Cluster mode.", strings.Fields(shopPage)...)
}

// Redis 7.0, Redis 8.8 or Valkey 9.1 propagates each of these writes in a form that is an error for our clients.
func TestChecksForClientsDropNoPropagatedWrite(t *testing.T) {
	t.Parallel()
	const early, late = "9000000000000", "9900000000000"
	cases := []struct{ setup, write, read, want string }{
		{"SET a 1", "SET a 2 IFEQ 1 XX", "GET a", `"2"`},
		{"DEL b", "SET b 2 IFNE 1 NX", "GET b", `"2"`},
		{"DEL c", "MSETEX 1 c 2 EX 99 PXAT " + late, "PEXPIRETIME c", ":" + late},
		{"RPUSH d x y x", "LREM d -9223372036854775808 x", "LLEN d", ":1"},
		{"RPUSH e x y", "LSET e 4294967297 z", "LINDEX e 1", `"z"`},
		{"RPUSH f 1 1e-310", "SORT f STORE f", "LINDEX f 1", `"1"`},
		{"HSET g x 1 y 1|HPEXPIREAT g " + late + " FIELDS 1 x", "HPEXPIREAT g " + early + " XX LT FIELDS 2 x y", "HPEXPIRETIME g FIELDS 2 x y", "*2 :" + early + " :-1"},
		{"HSET h x 1 y 1|HPEXPIREAT h " + early + " FIELDS 1 x", "HPEXPIREAT h " + late + " GT XX FIELDS 2 x y", "HPEXPIRETIME h FIELDS 2 x y", "*2 :" + late + " :-1"},
		{"DEL i", "HSETEX i EX 99 PXAT " + late + " FIELDS 1 x 1", "HPEXPIRETIME i FIELDS 1 x", "*1 :" + late},
		{"HSET j x 1 y 1", "HGETDEL j FIELD 1 x", "HLEN j", ":1"},
	}
	requests := "SELECT 0"
	for _, one := range cases {
		requests += "|" + one.setup + "|" + one.write
	}
	requests += "|SET last 1"

	m := newScripted(t)
	replica := servertest.Start(t, asRedis8, "replicaof 127.0.0.1 "+m.port()).Dial()
	m.giveAll(0)
	fmt.Fprint(m.conn, encodeAll(requests))
	loaded := servertest.Start(t, asRedis8, "appendonly yes", "dir "+dirWithAOF(t, requests)).Dial()
	for _, c := range []*servertest.Conn{loaded, replica} {
		await(t, func() bool { return c.Do("EXISTS", "last") == ":1" })
		for _, one := range cases {
			if have := replyLine(c, one.read); have != one.want {
				t.Errorf("after %s: %s, not %s", one.write, have, one.want)
			}
		}
	}
	for _, one := range cases {
		if reply := loaded.Do(strings.Fields(one.write)...); !strings.HasPrefix(reply, "-ERR") {
			t.Errorf("a client's %s: %s", one.write, reply)
		}
	}
}

func TestReplicaForgetsExpiredProducerRequests(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port()).Dial()
	m.giveAll(0)
	fmt.Fprint(m.conn, encodeAll("SELECT 0|XADD s IDMP p old 1-1 f v|XADD s IDMP p new 9000000000000-1 f v"))
	await(t, func() bool {
		return strings.Contains(replyLine(c, "XINFO STREAM s"), `"iids-tracked" :1 "iids-added" :2`)
	})
}

func TestLoadingNodeShowsTheClusterAsRedis8(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	p := launch(t, dir, "--save", "")
	doAll(t, dial(t, dir), "DEBUG POPULATE 20000 key 100|SAVE")
	p.signal(t, syscall.SIGTERM)
	p.exit(t)
	launch(t, dir, "--key-load-delay", "5000", "--cluster-enabled", "yes", "--bind", "127.0.0.1",
		"--port", strconv.Itoa(freePort(t)), "--cluster-port", strconv.Itoa(freePort(t)))
	c := dial(t, dir)
	const loading = "-LOADING Redis is loading the dataset in memory"
	c.Want(loading, "CLUSTER", "NODES")

	doAll(t, c, "CONFIG SET "+asRedis8+"|CLUSTER NODES|CLUSTER LINKS|CLUSTER MYSHARDID|CLUSTER KEYSLOT k")
	id := c.Str("CLUSTER", "MYID")
	doAll(t, c, "CLUSTER REPLICAS "+id+"|CLUSTER SLAVES "+id+"|CLUSTER COUNT-FAILURE-REPORTS "+id)
	for _, want := range []string{"cluster_state:fail", "cluster_slot_migration_active_tasks:0", "cluster_slot_migration_active_trim_running:0"} {
		if info := c.Str("CLUSTER", "INFO"); !strings.Contains(info, want) {
			t.Errorf("no %s in %s", want, info)
		}
	}
	c.Want(loading, "CLUSTER", "COUNTKEYSINSLOT", "1")
}

// Sharded Pub/Sub works while the cluster is down, and so does a transaction of nothing else.
func TestTransactionOfShardMessagesIsRoutedAsPubSub(t *testing.T) {
	t.Parallel()
	c := startLoneNode(t, t.TempDir(), asRedis8)
	withKey := servertest.Dial(t, "127.0.0.1:"+c.Info("tcp_port"))
	doAll(t, withKey, "MULTI|GET shop|SPUBLISH shop m")
	doAll(t, c, "CONFIG SET cluster-require-full-coverage yes|CLUSTER ADDSLOTS 0")
	await(t, func() bool { return strings.HasPrefix(c.Do("GET", "shop"), "-CLUSTERDOWN") })
	doAll(t, c, "MULTI|SPUBLISH shop m|PING|EXEC")
	withKey.Want("-CLUSTERDOWN The cluster is down", "EXEC")
}

func TestInfoHasTheSectionsOfRedis8(t *testing.T) {
	c := servertest.Start(t, asRedis8).Dial()
	for name, home := range map[string]string{"watching_clients": "clients", "client_query_buffer_limit_disconnections": "stats"} {
		for _, section := range []string{home, "kvorum", "all"} {
			if n := strings.Count(c.Str("INFO", section), "\n"+name+":"); n != 1 {
				t.Errorf("INFO %s has %s %d times", section, name, n)
			}
		}
	}
}

func TestSlowlogAsRedis8(t *testing.T) {
	c := servertest.Start(t, asRedis8, "slowlog-log-slower-than 0", "slowlog-max-len 0").Dial()
	doAll(t, c, "PING|PING|CONFIG SET slowlog-max-len 9|ACL GETUSER alice|ACL DELUSER bob alice")
	if log := replyLine(c, "SLOWLOG GET"); !strings.HasPrefix(log, "*3 *6 :2 ") || strings.Count(log, "(redacted)") != 3 {
		t.Errorf("want three entries without user names: %s", log)
	}
}
