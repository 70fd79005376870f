package slotmove

import (
	"testing"
	"testing/synctest"
)

// While the data are frozen, for a failover say, the cleaner changes nothing: it goes on when every reason for this has
// ended, and gives up if the server becomes a replica.
func TestCleanerWaitsWhileTheDataAreFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Options{Stop: make(chan struct{})})
		m.Freeze(1)
		m.Freeze(2)
		changed := make(chan bool, 1)
		go func() { changed <- m.cleaner.do(0, []byte("UNLINK"), []byte("key")) }()
		for range 2 {
			synctest.Wait()
			if len(changed) > 0 {
				t.Fatal("the cleaner does not wait for the end of the freeze")
			}
			m.Thaw(1)
		}
		m.SetReplica(true)
		if <-changed {
			t.Error("the cleaner has changed the data of a replica")
		}
	})
}

// A node that cannot say now whether it has keys is asked again, so that no key stays on two nodes.
func TestOnlyFinalErrorsEndAComparison(t *testing.T) {
	for text, want := range map[string]bool{
		"MOVED 5 127.0.0.1:7002": true, "CLUSTERDOWN The cluster is down": true, "LOADING Redis is loading the dataset in memory": true,
		"NOAUTH Authentication required.": false, "ERR unknown command": false,
	} {
		if got := isPassing(text); got != want {
			t.Errorf("%s: %t", text, got)
		}
	}
}
