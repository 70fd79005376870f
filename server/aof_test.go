package server_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/server/servertest"
)

// slowDisk is the machine's file system, with a disk that a test can stop or fill.
type slowDisk struct {
	*errfs.FS
	stopped atomic.Pointer[chan struct{}] // closed when the disk works again
	writes  atomic.Bool                   // only syncs stop, writes go on
	waiting atomic.Int32                  // operations that wait for the disk
	fails   atomic.Bool                   // operations on the AOF fail
}

func newSlowDisk() *slowDisk {
	d := &slowDisk{FS: errfs.New(vfs.OS{})}
	d.Fail(func(op errfs.Op) error {
		// An incr file that a rewrite has made keeps its temporary name while it is open.
		renamed := strings.HasSuffix(op.Path, ".incr") && slices.Contains([]string{"write", "sync", "truncate"}, op.Name)
		if !renamed && !strings.Contains(op.Path, ".incr.") {
			return nil
		}
		if d.fails.Load() {
			return syscall.ENOSPC
		}
		if ch := d.stopped.Load(); ch != nil && !(d.writes.Load() && op.Name == "write") {
			d.waiting.Add(1)
			<-*ch
			d.waiting.Add(-1)
		}
		return nil
	})
	return d
}

func (d *slowDisk) stop() {
	ch := make(chan struct{})
	d.stopped.Store(&ch)
}

func (d *slowDisk) goOn() {
	if ch := d.stopped.Swap(nil); ch != nil {
		close(*ch)
	}
}

// wantNothing checks that no reply comes within a short time.
func wantNothing(t *testing.T, c *servertest.Conn) {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(30 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	if n, err := c.Conn.Read(b[:]); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("a reply came early: %q, %v", b[:n], err)
	}
}

// The reply to a command that changes something waits until the change is in the AOF. Replies to other clients do not
// wait, and what one connection gets stays in order.
func TestRepliesWaitForTheAOF(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"always", "everysec", "no"} {
		t.Run(policy, func(t *testing.T) { testRepliesWaitForTheAOF(t, policy) })
	}
}

func testRepliesWaitForTheAOF(t *testing.T, policy string) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync "+policy, "io-threads 2")
	defer d.goOn()
	a, b, blocked, other := s.Dial(), s.Dial(), s.Dial(), s.Dial()
	a.Want("+OK", "SET", "k", "0")
	blocked.Send("BLPOP", "list", "0")
	awaitInfo(t, other, "blocked_clients", "1")
	d.stop()
	a.Send("SET", "k", "1")
	a.Send("GET", "k")
	a.Send("CLIENT", "LIST")
	a.Send("BLPOP", "never", "0.01")
	await(t, func() bool { return other.Do("GET", "k") == `"1"` })
	b.Send("RPUSH", "list", "x", "y")
	await(t, func() bool { return other.Do("LLEN", "list") == ":1" })
	for _, c := range []*servertest.Conn{a, b, blocked} {
		wantNothing(t, c)
	}
	d.goOn()
	for i, want := range []string{"+OK", `"1"`} {
		if v := a.Read(); v.Text() != want {
			t.Errorf("reply %d: %s, want %s", i, v.Text(), want)
		}
	}
	if v := a.Read(); !strings.Contains(string(v.Str), "cmd=client|list") {
		t.Errorf("third reply: %s", v.Text())
	}
	if v := a.Read(); !v.Null {
		t.Errorf("fourth reply: %s", v.Text())
	}
	if v := b.Read(); v.Text() != ":2" {
		t.Errorf("pusher: %s", v.Text())
	}
	if v := blocked.Read(); v.Text() != "*2\n  \"list\"\n  \"x\"" {
		t.Errorf("blocked: %s", v.Text())
	}
	a.Want("+OK", "SET", "k", "2")
	d.stop()
	a.Send("SET", "k", "3")
	a.Send("QUIT")
	await(t, func() bool { return d.waiting.Load() > 0 })
	wantNothing(t, a)
	other.Want("+OK", "CONFIG", "SET", "appendfsync", "everysec") // from now on no reply waits for a sync
	wantNothing(t, a)
	d.writes.Store(true)
	d.goOn()
	for range 2 {
		if v := a.Read(); v.Text() != "+OK" {
			t.Errorf("held: %s", v.Text())
		}
	}
	a.WantClosed()
}

