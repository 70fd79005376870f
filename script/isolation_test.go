package script

import (
	"strings"
	"testing"

	"kvorum/resp"
)

// loneHost is a Host without a server.
type loneHost struct{ Host }

func (loneHost) Call([][]byte, uint8) []byte { return []byte("+OK\r\n") }
func (loneHost) Reserve(int) error           { return nil }
func (loneHost) Pause() error                { return nil }
func (loneHost) Replicate(int)               {}

// Whatever a script tries to change for later ones, it gets an error, or they do not see it (I1).
func TestScriptsLeaveNothingBehind(t *testing.T) {
	const check = "return ('ab'):upper() .. #KEYS .. #ARGV .. type(redis.call) .. cjson.encode(0.123456789) .. tostring(rawget(_G, 'left'))"
	var scripts Cache
	r := NewRunner(loneHost{}, "7.2.4", 0)
	run := func(text string) string {
		s, err := scripts.Add([]byte(text), false)
		if err != nil {
			t.Fatal(text, err)
		}
		w := resp.Writer{Proto: 2}
		r.Run(s, nil, nil, &w)
		return string(w.B)
	}
	want := run(check)
	if !strings.Contains(want, "AB00function0.123456789nil") {
		t.Fatal(want)
	}
	for _, text := range []string{
		"left = 1", "rawset(_G, 'left', 1)", "setmetatable(_G, nil)", "getmetatable(_G).__index = nil", "_G.redis = nil", "redis.call = nil",
		"getmetatable('').__index = nil", "getmetatable('').__index = function() return 1 end", "rawset(getmetatable(''), '__index', nil)",
		"string.upper = nil", "rawset(string, 'upper', nil)", "setmetatable(string, {})", "table.insert(string, 1)", "table.sort(redis)",
		"KEYS[1] = 1 ARGV[1] = 1", "setmetatable(KEYS, {__index = function() return 1 end})", "KEYS = nil",
		"cjson.encode_number_precision(3)", "cjson.encode_sparse_array(true)", "loadstring('left = 1')()", "coroutine.wrap(function() left = 1 end)()",
	} {
		reply := run(text)
		if have := run(check); have != want {
			t.Fatalf("after %s, which replied %q, scripts see %q, not %q", text, reply, have, want)
		}
	}
}
