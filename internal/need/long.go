package need

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// longEnv is the switch for long tests and system tests.
const longEnv = "KVORUM_LONG"

// wantsLong reports whether the switch is on, or the command line chooses what to run. It needs parsed flags.
func wantsLong() bool {
	for _, name := range []string{"test.run", "test.bench", "test.fuzz", "test.list"} {
		if flag.Lookup(name).Value.String() != "" {
			return true
		}
	}
	return os.Getenv(longEnv) == "1"
}

// Long skips a test that takes more than a few seconds, unless long tests are wanted.
func Long(t testing.TB) {
	t.Helper()
	if !wantsLong() {
		t.Skipf("long test: needs %s=1", longEnv)
	}
}

// LongPackage is m.Run for a package whose tests are all long or system tests.
func LongPackage(m *testing.M) int {
	flag.Parse()
	if wantsLong() {
		return m.Run()
	}

	// Without m.Run the go command does not cache the result. It shows the second line as "[no tests to run]".
	fmt.Printf("system tests: need %s=1\n", longEnv)
	fmt.Println("testing: warning: no tests to run")
	return 0
}

// CountFlag defines a flag for the size of a test, such as its number of seeds. The returned function gives the flag's value; without
// the flag, long if long tests are wanted, and otherwise short. Only running tests may call it.
func CountFlag(name string, short, long int, usage string) func() int {
	given := flag.Int(name, 0, fmt.Sprintf("%s (default %d; %d with %s=1 or -run)", usage, short, long, longEnv))
	return func() int {
		switch {
		case *given != 0:
			return *given
		case wantsLong():
			return long
		}
		return short
	}
}
