package persist

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/vfs"
)

func TestNewServerOnABusyMachineIsNeverSeenLoading(t *testing.T) {
	v := newSaver(t) // its clock is calibrated in real time
	synctest.Test(t, func(t *testing.T) {
		defer close(v.AOF.quit)
		v.dumps.FS = vfs.NewMem()
		lateStart := sync.OnceFunc(func() { <-time.After(5 * loadQuiet) })
		v.guard = func(run func()) {
			lateStart()
			run()
		}
		err := v.Load(func() {
			if !v.Store.loaded.Load() {
				t.Error("clients are let in before the end of the load")
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
