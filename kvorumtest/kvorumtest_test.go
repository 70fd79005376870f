//kvorum:also race

package kvorumtest_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/wait"
	"kvorum/kvorumtest"
	"kvorum/server/servertest"
)

var dial = servertest.Dial

// scope is a test whose end and failure the real test can look at.
type scope struct {
	testing.TB
	cleanups []func()
	errors   []string
	logs     string
}

func (s *scope) Cleanup(f func())             { s.cleanups = append(s.cleanups, f) }
func (s *scope) Failed() bool                 { return s.errors != nil }
func (s *scope) Logf(format string, a ...any) { s.logs += fmt.Sprintf(format, a...) }
func (s *scope) Errorf(format string, a ...any) {
	s.errors = append(s.errors, fmt.Sprintf(format, a...))
}
func (s *scope) Fatal(a ...any)                 { s.Fatalf("%s", fmt.Sprint(a...)) }
func (s *scope) Fatalf(format string, a ...any) { s.Errorf(format, a...); runtime.Goexit() }

// within runs a test and its cleanups.
func within(t testing.TB, test func(t testing.TB)) *scope {
	s, done := &scope{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(s)
	}()
	<-done
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
	s.cleanups = nil
	return s
}

// kinds start a deployment of each kind.
var kinds = map[string]func(t testing.TB, directives ...string) *kvorumtest.Deployment{
	"server": kvorumtest.Server,
	"sentinel": func(t testing.TB, lines ...string) *kvorumtest.Deployment {
		if slices.Contains(lines, longNodeTimeout[0]) {
			lines = append(slices.Clone(lines), "sentinel down-after-milliseconds mymaster 600000")
		}
		return kvorumtest.Sentinel(t, 2, lines...)
	},
	"cluster": func(t testing.TB, lines ...string) *kvorumtest.Deployment {
		return kvorumtest.Cluster(t, 3, 1, lines...)
	},
}

// eachKind runs a test for the named kinds of deployments, side by side.
func eachKind(t *testing.T, names string, directives []string, test func(t *testing.T, d *kvorumtest.Deployment)) {
	t.Parallel()
	for name := range strings.FieldsSeq(names) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, kinds[name](t, directives...))
		})
	}
}

// longNodeTimeout keeps nodes from suspecting each other on a busy machine, in tests without a failover.
var longNodeTimeout = []string{"cluster-node-timeout 600000"}

// onMaster runs a command on the master of the key "k". A busy machine may cause another failover at any time, so it tries again
// after the errors that come with one.
func onMaster(t testing.TB, d *kvorumtest.Deployment, want string, words ...string) {
	t.Helper()
	var have string
	wait.For(t, "a master that serves", func() bool {
		c := dial(t, d.MasterOf("k"))
		defer c.Close()
		have = c.Do(words...)
		code, _, _ := strings.Cut(have, " ")
		return !slices.Contains([]string{"-CLUSTERDOWN", "-MOVED", "-READONLY"}, code)
	})
	if have != want {
		t.Fatalf("%v: have %s, want %s", words, have, want)
	}
}

func TestServersAreIndependent(t *testing.T) {
	t.Parallel()
	for i := range 20 {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			s := kvorumtest.Server(t)
			c := dial(t, s.Addr())
			c.Want("+OK", "SET", "k", "v", "NX", "EX", "1000")
			s.FastForward(time.Minute)
			c.Want(`"v"`, "GET", "k")
		})
	}
}

func TestDirectivesAreReadAsInAFile(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t, "maxmemory 8mb\nrename-command FLUSHALL WIPE", "user app on >secret ~* +@all")
	c := dial(t, s.Addr())
	c.Want("+OK", "AUTH", "app", "secret")
	c.Want("+OK", "WIPE")
	c.Want("*2\n  \"maxmemory\"\n  \"8388608\"", "CONFIG", "GET", "maxmemory")
}

