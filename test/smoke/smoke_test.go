package smoke

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/server/servertest"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

func TestMain(m *testing.M) { peer.Exit(m.Run()) }

func TestSentinelsReplaceAKilledMaster(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kkk"}})
	old, replicas := r.Nodes[0][0], []*peer.Server{r.Nodes[0][1].Server, r.Nodes[0][2].Server}

	kill := func() *peer.Server {
		must(t, old.Kill())
		return r.AwaitSwitch(0, old).Server
	}
	restart := func() {
		must(t, old.StartAgain())
		r.AwaitHealthy()
	}
	peer.CheckFailover(r.Write(r.Sentinels[0], nil), r.Write(r.Sentinels[1], nil), old.Server, replicas, kill, restart)
}

func TestSynchronousClusterLosesNoWriteInAFailover(t *testing.T) {
	t.Parallel()
	const key = "b" // in the first third of the slots
	c := cluster.Start(t, "kkk", "kkkkkk", "--min-sync-replicas", "1")
	shard := []*cluster.Node{c.Masters[0], c.Replicas[0], c.Replicas[3]}
	attempts := 0
	writer := peer.StartWriter(t, key, func() (*peer.Server, net.Conn, error) {
		n := shard[attempts%len(shard)]
		attempts++
		conn, err := net.Dial("tcp", address(n.Port))
		return n.Server, conn, err
	}, c.Until)
	c.Until("acknowledged writes", func() bool { return len(writer.Acked()) >= 100 })

	must(t, shard[0].Kill())
	var promoted *peer.Server
	c.Until("that another node acknowledges a write", func() bool {
		acked := writer.Acked()
		promoted = acked[len(acked)-1].Server
		return promoted != shard[0].Server
	})
	writer.End()
	c.AwaitSettled()

	if lost := writer.Lost(promoted); len(lost) > 0 {
		t.Errorf("%d of %d acknowledged writes are lost\n%s", len(lost), len(writer.Acked()), promoted.Log())
	}
}

func TestReshardingLosesNoWrite(t *testing.T) {
	t.Parallel()
	const slots, keys = 500, 100
	c := cluster.Start(t, "kkk", "")
	from, to := c.Masters[0], c.Masters[1]
	writers := cluster.StartWriters(t, c, 1, keys, func(s int) bool { return s < slots })
	c.Until("that each key has its counter and its list", func() bool { return from.Must("DBSIZE").Int == 2*keys })

	run(t, "cluster", "reshard", address(from.Port), "--cluster-from", from.ID, "--cluster-to", to.ID, "--cluster-slots", strconv.Itoa(slots), "--cluster-yes")
	c.AwaitSettled()
	writers.End()

	for _, fault := range writers.Check() {
		t.Error(fault)
	}
	if have := to.Must("DBSIZE").Int; have != 2*keys {
		t.Errorf("the target has %d keys, want %d", have, 2*keys)
	}
	run(t, "cluster", "check", address(to.Port))
}

func TestProxyShardsKeysAndFollowsAFailover(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "k")
	listen, file := address(peer.ReservePort(t)), filepath.Join(t.TempDir(), "pools.yml")
	must(t, os.WriteFile(file, fmt.Appendf(nil, "shop:\n  listen: %s\n  cluster: true\n  servers:\n   - %s\n", listen, address(c.Masters[1].Port)), 0o600))
	start(t, listen, "proxy", "--stats-addr", "127.0.0.1", "--stats-port", strconv.Itoa(peer.ReservePort(t)), file)
	proxy := servertest.Dial(t, listen)

	proxy.Want("+OK", "MSET", "a", "1", "b", "1", "c", "1") // a key for each master
	for _, key := range []string{"a", "b", "c"} {
		owner := c.Masters[slot.Of([]byte(key))*len(c.Masters)/slot.Count]
		if have := owner.Ask("GET", key); have != "1" {
			t.Errorf("%s on its master: %q", key, have)
		}
	}

	c.Promote(c.Replicas[0], c.Masters[0])
	c.AwaitSettled()
	proxy.Want(":2", "INCR", "b")
	proxy.Want("*3\n  \"1\"\n  \"2\"\n  \"1\"", "MGET", "a", "b", "c")
}

func TestBackupRestoresWhatAFlushDeleted(t *testing.T) {
	t.Parallel()
	source, target := deploy.Spec{Ours: true}.Server(t), deploy.Spec{Ours: true}.Server(t)
	source.Must("DEBUG", "POPULATE", "1000")
	repository, metrics := t.TempDir(), address(peer.ReservePort(t))
	start(t, metrics, "backup", "run", repository, "--from", address(source.Port), "--upload-every", "1s", "--metrics", metrics)
	awaitRecoveryPoint(t, metrics)

	// These writes are in the stream only, not in the base.
	source.Must("HSET", "cart", "apples", "3")
	source.Must("DEL", "key:7")
	want := source.Must("DEBUG", "DIGEST").Str
	source.Must("FLUSHALL")
	awaitRecoveryPoint(t, metrics)

	run(t, "backup", "restore", repository, "--to", address(target.Port), "--before-flush")
	if have := target.Ask("DEBUG", "DIGEST"); have != string(want) {
		t.Errorf("the restored data have the digest %s, want %s", have, want)
	}
}

// awaitRecoveryPoint waits until the backup with this metrics address has stored a point with all earlier writes.
func awaitRecoveryPoint(t *testing.T, metrics string) {
	t.Helper()
	for range 2 { // the first one may have been begun before the call
		since := float64(time.Now().UnixMilli()+1) / 1000
		wait.For(t, "a new recovery point", func() bool {
			reply, err := http.Get("http://" + metrics + "/metrics")
			must(t, err)
			defer reply.Body.Close()
			page, err := io.ReadAll(reply.Body)
			must(t, err)

			_, value, _ := strings.Cut(string(page), "\nkvorum_backup_newest_point_timestamp_seconds ")
			var newest float64
			_, err = fmt.Sscan(value, &newest)
			must(t, err)
			return newest > since
		})
	}
}

// run runs a command of kvorum that must succeed.
func run(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(peer.Binary(t), args...).CombinedOutput(); err != nil {
		t.Fatalf("kvorum %q: %v\n%s", args, err, out)
	}
}

// start runs a program of kvorum until the test ends, and returns when it accepts connections at listen.
func start(t *testing.T, listen string, args ...string) {
	t.Helper()
	var log child.Log
	p, err := child.Start(exec.Command(peer.Binary(t), args...), &log)
	must(t, err)
	t.Cleanup(func() {
		_ = p.Kill() // fails if the process has exited
		if t.Failed() {
			t.Logf("kvorum %q:\n%s", args, log.Tail())
		}
	})
	must(t, p.Await(t.Context(), 3*time.Minute, func() error {
		conn, err := net.Dial("tcp", listen)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
