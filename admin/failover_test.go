package admin

import (
	"io"
	"strings"
	"testing"
	"time"

	"kvorum/admin/plan"
	"kvorum/client/topology"
	"kvorum/resp"
)

// A pod that ends must outwait a silent master, and one that is a replica already but may still take its role back.
func TestHandoverEndsWhenTheMasterSaysSo(t *testing.T) {
	for role, want := range map[string]error{"slave": nil, "master": ErrAborted} {
		states := []string{"master waiting-for-sync", "", "slave failover-in-progress", role + " no-failover"}
		ordered := ""
		master := func(words ...string) (resp.Value, error) {
			if words[0] != "INFO" {
				ordered = strings.Join(words, " ")
				return resp.Value{}, nil
			}
			role, state, answers := strings.Cut(states[0], " ")
			states = states[1:]
			if !answers {
				return resp.Value{}, io.EOF
			}
			return resp.Value{Str: []byte("role:" + role + "\r\nmaster_failover_state:" + state + "\r\n")}, nil
		}
		f := Failover{Way: plan.Handover, Master: topology.Process{Do: master}, Successor: topology.Process{Name: "[::1]:7"}, CatchUp: time.Second}
		if err := f.Order(); err != nil || ordered != "FAILOVER TO ::1 7 TIMEOUT 1000" {
			t.Errorf("the order is %q: %v", ordered, err)
		}
		if err := f.Await(t.Context()); err != want || len(states) > 0 {
			t.Errorf("%s: the wait ends with %v before %q", role, err, states)
		}
	}
}