func TestMistakesFailTheTestWithTheirReason(t *testing.T) {
	t.Parallel()
	for want, test := range map[string]func(t testing.TB){
		`directive "maxmemory lots"`:   func(t testing.TB) { kvorumtest.Cluster(t, 3, 0, "maxmemory lots") },
		`directive "sentinel nonsense`: func(t testing.TB) { kvorumtest.Sentinel(t, 0, "sentinel nonsense 1") },
		"port cannot be set":           func(t testing.TB) { kvorumtest.Server(t, " PORT 0") },
		"dir cannot be set":            func(t testing.TB) { kvorumtest.Server(t, `"dir" `+t.TempDir()) },
		"directives: cluster-plain":    func(t testing.TB) { kvorumtest.Server(t, "cluster-plain-port 1") },
		"cannot have 0 masters":        func(t testing.TB) { kvorumtest.Cluster(t, 0, 1) },
		"cannot have -1 replicas":      func(t testing.TB) { kvorumtest.Sentinel(t, -1) },
		"no node has the address":      func(t testing.TB) { kvorumtest.Server(t).Kill("elsewhere") },
		"forward only":                 func(t testing.TB) { kvorumtest.Server(t).FastForward(-time.Second) },
		"ten years":                    func(t testing.TB) { kvorumtest.Server(t).FastForward(1<<63 - 1) },
	} {
		if s := within(t, test); len(s.errors) != 1 || !strings.Contains(s.errors[0], want) {
			t.Errorf("have %q, want one error with %q", s.errors, want)
		}
	}
}

// A redis.conf from production names the port and the directory of a real server.
func TestIncludedFileCannotMoveANode(t *testing.T) {
	t.Parallel()
	theirs := t.TempDir()
	file := filepath.Join(theirs, "redis.conf")
	text := "port 0\nbind 127.0.0.2\ncluster-config-file other.conf\nmaxmemory 8mb\nreplicaof 127.0.0.2 0\ndir " + theirs +
		"\nunixsocket " + theirs + "/s\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, start := range kinds {
		d := start(t, longNodeTimeout[0], "include "+file)
		master := d.MasterOf("k")
		dial(t, master).Want("+OK", "CONFIG", "REWRITE")
		d.Restart(master)
		c := dial(t, master)
		c.Want("+OK", "SAVE")
		c.Want("*2\n  \"maxmemory\"\n  \"8388608\"", "CONFIG", "GET", "maxmemory")
		c.Want("*2\n  \"unixsocket\"\n  \"\"", "CONFIG", "GET", "unixsocket")
		if strings.Contains(c.Do("ROLE"), "127.0.0.2") {
			t.Error("the node follows the master of the included file")
		}
	}
	if files, err := os.ReadDir(theirs); len(files) != 1 {
		t.Errorf("the directory of the included file has %v, %v", files, err)
	}
}

func TestConfigSetDirStartsAtTheNodesDirectory(t *testing.T) {
	t.Parallel()
	c, dir := dial(t, kvorumtest.Server(t, "enable-protected-configs yes").Addr()), t.TempDir()
	const refused = "-ERR CONFIG SET failed (possibly related to argument 'dir') - "
	c.Want("+OK", "CONFIG", "SET", "dir", dir)
	c.Want(refused+"No such file or directory", "CONFIG", "SET", "dir", "missing")
	c.Want("+OK", "CONFIG", "SET", "dir", ".")
	c.Want("+OK", "SAVE")
	if _, err := os.Stat(filepath.Join(dir, "dump.rdb")); err != nil {
		t.Error(err)
	}
	c.Want(refused+"Not a directory", "CONFIG", "SET", "dir", "dump.rdb")
}

func TestUseAfterTheTestFails(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(d *kvorumtest.Deployment){
		"Restart":      func(d *kvorumtest.Deployment) { d.Restart(d.Addr()) },
		"AwaitSettled": (*kvorumtest.Deployment).AwaitSettled,
		"MasterOf":     func(d *kvorumtest.Deployment) { d.MasterOf("k") },
	} {
		var d *kvorumtest.Deployment
		ended := within(t, func(t testing.TB) { d = kvorumtest.Server(t) })
		within(t, func(testing.TB) { d.Kill(d.Addr()); use(d) })
		if len(ended.errors) != 1 || !strings.Contains(ended.errors[0], "has stopped with the test") {
			t.Errorf("%s: have %q", name, ended.errors)
		}
	}
}

func TestOnlyAFailedTestShowsTheLog(t *testing.T) {
	t.Parallel()
	if s := within(t, func(t testing.TB) { kvorumtest.Server(t) }); s.logs != "" {
		t.Errorf("a test that passed shows %s", s.logs)
	}
	if s := within(t, func(t testing.TB) { kvorumtest.Server(t); t.Fatal("no") }); !strings.Contains(s.logs, "Ready to accept connections") {
		t.Errorf("a test that failed shows %q", s.logs)
	}
}

