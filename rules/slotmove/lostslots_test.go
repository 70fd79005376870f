package slotmove

import (
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/rules/cluster"
)

// The keys of a slot go only if another node serves the slot and has them: all of them after a move, and otherwise
// those that a comparison finds there.
func TestKeysStayUntilTheNewOwnerHasThem(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := cluster.New(cluster.Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,master - 0 0 3 connected 0-9 [21-<-" + b + "]\n" +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 20-29\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	lost := Lost{View: m.View(), Moves: Pending{Moving: *Set([]slot.Range{{First: 25, Last: 25}})}, Given: *Set([]slot.Range{{First: 0, Last: 23}})}
	for s, want := range map[int]Fate{
		5:  Keep,    // served by this node
		15: Keep,    // served by nobody
		21: Keep,    // imported by this node
		22: Delete,  // given by a move
		24: Compare, // claimed
		25: Await,   // a move has not ended yet
	} {
		if got := lost.Fate(s); got != want {
			t.Errorf("slot %d: %d, want %d", s, got, want)
		}
	}
	// The keys of hidden slots are shown as soon as this node serves the slots and has all keys.
	hidden, moves := Set([]slot.Range{{First: 3, Last: 5}, {First: 15, Last: 15}, {First: 22, Last: 22}}), Pending{Coming: *Set([]slot.Range{{First: 4, Last: 4}})}
	if got := Veiled(lost.View, hidden, &moves); got != *Set([]slot.Range{{First: 3, Last: 3}, {First: 5, Last: 5}}) {
		t.Errorf("the keys of slots %s are shown", Text(got.Ranges()))
	}
	// As long as the disk says that this node serves the slots it deletes no keys: after a crash it would serve them again.
	lost.Slots = *Set([]slot.Range{{First: 22, Last: 25}})
	c := lost.Chores(func(int) bool { return true })
	if !c.MustBeSaved() || !c.Hide.Has(22) || !c.Delete.Has(22) || !c.Compare.Has(24) || !c.Later.Has(25) {
		t.Errorf("the chores are %+v", c)
	}
	c.Postpone(&lost.Slots)
	if c.MustBeSaved() || c.Delete.Has(22) || c.Later != lost.Slots {
		t.Errorf("the chores are %+v while nothing can be saved", c)
	}
}

// A promoted replica has the last copies of a slot whose arrival at its master it has missed.
func TestCopiesForAFailedMasterStay(t *testing.T) {
	a, b, shard := strings.Repeat("a", 40), strings.Repeat("b", 40), ",,shard-id="+strings.Repeat("c", 40)
	for flags, stay := range map[string]bool{"master,fail": true, "master": false} {
		m := cluster.New(cluster.Settings{Timeout: 1000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11" + shard + " myself,master - 0 0 5 connected 0-9\n" +
			b + " 127.0.0.1:2@12" + shard + " " + flags + " - 0 0 4 connected 20\nvars currentEpoch 5 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		lost := Lost{View: m.View(), Hidden: *Set([]slot.Range{{First: 20, Last: 20}})}
		c := lost.Chores(func(int) bool { return true })
		if c.Delete.Has(20) == stay || c.Show.Has(20) != stay || c.Compare.Has(20) != stay {
			t.Errorf("%s: deleted %v, shown %v, compared %v", flags, c.Delete.Has(20), c.Show.Has(20), c.Compare.Has(20))
		}
	}
}
