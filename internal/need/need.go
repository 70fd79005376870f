// Package need lets a test declare what it needs beyond Go and a few seconds: a program, a file, a permission, or time.
//
// A test that lacks something is skipped, and says what it needs, so that `go test ./...` passes with Go alone. With KVORUM_STRICT=1,
// which `make test-all` sets after it has installed everything, the test fails instead: no check drops out of CI unnoticed.
//
// Long tests and system tests run only with KVORUM_LONG=1, or if -run names them. internal/testlist finds the tests that reach a
// function of this package, so that the Makefile needs no lists.
//
// A test that does not apply to this build, this kernel or this version of Redis calls t.Skip itself.
//
// Only tests may import this package.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// strictEnv is the environment variable that turns the skips of Missing into failures.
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

// Valkey returns the path of Valkey 9's server.
func Valkey(t testing.TB) string {
	t.Helper()
	return newerServer(t, "Valkey 9", "VALKEY_SERVER")
}

// Redis8 returns the path of Redis 8.8's server.
func Redis8(t testing.TB) string {
	t.Helper()
	return newerServer(t, "Redis 8.8", "REDIS8_SERVER")
}

// newerServer skips the test also with KVORUM_STRICT: these servers come from conda-forge, which is optional.
func newerServer(t testing.TB, name, variable string) string {
	t.Helper()
	path := os.Getenv(variable)
	if path == "" {
		t.Skipf("needs %s: run make newer, or set %s to the path of its server", name, variable)
	}
	return path
}
