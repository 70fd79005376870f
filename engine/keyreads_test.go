package engine_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/engine"
	"kvorum/engine/upkeep"
)

// What could break: a read at a master shows a change, and waits for a position before that change. command/all checks every command
// of the table; here are the changes that no request names, and several writers.

func newRecordingEngine(t *testing.T, c clock.Clock) *engine.Engine {
	e := newEngineWith(t, c, engine.Hooks{Deliver: func(*command.Waiter, []byte) {}})
	e.Exclusive(e.Feed.Enable)
	e.KeyPositions.Start()
	return e
}

// awaitedBy executes a read, and returns its reply and the position that this waits for.
func awaitedBy(e *engine.Engine, w *engine.Worker, s *command.Session, read string) (reply string, position uint64) {
	s.Ran, s.ReadKeys = 0, nil
	reply = do(w, s, read)
	if s.Ran&command.ReadOnly != 0 {
		return reply, e.KeyPositions.Position()
	}
	return reply, e.KeyPositions.Newest(s.ReadKeys)
}

func TestReadWaitsForTheChangesOfItsKey(t *testing.T) {
	const tick, evict = "tick", "evict"
	many := strings.Repeat("other 1 ", 5000)
	for _, c := range []struct {
		name    string
		before  []string // committed, a second before the steps
		steps   []string // the last change is one of the key k
		allKeys bool     // all keys count as changed
	}{
		{"lazy expiry", []string{"SET k 1 PX 5"}, nil, false},
		{"expiry by another read", []string{"SET k 1 PX 5"}, []string{"MGET a k"}, false},
		{"expiry by a pattern of SORT", []string{"SET k 1 PX 5", "RPUSH l k"}, []string{"SORT_RO l BY nosort GET *"}, false},
		{"expiry by RANDOMKEY", []string{"SET k 1 PX 5"}, []string{"RANDOMKEY"}, false},
		{"active expiry", []string{"SET k 1 PX 5"}, []string{tick}, false},
		{"lazy expiry of a field", []string{"HSET k f 1 g 2", "HPEXPIRE k 5 FIELDS 1 f"}, []string{"HGET k g"}, false},
		{"active expiry of a field", []string{"HSET k f 1 g 2", "HPEXPIRE k 5 FIELDS 1 f"}, []string{tick}, false},
		{"eviction", []string{"SET k 1"}, []string{evict, tick}, false},
		{"transaction", nil, []string{"MULTI", "SET k 1", "SET a 1", "EXEC"}, false},
		{"script with its keys", nil, []string{"EVAL redis.call('set',KEYS[1],1) 1 k"}, false},
		{"script without its keys", nil, []string{"EVAL redis.call('set','k',1);redis.call('set','a',1) 0"}, false},
		{"script that fails", nil, []string{"EVAL redis.call('set','k',1);error('x') 0"}, false},
		{"script for replicas only", nil, []string{"EVAL redis.set_repl(redis.REPL_REPLICA);redis.call('set','k',1) 0"}, false},
		{"blocked client", []string{"BLMOVE l k LEFT LEFT 0"}, []string{"RPUSH l a"}, false},
		{"long command", []string{"SETBIT a 400000000 1"}, []string{"BITOP NOT k a"}, false},
		{"other database", []string{"SELECT 1", "SET k 1"}, []string{"SELECT 1", "MOVE k 0"}, false},
		{"very many keys", nil, []string{"MSET " + many + "k 1"}, true},
		{"FLUSHDB", []string{"SET k 1"}, []string{"FLUSHDB ASYNC"}, true},
		{"SWAPDB", []string{"SET k 1"}, []string{"SWAPDB 0 1"}, true},
		{"flush in a script", []string{"SET k 1"}, []string{"EVAL redis.call('flushdb','async') 0"}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			hand := clock.NewManual(1_000_000)
			now := hand.Clock()
			e := newRecordingEngine(t, now)
			w, first, second := e.NewWorker(), e.NewSession(nil), e.NewSession(nil)
			defer w.Close()
			for _, line := range c.before {
				do(w, first, line)
			}
			committed := e.KeyPositions.Position()
			hand.Advance(1000)
			for _, line := range c.steps {
				switch line {
				case evict:
					settings := *e.Settings()
					settings.Memory = upkeep.Limit{Max: 1, Policy: upkeep.AllKeysLRU, Samples: 10, Usec: 500}
					e.Apply(settings)
				case tick:
					for e.KeyPositions.Position() == committed {
						hand.Advance(100)
						w.Tick(now.MonoNs())
					}
				default:
					do(w, second, line)
				}
			}

			reader := e.NewSession(nil)
			_, have := awaitedBy(e, w, reader, "EXISTS k")
			if want := e.KeyPositions.Position(); have != want || want == committed {
				t.Errorf("the read waits for %d, and the changes are those from %d to %d", have, committed+1, want)
			}
			if _, have := awaitedBy(e, w, reader, "EXISTS untouched"); (have > committed) != c.allKeys {
				t.Errorf("a read of another key waits for %d, and %d is committed", have, committed)
			}
		})
	}
}

func TestReadsBesideSeveralWritersWaitForWhatTheySee(t *testing.T) {
	const writers, writes, keys = 3, 3000, 4
	e := newRecordingEngine(t, clock.New())
	var positions [writers * writes]uint64 // of the write of each value
	var awaited [writers][writers * writes]uint64
	var group sync.WaitGroup
	for n := range writers {
		w, s := e.NewWorker(), e.NewSession(nil)
		group.Go(func() {
			defer w.Close()
			for i := range writes {
				value := n*writes + i
				write := [...]string{"SET k%d %d", "MSET other 1 k%d %d", "EVAL redis.call('set',KEYS[1],ARGV[1]) 1 k%d %d"}[i%3]
				do(w, s, fmt.Sprintf(write, i%keys, value))
				positions[value] = w.AOFMark().Number
				reply, position := awaitedBy(e, w, s, fmt.Sprintf("GET k%d", (i+n)%keys))
				if seen, err := strconv.Atoi(strings.TrimSpace(reply[strings.Index(reply, "\n"):])); err == nil && awaited[n][seen] == 0 {
					awaited[n][seen] = position + 1
				}
			}
		})
	}
	group.Wait()
	for n := range awaited {
		for value, after := range awaited[n] {
			if after != 0 && after <= positions[value] {
				t.Fatalf("a read of the value written at %d waits for %d", positions[value], after-1)
			}
		}
	}
}
