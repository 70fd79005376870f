package plan

import (
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// Keys that clients do not see become visible, although clients may have deleted them.
const (
	RevivesKeys         Kind = "risk.collect" // they move to the owner of their slots
	RevivesKeysOfTarget Kind = "risk.revive"  // their slots move to them
)

// SettledSlots returns the slots that exactly one master serves and none migrates. Their keys on other masters are misplaced: no
// client is sent there, even if such a master marks the slot as importing. masters has the line of each about itself.
func SettledSlots(masters []nodetable.Node) *slot.Set {
	var settled, disputed slot.Set
	for _, m := range masters {
		for i := range settled {
			disputed[i] |= settled[i] & m.Slots[i]
		}
		settled.AddAll(&m.Slots)
		for _, open := range m.Migrating {
			disputed.Add(open.Slot)
		}
	}
	for i := range settled {
		settled[i] &^= disputed[i]
	}
	return &settled
}

// Collection returns the risk of moving the keys that a master holds in some settled slots to their owners.
func Collection(holder string, slots *slot.Set) Finding {
	return Finding{Kind: RevivesKeys, Args: []any{RangesText(slots), holder}, Grave: true}
}

// Revival returns the risk of giving a master slots of which it has some keys already.
func Revival(target string, keys int64) Finding {
	return Finding{Kind: RevivesKeysOfTarget, Args: []any{target, keys}, Grave: true}
}
