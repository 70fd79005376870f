package server_test

import (
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// replyField returns a number from a client's line in CLIENT LIST; client is its name.
func replyField(t *testing.T, admin *servertest.Conn, client, field string) int64 {
	line := lineOf(admin.Str("CLIENT", "LIST"), client)
	_, rest, ok := strings.Cut(line, " "+field+"=")
	if !ok {
		t.Fatalf("no %s in %q", field, line)
	}
	value, _, _ := strings.Cut(rest, " ")
	return atoi(t, value)
}

// rbp is the most bytes of replies that were sent together: all replies of a pipeline, and later
// messages and replies. It is never more than rbs.
func TestClientListTellsThePeakOfReplies(t *testing.T) {
	admin, s := startPaused(t)
	c := s.Dial()
	want := func(what string, peak int64) {
		t.Helper()
		if have := replyField(t, admin, "reader", "rbp"); have != peak {
			t.Errorf("%s: rbp %d, want %d", what, have, peak)
		}
	}
	c.Want("+OK", "CLIENT", "SETNAME", "reader")
	if size := replyField(t, admin, "reader", "rbs"); size != 16<<10 {
		t.Errorf("rbs of a new client: %d", size)
	}
	want("one reply", int64(len("+OK\r\n")))
	await(t, func() bool { // a busy machine may cut a pipeline
		c.Write([]byte("PING\r\nPING\r\nPING\r\n"))
		for range 3 {
			c.Read()
		}
		return replyField(t, admin, "reader", "rbp") > 2*int64(len("+PONG\r\n"))
	})
	want("a pipeline", 3*int64(len("+PONG\r\n")))
	c.Want("+PONG", "PING")
	want("a shorter reply", 3*int64(len("+PONG\r\n")))

	c.Send("BLPOP", "list", "0")
	awaitInfo(t, admin, "blocked_clients", "1")
	admin.Want(":1", "RPUSH", "list", strings.Repeat("x", 50))
	c.Read()
	want("a reply that was waited for", int64(len("*2\r\n$4\r\nlist\r\n$50\r\n\r\n"))+50)
	c.Send("SUBSCRIBE", "news")
	c.Read()
	admin.Want(":1", "PUBLISH", "news", strings.Repeat("x", 100))
	c.Read()
	want("a message", int64(len("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$100\r\n\r\n"))+100)
	c.Send("UNSUBSCRIBE")
	c.Read()
	c.Do("ECHO", strings.Repeat("x", 20000))
	want("more than there is room for", 16<<10)
}

// startPaused returns a server whose sweep over the clients is paused, and a client.
func startPaused(t *testing.T) (*servertest.Conn, *servertest.Instance) {
	s := servertest.Start(t)
	admin := s.Dial()
	admin.Want("+OK", "DEBUG", "PAUSE-CRON", "1")
	return admin, s
}

// rbs follows rbp. For a client with small replies it shrinks, to 1 KB at least; for one with
// large replies it grows in steps to 16 KB. INFO counts both kinds of changes.
func TestReplyCapacityFollowsThePeak(t *testing.T) {
	t.Parallel()
	admin, s := startPaused(t)
	c := s.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "reader")
	size := func() int64 { return replyField(t, admin, "reader", "rbs") }
	c.Do("ECHO", strings.Repeat("x", 3000))
	peak := replyField(t, admin, "reader", "rbp")
	admin.Want("+OK", "DEBUG", "REPLYBUFFER", "PEAK-RESET-TIME", "NEVER")
	admin.Want("+OK", "DEBUG", "PAUSE-CRON", "0")
	wait.For(t, "room for the peak", func() bool { return size() == peak+1 })
	admin.Want("+OK", "DEBUG", "REPLYBUFFER", "PEAK-RESET-TIME", "0")
	wait.For(t, "the least room", func() bool { return size() == 1<<10 })
	if n := atoi(t, admin.Info("reply_buffer_shrinks")); n < 2 {
		t.Errorf("reply_buffer_shrinks:%d", n)
	}
	admin.Want("+OK", "DEBUG", "REPLYBUFFER", "PEAK-RESET-TIME", "RESET")
	wait.For(t, "the most room", func() bool {
		c.Do("ECHO", strings.Repeat("x", 20000))
		return size() == 16<<10
	})
	if n := atoi(t, admin.Info("reply_buffer_expands")); n < 4 {
		t.Errorf("reply_buffer_expands:%d", n)
	}
}

// DEBUG REPLYBUFFER RESIZING 0 fixes both values.
func TestReplyCapacityStaysWhenToldTo(t *testing.T) {
	t.Parallel()
	admin, s := startPaused(t)
	c := s.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "reader")
	admin.Want("+OK", "DEBUG", "REPLYBUFFER", "RESIZING", "0")
	admin.Want("+OK", "DEBUG", "REPLYBUFFER", "PEAK-RESET-TIME", "0")
	admin.Want("+OK", "DEBUG", "PAUSE-CRON", "0")
	const kept = 100_000
	c.Write([]byte("*2\r\n$4\r\nECHO\r\n$200000\r\n" + strings.Repeat("x", kept)))
	wait.For(t, "the client is looked after", func() bool { return atoi(t, admin.Info("client_recent_max_input_buffer")) >= kept })
	if size, peak := replyField(t, admin, "reader", "rbs"), replyField(t, admin, "reader", "rbp"); size != 16<<10 || peak != 5 {
		t.Errorf("rbs %d, rbp %d", size, peak)
	}
	admin.Want("+OK", "DEBUG", "REPLYBUFFER", "RESIZING", "1")
	wait.For(t, "the room shrinks", func() bool { return replyField(t, admin, "reader", "rbs") == 1<<10 })
}
