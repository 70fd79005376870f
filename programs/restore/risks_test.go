package restore_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/wait"
	"kvorum/programs/restore"
	"kvorum/server/servertest"
)

func startServer(t *testing.T, more string) *member {
	m := &member{port: reservePort(t)}
	m.box = newBox(t, fmt.Sprintf("bind 127.0.0.1\nport %d\nrepl-diskless-sync-delay 0\n%s", m.port, more))
	t.Cleanup(m.stop)
	m.mustStart()
	return m
}

// backUp saves the server's data as backup.rdb.
func (m *member) backUp() {
	m.dial().Want("+OK", "SAVE")
	if err := os.Link(m.dir+"/dump.rdb", m.dir+"/backup.rdb"); err != nil {
		m.t.Fatal(err)
	}
}

func (b *box) config() *config.Config {
	b.t.Chdir(b.dir)
	cfg, err := parts.ReadConfig([]string{b.conf})
	if err != nil {
		b.t.Fatal(err)
	}
	return cfg
}

func TestSentinelsDoNotUndoARestoreUnnoticed(t *testing.T) {
	m := startServer(t, "")
	replica := startServer(t, fmt.Sprintf("replicaof 127.0.0.1 %d\n", m.port))
	replicates := func(value string) {
		wait.For(t, "the replica has "+value, func() bool { return replica.ask("GET", "a") == value && strings.Contains(m.info()["slave0"], "online") })
	}
	m.dial().Want("+OK", "SET", "a", "old")
	m.backUp()
	m.dial().Want("+OK", "SET", "a", "new")
	replicates("new")
	m.stop()
	m.want("backup.rdb", 0, `before-restore-\S+\nThe server runs`)
	replicates("old")

	// This Sentinel never has its quorum, so that the test decides about the promotion.
	servertest.StartSentinel(t, "port "+strconv.Itoa(reservePort(t)), fmt.Sprintf("sentinel monitor m 127.0.0.1 %d 2", m.port))
	wait.For(t, "the Sentinel monitors the replica", func() bool { return replica.ask("CLIENT", "LIST", "TYPE", "pubsub") != "" })
	m.stop()
	m.want("backup.rdb", 1, `Sentinels monitor .* Nothing was changed.* --force`)
	m.want("backup.rdb", 0, `(?s)Warning: Sentinels monitor.*The server runs`, append(longTimeout, "--force")...)
	m.stop()
	replica.dial().Want("+OK", "REPLICAOF", "NO", "ONE")
	m.want("backup.rdb", 1, `a replica was promoted`, "--force")
}

func TestBackupThatWouldBeEvictedIsRefused(t *testing.T) {
	m := startServer(t, "maxmemory 4mb\nmaxmemory-policy allkeys-lru\n")
	c := m.dial()
	c.Want("+OK", "CONFIG", "SET", "maxmemory", "0")
	for i := range 60 {
		c.Want(":100001", "SETRANGE", strconv.Itoa(i), "100000", "x")
	}
	m.backUp()
	m.stop()
	m.want("backup.rdb", 1, `maxmemory of 4.* Nothing was changed`)
	m.want("backup.rdb", 0, `Warning: the (server has evicted|backup exceeds)`, "--force")
}

func TestServerWithAnotherFileNameIsNoticed(t *testing.T) {
	m := startServer(t, "enable-protected-configs yes\n")
	m.write("empty.rdb", emptyRDB)
	m.dial().Want("+OK", "CONFIG", "SET", "dbfilename", "other.rdb")
	if err := restore.CheckLoaded(m.config()); err == nil {
		t.Error("a server with other.rdb counts as restored")
	}
	m.stop()
	m.want("empty.rdb", 1, `last kept its data in \S+/other\.rdb`)
	m.want("empty.rdb", 0, `The server runs`, "--force")
}

func TestUnsavedDataAreSavedBeforeTheStop(t *testing.T) {
	m := startServer(t, "")
	m.dial().Want("+OK", "CONFIG", "SET", "save", "")
	m.dial().Want("+OK", "SET", "a", "unsaved")
	m.write("dump.rdb/in-the-way", "")
	if err := restore.PrepareStop(m.config()); err == nil || !strings.Contains(err.Error(), "--force") {
		t.Errorf("after a failed save: %v", err)
	}
	if err := os.RemoveAll(m.dir + "/dump.rdb"); err != nil {
		t.Fatal(err)
	}
	if err := restore.PrepareStop(m.config()); err != nil {
		t.Fatal(err)
	}
	m.stop()
	m.mustStart()
	m.dial().Want(`"unsaved"`, "GET", "a")
}

// The command has ended when the group takes the backup, so the server must save by itself.
func TestDelayedRestoreOutlastsACrashOfAllMembers(t *testing.T) {
	g, backup := startGroup(t, "")
	for _, m := range g {
		m.stop()
	}
	g[0].want(backup, 1, "the group does not serve it yet", "--timeout", "0")
	placed, _ := os.Stat(g[0].dir + "/dump.rdb")
	g[1].mustStart()
	g[2].mustStart()
	g.await(g[0], "old")
	wait.For(t, "the master has saved", func() bool { now, _ := os.Stat(g[0].dir + "/dump.rdb"); return !os.SameFile(placed, now) })
	for _, m := range g {
		m.ask("CONFIG", "SET", "save", "")
		m.stop()
	}
	for _, m := range g {
		m.mustStart()
	}
	g.await(g[0], "old")
}
