package backup

import (
	"io"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/client/topology"
	"kvorum/internal/wait"
)

// A poll fails while a master is replaced. The points of the next seconds must still have the shared entries: they may be the last
// ones of a site.
func TestFailedPollKeepsTheSharedEntriesAndIsRepeated(t *testing.T) {
	const stored = sharedDir + "earlier"
	withoutMaster := &finder{view: &topology.View{}, found: make(chan struct{})}
	close(withoutMaster.found)
	r := &runner{finder: withoutMaster, archive: &archive{log: logx.New(logx.Options{Stdout: io.Discard}), stats: new(Stats)}}
	r.UploadEvery = time.Hour
	r.shared.Store(&sharedPoll{stored, time.Now()})

	go r.archiveShared(t.Context())
	wait.For(t, "a second poll", func() bool { return r.stats.SharedErrors.Load() >= 2 })
	if name := r.sharedNow(); name != stored {
		t.Errorf("a point names %q", name)
	}

	r.shared.Store(&sharedPoll{stored, time.Now().Add(-2 * r.UploadEvery)})
	if name := r.sharedNow(); name != sharedUnknown {
		t.Errorf("long after the last successful poll, a point names %q", name)
	}
}
