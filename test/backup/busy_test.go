package backup

import (
	"strings"
	"testing"
	"time"

	"kvorum/admin/backup"
)

// Redis buffers the stream for a replica until its RDB file is sent, and drops the link at the limit. A periodic base needs no stream.
func TestPeriodicBaseOfRedisAsksForNoStream(t *testing.T) {
	t.Parallel()
	source, target, r := server(t, false), server(t, true), newRepository(t)
	f := r.follow([]string{address(source)}, func(o *backup.Options) { o.BaseEvery = 200 * time.Millisecond })
	f.awaitPoint()
	for end := time.Now().Add(time.Minute); f.stats.Bases.Load() < 2; {
		if time.Now().After(end) {
			t.Fatal("no second base")
		}
		in(t, source.Server, "INCR n")
		f.awaitPoint()
	}
	in(t, source.Server, "INCR n")
	f.awaitPoint()
	if log := source.Log(); strings.Count(log, "Synchronization with replica") != 1 {
		t.Errorf("want one link with a stream:\n%s", log)
	}
	r.must("restore", "--to", address(target))
	if have, want := target.Ask("GET", "n"), source.Ask("GET", "n"); have != want {
		t.Errorf("%s, want %s", have, want)
	}
}
