package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// largeValue stores a value of 32 MB under the key k.
func largeValue(c *servertest.Conn) (value string) {
	value = strings.Repeat("0123456789abcdef", 2<<20)
	c.Want("+OK", "SET", "k", value)
	return value
}

// waitingFor returns a function that returns how many bytes of output wait for reader.
func waitingFor(t *testing.T, c, reader *servertest.Conn) func() int64 {
	id := strings.TrimPrefix(reader.Do("CLIENT", "ID"), ":")
	waiting := func() int64 { return atoi(t, clientField(c.Str("CLIENT", "LIST", "ID", id), "omem")) }
	// The portable event loop counts a reply until its write has returned, which may be after the client has read it.
	wait.For(t, "the reply to CLIENT ID no longer counts", func() bool { return waiting() == 0 })
	return waiting
}

// A reply of one large value must not lie in memory as a whole while its client reads it.
func TestLargeReplyWaitsInParts(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c, reader := s.Dial(), s.Dial()
	value := largeValue(c)
	waiting := waitingFor(t, c, reader)
	reader.Send("GET", "k") // the reply is not read yet
	wait.For(t, "a part of the reply waits", func() bool { return waiting() > 0 })
	if n := waiting(); n > 6<<20 {
		t.Errorf("%d bytes wait for a client that does not read", n)
	}
	if got := string(reader.Read().Str); got != value {
		t.Errorf("the reply of %d bytes differs", len(got))
	}
	if got := reader.Str("GETRANGE", "k", "-4", "-1"); got != "cdef" {
		t.Errorf("the next reply is %q", got)
	}
}

// A client that does not read must not keep others from changing the key, and must not get bytes
// that were changed while the value was sent.
func TestSlowReaderHoldsUpNobody(t *testing.T) {
	t.Parallel()
	for _, change := range [][]string{{"SET", "k", "new"}, {"APPEND", "k", "x"}, {"FLUSHALL"}, {"GETDEL", "k"}, {"CLIENT", "PAUSE", "1"}} {
		s := servertest.Start(t)
		c, reader := s.Dial(), s.Dial()
		value := largeValue(c)
		waiting := waitingFor(t, c, reader)
		reader.Send("GET", "k")
		wait.For(t, "a part of the reply waits", func() bool { return waiting() > 0 })
		c.Do(change...)
		wait.For(t, "the rest of the reply waits after "+change[0], func() bool { return waiting() > 8<<20 })
		if got := string(reader.Read().Str); got != value {
			t.Errorf("%s: the reply of %d bytes differs", change[0], len(got))
		}
	}
}

// What could break: a client that reads a reply of many elements slowly has all of it in memory,
// gets elements twice or not at all, or a wrong number of them.
func TestReplyOfManyElementsWaitsInParts(t *testing.T) {
	t.Parallel()
	const count = 200_000
	s := servertest.Start(t)
	c := s.Dial()
	words := make([]string, 0, 2+count)
	words = append(words, "RPUSH", "list")
	for i := range count {
		words = append(words, fmt.Sprintf("%0100d", i))
	}
	c.Do(words...)
	words[0], words[1] = "SADD", "set"
	c.Do(words...)
	for _, read := range [][]string{{"LRANGE", "list", "0", "-1"}, {"SMEMBERS", "set"}, {"SINTER", "set", "set"}} {
		reader := s.Dial()
		waiting := waitingFor(t, c, reader)
		reader.Send(read...) // and is not read yet
		wait.For(t, "a part of the reply waits", func() bool { return waiting() > 0 })
		// A reply of SINTER begins with the number of elements, which is known only at the end, so the
		// whole reply is made before any part of it leaves.
		if n := waiting(); n > 8<<20 && read[0] != "SINTER" {
			t.Errorf("%s: %d bytes wait for a client that does not read", read[0], n)
		}
		got := map[string]bool{}
		reply := reader.Read()
		for _, e := range reply.Elems {
			got[string(e.Str)] = true
		}
		if len(reply.Elems) != count || len(got) != count {
			t.Errorf("%s: %d elements, %d different ones", read[0], len(reply.Elems), len(got))
		}
		if reply := reader.Do("PING"); reply != "+PONG" {
			t.Errorf("%s: the next reply is %q", read[0], reply)
		}
	}
}

// largeElements returns different values of 1 MB.
func largeElements(count int) (values []string) {
	for i := range count {
		values = append(values, fmt.Sprintf("%02d", i)+strings.Repeat("v", 1<<20-2))
	}
	return values
}

