package cluster

import (
	"strings"
	"testing"

	"kvorum/base/slot"
)

// A node that takes slots and fails before anybody hears of it does not get them later, when the node that has
// given them serves them again.
func TestReclaimedSlotsStayWithTheSource(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	load := func(flagsA, flagsB string) *Machine {
		m := New(Settings{Timeout: 1000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11 " + flagsA + " - 0 0 3 connected 0-99\n" +
			b + " 127.0.0.1:2@12 " + flagsB + " - 0 0 4 connected 100-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		return m
	}
	source, target := load("myself,master", "master"), load("master", "myself,master")
	var slots slot.Set
	slots.Add(7)
	epoch, err := target.TakeSlots(&slots, source.self.ID[:], source.self.ConfigEpoch)
	if err != nil {
		t.Fatal(err)
	}
	source.Reclaim()
	if source.self.ConfigEpoch <= epoch {
		t.Errorf("the source has epoch %d, the claim of the target %d", source.self.ConfigEpoch, epoch)
	}
}

// The master has heard of a failover in the other shard before its replica, and tells it the new source of a slot.
func TestReplicaMirrorsAMoveBeforeItHearsOfAFailover(t *testing.T) {
	a, b, c, d := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40), strings.Repeat("d", 40)
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,slave " + b + " 0 0 3 connected\n" + b + " 127.0.0.1:2@12 master - 0 0 3 connected 0-99\n" +
		c + " 127.0.0.1:3@13 master - 0 0 4 connected 100-16383\n" + d + " 127.0.0.1:4@14 slave " + c + " 0 0 4 connected\n" +
		"vars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	promoted := m.Find([]byte(d))
	if err := m.Mirror(100, SlotImports, []byte(d), false); err != nil || m.slots.importing[100] != promoted {
		t.Errorf("the import is not noted: %v", err)
	}
	if err := m.Mirror(7, SlotMigrates, []byte(d), true); err != nil || m.slots.migrating[7] != promoted {
		t.Errorf("the migration is not noted: %v", err)
	}
	if err := m.Mirror(7, SlotOwned, []byte(d), false); err != nil || m.OwnerOf(7) == promoted || m.slots.migrating[7] != promoted {
		t.Errorf("a replica has got the slot, or clients are no longer redirected: %v", err)
	}
}

// A master gives slots away even if its own epoch has grown to that of the new owner meanwhile. It does not uphold under the
// new owner's epoch what it knows of the owner's other slots: a third node may have got them.
func TestCededSlotsBelongToTheTarget(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,master - 0 0 6 connected 0-99\n" +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 100-16383\nvars currentEpoch 6 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	var slots slot.Set
	slots.Add(7)
	if err := m.Cede(&slots, []byte(b), 6); err != nil {
		t.Fatal(err)
	}
	if owner := m.OwnerOf(7); owner != m.Find([]byte(b)) {
		t.Errorf("slot 7 belongs to %s after it was given to %s", owner.ID, b)
	}
	if epoch := m.Find([]byte(b)).ConfigEpoch; epoch != 4 {
		t.Errorf("the epoch of the new owner is %d before it has said so", epoch)
	}
}

// A master that loses a slot to another one deletes the keys of this slot only, and it follows nobody while it has
// keys of a slot that it imports: these are on no other master.
func TestMasterKeepsKeysOfSlotsThatItHasNotLost(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000, MovesReplicas: true}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,master - 0 0 3 connected 7 9 [100-<-" + b + "]\n" +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 100-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	for _, s := range []int{7, 9} {
		claims := *m.Find([]byte(b)).slots
		claims.Add(s)
		m.claim(m.Find([]byte(b)), 5, &claims)
		actions := take(m).data
		if len(actions) != 1 || actions[0].Kind != DeleteLost || actions[0].Slots.Len() != 1 || !actions[0].Slots.Has(s) {
			t.Errorf("slot %d is lost: %v", s, actions)
		}
	}
}
