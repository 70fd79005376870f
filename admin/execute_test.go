package admin

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/resp"
)

// answers returns servers that reply to everything with the present value of info, whose fields are separated by spaces.
func answers(info *string) func(string) client.Sender {
	return func(string) client.Sender {
		return func(...string) (resp.Value, error) {
			return resp.Value{Str: []byte(strings.ReplaceAll(*info, " ", "\n"))}, nil
		}
	}
}

func TestStepRunsOnlyOnThePlannedServer(t *testing.T) {
	planned := &plan.Server{Answered: true, Status: nodeinfo.Status{RunID: "a", Role: nodeinfo.Replica}}
	for info, want := range map[string]bool{"run_id:a role:slave": true, "run_id:b role:slave": false, "run_id:a role:master": false} {
		ran := false
		_, err := Execute(Step{Changes: []*plan.Server{planned}, Do: func() error { ran = true; return nil }}, answers(&info))
		if ran != want || (err == nil) != want {
			t.Errorf("%s: ran %t, error %v", info, ran, err)
		}
	}
}

func TestLossesOfATargetAreReported(t *testing.T) {
	for change, want := range map[string]string{
		"used_memory:5": "[]", "run_id:b": "[t has restarted]", "role:slave": "[t has become a replica]",
		"evicted_keys:9": "[t has evicted 7 keys]", "cmdstat_flushdb:calls=1": "[t was flushed]",
	} {
		info := "run_id:a role:master evicted_keys:2 "
		losses, err := Execute(Step{Targets: []string{"t"}, Do: func() error { info += change; return nil }}, answers(&info))
		if fmt.Sprint(losses) != want || err != nil {
			t.Errorf("%s: %v, %v", change, losses, err)
		}
	}
}
