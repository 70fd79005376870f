package backend

import (
	"fmt"
	"testing"
	"time"

	"kvorum/base/lineage"
)

func TestForeignDatasetIsRefusedForALimitedTime(t *testing.T) {
	var known knownDataset
	for _, step := range []struct {
		what  string
		at    time.Duration
		found lineage.Identity
		want  bool
	}{
		{"the first server", 0, lineage.Identity{Dataset: "a", Established: true}, true},
		{"a stranger", 0, lineage.Identity{Dataset: "b", Established: true}, false},
		{"an empty replacement", 0, lineage.Identity{Dataset: "c"}, true},
		{"a migrated server", 0, lineage.Identity{Dataset: "d", Former: "c", Established: true}, true},
		{"the stranger again", time.Hour, lineage.Identity{Dataset: "b", Established: true}, false},
		{"the stranger that stays", time.Hour + foreignMax, lineage.Identity{Dataset: "b", Established: true}, true},
		{"Redis", 2 * time.Hour, lineage.Identity{}, true},
	} {
		if got := known.accepts(step.found, int64(step.at)); got != step.want {
			t.Errorf("%s is accepted: %t", step.what, got)
		}
	}
}

func TestDeniedUsersAreForgottenAfterTheirPause(t *testing.T) {
	g := &Group{identityDenied: map[string]int64{}}
	for i := range 100 {
		g.noteIdentityDenied(fmt.Sprint("user", i), int64(i)*int64(deniedPause)/10)
	}
	if len(g.identityDenied) != 10 {
		t.Errorf("%d users are remembered, want the last 10", len(g.identityDenied))
	}
}
