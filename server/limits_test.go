package server_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

const overLimit = "scheduled to be closed ASAP for overcoming of output buffer limits."

// A reply over the hard limit closes its client, because the whole reply has to be kept in
// memory. The limit can be changed at run time.
func TestHardOutputLimit(t *testing.T) {
	s := servertest.Start(t, "client-output-buffer-limit normal 1mb 0 0")
	c, other := s.Dial(), s.Dial()
	c.Want(":900000", "SETRANGE", "small", "899999", "x")
	c.Want(":2000000", "SETRANGE", "big", "1999999", "x")
	if v := c.Str("GET", "small"); len(v) != 900_000 {
		t.Errorf("%d bytes", len(v))
	}
	const count = "client_output_buffer_limit_disconnections"
	other.Want("+OK", "CONFIG", "RESETSTAT")
	if n := other.Info(count); n != "0" {
		t.Errorf("%s:%s after CONFIG RESETSTAT", count, n)
	}
	c.Send("GET", "big")
	c.WantClosed()
	if n := other.Info(count); n != "1" {
		t.Errorf("%s:%s", count, n)
	}
	if log := s.Log.String(); !strings.Contains(log, " cmd=get ") || !strings.Contains(log, overLimit) {
		t.Errorf("the log says\n%s", log)
	}
	other.Want("+OK", "CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0")
	if v := other.Str("GET", "big"); len(v) != 2_000_000 {
		t.Errorf("%d bytes", len(v))
	}
	// Unread replies to many small requests count too.
	other.Want("+OK", "CONFIG", "SET", "client-output-buffer-limit", "normal 4mb 0 0")
	slow := s.Dial()
	slow.Write([]byte(strings.Repeat("GET small\r\n", 50)))
	awaitInfo(t, other, "connected_clients", "1")
}

// The soft limit closes a client only if its output has been over the limit for too long. A
// client that reads in time stays.
func TestSoftOutputLimit(t *testing.T) {
	t.Parallel() // as TestIdleTimeout
	s := servertest.Start(t, "client-output-buffer-limit normal 0 1mb 1")
	c, slow := s.Dial(), s.Dial()
	c.Want(":900000", "SETRANGE", "k", "899999", "x")
	slow.Write([]byte(strings.Repeat("GET k\r\n", 10)))
	start := time.Now()
	wait.For(t, "the output is kept", func() bool { return strings.Contains(c.Str("CLIENT", "LIST"), " events=rw ") })
	awaitInfo(t, c, "connected_clients", "1")
	if n := c.Info("client_output_buffer_limit_disconnections"); n != "1" {
		t.Errorf("%s clients were closed", n)
	}
	if took := time.Since(start); took < 900*time.Millisecond {
		t.Errorf("closed after %v", took)
	}
	if log := s.Log.String(); !strings.Contains(log, "for overcoming of output buffer limits.") {
		t.Errorf("the log says\n%s", log)
	}
}

// A client that has not authenticated and does not read cannot make the server keep many error
// replies.
func TestStrangerKeepsFewReplies(t *testing.T) {
	s := servertest.Start(t, "requirepass secret")
	c, stranger := s.Dial(), s.Dial()
	c.Want("+OK", "AUTH", "secret")
	go func() {
		in := []byte(strings.Repeat("PING\r\n", 10_000))
		for {
			if _, err := stranger.Conn.Write(in); err != nil {
				return
			}
		}
	}()
	wait.For(t, "closed", func() bool { return strings.Contains(s.Log.String(), overLimit) })
	awaitInfo(t, c, "connected_clients", "1")
}

