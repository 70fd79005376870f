package pod

import (
	"testing"

	"kvorum/base/nodeinfo"
)

// A partitioned replica has got more of the old master's stream than the new master has written since its promotion.
func TestLongerAbandonedStreamIsNotChosen(t *testing.T) {
	const replica = "role:slave\ndb0:keys=1\nmaster_failover_state:no-failover\n"
	abandoned := server{"abandoned", nodeinfo.Parse(replica + "master_replid:a\nmaster_repl_offset:900\n")}
	current := server{"current", nodeinfo.Parse(replica + "master_replid:b\nmaster_repl_offset:600\nmaster_replid2:a\nsecond_repl_offset:501\n")}

	for _, servers := range [][]server{{abandoned, current}, {current, abandoned}} {
		if holder, _ := findData(servers, 0, 0); holder.host != current.host {
			t.Errorf("an empty master fetches the %s data", holder.host)
		}
	}
	if nextMove(current.info, abandoned.info, "own") != movePromote {
		t.Error("the master discards the writes of its stand-in")
	}
	if nextMove(abandoned.info, current.info, "own") != moveLead {
		t.Error("the master takes the abandoned data of its stand-in")
	}
}
