package sentinel

import (
	"strings"
	"testing"
)

// The first replica has the most data, and has diverged. It is the last resort for a master that is down.
func TestDivergedReplicaIsTheLastResort(t *testing.T) {
	for _, c := range []struct {
		masterDown, otherDiverged bool
		want                      string
	}{
		{true, false, "10.0.0.2:6379 cannot become master: it has diverged from its master, and another replica has not."},
		{true, false, "10.0.0.3:6379 would become master"},
		{true, true, "10.0.0.2:6379 would become master"},
		{false, true, "10.0.0.2:6379 cannot become master: it has diverged from its master, which is still up."},
	} {
		have := explained(t, func(_ *Machine, w *Watch) {
			w.replicas[0].diverged, w.replicas[1].diverged = true, c.otherDiverged
			if c.masterDown {
				w.master.health = health{lastValid: 80_000, silentSince: 80_000, downSince: 85_000}
			}
		})
		if !strings.Contains(have, c.want) {
			t.Errorf("%q is not in\n%s", c.want, have)
		}
	}
}
