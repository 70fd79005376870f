package engine_test

import (
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine/enginetest"
)

// The text of a script shows whether it keeps to its declared keys.
func TestConfinedScripts(t *testing.T) {
	e := enginetest.New(t, all.Families()...).Engine
	for text, want := range map[string]bool{
		`return redis.call("GET", KEYS[1])`:                                                   true,
		`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`: true,
		`redis.call("zadd", KEYS[1], unpack(ARGV)) redis.call("expire", KEYS[1], 5)`:          true,
		`return redis.call("del", unpack(KEYS))`:                                              true,
		`return redis.call("mset", KEYS[1], 1, KEYS[2], 2)`:                                   true,
		`local now = tonumber(ARGV[1]) local s = redis.call("hmget", KEYS[1], "n", "t")
		 local n = math.min(10, (tonumber(s[1]) or 10) + now - (tonumber(s[2]) or now))
		 redis.call("hset", KEYS[1], "n", n - 1, "t", now) redis.call("expire", KEYS[1], math.ceil(n)) return {n >= 1, cjson.encode(s)}`: true,
		`return redis.call("time")`:                                              true,
		`return redis.call("del", unpack(ARGV))`:                                 false,
		`return redis.call("mset", KEYS[1], unpack(ARGV))`:                       false,
		`return redis.call("get", KEYS[1] .. "x")`:                               false,
		`return redis.call("keys", "*")`:                                         false,
		`return redis.call("flushall")`:                                          false,
		`return redis.call("rename", KEYS[1], "x")`:                              false,
		`return redis.call(ARGV[1], KEYS[1])`:                                    false,
		`while true do redis.call("get", KEYS[1]) end`:                           false,
		`local _, t = ipairs(KEYS) t[1] = "x" return redis.call("get", KEYS[1])`: false,
		`redis.call("set", KEYS[1], 1) for i = 1, math.huge do end`:              false,
		`redis.call("set", KEYS[1], 1) return string.find(ARGV[1], ".-b")`:       false,
		`for i = 1, #KEYS do redis.call("set", KEYS[i], ARGV[i]) end`:            true,
	} {
		if e.IsConfined(text) != want {
			t.Errorf("%s: not %v", text, want)
		}
	}
}

// A script that needs more than its keys, though its text does not show this, does all of its work. It begins
// again if it has not called any command, and takes the missing locks if it has. The next time it runs exclusively.
func TestScriptNeedsMoreThanItsKeys(t *testing.T) {
	for text, want := range map[string]string{
		`return redis.call("append", "other", "x")`:                                       ":1\r\n",
		`redis.call("append", KEYS[1], "x") return redis.call("append", "other", "x")`:    ":1\r\n",
		`return #redis.call("keys", "*")`:                                                 ":0\r\n",
		`redis.call("append", KEYS[1], "x") return {redis.pcall("keys", "*").err ~= nil}`: "*1\r\n:1\r\n",
	} {
		e := enginetest.New(t, all.Families()...)
		e.Engine.TrustScript(text)
		if !e.Engine.IsConfined(text) {
			t.Fatalf("%s: begins alone", text)
		}
		s := e.Engine.NewSession(nil)
		if have := string(e.Worker.Do(s, []byte("EVAL"), []byte(text), []byte("1"), []byte("k"))); have != want {
			t.Errorf("%s: %q", text, have)
		}
		if e.Engine.IsConfined(text) {
			t.Errorf("%s: does not run alone the next time", text)
		}
	}
}

// A script that has called a command does not wait for ever for a lock, because its owner may wait for the script.
func TestScriptDoesNotWaitForEverForALock(t *testing.T) {
	const text = `redis.call("append", KEYS[1], "x") return redis.call("append", "other", "x")`
	e := enginetest.New(t, all.Families()...)
	e.Engine.TrustScript(text)
	shard := keyspace.ShardOf(e.Engine.KS.Key([]byte("other")).Hash)
	locked, done := make(chan bool), make(chan bool)
	go func() {
		e.Engine.KS.Lock(shard)
		locked <- true
		<-done
		e.Engine.KS.Unlock(shard)
		done <- true
	}()
	<-locked
	reply := e.Worker.Do(e.Engine.NewSession(nil), []byte("EVAL"), []byte(text), []byte("1"), []byte("k"))
	done <- true
	<-done
	if !strings.HasPrefix(string(reply), "-ERR The script needs more") {
		t.Errorf("%q", reply)
	}
}

// What a script does happens once, though a script that runs for long begins again, exclusively.
func TestScriptActsOnce(t *testing.T) {
	long := strings.Repeat("for i = 1, 9e4 do end ", 100)
	const publish, get = `redis.call("publish", "news", "x") `, `return redis.call("get", KEYS[1])`
	for _, script := range []string{long + publish + get, publish + long + get} {
		e := enginetest.New(t, all.Families()...)
		if reply := e.Do("EVAL", script, "1", "k"); reply != "$-1\r\n" {
			t.Error(reply)
		}
		if list := e.Effects(); len(list) != 1 {
			t.Errorf("%.40s: %q", script, list)
		}
	}
}
