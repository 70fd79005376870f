//kvorum:also race memdebug

package lockorder

import (
	"runtime"
	"testing"
)

// A wait against the order fails, whoever has the thing. What could break: a way to a deadlock is not found.
func TestWaitsAgainstTheOrderFail(t *testing.T) {
	for name, c := range map[string]struct {
		has    []thing
		waits  thing
		failed bool
	}{
		"nothing":                {nil, thing{Pins, 0}, false},
		"pins, then the gate":    {[]thing{{Pins, 0}}, thing{Gate, 0}, false},
		"gate, then shards":      {[]thing{{Gate, 0}, {Shard, 3}}, thing{Shard, 4}, false},
		"shards in wrong order":  {[]thing{{Gate, 0}, {Shard, 3}}, thing{Shard, 2}, true},
		"the same shard again":   {[]thing{{Shard, 3}}, thing{Shard, 3}, true},
		"shard, then the gate":   {[]thing{{Shard, 3}}, thing{Gate, 0}, true},
		"the gate a second time": {[]thing{{Gate, 0}}, thing{Gate, 0}, true},
		"pins of others":         {[]thing{{Pins, 0}}, thing{Pins, 0}, true},
		"shard, then reclaim":    {[]thing{{Gate, 0}, {Shard, 9}}, thing{Reclaim, 0}, true},
	} {
		func() {
			defer func() {
				if failed := recover() != nil; failed != c.failed {
					t.Errorf("%s: failed %v, want %v", name, failed, c.failed)
				}
			}()
			h := Holder{has: c.has}
			h.Wait(c.waits.kind, c.waits.number)
		}()
	}
}

// What is given back counts no more, in any order.
func TestGivenBack(t *testing.T) {
	var h Holder
	h.Take(Shard, 1)
	h.Take(Shard, 5)
	h.Give(Shard, 5)
	h.Wait(Shard, 4)
	h.Give(Shard, 1)
	h.Wait(Pins, 0)
}

// A goroutine gets the Holder of one that has ended, although nothing that the race detector sees orders the two. That is no race.
func TestHolderOfAnEndedGoroutine(t *testing.T) {
	if !Enabled {
		t.Skip("normal builds have no holders")
	}
	before := runtime.NumGoroutine()
	for count := range 100 {
		go func() {
			for n := range count {
				Here().Wait(Shard, n)
				Here().Take(Shard, n)
			}
			Accept(HandOver())
			for n := range count {
				Here().Give(Shard, n)
			}
		}()
		for runtime.NumGoroutine() > before { // a channel would order the goroutines
			runtime.Gosched()
		}
	}
}
