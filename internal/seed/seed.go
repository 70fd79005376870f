// Package seed supplies the seeds of random tests.
//
// The seed is 1, so that a change does not fail by chance, unless KVORUM_SEED has another number. `make stress` and the
// other targets that search for bugs set that variable to a fresh one.
//
// Only tests may import this package.
package seed

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

const variable = "KVORUM_SEED"

// Of returns the seed for a test, and logs how to get it again. All calls return the same number: a test that needs several
// seeds counts up from it.
func Of(t testing.TB) uint64 {
	t.Helper()
	return Or(t, 0)
}

// Or is Of for a package with a flag such as -seed. A chosen seed other than 0 overrides the variable.
func Or(t testing.TB, chosen uint64) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(cmp.Or(os.Getenv(variable), "1"), 10, 64)
	if err != nil {
		t.Fatalf("%s must be a number: %v", variable, err)
	}
	n = cmp.Or(chosen, n)
	t.Logf("%s=%d", variable, n)
	return n
}
