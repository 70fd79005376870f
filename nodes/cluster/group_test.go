package cluster

import (
	"strings"
	"testing"

	rules "kvorum/rules/cluster"
	"kvorum/rules/quorum"
)

func TestLoadingMemberIsNotPromotedWithoutAnElection(t *testing.T) {
	own, master := strings.Repeat("a", 40), strings.Repeat("b", 40)
	for _, member := range []bool{false, true} {
		m := rules.New(rules.Settings{Timeout: 1000, ManualTimeout: 5000}, 1)
		if err := m.Load([]byte(own + " 127.0.0.1:1@11 myself,slave " + master + " 0 0 1 connected\n" +
			master + " 127.0.0.1:2@12 master - 0 0 1 connected 0-16383\nvars currentEpoch 1 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Change(100, WithGroup(rules.ServerView{}, &quorum.Status{Standing: quorum.Off, Rejoining: member}, 0, nil), func() {
			if err := m.Failover(false, true); err != nil {
				t.Fatal(err)
			}
		})
		if promoted := !m.Self().IsReplica(); promoted == member {
			t.Errorf("a member: %t; promoted: %t", member, promoted)
		}
	}
}
