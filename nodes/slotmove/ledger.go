package slotmove

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/slot"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// Group is the group of a node with min-sync-replicas. Any goroutine may call its methods.
type Group interface {
	// Term returns whether the node belongs to a group, the epoch in which it is the group's master (0: it is not), and the
	// group's note.
	Term() (on bool, epoch uint64, note string)
	// Note replaces the note if the node is still the master of an epoch. It returns when all later masters will know the note, or
	// with the reason why they may not.
	Note(epoch uint64, text string) (reason string)
	// Protects reports whether the node is the master of a group that can confirm writes.
	Protects() bool
	// Open says that the node may serve its slots in an epoch, or with epoch 0, why it may not yet.
	Open(epoch uint64, reason string)
}

// ledgerLook is the time between two looks at a ledger that is not in order.
const ledgerLook = 50 * time.Millisecond

// errDoubt says that the group may or may not have taken slots: its next master knows.
var errDoubt = errors.New("The master has been replaced before its replicas knew of the slots")

// ledger keeps the rules.Ledger of the node's group.
type ledger struct {
	m    *Mover
	wake chan struct{}
	open atomic.Pointer[opening]
	mu   sync.Mutex // held while the note is changed, and until the node's slots fit the change
}

// opening says that the ledger of an epoch is in order.
type opening struct {
	epoch uint64
	taken *slot.Set // slots that the node claims when it takes over
}

// kick has the ledger looked at soon.
func (l *ledger) kick() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// GroupChanged says that the node's role in its group may have changed.
func (m *Mover) GroupChanged() { m.ledger.kick() }

// Opening returns the epoch in which the node is the master of its group and may serve slots, 0 if there is none, and the slots that
// the group has taken. Any goroutine.
func (m *Mover) Opening() (epoch uint64, taken *slot.Set) {
	if o := m.ledger.open.Load(); o != nil {
		if _, epoch, _ := m.Group.Term(); epoch == o.epoch {
			return epoch, o.taken
		}
	}
	return 0, nil
}

// run is the goroutine that keeps the ledger in order.
func (l *ledger) run() {
	var again <-chan time.Time
	for {
		select {
		case <-l.m.Stop:
			return
		case <-l.wake:
		case <-again:
		}
		if again = nil; !l.look() {
			again = time.After(ledgerLook)
		}
	}
}

// look does what the ledger needs, and reports whether it is in order.
func (l *ledger) look() bool {
	m := l.m
	_, epoch, note := m.Group.Term()
	if epoch == 0 {
		return true
	}
	if open, _ := m.Opening(); open != epoch {
		reason := l.inherit(epoch, rules.ParseLedger(note))
		if reason != "" {
			m.Group.Open(0, reason)
			return false
		}
	}
	return l.change(epoch, func(book *rules.Ledger) {
		jobs := m.Jobs() // before the slots: a move that has ended has changed them by then
		if own, isMaster := m.shardSlots(); isMaster {
			book.Follow(&own, func(name string) bool {
				return slices.ContainsFunc(jobs, func(j rules.Job) bool { return j.Name.String() == name && !j.State.Ended() })
			})
		}
	}) == ""
}

// change changes the ledger of an epoch, and returns why it is not known to be changed. The next change may undo one that has failed,
// so nobody builds on a failed change.
func (l *ledger) change(epoch uint64, edit func(*rules.Ledger)) (reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, _, note := l.m.Group.Term()
	book := rules.ParseLedger(note)
	if edit(&book); book.Text() == note {
		return ""
	}
	return l.m.Group.Note(epoch, book.Text())
}

// shardSlots returns the slots that this node's shard serves as far as the node knows, and whether the node is their master.
func (m *Mover) shardSlots() (slots slot.Set, isMaster bool) {
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.Sight) {
		slots, isMaster = *c.ShardSlots(), !c.Self().IsReplica()
	})
	return slots, isMaster
}