// Idle clients are closed after the timeout. Monitors, paused clients, active clients, and
// clients whose request takes long to arrive are not.
func TestIdleTimeout(t *testing.T) {
	t.Parallel() // the test takes seconds and hardly any work
	s := servertest.Start(t, "timeout 1", "io-threads 2", "loglevel verbose")
	c, idle, monitor, paused := s.Dial(), s.Dial(), s.Dial(), s.Dial()
	monitor.Want("+OK", "MONITOR")
	idle.Want("+PONG", "PING")
	c.Want("+OK", "CLIENT", "PAUSE", "100000", "WRITE")
	paused.Send("SET", "k", "v")
	slow := s.Dial()
	slow.Write([]byte("*2\r\n$4\r\nECHO\r\n$1000\r\n"))
	sent := 0
	wait.For(t, "the idle client is closed", func() bool {
		slow.Write([]byte("x"))
		sent++
		time.Sleep(20 * time.Millisecond) // the client is slow, not idle: it sends a byte every 20 ms
		return c.Info("connected_clients") == "4"
	})
	idle.WantClosed()
	if !strings.Contains(s.Log.String(), "Closing idle client") {
		t.Errorf("the log says\n%s", s.Log.String())
	}
	// Wait as long as the timeout: there is no event that tells that a client is not closed.
	for start := time.Now(); time.Since(start) < time.Second; time.Sleep(50 * time.Millisecond) {
		c.Want("+PONG", "PING")
		slow.Write([]byte("x"))
		sent++
	}
	awaitInfo(t, c, "connected_clients", "4")
	slow.Write([]byte(strings.Repeat("x", 1000-sent) + "\r\n"))
	if v := slow.Read(); len(v.Str) != 1000 {
		t.Errorf("%d bytes", len(v.Str))
	}
	c.Want("+OK", "CLIENT", "UNPAUSE")
	if v := paused.Read(); v.Text() != "+OK" {
		t.Error(v.Text())
	}
}

// maxmemory-clients closes the largest clients until the rest fits, but no client with CLIENT
// NO-EVICT.
func TestClientsAreEvictedLargestFirst(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 3", "maxmemory-clients 0")
	admin := s.Dial()
	admin.Want("+OK", "CLIENT", "NO-EVICT", "ON")
	hold := func(name string, size int, more ...string) *servertest.Conn {
		c := s.Dial()
		c.Want("+OK", "CLIENT", "SETNAME", name)
		if len(more) > 0 {
			c.Want("+OK", more...)
		}
		c.Write([]byte(fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d\r\n%s", size+1, strings.Repeat("x", size))))
		want := fmt.Sprintf(" qbuf=%d ", size)
		wait.For(t, name+" is buffered", func() bool { return strings.Contains(lineOf(admin.Str("CLIENT", "LIST"), name), want) })
		return c
	}
	hold("stays", 3_000_000, "CLIENT", "NO-EVICT", "ON")
	hold("large", 2_000_000)
	hold("middle", 1_000_000)
	hold("small", 200_000)
	names := func() string {
		var list []string
		for _, name := range []string{"stays", "large", "middle", "small"} {
			if lineOf(admin.Str("CLIENT", "LIST"), name) != "" {
				list = append(list, name)
			}
		}
		return strings.Join(list, " ")
	}
	// A buffer may have room for a multiple of what it holds, so the limits follow from what each
	// client takes.
	memory := func(name string) int {
		_, text, _ := strings.Cut(lineOf(admin.Str("CLIENT", "LIST"), name), " tot-mem=")
		text, _, _ = strings.Cut(text, " ")
		n, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("memory of %s: %v", name, err)
		}
		return n
	}
	large, middle, small := memory("large"), memory("middle"), memory("small")
	all := memory("stays") + large + middle + small
	for _, step := range []struct {
		limit int
		want  string
	}{
		{all + small, "stays large middle small"},
		{all - large/2, "stays middle small"},
		{all - large - middle/2, "stays small"},
		{100, "stays"},
	} {
		admin.Want("+OK", "CONFIG", "SET", "maxmemory-clients", strconv.Itoa(step.limit))
		if have := names(); have != step.want {
			t.Fatalf("with %d of %d bytes there are %s, want %s", step.limit, all, have, step.want)
		}
	}
	admin.Want(`"3"`, "ECHO", admin.Info("evicted_clients"))
	if log := s.Log.String(); strings.Count(log, "Evicting client: id=") != 3 {
		t.Errorf("the log says\n%s", log)
	}
	// A client that exceeds the limit alone is closed before its request is executed.
	admin.Want("+OK", "CONFIG", "SET", "maxmemory-clients", "6000000")
	c := s.Dial()
	_, _ = c.Conn.Write(resp.AppendCommandStrings(nil, "SET", "k", strings.Repeat("x", 7_000_000)))
	c.WantClosed()
	admin.Want(":0", "EXISTS", "k")
	// The limit may be a percentage of maxmemory.
	admin.Want("+OK", "CONFIG", "SET", "maxmemory", "50mb")
	admin.Want("+OK", "CONFIG", "SET", "maxmemory-clients", "8%")
	if have := names(); have != "stays" {
		t.Errorf("there are %s", have)
	}
}

func TestShareOfHugeMaxmemoryEvictsNoClient(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "CONFIG", "SET", "maxmemory", "9223372036854775808")
	c.Want("+OK", "CONFIG", "SET", "maxmemory-clients", "100%")
	c.Want("+PONG", "PING")
}

