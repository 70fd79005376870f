package server_test

import (
	"io"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// Output that waits for a commit costs its clients nothing, and the server about as much memory as unsent output.

// heldGroup is a master with one replica, whose disk decides when changes are committed.
type heldGroup struct {
	*servertest.Instance
	t     *testing.T
	admin *servertest.Conn
	disk  *slowDisk
}

func startHeldGroup(t *testing.T, lines ...string) *heldGroup {
	t.Helper()
	g := &heldGroup{t: t, disk: newSlowDisk()}
	g.Instance = servertest.Start(t, memberWithLongTimeout(t, append(lines, "appendonly no", "io-threads 1")...)...)
	replica := servertest.StartOn(t, g.disk, memberWithLongTimeout(t, "appendfsync always")...)
	t.Cleanup(g.disk.goOn)
	g.admin = g.Dial()
	formGroup(t, g.admin, replica.Dial())
	return g
}

// stopCommits makes a write that is not committed until the disk goes on, and neither is anything after it.
func (g *heldGroup) stopCommits(write ...string) {
	g.t.Helper()
	g.disk.stop()
	before := g.number("rdb_changes_since_last_save")
	g.Dial().Send(write...)
	await(g.t, func() bool { return g.number("rdb_changes_since_last_save") > before })
}

func (g *heldGroup) number(field string) int {
	g.t.Helper()
	n, err := strconv.Atoi(g.admin.Info(field))
	if err != nil {
		g.t.Fatalf("%s: %v", field, err)
	}
	return n
}

// awaitOutput waits until at least some bytes of output have been made since the count was from.
func (g *heldGroup) awaitOutput(from uint64, bytes int) {
	g.t.Helper()
	await(g.t, func() bool { return g.Server.SentReplies() >= from+uint64(bytes) })
}

func (g *heldGroup) subscribers(count int) (list []*servertest.Conn) {
	for range count {
		c := g.Dial()
		subscribe(g.t, c, "SUBSCRIBE", "news")
		list = append(list, c)
	}
	return list
}

// subscribePatterns makes a client that gets count copies of each message. The replication stream, which has a bound too, gets only one.
func (g *heldGroup) subscribePatterns(count int) {
	c := g.Dial()
	for i := range count {
		subscribe(g.t, c, "PSUBSCRIBE", strings.Repeat("*", i+1))
	}
}

func wantMessage(t *testing.T, c *servertest.Conn, message string) {
	t.Helper()
	if v := c.Read(); len(v.Elems) != 3 || string(v.Elems[2].Str) != message {
		t.Fatalf("a subscriber gets %.80s", v.Text())
	}
}

// variedText returns text in which no two blocks are equal.
func variedText(size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(strconv.Itoa(b.Len()))
	}
	return b.String()[:size]
}

func TestHeldMessagesEvictNothing(t *testing.T) {
	t.Parallel()
	g := startHeldGroup(t, "maxmemory-policy allkeys-lru", "maxmemory-clients 3mb", "client-output-buffer-limit pubsub 1mb 0 0")
	readers, publisher, message := g.subscribers(8), g.Dial(), variedText(200_000)
	g.admin.Want("+OK", "CONFIG", "SET", "maxmemory", strconv.Itoa(g.number("used_memory")+16<<20))
	g.admin.Want("+OK", "CONFIG", "SET", "repl-backlog-size", "1mb")
	g.stopCommits("SET", "k", "v")
	const count = 20
	from := g.Server.SentReplies()
	for range count {
		publisher.Send("PUBLISH", "news", message)
	}
	g.awaitOutput(from, count*len(message)*len(readers))
	if held := g.number("mem_clients_normal"); held > 2*count*len(message) {
		t.Errorf("%d bytes of messages take %d bytes", count*len(message), held)
	}
	writer := g.Dial()
	writer.Send("SET", "one", "more")
	g.disk.goOn()
	if v := writer.Read(); v.Text() != "+OK" {
		t.Errorf("SET: %s", v.Text())
	}
	for _, c := range readers {
		for range count {
			wantMessage(t, c, message)
		}
	}
	for _, field := range []string{"evicted_keys", "evicted_clients", "client_output_buffer_limit_disconnections"} {
		if n := g.number(field); n != 0 {
			t.Errorf("%s is %d", field, n)
		}
	}
}

