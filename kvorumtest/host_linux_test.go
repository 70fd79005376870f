package kvorumtest_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/data/mem"
	"kvorum/internal/wait"
	"kvorum/kvorumtest"
)

// The tests of this file look at the whole process, so none of them is parallel.

// useEverything starts deployments of all kinds, leaves them in the middle of their work, and lets some starts fail.
func useEverything(t *testing.T) {
	t.Helper()
	script, broken := filepath.Join(t.TempDir(), "notify"), filepath.Join(t.TempDir(), "missing")
	if err := os.WriteFile(script, []byte("#!/bin/sh\nexec sleep 1000\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	used := within(t, func(t testing.TB) {
		s := kvorumtest.Server(t, "appendonly yes", "io-threads 2", "io-uring auto")
		c := dial(t, s.Addr())
		c.Want("+OK", "SET", "large", strings.Repeat("x", 4<<20))
		c.Want(":1", "EVAL", "return 1", "0")
		c.Want("+OK", "HOTKEYS", "START", "METRICS", "1", "CPU", "DURATION", "1000")
		c.Do("BGSAVE")
		c.Send("BLPOP", "list", "0")
		dial(t, s.Addr()).Send("EVAL", "while true do end", "0")

		cluster := kvorumtest.Cluster(t, 3, 1, longNodeTimeout...)
		dial(t, cluster.ReplicasOf("k")[0]).Do("CLUSTER", "FAILOVER")
		cluster.Restart(cluster.Addr())

		group := kvorumtest.Sentinel(t, 1, "sentinel notification-script mymaster "+script)
		dial(t, group.Addr()).Do("SENTINEL", "FAILOVER", kvorumtest.MasterName)
		group.Restart(group.Addrs()[1])
	})
	if used.Failed() {
		t.Fatal(used.errors, used.logs)
	}
	for _, directive := range []string{"maxmemory lots", "aclfile " + broken, "unixsocket " + broken + "/s", "dbfilename kvorum.conf"} {
		if !within(t, func(t testing.TB) { kvorumtest.Cluster(t, 1, 0, directive) }).Failed() {
			t.Fatalf("a cluster has started with %q", directive)
		}
	}
}

// openFiles returns what the file descriptors of the process lead to.
func openFiles() (list []string) {
	paths, _ := filepath.Glob("/proc/self/fd/*")
	for _, path := range paths {
		if to, err := os.Readlink(path); err == nil {
			list = append(list, filepath.Base(path)+" "+to)
		}
	}
	return list
}

func TestNoGoroutineOrFileStays(t *testing.T) {
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	t.Setenv("GOTMPDIR", temp)
	t.Chdir(temp)
	time.AfterFunc(time.Hour, func() {}).Stop()      // the first timer makes the runtime open its poller, which stays open
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector would close forgotten files
	goroutines, files := runtime.NumGoroutine(), openFiles()
	t.Run("use", useEverything)
	if left := slices.DeleteFunc(openFiles(), func(f string) bool { return slices.Contains(files, f) }); len(left) > 0 {
		t.Errorf("still open: %q", left)
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("files are left: %v %v", left, err)
	}
	// A goroutine that has reported its end needs a moment more to exit.
	wait.For(t, "the end of all goroutines", func() bool { return runtime.NumGoroutine() <= goroutines },
		func() { _ = pprof.Lookup("goroutine").WriteTo(t.Output(), 1) })
}

// mappedKB returns the size of the mappings without swap reservation: those that the server makes. Go's runtime has only droppable
// ones (dp), with the state of getrandom for its threads.
func mappedKB(t *testing.T) (sum int) {
	text, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	size := 0
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "Size:") {
			_, _ = fmt.Sscanf(line, "Size: %d", &size)
		} else if strings.HasPrefix(line, "VmFlags:") && strings.Contains(line, " nr") && !strings.Contains(line, " dp") {
			sum += size
		}
	}
	return sum
}

func liveBytes() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc) - mem.GoHeapBytes()
}

