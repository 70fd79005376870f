package usage

import (
	"strings"
	"testing"
	"time"
)

func page() *Page {
	return &Page{Name: "kvorum x", Alias: "redis-x", Summary: "do x", Usage: []string{"[OPTION]..."},
		Sections: []Section{{Title: "Server", Options: []Option{
			{Names: []string{"-a", "--pass"}, Value: "PASSWORD", Help: "the password", Common: true},
			{Names: []string{"--a-very-long-option"}, Value: "VALUE", Help: strings.Repeat("word ", 30)},
		}}},
		Examples: []Example{{Line: "kvorum x -a b", Does: "Do x"}}}
}

func TestHelpShowsCommonOptionsOnly(t *testing.T) {
	have := page().Help("More: man kvorum-x.")
	if !strings.Contains(have, "  -a, --pass PASSWORD     the password\n") || strings.Contains(have, "--a-very") || !strings.HasSuffix(have, "More: man kvorum-x.\n") {
		t.Errorf("%s", have)
	}
}

func TestNoLineIsWiderThanAScreen(t *testing.T) {
	for line := range strings.Lines(page().Full()) {
		if len(line) > screenColumns {
			t.Errorf("%d bytes: %s", len(line), line)
		}
	}
}

func TestManualKeepsHyphens(t *testing.T) {
	have := page().Manual("1.0")
	for _, want := range []string{".TH \"KVORUM-X\" 1", ".B \\-a, \\-\\-pass PASSWORD\n", ".SH EXAMPLES\n"} {
		if !strings.Contains(have, want) {
			t.Errorf("no %q in\n%s", want, have)
		}
	}
}

// A text that is shown as it is keeps its lines, also those that man would take for commands.
func TestManualKeepsText(t *testing.T) {
	p := Page{Name: "x", Text: "usage: x\n  .a  b\n.c\n"}
	if have, want := p.Manual("1"), ".nf\nusage: x\n  .a  b\n\\&.c\n.fi\n"; !strings.Contains(have, want) || strings.Contains(have, "EXAMPLES") {
		t.Errorf("no %q in\n%s", want, have)
	}
}

func TestDurations(t *testing.T) {
	for want, texts := range map[time.Duration][]string{
		0:                       {"0s", "0d"},
		1500 * time.Microsecond: {"1.5ms", "1500us", "1500µs", "1500μs", "1ms500000ns", "0.0015s"},
		90 * time.Minute:        {"90m", "+90m", "1h30m", "1.5h", "1.h.5h", "5400s", "1 hour 30 mins", "1.5 hrs", "89 minutes 60 seconds"},
		36 * time.Hour:          {"1.5d", "1d12h", "1 day 12 hours"},
		14 * Day:                {"14d", "014d", "336h", "2w", "2 weeks"},
	} {
		for _, text := range texts {
			have, err := Duration(text)
			if same, _ := Seconds(text); err != nil || have != want || same != want {
				t.Errorf("%s is %v, or %v as seconds: %v", text, have, same, err)
			}
		}
	}
	for _, text := range []string{"", "+", "s", "-1", "-1s", "1h30", "1..5h", "6M", "1 month", "1y", "inf", "nan", "1e10", "99999w"} {
		if have, err := Seconds(text); err == nil {
			t.Errorf("%q is accepted as %v", text, have)
		}
	}
}

func TestOnlySecondsNeedNoUnit(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "-0": 0, "20": 20 * time.Second, "+20": 20 * time.Second, "0.1": time.Second / 10, ".5": time.Second / 2, "1e-3": time.Millisecond,
	} {
		if have, err := Seconds(text); err != nil || have != want {
			t.Errorf("%s is %v: %v", text, have, err)
		}
		if have, err := Duration(text); err == nil {
			t.Errorf("%s is accepted as %v", text, have)
		}
	}
}
