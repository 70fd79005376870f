package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

const (
	busyReply  = "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	killedText = "-ERR Script killed by user with SCRIPT KILL... script: "
	endless    = "while true do end"
)

// startBusy runs a server whose scripts make clients wait for 5 ms.
// A test with a long script is not parallel: what other tests allocate meanwhile would count as the script's memory.
func startBusy(t *testing.T, lines ...string) *servertest.Instance {
	return servertest.Start(t, append([]string{"busy-reply-threshold 5"}, lines...)...)
}

// awaitBusy returns when clients get BUSY.
func awaitBusy(t *testing.T, c *servertest.Conn) {
	t.Helper()
	await(t, func() bool { return c.Do("PING") == busyReply })
}

// A script that never ends makes all clients get BUSY, on its own loop and on others, until SCRIPT KILL
// ends it, whatever the script does to go on.
func TestEndlessScriptsCanBeKilled(t *testing.T) {
	for name, script := range map[string]string{
		"loop":      endless,
		"pcall":     "while true do pcall(function() while true do end end) end",
		"xpcall":    "while true do xpcall(function() while true do end end, function(e) return e end) end",
		"coroutine": "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
		"calls":     "while true do redis.pcall('GET', 'k') end",
		"pattern":   "local s = string.rep('a', 300000) return string.find(s, '.-b')",
		"gsub":      "local s = string.rep('a', 300000) return string.gsub(s, '.-.-b', '')",
		"sort":      "local t = {} for i = 1, 100000 do t[i] = i end table.sort(t, function(a, b) while true do end end)",
		"cjson":     "local t = {} for i = 1, 1000 do t[i] = string.rep('x', 1000) end while true do cjson.decode(cjson.encode(t)) end",
	} {
		for _, loops := range []int{1, 2} {
			t.Run(fmt.Sprint(name, " ", loops), func(t *testing.T) {
				s := startBusy(t, fmt.Sprint("io-threads ", loops))
				c := s.Dial()
				others := []*servertest.Conn{s.Dial(), s.Dial(), s.Dial(), s.Dial()}
				c.Want("+OK", "SET", "k", "v")
				c.Send("EVAL", script, "0")
				awaitBusy(t, others[0])
				for _, other := range others {
					other.Want(busyReply, "GET", "k")
					other.Want(busyReply, "EVAL", "return 1", "0")
					other.Want(busyReply, "FLUSHALL")
					other.Want("+OK", "MULTI")
					other.Want("+OK", "DISCARD")
					other.Want("+OK", "WATCH", "k")
				}
				others[1].Want("+OK", "MULTI")
				others[1].Want(busyReply, "PING")
				others[1].Want("-EXECABORT Transaction discarded because of: "+busyReply[1:], "EXEC")
				others[2].Want("+OK", "SCRIPT", "KILL")
				v := c.Read()
				if have := v.Text(); !strings.HasPrefix(have, killedText) || !strings.Contains(have, ", on @user_script:1.") {
					t.Errorf("the script's client got %s", have)
				}
				for _, other := range append(others, c) {
					other.Want(`"v"`, "GET", "k")
				}
				c.Want("-NOTBUSY No scripts in execution right now.", "SCRIPT", "KILL")
				if log := s.Log.String(); strings.Count(log, "Slow script detected: still in execution after ") != 1 {
					t.Errorf("the log does not say once that a script is slow:\n%s", log)
				}
			})
		}
	}
}

