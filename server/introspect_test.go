package server_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// An event that takes longer than the threshold is recorded with its latency. Shorter events are
// not, and without a threshold none is.
func TestLatencyMonitorSeesSlowCommands(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "DEBUG", "SLEEP", "0.02")
	c.Want("*0", "LATENCY", "LATEST")
	if have := c.Str("LATENCY", "DOCTOR"); !strings.Contains(have, "latency-monitor-threshold is 0") {
		t.Errorf("the doctor says nothing of the monitor being off: %s", have)
	}
	c.Want("+OK", "CONFIG", "SET", "latency-monitor-threshold", "300")
	c.Want("+PONG", "PING")
	if have := c.Str("LATENCY", "DOCTOR"); !strings.HasPrefix(have, "Nothing took 300 ms or longer") {
		t.Errorf("the doctor of a healthy server: %s", have)
	}
	c.Want("+OK", "DEBUG", "SLEEP", "0.4")
	c.Send("LATENCY", "LATEST")
	v := c.Read()
	if len(v.Elems) != 1 || string(v.Elems[0].Elems[0].Str) != "command" || v.Elems[0].Elems[2].Int < 400 {
		t.Errorf("LATENCY LATEST: %s", v.Text())
	}
	if have := c.Str("LATENCY", "DOCTOR"); !strings.Contains(have, "1. command: 1 latency spikes (average ") {
		t.Errorf("the doctor of a slow server: %s", have)
	}
	c.Want(":1", "LATENCY", "RESET")
	c.Want("*0", "LATENCY", "LATEST")
}

// A request waits behind a slow one of another client. Its entry in the slow log says how long,
// in a form that old clients do not see.
func TestSlowlogTellsTheWait(t *testing.T) {
	s := servertest.Start(t, "io-threads 1", "slowlog-log-slower-than 0")
	c := s.Dial()
	c.Want("+OK", "DEBUG", "SLEEP", "0")
	c.Write([]byte("DEBUG SLEEP 0.03\r\nECHO behind\r\n"))
	c.Read()
	c.Read()
	c.Send("SLOWLOG", "WAIT", "2")
	v := c.Read()
	if len(v.Elems) != 2 || len(v.Elems[0].Elems) != 7 || string(v.Elems[0].Elems[3].Elems[0].Str) != "ECHO" {
		t.Fatalf("SLOWLOG WAIT: %s", v.Text())
	}
	if wait := v.Elems[0].Elems[6].Int; wait < 30_000 || wait > 20_000_000 {
		t.Errorf("the request behind a sleep of 30 ms waited %d us", wait)
	}
	c.Write([]byte("DEBUG SLEEP 0.03\r\nCLIENT LIST\r\n")) // CLIENT LIST continues on a goroutine of its own
	c.Read()
	c.Read()
	c.Send("SLOWLOG", "WAIT", "1")
	v = c.Read()
	if e := v.Elems[0].Elems; string(e[3].Elems[0].Str) != "CLIENT" || e[6].Int < 30_000 {
		t.Errorf("a long command behind a sleep: %s", v.Text())
	}
	c.Send("SLOWLOG", "GET", "1")
	if v := c.Read(); len(v.Elems) != 1 || len(v.Elems[0].Elems) != 6 {
		t.Errorf("SLOWLOG GET: %s", v.Text())
	}
}

// A lower slowlog-max-len drops entries, as long as slow commands are recorded.
func TestSlowlogShrinks(t *testing.T) {
	c := servertest.Start(t, "slowlog-log-slower-than 0").Dial()
	for range 5 {
		c.Want("+PONG", "PING")
	}
	c.Want("+OK", "CONFIG", "SET", "slowlog-max-len", "2")
	c.Want(":2", "SLOWLOG", "LEN")
	c.Want("+OK", "CONFIG", "SET", "slowlog-log-slower-than", "-1")
	c.Want("+OK", "CONFIG", "SET", "slowlog-max-len", "1")
	c.Want(":2", "SLOWLOG", "LEN")
}

// A refused DEBUG counts as a rejected call, also if its client has not authenticated, and it
// does not stop the loops.
func TestDebugRefusalIsARejectedCall(t *testing.T) {
	s := servertest.Start(t, "enable-debug-command no", "requirepass x")
	c := s.Dial()
	const refused = "-ERR DEBUG command not allowed. "
	if have := c.Do("DEBUG", "SLEEP", "0"); !strings.HasPrefix(have, refused) {
		t.Errorf("before AUTH: %s", have)
	}
	c.Want("+OK", "AUTH", "x")
	if have := c.Do("DEBUG", "SLEEP", "0"); !strings.HasPrefix(have, refused) {
		t.Errorf("after AUTH: %s", have)
	}
	if have := c.Str("INFO", "commandstats"); !strings.Contains(have, "cmdstat_debug:calls=0,usec=0,usec_per_call=0.00,rejected_calls=2,failed_calls=0") {
		t.Errorf("%s", have)
	}
}

