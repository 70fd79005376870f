package backup

import (
	"fmt"
	"strings"
	"testing"
)

func TestEnvironmentFileSyntax(t *testing.T) {
	for text, want := range map[string]string{
		" A = b c \t\r\n\n; B=1\n# C=2 \\\nexport D=": `1 A="b c", 5 D=""`,
		"A=one \\\n  two\nB=3":                        `1 A="one   two", 3 B="3"`,
		`A=x\ \\y"z" # no comment`:                    `1 A="x \\y\"z\" # no comment"`,
		"A='a\\\n$b' \"c\\\n\\\"\\n\\$\"d\nB=1":       `1 A="a\\\n$bc\"\\n$d", 4 B="1"`,
		"A 1\nB-C=1\n1A=1\n=1\nD=1":                   `5 D="1", bad 1, bad 2, bad 3, bad 4`,
		"A=\"1\nB=2\nC=\xff":                          `2 B="2", bad 1, bad 3`,
	} {
		var have []string
		assignments, bad := ParseAssignments(text)
		for _, a := range assignments {
			have = append(have, fmt.Sprintf("%d %s=%q", a.Line, a.Name, a.Value))
			if again := ParseEnvironment("X=" + QuoteValue(a.Value) + "\nY=1\n"); again["X"] != a.Value || again["Y"] != "1" {
				t.Errorf("%q comes back as %q", a.Value, again)
			}
		}
		for _, b := range bad {
			have = append(have, fmt.Sprint("bad ", b.Line))
		}
		if strings.Join(have, ", ") != want {
			t.Errorf("%q: have %s, want %s", text, strings.Join(have, ", "), want)
		}
	}
}

func TestOptionsOfTheService(t *testing.T) {
	for value, want := range map[string]string{
		`--keep '30d' --connection "/no such/file" --user a\ b`: "<nil>",
		"--keep 30d # agreed": "a line of its own",
		"--keep 30":           "from 1m",
		"--match x":           "no option of run",
		"--metrics 9120":      "HOST:PORT",
		"--shorten-now":       "needs --keep",
		"--help":              "no option",
	} {
		if have := fmt.Sprint(CheckRunOptions(value)); !strings.Contains(have, want) {
			t.Errorf("%s: have %s, want %s", value, have, want)
		}
	}
}
