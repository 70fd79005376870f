package main

import (
	"io"
	"strings"
	"testing"

	"kvorum/programs/up"
)

func TestHelpNamesEveryKindOfUp(t *testing.T) {
	var refusal strings.Builder
	up.Main([]string{"no-such-kind"}, io.Discard, &refusal)
	restOfLine := func(text, start string) string {
		_, rest, found := strings.Cut(text, start)
		if !found {
			t.Fatalf("no %q in\n%s", start, text)
		}
		rest, _, _ = strings.Cut(rest, "\n")
		return rest
	}
	help := restOfLine(programs, "\n  up ")
	for kind := range strings.SplitSeq(restOfLine(refusal.String(), "the kinds are "), ", ") {
		if !strings.Contains(help, kind) {
			t.Errorf("kvorum help omits the kind %q of up: %s", kind, help)
		}
	}
}