// A reply of few elements is as long as one of many if they are large, and waits in parts, too.
func TestReplyOfLargeElementsWaitsInParts(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c := s.Dial()
	values := largeElements(32)
	fields, keys := []string{"HMGET", "hash"}, []string{"MGET", "none"}
	for i, v := range values {
		name := fmt.Sprint("s", i)
		fields, keys = append(fields, name), append(keys, name)
		c.Want("+OK", "SET", name, v)
		c.Want(":1", "HSET", "hash", name, v)
		c.Want(":1", "SADD", "set", v)
		c.Want(":1", "ZADD", "zset", fmt.Sprint(i), v)
		c.Do("RPUSH", "list", v)
	}
	for _, read := range [][]string{
		{"LRANGE", "list", "0", "-1"}, {"HGETALL", "hash"}, {"HVALS", "hash"}, {"SMEMBERS", "set"}, {"ZRANGE", "zset", "0", "-1"}, fields, keys,
		{"SRANDMEMBER", "set", "32"}, {"HRANDFIELD", "hash", "32", "WITHVALUES"},
	} {
		reader := s.Dial()
		waiting := waitingFor(t, c, reader)
		c.Want("+OK", "CONFIG", "RESETSTAT")
		reader.Send(read...) // and is not read yet
		wait.For(t, "a part of the reply waits", func() bool { return waiting() > 0 })
		if n := waiting(); n > 8<<20 {
			t.Errorf("%s: %d bytes wait for a client that does not read", read[0], n)
		}
		got := map[string]bool{}
		reply := reader.Read()
		for _, e := range reply.Elems {
			got[string(e.Str)] = true
		}
		for i, v := range values {
			if !got[v] {
				t.Errorf("%s: value %d is missing", read[0], i)
			}
		}
		if reply := reader.Do("PING"); reply != "+PONG" {
			t.Errorf("%s: the next reply is %q", read[0], reply)
		}
		if hits, misses := c.Info("keyspace_hits"), c.Info("keyspace_misses"); read[0] == "MGET" && (hits != "32" || misses != "1") {
			t.Errorf("%s: %s hits and %s misses", read[0], hits, misses)
		}
	}
}

// Commands that cannot begin again make a long reply in pieces, which arrives whole, also behind other replies, in a
// transaction, and from a script.
func TestLongRepliesOfChangesArriveWhole(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "appendonly yes")
	c := s.Dial()
	values := largeElements(10)
	push := append([]string{"RPUSH", "list"}, values...)
	check := func(v resp.Value) {
		t.Helper()
		if len(v.Elems) != len(values) {
			t.Fatalf("%d elements: %.100s", len(v.Elems), v.Text())
		}
		for i, e := range v.Elems {
			if string(e.Str) != values[i] {
				t.Errorf("element %d: %.10s", i, e.Str)
			}
		}
	}
	for _, take := range [][]string{
		{"LPOP", "list", "10"},
		{"SORT", "list", "ALPHA"},
		{"EVAL", "return redis.call('lpop', KEYS[1], 10)", "1", "list"},
		{"EVAL", "local all = redis.call('lrange', 'li' .. 'st', 0, -1) redis.call('flushall') return all", "0"},
	} {
		for _, inExec := range []bool{false, true} {
			c.Want("+OK", "FLUSHALL")
			c.Want(":10", push...)
			if !inExec {
				c.Send("PING")
				c.Send(take...)
				c.Send("PING")
				c.Read()
				check(c.Read())
				c.Read()
				continue
			}
			for _, words := range [][]string{{"MULTI"}, {"PING"}, take, {"SET", "k", "v"}} {
				c.Do(words...)
			}
			c.Send("EXEC")
			v := c.Read()
			if len(v.Elems) != 3 || v.Elems[0].Text() != "+PONG" || v.Elems[2].Text() != "+OK" {
				t.Fatalf("%s: EXEC replies %.100s", take[0], v.Text())
			}
			check(v.Elems[1])
		}
	}
	c.Want(":10", push...)
	c.Send("LPOP", "list", "10")
	check(c.Read())
	c.Want("+OK", "SET", "k", "later")
	c.Want("+OK", "DEBUG", "LOADAOF") // which executes LPOP, too
	c.Want("*1\n  \"k\"", "KEYS", "*")
	c.Want(`"later"`, "GET", "k")
}
