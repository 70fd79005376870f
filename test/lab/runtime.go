//go:build portable && !go1.27

package lab

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"unsafe"
)

// testing/synctest does not advance time while a goroutine waits for a mutex, since a goroutine outside the test might release it. But a
// stalled disk, a slow command and a paused process all block goroutines that hold mutexes, and only time ends these faults. So the lab
// runs one test at a time, and marks the waits for mutexes as idle in the runtime's table. The linker allows that with -checklinkname=0.
// The product and all other tests use the runtime as it is.
//
// For a new Go version, compare the two arrays with those in its runtime2.go, and raise the version in the build constraints here and in
// runtime_unknown.go. Then TestTimePassesWhileAMutexIsAwaited must pass.

//go:linkname waitReasonStrings runtime.waitReasonStrings
var waitReasonStrings [1]string // the first element of a longer array

//go:linkname isIdleInSynctest runtime.isIdleInSynctest
var isIdleInSynctest [1]bool // likewise, with the same indexes

var countMutexWaitsAsIdle = sync.OnceValue(func() error {
	const reasonsMin = 40 // the arrays have at least this length
	names, idle := unsafe.Slice(&waitReasonStrings[0], reasonsMin), unsafe.Slice(&isIdleInSynctest[0], reasonsMin)
	for _, reason := range []string{"sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"} {
		at := slices.Index(names, reason)
		if at < 0 {
			return fmt.Errorf("%s has no wait reason %s: adapt runtime.go", runtime.Version(), reason)
		}
		idle[at] = true
	}
	return nil
})

func prepareRuntime(t *testing.T) {
	if err := countMutexWaitsAsIdle(); err != nil {
		t.Fatal(err)
	}
}
