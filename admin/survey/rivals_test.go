package survey

import "testing"

func TestWhichMastersAreASplitBrain(t *testing.T) {
	const (
		promoted = "role:master;db0:keys=5;kvorum_version:0.5.0;dataset_id:d;master_replid:new;master_replid2:old;second_repl_offset:101;master_repl_offset:900"
		ours     = "kvorum_version:0.5.0;"
		redis    = "redis_version:7.0.0;"
	)
	for name, test := range map[string]struct {
		other, problems string
		keys            int64
	}{
		"has not noticed":           {ours + "master_replid:old;master_repl_offset:100", "split", 5},
		"has restarted":             {redis + "master_replid:x;master_replid2:old;second_repl_offset:101;master_repl_offset:100", "split", 5},
		"has restarted twice":       {ours + "dataset_id:d;master_replid:y;master_replid2:x", "split", 5},
		"unrelated":                 {ours + "dataset_id:e;master_replid:x", "", 10},
		"was once in that shard":    {ours + "dataset_id:e;dataset_former_id:d;master_replid:x", "", 10},
		"rejects writes":            {ours + "dataset_id:d;master_replid:x;sync_promise:broken", "promise", 5},
		"retired":                   {redis + "master_replid:old;master_repl_offset:100", "", 5},
		"retired, with replicas":    {redis + "master_replid:old;master_repl_offset:128;connected_slaves:1", "", 5},
		"retired, and keys expire":  {redis + "master_replid:old;master_repl_offset:127;expired_keys:1", "", 5},
		"retired, but still in use": {redis + "master_replid:old;master_repl_offset:127", "split", 5},
	} {
		p := overviewOf(map[string][]string{"a:1": {"role:master;db0:keys=5;" + test.other}, "b:1": {promoted}})
		if have := keysOf(p.Problems); have != test.problems || p.Total.Keys != test.keys {
			t.Errorf("%s: have %q and %d keys, want %q and %d", name, have, p.Total.Keys, test.problems, test.keys)
		}
	}
}

func TestBackendsOfAProxyAreShardsThoughOneIsACopy(t *testing.T) {
	master := []string{"role:master;dataset_id:d;db0:keys=5"}
	p := overviewOf(map[string][]string{"a:1": master, "b:1": master, "c:1": {""}})
	if keysOf(p.Problems) != "split" {
		t.Fatal(p.Problems)
	}
	p.Node("c:1").masters, p.Node("b:1").supersededBy = []string{"a:1", "b:1"}, nil
	p.findSuperseded(false)
	if problems := problemsOf(p); problems != nil {
		t.Error(problems)
	}
}