// Errors are counted by their first word, if this word ends within the first 32 bytes.
func TestErrorstatsCountByCode(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "CONFIG", "RESETSTAT")
	c.Do("SET", "k", "v", "nosuch")
	c.Do("nosuch")
	c.Do("AUTH", "default", "x", "y")
	c.Do("HELLO", "9")
	info := c.Str("INFO", "errorstats", "stats")
	for _, want := range []string{"errorstat_ERR:count=3\r\n", "errorstat_NOPROTO:count=1\r\n", "total_error_replies:4\r\n"} {
		if !strings.Contains(info, want) {
			t.Errorf("no %q in %q", want, info)
		}
	}
}

// infoNumber returns a numeric field of INFO.
func infoNumber(t *testing.T, info, name string) int64 {
	t.Helper()
	m := regexp.MustCompile(`(?m)^` + name + `:(-?\d+)\r$`).FindStringSubmatch(info)
	if m == nil {
		t.Fatalf("INFO has no %s:\n%s", name, info)
	}
	n, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// INFO counts rounds of the loops, reads and writes; CONFIG RESETSTAT sets them to zero. What a
// loop has done shows after its next round.
func TestInfoCountsTurnsReadsAndWrites(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	const requests = 50
	for range requests {
		c.Want("+PONG", "PING")
	}
	wait.For(t, "that INFO counts the requests", func() bool {
		info := c.Str("INFO", "stats", "debug")
		return infoNumber(t, info, "total_reads_processed") > requests && infoNumber(t, info, "total_writes_processed") > requests &&
			infoNumber(t, info, "eventloop_cycles") > requests && infoNumber(t, info, "eventloop_duration_sum") > 0 &&
			infoNumber(t, info, "eventloop_cmd_per_cycle_max") > 0 && infoNumber(t, info, "eventloop_duration_max") > 0
	}, func() { t.Log(c.Str("INFO", "stats", "debug")) })
	c.Want("+OK", "CONFIG", "RESETSTAT")
	info := c.Str("INFO", "stats")
	for _, name := range []string{"total_reads_processed", "total_writes_processed", "eventloop_cycles"} {
		if n := infoNumber(t, info, name); n > requests {
			t.Errorf("after RESETSTAT %s is %d", name, n)
		}
	}
	if n := infoNumber(t, info, "total_commands_processed"); n != 1 { // only CONFIG RESETSTAT itself
		t.Errorf("after RESETSTAT %d commands", n)
	}
}

// INFO shows the section Debug only if the client names it.
func TestInfoDebugWantsToBeNamed(t *testing.T) {
	c := servertest.Start(t).Dial()
	for _, words := range []string{"INFO", "INFO all", "INFO everything"} {
		if strings.Contains(c.Str(strings.Fields(words)...), "# Debug") {
			t.Errorf("%s shows it", words)
		}
	}
	for _, words := range []string{"INFO debug", "INFO all Debug"} {
		if !strings.Contains(c.Str(strings.Fields(words)...), "# Debug\r\neventloop_duration_aof_sum:0\r\n") {
			t.Errorf("%s does not show it", words)
		}
	}
}

// DEBUG CHANGE-REPL-ID sets a new replication ID, which stays.
func TestDebugChangesReplicationID(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	id := func() string {
		return regexp.MustCompile(`master_replid:([0-9a-f]{40})\r`).FindString(c.Str("INFO", "replication"))
	}
	before := id()
	c.Want("+OK", "DEBUG", "CHANGE-REPL-ID")
	if after := id(); before == "" || after == "" || before == after || id() != after {
		t.Errorf("%q, then %q", before, after)
	}
	if log := s.Log.String(); !strings.Contains(log, "* Changing replication IDs after receiving DEBUG change-repl-id") {
		t.Errorf("the log says nothing of it: %s", log)
	}
}

// While DEBUG PAUSE-CRON is on, keys do not expire by themselves; afterwards they do.
func TestDebugPausesCron(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t).Dial()
	c.Want("+OK", "DEBUG", "PAUSE-CRON", "1")
	c.Want("+OK", "SET", "k", "v", "PX", "1")
	c.Want("+OK", "DEBUG", "SLEEP", "0.01")
	c.Want(":1", "DBSIZE")
	if have := c.Str("INFO", "stats"); !strings.Contains(have, "expired_stale_perc:100.00\r\n") {
		t.Errorf("a database of one stale key: %s", have)
	}
	c.Want("+OK", "DEBUG", "PAUSE-CRON", "0")
	wait.For(t, "that the stale key is removed", func() bool { return c.Do("DBSIZE") == ":0" })
}

// DEBUG HTSTATS shows the number of slots and keys in a database's tables.
func TestDebugHTStats(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "DEBUG", "POPULATE", "1000")
	c.Want("+OK", "SET", "k", "v", "EX", "100")
	m := regexp.MustCompile(`^\[Dictionary HT\]\nHash table 0 stats \(main hash table\):\n table size: (\d+)\n number of elements: 1001\n\[Expires HT\]\n number of elements: 1\n$`).
		FindStringSubmatch(c.Str("DEBUG", "HTSTATS", "0"))
	if m == nil {
		t.Fatalf("DEBUG HTSTATS: %s", c.Str("DEBUG", "HTSTATS", "0"))
	}
	if n, err := strconv.Atoi(m[1]); err != nil || n < 1001 {
		t.Errorf("%s places for 1001 keys", m[1])
	}
}

