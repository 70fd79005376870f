package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/server/servertest"
)

// debug begins a session in which a script stands before its first line.
func debug(t *testing.T, s *servertest.Instance, mode, script string) *servertest.Conn {
	t.Helper()
	c := s.Dial()
	c.Want("+OK", "SCRIPT", "DEBUG", mode)
	c.Send("EVAL", script, "0")
	if first := text(c); !strings.Contains(first, "Stopped at 1, stop reason = step over") {
		t.Fatal(first)
	}
	return c
}

// text returns the next reply.
func text(c *servertest.Conn) string {
	v := c.Read()
	return v.Text()
}

const twoWrites = "redis.call('SET', 'a', 1)\nredis.call('SET', 'b', 1)\nreturn redis.call('GET', 'old')"

// Other clients get BUSY while a script with the server's own data stands, and SCRIPT KILL ends it there.
func TestDebuggedScriptsCanBeKilled(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c, other := debug(t, s, "sync", twoWrites), s.Dial()
	other.Want(busyReply, "GET", "a")
	other.Want("+OK", "SCRIPT", "KILL")
	if end := text(c); !strings.Contains(end, "<endsession>") {
		t.Error(end)
	}
	if reply := text(c); !strings.HasPrefix(reply, killedText) {
		t.Error(reply)
	}
	c.WantClosed()
	other.Want(":0", "EXISTS", "a", "b")
}

// A script whose client leaves runs to its end, and other clients are served again.
func TestDebuggedScriptsOutliveTheirClients(t *testing.T) {
	s := servertest.Start(t)
	c, other := debug(t, s, "SYNC", twoWrites), s.Dial()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return other.Do("EXISTS", "a", "b") == ":2" })
}

// A copy of the data serves the debugger of SCRIPT DEBUG YES: other clients go on, and see nothing of the
// script. The copy is gone at the end, as Start checks.
func TestDebuggedScriptsWorkOnACopy(t *testing.T) {
	need.Long(t)
	s := servertest.Start(t)
	other := s.Dial()
	other.Want("+OK", "SET", "old", "x")
	c := debug(t, s, "yes", twoWrites)
	other.Want("+OK", "SET", "old", "new")
	c.Send("continue")
	if end := text(c); !strings.Contains(end, "<endsession>") {
		t.Error(end)
	}
	if reply := text(c); reply != `"x"` {
		t.Error(reply)
	}
	c.WantClosed()
	other.Want(":0", "EXISTS", "a", "b")
	gone := debug(t, s, "yes", "while true do end")
	gone.Send("step")
	gone.Read()
	gone.Send("quit")
	gone.Read()
	if err := gone.Close(); err != nil {
		t.Fatal(err)
	}
}

// Only EVAL can be debugged, and SCRIPT DEBUG NO ends it.
func TestScriptDebug(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	sha := c.Str("SCRIPT", "LOAD", "return 1")
	c.Want("+OK", "SCRIPT", "DEBUG", "yes")
	c.Want("-ERR Please use EVAL instead of EVALSHA for debugging", "EVALSHA", sha, "0")
	c.Want("-ERR Use SCRIPT DEBUG YES/SYNC/NO", "SCRIPT", "DEBUG", "maybe")
	c.Want("+OK", "SCRIPT", "DEBUG", "yes", "LUA") // the words of valkey-cli 9.1.2, and replies of Valkey 9.1.2
	c.Want("-ERR No scripting engine found with name 'x' to enable debug", "SCRIPT", "DEBUG", "yes", "x")
	c.Want("+OK", "SCRIPT", "DEBUG", "no")
	c.Want(":1", "EVALSHA", sha, "0")
}

// On a replica a script that is debugged cannot write either, although it would only change a copy.
func TestDebuggedScriptsOfAReplicaOnlyRead(t *testing.T) {
	t.Parallel()
	port := fmt.Sprint(freePort(t))
	servertest.Start(t, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port).Dial().Want("+OK", "SET", "old", "x")
	s := servertest.Start(t)
	other := s.Dial()
	other.Want("+OK", "REPLICAOF", "127.0.0.1", port)
	await(t, func() bool { return other.Do("EXISTS", "old") == ":1" })
	c := debug(t, s, "yes", twoWrites)
	c.Send("continue")
	text(c)
	if reply := text(c); !strings.HasPrefix(reply, "-READONLY ") {
		t.Error(reply)
	}
	c.WantClosed()
}
