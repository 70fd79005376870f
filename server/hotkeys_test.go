package server_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// hotField returns a field of HOTKEYS GET.
func hotField(t *testing.T, c *servertest.Conn, name string) resp.Value {
	t.Helper()
	c.Send("HOTKEYS", "GET")
	fields := c.Read().Elems[0].Elems
	at := slices.IndexFunc(fields, func(v resp.Value) bool { return string(v.Str) == name })
	if at < 0 {
		t.Fatalf("HOTKEYS GET has no %s", name)
	}
	return fields[at+1]
}

// hotBytes returns the ranking by bytes.
func hotBytes(t *testing.T, c *servertest.Conn) map[string]int64 {
	t.Helper()
	all := map[string]int64{}
	for pair := range slices.Chunk(hotField(t, c, "by-net-bytes").Elems, 2) {
		all[string(pair[0].Str)] = pair[1].Int
	}
	return all
}

// sizeOf returns the bytes of a request, and of a reply that is an array of these strings.
func sizeOf(words ...string) int64 {
	var args [][]byte
	for _, w := range words {
		args = append(args, []byte(w))
	}
	return int64(len(resp.AppendCommand(nil, args...)))
}

// fillLongList makes a list so long that LRANGE leaves the event loop, and whose reply has more than 1 MB. It returns the elements.
func fillLongList(c *servertest.Conn, key string) []string {
	elements := slices.Repeat([]string{strings.Repeat("e", 20)}, 50_000)
	c.Do(append([]string{"RPUSH", key}, elements...)...)
	return elements
}

// Commands get their replies in several ways: on the loop, beside it, after a wait, in a transaction. Each way must count once.
func TestHotKeysCountEveryWayOfACommand(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "io-threads 2")
	c, waiter := in.Dial(), in.Dial()
	elements := fillLongList(c, "long")
	fillLongList(c, "late")
	c.Do("HOTKEYS", "START", "METRICS", "2", "CPU", "NET")
	waiter.Send("BLPOP", "queue", "0")
	wait.For(t, "the client waits", func() bool { return c.Info("blocked_clients") == "1" })
	for _, line := range []string{"RPUSH queue job", "LRANGE long 0 -1", "MULTI", "SET plain 1", "LRANGE late 0 -1", "EXEC"} {
		c.Do(strings.Fields(line)...)
	}
	waiter.Read()
	const queued = int64(len("+QUEUED\r\n"))
	want := fmt.Sprint(map[string]int64{
		"queue": sizeOf("BLPOP", "queue", "0") + sizeOf("queue", "job") + sizeOf("RPUSH", "queue", "job") + int64(len(":1\r\n")),
		"long":  sizeOf("LRANGE", "long", "0", "-1") + sizeOf(elements...),
		"late":  sizeOf("LRANGE", "late", "0", "-1") + queued + sizeOf(elements...),
		"plain": sizeOf("SET", "plain", "1") + queued + int64(len("+OK\r\n")),
	})
	wait.For(t, "the bytes by key are "+want, func() bool { return fmt.Sprint(hotBytes(t, c)) == want }, func() { t.Log(hotBytes(t, c)) })
	if byTime := hotField(t, c, "by-cpu-time-us").Elems; len(byTime) != 2*4 {
		t.Errorf("the ranking by time has not all four keys: %v", byTime)
	}
}

// A reply that is written beside the loop must not count for its command and again for EXEC, and the commands of a script count for the script's key.
// A busy machine may delay any other command, so one counting that shows the right share is enough.
func TestHotKeyHasNearlyAllTimeOfItsTransactionOrScript(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t).Dial()
	fillLongList(c, "list")
	for name, requests := range map[string][][]string{
		"transaction": {{"MULTI"}, {"LRANGE", "list", "0", "-1"}, {"EXEC"}},
		"script":      {{"EVAL", "for i = 1, 20 do redis.call('LPOS', KEYS[1], 'none') end", "1", "list"}},
	} {
		var key, all int64
		wait.For(t, "the key of the "+name+" has three quarters of all time", func() bool {
			c.Do("HOTKEYS", "START", "METRICS", "1", "CPU")
			for _, words := range requests {
				c.Do(words...)
			}
			c.Do("HOTKEYS", "STOP")
			key, all = hotField(t, c, "by-cpu-time-us").Elems[1].Int, hotField(t, c, "all-commands-all-slots-us").Int
			return 4*key > 3*all
		}, func() { t.Logf("the key has %d of %d µs", key, all) })
	}
}

