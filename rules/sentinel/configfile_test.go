package sentinel

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/base/quote"
	"kvorum/config"
	"kvorum/internal/seed"
)

// load reads lines as a configuration file has them.
func load(t *testing.T, lines ...string) *Machine {
	t.Helper()
	m := New("", Settings{DenyScripts: true}, 1)
	if err := m.Load(parsed(t, lines)); err != nil {
		t.Fatal(err)
	}
	return m
}

func parsed(t *testing.T, lines []string) (list []config.Line) {
	for i, text := range lines {
		words, ok := quote.Words(text)
		if !ok {
			t.Fatalf("quotes in %s", text)
		}
		list = append(list, config.Line{Number: i + 1, Text: text, Args: words})
	}
	return list
}

func written(m *Machine) (lines []string) {
	for _, l := range m.Lines() {
		if !l.OnlyReplace {
			lines = append(lines, l.Lines...)
		}
	}
	return lines
}

var everyLine = []string{
	"sentinel myid 0123456789012345678901234567890123456789",
	"sentinel deny-scripts-reconfig no",
	"sentinel resolve-hostnames yes",
	"sentinel announce-hostnames yes",
	"sentinel monitor m1 db1.example 6379 2",
	"sentinel down-after-milliseconds m1 5000",
	"sentinel failover-timeout m1 60000",
	"sentinel parallel-syncs m1 4",
	"sentinel notification-script m1 /notify",
	"sentinel client-reconfig-script m1 \"/my scripts/reconfig\"",
	"sentinel auth-pass m1 \"two words\"",
	"sentinel auth-user m1 joe",
	"sentinel master-reboot-down-after-period m1 100",
	"sentinel config-epoch m1 7",
	"sentinel leader-epoch m1 9",
	"sentinel known-replica m1 10.0.0.3 6379",
	"sentinel known-sentinel m1 ::1 26379 1123456789012345678901234567890123456789",
	"sentinel rename-command m1 CONFIG hidden",
	"sentinel current-epoch 11",
	"sentinel announce-ip 10.0.0.9",
	"sentinel announce-port 555",
	"sentinel sentinel-user su",
	"sentinel sentinel-pass sp",
}

// What a Sentinel writes it reads again, in whatever order somebody has put the lines.
func TestLinesComeBack(t *testing.T) {
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	for range 20 {
		lines := slices.Clone(everyLine)
		random.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
		have, want := written(load(t, lines...)), slices.Clone(everyLine)
		slices.Sort(have)
		slices.Sort(want)
		if !slices.Equal(have, want) {
			t.Fatalf("from\n%s\nhave\n%s", strings.Join(lines, "\n"), strings.Join(have, "\n"))
		}
	}
}

// An included file names the master. The Sentinel writes what it knows into its own file, and reads both again: what it
// has written holds, also a setting that has its default value.
func TestLinesReplaceThoseOfIncludedFiles(t *testing.T) {
	included := parsed(t, []string{"sentinel monitor m1 10.0.0.1 6379 2", "sentinel down-after-milliseconds m1 5000", "sentinel failover-timeout m1 9000",
		"sentinel rename-command m1 CONFIG hidden", "sentinel announce-port 5", everyLine[0]})
	for i := range included {
		included[i].Included = true
	}
	m := New("", Settings{}, 1)
	if err := m.Load(included); err != nil {
		t.Fatal(err)
	}
	if err := m.Set(1, "m1", []string{"down-after-milliseconds", "30000", "quorum", "3", "rename-command", "CONFIG", "other"}); err != nil {
		t.Fatal(err)
	}
	m.watches[0].switchMaster(Address{"10.0.0.2", "10.0.0.2", 6379})
	first := append(parsed(t, written(m)), included...) // the include directive may stand behind the lines
	m = New("", Settings{}, 1)
	if err := m.Load(first); err != nil {
		t.Fatal(err)
	}
	have := strings.Join(written(m), "\n")
	for _, want := range []string{"monitor m1 10.0.0.2 6379 3", "down-after-milliseconds m1 30000", "failover-timeout m1 9000", "rename-command m1 CONFIG other", "announce-port 5"} {
		if !strings.Contains(have, "sentinel "+want+"\n") && !strings.HasSuffix(have, want) {
			t.Errorf("without %s:\n%s", want, have)
		}
	}
}

// Settings with their default value have no line of their own.
func TestLinesLeaveDefaultsOut(t *testing.T) {
	have := written(load(t, "sentinel monitor m1 127.0.0.1 6379 2", "sentinel down-after-milliseconds m1 30000", "sentinel parallel-syncs m1 1"))
	want := []string{
		"sentinel myid \"\"", "sentinel monitor m1 127.0.0.1 6379 2", "sentinel config-epoch m1 0", "sentinel leader-epoch m1 0",
		"sentinel current-epoch 0",
	}
	if !slices.Equal(have, want) {
		t.Errorf("have\n%s", strings.Join(have, "\n"))
	}
}

