package feed

import (
	"bytes"
	"testing"

	"kvorum/resp"
)

// readAOF reads what an AOF gets: the stream without control commands, and each own change behind the
// offset that it follows.
func readAOF(t *testing.T, f *Feed, c *reader) []string {
	t.Helper()
	var text []byte
	own := f.TakeOwn(nil)
	end := f.Offset()
	for {
		for len(own) > 0 && own[0].At <= c.c.Offset() {
			text = append(text, own[0].Data...)
			own = own[1:]
		}
		b, err := c.c.Next()
		if err != nil {
			t.Fatal(err)
		}
		limit := end
		if len(own) > 0 {
			limit = own[0].At
		}
		b = b[:min(int64(len(b)), max(limit-c.c.Offset(), 0))]
		if len(b) == 0 && len(own) == 0 {
			break
		}
		text = append(text, b...)
		c.c.Advance(len(b))
	}
	var out []string
	var p resp.Parser
	var req resp.Request
	for limits := resp.DefaultLimits(); len(text) > 0; {
		n, ok, _, err := p.Next(text, &req, &limits)
		if err != nil || !ok {
			t.Fatalf("the log is broken at %q: %v", text, err)
		}
		out = append(out, string(bytes.Join(req.Args, []byte(" "))))
		text = text[n:]
	}
	return out
}

// Effects for the AOF only, or for replicas only, reach nobody else, alone and in groups. What stands
// between MULTI and EXEC here does so there, and each reader has the right database selected.
func TestEffectsForSomeReaders(t *testing.T) {
	f := New(0, 1<<20)
	f.Enable()
	f.SetAOFEnabled(true)
	r := f.NewRing()
	all := newReader(t, f, 0, CursorOptions{})
	data := newReader(t, f, 0, CursorOptions{SkipControl: true})
	r.AppendForAOF(2, words("SET log 0")...)
	r.Append(0, words("SET all 1")...)
	r.AppendForAOF(0, words("SET log 1")...)
	r.AppendControl(0, words("SET replicas 1")...)
	r.AppendForAOF(3, words("SET log 2")...)
	r.Append(0, words("SET all 2")...)
	r.Begin()
	r.Append(0, words("SET all 3")...)
	r.AppendForAOF(1, words("SET log 3")...)
	r.AppendControl(4, words("SET replicas 3")...)
	r.Append(4, words("SET all 4")...)
	r.End()
	r.Append(4, words("SET all 5")...)
	r.Begin()
	r.AppendForAOF(4, words("SET log 6")...)
	r.End()
	r.Flush()
	wantCommands(t, all.commands(), "SELECT 0", "SET all 1", "SET replicas 1", "SET all 2",
		"MULTI", "SET all 3", "SELECT 4", "SET replicas 3", "SET all 4", "EXEC", "SET all 5")
	wantCommands(t, readAOF(t, f, data), "SELECT 2", "SET log 0", "SELECT 0",
		"SELECT 0", "SET all 1", "SELECT 0", "SET log 1", "SELECT 3", "SET log 2", "SELECT 0", "SET all 2",
		"SELECT 0", "MULTI", "SET all 3", "SELECT 1", "SET log 3", "SELECT 4", "SET all 4", "EXEC",
		"SET all 5", "SELECT 4", "SET log 6")
	f.SetAOFEnabled(false)
	r.AppendForAOF(0, words("SET log 7")...)
	r.Flush()
	if own := f.TakeOwn(nil); own != nil || f.Offset() != all.c.Offset() {
		t.Errorf("without a log it gets %d pieces, offset %d", len(own), f.Offset())
	}
}

// A reply waits for the AOF only if its command has an effect that the AOF needs.
func TestControlCommandsNeedNoAOF(t *testing.T) {
	f := New(0, 1<<20)
	f.Enable()
	r := f.NewRing()
	publish := func() { r.AppendControl(0, words("PUBLISH c m")...) }
	for _, c := range []struct {
		run   func()
		inAOF bool
	}{
		{publish, false},
		{func() { r.Append(0, words("SET a 1")...) }, true},
		{func() { r.Begin(); publish(); publish(); r.End() }, false},
		{func() { r.Begin(); r.Append(0, words("SET a 2")...); publish(); r.End() }, true},
		{func() { r.Begin(); r.Append(0, words("SET a 3")...); r.Drop(); publish(); r.End() }, false},
		{func() { r.AppendForAOF(0, words("SET a 4")...) }, true},
	} {
		before := r.LastForAOF()
		c.run()
		if got := r.LastForAOF(); got != before && got != r.Last() || (got != before) != c.inAOF {
			t.Errorf("effect %d: the AOF needs %d, before %d", r.Last(), got, before)
		}
	}
}
