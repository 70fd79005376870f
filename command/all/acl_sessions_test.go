package all_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// login returns a new connection of a user without a password.
func login(s *servertest.Instance, user string) *servertest.Conn {
	c := s.Dial()
	c.Want("+OK", "AUTH", user, "x")
	return c
}

const everything = "on nopass ~* &* +@all"

// addUsers adds users who may do everything.
func addUsers(admin *servertest.Conn, names ...string) {
	for _, name := range names {
		admin.Want("+OK", append([]string{"ACL", "SETUSER", name}, strings.Fields(everything)...)...)
	}
}

// When a user is deleted all its connections end before the reply: idle ones, those that wait, those
// that hear messages or commands. Others stay.
func TestDeletedUserLosesAllConnections(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	admin := s.Dial()
	addUsers(admin, "a", "b", "c")
	idle, waits, hears, monitors, other := login(s, "a"), login(s, "a"), login(s, "b"), login(s, "b"), login(s, "c")
	hears.Want("*3\n  \"subscribe\"\n  \"x\"\n  :1", "SUBSCRIBE", "x")
	monitors.Want("+OK", "MONITOR")
	waits.Send("BLPOP", "k", "0")
	wait.For(t, "a client is blocked", func() bool { return admin.Info("blocked_clients") == "1" })
	admin.Want(":2", "ACL", "DELUSER", "a", "b")
	for _, c := range []*servertest.Conn{idle, waits, hears, monitors} {
		for { // a monitor has heard of commands before
			if _, err := c.TryRead(); err != nil {
				break
			}
		}
	}
	other.Want("+PONG", "PING")
	admin.Want("*0", "LRANGE", "k", "0", "-1")
}

// A user that deletes itself still gets the reply. Then all connections of the user end.
func TestUserThatDeletesItselfGetsTheReply(t *testing.T) {
	s := servertest.Start(t)
	addUsers(s.Dial(), "a")
	me, other := login(s, "a"), login(s, "a")
	me.Want(":1", "ACL", "DELUSER", "a")
	me.WantClosed()
	other.WantClosed()
}

// In a transaction nothing follows the reply to the command by which a client ends itself, as with a server
// of 7.2: the connection ends within the array.
func TestClientThatEndsItselfGetsNoMoreReplies(t *testing.T) {
	s := servertest.Start(t)
	admin := s.Dial()
	for _, end := range []string{"ACL DELUSER a", "CLIENT KILL USER a SKIPME no"} {
		addUsers(admin, "a")
		c := login(s, "a")
		c.Want("+OK", "MULTI")
		c.Want("+QUEUED", strings.Fields(end)...)
		c.Want("+QUEUED", "PING")
		c.Send("EXEC")
		if v, err := c.TryRead(); err == nil {
			t.Errorf("%s: EXEC has the whole reply %v", end, v)
		}
	}
}

// A subscriber is disconnected if its user loses one of its channels or patterns, and only then.
func TestSubscriberWithoutPermissionIsDisconnected(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	admin := s.Dial()
	addUsers(admin, "u")
	channel, pattern, shard, kept := login(s, "u"), login(s, "u"), login(s, "u"), login(s, "u")
	for _, sub := range []struct {
		c             *servertest.Conn
		command, name string
	}{{channel, "SUBSCRIBE", "a1"}, {pattern, "PSUBSCRIBE", "a1*"}, {shard, "SSUBSCRIBE", "b"}, {kept, "SUBSCRIBE", "keep"}} {
		sub.c.Want("*3\n  \""+strings.ToLower(sub.command)+"\"\n  \""+sub.name+"\"\n  :1", sub.command, sub.name)
	}
	admin.Want("+OK", "ACL", "SETUSER", "u", "resetchannels", "&a*", "&b", "&keep")
	pattern.WantClosed() // the list does not have literally this pattern
	admin.Want(":1", "PUBLISH", "a1", "x")
	channel.Read()
	admin.Want("+OK", "ACL", "SETUSER", "u", "resetchannels", "&keep")
	channel.WantClosed()
	shard.WantClosed()
	admin.Want("+OK", "ACL", "SETUSER", "u", "off", "-subscribe", "resetkeys")
	admin.Want(":1", "PUBLISH", "keep", "x")
	kept.Read()
}