func TestHotKeysStopAfterTheirDuration(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t).Dial()
	c.Do("HOTKEYS", "START", "METRICS", "1", "NET", "DURATION", "1")
	wait.For(t, "the counting ends", func() bool { return hotField(t, c, "tracking-active").Int == 0 })
	c.Do("GET", "late")
	if len(hotBytes(t, c)) > 0 {
		t.Errorf("a key was counted after the end: %v", hotBytes(t, c))
	}
}

// The chance that fewer than 100 or more than 300 of 2000 commands are sampled is below 1e-12.
func TestHotKeysSample(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t).Dial()
	c.Do("HOTKEYS", "START", "METRICS", "1", "NET", "SAMPLE", "10")
	c.Write([]byte(strings.Repeat("GET k\r\n", 2000)))
	for range 2000 {
		c.Read()
	}
	if sampled := hotBytes(t, c)["k"] / (sizeOf("GET", "k") + int64(len("$-1\r\n"))); sampled < 100 || sampled > 300 {
		t.Errorf("%d of 2000 commands were sampled, want about 200", sampled)
	}
}

// logged returns the sizes and the first two words of the entries of a log, the oldest first.
func logged(c *servertest.Conn, log string) (entries []string) {
	c.Send("COMMANDLOG", "GET", "-1", log)
	for _, e := range slices.Backward(c.Read().Elems) {
		entries = append(entries, fmt.Sprint(e.Elems[2].Int, " ", string(e.Elems[3].Elems[0].Str), " ", string(e.Elems[3].Elems[1].Str)))
	}
	return entries
}

// With the default thresholds only large commands enter the logs, also among small ones of a pipeline, and in transactions.
func TestCommandLogFindsLargeRequestsAndReplies(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t).Dial()
	elements, large := fillLongList(c, "list"), strings.Repeat("v", 1<<20)
	c.Do("COMMANDLOG", "RESET", "large-request")
	c.Do("SET", "a", large)
	c.Write([]byte("GET none\r\nGET a\r\nGET none\r\nLRANGE list 0 -1\r\n"))
	for range 4 {
		c.Read()
	}
	for _, words := range [][]string{{"MULTI"}, {"SET", "b", large}, {"GET", "b"}, {"GET", "none"}, {"LRANGE", "list", "0", "-1"}, {"EXEC"}, {"AUTH", large}} {
		c.Do(words...)
	}
	set, get := fmt.Sprint(sizeOf("SET", "a", large)), fmt.Sprint(sizeOf(large)-int64(len("*1\r\n")))
	lrange := fmt.Sprint(sizeOf(elements...), " LRANGE list")
	for log, want := range map[string][]string{
		"large-request": {set + " SET a", set + " SET b", fmt.Sprint(sizeOf("AUTH", large), " AUTH (redacted)")},
		"large-reply":   {get + " GET a", lrange, get + " GET b", lrange},
	} {
		if have := logged(c, log); !slices.Equal(have, want) {
			t.Errorf("%s has %q, want %q", log, have, want)
		}
	}
}

func TestClientListCountsBytesAndCommands(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t)
	c, watched := in.Dial(), in.Dial()
	watched.Do("CLIENT", "SETNAME", "watched")
	watched.Do("PING")
	watched.Send("BLPOP", "queue", "0")
	received := sizeOf("CLIENT", "SETNAME", "watched") + sizeOf("PING") + sizeOf("BLPOP", "queue", "0")
	await := func(sent, commands int64) {
		t.Helper()
		want := regexp.MustCompile(fmt.Sprintf(`name=watched .* tot-net-in=%d tot-net-out=%d tot-cmds=%d\n`, received, sent, commands))
		wait.For(t, want.String(), func() bool { return want.MatchString(c.Str("CLIENT", "LIST")) }, func() { t.Log(c.Str("CLIENT", "LIST")) })
	}
	const sent = int64(len("+OK\r\n+PONG\r\n"))
	await(sent, 2)
	c.Do("RPUSH", "queue", "job")
	watched.Read()
	await(sent+sizeOf("queue", "job"), 3)
	if line, want := watched.Str("CLIENT", "INFO"), " tot-net-in="+strconv.FormatInt(received+sizeOf("CLIENT", "INFO"), 10)+" "; !strings.Contains(line, want) {
		t.Errorf("CLIENT INFO lacks %q: %s", want, line)
	}
}
