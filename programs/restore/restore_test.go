package restore_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/nodes/cluster"
	"kvorum/nodes/quorum"
	"kvorum/programs/restore"
	"kvorum/server"
	"kvorum/server/servertest"
)

// TestMain lets the program start this binary as the server.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "server" {
		os.Exit(server.Main(os.Args[2:]))
	}
	os.Exit(m.Run())
}

var parts = restore.Server{ReadConfig: server.ReadConfig, GroupFile: quorum.FileName, FileOfOtherPort: quorum.FileOfOtherPort, MarkRestored: quorum.MarkRestored,
	ReadNodes: cluster.ReadFile}

// box is a server's directory with its configuration.
type box struct {
	t    *testing.T
	dir  string
	conf string
}

func newBox(t *testing.T, more string) *box {
	t.Helper()
	dir, err := os.MkdirTemp("", "r") // a socket needs a short path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	b := &box{t, dir, filepath.Join(dir, "a.conf")}
	text := fmt.Sprintf("port 0\nunixsocket %[1]s/s\ndir %[1]s\nlogfile log\npidfile %[1]s/pid\nsave 1000 1\n%[2]s", dir, more)
	if err := os.WriteFile(b.conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return b
}

// restore runs the program. The service has a name that no machine has, so the server runs in the background.
func (b *box) restore(file string, options ...string) (status int, text string) {
	b.t.Helper()
	b.t.Chdir(b.dir)
	var out strings.Builder
	status = restore.Main(append([]string{file, "--config", b.conf, "--service", "no-such-service"}, options...), parts, &out, &out)
	return status, out.String()
}

func (b *box) want(file string, status int, pattern string, options ...string) {
	b.t.Helper()
	if have, text := b.restore(file, options...); have != status || !regexp.MustCompile(pattern).MatchString(text) {
		b.t.Fatalf("status %d\n%s", have, text)
	}
}

func (b *box) dial() *servertest.Conn {
	b.t.Helper()
	conn, err := net.Dial("unix", b.dir+"/s")
	if err != nil {
		b.t.Fatal(err)
	}
	return servertest.NewConn(b.t, conn)
}

// end ends the server with its last changes saved.
func (b *box) end() {
	b.t.Helper()
	c := b.dial()
	c.Send("SHUTDOWN")
	c.WantClosed()
	wait.For(b.t, "the server has ended", func() bool { _, err := os.Stat(b.dir + "/pid"); return os.IsNotExist(err) })
}

// A backup replaces the data of a server that has ended, also those in its AOF, and the old data are kept.
func TestRestore(t *testing.T) {
	b := newBox(t, "appendonly yes\n")
	empty := filepath.Join(b.dir, "empty.rdb")
	if err := os.WriteFile(empty, []byte("REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.want("empty.rdb", 0, `(?s)empty\.rdb is sound: 0 keys\.\n.*The server runs`)
	c := b.dial()
	c.Want("+OK", "SET", "a", "old")
	c.Want("+OK", "SAVE")
	if err := os.Rename(b.dir+"/dump.rdb", b.dir+"/backup.rdb"); err != nil {
		t.Fatal(err)
	}
	c.Want("+OK", "SET", "a", "new")
	b.want("backup.rdb", 1, `a server still runs at .*/s, and nothing was changed`)
	c.Want(`"new"`, "GET", "a")
	b.end()

	b.want("backup.rdb", 0, `(?s)1 keys\.\nThe backup becomes \S*/dump\.rdb\.\nThe data that the server had are in .*/before-restore-`)
	b.dial().Want(`"old"`, "GET", "a")
	b.end()
	aside, err := filepath.Glob(b.dir + "/before-restore-*/appendonlydir")
	if err != nil || len(aside) == 0 {
		t.Errorf("old data: %v, %v", aside, err)
	}
	if left, _ := filepath.Glob(b.dir + "/restore-*"); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
}

func TestBackupWhoseKeysHaveExpiredCountsAsEmpty(t *testing.T) {
	b := newBox(t, "")
	const expiredKey = "\xfc\x01\x00\x00\x00\x00\x00\x00\x00\x00\x01a\x01v"
	if err := os.WriteFile(filepath.Join(b.dir, "old.rdb"), []byte("REDIS0011"+expiredKey+"\xff\x00\x00\x00\x00\x00\x00\x00\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.want("old.rdb", 0, `(?s)1 of them have expired.*replicas may keep their own`)
	b.end()
}

func TestRelativePathsOfTheConfiguration(t *testing.T) {
	b := newBox(t, "include more.conf\n")
	for name, text := range map[string]string{"more.conf": "maxclients 100\n", "empty.rdb": "REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00"} {
		if err := os.WriteFile(filepath.Join(b.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b.want("empty.rdb", 0, `The server runs`)
	b.end()
}

// What cannot be restored changes nothing.
func TestRefusals(t *testing.T) {
	b := newBox(t, "")
	for name, text := range map[string]string{"dump.rdb": "old data", "bad.rdb": "REDIS0011\x00\x01a"} {
		if err := os.WriteFile(filepath.Join(b.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b.want("bad.rdb", 1, `bad\.rdb is damaged, and nothing was changed`)
	b.want("none.rdb", 1, `cannot read .*none\.rdb: No such file or directory`)
	b.want(".", 1, `is a directory; an RDB file can be restored`)
	replica := newBox(t, "replicaof 127.0.0.1 1\n")
	replica.want("x", 1, `this server follows 127\.0\.0\.1:1`)
	if text, err := os.ReadFile(b.dir + "/dump.rdb"); err != nil || string(text) != "old data" {
		t.Errorf("dump.rdb is %q (%v)", text, err)
	}
}

// If the server does not start with the backup, it gets its old data back.
func TestOldDataComeBack(t *testing.T) {
	b := newBox(t, "appendonly yes\n")
	if err := os.WriteFile(b.dir+"/empty.rdb", []byte("REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.want("empty.rdb", 0, "The server runs")
	b.dial().Want("+OK", "SET", "a", "old")
	b.end()
	// A directory in the place of the socket lets each start fail.
	if err := os.MkdirAll(b.dir+"/s/x", 0o700); err != nil {
		t.Fatal(err)
	}
	b.want("empty.rdb", 1, `(?s)does not start with the backup, and gets its old data back: .*Failed opening Unix socket`)
	if err := os.RemoveAll(b.dir + "/s"); err != nil {
		t.Fatal(err)
	}
	if out, err := b.start(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b.dial().Want(`"old"`, "GET", "a")
	b.end()
}

const emptyRDB = "REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00"

// write makes a file in the server's directory.
func (b *box) write(name, text string) {
	b.t.Helper()
	path := filepath.Join(b.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		b.t.Fatal(err)
	}
}

func TestAOFIsNotTakenForItsPreamble(t *testing.T) {
	b := newBox(t, "")
	b.write("backup.aof", emptyRDB+"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n")
	b.want("backup.aof", 1, "is an AOF, and only its RDB preamble")
}

func TestAOFOfAnotherServerIsNotMovedAside(t *testing.T) {
	b := newBox(t, "appendonly yes\n")
	b.write("empty.rdb", emptyRDB)
	b.write("appendonlydir/other.aof.manifest", "file other.aof.1.incr.aof seq 1 type i\n")
	b.want("empty.rdb", 1, `also has the AOF of another appendfilename \(other\.aof\.manifest\)`)
}

func TestSearchIndexesAreRefusedBeforeAnyChange(t *testing.T) {
	const oneIndex = "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x01" + "\x02\x01" + "\x02\x01\x05\x03idx\x00" // of the module type ft_index0
	b := newBox(t, "")
	b.write("backup.rdb", "REDIS0011"+oneIndex+"\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	b.want("backup.rdb", 1, "has search indexes, which kvorum does not support; nothing was changed")
}
