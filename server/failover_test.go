package server_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// While a failover runs, no other command can change the role.
func TestRoleDuringFailover(t *testing.T) {
	s := servertest.Start(t, "repl-diskless-sync-delay 0")
	c := s.Dial()
	r := askFull(t, s, true)
	r.begin()
	r.payload()
	r.online()
	await(t, func() bool { return strings.Contains(c.Info("slave0"), "state=online") })
	c.Want("+OK", "SET", "a", "1") // the replica never gets it
	c.Want("+OK", "FAILOVER")
	for _, words := range [][]string{{"REPLICAOF", "NO", "ONE"}, {"REPLICAOF", "127.0.0.1", "1"}} {
		c.Want("-ERR REPLICAOF not allowed while failing over.", words...)
	}
	c.Want("+OK", "FAILOVER", "ABORT")
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	for _, want := range []string{"FAILOVER requested to any replica.", "FAILOVER to any replica aborted: Failover manually aborted"} {
		if !strings.Contains(s.Log.String(), want) {
			t.Errorf("no %q in\n%s", want, s.Log)
		}
	}
}

// askedTarget has a master fail over to a replica that the test plays, and returns the connection on which PSYNC FAILOVER awaits its answer.
func askedTarget(t *testing.T, s *servertest.Instance) *servertest.Conn {
	l, c := listenTCP(t), s.Dial()
	port := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
	r := dialReplica(t, s, "capa eof capa psync2 ip-address 127.0.0.1 listening-port "+port)
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	r.expect("+FULLRESYNC")
	r.begin()
	r.payload()
	r.online()
	await(t, func() bool { return strings.Contains(c.Info("slave0"), "state=online") })
	c.Want("+OK", "FAILOVER", "TO", "127.0.0.1", port, "FORCE", "TIMEOUT", "1")

	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	target := servertest.NewConn(t, conn)
	for string(target.Read().Elems[0].Str) != "PSYNC" {
		target.Write([]byte("+OK\r\n"))
	}
	return target
}

// FAILOVER ABORT comes while the target's answer is on its way.
func TestLateAbortLeavesOneMaster(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ answer, reply, role string }{
		{"+CONTINUE", "ERR FAILOVER ABORT came too late", "slave"},
		{"-ERR no", "OK", "master"},
	} {
		s := servertest.Start(t, "repl-diskless-sync-delay 0")
		target, c := askedTarget(t, s), s.Dial()
		c.Send("FAILOVER", "ABORT")
		awaitLog(t, s.Log.String, "FAILOVER ABORT waits|manually aborted")
		target.Write([]byte(test.answer + "\r\n"))
		if reply := string(c.Read().Str); !strings.HasPrefix(reply, test.reply) {
			t.Errorf("%+v: the reply is %q", test, reply)
		}
		if role := c.Info("role"); role != test.role {
			t.Errorf("%+v: the role is %s", test, role)
		}
	}
}

func TestAbortOfASentinelRepliesAtOnce(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "repl-diskless-sync-delay 0")
	askedTarget(t, s)
	c := s.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "sentinel-12345678-cmd")
	c.Want("+OK", "FAILOVER", "ABORT")
	if state := c.Info("master_failover_state"); state != "failover-in-progress" {
		t.Errorf("the reply comes in the state %s", state)
	}
}
