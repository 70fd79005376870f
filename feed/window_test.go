package feed

import (
	"runtime"
	"runtime/metrics"
	"testing"
)

// A full backlog takes about its own size in Go's heap, and is no work for the collector. The server chooses GOGC by that work.
func TestBacklogIsNotScanned(t *testing.T) {
	const keep = 256 * pageSize
	measure := func() (live, scanned int64) {
		runtime.GC()
		list := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
		metrics.Read(list)
		return int64(list[0].Value.Uint64()), int64(list[1].Value.Uint64())
	}
	var w window
	w.init(0, keep)
	liveBefore, scannedBefore := measure()
	w.write(make([]byte, 2*keep))
	live, scanned := measure()
	live, scanned = live-liveBefore, scanned-scannedBefore
	if counted := w.memory(); live > counted+counted/20 || scanned > counted/20 {
		t.Errorf("a window of %d bytes takes %d bytes of the heap, and %d are scanned", counted, live, scanned)
	}
	runtime.KeepAlive(&w)
}
