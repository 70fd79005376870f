package slotmove

import (
	"errors"
	"slices"
	"strings"
)

// Member is a node of a cluster with its group of min-sync-replicas, as a Reconciler needs it. The methods may wait.
type Member interface {
	// Term returns whether the node belongs to a group, the epoch in which it is the group's master (0: it is not), and the
	// group's note.
	Term() (on bool, epoch uint64, note string)
	// Note replaces the note if the node is still the master of an epoch. It returns when all later masters will know the note, or
	// with the reason why they may not.
	Note(epoch uint64, text string) (reason string)
	// Protects reports whether the node is the master of a group that can confirm writes.
	Protects() bool
	// IsSoleMember reports whether the node is the master of a group that has no other member.
	IsSoleMember() bool
	// AwaitShown reports whether, within min-sync-timeout, all changes of the data so far are committed, and a lease shows that the node is
	// the master still.
	AwaitShown() bool
	// Opened returns the epoch in which the node is the master and Inherit has succeeded; 0 if there is none, or the server ends.
	Opened() uint64
	// Lock and Unlock enclose each change of the note, together with the change of the node's slots that belongs to it.
	Lock()
	Unlock()
	// Standing returns the slots of the node's shard, as far as the node knows them.
	Standing() *Standing
	// UnderWay returns the names of the node's moves that have not ended.
	UnderWay() []string
	// Serves reports whether the shard of another node serves a slot, as far as this node knows.
	Serves(node string, s int) bool
	// ServedElsewhereSince returns those of some slots that other shards serve under a newer epoch, as far as this node knows.
	ServedElsewhereSince(slots *Slots, epoch uint64) *Slots
	// AskShard sends a request about the outcome of a move to the nodes of a shard. It returns "" if none of them knows the outcome.
	AskShard(shard string, words []string) (answer string)
	// Restore has the node claim slots, if it is a master for the cluster, and go on with the moves key by key that a Ledger names.
	// From then on the node claims under no epoch before that of the Ledger.
	Restore(claim *Slots, book *Ledger) error
}

// Reconciler keeps the Ledger of a Member's group. Unlike the Machine it waits for what it asks, so each call needs a goroutine.
type Reconciler struct{ Member Member }

// ErrDoubt says that the group may or may not have taken slots: its next master knows.
var ErrDoubt = errors.New("The master failed over before its replicas knew of the slots")

// ReasonUnprotected says why a master takes no slots, and what helps.
const ReasonUnprotected = "The target has too few replicas (min-sync-replicas). Start its replicas, or add one with 'kvorum cluster add-node --replica', " +
	"and wait until it has caught up"

var errUnprotected = errors.New(ReasonUnprotected)

const reasonNoLease = "too few members confirm that this node is still the master"

// book returns the Ledger as the node has it now.
func (k Reconciler) book() Ledger {
	_, _, note := k.Member.Term()
	return ParseLedger(note)
}

// change changes the Ledger of an epoch, and returns why it is not known to be changed. The next change may undo one that has failed,
// so nobody builds on a failed change.
func (k Reconciler) change(epoch uint64, edit func(*Ledger)) (reason string) {
	k.Member.Lock()
	defer k.Member.Unlock()
	book := k.book()
	before := book.Text()
	edit(&book)
	if book.Text() == before {
		return ""
	}
	return k.Member.Note(epoch, book.Text())
}

// Inherit brings the new master of an epoch to know the outcome of all earlier moves. It returns the slots that the group has taken,
// which the node claims when it takes over in the cluster, or why the node may not serve yet.
func (k Reconciler) Inherit(epoch uint64) (taken *Slots, reason string) {
	book := k.book()
	own := &k.Member.Standing().Own
	for _, g := range slices.Clone(book.Grants) {
		gone := !Overlap(own, Set(g.Slots)) && !Overlap(Set(book.Taken), Set(g.Slots))
		if !gone {
			answer := k.Member.AskShard(g.Shard, OutcomeRequest(g.Name, g.Slots))
			if gone = strings.HasPrefix(answer, "TAKEN"); !gone && answer != "FREE" {
				return nil, "the master of shard " + g.Shard + " has not said yet whether it has taken the slots " + Text(g.Slots)
			}
		}
		if reason := k.change(epoch, func(b *Ledger) { b.Decide(g.Name, gone) }); reason != "" {
			return nil, reason
		}
		book.Decide(g.Name, gone)
	}
	own = &k.Member.Standing().Own
	if Overlap(own, Set(book.Gone)) {
		return nil, "this node has not heard yet who serves the slots that its group has given away"
	}
	// The waits above may have been long. A sole member, as after a salvage, has no lease, and no successor.
	if book.Text() != "" && !k.Member.IsSoleMember() && !k.Member.AwaitShown() {
		return nil, reasonNoLease
	}
	taken = without(Set(book.Taken), book.Leaving.arrived(k.Member.Serves))
	if k.Member.IsSoleMember() { // the others may have gone on without it, and have given these slots away
		taken = without(taken, k.Member.ServedElsewhereSince(taken, book.Epoch))
	}
	if err := k.Member.Restore(without(taken, own), &book); err != nil {
		return nil, "the slots that the group has taken cannot be claimed: " + err.Error()
	}
	return taken, ""
}