// ACL SAVE writes what ACL LOAD reads. Connections end only if their user is gone.
func TestFileOfUsers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(file, []byte("user a "+everything+"\nuser b "+everything+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := servertest.Start(t, "aclfile "+file, "requirepass secret")
	admin := s.Dial()
	admin.Want("-NOAUTH Authentication required.", "PING") // the file does not have the user default
	admin.Want("+OK", "AUTH", "secret")
	a, b := login(s, "a"), login(s, "b")
	admin.Want("+OK", "ACL", "SETUSER", "a", "+@all", "-get")
	admin.Want("+OK", "ACL", "SETUSER", "c", "on", ">x")
	admin.Want(":1", "ACL", "DELUSER", "b")
	b.WantClosed()
	admin.Want("+OK", "ACL", "SAVE")
	saved, err := os.ReadFile(file)
	if want := "user a on nopass sanitize-payload ~* &* +@all -get\nuser c on sanitize-payload #2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881 resetchannels -@all\nuser default on sanitize-payload #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~* &* +@all\n"; err != nil || string(saved) != want {
		t.Fatalf("%v: %s, want %s", err, saved, want)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v: others may read the file: %v", err, info.Mode())
	}
	if names, err := os.ReadDir(filepath.Dir(file)); err != nil || len(names) != 1 {
		t.Errorf("%v: files beside the saved one: %v", err, names)
	}
	admin.Want("+OK", "ACL", "SETUSER", "d", "on", "nopass")
	d := login(s, "d")
	admin.Want("+OK", "ACL", "LOAD")
	d.WantClosed()
	a.Want("-NOPERM User a has no permissions to run the 'get' command", "GET", "k")

	if err := os.WriteFile(file, []byte("user a on\nuser a on\nuser d +nosuch"), 0o600); err != nil {
		t.Fatal(err)
	}
	admin.Want("-ERR WARNING: Duplicate user 'a' found on line 2. "+file+":3: Error in applying operation '+nosuch': Unknown command or category name in ACL. "+
		"WARNING: ACL errors detected, no change to the previously active ACL rules was performed", "ACL", "LOAD")
	a.Want("+PONG", "PING")
	admin.Want("+OK", "CONFIG", "REWRITE") // the users stay in their file
	if text, err := os.ReadFile(s.File); err != nil || strings.Contains(string(text), "\nuser ") {
		t.Errorf("%v: %s", err, text)
	}
}

// CONFIG REWRITE writes a line for each user, and a server that reads these lines has the same users.
func TestUsersSurviveInConfiguration(t *testing.T) {
	s := servertest.Start(t)
	admin := s.Dial()
	admin.Want("+OK", "ACL", "SETUSER", "a\"b", "on", ">x", "~q\"'\x01\xff", "%R~r*", "&c", "+@read", "-get", "(+set ~\xe9*)")
	admin.Want("+OK", "ACL", "SETUSER", "default", ">y")
	admin.Want("+OK", "CONFIG", "REWRITE")
	text, err := os.ReadFile(s.File)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "user ") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	again := servertest.Start(t, lines...).Dial()
	again.Want("+OK", "AUTH", "y")
	if have, want := again.Do("ACL", "LIST"), admin.Do("ACL", "LIST"); have != want || len(lines) != 2 {
		t.Errorf("from %q:\n%s\nwant\n%s", lines, have, want)
	}
}

// When a client deletes its own user in a transaction, the commands that follow run with the permissions of the user
// default.
func TestTransactionGoesOnWithoutItsUser(t *testing.T) {
	s := servertest.Start(t)
	admin := s.Dial()
	exec := func(commands ...string) {
		t.Helper()
		addUsers(admin, "a")
		c := login(s, "a")
		c.Want("+OK", "MULTI")
		for _, words := range append([]string{"ACL DELUSER a"}, commands...) {
			c.Want("+QUEUED", strings.Fields(words)...)
		}
		c.Send("EXEC")
		if v, err := c.TryRead(); err == nil {
			t.Errorf("EXEC has the whole reply %v", v)
		}
	}
	exec("SET k 1", "ACL SETUSER a on nopass", "APPEND k 2", "EVAL redis.call('append','k','3') 0")
	admin.Want("\"123\"", "GET", "k")
	admin.Want("+OK", "ACL", "SETUSER", "default", "-append")
	exec("APPEND k 4", "SET other 1")
	admin.Want("\"123\"", "GET", "k")
	admin.Want("\"1\"", "GET", "other")
	if entry := admin.Do("ACL", "LOG", "1"); !strings.Contains(entry, "\"default\"") {
		t.Errorf("the refusal is logged as\n%s", entry)
	}
}

// A transaction that deletes a user serves no connection of this user any more: what it stores stays, and what
// it publishes is not heard.
func TestDeletedUserGetsNothingMore(t *testing.T) {
	s := servertest.Start(t)
	admin := s.Dial()
	addUsers(admin, "a")
	waits, hears := login(s, "a"), login(s, "a")
	hears.Want("*3\n  \"subscribe\"\n  \"x\"\n  :1", "SUBSCRIBE", "x")
	waits.Send("BLPOP", "k", "0")
	wait.For(t, "a client is blocked", func() bool { return admin.Info("blocked_clients") == "1" })
	admin.Want("+OK", "MULTI")
	for _, words := range []string{"ACL DELUSER a", "RPUSH k 1", "PUBLISH x 1"} {
		admin.Want("+QUEUED", strings.Fields(words)...)
	}
	admin.Want("*3\n  :1\n  :1\n  :1", "EXEC")
	waits.WantClosed()
	hears.WantClosed()
	admin.Want("*1\n  \"1\"", "LRANGE", "k", "0", "-1")
}
