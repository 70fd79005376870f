package plan

import (
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
)

func TestChoiceOfAReplica(t *testing.T) {
	const ahead = "slave_repl_offset:9 "
	status := func(info string) nodeinfo.Status { return nodeinfo.Parse(strings.ReplaceAll(info, " ", "\n")) }
	for name, c := range map[string]struct {
		occasion      Occasion
		better, worse string
	}{
		"offset":                  {Forced, ahead, "slave_priority:1"},
		"priority":                {BySentinels, "slave_priority:1", ahead},
		"priority 0":              {Forced, "", ahead + "slave_priority:0"},
		"priority 0 in a cluster": {Forced, ahead + "slave_priority:0 cluster_enabled:1", ""},
		"link":                    {Planned, "master_link_status:up", ahead},
		"member":                  {Forced, "sync_promise:holds sync_group:g", ahead},
		"last copy":               {Forced, "master_replid:a db0:keys=1", ahead + "master_replid:b"},
		"flush":                   {Forced, ahead + "master_replid:a", "master_replid:a db0:keys=1"},
	} {
		for _, replicas := range [][]string{{c.better, c.worse}, {c.worse, c.better}} {
			if best, found := ChooseReplica(c.occasion, replicas, status); !found || best != c.better {
				t.Errorf("%s: %q is chosen", name, best)
			}
		}
	}
}
