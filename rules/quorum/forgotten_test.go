package quorum

import (
	"slices"
	"testing"
)

func TestForgottenNodeIsNotAdmitted(t *testing.T) {
	m := New(Config{K: 1, Cluster: true}, State{ID: "master"}, 1)
	m.view.Knows = func(node string) bool { return node == "known" }
	m.leading = &leading{followers: []follower{
		{last: Message{ID: "new", Node: "known", Complete: true}},
		{last: Message{ID: "removed", Node: "forgotten", Complete: true}},
	}}
	if ids := m.wantedList().IDs; !slices.Equal(ids, []string{"master", "new"}) {
		t.Errorf("the members would be %v", ids)
	}
}
