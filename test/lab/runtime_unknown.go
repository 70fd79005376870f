//go:build portable && go1.27

package lab

import (
	"runtime"
	"testing"

	"kvorum/internal/need"
)

// prepareRuntime ends each test: writing to the table of an unknown runtime could corrupt it, or the test might not even link.
func prepareRuntime(t *testing.T) {
	need.Missing(t, "a Go version whose runtime the lab knows, and %s is newer: see test/lab/runtime.go", runtime.Version())
}
