package survey

import (
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
	"kvorum/client/topology/nodetable"
)

// Both sites serve during a partition. The promoted one is shown, whichever answers last.
func TestOldSiteThatStillServesIsAnError(t *testing.T) {
	ids := strings.NewReplacer("OLD", strings.Repeat("a", 40), "NEW", strings.Repeat("b", 40), ";", "\r\n")
	s := &Survey{members: map[string]*member{"old:1": {address: "old:1"}, "new:1": {address: "new:1"}}}
	answer := func(address, info, nodes string) {
		r := &report{from: s.members[address], cluster: &nodeinfo.ClusterStatus{OK: true}}
		r.read(ids.Replace("role:master;site_role:active;" + info))
		lines, err := nodetable.Parse(ids.Replace(nodes))
		if err != nil {
			t.Fatal(err)
		}
		r.view = &clusterView{author: r.from, lines: lines, generation: r.info.Site.Generation, own: ownView{id: lines[0].ID, covered: lines.Covered()}}
		s.take(r)
	}
	const oldView = "OLD old:1@2 myself,master - 0 0 1 connected 0-16383\nNEW new:1@2 slave,fail OLD 0 0 1 disconnected\n"
	answer("old:1", "site_name:east", oldView)
	answer("new:1", "site_name:west;site_generation:1", "NEW new:1@2 myself,master - 0 0 4294967297 connected 0-16383\n")
	answer("old:1", "site_name:east", oldView)
	s.sort()
	p := s.compose(nil, nil)
	if found := problemsOf(p); len(found) != 1 || found[0].Says.Key != "problem.site.outdated" || p.Owner(0).Address != "new:1" {
		t.Errorf("%s has the slots, and the problems are %v", p.Owner(0).Address, found)
	}
}
