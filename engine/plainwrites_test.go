package engine_test

import (
	"errors"
	"strings"
	"testing"

	"kvorum/engine"
	"kvorum/feed"
)

// Wherever in a batch a run of plain writes is interrupted, the replica's own stream is the master's, up to the write that fails.
func TestInterruptedRunsKeepTheStream(t *testing.T) {
	long := "SADD set" + strings.Repeat(" m", 20_000)
	e, w, s := follower(t)
	for _, other := range []string{"PING", "SELECT 0", "MULTI; INCR n; EXEC", long} {
		for before := range 18 {
			cursor, err := e.Feed.NewCursor(e.Feed.Offset(), feed.CursorOptions{Hold: true, Notify: func() {}})
			if err != nil {
				t.Fatal(err)
			}
			good := strings.Repeat("INCR n;", before) + other + "; HSET h f v; SET last good"
			want := string(streamOf(good))
			used, _, err := w.Replicate(s, streamOf(good+"; INCR h; SET last bad"))
			w.Forget(s)
			var have []byte
			for b, _ := cursor.Next(); len(b) > 0; b, _ = cursor.Next() {
				have = append(have, b...)
				cursor.Advance(len(b))
			}
			cursor.Close()
			if !errors.Is(err, engine.ErrFailedWrite) || used != len(want) || string(have) != want {
				t.Fatalf("%.20s after %d writes: %v, %d of %d bytes used, stream %.300q", other, before, err, used, len(want), have)
			}
			if last := do(w, e.NewSession(nil), "GET last"); last != "$4\r\ngood\r\n" {
				t.Fatalf("%.20s after %d writes: GET replies %q", other, before, last)
			}
		}
	}
}
