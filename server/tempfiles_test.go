package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// temps returns the temporary files in a directory and in the directory of the AOF.
func temps(t *testing.T, dir string) (names []string) {
	t.Helper()
	for _, pattern := range []string{"*temp-*", "appendonlydir/*temp-*"} {
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, found...)
	}
	return names
}

// touch makes empty files in a directory.
func touch(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("REDIS"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// A server that is killed while it saves leaves temporary files. The next server removes them,
// and those of other dead servers, but no files of a running server, even if that runs in another
// container, and no files with similar names.
func TestTemporaryFilesOfKilledServersGo(t *testing.T) {
	dir := shortDir(t)
	slow := []string{"--save", "", "--rdb-key-save-delay", "100000000", "--appendonly", "no"}
	killed := launch(t, dir, slow...)
	c := dial(t, dir)
	c.Want("+OK", "SET", "a", "1")
	c.Want("+Background saving started", "BGSAVE")
	await(t, func() bool { return len(temps(t, dir)) == 1 })
	killed.signal(t, syscall.SIGKILL)
	killed.exit(t)
	if err := os.Remove(dir + "/s"); err != nil {
		t.Fatal(err)
	}

	alive := launch(t, dir, slow...)
	c = dial(t, dir)
	own := filepath.Join(dir, fmt.Sprintf("temp-%d.rdb", alive.cmd.Process.Pid))
	if left := temps(t, dir); len(left) > 0 {
		t.Errorf("left of the killed server: %v", left)
	}
	c.Want("+OK", "SET", "a", "1")
	c.Want("+Background saving started", "BGSAVE")
	await(t, func() bool { return len(temps(t, dir)) == 1 })

	// These process IDs cannot exist: the largest one is 2^22.
	touch(t, dir, "temp-99999999.rdb", "temp-diverged-99999999.aof", "temp-sync-123.tmp", "redis.conf.temp-99999999",
		"temp-mine.rdb", "redis.conf.20240131", "other.conf.temp-99999999")
	if err := os.WriteFile(dir+"/redis.conf", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	touch(t, dir, "temp-88888888.rdb")
	unseen, err := os.Open(dir + "/temp-88888888.rdb") // file of a server in another container
	if err != nil {
		t.Fatal(err)
	}
	defer unseen.Close()
	if err := syscall.Flock(int(unseen.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir+"/appendonlydir", 0o755); err != nil {
		t.Fatal(err)
	}
	touch(t, dir+"/appendonlydir", "temp-rewriteaof-appendonly.aof", "temp-appendonly.aof.incr", "temp-appendonly.aof.manifest")
	p := startProcess(t, dir, "redis.conf", "--port", "0", "--unixsocket", dir+"/t")
	awaitLog(t, p.stdout.Text, readyLine)
	awaitLog(t, p.stdout.Text, `Removed .*temp-sync-123`)
	want := []string{dir + "/other.conf.temp-99999999", dir + "/temp-88888888.rdb", own, dir + "/temp-mine.rdb"}
	have := temps(t, dir)
	if len(have) != len(want) || strings.Count(p.stdout.Text(), "a temporary file of a server that was killed") != 7 {
		t.Errorf("left are %v, not %v\n%s", have, want, p.stdout.Text())
	}
	if _, err := os.Stat(own); err != nil {
		t.Error(err)
	}
}

// The files of the backlog keep their names, or the kernel would free them before it closes a killed server's port.
func TestBacklogFilesLastUntilTheNextStart(t *testing.T) {
	t.Parallel()
	shared := shortDir(t)
	start := func() (*process, *servertest.Conn) {
		dir := shortDir(t)
		p := launch(t, dir, "--dir", shared, "--dbfilename", filepath.Base(dir), "--save", "", "--repl-backlog-disk-size", "16mb", "--repl-diskless-sync-delay", "0")
		return p, dial(t, dir)
	}
	spools := func() []string {
		return slices.DeleteFunc(temps(t, shared), func(path string) bool { return !strings.Contains(path, "temp-sync-") })
	}
	// fill gives a server a replica, and waits until its backlog has begun.
	fill := func(c *servertest.Conn) (segment string) {
		replica := servertest.Start(t).Dial()
		port := strconv.Itoa(listenSomewhere(t, c, "127.0.0.1"))
		replica.Want("+OK", "REPLICAOF", "127.0.0.1", port)
		awaitInfo(t, replica, "master_link_status", "up")
		replica.Want("+OK", "REPLICAOF", "NO", "ONE")
		c.Want("+OK", "SET", "k", "written at "+port)
		await(t, func() bool {
			return slices.ContainsFunc(spools(), func(path string) bool {
				content, _ := os.ReadFile(path) // the snapshot's file vanishes
				segment = path
				return strings.Contains(string(content), "written at "+port)
			})
		})
		return segment
	}

	neighbour, c := start()
	kept := fill(c)
	killed, c := start()
	left := fill(c)
	killed.signal(t, syscall.SIGKILL)
	<-killed.done
	if !slices.Contains(spools(), left) {
		t.Fatalf("the killed server has not left %s", left)
	}
	next, _ := start()
	next.signal(t, syscall.SIGTERM)
	next.exit(t)
	if have := spools(); slices.Contains(have, left) || !slices.Contains(have, kept) {
		t.Errorf("there are %v; the killed server had %s, and the running one %s", have, left, kept)
	}
	neighbour.signal(t, syscall.SIGTERM)
	neighbour.exit(t)
	if have := spools(); len(have) > 0 {
		t.Errorf("a shutdown has left %v", have)
	}
}

// A second interrupt during the last save or during a rewrite of the AOF ends the server at once,
// and no temporary file is left.
func TestSecondInterruptLeavesNoFiles(t *testing.T) {
	for _, log := range []string{"no", "yes"} {
		dir := shortDir(t)
		p := launch(t, dir, "--save", "900 1", "--appendonly", log)
		c := dial(t, dir)
		c.Want("+OK", "SET", "a", "1")
		c.Want("+OK", "CONFIG", "SET", "rdb-key-save-delay", "100000000")
		if log == "yes" {
			c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
			await(t, func() bool { return len(temps(t, dir)) == 1 })
		}
		p.signal(t, syscall.SIGINT)
		await(t, func() bool {
			_, err := os.Stat(fmt.Sprintf("%s/temp-%d.rdb", dir, p.cmd.Process.Pid))
			return err == nil
		})
		p.signal(t, syscall.SIGINT)
		if code := p.exit(t); code != 1 {
			t.Errorf("status %d", code)
		}
		if left := temps(t, dir); len(left) > 0 {
			t.Errorf("left are %v", left)
		}
	}
}

// Two servers never write to the same AOF: the second one does not start with it, and CONFIG SET
// and BGREWRITEAOF are refused. An AOF with another name in the same directory is another AOF. A
// killed server leaves no lock.
func TestSecondServerOnAnAOFIsRefused(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	first := launch(t, dir, "--appendonly", "yes")
	const taken = `The AOF appendonly\.aof in \S*appendonlydir is in use by another server`
	second := startProcess(t, dir, "--port", "0", "--unixsocket", dir+"/t", "--appendonly", "yes")
	if code := second.exit(t); code != 1 {
		t.Errorf("status %d", code)
	}
	awaitLog(t, second.stdout.Text, taken)

	launch2 := func(args ...string) *process {
		p := startProcess(t, dir, append([]string{"--port", "0", "--unixsocket", dir + "/t"}, args...)...)
		awaitLog(t, p.stdout.Text, readyLine)
		return p
	}
	launch2("--appendonly", "yes", "--appendfilename", "other.aof")
	third := launch2("--appendonly", "no")
	other := dialSocket(t, dir+"/t")
	const refused = "-ERR CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check server logs."
	other.Want(refused, "CONFIG", "SET", "appendonly", "yes")
	awaitLog(t, third.stdout.Text, taken)
	other.Want("-ERR Can't execute an AOF background rewriting. Please check the server logs for more information.", "BGREWRITEAOF")

	// A server that turns its AOF off lets others use it.
	c := dial(t, dir)
	c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
	wait.For(t, "the other server gets the log", func() bool { return other.Do("CONFIG", "SET", "appendonly", "yes") == "+OK" })
	c.Want(refused, "CONFIG", "SET", "appendonly", "yes")
	first.signal(t, syscall.SIGKILL)
	third.signal(t, syscall.SIGKILL)
	third.exit(t)
	launch2("--appendonly", "yes")
}
