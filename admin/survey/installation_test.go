package survey

import (
	"strings"
	"testing"
	"time"
)

func TestInstallationsAreCompared(t *testing.T) {
	const second = "@id:x;@revision:2;@digest:bb;"
	for name, c := range map[string]struct{ master, replica, want string }{
		"forgotten host":     {second, "@id:x;@revision:1;@digest:aa", "problem.change.revisions a: 2 (bb); b: 1 (aa)"},
		"two copies":         {second, "@id:x;@revision:2;@digest:cc", "problem.change.revisions a: 2 (bb); b: 2 (cc)"},
		"equal content":      {second, "@id:x;@revision:5;@digest:bb", ""},
		"older files":        {second, "@id:x;@revision:0", ""},
		"started by hand":    {second, "", ""},
		"another deployment": {second + "@removed_hosts:b", "@id:y;@revision:1;@digest:aa", ""},
		"sync, by hand":      {second + "@sync_added:1", "", "problem.change.sync a"},
		"removed":            {second + "@removed_hosts:b c", "@id:x;@revision:1;@digest:aa", "problem.host.removed b"},
		"removed, by hand":   {second + "@removed_hosts:b", "", "problem.host.removed b"},
		"added again":        {second + "@removed_hosts:b", "@id:x;@revision:3;@digest:cc", "problem.change.revisions a: 2 (bb); b: 3 (cc)"},
	} {
		expand := strings.NewReplacer("@", "deployment_").Replace
		p := overviewOf(map[string][]string{
			"a:1": {"role:master;" + expand(c.master)},
			"b:1": {"role:slave;master_host:a;master_port:1;master_link_status:up;" + expand(c.replica)},
		})
		if len(p.Problems) > 0 {
			t.Errorf("%s: the first answers are believed: %v", name, p.Problems)
		}
		p.formerSuspicions, p.AtMs = p.suspicions, p.AtMs+time.Minute.Milliseconds()
		have := ""
		for _, problem := range problemsOf(p) {
			have += problem.Says.Key + " " + strings.Join(problem.Says.Args, " ")
		}
		if have != c.want {
			t.Errorf("%s: have %q, want %q", name, have, c.want)
		}
	}
}

func TestKindOfReplication(t *testing.T) {
	const master, replica, sync = "run_id:m;role:master", "run_id:r;role:slave;master_host:a;master_port:1", ";sync_promise:holds"
	for want, replies := range map[Replication]map[string][]string{
		UnknownReplication: {"a:1": nil},
		NoReplication:      {"a:1": {master}},
		Asynchronous:       {"a:1": {master}, "b:1": {replica + sync}},
		Synchronous:        {"a:1": nil, "b:1": {replica + sync}},
		MixedReplication:   {"a:1": {master}, "b:1": {master + sync}},
	} {
		if have := overviewOf(replies).Replication; have != want {
			t.Errorf("have %s, want %s", have, want)
		}
	}
}
