package config

import (
	"strings"
	"testing"
)

func TestAnEqualsSignEndsOnlyTheNameOfADirective(t *testing.T) {
	for line, want := range map[string]string{
		"--port=1|--dir=a=b":     "--port|1|--dir|a=b",
		"--requirepass|--a=b":    "--requirepass|--a=b",
		"--requirepass a=b":      "--requirepass a=b",
		"--save|--port=1":        "--save|--port|1",
		"a=b.conf|--save=|--a=b": "a=b.conf|--save||--a|b",
	} {
		if have := strings.Join(SplitAssignments(strings.Split(line, "|")), "|"); have != want {
			t.Errorf("%s: %s, want %s", line, have, want)
		}
	}
}