// Follow brings the Ledger up to date with the slots of the master of an epoch, and returns why that is not known to be done.
func (k Reconciler) Follow(epoch uint64) (reason string) {
	return k.change(epoch, func(book *Ledger) {
		underWay := k.Member.UnderWay() // before the slots: a move that has ended has changed them by then
		if now := k.Member.Standing(); now.IsMaster {
			book.Follow(now, underWay, book.Leaving.arrived(k.Member.Serves))
		}
	})
}

// Give notes that slots are about to be granted. It returns why they must not be; "": they may.
func (k Reconciler) Give(g Grant) (reason string) {
	if !k.Member.Protects() { // a master that has lost its disk is a group of its own at first, and would give the slots without keys
		return "The source has too few replicas (min-sync-replicas)"
	}
	if reason = k.change(k.Member.Opened(), func(b *Ledger) { b.Grants = append(b.Grants, g) }); reason != "" {
		return "The replicas of the source do not know of the migration (min-sync-replicas): " + reason
	}
	return ""
}

// Take notes that the group takes the slots of a move, and calls claim when its later masters will know that. It waits for as long as
// the node is the master: until then nobody can tell the outcome.
func (k Reconciler) Take(c *Claim, claim func()) error {
	epoch := k.Member.Opened()
	// The keys must be committed before the note is made: a later master may inherit a note that was never settled.
	if epoch == 0 || !k.Member.Protects() || !k.Member.AwaitShown() {
		return errUnprotected
	}
	k.Member.Lock()
	defer k.Member.Unlock()
	book := k.book()
	book.Take(c.Name.String(), c.Slots)
	book.Epoch = max(k.Member.Standing().Epoch, c.Epoch) + 1
	// The claim has a new epoch for all slots of the node. A master that has been replaced since the note would claim old ones.
	for k.Member.Note(epoch, book.Text()) != "" || !k.Member.AwaitShown() {
		if k.Member.Opened() != epoch {
			return ErrDoubt
		}
	}
	claim()
	return nil
}

// Outcome completes what a node tells the source of a move. Only a master that shows that it still is one may say that the slots were
// not taken.
func (k Reconciler) Outcome(a *CheckOwner, e *OwnerChecked) {
	_, epoch, _ := k.Member.Term() // not Opened: two groups that have granted each other slots would wait for each other
	if epoch == 0 || !k.Member.Protects() {
		e.Doubt = true
		return
	}
	e.Doubt = k.change(epoch, func(b *Ledger) {
		// A new master may not have heard yet that its group gave these slots to the source before.
		e.Owned = e.Owned && !Overlap(a.Slots, b.given()) || slices.Contains(b.Names, a.Name.String())
		b.Checks++
	}) != ""
}

// Open notes that the keys of a slot are about to leave for a node one by one, and calls open when all later masters will know that.
// Otherwise it returns the reason.
func (k Reconciler) Open(s int, to string, open func()) (reason string) {
	return k.changeFirst(func(b *Ledger) { b.Leaving = b.Leaving.With(s, to) }, open)
}

// Assign notes that the group takes a slot by the word of an operator, and calls claim when all later masters will know that.
// Otherwise it returns the reason.
func (k Reconciler) Assign(s int, claim func()) (reason string) {
	var slots Slots
	slots.Add(s)
	return k.changeFirst(func(b *Ledger) { b.take(&slots); b.Epoch = k.Member.Standing().Epoch + 1 }, claim)
}

// changeFirst changes the Ledger, and calls then when the change is settled, before any other change.
func (k Reconciler) changeFirst(edit func(*Ledger), then func()) (reason string) {
	epoch := k.Member.Opened()
	k.Member.Lock()
	defer k.Member.Unlock()
	book := k.book()
	edit(&book)
	if reason = k.Member.Note(epoch, book.Text()); reason != "" {
		return reason
	}
	if k.Member.Protects() && !k.Member.AwaitShown() { // a master without replicas has no lease, and no successor
		return reasonNoLease
	}
	then()
	return ""
}