// Messages and invalidations do not overtake replies that wait for the AOF: a client would keep the old value of a key.
func TestMessagesStayBehindHeldReplies(t *testing.T) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "io-threads 2")
	defer d.goOn()
	c, other, writer := s.Dial(), s.Dial(), s.Dial()
	other.Want("+OK", "SET", "x", "old")
	c.Do("HELLO", "3")
	c.Want("+OK", "CLIENT", "TRACKING", "ON")
	c.Do("SUBSCRIBE", "news")
	// A transaction, because nothing more is executed for a client with held replies, and a busy machine may cut a pipeline.
	c.Want("+OK", "MULTI")
	c.Want("+QUEUED", "GET", "x")
	c.Want("+QUEUED", "SET", "a", "1")
	d.stop()
	c.Send("EXEC")
	await(t, func() bool { return other.Do("EXISTS", "a") == ":1" })
	other.Want(":1", "PUBLISH", "news", "hello")
	writer.Send("SET", "x", "new")
	await(t, func() bool { return other.Do("GET", "x") == `"new"` })
	wantNothing(t, c)
	d.goOn()
	var got []string
	for range 3 {
		v := c.Read()
		got = append(got, strings.ReplaceAll(v.Text(), "\n", ""))
	}
	want := []string{`*2  "old"  +OK`, `>3  "message"  "news"  "hello"`, `>2  "invalidate"  *1    "x"`}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// An event loop may write the AOF itself. If the disk hangs then, other clients are served all the same.
func TestHangingDiskStopsNoNewClient(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"always", "everysec"} {
		t.Run(policy, func(t *testing.T) { testHangingDiskStopsNoNewClient(t, policy) })
	}
}

func testHangingDiskStopsNoNewClient(t *testing.T, policy string) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync "+policy, "io-threads 1")
	defer d.goOn()
	c := s.Dial()
	for range 5 {
		for range 50 {
			c.Want("+OK", "SET", "k", "0")
		}
		d.stop()
		c.Send("SET", "k", "1")
		await(t, func() bool { return d.waiting.Load() > 0 })
		other := s.Dial()
		other.Want("+PONG", "PING")
		other.Want(`"1"`, "GET", "k")
		other.Send("SET", "k", "2")
		wantNothing(t, c)
		wantNothing(t, other)
		d.goOn()
		for _, waiting := range []*servertest.Conn{c, other} {
			if v := waiting.Read(); v.Text() != "+OK" {
				t.Errorf("reply after the sync: %s", v.Text())
			}
		}
		c.Want(`"2"`, "GET", "k")
		other.Want("+OK", "QUIT")
		await(t, func() bool { return c.Info("connected_clients") == "1" })
	}
}

// The reply to a retry acknowledges the first attempt, although it changes nothing itself.
func TestRetriedWriteWaitsForTheFirstOne(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always", "io-threads 2")
	defer d.goOn()
	first, reader := s.Dial(), s.Dial()
	for i, words := range [][]string{
		{"XADD", "k0", "IDMP", "producer", "order", "*", "f", "v"}, {"SADD", "k1", "m"},
		{"EVAL", "if redis.call('EXISTS', KEYS[1]) == 0 then redis.call('SET', KEYS[1], 'v') end return 1", "1", "k2"},
	} {
		d.stop()
		first.Send(words...)
		await(t, func() bool { return d.waiting.Load() > 0 })
		retries := []*servertest.Conn{s.Dial(), s.Dial(), s.Dial()}
		for _, retry := range retries {
			retry.Send(words...)
			wantNothing(t, retry)
		}
		reader.Want(":1", "EVAL_RO", "return redis.call('EXISTS', KEYS[1])", "1", "k"+strconv.Itoa(i))
		d.goOn()
		for _, c := range append(retries, first) {
			if v := c.Read(); v.IsError() {
				t.Errorf("%s: %s", words[0], v.Text())
			}
		}
		first.Do(words...) // waits for nothing now
	}
}

