package sentinel

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/serving"
)

func TestWhichMasterYields(t *testing.T) {
	const (
		healthy = ourData + "kvorum_version:0.2.0;serving_state:ok;"
		behind  = "master_repl_offset:90;slave_repl_offset:90;"
		stays   = 0
	)
	pingErrors := map[serving.Reason]string{serving.DiskStalled: serving.StalledError, serving.DiskFailing: "MISCONF No space left on device"}
	for name, test := range map[string]struct {
		reason       serving.Reason
		fast, second bool // second: the previous master has just been replaced for its disk
		replica      string
		afterMs      int64
	}{
		"stalled":                       {reason: serving.DiskStalled, afterMs: 5000},
		"stalled, fast":                 {reason: serving.DiskStalled, fast: true, afterMs: 3000},
		"stalled, replica behind":       {reason: serving.DiskStalled, replica: behind},
		"stalled, priority 0":           {reason: serving.DiskStalled, replica: "slave_priority:0;"},
		"both stalled":                  {reason: serving.DiskStalled, replica: "serving_state:disk-stalled;"},
		"full":                          {reason: serving.DiskFailing, afterMs: 5000},
		"full, replica behind":          {reason: serving.DiskFailing, replica: behind, afterMs: 5000},
		"full, fast":                    {reason: serving.DiskFailing, fast: true, afterMs: 3000},
		"full, fast, replica behind":    {reason: serving.DiskFailing, fast: true, replica: behind},
		"full, fast, one after another": {reason: serving.DiskFailing, fast: true, second: true},
		"loading":                       {reason: serving.Loading},
		"loading, fast":                 {reason: serving.Loading, fast: true, afterMs: 5000},
		"loading, replica behind":       {reason: serving.Loading, fast: true, replica: behind},
		"loading, replica restarted":    {reason: serving.Loading, fast: true, replica: "run_id:d;master_link_down_since_seconds:-1;" + linkDown},
		"restoring":                     {reason: serving.Restoring, fast: true},
	} {
		master, replica := puppetMaster("a", healthy), puppetReplica("b", healthy)
		master.offset = 100
		s := watchPair(t, master, replica)
		w := s.m.watch("m1")
		w.FastFailover = test.fast
		s.run(30_000)
		if test.second {
			w.diskFailoverAt = s.now
		}

		fields := healthy
		replica.says, master.pingError = infoLines(healthy+test.replica), pingErrors[test.reason]
		if !test.reason.IsDisk() {
			fields += "loading:1;master_replid:new;master_repl_offset:0;"
			master = puppetMaster("c", fields)
			s.replace("10.0.0.1", master)
		}
		promotedAt := int64(stays)
		for ms := int64(0); ms < 20_000 && promotedAt == stays; ms += tickMs {
			master.says = infoLines(fmt.Sprintf("%sserving_state:%s;serving_state_ms:%d;", fields, test.reason, ms))
			s.run(tickMs)
			if replica.was("SLAVEOF NO ONE") {
				promotedAt = ms
			}
		}

		if promotedAt < test.afterMs || promotedAt > test.afterMs+500 || strings.Contains(s.log(), "+sdown master") != (test.afterMs != stays) {
			t.Errorf("%s: promoted after %d ms, want %d\n%s", name, promotedAt, test.afterMs, s.log())
		}
		if _, yields := w.policy().YieldsAfter(test.reason); yields && promotedAt != stays && !master.was("CLIENT PAUSE") {
			t.Errorf("%s: the master was not fenced", name)
		}
	}
}

func TestTimeOfLoadCountsAcrossRestarts(t *testing.T) {
	const healthy = ourData + "kvorum_version:0.3.0;serving_state:ok;"
	for _, loadMs := range []int64{300, 1000, 3000} {
		for _, serves := range []bool{false, true} {
			first, replica := puppetMaster("a", healthy), puppetReplica("b", healthy)
			s := watchPair(t, first, replica, "sentinel fast-failover m1 yes")
			s.run(30_000)
			for end := s.now + 6000; s.now < end; {
				s.end("10.0.0.1")
				s.run(tickMs)
				master := puppetMaster(fmt.Sprint("run", s.now), "")
				s.up["10.0.0.1"] = master
				for ms := int64(0); ms < loadMs; ms += tickMs {
					master.says = infoLines(fmt.Sprintf("%sloading:1;serving_state:loading;serving_state_ms:%d;", healthy, ms))
					s.run(tickMs)
				}
				if serves {
					master.says = infoLines(healthy)
					s.run(1000)
				}
			}
			if replica.was("SLAVEOF NO ONE") == serves {
				t.Errorf("loads of %d ms, serves between them: %t\n%s", loadMs, serves, s.log())
			}
		}
	}
}
