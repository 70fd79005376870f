package slotmove

import (
	"errors"
	"testing"

	"kvorum/base/slot"
)

// leader is the master of epoch 1 of a group whose notes are settled at once. It serves no slot.
type leader struct {
	Member
	note       string
	soleMember bool // the group has no other members
	replaced   bool // another master begins as soon as a note is settled
	deposed    bool // the node has found out that it is replaced
}

func (l *leader) Term() (bool, uint64, string)      { return true, 1, l.note }
func (l *leader) Note(_ uint64, text string) string { l.note = text; return "" }
func (l *leader) Protects() bool                    { return !l.soleMember }
func (l *leader) IsSoleMember() bool                { return l.soleMember }
func (l *leader) Lock()                             {}
func (l *leader) Unlock()                           {}
func (l *leader) Standing() *Standing               { return &Standing{IsMaster: true} }

func (l *leader) Opened() uint64 {
	if l.deposed {
		return 0
	}
	return 1
}

func (l *leader) AwaitShown() bool {
	l.deposed = l.replaced && l.note != ""
	return !l.deposed
}

var slotOne = []slot.Range{{First: 1, Last: 1}}

func TestMasterWithoutReplicasGivesNoSlots(t *testing.T) {
	if (Reconciler{&leader{soleMember: true}}).Give(Grant{Slots: slotOne}) == "" {
		t.Error("a master that may have lost its disk gives slots away")
	}
}

func TestReplacedMasterDoesNotClaimWhatItHasNoted(t *testing.T) {
	err := Reconciler{&leader{replaced: true}}.Take(&Claim{Slots: Set(slotOne)}, func() { t.Error("the slot is claimed") })
	if err != ErrDoubt {
		t.Errorf("Take returns %v", err)
	}
}

// A new master takes a slot for its own, which its group has given to the source of the move earlier. The source must keep its keys.
func TestOldKnowledgeOfASlotIsNoOutcome(t *testing.T) {
	for _, book := range []Ledger{{Gone: slotOne}, {Grants: []Grant{{Slots: slotOne}}}} {
		e := OwnerChecked{Owned: true}
		(Reconciler{&leader{note: book.Text()}}).Outcome(&CheckOwner{Slots: Set(slotOne)}, &e)
		if e.Owned {
			t.Errorf("with the ledger %s the move counts as done", book.Text())
		}
	}
}

func TestSlotThatComesBackEndsItsGrant(t *testing.T) {
	book := Ledger{Grants: []Grant{{Name: "out", Slots: slotOne}}}
	book.Take("back", Set(slotOne))
	book.Decide("out", true)
	if len(book.Gone) > 0 || len(book.Taken) == 0 {
		t.Errorf("the ledger is %s", book.Text())
	}
}

func TestReplacedMasterDoesNotClaimAnAssignedSlot(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		claimed := false
		reason := Reconciler{&leader{replaced: replaced}}.Assign(1, func() { claimed = true })
		if claimed == replaced || (reason != "") != replaced {
			t.Errorf("replaced: %t; claimed: %t; reason: %q", replaced, claimed, reason)
		}
	}
}

// successor is a new master whose attempt to claim slots ends with err.
type successor struct {
	leader
	err error
}

func (s *successor) Restore(*Slots, *Ledger) error { return s.err }

// The source has deleted its keys. A master that served without the claim would drop the only copy.
func TestNewMasterDoesNotServeBeforeItsClaimIsSaved(t *testing.T) {
	book := Ledger{Taken: slotOne}
	for _, err := range []error{nil, errors.New("disk full")} {
		taken, reason := Reconciler{&successor{leader{note: book.Text()}, err}}.Inherit(1)
		if serves := reason == ""; serves != (err == nil) || serves && !taken.Has(1) {
			t.Errorf("error %v: the reason is %q", err, reason)
		}
	}
}
