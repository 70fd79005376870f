// Package need decides what happens to a test that lacks a program, a file or a permission.
//
// Such a test is skipped, and says what it needs, so that `go test ./...` passes with Go alone. With KVORUM_STRICT=1, which
// `make test-all` sets after it has installed everything, the test fails instead: no check drops out of CI unnoticed.
//
// A test that does not apply to this build, this kernel or this version of Redis calls t.Skip itself, and so does one that
// needs an optional program from conda-forge.
//
// Only tests may import this package.
package need

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// strictEnv is the environment variable that turns the skips of this package into failures.
const strictEnv = "KVORUM_STRICT"

// Missing ends the test, which lacks what the arguments describe.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	what := fmt.Sprintf(format, args...)
	if os.Getenv(strictEnv) == "1" {
		t.Fatalf("needs %s; with %s=1 that is a failure", what, strictEnv)
	}
	t.Skipf("needs %s", what)
}

// LongRun is m.Run for a package of system tests. With -short it runs none of them.
func LongRun(m *testing.M) int {
	flag.Parse()
	if testing.Short() {
		fmt.Println("system tests are skipped with -short")
		return 0
	}
	return m.Run()
}

// Program returns the path of a program. It also looks in /usr/sbin, which is not in the PATH of Debian's ordinary users.
func Program(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	Missing(t, "the program %s (see make deps)", name)
	return ""
}

// File returns if a file or a directory can be read.
func File(t testing.TB, path string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		Missing(t, "a file (see make deps): %v", err)
	}
	f.Close()
}

// Root returns if the test runs as root. purpose completes the sentence "needs root to".
func Root(t testing.TB, purpose string) {
	t.Helper()
	if os.Geteuid() != 0 {
		Missing(t, "root to %s", purpose)
	}
}
