package verify

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

func TestVerifyComparesClustersWithOtherShards(t *testing.T) {
	t.Parallel()
	ours, theirs := cluster.Start(t, "kkkk", ""), cluster.Start(t, "rrr", "rrr")
	for _, n := range append(ours.Masters, theirs.Masters...) {
		fill(t, someKeys, n.Node)
		n.Must("FUNCTION", "LOAD", library(1))
	}
	first, second := address(ours.Masters[0].Node), address(theirs.Replicas[0].Node)
	run(t, second).want(0).wantEqualAtLeast(someKeys)
	run(t, first, "--against", "redis://"+second).want(0).wantEqualAtLeast(someKeys)

	for _, n := range theirs.Masters {
		send(t, n.Node, write(2, 1), "SET extra v")
	}
	ours.Masters[3].Must("FUNCTION", "FLUSH")
	run(t, first, "--against", second, "--retry-time", "1").wantDifferences(`db 0 "key:2": the values differ`, `db 0 "extra": missing on `+first, `library "lib"`)
	run(t, first, "--against", second, "--match", "key:1*").want(0, "1111 equal, 0 different")
	run(t, first, "--against", address(ours.Masters[1].Node)).want(2, "are nodes of the same cluster")
}

// readerRules returns the rules of the manual's user, as far as a server knows them.
func readerRules(t *testing.T, n deploy.Node) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/ops/verify.md")
	must(t, err)
	_, line, _ := strings.Cut(string(page), "\nuser verifier on >PASSWORD ")
	line, _, _ = strings.Cut(line, "\n")
	rules := strings.Fields(line)
	if !n.Ours && !n.AtLeast("7.2.0") {
		return rules[:len(rules)-1]
	}
	return rules
}

func TestTLSAndUsersThatOnlyRead(t *testing.T) {
	t.Parallel()
	var args []string
	for _, ours := range []bool{true, false} {
		authority := certstest.New(t)
		n, pair := deploy.Spec{Ours: ours, Authority: authority}.Server(t), authority.Client("reader")
		fill(t, 100, n)
		n.Must("CONFIG", "SET", "acl-pubsub-default", "allchannels") // as in Redis 6.2
		rules := readerRules(t, n)
		password := fmt.Sprint("of-", ours)
		n.Must(append([]string{"ACL", "SETUSER", "reader", "on", ">" + password}, rules...)...)
		n.Must("ACL", "SETUSER", "default", "-@read")
		if ours {
			args = append(args, "rediss://reader:"+password+"@"+address(n), "--cacert", authority.File, "--cert", pair.Cert, "--key", pair.Key)
			continue
		}
		file := filepath.Join(t.TempDir(), "old.connection")
		must(t, os.WriteFile(file, fmt.Appendf(nil, "address %s\nuser reader\npassword %s\ntls yes\ncacert %s\ncert %s\nkey %s\n",
			address(n), password, authority.File, pair.Cert, pair.Key), 0o600))
		args = append(args, "--against-connection", file)
	}
	run(t, args...).want(0, "100 equal, 0 different, 0 not compared")
}

func TestServersThatCannotBeReadAndMistakes(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, lone, closed := nodes[0], deploy.Spec{Ours: true}.Server(t), "127.0.0.1:"+strconv.Itoa(peer.ReservePort(t))
	fill(t, 10, master, lone)
	lone.Must("ACL", "SETUSER", "some", "on", ">"+secret, "~key:1", "+@all")
	for _, c := range []struct {
		args []string
		text string
	}{
		{[]string{closed}, "cannot read " + closed},
		{[]string{address(master), "--against", closed}, "cannot read " + closed},
		{[]string{address(lone)}, "has no replica to compare with"},
		{[]string{address(lone), "--against", address(lone)}, "the same server"},
		{[]string{address(master), "--against", "redis://some:wrong@" + address(lone)}, "WRONGPASS"},
		{[]string{address(master), "--against", "redis://some:" + secret + "@" + address(lone)}, "NOPERM"},
		{[]string{address(master), "--against", address(lone), "--against", closed}, "cannot read " + closed},
		{[]string{address(master), address(lone), "--against", address(lone)}, "the same server"},
		{[]string{address(master), "--against", "tcp://" + closed}, "expected [USER:PASSWORD@]HOST[:PORT]"},
		{[]string{address(master), "--against", ""}, "the value is empty"},
		{[]string{address(master), "--rate", "0"}, "at least 1"},
		{[]string{address(master), "--retry-time", "5"}, "need --against"},
	} {
		run(t, c.args...).want(2, c.text)
	}
}

