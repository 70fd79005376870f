package netloop

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestWrittenOutputIsReusedUntilItIsCollected(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	const size, written = 4 * giveMin, 1000
	var l Loop
	var q outQueue
	isReused := func() bool { return l.spares.take(size, size)[:1][0] == 1 }
	out := make([]byte, size)
	out[0] = 1
	q.giveOut(out, written)
	q.advance(&l, size-written-1)
	if isReused() {
		t.Error("a buffer is reused before its last byte is written")
	}
	q.advance(&l, 1)
	if !isReused() || isReused() {
		t.Error("a written buffer is not reused exactly once")
	}
	l.spares.put(out)
	runtime.GC()
	if isReused() {
		t.Error("a spare survives a collection")
	}
}

func TestInputBuffersBeyondTheCacheAreReused(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var cache bufferCache
	for range cacheCountMax + 1 {
		cache.put(append(make([]byte, 0, bufferMin), 1))
	}
	for i := range cacheCountMax + 2 {
		if reused := cache.take(bufferMin)[:1][0] == 1; reused != (i <= cacheCountMax) {
			t.Fatalf("buffer %d: reused is %v", i, reused)
		}
	}
}