// INFO finds the largest buffers among many clients, which it visits in slices.
func TestInfoFindsClientBuffers(t *testing.T) {
	t.Parallel()
	const clients = 300
	s := servertest.Start(t, "io-threads 1")
	conns := make([]*servertest.Conn, clients)
	for i := range conns {
		conns[i] = s.Dial()
	}
	conns[0].Write([]byte("*2\r\n$3\r\nGET\r\n$5000\r\n" + strings.Repeat("x", 4000)))
	c := s.Dial()
	c.Want("+PONG", "PING")
	for _, name := range []string{"mem_clients_normal", "client_recent_max_input_buffer"} {
		wait.For(t, "that "+name+" counts the input of a client", func() bool {
			return infoNumber(t, c.Str("INFO", "memory", "clients"), name) >= 4000
		})
	}
	if n := infoNumber(t, c.Str("INFO", "clients"), "connected_clients"); n != clients+1 {
		t.Errorf("%d clients, want %d", n, clients+1)
	}
}

// LOLWUT VERSION 6 draws a picture of the requested size, within limits.
func TestLolwutSizes(t *testing.T) {
	c := servertest.Start(t).Dial()
	for _, size := range [][2]int{{1, 1}, {80, 20}, {7, 3}} {
		have := c.Str("LOLWUT", "VERSION", "6", fmt.Sprint(size[0]), fmt.Sprint(size[1]))
		lines := strings.Split(have, "\n")
		if len(lines) != size[1]+2 || strings.Count(lines[0], "\x1b[0m") != size[0] || !strings.HasSuffix(have, "Redis ver. 7.2.4\n") {
			t.Errorf("%v: %d lines, the first of %d", size, len(lines), strings.Count(lines[0], "\x1b[0m"))
		}
	}
}

// INFO tells how many clients subscribe and watch keys, also after they have gone.
func TestInfoCountsSubscribersAndWatchers(t *testing.T) {
	s := servertest.Start(t)
	c, first, second := s.Dial(), s.Dial(), s.Dial()
	counts := func() string {
		return c.Info("pubsub_clients") + " " + c.Info("watching_clients") + " " + c.Info("total_watched_keys")
	}
	first.Want("+OK", "WATCH", "a", "b")
	second.Want("+OK", "WATCH", "b", "c")
	second.Do("SUBSCRIBE", "news")
	if have := counts(); have != "1 2 3" {
		t.Errorf("subscribers, watchers and watched keys: %s, want 1 2 3", have)
	}
	first.Want("+OK", "UNWATCH")
	second.Close()
	await(t, func() bool { return counts() == "0 0 0" })
}

func TestInfoTellsThePause(t *testing.T) {
	c := servertest.Start(t).Dial()
	state := func() string { return c.Info("paused_actions") + " " + c.Info("paused_timeout_milliseconds") }
	c.Want("+OK", "CLIENT", "PAUSE", "9000000", "WRITE")
	if have := state(); !regexp.MustCompile(`^write \d{7}$`).MatchString(have) {
		t.Errorf("during the pause: %s", have)
	}
	c.Want("+OK", "CLIENT", "UNPAUSE")
	if have := state(); have != "none 0" {
		t.Errorf("after the pause: %s", have)
	}
}

func TestHashWhoseLastFieldTTLEndedOnAccessIsNotCounted(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "CONFIG", "SET", "announce-version", "7.4.0")
	c.Want("+OK", "DEBUG", "SET-ACTIVE-EXPIRE", "0")
	c.Do("HSET", "h", "stays", "1")
	c.Do("HSETEX", "h", "EX", "100", "FIELDS", "1", "goes", "1")
	c.Want("+OK", "DEBUG", "SHIFT-CLOCK", "200000")
	c.Want(":1", "HLEN", "h")
	if have := c.Info("db0"); !strings.HasSuffix(have, ",subexpiry=0") {
		t.Error(have)
	}
}

func TestHashWhoseLastFieldWithTTLIsDeletedIsNotCounted(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "CONFIG", "SET", "announce-version", "7.4.0")
	c.Do("HSET", "h", "stays", "1")
	c.Do("HSETEX", "h", "EX", "9000", "FIELDS", "1", "goes", "1")
	c.Want(":1", "HDEL", "h", "goes")
	if have := c.Info("db0"); !strings.HasSuffix(have, ",subexpiry=0") {
		t.Error(have)
	}
}

func TestInfoCountsHashesWithFieldTTLsFromTheAnnouncedVersionOn(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Do("HSETEX", "h", "EX", "9000", "FIELDS", "1", "a", "b")
	for version, more := range map[string]string{"7.2.4": "", "7.4.0": ",subexpiry=1", "9.1.0": ",subexpiry=1,keys_with_volatile_items=1"} {
		c.Want("+OK", "CONFIG", "SET", "announce-version", version)
		if have, want := c.Info("db0"), "keys=1,expires=0,avg_ttl=0"+more; have != want {
			t.Errorf("as %s: %s, want %s", version, have, want)
		}
	}
}
