package plan

import (
	"testing"

	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/client/topology/nodetable"
)

func standbyAt(replID string, offset, caughtUpMs int64) nodeinfo.Status {
	return nodeinfo.Status{
		Role: nodeinfo.Replica, Clustered: true, Position: lineage.Position{ID: replID, Offset: offset},
		Site: nodeinfo.Site{Name: "b", Role: nodeinfo.SiteStandby, HasData: caughtUpMs > 0, CaughtUpMs: caughtUpMs},
	}
}

// The standbys name different masters, because only one of them has heard of a failover.
func TestPromotionChoosesTheNewestData(t *testing.T) {
	replica := []string{"slave"}
	table := nodetable.Table{
		{ID: "old", Epoch: 1}, {ID: "new", Epoch: 2, Slots: Share{Last: 16383}.Slots()},
		{ID: "x", MasterID: "old", Flags: replica}, {ID: "y", MasterID: "new", Flags: replica},
	}
	listed := nodeinfo.ParseSiteNodes("old active a\nnew active a\n")
	for name, c := range map[string]struct{ better, worse nodeinfo.Status }{
		"one history":   {standbyAt("A", 20, 1), standbyAt("A", 10, 2)},
		"two histories": {standbyAt("A", 10, 2), standbyAt("B", 20, 1)},
		"no data":       {standbyAt("A", 10, 1), standbyAt("A", 20, 0)},
	} {
		for better, worse := range map[string]string{"x": "y", "y": "x"} {
			s := AssessSites(table, listed, map[string]SiteReport{better: {Info: c.better, ShardID: "s"}, worse: {Info: c.worse, ShardID: "s"}})
			if successor := s.Promotion("b").Successors[s.Shards[0]]; len(s.Shards) != 1 || successor.ID != better || !s.Promotable() {
				t.Errorf("%s: %d shards, successor %s, want %s", name, len(s.Shards), successor.ID, better)
			}
		}
	}
}

func TestFailoverNeverChoosesAStandby(t *testing.T) {
	standby := &Server{Status: standbyAt("A", 1, 1), Answered: true}
	if _, found := ChooseReplica(Forced, []*Server{standby}, func(s *Server) nodeinfo.Status { return s.Status }); found {
		t.Error("a standby was chosen")
	}
	if _, err := (Failover{Master: &Server{Silent: true}, Successor: standby, Cluster: true}).Plan(); err == nil {
		t.Error("a failover to a standby was planned")
	}
}