func TestReplyAfterMutedWritesWaitsForThem(t *testing.T) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always")
	defer d.goOn()
	for _, next := range [][]string{{"PING"}, {"WAIT", "1", "1"}} {
		c := s.Dial()
		d.stop()
		c.Send("CLIENT", "REPLY", "SKIP")
		c.Send("RPUSH", "l", "e")
		await(t, func() bool { return d.waiting.Load() > 0 })
		c.Send(next...)
		wantNothing(t, c)
		d.goOn()
		if v := c.Read(); v.IsError() {
			t.Error(v.Text())
		}
	}
}

func TestReplyAfterAMutedBlockingWriteWaitsForIt(t *testing.T) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always")
	defer d.goOn()
	c, producer, watcher := s.Dial(), s.Dial(), s.Dial()
	c.Send("CLIENT", "REPLY", "OFF")
	c.Send("BLMOVE", "from", "to", "LEFT", "LEFT", "0")
	await(t, func() bool { return watcher.Info("blocked_clients") == "1" })
	d.stop()
	producer.Send("RPUSH", "from", "e")
	await(t, func() bool { return watcher.Info("blocked_clients") == "0" && d.waiting.Load() > 0 })
	c.Send("CLIENT", "REPLY", "ON")
	wantNothing(t, c)
	d.goOn()
	if v := c.Read(); v.Text() != "+OK" {
		t.Error(v.Text())
	}
}

func TestBlockedReaderTimesOutWhileTheDiskHangs(t *testing.T) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always")
	defer d.goOn()
	writer, reader := s.Dial(), s.Dial()
	d.stop()
	writer.Send("SET", "k", "v")
	await(t, func() bool { return d.waiting.Load() > 0 })
	if reply := reader.Do("XREAD", "BLOCK", "1", "STREAMS", "s", "$"); strings.HasPrefix(reply, "-") {
		t.Error(reply)
	}
	reader.Want(":0", "WAIT", "1", "1")
}

func TestRetryAtAPromotedReplicaWaitsForTheReplicatedWrite(t *testing.T) {
	d := newSlowDisk()
	s, m := servertest.StartOn(t, d, "appendonly yes", "appendfsync always"), newScripted(t)
	defer d.goOn()
	c, retry := s.Dial(), s.Dial()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" && aofRewritten(c) })
	d.stop()
	fmt.Fprint(m.conn, command("SELECT", "0")+command("SADD", "k", "m"))
	await(t, func() bool { return c.Do("SCARD", "k") == ":1" && d.waiting.Load() > 0 })
	c.Send("REPLICAOF", "NO", "ONE")
	await(t, func() bool { return retry.Info("role") == "master" })
	retry.Send("SADD", "k", "m")
	wantNothing(t, retry)
	d.goOn()
	if v := retry.Read(); v.Text() != ":0" {
		t.Errorf("the retry: %s", v.Text())
	}
}

// With "everysec" a sync that hangs stops nobody.
func TestHangingSyncStopsNobody(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "io-threads 2")
	defer d.goOn()
	c := s.Dial()
	d.writes.Store(true)
	d.stop()
	await(t, func() bool {
		c.Want("+OK", "SET", "k", strings.Repeat("v", 1000))
		return d.waiting.Load() > 0
	})
	for i := range 500 {
		c.Want("+OK", "SET", "k"+strconv.Itoa(i), "v")
	}
	d.goOn()
	digest := c.Do("DEBUG", "DIGEST")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
}