func TestNoMemoryStays(t *testing.T) {
	const slack = 512 << 10 // less than one server
	t.Run("tables that all servers share", useEverything)
	live, mapped := liveBytes(), mappedKB(t)
	t.Run("use", useEverything)
	if stats := mem.ReadStats(); stats.Resident != 0 {
		t.Errorf("%d bytes of the data's memory are still resident", stats.Resident)
	}
	if more := mappedKB(t) - mapped; more > 0 && mem.GoHeapBytes() == 0 { // the race detector has mappings of its own
		t.Errorf("%d KiB more are mapped", more)
	}
	wait.For(t, "a heap as small as before", func() bool { return liveBytes() < live+slack },
		func() { t.Logf("it has grown by %d bytes", liveBytes()-live) })
}

func TestSettingsOfTheProcessStay(t *testing.T) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 1000, Max: files.Max}); err != nil {
		t.Fatal(err)
	}
	settings := func() string {
		var files syscall.Rlimit
		_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files)
		dir, _ := os.Getwd()
		priority, _ := syscall.Getpriority(syscall.PRIO_PROCESS, os.Getpid())
		percent := debug.SetGCPercent(100)
		debug.SetGCPercent(percent)
		return fmt.Sprint(files, dir, priority, percent, debug.SetMemoryLimit(-1), runtime.GOMAXPROCS(0))
	}
	before := settings()
	useEverything(t)
	if after := settings(); after != before {
		t.Errorf("have %s, had %s", after, before)
	}
}

func TestTemporaryDirectoryMayBeRelative(t *testing.T) {
	temp := t.TempDir()
	t.Chdir(temp)
	t.Setenv("TMPDIR", ".")
	t.Setenv("GOTMPDIR", ".")
	t.Run("use", func(t *testing.T) {
		s := kvorumtest.Server(t)
		dial(t, s.Addr()).Want("+OK", "CONFIG", "REWRITE")
		s.Restart(s.Addr())
		if dir := dial(t, s.Addr()).Do("CONFIG", "GET", "dir"); !strings.Contains(dir, temp) {
			t.Errorf("dir is %s, which is not an absolute path in %s", dir, temp)
		}
	})
}

func TestSimulatedFailureEndsOnlyTheSentinel(t *testing.T) {
	d := kvorumtest.Sentinel(t, 1)
	c := dial(t, d.Addr())
	c.Want("+OK", "SENTINEL", "SIMULATE-FAILURE", "crash-after-promotion")
	wait.For(t, "a failover", func() bool {
		c.Send("SENTINEL", "FAILOVER", kvorumtest.MasterName)
		reply, err := c.TryRead()
		return err != nil || !reply.IsError()
	})
	if reply, err := c.TryRead(); err == nil || os.IsTimeout(err) {
		t.Fatalf("the Sentinel still runs: %s, %v", reply.Text(), err)
	}
}

// Between fork and exec a child process has copies of all descriptors. Here the test keeps such copies.
func TestKillWhileAChildHasTheDescriptors(t *testing.T) {
	d := kvorumtest.Cluster(t, 1, 0, "appendonly yes")
	c := dial(t, d.Addr())
	c.Want("+OK", "SET", "k", "v")
	for _, file := range openFiles() {
		fd, _ := strconv.Atoi(strings.Fields(file)[0])
		if copied, err := syscall.Dup(fd); err == nil {
			defer syscall.Close(copied)
		}
	}
	d.Kill(d.Addr())
	if conn, err := net.Dial("tcp", d.Addr()); err == nil {
		conn.Close()
		t.Fatal("the port of the killed node takes connections")
	}
	c.WantClosed()
	d.Restart(d.Addr())
	onMaster(t, d, `"v"`, "GET", "k")
}

// The replicas of a dead master would follow a server that listens at its address.
func TestNobodyGetsThePortOfANodeThatIsDown(t *testing.T) {
	s := kvorumtest.Server(t)
	s.Kill(s.Addr())
	if stranger, err := net.Listen("tcp", s.Addr()); err == nil {
		stranger.Close()
		t.Fatal("another server can listen at the node's address")
	}
	s.Restart(s.Addr())
	dial(t, s.Addr()).Want("+PONG", "PING")
}
