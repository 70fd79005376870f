package need

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const childEnv = "KVORUM_TEST_NEED"

var sampleCount = CountFlag("samples", 2, 20, "for the tests of CountFlag")

// In a child process, the test binary plays a package of system tests, or reports what a test is told.
func TestMain(m *testing.M) {
	if os.Getenv(childEnv) == "package" {
		os.Exit(LongPackage(m))
	}
	m.Run()
}

func TestLongTestsAreOptIn(t *testing.T) {
	if os.Getenv(childEnv) != "" {
		fmt.Printf("count %d\n", sampleCount())
		Long(t)
		fmt.Println("the long part")
		return
	}

	for _, c := range []struct{ child, long, flag, want string }{
		{"test", "", "-test.v", "count 2\n    long_test.go"},
		{"test", "", "-test.v", "long test: needs KVORUM_LONG=1"},
		{"test", "", "-samples=7", "count 7\nPASS"},
		{"test", "1", "-test.v", "count 20\nthe long part"},
		{"test", "", "-test.run=OptIn", "count 20\nthe long part"},
		{"package", "", "-test.v", "system tests: need KVORUM_LONG=1\ntesting: warning: no tests to run"},
		{"package", "1", "-test.v", "the long part"},
		{"package", "", "-test.run=OptIn", "the long part"},
	} {
		cmd := exec.Command(os.Args[0], c.flag)
		cmd.Env = append(os.Environ(), childEnv+"="+c.child, longEnv+"="+c.long)
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}