// The AOF is turned off while a sync of its file is still under way: the file stays open until then.
func TestAOFEndsBehindItsSync(t *testing.T) {
	t.Parallel()
	var begun atomic.Bool
	release, disk := make(chan struct{}), errfs.New(vfs.OS{})
	s := servertest.StartOn(t, disk, "appendonly yes")
	disk.Fail(func(op errfs.Op) error {
		if op.Name == "sync" && strings.Contains(op.Path, ".incr.") && begun.CompareAndSwap(false, true) {
			<-release
		}
		return nil
	})
	c := s.Dial()
	await(t, func() bool {
		c.Want("+OK", "SET", "k", "v")
		return begun.Load()
	})
	c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
	wantNothing(t, c) // time in which the file must not be closed
	close(release)
	c.Want("+OK", "CONFIG", "SET", "appendonly", "yes") // which waits for the end of the old AOF
	if log := s.Log.String(); strings.Contains(log, "Fail to fsync") {
		t.Error(log)
	}
}

// An event loop syncs the AOF itself only while all its clients wait for the AOF: a client that has gone does not count.
func TestClosedClientsDoNotWaitForTheAOF(t *testing.T) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always", "io-threads 1")
	defer d.goOn()
	gone, writer, reader := s.Dial(), s.Dial(), s.Dial()
	id := gone.Do("CLIENT", "ID")[1:]
	held := s.Server.WatchHeld()
	d.stop()
	gone.Send("SET", "k", "1")
	if <-held {
		t.Error("one client of three waits, and the loop believes that all do")
	}
	reader.Want(":1", "CLIENT", "KILL", "ID", id)
	gone.WantClosed()
	writer.Send("SET", "k", "2")
	if <-held {
		t.Error("one client of two waits, and the loop believes that all do")
	}
	reader.Want("\"2\"", "GET", "k")
	reader.Send("SET", "k", "3")
	if !<-held {
		t.Error("all clients wait, and the loop does not know it")
	}
	d.goOn()
	for _, c := range []*servertest.Conn{writer, reader} {
		if v := c.Read(); v.Text() != "+OK" {
			t.Errorf("held: %s", v.Text())
		}
	}
}

// When too many bytes wait for the disk, writes are refused, and INFO tells it.
func TestStalledDiskRefusesWrites(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartLimited(t, d, 100_000, "appendonly yes")
	defer d.goOn()
	c, other := s.Dial(), s.Dial()
	d.stop()
	value := strings.Repeat("v", 200_000)
	c.Send("SET", "k", value)
	want := "-MISCONF Errors writing to the AOF file: the disk is too slow"
	await(t, func() bool { return other.Do("PING") == want })
	other.Want(want, "SET", "k", "v")
	other.Want(strconv.Quote(value), "GET", "k")
	if other.Info("aof_last_write_status") != "err" {
		t.Error("INFO tells nothing")
	}
	d.goOn()
	if v := c.Read(); v.Text() != "+OK" {
		t.Errorf("the write that waited: %s", v.Text())
	}
	await(t, func() bool { return other.Do("SET", "k", "v") == "+OK" })
}

// While the disk is full, writes are refused and reads are not. A client whose change met the error gets no reply: the
// change is in memory, and later in the AOF, so an error would be wrong. Afterwards the server works again and the AOF has
// everything that was executed.
func TestFullDiskRefusesWrites(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"always", "everysec", "no"} {
		t.Run(policy, func(t *testing.T) {
			d := newSlowDisk()
			s := servertest.StartOn(t, d, "appendonly yes", "appendfsync "+policy)
			c, other := s.Dial(), s.Dial()
			c.Want(":1", "RPUSH", "l", "0")
			d.fails.Store(true)
			c.Send("RPUSH", "l", "1")
			c.Send("LLEN", "l")
			want := "-MISCONF Errors writing to the AOF file: No space left on device"
			await(t, func() bool { return other.Do("PING") == want })
			other.Want(want, "SET", "a", "b")
			other.Want(":2", "LLEN", "l")
			if other.Info("aof_last_write_status") != "err" {
				t.Error("INFO tells nothing")
			}
			c.WantClosed()
			d.fails.Store(false)
			await(t, func() bool { return other.Do("PING") == "+PONG" })
			if !strings.Contains(s.Log.String(), "AOF write error looks solved, Redis can write again.") {
				t.Error("the log tells nothing")
			}
			other.Want("*2\n  \"0\"\n  \"1\"", "LRANGE", "l", "0", "-1")
			digest := other.Do("DEBUG", "DIGEST")
			other.Want("+OK", "DEBUG", "LOADAOF")
			other.Want(digest, "DEBUG", "DIGEST")
		})
	}
}

