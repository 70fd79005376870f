package admin

import (
	"testing"

	"kvorum/rules/placement"
)

func TestMoveLeavesAGroupEnoughMembers(t *testing.T) {
	for needed, allowed := range map[int]bool{1: true, 2: false} {
		c := placement.Cluster{
			{ID: "m", HasSlots: true, Member: true, Group: placement.Group{Size: 4, Needed: needed}},
			{ID: "a", MasterID: "m", Member: true}, {ID: "b", MasterID: "m", Member: true}, {ID: "c", MasterID: "m", Down: true},
		}
		sp := spreader{session: &session{}}
		if err := sp.checkCanMove(c, placement.Move{Replica: "a", From: "m"}); (err == nil) != allowed {
			t.Errorf("min-sync-replicas %d: %v", needed, err)
		}
	}
}
