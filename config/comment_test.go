package config

import (
	"strings"
	"testing"
)

// A comment behind a directive is left out where the directive cannot take it. A # in a value stays.
func TestCommentsBehindDirectives(t *testing.T) {
	for _, test := range []struct{ line, name, want string }{
		{"bind 10.0.0.1 -::1   # one address, and loopback", "bind", "10.0.0.1 -::1"},
		{"save 172800 1 # every two days, don't change", "save", "172800 1"},
		{"port 7000 #", "port", "7000"},
		{"client-output-buffer-limit pubsub 1mb 1mb 5\t# slow readers", "client-output-buffer-limit", "normal 0 0 0 slave 268435456 67108864 60 pubsub 1048576 1048576 5"},
		{"requirepass #1", "requirepass", "#1"},
		{"requirepass \"a #1\"", "requirepass", "a #1"},
		{"logfile a#b", "logfile", "a#b"},
	} {
		c := New(Options{})
		if err := c.Load([]byte(test.line), Loader{}); err != nil {
			t.Errorf("%s: %v", test.line, err)
		} else if got, _ := c.Text(test.name); got != test.want {
			t.Errorf("%s: %q, want %q", test.line, got, test.want)
		}
		if text := string(c.Rewrite([]byte(test.line), RewriteOptions{})); strings.Contains(text, "???") {
			t.Errorf("%s: rewritten as %q", test.line, text)
		}
	}
	for _, line := range []string{"requirepass secret #1", "user x on >secret #1", "sentinel auth-pass m secret #1"} {
		err := New(Options{}).Load([]byte(line), Loader{})
		if err == nil || !strings.Contains(err.Error(), "line of its own") {
			t.Errorf("%s: %v", line, err)
		}
	}
	if err := New(Options{}).Load([]byte("port x # y"), Loader{}); err == nil || !strings.Contains(err.Error(), "couldn't be parsed into an integer") {
		t.Errorf("bad value before a comment: %v", err)
	}
}

// The message about an unknown directive names the one that was probably meant.
func TestSuggestedDirectives(t *testing.T) {
	for name, want := range map[string]string{
		"min-slave-to-write": "min-slaves-to-write", "maxmemory_policy": "maxmemory-policy", "apendonly": "appendonly",
		"max-memory": "maxmemory", "nosuchthing": "", "x": "", "replicaoff": "replicaof",
	} {
		if got := similar(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// Names of newer servers stand for the same values, and are shown only to those who ask for them.
func TestNamesOfNewerServers(t *testing.T) {
	c := New(Options{})
	if err := c.Load([]byte("primaryauth secret\ncommandlog-execution-slower-than 5\ndual-channel-replication-enabled no\nserver-cpulist 0"), Loader{}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"masterauth": "secret", "primaryauth": "secret", "slowlog-log-slower-than": "5", "server_cpulist": "0"} {
		if got := c.Get(name); len(got) != 1 || got[0].Text != want {
			t.Errorf("%s: %v, want %s", name, got, want)
		}
	}
	if got := c.Get("primary*", "commandlog-execution*", "dual*"); len(got) != 0 {
		t.Errorf("a pattern shows %v", got)
	}
	for d := range c.Ineffective {
		t.Errorf("the default of %s is told to have no effect", d.Name)
	}
}
