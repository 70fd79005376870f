package script

import (
	"errors"
	"strings"
	"testing"

	"kvorum/resp"
)

// timeoutHost is a Host that ends a script when it asks for the first time.
type timeoutHost struct{ loneHost }

func (timeoutHost) Pause() error { return errors.New("enough") }

// No script can take all memory: strings, arguments and replies have a largest length, and a reply that
// never ends because its tables contain each other ends when the Host says so.
func TestResultsAreBounded(t *testing.T) {
	var scripts Cache
	for _, c := range []struct{ text, want string }{
		{"return ('x'):rep(2^30)", "resulting string too large"},
		{"local s = ('x'):rep(2^24) return " + strings.Repeat("s..", 32) + "'x'", "resulting string too large"},
		{"local s, t = ('x'):rep(2^24), {} for i = 1, 33 do t[i] = s end return redis.call('set', unpack(t))", "command arguments are too long"},
		{"local t = {1} for i = 1, 60 do t = {t, t} end return t", "enough"},
		{"local t = {} t.map = t return t", "enough"},
	} {
		s, err := scripts.Add([]byte(c.text), false)
		if err != nil {
			t.Fatal(err)
		}
		host := Host(loneHost{})
		if c.want == "enough" {
			host = timeoutHost{}
		}
		w := resp.Writer{Proto: 2}
		if outcome := NewRunner(host, "7.2.4", 0).Run(s, nil, nil, &w); outcome != Failed || !strings.Contains(string(w.B[:min(len(w.B), 200)]), c.want) {
			t.Errorf("%s ends with %q, not an error with %q", c.text, w.B[:min(len(w.B), 200)], c.want)
		}
	}
}

// countingHost is a Host that ends a script after it has asked some times.
type countingHost struct {
	loneHost
	left *int
}

func (h countingHost) Pause() error {
	*h.left--
	if *h.left <= 0 {
		return errors.New("enough")
	}
	return nil
}

// The Host is asked often enough whatever a script does: here the work is in a compiler and in metamethods,
// and hardly in instructions of the loop.
func TestTheHostIsAskedDuringWorkOutsideOfLoops(t *testing.T) {
	for _, text := range []string{
		"local s = ('local a = 1 '):rep(150) for i = 1, 200 do loadstring(s) end",
		"local t = setmetatable({}, {__index = function(t, k) return k > 150 or t[k + 1] end}) for i = 1, 200 do local x = t[1] end",
	} {
		var scripts Cache
		s, err := scripts.Add([]byte(text), false)
		if err != nil {
			t.Fatal(err)
		}
		left := 2
		w := resp.Writer{Proto: 2}
		if NewRunner(countingHost{left: &left}, "7.2.4", 0).Run(s, nil, nil, &w) != Failed {
			t.Errorf("%s was not interrupted", text)
		}
	}
}
