package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/feed"
	"kvorum/resp"
)

// What could break: one of the ways to a handler leaves out a step that the others take.

// A command that leaves its loop feeds its effects as one unit, as it does on its loop: an AOF
// that ends amid them must not have half of the command.
func TestLongCommandFeedsOneUnit(t *testing.T) {
	for _, line := range []string{"SPOP set 2500"} {
		var units [2][]string
		for i, longFrom := range []int{1 << 40, 10} {
			e := newEngine(t, clock.NewManual(1_000_000).Clock())
			w, s := e.NewWorker(), e.NewSession(nil)
			for n := range 3000 {
				do(w, s, fmt.Sprint("SADD set ", n))
			}
			e.Exclusive(e.Feed.Enable)
			c, err := e.Feed.NewCursor(e.Feed.Offset(), feed.CursorOptions{})
			if err != nil {
				t.Fatal(err)
			}
			e.SetLongFrom(longFrom)
			do(w, s, line)
			for _, effect := range words(t, stream(t, e, c)) {
				units[i] = append(units[i], effect[0])
			}
			c.Close()
		}
		if onLoop, off := strings.Join(units[0], " "), strings.Join(units[1], " "); onLoop != off || !strings.Contains(off, "MULTI") {
			t.Errorf("%s feeds %q on its loop, %q off it", line, onLoop, off)
		}
	}
}

// A command that stops the world may wait at the gate while somebody turns the feed on, or
// MONITOR: what it does afterwards must be in the feed, and be told to the monitors.
func TestExclusiveCommandSeesWhatCameBeforeIt(t *testing.T) {
	for _, line := range []string{"SWAPDB 0 1", "MULTI SWAPDB 0 1 EXEC"} {
		table, err := command.NewTable(all.Families()...)
		if err != nil {
			t.Fatal(err)
		}
		var e *engine.Engine
		enabled := make(chan struct{})
		e = engine.New(keyspace.New(16), table, clock.New(), engine.Hooks{
			OnCommand: func(_ *command.Session, spec *command.Spec, _ [][]byte) []byte {
				if spec.Name != "echo" {
					return nil
				}
				// A batch is under way: the feed is turned on once it lets go of the gate.
				go func() {
					e.Exclusive(e.Feed.Enable)
					close(enabled)
				}()
				e.AwaitStopper()
				return nil
			},
		})
		t.Cleanup(e.KS.Close)
		w, s := e.NewWorker(), e.NewSession(nil)
		e.Exclusive(func() { e.Watch(true) })
		c, err := e.Feed.NewCursor(e.Feed.Offset(), feed.CursorOptions{})
		if err != nil {
			t.Fatal(err)
		}
		in := resp.AppendCommandStrings(nil, "ECHO", "x")
		if strings.HasPrefix(line, "MULTI") {
			in = resp.AppendCommandStrings(resp.AppendCommandStrings(in, "MULTI"), "SWAPDB", "0", "1")
			in = resp.AppendCommandStrings(in, "EXEC")
		} else {
			in = resp.AppendCommandStrings(in, strings.Fields(line)...)
		}
		if n, _, replies := w.Serve(s, in, nil); n != len(in) {
			t.Fatalf("served %d of %d bytes: %q", n, len(in), replies)
		}
		<-enabled
		if got := fmt.Sprint(words(t, stream(t, e, c))); !strings.Contains(got, "SWAPDB") {
			t.Errorf("%s: the feed has %s", line, got)
		}
		c.Close()
	}
}
