package ingest

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
)

func TestImportAsksAsAnObserver(t *testing.T) {
	var observer atomic.Bool
	src := &source{link: dial(t, fake(t, func(words []string) string {
		if slices.Equal(words, []string{"REPLCONF", "capa", "observer"}) {
			observer.Store(true)
		}
		return "+OK\r\n"
	}))}
	_, err := src.snapshot() // fails: +OK is no reply to PSYNC
	if !observer.Load() {
		t.Error("no REPLCONF capa observer before", err)
	}
}

func TestImportWarnsIfItCountsAsAReplica(t *testing.T) {
	for info, want := range map[string]bool{
		"connected_slaves:0\r\n":                                false,
		"min_slaves_good_slaves:0\r\n":                          true,
		"min_slaves_good_slaves:0\r\nconnected_observers:0\r\n": false,
	} {
		warned := false
		j := &Job{Out: Messages{Warn: func(string, ...any) { warned = true }}}
		s := fake(t, func([]string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(info), info) })
		if err := j.WarnOfMinReplicas([]*Server{s}); err != nil || warned != want {
			t.Errorf("%q: warned is %v: %v", info, warned, err)
		}
	}
}
