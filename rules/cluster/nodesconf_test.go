package cluster

import (
	"strings"
	"testing"
)

// Slots whose keys are moving stand in the order of their numbers, whether the keys leave or come.
func TestOpenSlotsStandInOrder(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	const moves = " [7->-B] [150-<-B] [8000->-B] [12000-<-B]\n"
	want := strings.ReplaceAll(moves, "B", b)
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,master - 0 0 3 connected 0-99 8000" + want +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 100-7999 8001-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	if lines := string(m.Lines()); !strings.Contains(lines, want) {
		t.Errorf("%s", lines)
	}
}

// A clock that was wrong while nodes.conf was written does no harm for long: what a node answers later counts.
func TestTimesOfAWrongClockAreForgotten(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,master - 0 0 3 connected 0-99\n" +
		b + " 127.0.0.1:2@12 master - 0 9000000000000 4 connected 100-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	m.observe(50, ServerView{UnixMs: 1_700_000_000_000})
	m.answered(m.Find([]byte(b)))
	if lines := string(m.Lines()); !strings.Contains(lines, " master - 0 1700000000000 4 ") {
		t.Errorf("%s", lines)
	}
}

// A node that skipped what it cannot read would forget slots, or vote twice in an epoch (C1).
func TestDamagedConfIsRefused(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	conf := a + " 127.0.0.1:1@11,,tls-port=0,shard-id=" + a + " myself,master - 0 0 3 connected 0-99 [7->-" + b + "]\n" +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 100-16383\nvars currentEpoch 5 lastVoteEpoch 6\n"
	for _, test := range []struct {
		from, to string
		valid    bool
	}{
		{"\nvars", "\n\nvars", true},
		{"vars", "vars newerVariable 1", true},
		{"tls-port=0", "tls-port=0,newer-field=1", true},
		{"myself,", "", false},
		{"@12 master", "@12 myself,master", false},
		{"@12 master", "@12 mister", false},
		{"\n" + b, "\n" + b[1:], false},
		{"@12 master -", "@12 slave " + a[1:], false},
		{"shard-id=a", "shard-id=", false},
		{"127.0.0.1:2@12", "127.0.0.1", false},
		{":2@12", ":x@12", false},
		{"tls-port=0", "tls-port=x", false},
		{" 4 connected 100-16383", "", false},
		{"4 connected", "x connected", false},
		{"100-16383", "100-16384", false},
		{"100-16383", "100-", false},
		{"[7->-", "[16384->-", false},
		{b + "]", b[:20], false},
		{"currentEpoch 5", "currentEpoch x", false},
		{"lastVoteEpoch 6", "lastVoteEpoch", false},
	} {
		m := New(Settings{Timeout: 1000}, 1)
		err := m.Load([]byte(strings.Replace(conf, test.from, test.to, 1)))
		if (err == nil) != test.valid {
			t.Errorf("%q for %q: %v", test.to, test.from, err)
		} else if err == nil && (m.self.slotCount != 100 || !strings.Contains(string(m.Lines()), "lastVoteEpoch 6")) {
			t.Errorf("%q for %q is read as\n%s", test.to, test.from, m.Lines())
		}
	}
}
