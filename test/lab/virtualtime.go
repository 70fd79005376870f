//go:build portable

package lab

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

const (
	standstillMax = 5 * time.Minute  // of real time, in which virtual time does not advance
	testMax       = 2 * time.Hour    // of virtual time
	lingerMax     = 10 * time.Minute // of virtual time, in which the goroutines of killed processes end
)

// inVirtualTime runs a test. hung is called before the process ends because of a deadlock or a goroutine that spins.
func inVirtualTime(t *testing.T, hung func(), test func(*testing.T)) {
	prepareRuntime(t)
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