// manifest returns the manifest of a server.
func manifest(t *testing.T, s *servertest.Instance) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(filepath.Dir(s.File), "appendonlydir", "appendonly.aof.manifest"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func awaitRewrite(t *testing.T, c *servertest.Conn) {
	t.Helper()
	await(t, func() bool { // one INFO for all fields: a scheduled rewrite might begin between two of them
		info := c.Str("INFO", "persistence")
		return strings.Contains(info, "\naof_rewrite_in_progress:0\r") && strings.Contains(info, "\naof_rewrite_scheduled:0\r")
	})
}

// A rewrite that fails leaves the AOF complete and is counted. After three failures the automatic
// rewrite waits.
func TestFailedRewrites(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "auto-aof-rewrite-percentage 0", "aof-use-rdb-preamble no")
	c := s.Dial()
	c.Want("+OK", "SET", "k", "v")
	d.Fail(func(op errfs.Op) error {
		if op.Name == "write" && strings.Contains(op.Path, "temp-rewriteaof") {
			return syscall.EIO
		}
		return nil
	})
	for i := range 3 {
		c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
		awaitRewrite(t, c)
		if have := c.Info("aof_rewrites_consecutive_failures"); have != strconv.Itoa(i+1) {
			t.Fatalf("%s failures after %d", have, i+1)
		}
	}
	if c.Info("aof_last_bgrewrite_status") != "err" {
		t.Error("INFO tells nothing")
	}
	want := "file appendonly.aof.1.base.aof seq 1 type b\n"
	for i := range 4 {
		want += fmt.Sprintf("file appendonly.aof.%[1]d.incr.aof seq %[1]d type i\n", i+1)
	}
	if have := manifest(t, s); have != want {
		t.Errorf("manifest:\n%s", have)
	}
	c.Want("+OK", "CONFIG", "SET", "auto-aof-rewrite-percentage", "1", "auto-aof-rewrite-min-size", "1")
	c.Want("+OK", "SET", "k", "w")
	await(t, func() bool { return strings.Contains(s.Log.String(), "triggered the limit, will retry in 1 minutes") })
	d.Fail(nil)
	c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
	awaitRewrite(t, c)
	if have := manifest(t, s); have != "file appendonly.aof.2.base.aof seq 2 type b\nfile appendonly.aof.5.incr.aof seq 5 type i\n" {
		t.Errorf("manifest:\n%s", have)
	}
	if c.Info("aof_last_bgrewrite_status") != "ok" || c.Info("aof_rewrites_consecutive_failures") != "0" {
		t.Error("INFO does not forget")
	}
}

// The AOF is rewritten when it has grown. Old files are kept if the configuration says so.
func TestAutomaticRewrite(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "appendonly yes", "auto-aof-rewrite-min-size 20000", "aof-disable-auto-gc yes", "aof-use-rdb-preamble yes")
	c := s.Dial()
	for i := range 300 {
		c.Want("+OK", "SET", "k", strings.Repeat(strconv.Itoa(i%10), 100))
	}
	await(t, func() bool { return c.Info("aof_rewrites") != "0" })
	awaitRewrite(t, c)
	if m := manifest(t, s); !strings.Contains(m, "file appendonly.aof.1.base.rdb seq 1 type h\n") || !strings.Contains(m, "incr.aof seq 1 type h\n") {
		t.Errorf("manifest:\n%s", m)
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(s.File), "appendonlydir", "appendonly.aof.1.incr.aof")); err != nil {
		t.Error(err)
	}
	digest := c.Do("DEBUG", "DIGEST")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
}