// A bad line stops the start with the words of redis-sentinel 7.0.15, which say what is wrong.
func TestLinesAreRefused(t *testing.T) {
	const master = "sentinel monitor m1 127.0.0.1 6379 2"
	for line, want := range map[string]string{
		"sentinel nonsense":                              "Unrecognized sentinel configuration statement.",
		"sentinel monitor m2 127.0.0.1 6379":             "Unrecognized sentinel configuration statement.",
		"sentinel monitor m2 127.0.0.1 6379 0":           "Quorum must be 1 or greater.",
		"sentinel monitor m2 127.0.0.1 6379 x":           "Quorum must be 1 or greater.",
		"sentinel monitor m2 127.0.0.1 70000 2":          "Invalid port number.",
		"sentinel monitor m2 db.example 6379 2":          "Can't resolve instance hostname.",
		"sentinel monitor m2 256.1.1.1 6379 2":           "Can't resolve instance hostname.",
		"sentinel monitor m1 127.0.0.1 6380 2":           "Duplicate master name.",
		"sentinel down-after-milliseconds m2 5":          "No such master with specified name.",
		"sentinel down-after-milliseconds m1 0":          "negative or zero time parameter.",
		"sentinel failover-timeout m1 x":                 "negative or zero time parameter.",
		"sentinel master-reboot-down-after-period m1 -1": "negative time parameter.",
		"sentinel notification-script m1 /nofile":        "Notification script seems non existing or non executable.",
		"sentinel client-reconfig-script m1 /nofile":     "Client reconfiguration script seems non existing or non executable.",
		"sentinel myid abc":                              "Malformed Sentinel id in myid option.",
		"sentinel deny-scripts-reconfig maybe":           "Please specify yes or no for the deny-scripts-reconfig options.",
		"sentinel resolve-hostnames maybe":               "Please specify yes or no for the resolve-hostnames option.",
		"sentinel announce-hostnames maybe":              "Please specify yes or no for the announce-hostnames option.",
		"sentinel known-replica m1 127.0.0.1 70000":      "Invalid port number.",
	} {
		m := New("", Settings{}, 1)
		m.CheckScripts(func(string) bool { return false })
		err := m.Load(parsed(t, []string{line, master}))
		bad, ok := err.(*config.LoadError)
		if !ok || bad.Problem != want {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

// Whatever operators use as a name, a password or a path comes back from the file as it was.
func FuzzValuesComeBack(f *testing.F) {
	f.Add("m1", "two words", "GET")
	f.Add("#", "\"", "'\x00\n")
	f.Add("m", "a\u00A0", "\x1b")
	f.Add("ä", "\\x41", " ")
	f.Fuzz(func(t *testing.T, name, password, command string) {
		m := New("", Settings{}, 1)
		m.Identify(strings.Repeat("0", runIDSize))
		if err := m.Monitor(1, name, "127.0.0.1", 0, 1); err != nil {
			t.Fatal(err)
		}
		_ = m.Set(1, name, []string{"auth-pass", password, "rename-command", command, "x" + password}) // an empty name is refused
		before := written(m)
		isRefused := func(line string) bool { return config.CheckDirective(line) != "" }
		if after := written(load(t, before...)); !slices.Equal(before, after) || slices.ContainsFunc(before, isRefused) {
			t.Errorf("have\n%q\nwant\n%q", after, before)
		}
	})
}

// A client can add a master before the Sentinel has begun its work. The event tells of this master once.
func TestEachMasterIsAnnouncedOnce(t *testing.T) {
	m := load(t, "sentinel myid 0000000000000000000000000000000000000000", "sentinel monitor m1 10.0.0.1 6379 2")
	if err := m.Monitor(1, "m2", "10.0.0.2", 6379, 2); err != nil {
		t.Fatal(err)
	}
	m.Begin(2)
	if err := m.Monitor(3, "m3", "10.0.0.3", 6379, 2); err != nil {
		t.Fatal(err)
	}
	var announced []string
	for _, n := range take(m).Notices {
		announced = append(announced, n.Type+" "+n.Text)
	}
	want := []string{"+monitor master m1 10.0.0.1 6379 quorum 2", "+monitor master m2 10.0.0.2 6379 quorum 2", "+monitor master m3 10.0.0.3 6379 quorum 2"}
	if !slices.Equal(announced, want) {
		t.Errorf("the events are %q", announced)
	}
}
