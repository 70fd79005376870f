package backup

import (
	"strings"
	"testing"
	"time"

	"kvorum/base/logx"
)

func TestPointsAreOverdueOnlyAfterTwoUploads(t *testing.T) {
	const none = 0
	for _, c := range []struct {
		runs, age time.Duration
		want      string
	}{
		{time.Hour, 6 * time.Minute, "POINT"}, {time.Hour, 11 * time.Minute, "OVERDUE"},
		{time.Minute, time.Hour, "POINT"}, {time.Minute, none, "POINT"}, {time.Hour, none, "OVERDUE"},
	} {
		r := &runner{Options: Options{UploadEvery: 5 * time.Minute}, archive: &archive{stats: &Stats{}}, began: time.Now().Add(-c.runs)}
		if c.age != none {
			r.stats.NewestPointMs.Store(time.Now().Add(-c.age).UnixMilli())
		}
		if have := r.report(); have[0] != c.want || (have[1] == "-1") != (c.age == none) {
			t.Errorf("%+v: %v", c, have)
		}
	}
}

func TestPointsAreNotOverdueWhileABaseProgresses(t *testing.T) {
	for _, c := range []struct {
		runs, sincePart time.Duration
		want            string
	}{{30 * time.Minute, 0, "POINT"}, {30 * time.Minute, 20 * time.Minute, "OVERDUE"}, {2 * time.Hour, 0, "OVERDUE"}} {
		r := &runner{Options: Options{UploadEvery: time.Minute}, archive: &archive{stats: &Stats{}}, began: time.Now().Add(-c.runs)}
		r.stats.basePartMs.Store(time.Now().Add(-c.sincePart).UnixMilli())
		if have := r.report(); have[0] != c.want {
			t.Errorf("%+v: %v", c, have)
		}
	}
}

func TestRestartDoesNotExcuseAFailingStore(t *testing.T) {
	r := &runner{Options: Options{UploadEvery: time.Minute}, archive: &archive{stats: &Stats{}}, began: time.Now()}
	r.stats.NewestPointMs.Store(time.Now().Add(-time.Hour).UnixMilli())
	r.stats.StoreErrors.Add(1)
	if have := r.report(); have[0] != "OVERDUE" {
		t.Error(have)
	}
}

func TestSkippedReplicaIsForgottenWhenItLeaves(t *testing.T) {
	var log strings.Builder
	r := &runner{archive: &archive{log: logx.New(logx.Options{Stdout: &log})}}
	for range 3 {
		r.skipReplica(t.Context(), "stays:1", "it is writable")
		r.skipReplica(t.Context(), "leaves:1", "it is writable")
		r.forgetSkipped([]*reading{{}, {replicas: []string{"stays:1"}}})
	}
	if _, kept := r.skipped.Load("leaves:1"); kept {
		t.Error("the replica that has left is remembered")
	}
	if lines := strings.Count(log.String(), "stays:1"); lines != 1 {
		t.Errorf("the replica that stays is logged %d times", lines)
	}
}
