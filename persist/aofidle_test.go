package persist

import (
	"errors"
	"testing"
)

// The maintainer of an AOF idles while nothing is written, and an error of the disk wakes it.
func TestMaintainerIdlesWhileNothingIsWritten(t *testing.T) {
	a := newSaver(t).AOF
	feed := a.eng.Feed
	w := &aofWriter{owner: a, feed: feed}
	a.state.Store(int32(aofOn))
	a.writer.Store(w)
	want := func(rests bool, when string) {
		t.Helper()
		if have := a.pause() == maintainerIdleTick; have != rests {
			t.Errorf("%s the keeper rests: %v", when, have)
		}
	}
	want(true, "at first")
	feed.AppendRaw([]byte("*1\r\n$4\r\nping\r\n"), 0)
	want(false, "before a change is written")
	w.written.Store(feed.Offset())
	want(true, "after the change is written")
	a.setError(errors.New("full"))
	if len(a.idle.over) != 1 {
		t.Error("an error does not end the rest")
	}
	want(false, "after an error")
}
