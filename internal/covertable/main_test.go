package main

import (
	"strings"
	"testing"
)

func TestBlockCountsOnceIfAnyBuildRanIt(t *testing.T) {
	const profile = `mode: set
kvorum/feed/a.go:1.1,2.1 3 1
kvorum/feed/a.go:1.1,2.1 3 0
kvorum/feed/b.go:1.1,2.1 1 0
kvorum/data/mem/a.go:1.1,2.1 4 0
kvorum/data/mem/a.go:1.1,2.1 4 7
kvorum/test/peer/a.go:1.1,2.1 9 0
`
	const want = "data/mem 100.0 % 0 of 4 statements never ran feed 75.0 % 1 of 4 statements never ran total 87.5 % 1 of 8 statements never ran"
	var out strings.Builder
	if err := tabulate(strings.NewReader(profile), &out); err != nil || strings.Join(strings.Fields(out.String()), " ") != want {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestEmptyOrDamagedProfileIsAnError(t *testing.T) {
	for _, profile := range []string{"mode: set\n", "kvorum/feed/a.go:1.1,2.1 3\n"} {
		if tabulate(strings.NewReader(profile), new(strings.Builder)) == nil {
			t.Errorf("%q is accepted", profile)
		}
	}
}