func TestFastForwardExpiresKeysOnAllNodes(t *testing.T) {
	eachKind(t, "server sentinel cluster", longNodeTimeout, func(t *testing.T, d *kvorumtest.Deployment) {
		c := dial(t, d.MasterOf("k"))
		c.Want("+OK", "SET", "k", "v", "EX", "3600")
		c.Want("+OK", "SET", "{k}unread", "v", "EX", "3600")
		c.Want(":2", "HSET", "{k}lasting", "brief", "v", "other", "v")
		c.Want("*1\n  :1", "HEXPIRE", "{k}lasting", "3600", "FIELDS", "1", "brief")
		d.FastForward(30 * time.Minute)
		c.Want(`"v"`, "GET", "k")
		d.FastForward(30 * time.Minute)
		c.Want("$-1", "GET", "k")
		c.Want("$-1", "HGET", "{k}lasting", "brief")
		for _, addr := range append(d.ReplicasOf("k"), d.MasterOf("k")) {
			c := dial(t, addr)
			wait.For(t, "the removal of expired keys", func() bool { return c.Do("DBSIZE") == ":1" })
		}
	})
}

func TestFastForwardByYears(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t)
	c := dial(t, s.Addr())
	c.Want("+OK", "SET", "k", "v", "EX", "100000000")
	s.FastForward(9 * 365 * 24 * time.Hour)
	wait.For(t, "the removal of the key", func() bool { return c.Do("DBSIZE") == ":0" })
}

func TestFastForwardEndsAPause(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t)
	c := dial(t, s.Addr())
	c.Want("+OK", "CLIENT", "PAUSE", "3000000", "WRITE")
	s.FastForward(time.Hour)
	c.Want("+OK", "SET", "k", "v")
}

func TestFastForwardEndsBlockingCommands(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t)
	c, other := dial(t, s.Addr()), dial(t, s.Addr())
	c.Send("BLPOP", "list", "3000")
	wait.For(t, "a blocked client", func() bool { return strings.Contains(other.Str("INFO", "clients"), "blocked_clients:1") })
	s.FastForward(time.Hour)
	if reply := c.Read(); !reply.Null {
		t.Errorf("BLPOP returns %s", reply.Text())
	}
}

func TestRestartKeepsFilesAndClock(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t, "appendonly yes")
	c := dial(t, s.Addr())
	c.Want("+OK", "SET", "k", "v")
	c.Want("+OK", "SET", "brief", "v", "EX", "3000")
	s.Kill(s.Addr())
	if _, err := c.TryRead(); err == nil {
		t.Error("the connection is still open")
	}
	s.Kill(s.Addr())
	s.FastForward(time.Hour)
	s.Restart(s.Addr())
	c = dial(t, s.Addr())
	c.Want(`"v"`, "GET", "k")
	c.Want("$-1", "GET", "brief")
}

func TestKillSavesNothing(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t, "save 3600 1")
	dial(t, s.Addr()).Want("+OK", "SET", "k", "v")
	s.Restart(s.Addr())
	dial(t, s.Addr()).Want("$-1", "GET", "k")
}

// The end of a server cuts a script off and drops the writes of its transaction. So the client must not see the reply to EXEC, and the
// request after it must not reach the AOF.
func TestNoReplyAfterAScriptIsCutOff(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"Kill", "SHUTDOWN NOSAVE"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			s := kvorumtest.Server(t, "appendonly yes", "busy-reply-threshold 1")
			c, other := dial(t, s.Addr()), dial(t, s.Addr())
			c.Want("+OK", "MULTI")
			c.Want("+QUEUED", "SET", "k", "v")
			c.Want("+QUEUED", "EVAL", "while true do end", "0")
			c.Write([]byte("EXEC\r\nCOPY k copy\r\n"))
			wait.For(t, "a running script", func() bool { return strings.HasPrefix(other.Do("PING"), "-BUSY") })
			if end == "Kill" {
				s.Kill(s.Addr())
			} else {
				other.Send(strings.Fields(end)...)
			}
			if reply, err := c.TryRead(); err == nil {
				t.Errorf("EXEC returns %s", reply.Text())
			}
			s.Restart(s.Addr())
			dial(t, s.Addr()).Want(":0", "DBSIZE")
		})
	}
}

