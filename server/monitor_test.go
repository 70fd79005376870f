package server_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

var monitorLine = regexp.MustCompile(`^\+(\d+\.\d{6}) \[0 unix:/\S+\] "([A-Z]+)" "log" "([^"]*)"$`)

// All monitors see the commands in the same order, with times that do not go back. This is also
// the order in which the data changed: several loops append to one value, and the value has the
// pieces in the order that the monitors saw.
func TestMonitorsAgreeWithTheData(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 3")
	admin := s.Dial()
	var monitors, writers []*servertest.Conn
	for range 3 {
		m := s.Dial()
		m.Want("+OK", "MONITOR")
		monitors = append(monitors, m)
	}
	const each = 300
	done := make(chan struct{})
	for w := range 5 {
		c := s.Dial()
		writers = append(writers, c)
		go func() {
			defer func() { done <- struct{}{} }()
			for i := range each {
				c.Send("APPEND", "log", fmt.Sprintf("%d-%d;", w, i))
				if _, err := c.TryRead(); err != nil {
					t.Error(err)
					return
				}
			}
		}()
	}
	var logs [3]strings.Builder
	for i, m := range monitors {
		last := ""
		for range each * len(writers) {
			line := m.Read()
			parts := monitorLine.FindStringSubmatch(line.Text())
			if parts == nil {
				t.Fatalf("monitor %d reads %s", i, line.Text())
			}
			if parts[1] < last {
				t.Errorf("time goes back from %s to %s", last, parts[1])
			}
			last = parts[1]
			logs[i].WriteString(parts[3])
		}
	}
	for range writers {
		<-done
	}
	data := admin.Str("GET", "log")
	for i := range logs {
		if logs[i].String() != data {
			t.Errorf("monitor %d saw another order than the data have", i)
		}
	}
	if list := admin.Str("CLIENT", "LIST"); strings.Count(list, " flags=OU ") != 3 {
		t.Errorf("CLIENT LIST\n%s", list)
	}
}

// A client stops monitoring with RESET, with QUIT and when it is closed. After the last monitor
// the engine does not report commands any more.
func TestMonitorsLeave(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	c := s.Dial()
	reset, quit, killed := s.Dial(), s.Dial(), s.Dial()
	id := killed.Do("CLIENT", "ID")[1:]
	for _, m := range []*servertest.Conn{reset, quit, killed} {
		m.Want("+OK", "MONITOR")
	}
	c.Want("+PONG", "PING")
	for _, m := range []*servertest.Conn{reset, quit, killed} {
		if v := m.Read(); !strings.HasSuffix(v.Text(), `] "PING"`) {
			t.Error(v.Text())
		}
	}
	reset.Want("+RESET", "RESET")
	if v := quit.Read(); !strings.HasSuffix(v.Text(), `] "RESET"`) {
		t.Error(v.Text())
	}
	quit.Want("+OK", "QUIT")
	quit.WantClosed()
	c.Want(":1", "CLIENT", "KILL", "ID", id)
	c.Want("+PONG", "PING")
	reset.Want("+PONG", "PING")
	awaitInfo(t, c, "connected_clients", "2")
}

// A monitor that does not read is closed when it exceeds its output limit. The clients whose
// commands it should have read are not affected.
func TestMonitorOverLimitIsClosed(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 2", "client-output-buffer-limit normal 1mb 0 0")
	m, c := s.Dial(), s.Dial()
	m.Want("+OK", "MONITOR")
	c.Want("+OK", "CLIENT", "SETNAME", "writer")
	big := strings.Repeat("x", 100_000)
	wait.For(t, "the monitor is closed", func() bool {
		c.Want("+OK", "SET", "k", big)
		return c.Info("connected_clients") == "1"
	})
	if log := s.Log.String(); !strings.Contains(log, " flags=OU ") || !strings.Contains(log, "scheduled to be closed ASAP for overcoming of output buffer limits.") {
		t.Errorf("the log says\n%s", log)
	}
}

// A monitor sees its own commands after their replies, also long ones.
func TestMonitorSeesItself(t *testing.T) {
	s := servertest.Start(t)
	m := s.Dial()
	m.Want("+OK", "MONITOR")
	m.Send("PING")
	m.Send("INFO", "cpu")
	m.Send("ECHO", "x")
	for _, want := range []string{"+PONG", `"PING"`, "# CPU", `"INFO"`, `"x"`, `"ECHO"`} {
		if v := m.Read(); !strings.Contains(v.Text(), want) {
			t.Errorf("%s, want %s", v.Text(), want)
		}
	}
	m.Want("-ERR Replica can't interact with the keyspace", "GET", "k")
}

// A monitor is not counted as a replica and does not change the role.
func TestMonitorIsNoReplica(t *testing.T) {
	s := servertest.Start(t)
	c, admin := s.Dial(), s.Dial()
	c.Want("+OK", "MONITOR")
	c.Send("SYNC")
	c.Want("-ERR Command is not valid when client is a replica.", "REPLICAOF", "127.0.0.1", "1")
	if n := admin.Info("connected_slaves"); n != "0" {
		t.Errorf("%s replicas", n)
	}
}

// Monitors see each EVAL once, before the commands of its script, also if the script cannot run or begins
// again because it takes long.
func TestMonitorsSeeScripts(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	c, m := s.Dial(), s.Dial()
	m.Want("+OK", "MONITOR")
	long := "for i = 1, 1e7 do end return redis.call('GET', KEYS[1])"
	for _, request := range [][]string{
		{"EVAL", "return (", "0"}, {"EVALSHA", "none", "0"}, {"FCALL", "none", "0"}, {"EVAL", "return 1", "x"},
		{"EVAL", "return redis.call('GET', KEYS[1])", "1", "k"}, {"EVAL", long, "1", "k"}, {"PING"},
	} {
		c.Do(request...)
	}
	for _, want := range []string{
		`"EVAL" "return (" "0"`, `"EVALSHA" "none" "0"`, `"FCALL" "none" "0"`, `"EVAL" "return 1" "x"`,
		`"EVAL" "return redis.call('GET', KEYS[1])" "1" "k"`, `[0 lua] "GET" "k"`, `"EVAL" "` + long + `" "1" "k"`, `[0 lua] "GET" "k"`, `"PING"`,
	} {
		line := m.Read()
		if !strings.HasSuffix(line.Text(), want) {
			t.Fatalf("the monitor reads %s, not %s", line.Text(), want)
		}
	}
}
