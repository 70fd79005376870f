package verify

import (
	"testing"

	"kvorum/admin/compare"
	"kvorum/base/nodeinfo"
)

func TestOnlyAnOldMasterExcusesItsReplica(t *testing.T) {
	early, late := compare.Expiry{AtMs: 1000}, compare.Expiry{AtMs: 9000}
	for _, c := range []struct {
		master, replica   nodeinfo.Version
		laterTTL, pending bool
	}{
		{"6.2.6", "7.2.4", true, true},
		{"5.0.14", "6.2.6", true, false},
		{"7.0.15", "7.2.4", false, false},
		{"7.2.4", "6.2.6", false, false},
	} {
		l := link{replicated: true, statuses: [2]nodeinfo.Status{{Role: nodeinfo.Master, RedisVersion: c.master}, {Role: nodeinfo.Replica, RedisVersion: c.replica}}}
		if l.explains(early, late) != c.laterTTL || l.dropsPending() != c.pending {
			t.Errorf("%+v: a later TTL is excused: %v; other pending entries: %v", c, l.explains(early, late), l.dropsPending())
		}
		if l.explains(late, early) || l.explains(early, compare.Expiry{}) {
			t.Errorf("%+v: an earlier TTL, or none, is excused", c)
		}
	}
}