// inherit brings a new master to know the outcome of all earlier moves, and lets it serve. It returns why that has to wait.
func (l *ledger) inherit(epoch uint64, book rules.Ledger) (reason string) {
	m := l.m
	own, _ := m.shardSlots()
	for _, g := range book.Grants {
		taken := !rules.Overlap(&own, rules.Set(g.Slots)) && !rules.Overlap(rules.Set(book.Taken), rules.Set(g.Slots))
		if !taken {
			shard, _ := bus.ParseID(g.Shard) // nobody has the zero ID
			answer := m.askShard(shard, rules.OutcomeRequest(g.Name, g.Slots))
			if taken = strings.HasPrefix(answer, "TAKEN"); !taken && answer != "FREE" {
				return "the master of shard " + g.Shard + " has not said yet whether it has taken the slots " + rules.Text(g.Slots)
			}
		}
		if reason := l.change(epoch, func(b *rules.Ledger) { b.Decide(g.Name, taken) }); reason != "" {
			return reason
		}
		book.Decide(g.Name, taken)
	}
	own, isMaster := m.shardSlots()
	if rules.Overlap(&own, rules.Set(book.Gone)) {
		return "this node has not heard yet who serves the slots that its group has given away"
	}
	if lacking := book.Lacking(&own); isMaster && lacking.Len() > 0 {
		if _, err := m.Node.ChangeSaved(func(c *cluster.Machine) error { c.ClaimSlots(lacking, 0); return nil }); err != nil {
			return "the slots that the group has taken cannot be claimed: " + err.Error()
		}
	}
	l.open.Store(&opening{epoch, rules.Set(book.Taken)})
	m.Group.Open(epoch, "")
	return ""
}

// give notes that slots are about to be granted to a node. It returns why they must not be; "": they may.
func (l *ledger) give(name bus.ID, slots *slot.Set, target bus.ID) (reason string) {
	m := l.m
	if on, _, _ := m.Group.Term(); !on {
		return ""
	}
	epoch, _ := m.Opening()
	grant := rules.Grant{Name: name.String(), Shard: m.shardOf(target).String(), Slots: slots.Ranges()}
	if reason = l.change(epoch, func(b *rules.Ledger) { b.Grants = append(b.Grants, grant) }); reason != "" {
		return "The replicas of the source do not know of the move (min-sync-replicas): " + reason
	}
	return ""
}

// take notes that the group takes slots, and calls claim when its later masters will know that. It waits for as long as the node is
// the master: until then nobody can tell the outcome.
func (l *ledger) take(name bus.ID, slots *slot.Set, claim func()) error {
	m := l.m
	epoch, _ := m.Opening()
	if epoch == 0 || !m.Group.Protects() {
		return errors.New("The target has too few replicas (min-sync-replicas)")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	_, _, note := m.Group.Term()
	book := rules.ParseLedger(note)
	book.Take(name.String(), slots)
	for m.Group.Note(epoch, book.Text()) != "" {
		if now, _ := m.Opening(); now != epoch || m.ended() {
			return errDoubt
		}
	}
	claim()
	return nil
}

// outcome completes what a node of a group tells the source of a move. Only a master that shows that it still is one may say that the
// slots were not taken.
func (l *ledger) outcome(name bus.ID, e *rules.Looked) {
	m := l.m
	_, epoch, _ := m.Group.Term() // not Opening: two groups that have granted each other slots would wait for each other
	if epoch == 0 || !m.Group.Protects() {
		e.Doubt = true
		return
	}
	e.Doubt = l.change(epoch, func(b *rules.Ledger) {
		e.Owned = e.Owned || slices.Contains(b.Names, name.String())
		b.Checks++
	}) != ""
}

// askShard asks the nodes of a shard for the outcome of a move, until one knows it. The master of the shard's group may still be a
// replica for the cluster. It returns "" if none does.
func (m *Mover) askShard(shard bus.ID, words []string) (answer string) {
	var nodes []bus.ID
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.Sight) { nodes = c.ShardNodes(shard) })
	for _, id := range nodes {
		if answer = m.askOutcome(id, words, answerWithin); answer != "" && answer != "WAIT" {
			return answer
		}
	}
	return ""
}
