package restore_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/config"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/programs/restore"
	"kvorum/server/servertest"
)

// longTimeout lets a restore wait for a busy machine.
var longTimeout = []string{"--timeout", "600"}

func reservePort(t *testing.T) int {
	port, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = release() })
	return port
}

// start starts the server of a box in the background, and returns what it has printed.
func (b *box) start() (string, error) {
	out, err := exec.Command(os.Args[0], "server", b.conf, "--daemonize", "yes").CombinedOutput()
	return string(out), err
}

// member is a server with min-sync-replicas.
type member struct {
	*box
	port int
}

// ask returns the reply to a command, or the error of the connection, as text.
func (m *member) ask(words ...string) string {
	conn, err := net.Dial("unix", m.dir+"/s")
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	v, err := client.New(conn, 10*time.Minute).Do(words...)
	if err != nil {
		return err.Error()
	}
	return string(v.Str)
}

func (m *member) info() client.Info { return client.ParseInfo(m.ask("INFO", "replication")) }

func (m *member) mustStart() {
	m.t.Helper()
	if out, err := m.start(); err != nil {
		m.t.Fatalf("%v\n%s", err, out)
	}
}

// stop stops the server, if it runs, without waiting for replicas.
func (m *member) stop() {
	wait.For(m.t, "the server has stopped", func() bool {
		m.ask("SHUTDOWN", "NOW")
		_, err := os.Stat(m.dir + "/pid")
		return os.IsNotExist(err)
	})
}

type group []*member

// startGroup starts a master and two replicas. The key a is "old" in the file backup, and "new" in the group.
func startGroup(t *testing.T, more string) (g group, backup string) {
	for i := range 3 {
		m := &member{port: reservePort(t)}
		lines := fmt.Sprintf("bind 127.0.0.1\nport %d\nmin-sync-replicas 1\nmin-sync-timeout 600000\nrepl-diskless-sync-delay 0\n%s", m.port, more)
		if i > 0 {
			lines += fmt.Sprintf("replicaof 127.0.0.1 %d\n", g[0].port)
		}
		m.box = newBox(t, lines)
		t.Cleanup(m.stop)
		m.mustStart()
		g = append(g, m)
	}
	g.await(g[0], "")
	c, backup := g[0].dial(), g[0].dir+"/backup.rdb"
	c.Want("+OK", "SET", "a", "old")
	c.Want("+OK", "SAVE")
	if err := os.Link(g[0].dir+"/dump.rdb", backup); err != nil {
		t.Fatal(err)
	}
	c.Want("+OK", "SET", "a", "new")
	g.await(g[0], "new")
	return g, backup
}

// await waits until all servers count in the group of a master, and have a value in the key a.
func (g group) await(master *member, value string) {
	master.t.Helper()
	wait.For(master.t, fmt.Sprintf("all members have %q from %d", value, master.port), func() bool {
		for _, m := range g {
			f := m.info()
			if f["sync_promise"] != "holds" || f["sync_members"] != "3" || f["sync_members_changing"] != "0" || (f["role"] == "master") != (m == master) || m.ask("GET", "a") != value {
				return false
			}
		}
		return true
	}, func() {
		for _, m := range g {
			log, _ := os.ReadFile(m.dir + "/log") // a missing log shows as an empty one
			master.t.Logf("%v\n%s", m.info(), log)
		}
	})
}

// A restore on any member gives all members the backup, and later restarts do not repeat it.
func TestRestoreOnAMemberCountsForTheGroup(t *testing.T) {
	for name, row := range map[string]struct {
		member int
		config string
	}{"master": {0, ""}, "replica": {2, "appendonly yes\nappendfsync always\n"}} {
		t.Run(name, func(t *testing.T) {
			g, backup := startGroup(t, row.config)
			m := g[row.member]
			m.stop()
			m.want(backup, 0, "serves the data of the backup", longTimeout...)
			m.dial().Want(`"old"`, "SET", "a", "later", "GET")
			g.await(m, "later")

			m.stop()
			if err := os.Remove(m.dir + "/dump.rdb"); err != nil {
				t.Fatal(err)
			}
			m.mustStart()
			wait.For(t, "the restarted member has the newest data", func() bool { return m.ask("GET", "a") == "later" })
		})
	}
}

