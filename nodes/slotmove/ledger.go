package slotmove

import (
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
	// Term, Note, Protects, IsSoleMember and AwaitShown are those of rules.Member.
	Term() (on bool, epoch uint64, note string)
	Note(epoch uint64, text string) (reason string)
	Protects() bool
	IsSoleMember() bool
	AwaitShown() bool
	// Name returns the name of the group. The epochs of another group count from 1 again.
	Name() string
	// Open says that the node may serve its slots in an epoch, or with epoch 0, why it may not yet.
	Open(epoch uint64, reason string)
}

// ledgerPollInterval is the time between two checks of a ledger that is not in order.
const ledgerPollInterval = 50 * time.Millisecond

// unnotedMs is how long the ledger may take to reach a replica after the stream has told it of an open slot.
const unnotedMs = 2000

// ledger is the node as the rules.Reconciler of its group's ledger needs it. It implements rules.Member.
type ledger struct {
	Group
	sync.Mutex
	m          *Mover
	reconciler rules.Reconciler
	wake       chan struct{}
	open       atomic.Pointer[opening]

	// Only run uses the following fields.
	swept     uint64   // epoch in which the cleaner was told of the spent slots
	unnoted   slot.Set // on a replica: open slots that the ledger lacks
	unnotedAt int64    // time since which unnoted has not changed
}

// opening says that the ledger of an epoch is in order.
type opening struct {
	group string
	epoch uint64
	taken *slot.Set // slots that the node claims when it takes over
}

func (l *ledger) init(m *Mover) {
	l.Group, l.m, l.reconciler, l.wake = m.Group, m, rules.Reconciler{Member: l}, make(chan struct{}, 1)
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
		if _, epoch, _ := m.Group.Term(); epoch == o.epoch && m.Group.Name() == o.group {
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
		again = nil
		if !l.reconcile() {
			again = time.After(ledgerPollInterval)
		}
	}
}

// reconcile does what the ledger needs, and reports whether it is in order.
func (l *ledger) reconcile() bool {
	group := l.Name()
	on, epoch, note := l.Term()
	if epoch == 0 {
		l.m.doubts.keep(nil)
		return !on || l.closeUnnoted(note)
	}
	if l.Opened() != epoch {
		taken, reason := l.reconciler.Inherit(epoch)
		if reason != "" {
			l.Open(0, reason)
			return false
		}
		if epoch > 1 { // the first epoch is that of a founder, which has no predecessor
			l.m.doubts.add(l.Standing().Leaving.Slots())
		}
		l.swept = 0
		l.open.Store(&opening{group, epoch, taken})
		l.Open(epoch, "")
	}
	swept := l.sweep(epoch)
	return l.follow(epoch) == "" && swept
}

// closeUnnoted lets a replica forget open slots that the ledger has lacked for a while, and reports whether there are none. A master
// that fails right after CLUSTER SETSLOT may start without the slot, and would never tell its replicas that the move is over.
func (l *ledger) closeUnnoted(note string) bool {
	now, book := l.Standing(), rules.ParseLedger(note)
	var unnoted slot.Set
	if !now.IsMaster {
		unnoted = *book.Unnoted(now)
	}
	if unnoted != l.unnoted {
		l.unnoted, l.unnotedAt = unnoted, l.m.nowMs()
	}
	if unnoted.Len() > 0 && l.m.nowMs()-l.unnotedAt >= unnotedMs {
		_ = l.m.Node.Change(func(c *cluster.Machine) (err error) { // after an error the node is a master, and notes its slots itself
			for s := unnoted.Next(0); s < slot.Count && err == nil; s = unnoted.Next(s + 1) {
				err = c.Mirror(s, cluster.SlotStable, nil, false)
			}
			return err
		})
	}
	return unnoted.Len() == 0
}

// sweep has the keys deleted that an earlier master has moved away and not deleted any more. It reports false as long as this node
// must not change the data. If such keys stayed, a repair would bring those back that clients have deleted at the target.
func (l *ledger) sweep(epoch uint64) bool {
	if l.swept == epoch {
		return true
	}
	if l.m.View().Replica || l.m.cleaner.isReplica() {
		return false
	}
	_, _, note := l.Term()
	if spent := rules.ParseLedger(note).Spent; len(spent) > 0 {
		l.m.cleaner.lose(rules.Set(spent), true)
	}
	l.swept = epoch
	return true
}

// follow brings the ledger and the doubts up to date with the node's slots, and returns why the ledger is not known to be so.
func (l *ledger) follow(epoch uint64) (reason string) {
	l.m.doubts.keep(func() *slot.Set { return l.Standing().Leaving.Slots() })
	return l.reconciler.Follow(epoch)
}