// A script that has changed data cannot be killed. What it does stays whole: others see nothing before
// its end, and requests of its client that came meanwhile are answered behind it, in order.
func TestSlowScriptThatHasWrittenEnds(t *testing.T) {
	for _, loops := range []int{1, 2} {
		s := startBusy(t, fmt.Sprint("io-threads ", loops), "appendonly yes", "appendfsync always")
		c, other := s.Dial(), s.Dial()
		c.Write([]byte(command("SET", "a", "0") + command("EVAL", `redis.call('SET', 'a', '1') redis.call('PEXPIRE', 'a', '1')
			for i = 1, 3e7 do end
			return {redis.call('INCR', 'a'), redis.call('SET', 'b', ARGV[1]).ok}`, "1", "a", "arg") + command("GET", "b")))
		awaitBusy(t, other)
		other.Want("-UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination "+
			"or kill the server in a hard way using the SHUTDOWN NOSAVE command.", "SCRIPT", "KILL")
		for _, want := range []string{"+OK\r\n", "*2\r\n:2\r\n$2\r\nOK\r\n", "$3\r\narg\r\n"} {
			if v := c.Read(); string(v.AppendWire(nil)) != want {
				t.Errorf("have %s, want %q", v.Text(), want)
			}
		}
		other.Want(`"arg"`, "GET", "b")
		other.Want("$-1", "GET", "a")
	}
}

// A transaction with a script that runs for long is one step for others, and goes on behind it.
func TestSlowScriptInATransaction(t *testing.T) {
	s := startBusy(t)
	c, other := s.Dial(), s.Dial()
	c.Write([]byte(command("MULTI") + command("SET", "a", "1") + command("EVAL", endless, "0") + command("INCR", "a") + command("INFO", "server") + command("EXEC") + command("GET", "a")))
	awaitBusy(t, other)
	other.Want("+OK", "SCRIPT", "KILL")
	for range 5 {
		c.Read()
	}
	v := c.Read()
	if len(v.Elems) != 4 || !strings.HasPrefix(v.Elems[1].Text(), killedText) || v.Elems[2].Text() != ":2" {
		t.Errorf("EXEC replied %s", v.Text())
	}
	if v = c.Read(); v.Text() != `"2"` {
		t.Errorf("GET replied %s", v.Text())
	}
}

// The client of a script that runs for long disconnects: the script goes on, and the server too.
func TestSlowScriptOutlivesItsClient(t *testing.T) {
	s := startBusy(t, "io-threads 2")
	c, other := s.Dial(), s.Dial()
	c.Want("+OK", "WATCH", "x")
	c.Send("EVAL", endless, "0")
	awaitBusy(t, other)
	c.Close()
	other.Want("+OK", "SCRIPT", "KILL")
	await(t, func() bool { return other.Info("connected_clients") == "1" })
}

// SHUTDOWN NOSAVE ends the server although a script runs that has changed data. Nothing of the script is
// in the AOF.
func TestShutdownDuringASlowScript(t *testing.T) {
	dir := "dir " + t.TempDir()
	s := startBusy(t, dir, "io-threads 2", "appendonly yes")
	c, other := s.Dial(), s.Dial()
	c.Want("+OK", "SET", "a", "1")
	c.Send("EVAL", "redis.call('SET', 'a', '2') redis.call('SET', 'b', string.rep('x', 200000)) "+endless, "0")
	awaitBusy(t, other)
	other.Want(busyReply, "SHUTDOWN")
	other.Send("SHUTDOWN", "NOSAVE")
	other.WantClosed()
	s.AwaitEnd()
	c = servertest.Start(t, dir, "appendonly yes").Dial()
	c.Want(`"1"`, "GET", "a")
	c.Want(":0", "EXISTS", "b")
}