// Without an AOF the other members still have snapshots from before the restore.
func TestRestoreOutlastsACrashOfAllMembers(t *testing.T) {
	g, backup := startGroup(t, "")
	for _, m := range g {
		m.dial().Want("+OK", "SAVE")
	}
	g[0].stop()
	g[0].want(backup, 0, "serves the data of the backup", longTimeout...)
	g.await(g[0], "old")
	for _, m := range g {
		m.ask("CONFIG", "SET", "save", "")
	}
	for _, m := range g {
		m.stop()
	}
	for _, m := range g {
		m.mustStart()
	}
	g.await(g[0], "old")
}

// The Sentinels accept the member that has the backup as the master.
func TestSentinelsFollowARestore(t *testing.T) {
	g, backup := startGroup(t, "")
	s := servertest.StartSentinel(t, "port "+strconv.Itoa(reservePort(t)), fmt.Sprintf("sentinel monitor m 127.0.0.1 %d 1", g[0].port), "sentinel down-after-milliseconds m 600000").Dial()
	wait.For(t, "the Sentinel knows the replicas", func() bool { return strings.Contains(s.Info("master0"), "slaves=2") })
	m := g[1]
	m.stop()
	m.want(backup, 0, "serves the data of the backup", longTimeout...)
	wait.For(t, "the Sentinel names the new master", func() bool { return strings.Contains(s.Info("master0"), fmt.Sprintf(":%d,", m.port)) })
	g.await(m, "old")
}

// While too many members are down the restore fails with the step that helps, and that step completes it.
func TestRestoreNeedsTheOtherMembers(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\n")
	for _, m := range g {
		m.stop()
	}
	g[0].want(backup, 1, `(?s)the group does not serve it yet.*Start the members that are down`, "--timeout", "0")
	g[1].mustStart()
	g[2].mustStart()
	g.await(g[0], "old")
}

// The operator repeats a restore that waits on another member. The second one must not drop the writes that follow the first.
func TestOnlyOneOfTwoPendingRestoresApplies(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\n")
	for _, m := range g {
		m.stop()
	}
	for _, m := range g[:2] {
		m.want(backup, 1, "the group does not serve it yet", "--timeout", "0")
	}
	g[2].mustStart()
	var master *member
	wait.For(t, "a member serves the backup", func() bool {
		for _, master = range g[:2] {
			if master.ask("SET", "a", "later") == "OK" {
				return true
			}
		}
		return false
	})
	g.await(master, "later")
}

// A member is down while a backup is restored. The operator repeats the command there, as one would with etcd.
func TestRestoreIsNotRepeatedByAMemberThatHasMissedIt(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\n")
	for _, m := range g { // then one member that has not restarted is a quorum
		m.dial().Want("+OK", "CONFIG", "SET", "min-sync-replicas", "2")
	}
	wait.For(t, "all know the new value", func() bool {
		return !slices.ContainsFunc(g, func(m *member) bool {
			return m.info()["sync_replicas_needed"] != "2" || m.info()["sync_members_changing"] != "0"
		})
	})
	g[2].stop()
	g[0].stop()
	g[1].dial().Want("+OK", "CONFIG", "SET", "min-sync-replicas", "1")
	g[0].want(backup, 0, "serves the data of the backup", longTimeout...)
	g[0].dial().Want("+OK", "SET", "a", "later")
	g[2].want(backup, 1, "the server follows", longTimeout...)
	g.await(g[0], "later")
}

// A restore that was given up must not strike at a later start.
func TestRestartCallsARestoreOff(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\nappendfsync always\n")
	for _, m := range g {
		m.stop()
	}
	g[0].want(backup, 1, "the group does not serve it yet", "--timeout", "0")
	wait.For(t, "INFO tells of the restore", func() bool { return strings.Contains(g[0].info()["sync_promise_reason"], "the data of a backup") })
	g[0].stop()
	for _, m := range g {
		m.mustStart()
	}
	g.await(g[0], "new")
}