// A snapshot that begins while the node stops has no event loop left to complete it. Kill must not wait for it.
func TestKillWhileSnapshotsBegin(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"BGSAVE", "BGREWRITEAOF", "SYNC"} {
		t.Run(request, func(t *testing.T) {
			t.Parallel()
			s := kvorumtest.Server(t, "enable-debug-command yes")
			for range 10 {
				dial(t, s.Addr()).Want("+OK", "DEBUG", "POPULATE", "20000")
				var flood sync.WaitGroup
				begun := make(chan struct{})
				flood.Go(func() { repeatUntilDown(s.Addr(), request, sync.OnceFunc(func() { close(begun) })) })
				<-begun
				s.Kill(s.Addr())
				flood.Wait()
				s.Restart(s.Addr())
			}
		})
	}
}

// repeatUntilDown sends a request again and again, until the node refuses connections. It calls replied after each attempt.
func repeatUntilDown(addr, request string, replied func()) {
	defer replied()
	for {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		for reply := make([]byte, 256); err == nil; {
			_, _ = io.WriteString(c, request+"\r\n") // the read fails, too
			_, err = c.Read(reply)
			replied()
			if request == "SYNC" { // once per connection
				break
			}
		}
		_ = c.Close()
	}
}

func TestRestartAfterShutdown(t *testing.T) {
	t.Parallel()
	s := kvorumtest.Server(t)
	c := dial(t, s.Addr())
	c.Want("+OK", "SET", "k", "v")
	c.Send("SHUTDOWN", "SAVE")
	if reply, err := c.TryRead(); err == nil {
		t.Fatalf("SHUTDOWN returns %s", reply.Text())
	}
	s.Restart(s.Addr())
	dial(t, s.Addr()).Want(`"v"`, "GET", "k")
}

func TestFailoverAndReturn(t *testing.T) {
	eachKind(t, "sentinel cluster", nil, func(t *testing.T, d *kvorumtest.Deployment) {
		onMaster(t, d, "+OK", "SET", "k", "v")
		d.FastForward(24 * time.Hour) // must not make the replica's data look old
		for range 2 {
			d.AwaitSettled()
			old, replicas := d.MasterOf("k"), d.ReplicasOf("k")
			d.Kill(old)
			d.AwaitSettled()
			if now := d.MasterOf("k"); !slices.Contains(replicas, now) {
				t.Fatalf("the master is %s, and the replicas were %v", now, replicas)
			}
			onMaster(t, d, `"v"`, "GET", "k")
			d.Restart(old)
			d.AwaitSettled()
			if all := append(d.ReplicasOf("k"), d.MasterOf("k")); !slices.Contains(all, old) {
				t.Fatalf("%s is not among %v", old, all)
			}
		}
	})
}

func TestFailoverBeforeTheFirstWrite(t *testing.T) {
	eachKind(t, "sentinel cluster", nil, func(t *testing.T, d *kvorumtest.Deployment) {
		d.Kill(d.MasterOf("k"))
		d.AwaitSettled()
		onMaster(t, d, "+OK", "SET", "k", "v")
	})
}

func TestMasterThatRestartsEmptyGetsItsDataBack(t *testing.T) {
	eachKind(t, "sentinel cluster", nil, func(t *testing.T, d *kvorumtest.Deployment) {
		onMaster(t, d, "+OK", "SET", "k", "v")
		d.AwaitSettled()
		d.Restart(d.MasterOf("k"))
		d.AwaitSettled()
		onMaster(t, d, `"v"`, "GET", "k")
	})
}

func TestFailoverWithSynchronousReplication(t *testing.T) {
	t.Parallel()
	directives := []string{"min-sync-replicas 1", "appendonly yes"}
	for name, start := range map[string]func(t testing.TB) *kvorumtest.Deployment{
		"sentinel": func(t testing.TB) *kvorumtest.Deployment { return kvorumtest.Sentinel(t, 2, directives...) },
		"cluster":  func(t testing.TB) *kvorumtest.Deployment { return kvorumtest.Cluster(t, 3, 2, directives...) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := start(t)
			onMaster(t, d, "+OK", "SET", "k", "v")
			d.Kill(d.MasterOf("k"))
			d.AwaitSettled()
			onMaster(t, d, `"v"`, "GET", "k")
		})
	}
}

func TestReplicasAndSentinelsCanBeKilled(t *testing.T) {
	eachKind(t, "sentinel cluster", nil, func(t *testing.T, d *kvorumtest.Deployment) {
		victims := []string{d.ReplicasOf("k")[0]}
		if strings.HasSuffix(t.Name(), "sentinel") {
			victims = append(victims, d.Addr())
		}
		for _, addr := range victims {
			d.Kill(addr)
		}
		d.AwaitSettled()
		if slices.Contains(d.ReplicasOf("k"), victims[0]) {
			t.Errorf("%s is still listed", victims[0])
		}
		for _, addr := range victims {
			d.Restart(addr)
		}
		d.AwaitSettled()
	})
}

