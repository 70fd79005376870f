package persist

import (
	"testing"

	"kvorum/base/clock"
	"kvorum/base/serving"
)

func TestStallCountsOnlyWhileItHoldsSomebodyUp(t *testing.T) {
	const hourMs = 3_600_000
	s, w := newSaver(t), &aofWriter{}
	began := s.clock.MonoNs() - hourMs*clock.NsPerMs
	w.progress.at.Store(began)
	w.progress.unawaitedAt.Store(began)
	s.AOF.writer.Store(w)
	if state := s.DiskState(true); state.Reason != serving.DiskStalled || state.ForMs < hourMs {
		t.Errorf("with a client that has waited all the time: %+v", state)
	}
	if idle, awaited := s.DiskState(false), s.DiskState(true); idle.Reason != serving.OK || awaited.ForMs >= hourMs {
		t.Errorf("without a client: %+v; with a new one: %+v", idle, awaited)
	}
}