// A restart cancels the restore while the command still waits. The server becomes the master all the same, with the data of its group.
func TestCanceledRestoreReportsNoSuccess(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\nappendfsync always\n")
	for _, m := range g {
		m.stop()
	}
	t.Chdir(g[0].dir)
	var out child.Log
	status := make(chan int, 1)
	go func() {
		status <- restore.Main(append([]string{backup, "--config", g[0].conf, "--service", "no-such-service"}, longTimeout...), parts, &out, &out)
	}()
	wait.For(t, "the command waits for the group", func() bool { return strings.Contains(out.Text(), "Waiting: this server has the data of a backup") })
	g[0].stop()
	for _, m := range g {
		m.mustStart()
	}
	g.await(g[0], "new")
	if <-status != 1 {
		t.Errorf("the command says:\n%s", out.Text())
	}
}

// The backup on a spare machine, which was a member once, does not replace the data of the group.
func TestRestoreOnARemovedMember(t *testing.T) {
	g, backup := startGroup(t, "")
	g[2].stop()
	wait.For(t, "the member is removed", func() bool { return g[0].ask("SYNCGROUP", "FORGET", fmt.Sprint("127.0.0.1:", g[2].port)) == "OK" })
	g[2].want(backup, 1, "the old group is unchanged", longTimeout...)
	g[0].dial().Want(`"new"`, "GET", "a")
}

// After a rollback the member has no mark, by which its outdated data would replace those of the group.
func TestRollbackTakesTheMarkAway(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\n")
	m := g[2]
	m.stop()
	g[0].dial().Want("+OK", "SET", "a", "newest")
	// A directory in the place of the socket lets each start fail.
	if err := os.MkdirAll(m.dir+"/s/x", 0o700); err != nil {
		t.Fatal(err)
	}
	m.want(backup, 1, "gets its old data back")
	if err := os.RemoveAll(m.dir + "/s"); err != nil {
		t.Fatal(err)
	}
	m.mustStart()
	g.await(g[0], "newest")
}

// The group file says that a server is a member, also if only CONFIG SET has given it the setting. A 0 in its configuration contradicts that.
func TestConfigurationOfAMemberLacksTheSetting(t *testing.T) {
	g, backup := startGroup(t, "")
	m := g[0]
	m.stop()
	text, err := os.ReadFile(m.conf)
	if err != nil {
		t.Fatal(err)
	}
	configure := func(line string) {
		if err := os.WriteFile(m.conf, []byte(strings.Replace(string(text), "min-sync-replicas 1", line, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("min-sync-replicas 0")
	m.want(backup, 1, "its configuration has min-sync-replicas 0; nothing was changed")
	configure("")
	m.want(backup, 0, "serves the data of the backup", longTimeout...)
	g.await(m, "old")
}

// After an interrupted restore the server does not start until the restore is repeated.
func TestInterruptedRestoreKeepsTheServerDown(t *testing.T) {
	b := newBox(t, "")
	for name, text := range map[string]string{config.RestoreGuard("dump.rdb"): "", "empty.rdb": "REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00"} {
		if err := os.WriteFile(b.dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := b.start(); err == nil || !strings.Contains(out, "Run kvorum restore again") {
		t.Fatalf("%v\n%s", err, out)
	}
	b.want("empty.rdb", 0, "The server runs")
	b.end()
}

// The copy of a stopped member would pass for that member on a new port, and the rehearsal would replace the data of its group.
func TestRestoreRefusesTheGroupFileOfAnotherPort(t *testing.T) {
	g, backup := startGroup(t, "appendonly yes\n")
	g[2].stop()
	name := fmt.Sprintf("/syncgroup-%d.json", g[2].port)
	for _, line := range []string{"", "min-sync-file " + name[1:] + "\n"} {
		spare := newBox(t, fmt.Sprintf("bind 127.0.0.1\nport %d\nmin-sync-replicas 1\nappendonly yes\n%s", reservePort(t), line))
		if err := os.Link(g[2].dir+name, spare.dir+name); err != nil {
			t.Fatal(err)
		}
		spare.want(backup, 1, "is the group file of a member with another port; nothing was changed")
	}
}
