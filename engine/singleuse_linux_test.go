package engine_test

import (
	"bytes"
	"fmt"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/engine"
	"kvorum/resp"
)

// What could break: a large value is in memory twice while it is stored; or its input is given
// back although somebody else has still to read it, who then sees zeroes.
func TestLargeArgumentsAreGivenBackOnlyIfNobodyReadsThem(t *testing.T) {
	value := bytes.Repeat([]byte("value"), 2_000_000)
	for _, test := range []struct {
		name  string
		given bool
		setUp func(*engine.Engine, *engine.Worker)
	}{
		{"nobody reads them", true, func(*engine.Engine, *engine.Worker) {}},
		{"the caller reads them", false, func(_ *engine.Engine, w *engine.Worker) { w.SingleUse = false }},
		{"the feed does", false, func(e *engine.Engine, _ *engine.Worker) { e.Exclusive(e.Feed.Enable) }},
	} {
		for _, name := range []string{"SET k", "GETSET k", "APPEND k", "APPEND there", "SETRANGE k 0", "MSET k", "HSET h k"} {
			e := newEngine(t, clock.New())
			w, s := e.NewWorker(), e.NewSession(nil)
			s.Flags |= command.Authenticated
			do(w, s, "SET there x")
			w.SingleUse = true
			test.setUp(e, w)
			in := resp.AppendCommand(nil, append(bytes.Fields([]byte(name)), value)...)
			whole := len(in)
			used, _, reply := w.Serve(s, in, nil)
			if used != whole || len(reply) == 0 || reply[0] == '-' {
				t.Fatalf("%s, %s: %d of %d bytes were used, the reply is %q", test.name, name, used, whole, reply)
			}
			if given := bytes.Count(in, []byte("value")) < 500_000; given != test.given {
				t.Errorf("%s, %s: the input was given back: %v", test.name, name, given)
			}
			read := "GET k"
			switch name {
			case "APPEND there":
				read = "GET there"
			case "HSET h k":
				read = "HGET h k"
			}
			if !bytes.Contains([]byte(do(w, s, read)), value) {
				t.Errorf("%s, %s: the stored value differs", test.name, name)
			}
			w.Close()
		}
	}
}

// A short request in a long pipeline must not keep the whole pipeline: the requests behind it would be copied each time.
func TestOnlyLargeRequestsKeepTheirInput(t *testing.T) {
	e := newEngine(t, clock.New())
	w, s := e.NewWorker(), e.NewSession(nil)
	s.Flags |= command.Authenticated
	for i := range 2 * command.LongSteps {
		do(w, s, fmt.Sprintf("HSET h f%d v", i))
	}
	w.LendInput = func() bool { t.Error("a short request asks for its input"); return false }
	in := resp.AppendCommand(nil, []byte("HGETALL"), []byte("h"))
	in = resp.AppendCommand(in, []byte("SET"), []byte("k"), bytes.Repeat([]byte("v"), 2<<20))
	w.Serve(s, in, nil)
	if s.Task == nil {
		t.Fatal("HGETALL of many fields does not leave the loop")
	}
}
