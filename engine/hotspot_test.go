package engine_test

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/resp"
)

const derivingScript = "return redis.call('incr', KEYS[1] .. ':n')"

// newLoop returns another client of the same engine, on a worker like that of an event loop.
func (b *bed) newLoop(t *testing.T) *bed {
	loop := &bed{b.e, b.e.NewWorker(), b.e.NewSession(nil)}
	loop.w.SuspendScripts(func(run func()) { run() })
	t.Cleanup(loop.w.Close)
	return loop
}

// loopWithManualClock returns a loop for which only redis.log takes time: a millisecond.
func loopWithManualClock(t *testing.T) *bed {
	manual := clock.NewManual(1)
	hooks := engine.Hooks{OnScriptLog: func(int, string) { manual.Advance(1) }}
	b := bed{e: engine.New(keyspace.New(1), newBed(t).e.Table, manual.Clock(), hooks)}
	return b.newLoop(t)
}

func repeated(n int, words ...string) []byte {
	return bytes.Repeat(resp.AppendCommandStrings(nil, words...), n)
}

func TestOnlySerialPipelinesHaveAHotSpot(t *testing.T) {
	scriptEvery := func(distance int) []byte {
		return requests(400, func(i int) []string {
			if i%distance == 0 {
				return []string{"EVAL", derivingScript, "1", "job"}
			}
			return []string{"GET", strconv.Itoa(i)}
		})
	}
	loop := loopWithManualClock(t)
	for _, c := range []struct {
		name string
		in   []byte
		hot  bool
	}{
		{"one key", repeated(48, "INCR", "n"), true},
		{"a short pipeline", repeated(16, "INCR", "n"), false},
		{"no keys", repeated(48, "PING"), false},
		{"many keys", requests(48, func(i int) []string { return []string{"GET", strconv.Itoa(i)} }), false},
		{"rare scripts", scriptEvery(200), false},
		{"frequent scripts", scriptEvery(20), true},
	} {
		loop.serve(t, c.in, nil)
		if (loop.s.HotSpot != 0) != c.hot {
			t.Errorf("%s: hot spot %d", c.name, loop.s.HotSpot)
		}
	}
}

// Each pipeline is unlike the one before, so loops also close the gate in a turn at a shard, and the other way round.
func TestLoopsThatTakeTurnsExecuteEachCommandOnce(t *testing.T) {
	const loops, rounds, depth = 4, 20, 100
	b := newBed(t)
	var all sync.WaitGroup
	for range loops {
		loop := b.newLoop(t)
		all.Go(func() {
			for range rounds {
				loop.serve(t, repeated(depth, "INCR", "job:n"), nil)
				loop.serve(t, repeated(depth, "EVAL", derivingScript, "1", "job"), nil)
			}
		})
	}
	all.Wait()
	if got, want := string(b.serve(t, repeated(1, "INCRBY", "job:n", "0"), nil)), fmt.Sprintf(":%d\r\n", 2*loops*rounds*depth); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSlowScriptGivesUpItsTurn(t *testing.T) {
	b := newBed(t)
	slow, other := b.newLoop(t), b.newLoop(t)
	scripts := repeated(48, "EVAL", derivingScript, "1", "job")
	slow.serve(t, scripts, nil)
	other.serve(t, scripts, nil)
	settings := *b.e.Settings()
	settings.BusyMs = 1
	b.e.Apply(settings)

	slow.w.Serve(slow.s, append(repeated(1, "EVAL", "while true do end", "0"), scripts...), nil)
	if slow.s.Flags&command.Suspended == 0 {
		t.Fatal("the script is not suspended")
	}
	if replies := other.serve(t, scripts, nil); !bytes.HasPrefix(replies, []byte("-BUSY")) {
		t.Errorf("the other loop replies %q", replies)
	}
	other.serve(t, repeated(1, "SCRIPT", "KILL"), nil)
	for over := false; !over; {
		_, over = slow.w.Resume()
	}
}

func TestExpensivePipelineIsServedInSlices(t *testing.T) {
	loop := loopWithManualClock(t)
	in := repeated(10, "EVAL", "redis.log(redis.LOG_WARNING, 'x') return 1", "0")
	for _, want := range []int{4, 4, 2} {
		consumed, need, replies := loop.w.Serve(loop.s, in, nil)
		in = in[consumed:]
		if bytes.Count(replies, []byte(":1\r\n")) != want || (need == engine.More) != (len(in) > 0) {
			t.Fatalf("replies %q instead of %d, need %d", replies, want, need)
		}
	}
}
