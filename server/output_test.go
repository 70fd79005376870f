package server_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// fillList makes a list l whose LRANGE reply has the given number of megabytes.
func fillList(c *servertest.Conn, megabytes int) {
	words := []string{"RPUSH", "l"}
	for i := range 1000 {
		words = append(words, strings.Repeat("x", 990)+strconv.Itoa(i))
	}
	for i := range megabytes {
		c.Want(fmt.Sprintf(":%d", 1000*(i+1)), words...)
	}
}

// The unfinished reply of a long command counts as memory of its client: a client that exceeds
// maxmemory-clients is closed before the reply is complete.
func TestReplyInTheMakingCounts(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "maxmemory-clients 8mb")
	c, reader := s.Dial(), s.Dial()
	for batch := range 20 {
		words := []string{"SADD", "set"}
		for i := range 1000 {
			words = append(words, fmt.Sprintf("%01000d", 1000*batch+i))
		}
		c.Want(":1000", words...)
	}
	// A reply of SINTER begins with the number of elements, which is known only at the end, so it
	// cannot leave in parts and exceeds the limit.
	reader.Send("SINTER", "set", "set")
	reader.WantClosed()
	if n := atoi(t, c.Info("evicted_clients")); n != 1 {
		t.Errorf("%d clients were evicted; the log says\n%s", n, s.Log.String())
	}
}

// replaceWriter closes the only client of a server and returns a new one. A client that has sent large requests keeps their
// buffers for a while, and may be closed for them like a slow reader.
func replaceWriter(t *testing.T, s *servertest.Instance, writer *servertest.Conn) *servertest.Conn {
	t.Helper()
	writer.Close()
	c := s.Dial()
	awaitInfo(t, c, "connected_clients", "1")
	return c
}

// Without maxmemory-clients, clients that do not read are closed when all clients together take
// more than their share of the machine's memory.
func TestSlowReadersHaveAShareOfTheMemory(t *testing.T) {
	const readers, each = 6, 8000 // elements of 1000 bytes
	s := servertest.Start(t)
	writer := s.Dial()
	// No element is in two replies, or twice in one: equal parts of replies would share their memory.
	for length := 0; length < readers*each; {
		words := []string{"RPUSH", "l"}
		for range 1000 {
			words = append(words, fmt.Sprintf("%01000d", length))
			length++
		}
		writer.Want(fmt.Sprint(":", length), words...)
	}
	c := replaceWriter(t, s, writer)
	s.Server.SetAvailable(90 << 20) // the share is more than one reply, and less than all
	for i := range readers {
		s.Dial().Send("LRANGE", "l", strconv.Itoa(i*each), strconv.Itoa((i+1)*each-1)) // the reply is not read
	}
	wait.For(t, "some readers are closed", func() bool { return atoi(t, c.Info("evicted_clients")) > 0 })
	c.Want(fmt.Sprint(":", readers*each), "LLEN", "l")
}

