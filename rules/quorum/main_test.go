package quorum

import (
	"runtime/debug"
	"testing"
)

// Simulations make much garbage in a small heap, and would spend their time collecting it.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	m.Run()
}