// A replica that attaches while a script runs for long gets the changes of the script, all at once.
func TestReplicaAttachesDuringASlowScript(t *testing.T) {
	port := fmt.Sprint(freePort(t))
	m := startBusy(t, "io-threads 2", "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port)
	c, other, replica := m.Dial(), m.Dial(), servertest.Start(t).Dial()
	c.Send("EVAL", "redis.call('SET', 'a', '1') for i = 1, 5e7 do end redis.call('SET', 'b', '1')", "0")
	awaitBusy(t, other)
	replica.Want("+OK", "REPLICAOF", "127.0.0.1", port)
	await(t, func() bool {
		have := replica.Do("EXISTS", "a", "b")
		if have == ":1" {
			t.Fatal("the replica has half of the script's changes")
		}
		return have == ":2"
	})
	c.Read()
	c.Want(":2", "EXISTS", "a", "b")
}

// FUNCTION KILL ends a function that runs for long, SCRIPT KILL does not.
func TestEndlessFunctionsCanBeKilled(t *testing.T) {
	const busyFunction = "-BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
	s := startBusy(t)
	c, other := s.Dial(), s.Dial()
	c.Do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() while true do end end)")
	c.Send("FCALL", "f", "0")
	await(t, func() bool { return other.Do("PING") == busyFunction })
	other.Want(busyFunction, "SCRIPT", "KILL")
	other.Want("+OK", "FUNCTION", "KILL")
	if reply := c.Read(); !reply.IsError() {
		t.Errorf("%s", reply.Text())
	}
	other.Want("+PONG", "PING")
}

// FUNCTION STATS tells which function runs for long. While a script does, it gets BUSY.
func TestStatsOfASlowFunction(t *testing.T) {
	s := startBusy(t, "io-threads 2")
	c, others := s.Dial(), []*servertest.Conn{s.Dial(), s.Dial(), s.Dial()}
	c.Do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() while true do end end)")
	c.Send("FCALL", "f", "1", "key", "an argument")
	await(t, func() bool { return strings.HasPrefix(others[0].Do("PING"), "-BUSY") })
	for _, other := range others {
		other.Send("FUNCTION", "STATS")
		v := other.Read()
		wire := string(v.AppendWire(nil))
		before, after, _ := strings.Cut(wire, "$11\r\nduration_ms\r\n:")
		if ms, rest, _ := strings.Cut(after, "\r\n"); len(ms) == 0 || ms == "0" ||
			before != "*4\r\n$14\r\nrunning_script\r\n*6\r\n$4\r\nname\r\n$1\r\nf\r\n$7\r\ncommand\r\n"+command("FCALL", "f", "1", "key", "an argument") ||
			rest != "$7\r\nengines\r\n*2\r\n$3\r\nLUA\r\n*4\r\n$15\r\nlibraries_count\r\n:1\r\n$15\r\nfunctions_count\r\n:1\r\n" {
			t.Errorf("%q", wire)
		}
	}
	others[0].Want("+OK", "FUNCTION", "KILL")
	c.Read()
	c.Send("EVAL", endless, "0")
	awaitBusy(t, others[0])
	others[0].Want(busyReply, "FUNCTION", "STATS")
	others[0].Want("+OK", "SCRIPT", "KILL")
}

// An INFO that has been admitted just before a script began on another loop is answered, or gets BUSY: it
// does not wait for the end of the script.
func TestInfoBesideAScriptThatBegins(t *testing.T) {
	s := startBusy(t, "io-threads 2")
	c, others := s.Dial(), []*servertest.Conn{s.Dial(), s.Dial(), s.Dial(), s.Dial()}
	for range 50 {
		for _, other := range others[1:] {
			other.Send("INFO", "everything")
		}
		c.Send("EVAL", endless, "0")
		for _, other := range others[1:] {
			if v := other.Read(); v.IsError() && v.Text() != busyReply || !v.IsError() && len(v.Str) < 1000 {
				t.Fatal(v.Text())
			}
		}
		awaitBusy(t, others[0])
		others[0].Want("+OK", "SCRIPT", "KILL")
		c.Read()
	}
}

// TIME stands still in a script until other clients get BUSY. Otherwise a script that has written and waits for it would stop the server for good.
func TestTimeAdvancesInABusyScript(t *testing.T) {
	c := servertest.Start(t, "busy-reply-threshold 10").Dial()
	c.Want(":1", "EVAL", `redis.call('SET', 'k', 'v', 'PX', 1)
		local function now() local t = redis.call('TIME') return t[1] * 1e6 + t[2] end
		local from = now()
		while now() < from + 30000 do end
		return redis.call('EXISTS', 'k')`, "0")
}
