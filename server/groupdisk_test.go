package server_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"kvorum/base/serving"
	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/rules/quorum"
	"kvorum/server/servertest"
)

// What the members of a group acknowledge while one of their disks is in trouble.

// memberWithLongTimeout returns the configuration of a member at which no write times out during a test.
func memberWithLongTimeout(t *testing.T, lines ...string) []string {
	return reachable(t, append([]string{"min-sync-replicas 1", "min-sync-timeout 600000", "appendonly yes"}, lines...)...)
}

// formGroup makes servers follow a master, and waits until that accepts writes with all of them as members.
func formGroup(t *testing.T, master *servertest.Conn, replicas ...*servertest.Conn) {
	t.Helper()
	for _, replica := range replicas {
		followServer(replica, master)
	}
	for _, replica := range replicas {
		await(t, func() bool { return replica.Info("sync_promise") == "holds" })
	}
	awaitInfo(t, master, "sync_members_changing", "0")
	await(t, func() bool { return master.Do("SET", "n", "0") == "+OK" })
}

// A change of members waits for an fsync, but not for one that the operator has put off. Until it ends, one more failure stops the group.
func TestChangeOfMembersDoesNotWaitForASave(t *testing.T) {
	t.Parallel()
	lines := []string{"min-sync-restart-wait 30", "no-appendfsync-on-rewrite yes"}
	start := func() *servertest.Conn { return servertest.Start(t, memberWithLongTimeout(t, lines...)...).Dial() }
	master, replica := start(), start()
	formGroup(t, master, replica)
	awaitInfo(t, replica, "sync_intact", "1")

	replica.Want("+OK", "CONFIG", "SET", "rdb-key-save-delay", "1000000000")
	defer replica.Do("CONFIG", "SET", "rdb-key-save-delay", "0")
	replica.Do("BGSAVE")
	awaitInfo(t, replica, "rdb_bgsave_in_progress", "1")
	master.Want("+OK", "SET", "not", "fsynced")
	formGroup(t, master, start())
	awaitInfo(t, master, "sync_members", "3")
	awaitInfo(t, master, "sync_members_changing", "0")
}

func TestSuccessorConfirmsOnlyWhatItsGroupHasCommitted(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	successor := servertest.Start(t, memberWithLongTimeout(t, "appendonly no")...)
	c, replica := successor.Dial(), servertest.StartOn(t, d, memberWithLongTimeout(t, "appendfsync always")...).Dial()
	defer d.goOn()
	formGroup(t, c, replica)
	id := c.Info("master_replid")

	d.stop()
	successor.Dial().Send("SET", "other", "v")
	await(t, func() bool { return c.Do("REPLCONF", "INHERITED", id) == ":-1" })
	d.goOn()
	await(t, func() bool {
		c.Send("REPLCONF", "INHERITED", id)
		return c.Read().Int > 0
	})
}

// An error would make the client repeat a write that the successor has.
func TestWritesOutlastMinSyncTimeoutAtAMasterThatWillYield(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	old := servertest.StartOn(t, d, memberWithLongTimeout(t, "appendfsync always")...)
	defer d.goOn()
	sentinel, writer, reader := dialAsSentinel(old), old.Dial(), old.Dial()
	formGroup(t, sentinel, servertest.Start(t, memberWithLongTimeout(t)...).Dial(), servertest.Start(t, memberWithLongTimeout(t)...).Dial())
	awaitInfo(t, sentinel, "sync_failover_possible", "1")
	hello := fmt.Sprintf("127.0.0.1,%d,sentinel,0,m,127.0.0.1,%s,0", freePort(t), sentinel.Info("tcp_port"))
	sentinel.Do("PUBLISH", "__sentinel__:hello", hello)

	d.stop()
	writer.Send("SET", "other", "v")
	await(t, func() bool { return strings.HasPrefix(sentinel.Info("db0"), "keys=2,") })
	reader.Send("GET", "other")
	await(t, func() bool { return sentinel.Do("PING") == "-"+serving.StalledError })
	sentinel.Want("+OK", "CONFIG", "SET", "min-sync-timeout", "100")
	if v := reader.Read(); !strings.HasPrefix(v.Text(), "-NOREPLICAS") {
		t.Fatalf("the later read has not timed out: %s", v.Text())
	}
	wantNothing(t, writer)
}

func TestLoneMasterAnswersOnlyAfterItsFsync(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	witness := servertest.Start(t, reachable(t, "witness yes")...).Dial()
	named := "min-sync-witness 127.0.0.1:" + witness.Info("tcp_port")
	master := servertest.StartOn(t, d, memberWithLongTimeout(t, named, "appendfsync no")...).Dial()
	defer d.goOn()
	replica := servertest.Start(t, memberWithLongTimeout(t, named)...).Dial()
	formGroup(t, master, replica)
	awaitInfo(t, master, "sync_witness_online", "1")
	awaitInfo(t, master, "sync_members_changing", "0")
	replica.Send("SHUTDOWN", "NOSAVE")
	awaitInfo(t, master, "sync_alone", "1")

	d.writes.Store(true)
	d.stop()
	master.Send("INCR", "n")
	wantNothing(t, master)
	await(t, func() bool { return d.waiting.Load() > 0 })
	d.goOn()
	wantInteger(t, master, 1)
}

func TestIntactMemberWithoutItsAOFAwaitsItsGroupFile(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	disk := errfs.New(vfs.OS{})
	disk.Fail(func(op errfs.Op) error {
		if broken.Load() && strings.Contains(op.Path, "group-file") {
			return syscall.EIO
		}
		return nil
	})
	master := servertest.Start(t, memberWithLongTimeout(t)...).Dial()
	replica := servertest.StartOn(t, disk, memberWithLongTimeout(t, "min-sync-restart-wait 30", "min-sync-file group-file")...).Dial()
	formGroup(t, master, replica)
	awaitInfo(t, replica, "sync_intact", "1")

	broken.Store(true)
	replica.Want("+OK", "CONFIG", "SET", "appendonly", "no")
	master.Send("INCR", "n")
	wantNothing(t, master)
	broken.Store(false)
	wantInteger(t, master, 1)
}

// The other members extend min-sync-restart-wait only for a member that says so.
func TestLoadingMemberTellsItsID(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	member := []string{"--save", "", "--bind", "127.0.0.1", "--port", fmt.Sprint(freePort(t))}
	p := launch(t, dir, member...)
	c := dial(t, dir)
	c.Want("+OK", "DEBUG", "POPULATE", "20000", "key", "100")
	c.Want("+OK", "SAVE")
	c.Want("+OK", "CONFIG", "SET", "min-sync-replicas", "1")
	awaitInfo(t, c, "sync_members", "1")
	id := c.Info("sync_id")
	p.signal(t, syscall.SIGTERM)
	p.exit(t)

	launch(t, dir, append(member, "--min-sync-replicas", "1", "--key-load-delay", "100000")...)
	c = dial(t, dir)
	awaitField(t, c, "loading", "1")
	query := quorum.Message{Kind: quorum.PreVote}
	c.Want("-LOADING The server is loading its data as member "+id, "REPLCONF", "GROUP", query.Text())
}
