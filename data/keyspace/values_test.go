package keyspace

import (
	"testing"
	"testing/synctest"

	"kvorum/data/object/hash"
)

// A large value in flushed data must be freed in slices, as a deleted one is.
func TestFlushedValuesGoInSlices(t *testing.T) {
	c := &collections{ks: New(1), limits: hash.Limits{Entries: 20, Value: 64}, sizes: []int{5, 2000, 7}}
	defer c.ks.Close()
	c.fill()
	db := c.ks.DB(0)
	keys := db.Flush()
	steps := 0
	for c.ks.Reclaim(8) {
		steps++
		if steps == 50 {
			if err := c.ks.MemCheck(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if steps < 60 {
		t.Errorf("%d steps", steps)
	}
	if n := c.ks.PendingObjects(); n != 0 || c.ks.FreedObjects() != keys {
		t.Errorf("%d keys pending, %d of %d freed", n, c.ks.FreedObjects(), keys)
	}
	if n := c.ks.Blocks(); n != 0 {
		t.Errorf("%d blocks left", n)
	}
}

// Whoever refuses a write if nothing can be freed must not take it for nothing that another
// goroutine is freeing flushed data just now.
func TestReclaimNowWaitsForOthers(t *testing.T) {
	c := &collections{ks: New(1), limits: hash.Limits{Entries: 20, Value: 64}, sizes: []int{5, 2000, 7}}
	defer c.ks.Close()
	c.fill()
	c.ks.DB(0).Flush()
	c.ks.backlog.background.Lock() // the other goroutine
	begun, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		close(begun)
		for c.ks.ReclaimNow(8) {
		}
	}()
	<-begun
	if c.ks.Reclaim(8) {
		t.Error("Reclaim worked beside another goroutine")
	}
	c.ks.backlog.background.Unlock()
	<-done
	if n := c.ks.PendingObjects(); n != 0 {
		t.Errorf("%d keys pending", n)
	}
}

// The same goes for a writer that pays for its allocation, and has taken the only job.
func TestReclaimNowWaitsForWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &collections{ks: New(1), limits: hash.Limits{Entries: 20, Value: 64}, sizes: []int{5, 2000, 7}}
		defer c.ks.Close()
		c.fill()
		c.ks.DB(0).Flush()
		taken, _ := c.ks.backlog.take()
		go func() {
			for c.ks.ReclaimNow(8) {
			}
		}()
		synctest.Wait()
		c.ks.backlog.giveBack(taken, false)
		synctest.Wait()
		if n := c.ks.PendingObjects(); n != 0 {
			t.Errorf("%d keys pending", n)
		}
	})
}
