package tools

import (
	"regexp"
	"strings"
	"testing"

	"kvorum/test/peer"
)

func TestHotKeysNeedNoPolicy(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	do := func(words ...string) string {
		v, err := c.DoChecked(words...)
		if err != nil {
			t.Fatal(err)
		}
		return v.Text()
	}
	cli := func(args ...string) string {
		r := (&call{name: "redis-cli", ours: true, args: append([]string{"-s", s.Sock(), "--hotkeys", "-i", "0.01"}, args...)}).run(t)
		if r.status != 0 {
			t.Fatalf("status %d: %s%s", r.status, r.out, r.err)
		}
		return r.out
	}

	// The client begins a counting of its own, and ends it.
	if out := cli(); !strings.Contains(out, "No key was used.") {
		t.Errorf("of an idle server it prints\n%s", out)
	}
	do("HOTKEYS", "START", "METRICS", "2", "CPU", "NET")

	// The client shows the counting of somebody else, and lets it go on.
	do("SET", "large", strings.Repeat("v", 1000))
	do("SET", "small", "v")
	if out, want := cli(), regexp.MustCompile(`(?s)CPU time.* us  "large".*network traffic.* 1038 bytes  "large"\n.* 36 bytes  "small"\n$`); !want.MatchString(out) {
		t.Errorf("it prints\n%swant %s", out, want)
	}
	if out := cli("--pattern", "s*"); strings.Contains(out, "large") || !strings.Contains(out, "small") {
		t.Errorf("with a pattern it prints\n%s", out)
	}
	if reply := do("HOTKEYS", "STOP"); !strings.Contains(reply, "OK") {
		t.Errorf("the counting has not gone on: %s", reply)
	}

	// With LFU the counters of the keys tell.
	do("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
	if out := cli(); !strings.Contains(out, "Sampled 2 keys in the keyspace!") {
		t.Errorf("with LFU it prints\n%s", out)
	}
}