func TestClientsConnectWithAPassword(t *testing.T) {
	eachKind(t, "server sentinel cluster", append([]string{`requirepass "two words"`}, longNodeTimeout...), func(t *testing.T, d *kvorumtest.Deployment) {
		o := &redis.UniversalOptions{Addrs: d.Addrs(), Password: "two words", ReadTimeout: time.Minute}
		if strings.HasSuffix(t.Name(), "sentinel") {
			o.MasterName = kvorumtest.MasterName
		}
		rdb := redis.NewUniversalClient(o)
		defer rdb.Close()
		for i := range 20 {
			if err := rdb.Get(t.Context(), strconv.Itoa(i)).Err(); !errors.Is(err, redis.Nil) {
				t.Fatal(err)
			}
		}
	})
}

func TestDefaultUserCanBeDisabled(t *testing.T) {
	t.Parallel()
	users := append([]string{"user default off", "user ops on >secret ~* &* +@all", "masteruser ops", "masterauth secret"}, longNodeTimeout...)
	for _, d := range []*kvorumtest.Deployment{
		kvorumtest.Cluster(t, 1, 1, users...), kvorumtest.Sentinel(t, 1, append(users, "sentinel down-after-milliseconds mymaster 600000")...),
	} {
		conn := dial(t, d.MasterOf("k"))
		conn.Want("+OK", "AUTH", "ops", "secret")
		conn.Want("+OK", "SET", "k", "v")
	}
}

func FuzzOneServerForAllInputs(f *testing.F) {
	s := kvorumtest.Server(f)
	f.Add("key")
	f.Fuzz(func(t *testing.T, key string) {
		s.FastForward(0)
		if master := s.MasterOf(key); master != s.Addr() {
			t.Errorf("the master is %s", master)
		}
	})
}

func TestDataOfOneServerDoesNotCountForAnother(t *testing.T) {
	t.Parallel()
	large, small := dial(t, kvorumtest.Server(t).Addr()), dial(t, kvorumtest.Server(t, "maxmemory 4mb").Addr())
	large.Want(":16000001", "SETRANGE", "k", "16000000", "x")
	small.Want("+OK", "SET", "k", "v")
}

func TestClustersOfOtherSizes(t *testing.T) {
	t.Parallel()
	for _, size := range [][2]int{{1, 0}, {1, 2}, {2, 0}, {5, 1}} {
		c := kvorumtest.Cluster(t, size[0], size[1], longNodeTimeout...)
		masters := map[string]bool{}
		for i := range 15 {
			key := strconv.Itoa(i)
			master := c.MasterOf(key)
			masters[master] = true
			dial(t, master).Want("+OK", "SET", key, "v")
		}
		if len(masters) != size[0] || len(c.ReplicasOf("k")) != size[1] || len(c.Addrs()) != size[0]*(1+size[1]) {
			t.Errorf("%v: masters %v, replicas %v, nodes %v", size, masters, c.ReplicasOf("k"), c.Addrs())
		}
	}
}

// BenchmarkStart measures the time until a deployment is ready, without its end.
func BenchmarkStart(b *testing.B) {
	for _, name := range []string{"server", "sentinel", "cluster"} {
		b.Run(name, func(b *testing.B) {
			var slowest time.Duration
			for b.Loop() {
				s := within(b, func(t testing.TB) {
					start := time.Now()
					kinds[name](t)
					slowest = max(slowest, time.Since(start))
					b.StopTimer()
				})
				b.StartTimer()
				if s.Failed() {
					b.Fatal(s.errors)
				}
			}
			b.ReportMetric(slowest.Seconds()*1000, "slowest-ms")
		})
	}
}

// BenchmarkFailover measures the time from Kill until AwaitSettled returns.
func BenchmarkFailover(b *testing.B) {
	for _, name := range []string{"sentinel", "cluster"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				s := within(b, func(t testing.TB) {
					d := kinds[name](t)
					b.StartTimer()
					d.Kill(d.MasterOf("k"))
					d.AwaitSettled()
					b.StopTimer()
				})
				b.StartTimer()
				if s.Failed() {
					b.Fatal(s.errors)
				}
			}
		})
	}
}