func TestSubscriberThatNeverReadsIsClosedAlthoughItsMessagesWereHeld(t *testing.T) {
	t.Parallel()
	g := startHeldGroup(t, "client-output-buffer-limit pubsub 1mb 0 0")
	g.subscribers(1)
	message := variedText(100_000)
	await(t, func() bool {
		g.admin.Do("PUBLISH", "news", message)
		g.admin.Want("+OK", "SET", "k", "v")
		return g.number("client_output_buffer_limit_disconnections") == 1
	})
}

func TestHeldMessagesHaveAShareOfTheMemory(t *testing.T) {
	t.Parallel()
	g := startHeldGroup(t, "maxmemory-clients 1gb")
	g.subscribePatterns(24)
	g.stopCommits("SET", "k", "v")
	g.Server.SetAvailable(16 << 20)
	await(t, func() bool { return g.Server.ClientShare() > 0 && g.Server.ClientShare() < 16<<20 })
	g.Dial().Send("PUBLISH", "news", variedText(1<<20))
	awaitInfo(t, g.admin, "evicted_clients", "1")
}

func TestReadersShareAHeldValue(t *testing.T) {
	t.Parallel()
	const readers = 24
	for name, test := range map[string]struct{ size, madeMin, memoryMax int }{
		"on the loop": {size: 2 << 20, madeMin: 2 << 20, memoryMax: 8 << 20},
		"in parts":    {size: 9 << 20, madeMin: 512 << 10, memoryMax: 48 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, value := startHeldGroup(t), variedText(test.size)
			g.admin.Want("+OK", "SET", "page", value)
			g.stopCommits("APPEND", "page", "!")
			from := g.Server.SentReplies()
			var list []*servertest.Conn
			for range readers {
				c := g.Dial()
				c.Send("GET", "page")
				list = append(list, c)
			}
			g.awaitOutput(from, readers*test.madeMin)
			if held := g.number("mem_clients_normal"); held > test.memoryMax {
				t.Errorf("the readers take %d bytes", held)
			}
			wantNothing(t, list[0])
			g.disk.goOn()
			for _, c := range list {
				if v := c.Read(); string(v.Str) != value+"!" {
					t.Fatalf("GET returns %.80s", v.Text())
				}
			}
		})
	}
}

func TestReplyInPartsIsRefusedOnceAndFreesItsKey(t *testing.T) {
	t.Parallel()
	g := startHeldGroup(t)
	g.admin.Want("+OK", "SET", "page", variedText(9<<20))
	g.stopCommits("APPEND", "page", "!")
	from, reader := g.Server.SentReplies(), g.Dial()
	reader.Send("GET", "page")
	g.awaitOutput(from, 512<<10)
	g.admin.Want("+OK", "CONFIG", "SET", "min-sync-timeout", "100")
	if v := reader.Read(); !strings.HasPrefix(v.Text(), "-NOREPLICAS") {
		t.Errorf("GET returns %.80s", v.Text())
	}
	reader.WantClosed()
	await(t, func() bool { return !g.Server.LongUnderWay() })
}

func TestNoErrorIsPutInsideAReplyInParts(t *testing.T) {
	t.Parallel()
	g, value := startHeldGroup(t, "min-sync-lease 0"), variedText(24<<20) // without a lease, each part waits for the replica
	g.admin.Want("+OK", "SET", "page", value)
	reader := g.Dial()
	reader.Send("GET", "page")
	if _, err := io.ReadFull(reader.Conn, make([]byte, len("$25165824\r\n"))); err != nil {
		t.Fatal(err)
	}
	g.stopCommits("SET", "k", "v")
	g.admin.Want("+OK", "CONFIG", "SET", "min-sync-timeout", "100")
	have, err := io.ReadAll(reader.Conn)
	if err != nil || !strings.HasPrefix(value, string(have)) {
		t.Errorf("%v after %d bytes that end with %q", err, len(have), have[max(len(have)-120, 0):])
	}
}

// The reply to PUBLISH usually waits for nothing, so nothing else would slow its client down.
func TestPublisherWaitsWhileMuchIsHeld(t *testing.T) {
	t.Parallel()
	const patterns, count = 33, 3
	g := startHeldGroup(t)
	g.subscribePatterns(patterns)
	publisher, message := g.Dial(), variedText(1<<20)
	g.stopCommits("SET", "k", "v")
	from := g.Server.SentReplies()
	for i := 1; i <= count; i++ {
		publisher.Send("PUBLISH", "news", message)
		g.awaitOutput(from, i*patterns*len(message))
	}
	for range count - 1 {
		publisher.Read()
	}
	wantNothing(t, publisher)
	g.disk.goOn()
	wantInteger(t, publisher, patterns)
}