// CONFIG SET refuses an AOF that cannot be made; an AOF that fails later is tried again.
func TestAOFThatCannotBeTurnedOn(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d)
	c := s.Dial()
	c.Want("+OK", "SET", "k", "v")
	d.Fail(func(op errfs.Op) error {
		if op.Name == "mkdir" {
			return syscall.EROFS
		}
		return nil
	})
	c.Want("-ERR CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check server logs.", "CONFIG", "SET", "appendonly", "yes")
	c.Want("*2\n  \"appendonly\"\n  \"no\"", "CONFIG", "GET", "appendonly")
	var failed atomic.Bool
	d.Fail(func(op errfs.Op) error {
		if strings.HasSuffix(op.Path, ".incr") && !failed.Swap(true) {
			return syscall.ENOSPC
		}
		return nil
	})
	c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
	awaitRewrite(t, c)
	c.Want("+OK", "SET", "k", "w")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(`"w"`, "GET", "k")
	if !failed.Load() {
		t.Error("nothing has failed")
	}
}

// With appendonly yes in the configuration file instead of no, the server has the data that it had before.
func TestAOFTurnedOnInTheFile(t *testing.T) {
	dir := shortDir(t)
	s := servertest.Start(t, "dir "+dir)
	s.Dial().Want("+OK", "SET", "a", "1")
	s.Dial().Want("+OK", "SAVE")
	for range 2 { // the second time from the AOF alone
		s.Server.Stop()
		s.AwaitEnd()
		s = servertest.Start(t, "dir "+dir, "appendonly yes")
		s.Dial().Want(`"1"`, "GET", "a")
		if err := os.Remove(filepath.Join(dir, "dump.rdb")); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
}

// After the AOF was turned off and on several times, it has all data of the server.
func TestAOFTurnedOffAndOn(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c := s.Dial()
	for i := range 5 {
		c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
		c.Want(":"+strconv.Itoa(2*i+1), "RPUSH", "l", "on")
		awaitRewrite(t, c)
		if c.Info("aof_enabled") != "1" {
			t.Fatal("the log is not on")
		}
		digest := c.Do("DEBUG", "DIGEST")
		c.Want("+OK", "DEBUG", "LOADAOF")
		c.Want(digest, "DEBUG", "DIGEST")
		c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
		c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
		c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
		c.Want(":"+strconv.Itoa(2*i+2), "RPUSH", "l", "off")
		await(t, func() bool { return c.Info("aof_enabled") == "0" && c.Info("aof_rewrite_in_progress") == "0" })
	}
}

// If the file of a rewrite cannot be made, its snapshot is released, so that others can begin.
func TestRewriteWithoutFile(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "auto-aof-rewrite-percentage 0", "aof-use-rdb-preamble yes")
	c := s.Dial()
	c.Want("+OK", "SET", "k", "v")
	d.Fail(func(op errfs.Op) error {
		if op.Name == "create" && strings.Contains(op.Path, "temp-rewriteaof") {
			return syscall.ENOSPC
		}
		return nil
	})
	c.Want("+OK", "DEBUG", "POPULATE", "20000", "key", "1000")
	for range 3 {
		c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
		awaitRewrite(t, c)
	}
	d.Fail(nil)
	c.Want("+Background saving started", "BGSAVE")
	awaitField(t, c, "rdb_bgsave_in_progress", "0")
	c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
	awaitRewrite(t, c)
	if c.Info("aof_last_bgrewrite_status") != "ok" || c.Info("rdb_last_bgsave_status") != "ok" {
		t.Error("it is not as if nothing had happened")
	}
}

