package up

import (
	"strings"
	"testing"
)

// A replica that loads its dataset has no new role. A new role would be saved by CONFIG REWRITE, together with the directives of this run.
func TestLoadingIsNoPromotion(t *testing.T) {
	var out strings.Builder
	replica := &node{spec: spec{port: 2, role: isReplica}, seen: state{master: 1}}
	r := &run{d: &deployment{Kind: sentinel}, out: &out, nodes: []*node{replica}}
	r.watch.begin(r)
	for _, seen := range []state{{trouble: "is loading its dataset", loading: true}, {master: 1}} {
		replica.seen = seen
		r.watch.compare(r)
	}
	if text := out.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "healthy again") {
		t.Error(text)
	}
}

func TestHealthReturnsAfterASentinelFailover(t *testing.T) {
	var out strings.Builder
	former, promoted := &node{spec: spec{port: 1, role: isMaster}}, &node{spec: spec{port: 2, role: isReplica}, seen: state{master: 1}}
	monitor := &node{spec: spec{port: 3, role: isSentinel}, seen: state{master: 1}}
	r := &run{d: &deployment{Kind: sentinel}, out: &out, nodes: []*node{former, promoted, monitor}}
	r.watch.begin(r)
	for _, seen := range []state{{trouble: notRunning}, {master: 2}} {
		former.seen, promoted.seen, monitor.seen = seen, state{}, state{master: 2}
		r.watch.compare(r)
	}
	if !strings.Contains(out.String(), "healthy again") {
		t.Error(out.String())
	}
}
