package server_test

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/base/serving"
	"kvorum/server/servertest"
)

// What becomes of the replies that the master of a group holds when its own disk gives up.

func TestFailingDiskDropsOnlyTheRepliesThatWaitForIt(t *testing.T) {
	t.Parallel()
	own, replicas := newSlowDisk(), newSlowDisk()
	master := servertest.StartOn(t, own, memberWithLongTimeout(t)...)
	replica := servertest.StartOn(t, replicas, memberWithLongTimeout(t, "appendfsync always")...).Dial()
	defer replicas.goOn()
	c, logged, unlogged := master.Dial(), master.Dial(), master.Dial()
	formGroup(t, c, replica)

	replicas.stop()
	const length = 10_000 // more than the AOF has otherwise
	logged.Send("APPEND", "long", strings.Repeat("v", length))
	await(t, func() bool {
		size, err := strconv.Atoi(c.Info("aof_current_size"))
		return err == nil && size > length
	})
	own.fails.Store(true)
	unlogged.Send("INCR", "n")
	unlogged.WantClosed()
	wantNothing(t, logged)
	own.fails.Store(false)
	replicas.goOn()
	wantInteger(t, logged, length)
}

func TestStalledMasterOfGroupDoesNotConfirmAWriteThatItsSuccessorLacks(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	old := servertest.StartOn(t, d, memberWithLongTimeout(t, "appendfsync always")...)
	defer d.goOn()
	sentinel, inherited, lost := dialAsSentinel(old), old.Dial(), old.Dial()
	successor := servertest.Start(t, memberWithLongTimeout(t, "appendonly no")...).Dial()
	formGroup(t, sentinel, successor, servertest.Start(t, memberWithLongTimeout(t, "appendonly no")...).Dial())
	awaitInfo(t, sentinel, "sync_failover_possible", "1")

	d.stop()
	inherited.Send("SET", "inherited", "v")
	await(t, func() bool { return strings.HasPrefix(successor.Info("db0"), "keys=2,") })
	await(t, func() bool { return sentinel.Do("PING") == "-"+serving.StalledError })
	sentinel.Want("+OK", "ACL", "SETUSER", "default", "-psync", "-replconf") // the other members cannot reach it any more
	sentinel.Want(":2", "CLIENT", "KILL", "TYPE", "replica")
	lost.Send("SET", "lost", "v")
	await(t, func() bool { return strings.HasPrefix(sentinel.Info("db0"), "keys=3,") })
	successor.Want("+OK", "REPLICAOF", "NO", "ONE")
	followServer(sentinel, successor)

	if v := lost.Read(); !strings.HasPrefix(v.Text(), "-UNCONFIRMED") {
		t.Errorf("the reply to the lost write is %s", v.Text())
	}
	lost.WantClosed()
	if v := inherited.Read(); v.Text() != "+OK" {
		t.Errorf("the reply to the inherited write is %s", v.Text())
	}
	await(t, func() bool { return successor.Do("EXISTS", "inherited", "lost") == ":1" })
}