// lineOf returns the line of a client's name in CLIENT LIST.
func lineOf(list, name string) string {
	for _, line := range strings.Split(list, "\n") {
		if strings.Contains(line, " name="+name+" ") {
			return line
		}
	}
	return ""
}

// The log names a client that has sent more than it may, and shows the beginning of its input.
func TestQueryBufferLimit(t *testing.T) {
	s := servertest.Start(t, "client-query-buffer-limit 1mb")
	c := s.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "greedy")
	// the server may close the connection before everything is written
	_, _ = c.Conn.Write([]byte("*2\r\n$4\r\nECHO\r\n$2000000\r\n" + strings.Repeat("x", 1_500_000)))
	c.WantClosed()
	wait.For(t, "the log", func() bool {
		return strings.Contains(s.Log.String(), "Closing client that reached max query buffer length: id=") &&
			strings.Contains(s.Log.String(), " name=greedy ") &&
			strings.Contains(s.Log.String(), `(qbuf initial bytes: "*2\r\n$4\r\nECHO\r\n$2000000\r\nxxxxx`)
	})
	if n := s.Dial().Info("client_query_buffer_limit_disconnections"); n != "1" {
		t.Errorf("%s clients were closed", n)
	}
}

// At level verbose the log names clients that have closed their connection.
func TestClientThatLeavesIsLogged(t *testing.T) {
	s := servertest.Start(t, "loglevel verbose")
	admin, left, killed, quits := s.Dial(), s.Dial(), s.Dial(), s.Dial()
	left.Want("+OK", "CLIENT", "SETNAME", "left")
	killed.Want("+OK", "CLIENT", "SETNAME", "killed")
	admin.Want(":1", "CLIENT", "KILL", "ID", killed.Do("CLIENT", "ID")[1:])
	quits.Want("+OK", "QUIT")
	left.Close()
	awaitInfo(t, admin, "connected_clients", "1")
	if log := s.Log.String(); strings.Count(log, "Client closed connection id=") != 1 || !strings.Contains(log, " name=left ") {
		t.Errorf("the log says\n%s", log)
	}
}

// CLIENT LIST shows a client's input buffer. While a request is incomplete: the input so far, and
// the capacity for the whole request. After the request: the capacity, as long as the client is not idle.
// Before: nothing. tot-mem includes it.
func TestClientListTellsBuffers(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	admin, c := s.Dial(), s.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "writer")
	field := func(name string) int64 {
		line := lineOf(admin.Str("CLIENT", "LIST"), "writer")
		_, rest, ok := strings.Cut(line, " "+name+"=")
		if !ok {
			t.Fatalf("no %s in %q", name, line)
		}
		value, _, _ := strings.Cut(rest, " ")
		return atoi(t, value)
	}
	left := func() bool { return field("omem") == 0 } // the portable loop writes on another goroutine
	wait.For(t, "replies have left", left)
	idle := field("tot-mem")
	if in, free := field("qbuf"), field("qbuf-free"); in != 0 || free != 0 {
		t.Errorf("idle: qbuf %d, qbuf-free %d", in, free)
	}
	const size, sent = 1_000_000, 100_000
	c.Write([]byte(fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d\r\n%s", size, strings.Repeat("x", sent))))
	wait.For(t, "input is kept", func() bool { return field("qbuf") == sent })
	free, args, total := field("qbuf-free"), field("argv-mem"), field("tot-mem")
	if free < size-sent || free > 4*size {
		t.Errorf("room for %d more bytes", free)
	}
	if total-idle != sent+free+args {
		t.Errorf("tot-mem grew by %d, the buffer has %d", total-idle, sent+free+args)
	}
	c.Write([]byte(strings.Repeat("x", size-sent) + "\r\n"))
	if v := c.Read(); len(v.Str) != size {
		t.Fatalf("%d bytes", len(v.Str))
	}
	admin.Want("+OK", "DEBUG", "PAUSE-CRON", "1") // otherwise the capacity might shrink meanwhile
	wait.For(t, "the reply has left", left)
	if in, free, total := field("qbuf"), field("qbuf-free"), field("tot-mem"); in != 0 || total-idle != free {
		t.Errorf("afterwards: qbuf %d, qbuf-free %d, tot-mem %d more", in, free, total-idle)
	}
	admin.Want("+OK", "DEBUG", "PAUSE-CRON", "0")
	wait.For(t, "the room is given back", func() bool { return field("qbuf-free") == 0 && field("tot-mem") == idle })
}