// Opened implements rules.Member.
func (l *ledger) Opened() uint64 {
	if l.m.ended() {
		return 0
	}
	epoch, _ := l.m.Opening()
	return epoch
}

// Standing implements rules.Member.
func (l *ledger) Standing() *rules.Standing {
	var now rules.Standing
	var leaving, coming map[bus.ID]*slot.Set
	l.m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) {
		now.Own, now.IsMaster, now.Epoch = *c.ShardSlots(), !c.Self().IsReplica(), c.NewestEpoch()
		leaving, coming = c.OpenSlots()
	})
	now.Leaving, now.Coming = passages(leaving), passages(coming)
	return &now
}

func passages(byNode map[bus.ID]*slot.Set) rules.Passages {
	p := make(rules.Passages, len(byNode))
	for id, slots := range byNode {
		p[id.String()] = slots.Ranges()
	}
	return p
}

// UnderWay implements rules.Member.
func (l *ledger) UnderWay() (names []string) {
	for _, j := range l.m.Jobs() {
		if !j.State.Ended() {
			names = append(names, j.Name.String())
		}
	}
	return names
}

// Serves implements rules.Member.
func (l *ledger) Serves(node string, s int) (yes bool) {
	l.m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) { yes = c.ServedByShardOf(s, []byte(node)) })
	return yes
}

// ServedElsewhereSince implements rules.Member.
func (l *ledger) ServedElsewhereSince(slots *slot.Set, epoch uint64) *slot.Set {
	served := new(slot.Set)
	l.m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) {
		for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
			if c.ServedElsewhereSince(s, epoch) {
				served.Add(s)
			}
		}
	})
	return served
}

// AskShard implements rules.Member.
func (l *ledger) AskShard(shard string, words []string) string {
	id, _ := bus.ParseID(shard) // nobody has the zero ID
	return l.m.askShard(id, words)
}

// Restore implements rules.Member.
func (l *ledger) Restore(claim *slot.Set, book *rules.Ledger) error {
	if claim.Len()+len(book.Leaving)+len(book.Coming)+len(book.Spent) == 0 && book.Epoch == 0 {
		return nil
	}
	restore := func(c *cluster.Machine) error {
		c.Restore(claim, book.Epoch)
		c.EndImports(rules.Set(book.Spent)) // a node that starts with keys of another one's slots imports them
		book.Leaving.Each(func(s int, node string) { c.Reopen(s, cluster.SlotMigrates, []byte(node)) })
		book.Coming.Each(func(s int, node string) { c.Reopen(s, cluster.SlotImports, []byte(node)) })
		return nil
	}
	if claim.Len() == 0 {
		return l.m.Node.Change(restore)
	}
	_, err := l.m.Node.ChangeSaved(restore)
	return err
}

// give notes that the slots of a move are about to be granted. It returns why they must not be; "": they may.
func (l *ledger) give(j *rules.Job) (reason string) {
	if on, _, _ := l.Term(); !on {
		return ""
	}
	return l.reconciler.Give(rules.Grant{Name: j.Name.String(), Shard: l.m.shardOf(j.Target).String(), Slots: j.Slots})
}

// NoteFirst implements command.MoveHost.
func (m *Mover) NoteFirst(s int, to []byte, change func(*cluster.Machine) error) (reason string, err error) {
	defer m.ledger.kick() // the ledger forgets a change that was not made
	apply := func() { err = m.Node.Change(change) }
	if to == nil {
		reason = m.ledger.reconciler.Assign(s, apply)
	} else {
		reason = m.ledger.reconciler.Open(s, string(to), apply)
	}
	return reason, err
}

// NoteSlots implements command.MoveHost.
func (m *Mover) NoteSlots() (reason string) {
	if epoch := m.ledger.Opened(); epoch != 0 {
		return m.ledger.follow(epoch)
	}
	return "" // the node confirms nothing before it has opened, and then notes its slots
}

// askShard asks the nodes of a shard for the outcome of a move, until one knows it. The master of the shard's group may still be a
// replica for the cluster. It returns "" if none does.
func (m *Mover) askShard(shard bus.ID, words []string) (answer string) {
	var nodes []bus.ID
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) { nodes = c.ShardNodes(shard) })
	for _, id := range nodes {
		if answer = m.askOutcome(id, words, answerWithin); answer != "" && answer != "WAIT" {
			return answer
		}
	}
	return ""
}
