package survey

import (
	"fmt"
	"strings"
	"testing"
)

func TestCausesInAGroupWithAWitness(t *testing.T) {
	const (
		master  = "role:master;sync_group:g;sync_id:a;sync_member0:id=a,ip=a,port=1,state=online;sync_witness:id=w,ip=c,port=1,state=away;"
		alone   = "sync_behind:b;sync_alone:1;sync_promise:holds"
		broken  = "sync_behind:b;sync_promise:broken"
		witness = "sync_group:g;sync_id:w"
		full    = witness + ";sync_warning:full"
	)
	for name, c := range map[string]struct {
		master, witness string
		seemsDown       bool // to the Sentinels
		want            string
	}{
		"full witness":           {"sync_promise:holds;sync_failover_possible:0;sync_warning:w", full, false, "warn problem.witness.disk"},
		"full witness is needed": {broken, full, true, "bad problem.witness.disk"},
		"full lone master":       {broken + ";aof_last_write_status:err", witness, true, "bad problem.disk.lone"},
		"lone master is cut off": {alone, witness, true, "warn problem.lone.sync"},
		"emptied witness":        {alone, "sync_group:g;sync_id:v", false, "warn problem.witness.emptied warn problem.lone.sync"},
	} {
		sentinels := &ring{watch: watch{name: "m", master: instance{address: "a:1"}, quorum: 1}, votes: []instance{{"a:1", c.seemsDown}}}
		p := overviewOf(map[string][]string{"a:1": {master + c.master}, "c:1": {"role:witness;" + c.witness}}, sentinels)
		var causes []string
		for _, problem := range p.Problems {
			if !problem.Consequence {
				causes = append(causes, problem.Level, problem.Says.Key)
			}
		}
		if have := strings.Join(causes, " "); have != c.want {
			t.Errorf("%s: have %q, want %q", name, have, c.want)
		}
		if verdicts := fmt.Sprint(p.Survivals()); strings.Contains(verdicts, "is alone") != (c.master == alone) {
			t.Errorf("%s: %s", name, verdicts)
		}
	}
}

func TestGroupWithAWitnessNeedsAnAOFToSurvive(t *testing.T) {
	for _, enabled := range []string{"0", "1"} {
		p := overviewOf(map[string][]string{"a:1": {"role:master;sync_promise:holds;sync_witness:id=w,ip=c,port=1;aof_enabled:" + enabled}})
		if verdicts := fmt.Sprint(p.Survivals()); strings.Contains(verdicts, "appendonly no") != (enabled == "0") {
			t.Errorf("aof_enabled:%s: %s", enabled, verdicts)
		}
	}
}
