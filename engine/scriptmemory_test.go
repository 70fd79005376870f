package engine_test

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/engine/upkeep"
	"kvorum/resp"
)

// A script for which Go's heap grows too much ends with an error that it cannot catch, whether it runs
// exclusively or under the locks of its keys.
func TestScriptsEndWhenTheyNeedTooMuchMemory(t *testing.T) {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	var heap atomic.Int64
	e := engine.New(keyspace.New(16), table, clock.New(), engine.Hooks{HeapBytes: func() int64 { return heap.Add(100 << 20) }})
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	for _, text := range []string{"while true do pcall(function() while true do end end) end", strings.Repeat("for i = 1, 9e4 do end ", 300) + "return redis.call('get', KEYS[1])"} {
		reply := string(w.Do(s, []byte("EVAL"), []byte(text), []byte("1"), []byte("k")))
		if !strings.HasPrefix(reply, "-ERR not enough memory script: ") {
			t.Errorf("%s ends with %q", text, reply)
		}
	}
	if reply := w.Do(s, []byte("EVAL"), []byte("return 1"), []byte("0")); string(reply) != ":1\r\n" {
		t.Errorf("the next script replies %q", reply)
	}
}

// The effects of a script wait in Go's heap until it ends. They are no memory of the script.
func TestEffectsOfAScriptAreNotItsMemory(t *testing.T) {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	ks := keyspace.New(1)
	e := engine.New(ks, table, clock.New(), engine.Hooks{HeapBytes: func() int64 { return 2 * ks.UsedBytes() }}) // with as much garbage
	e.LimitScripts(4 << 20)
	e.Feed.Enable()
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	const text = "for i = 1, ARGV[1] do redis.call('rpush', 'list', string.rep('x', 100000)) end return redis.call('llen', 'list')"
	if reply := string(w.Do(s, []byte("EVAL"), []byte(text), []byte("0"), []byte("200"))); reply != ":200\r\n" {
		t.Errorf("%q", reply)
	}
}

// Keys are evicted before a script takes the locks of its keys, and not while it has them: the keys to go may need
// the same locks.
func TestScriptsWriteWhileKeysAreEvicted(t *testing.T) {
	const keys = 50 // each script locks so many shards
	for _, inExec := range []bool{false, true} {
		c := newCache(t)
		c.limit(upkeep.AllKeysLRU, 1<<20)
		limit := c.Settings().Memory.Max
		for i := range 100 {
			var in []byte
			if inExec {
				in = resp.AppendCommandStrings(in, "MULTI")
			}
			for range 4 {
				args := []string{"EVAL", "for i = 1, #KEYS do redis.call('set', KEYS[i], ARGV[1]) end", strconv.Itoa(keys)}
				for j := range keys {
					args = append(args, "k"+strconv.Itoa(i*keys+j))
				}
				in = resp.AppendCommandStrings(in, append(args, value1k)...)
			}
			if inExec {
				in = resp.AppendCommandStrings(in, "EXEC")
			}
			if reply := string(c.serve(in)); strings.Contains(reply, "-E") {
				t.Fatal(reply)
			}
			c.w.Hasten()
			c.w.Tick(0) // finds headroom for the next scripts to begin with
		}
		if used := c.UsedMemory(); used > limit+limit/10 {
			t.Errorf("in a transaction %v: %d bytes are in use, the limit is %d", inExec, used, limit)
		}
	}
}

// When memory is short the first command of a script that writes decides, whether or not it changes anything.
func TestScriptsWhenMemoryIsShort(t *testing.T) {
	c := newCache(t)
	c.want("+OK", "SET a 1")
	c.limit(upkeep.NoEviction, -1)
	for text, want := range map[string]string{
		"return redis.call('set', 'b', 1)":                               "-OOM command not allowed when used memory > 'maxmemory'.",
		"redis.call('get', 'a') return redis.call('set', 'b', 1)":        "-OOM command not allowed when used memory > 'maxmemory'.",
		"redis.call('del', 'missing') return redis.call('set', 'b', 1)":  "+OK",
		"redis.call('expire', 'missing', 1) return redis.call('get', 9)": "$-1",
		"redis.pcall('lpush', 'b', 1) return redis.call('set', 'b', 1)":  "-OOM command not allowed when used memory > 'maxmemory'.",
	} {
		if reply := string(c.serve(resp.AppendCommandStrings(nil, "EVAL", text, "0"))); !strings.HasPrefix(reply, want) {
			t.Errorf("%s: %q, want %s", text, reply, want)
		}
	}
}

// serve has a request served and returns the reply.
func (c *cache) serve(in []byte) []byte {
	_, _, out := c.w.Serve(c.s, in, nil)
	return out
}