// Redis counts the replies that it buffers towards maxmemory.
//
//kvorum:also peers
func TestVerifyEvictsNothing(t *testing.T) {
	t.Parallel()
	cache, other := deploy.Spec{}.Server(t), deploy.Spec{Ours: true}.Server(t)
	lines := []string{"SELECT 1"}
	for i := range 100 {
		lines = append(lines, fmt.Sprintf("SETRANGE text:%d 300000 x", i))
		for part := range 30 {
			lines = append(lines, fmt.Sprintf("HSET page:%d %d %s", i, part, strings.Repeat("x", 8000)))
		}
	}
	for range 40 {
		lines = append(lines, "RPUSH images "+strings.Repeat("x", 400_000))
	}
	for _, n := range []deploy.Node{cache, other} {
		fill(t, someKeys, n)
		send(t, n, lines...)
	}
	cache.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", strconv.Itoa(field(cache, "used_memory")+4<<20))
	run(t, address(other), "--against", address(cache)).want(0).wantEqualAtLeast(someKeys + 201)
	if evicted := field(cache, "evicted_keys"); evicted > 0 {
		t.Errorf("%d keys were evicted", evicted)
	}
}

func TestServerNeedNotTellSizes(t *testing.T) {
	t.Parallel()
	first, second := deploy.Spec{Ours: true}.Server(t), deploy.Spec{}.Server(t, "--rename-command", "MEMORY", "NOMEMORY")
	first.Must("ACL", "SETUSER", "default", "-memory")
	fill(t, 100, first, second)
	run(t, address(first), "--against", address(second)).want(0, "100 equal, 0 different")
}

func TestVerifyChangesNothing(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk", "--value-compression", "yes")
	const keys = 3000
	var lines []string
	for i := range keys {
		text := fmt.Sprintf(`{"customer":%d,"address":{"street":"Long_Street","city":"Some_City","country":"Some_Country"},"newsletter":false,"visits":%d}`, i, i%7)
		lines = append(lines, fmt.Sprintf("SET string:%d %s", i, text), fmt.Sprintf("HSET hash:%d a %s b %s c %s", i, text[:50], text[50:100], text[100:]))
	}
	send(t, nodes[0], append(lines, "PFADD hll a", "XADD stream 1-1 f v")...)
	const idleSeconds = 10 // before a value is compressed
	var changes []int
	for _, n := range nodes {
		wait.For(t, "that all values are compressed", func() bool { return field(n, "value_compression_keys") == 2*keys })
		wait.For(t, "that the last key is idle", func() bool { return n.Must("OBJECT", "IDLETIME", "stream").Int >= idleSeconds })
		changes = append(changes, field(n, "rdb_changes_since_last_save"))
	}
	run(t, address(nodes[0])).want(0).wantEqualAtLeast(2 * keys)
	for i, n := range nodes {
		if have := field(n, "value_compression_keys"); have != 2*keys || field(n, "rdb_changes_since_last_save") != changes[i] {
			t.Errorf("%s was changed, or has only %d compressed values left", address(n), have)
		}
		for _, key := range []string{"string:1", "hash:1", "hll", "stream"} {
			if idle := n.Must("OBJECT", "IDLETIME", key).Int; idle < idleSeconds {
				t.Errorf("%s: %s has been idle for only %d s", address(n), key, idle)
			}
		}
	}
}

func TestTheAdviceResyncsAReplica(t *testing.T) {
	t.Parallel()
	args := []string{"--appendonly", "yes", "--save", "3600 1", "--min-sync-replicas", "1"}
	follow := func(t *testing.T, master, replica deploy.Node, awaitSettled func()) {
		fullResyncs, dir := field(master, "sync_full"), string(replica.Must("CONFIG", "GET", "dir").Elems[1].Str)
		must(t, replica.Terminate())
		must(t, replica.AwaitEnd(3*time.Minute))
		for _, name := range []string{"dump.rdb", "appendonlydir"} {
			must(t, os.Rename(filepath.Join(dir, name), filepath.Join(t.TempDir(), name)))
		}
		must(t, replica.StartAgain())
		wait.For(t, "a full resync", func() bool { return field(master, "sync_full") > fullResyncs })
		awaitSettled()
		run(t, address(master)).wantDifferences().wantEqualAtLeast(200)
	}
	t.Run("Sentinel", func(t *testing.T) {
		t.Parallel()
		r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kkk"}, NodeLines: []string{"appendonly yes", "min-sync-replicas 1"}, Save: true})
		master, replica := r.Nodes[0][0].Node, r.Nodes[0][1].Node
		fill(t, 100, master)
		lines := sow(t, master, replica, plants[0])
		run(t, address(master)).wantDifferences(lines...)
		follow(t, master, replica, r.AwaitHealthy)
	})
	t.Run("Cluster", func(t *testing.T) {
		t.Parallel()
		c := cluster.Start(t, "k", "kk", args...)
		fill(t, 100, c.Masters[0].Node)
		follow(t, c.Masters[0].Node, c.Replicas[0].Node, c.AwaitSettled)
	})
}

func TestReplicaThatOnlyItsMasterNamesMustBeRead(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kkk")
	nodes[1].Must("ACL", "SETUSER", "default", "-info")
	run(t, address(nodes[0])).want(2, "cannot read "+address(nodes[1]), "replica "+address(nodes[2])+": 0 equal")
}
