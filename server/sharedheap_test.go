package server_test

import (
	"runtime"
	godebug "runtime/debug"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// awaitCron returns when cron has run a whole round that began after the call.
func awaitCron(t *testing.T, in *servertest.Instance) {
	t.Helper()
	for range 3 { // the round under way, the one that counts, and the beginning of the next one
		last := in.Server.MemorySample()
		wait.For(t, "a round of cron", func() bool { return in.Server.MemorySample() != last })
	}
}

// A server in another program's process does not tune that program's garbage collector.
func TestServerLeavesCollectorOfItsHostAlone(t *testing.T) {
	const percent, limit = 123, 1 << 40
	defer godebug.SetGCPercent(godebug.SetGCPercent(percent))
	defer godebug.SetMemoryLimit(godebug.SetMemoryLimit(limit))
	awaitCron(t, servertest.Start(t, "maxmemory 8mb"))
	if have := godebug.SetGCPercent(percent); have != percent {
		t.Errorf("GOGC is %d, and was %d", have, percent)
	}
	if have := godebug.SetMemoryLimit(limit); have != limit {
		t.Errorf("the memory limit is %d, and was %d", have, int64(limit))
	}
}

// What the program around a server allocates does not count against maxmemory.
func TestHeapOfHostIsNotUsedMemory(t *testing.T) {
	in := servertest.Start(t, "maxmemory 8mb")
	ballast := make([]byte, 64<<20)
	for range 2 { // the server believes what two collections have found
		runtime.GC()
		awaitCron(t, in)
	}
	in.Dial().Want("+OK", "SET", "k", "v")
	runtime.KeepAlive(ballast)
}
