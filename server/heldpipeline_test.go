package server_test

import (
	"io"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A client that sends more than one batch is served further while its replies wait for a commit.

// sendLarge sends requests that no read takes together, each when the one before has been executed.
func (g *heldGroup) sendLarge(c *servertest.Conn, count int) {
	g.t.Helper()
	for range count {
		before := g.number("rdb_changes_since_last_save")
		c.Send("RPUSH", "large", strings.Repeat("x", 100_000))
		await(g.t, func() bool { return g.number("rdb_changes_since_last_save") > before })
	}
}

// endStream shuts down the sending side of a client, and lets the loop have some rounds to notice it.
func (g *heldGroup) endStream(c *servertest.Conn) {
	g.t.Helper()
	if err := c.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		g.t.Fatal(err)
	}
	g.passRounds()
}

func (g *heldGroup) passRounds() {
	for range 20 {
		g.admin.Want("+PONG", "PING")
	}
}

// wantLengths reads the replies to sendLarge.
func wantLengths(t *testing.T, c *servertest.Conn, count int) {
	t.Helper()
	for i := 1; i <= count; i++ {
		if v := c.Read(); v.Text() != ":"+strconv.Itoa(i) {
			t.Fatalf("request %d returns %s", i, v.Text())
		}
	}
}

func TestLongPipelineGoesOnWhileItsRepliesAreHeld(t *testing.T) {
	t.Parallel()
	const count = 10
	g := startHeldGroup(t)
	g.stopCommits("SET", "k", "v")
	writer := g.Dial()
	g.sendLarge(writer, count)
	wantNothing(t, writer)
	g.disk.goOn()
	wantLengths(t, writer, count)
	writer.Want(":"+strconv.Itoa(count), "LLEN", "large")
}

func TestHalfClosedPipelineGetsItsHeldReplies(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ last, replies string }{
		"complete":         {},
		"inside a request": {last: "*2\r\n$4\r\nECHO"},
		"small batch":      {last: "PING\r\n", replies: "+PONG\r\n"},
		"quit":             {last: "QUIT\r\n", replies: "+OK\r\n"},
		"blocked":          {last: "BLPOP list 0\r\nPING\r\n"},
		"long command":     {last: "KEYS none*\r\n", replies: "*0\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startHeldGroup(t)
			g.stopCommits("SET", "k", "v")
			writer := g.Dial()
			g.sendLarge(writer, 3)
			writer.Write([]byte(test.last))
			g.endStream(writer)
			g.disk.goOn()
			if have, err := io.ReadAll(writer.Conn); err != nil || string(have) != ":1\r\n:2\r\n:3\r\n"+test.replies {
				t.Errorf("the client gets %q, %v", have, err)
			}
		})
	}
}

func TestHalfClosedPipelineGetsItsHeldRepliesButLosesAPostponedWrite(t *testing.T) {
	t.Parallel()
	g := startHeldGroup(t)
	g.stopCommits("SET", "k", "v")
	writer := g.Dial()
	g.sendLarge(writer, 2)
	g.admin.Want("+OK", "CLIENT", "PAUSE", "600000", "WRITE")
	writer.Send("RPUSH", "large", "late")
	awaitInfo(t, g.admin, "blocked_clients", "1")
	g.endStream(writer)
	g.disk.goOn()
	wantLengths(t, writer, 2)
	writer.WantClosed()
	g.admin.Want("+OK", "CLIENT", "UNPAUSE")
	g.admin.Want(":2", "LLEN", "large")
}

func TestAbortedPipelineGetsAnErrorForEachRequest(t *testing.T) {
	t.Parallel()
	const count = 5
	g := startHeldGroup(t)
	g.stopCommits("SET", "k", "v")
	writer := g.Dial()
	g.sendLarge(writer, count)
	g.admin.Want("+OK", "CONFIG", "SET", "min-sync-timeout", "100")
	for i := range count {
		if v := writer.Read(); !strings.HasPrefix(v.Text(), "-UNCONFIRMED") {
			t.Fatalf("request %d returns %s", i, v.Text())
		}
	}
	writer.WantClosed()
}

func TestLongPipelineStopsWhenManyRepliesAreHeld(t *testing.T) {
	t.Parallel()
	g, page := startHeldGroup(t), variedText(1<<20)
	g.admin.Want("+OK", "SET", "page", page)
	g.stopCommits("SET", "k", "v")
	writer := g.Dial()
	g.sendLarge(writer, 1)
	from := g.Server.SentReplies()
	writer.Write([]byte("GET page\r\n*3\r\n$3\r\nSET\r\n"))
	g.awaitOutput(from, len(page))
	before := g.number("rdb_changes_since_last_save")
	writer.Write([]byte("$1\r\nk\r\n$1\r\nw\r\n"))
	g.passRounds()
	if g.number("rdb_changes_since_last_save") != before {
		t.Error("a write has run behind a megabyte of held replies")
	}
	g.disk.goOn()
	wantLengths(t, writer, 1)
	writer.Read()
	if v := writer.Read(); v.Text() != "+OK" {
		t.Errorf("SET returns %s", v.Text())
	}
}
