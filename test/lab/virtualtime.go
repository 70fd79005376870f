//go:build portable

package lab

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// testing/synctest does not advance time while a goroutine waits for a mutex, since a goroutine outside the test might release it. But a
// stalled disk, a slow command and a paused process all block goroutines that hold mutexes, and only time ends these faults. So the lab
// runs one test at a time, and marks the waits for mutexes as idle in the runtime's table. The linker allows that with -checklinkname=0.
// The product and all other tests use the runtime as it is.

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
			return fmt.Errorf("%s has no wait reason %s: adapt virtualtime.go", runtime.Version(), reason)
		}
		idle[at] = true
	}
	return nil
})

const (
	standstillMax = 5 * time.Minute  // of real time, in which virtual time does not advance
	testMax       = 2 * time.Hour    // of virtual time
	lingerMax     = 10 * time.Minute // of virtual time, in which the goroutines of killed processes end
)

// inVirtualTime runs a test. hung is called before the process ends because of a deadlock or a goroutine that spins.
func inVirtualTime(t *testing.T, hung func(), test func(*testing.T)) {
	if err := countMutexWaitsAsIdle(); err != nil {
		t.Fatal(err)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // further threads would spend their time waking each other
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	abort := func(why string) {
		hung()
		debug.SetTraceback("all")
		panic(t.Name() + ": " + why)
	}
	watchdog := time.AfterFunc(standstillMax, func() { abort("virtual time stands still") })

	progress := make(chan struct{}, 1)
	defer close(progress)
	go func() {
		defer watchdog.Stop()
		for range progress {
			watchdog.Reset(standstillMax)
		}
	}()

	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today.Round(0))) // the modification times of files are real ones
		deadline := time.AfterFunc(testMax, func() { abort("the test does not end") })
		defer deadline.Stop()
		t.Cleanup(func() { time.Sleep(lingerMax) })
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(time.Second) {
				progress <- struct{}{}
			}
		}()
		test(t)
	})
}
