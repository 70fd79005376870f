package seed

import (
	"fmt"
	"testing"
)

type recorder struct {
	testing.TB
	logged string
	failed bool
}

func (r *recorder) Logf(format string, args ...any) { r.logged = fmt.Sprintf(format, args...) }
func (r *recorder) Fatalf(string, ...any)           { r.failed = true }

func TestFlagOverridesVariableOverridesDefault(t *testing.T) {
	for _, c := range []struct {
		variable   string
		flag, want uint64
	}{{"", 0, 1}, {"7", 0, 7}, {"7", 9, 9}} {
		t.Setenv(variable, c.variable)
		r := &recorder{TB: t}
		if have := Or(r, c.flag); have != c.want || r.failed || r.logged != fmt.Sprint("KVORUM_SEED=", c.want) {
			t.Errorf("%+v: seed %d, log %q, failed: %v", c, have, r.logged, r.failed)
		}
	}
}

func TestMistypedSeedFails(t *testing.T) {
	t.Setenv(variable, "7x")
	r := &recorder{TB: t}
	Of(r)
	if !r.failed {
		t.Error("the test goes on with another seed")
	}
}
