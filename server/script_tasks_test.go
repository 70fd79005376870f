package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// Commands that look at all data, and leave their loop for that if a client calls them, work in a
// script, too: with few keys and with many, on their own, in a transaction and beside declared keys.
func TestScriptsCallCommandsThatLookAtAllData(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c := s.Dial()
	for _, n := range []int{10, 20000} {
		c.Do("EVAL", "for i = 1, ARGV[1] do redis.call('SET', 'k' .. i, i) end redis.call('DEL', 'l') "+
			"for i = 1, ARGV[1] do redis.call('RPUSH', 'l', i) end", "0", fmt.Sprint(n))
		for call, want := range map[string]string{
			"#redis.call('KEYS', '*')":                           fmt.Sprint(":", n+1),
			"#redis.call('SCAN', '0', 'COUNT', 100000)[2]":       fmt.Sprint(":", n+1),
			"type(redis.call('RANDOMKEY'))":                      `"string"`,
			"#redis.call('SORT', 'l', 'BY', 'k*')":               fmt.Sprint(":", n),
			"type(redis.call('MEMORY', 'STATS'))":                `"table"`,
			"type(redis.call('MEMORY', 'DOCTOR'))":               `"string"`,
			"redis.call('INFO'):match('db0:keys=%d+')":           fmt.Sprintf(`"db0:keys=%d"`, n+1),
			"redis.call('INFO', 'everything'):match('role:%a+')": `"role:master"`,
		} {
			c.Want(want, "EVAL", "return "+call, "0")
			c.Want(want, "EVAL", "redis.call('GET', KEYS[1]) return "+call, "1", "k1")
			c.Want("+OK", "MULTI")
			c.Want("+QUEUED", "EVAL", "return "+call, "0")
			c.Want("*1\n  "+want, "EXEC")
		}
	}
	c.Want("+PONG", "PING")
}

// Commands that look at thousands of elements leave their loop when a client calls them. In a script
// they run to their end at once.
func TestScriptsCallLongCommands(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c := s.Dial()
	const n = 20000
	fill := "for i = 1, ARGV[1] do redis.call('RPUSH', 'l', i) redis.call('SADD', 's', 'm' .. i) " +
		"redis.call('HSET', 'h', i, i) redis.call('ZADD', 'z', i, i) end return redis.call('ZCARD', 'z')"
	c.Want(fmt.Sprint(":", n), "EVAL", fill, "0", fmt.Sprint(n))
	for _, row := range []struct{ key, call, want string }{
		{"l", "#redis.call('LRANGE', KEYS[1], 0, -1)", fmt.Sprint(":", n)},
		{"l", "redis.call('LPOS', KEYS[1], 20000)", fmt.Sprint(":", n-1)},
		{"l", "redis.call('LREM', KEYS[1], 0, 'none')", ":0"},
		{"s", "#redis.call('SMEMBERS', KEYS[1])", fmt.Sprint(":", n)},
		{"s", "redis.call('SUNIONSTORE', KEYS[1], KEYS[1], 's')", fmt.Sprint(":", n)},
		{"h", "#redis.call('HGETALL', KEYS[1])", fmt.Sprint(":", 2*n)},
		{"z", "#redis.call('ZRANGE', KEYS[1], 0, -1)", fmt.Sprint(":", n)},
		{"z", "redis.call('ZUNIONSTORE', KEYS[1], 1, KEYS[1])", fmt.Sprint(":", n)},
		{"z", "redis.call('COPY', KEYS[1], 'other', 'REPLACE')", ":1"},
	} {
		eval := []string{"EVAL", "return " + row.call, "1", row.key}
		c.Want(row.want, eval...)
		c.Want("+OK", "MULTI")
		c.Want("+QUEUED", eval...)
		c.Want("+QUEUED", eval...)
		c.Want("*2\n  "+row.want+"\n  "+row.want, "EXEC")
	}
}

// The code of a library that never ends is stopped when the library is loaded.
func TestLibraryThatNeverEndsIsRefused(t *testing.T) {
	c := servertest.Start(t).Dial()
	const ends = "#!lua name=a\nredis.register_function('f', function() return 1 end)"
	for _, before := range []string{"", "return 1"} {
		if before != "" {
			c.Want(":1", "EVAL", before, "0")
			c.Want(`"a"`, "FUNCTION", "LOAD", ends)
		}
		c.Want("-ERR Error registering functions: ERR FUNCTION LOAD timeout",
			"FUNCTION", "LOAD", "REPLACE", "#!lua name=a\nwhile true do end")
	}
	c.Want(":1", "FCALL", "f", "0")
}

// Scripts may call all commands after DEBUG SET-DISABLE-DENY-SCRIPTS, but never wait for event loops that wait
// for them: commands that would do so, or that have no reply, end with an error.
func TestScriptsDoNotWaitForEventLoops(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	c, other := s.Dial(), s.Dial()
	c.Want("+OK", "DEBUG", "SET-DISABLE-DENY-SCRIPTS", "1")
	for _, call := range []string{
		"'CLIENT', 'LIST'", "'CLIENT', 'KILL', 'ID', 999", "'CLIENT', 'UNBLOCK', 999", "'SAVE'",
		"'CONFIG', 'REWRITE'", "'LATENCY', 'HISTOGRAM'", "'REPLICAOF', 'NO', 'ONE'", "'EVAL', 'return 1', 0",
	} {
		if reply := c.Do("EVAL", "return redis.call("+call+")", "0"); !strings.HasPrefix(reply, "-ERR This Redis command is not allowed from script ") {
			t.Errorf("%s replies %s", call, reply)
		}
		other.Want("+PONG", "PING")
	}
	if reply := s.Dial().Do("EVAL", "return redis.call('SYNC')", "0"); !strings.HasPrefix(reply, "-ERR This Redis command is not allowed from script ") {
		t.Errorf("SYNC replies %s", reply)
	}
	c.Want("+OK", "DEBUG", "SET-DISABLE-DENY-SCRIPTS", "0")
}