// In a small container a request or a script that would take all memory fails, and the server goes on.
func TestGuardsFollowTheAvailableMemory(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	s.Server.SetAvailable(16 << 20) // less than the process has already
	wait.For(t, "a large request is refused", func() bool {
		conn, err := net.Dial("unix", s.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = conn.Write(resp.AppendCommandStrings(nil, "EXISTS", strings.Repeat("x", 12<<20))) // the server may close before the end
		_, err = servertest.NewConn(t, conn).TryRead()
		return err != nil
	})
	if reply := c.Do("EVAL", "return #string.rep('x', 2e7)", "0"); !strings.Contains(reply, "not enough memory") {
		t.Errorf("a large string: %s", reply)
	}
	c.Want(":100000", "EVAL", "return #string.rep('x', 1e5)", "0")
}

// Clients whose replies grow while the goroutine that closes clients is busy are closed by their event loop.
func TestLoopClosesSlowReadersItself(t *testing.T) {
	s := servertest.Start(t, "maxmemory-clients 8mb")
	writer := s.Dial()
	writer.Want("+OK", "SET", "k", strings.Repeat("x", 1_000_000))
	c := replaceWriter(t, s, writer)
	release := s.Server.HoldEvicting()
	defer release()
	for range 6 {
		s.Dial().Send("MGET", "k", "k", "k") // the reply is not read
	}
	wait.For(t, "some readers are closed", func() bool { return atoi(t, c.Info("evicted_clients")) > 0 })
}

// A monitor that does not read is closed by the output limit of class pubsub: class normal has no
// limit by default, and the output of a monitor never ends.
func TestMonitorHasLimitsByDefault(t *testing.T) {
	s := servertest.Start(t, "client-output-buffer-limit pubsub 1mb 0 0")
	m, c := s.Dial(), s.Dial()
	m.Want("+OK", "MONITOR")
	big := strings.Repeat("x", 100_000)
	wait.For(t, "the monitor is closed", func() bool {
		c.Want("+OK", "SET", "k", big)
		return c.Info("connected_clients") == "1"
	})
	if log := s.Log.String(); !strings.Contains(log, " flags=OU ") || !strings.Contains(log, overLimit) {
		t.Errorf("the log says\n%s", log)
	}
}

// A client that does not read the invalidations of key prefixes has the output limit of class
// pubsub too. Its replies have the limit of class normal, which is none.
func TestInvalidationsHaveLimitsByDefault(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "client-output-buffer-limit pubsub 1mb 0 0")
	c, caching := s.Dial(), s.Dial()
	fillList(c, 8)
	caching.Do("HELLO", "3")
	caching.Want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
	caching.Send("LRANGE", "l", "0", "-1")
	if v := caching.Read(); len(v.Elems) != 8000 {
		t.Errorf("a reply of %d elements", len(v.Elems))
	}
	key := strings.Repeat("k", 10_000)
	wait.For(t, "the client is closed", func() bool {
		for i := range 20 {
			c.Want("+OK", "SET", key+strconv.Itoa(i), "v")
		}
		return c.Info("connected_clients") == "1"
	})
	if log := s.Log.String(); !strings.Contains(log, overLimit) {
		t.Errorf("the log says\n%s", log)
	}
}

// In CLIENT LIST a client sees the size of its own request as Redis 7.0 and 7.2 show it: all
// input that was read at once, and the arguments of the command.
func TestClientListTellsOwnRequest(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	ping := string(resp.AppendCommandStrings(nil, "PING"))
	for _, test := range []struct {
		input string
		want  string
	}{
		{string(resp.AppendCommandStrings(nil, "CLIENT", "LIST")), " qbuf=26 qbuf-free=0 argv-mem=10 "},
		{string(resp.AppendCommandStrings(nil, "CLIENT", "INFO")), " qbuf=26 qbuf-free=0 argv-mem=10 "},
		{string(resp.AppendCommandStrings(nil, "CLIENT", "LIST", "TYPE", "NORMAL")), " qbuf=48 qbuf-free=0 argv-mem=20 "},
		{"CLIENT INFO\r\n" + ping, " qbuf=27 qbuf-free=0 argv-mem=10 "},
	} {
		c.Write([]byte(test.input))
		if line := string(c.Read().Str); !strings.Contains(line, test.want) {
			t.Errorf("%q: want%sin %q", test.input, test.want, line)
		}
		if strings.HasSuffix(test.input, ping) {
			c.Read()
		}
	}
}

// The client of a transaction may be a proxy, whose connection many share.
func TestTransactionThatWouldTakeAllMemoryIsRefused(t *testing.T) {
	s := servertest.Start(t)
	s.Server.SetAvailable(16 << 20)
	request := resp.AppendCommandStrings(nil, "ECHO", strings.Repeat("x", 100_000))
	wait.For(t, "an error instead of the end of the connection", func() bool { // the limit changes a moment later
		conn, err := net.Dial("unix", s.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		c := servertest.NewConn(t, conn)
		c.Want("+OK", "MULTI")
		for range 100 {
			_, _ = conn.Write(request) // the reply tells
			v, err := c.TryRead()
			if err != nil {
				return false
			}
			if v.IsError() {
				c.Want("-EXECABORT Transaction discarded because of previous errors.", "EXEC")
				return true
			}
		}
		return false
	})
}
