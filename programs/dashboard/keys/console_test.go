package keys

import "testing"

// The log names every key and every setting of a line of the console, and no value.
func TestLogOfALineHasNamesAndNoValues(t *testing.T) {
	for line, want := range map[string]string{
		"CONFIG SET maxmemory 1 requirepass secret": "config|set maxmemory requirepass",
		"CONFIG SET requirepass my very secret":     "config|set requirepass",
		"MSET a secret b secret":                    "mset a b",
	} {
		if have := (Line{Text: line}).ForLog(); have != want {
			t.Errorf("%s is logged as %q, want %q", line, have, want)
		}
	}
}
