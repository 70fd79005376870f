package admin

import (
	"errors"
	"testing"

	"kvorum/admin/wire"
)

func TestOnlyFindingsOfADryFixAreRepairable(t *testing.T) {
	for _, row := range []struct {
		fixes      bool
		err        error
		reason     string
		repairable bool
	}{
		{true, errFailed, "Slots are not covered.", true},
		{false, errFailed, "Slots are not covered.", false},
		{true, wire.Failf("Slot 1 stays open."), "Slot 1 stays open.", false},
		{true, errors.New("*** A master is down.\n*** Start it."), "A master is down. Start it.", false},
	} {
		s := &session{Options: Options{DryRun: true}, repair: row.fixes, problems: []string{"[ERR] Slots are not covered.\n"}}
		if f := s.failure(row.err); f.Reason != row.reason || f.Repairable != row.repairable || !errors.Is(f, row.err) {
			t.Errorf("%+v: have %q, repairable %t", row, f.Reason, f.Repairable)
		}
	}
}