// Two rewrites happen while the writer hangs. Changes between them are in the file that was made
// for them, not in a file that the first rewrite has removed.
func TestTwoRewritesBeforeTheWriter(t *testing.T) {
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync no", "auto-aof-rewrite-percentage 0")
	c := s.Dial()
	goOn, waiting := make(chan struct{}), make(chan struct{}, 1)
	var full atomic.Bool
	d.Fail(func(op errfs.Op) error {
		switch {
		case op.Name != "write":
		case strings.Contains(op.Path, ".1.incr."):
			waiting <- struct{}{}
			<-goOn
		case full.Load() && strings.Contains(op.Path, "temp-rewriteaof"):
			return syscall.ENOSPC
		}
		return nil
	})
	var writers []*servertest.Conn // each waits for the AOF
	set := func(key string) {
		w := s.Dial()
		w.Send("SET", key, "1")
		await(t, func() bool { return c.Do("EXISTS", key) == ":1" })
		writers = append(writers, w)
	}
	set("a")
	<-waiting
	for i, key := range []string{"b", "c"} {
		full.Store(i > 0)
		c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
		awaitRewrite(t, c)
		set(key)
	}
	d.Fail(nil)
	close(goOn)
	for _, w := range writers {
		if v := w.Read(); v.Text() != "+OK" {
			t.Errorf("a write that waited for the log: %s", v.Text())
		}
	}
	digest := c.Do("DEBUG", "DIGEST")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
	if have := manifest(t, s); !strings.HasSuffix(have, ".2.incr.aof seq 2 type i\nfile appendonly.aof.3.incr.aof seq 3 type i\n") {
		t.Errorf("manifest:\n%s", have)
	}
	if shown := strconv.FormatInt(aofBytes(t, s), 10); c.Info("aof_current_size") != shown {
		t.Errorf("aof_current_size is %s, the files have %s bytes", c.Info("aof_current_size"), shown)
	}
}

// aofBytes returns the size of all files that the manifest of a server's AOF names.
func aofBytes(t *testing.T, s *servertest.Instance) (size int64) {
	t.Helper()
	for _, line := range strings.Split(strings.TrimSpace(manifest(t, s)), "\n") {
		info, err := os.Stat(filepath.Join(filepath.Dir(s.File), "appendonlydir", strings.Fields(line)[1]))
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	return size
}

// A CONFIG SET that comes while a replica takes over other data is obeyed.
func TestAOFTurnedOffDuringRestart(t *testing.T) {
	s := servertest.Start(t, "appendonly yes")
	c := s.Dial()
	s.Server.RestartAOF(func() { c.Want("+OK", "CONFIG", "SET", "appendonly", "no") })
	if c.Info("aof_enabled") != "0" {
		t.Error("the log is on")
	}
	c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
	awaitRewrite(t, c)
	s.Server.RestartAOF(func() {
		c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
		c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
	})
	awaitRewrite(t, c)
	if c.Info("aof_enabled") != "1" {
		t.Error("the log is off")
	}
	digest := c.Do("DEBUG", "DIGEST")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
}

// INFO says that the AOF is off as soon as CONFIG SET has turned it off, also while the rest of it is still written.
func TestAOFThatIsTurnedOffCountsAsOff(t *testing.T) {
	s := servertest.Start(t, "appendonly yes")
	c := s.Dial()
	release := s.Server.HoldAOF()
	defer release()
	c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
	if c.Info("aof_enabled") != "0" {
		t.Error("the log counts as on")
	}
}

// As soon as CONFIG SET has turned the AOF on, the server does not end without the AOF: it would start again without its data.
func TestAOFThatIsTurnedOnDelaysTheEndAtOnce(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	release := s.Server.HoldAOF()
	defer release()
	c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
	c.Want("-ERR Errors trying to SHUTDOWN. Check logs.", "SHUTDOWN", "NOSAVE")
}

// If CONFIG SET cannot change the AOF because too many changes wait, it has no effect at all.
func TestTooManyChangesOfTheAOF(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	release := s.Server.HoldAOF()
	const refused = "-ERR CONFIG SET failed (possibly related to argument 'appendonly') - too many AOF writes are pending"
	last, reply := "no", ""
	for i := 0; reply != refused && i < 1000; i++ {
		next := []string{"yes", "no"}[i%2]
		if reply = c.Do("CONFIG", "SET", "appendonly", next); reply == "+OK" {
			last = next
		}
	}
	c.Want(refused, "CONFIG", "SET", "appendonly", map[string]string{"yes": "no", "no": "yes"}[last])
	release()
	if last == "yes" {
		await(t, func() bool { return c.Do("CONFIG", "SET", "appendonly", "no") == "+OK" })
	}
	await(t, func() bool { return c.Info("aof_enabled") == "0" && c.Info("aof_rewrite_in_progress") == "0" })
	c.Want("+Background saving started", "BGSAVE")
}
