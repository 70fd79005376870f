package slotmove

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/engine"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

const (
	deleteAtOnce = 100         // keys that one command deletes
	saveAgain    = time.Second // pause before another attempt to save who serves lost slots
)

// cleaner deletes the keys of slots that other nodes serve. It deals with every hidden slot in the same
// way, whatever has hidden it: a move to another node that has succeeded, one from another node that has
// failed, or a crash during either.
//
//	hidden slot that a move brings    left alone
//	hidden slot that this node serves shown
//	hidden slot of another node       keys deleted, then shown
//	hidden slot of the failed master  shown, then as a claimed slot: its keys may be the last ones
//	hidden slot that nobody serves    left alone: its keys may be the last ones
//
// Slots that other nodes have claimed are not hidden: rules.Lost says what becomes of their keys.
//
// The data of a replica are its master's: there the cleaner changes nothing. Nor does it while the data are
// frozen.
type cleaner struct {
	m    *Mover
	wake chan struct{}

	follows atomic.Bool // the server was a replica in the last View that commands have got
	still   atomic.Bool // frozen is not 0

	predecessors map[bus.ID]*predecessor // only for run

	lostMu     sync.Mutex
	lost       slot.Set // slots that other nodes have claimed, or have got by a move; guarded by lostMu
	given      slot.Set // slots of lost and inProgress that a move has brought to their new owner with all keys; guarded by lostMu
	inProgress slot.Set // slots that the cleaner has taken from lost and deals with now; guarded by lostMu

	mu      sync.Mutex // guards the fields below; held while the cleaner changes data
	work    *engine.Worker
	named   *command.Session
	replica bool          // the server is a replica, or is about to become one
	frozen  uint32        // reasons for which the data must not change now
	changed chan struct{} // closed and replaced when replica or frozen changes
}

func (cl *cleaner) init(m *Mover) {
	cl.m, cl.wake, cl.changed = m, make(chan struct{}, 1), make(chan struct{})
	cl.predecessors = map[bus.ID]*predecessor{}
}

// kick has the cleaner look at the hidden slots soon.
func (cl *cleaner) kick() {
	select {
	case cl.wake <- struct{}{}:
	default:
	}
}

// DeleteLost deletes the keys of slots that other nodes have claimed, if these have the keys.
func (m *Mover) DeleteLost(slots *slot.Set) { m.cleaner.lose(slots, false) }

// DeleteCopies deletes the keys of slots that other nodes serve, whether these have the keys or not. It may be called before Start.
func (m *Mover) DeleteCopies(slots *slot.Set) { m.cleaner.lose(slots, true) }

// lose has the cleaner deal with the keys of slots that belong to other nodes. given says that their new owner
// has got all keys by a move.
func (cl *cleaner) lose(slots *slot.Set, given bool) {
	cl.lostMu.Lock()
	for i := range slots {
		cl.lost[i] |= slots[i]
		if given {
			cl.given[i] |= slots[i]
		}
	}
	cl.lostMu.Unlock()
	cl.kick()
}

// take returns the lost slots, and those of them that were given away with all keys. end follows.
func (cl *cleaner) take() (lost, given slot.Set) {
	cl.lostMu.Lock()
	defer cl.lostMu.Unlock()
	lost, given = cl.lost, cl.given
	cl.inProgress = lost
	cl.lost, cl.given = slot.Set{}, slot.Set{}
	return lost, given
}

// end says what is left of the slots that take has returned.
func (cl *cleaner) end(left, given *slot.Set) {
	cl.lostMu.Lock()
	defer cl.lostMu.Unlock()
	for i := range left {
		cl.lost[i] |= left[i]
		cl.given[i] |= left[i] & given[i]
	}
	cl.inProgress = slot.Set{}
}

// owes reports whether some of the slots still have keys that are to be deleted.
func (cl *cleaner) owes(slots *slot.Set) bool {
	if hidden := cl.m.Engine.KS.Hidden(); hidden != nil && rules.Overlap(hidden, slots) {
		return true
	}
	cl.lostMu.Lock()
	defer cl.lostMu.Unlock()
	return rules.Overlap(&cl.lost, slots) || rules.Overlap(&cl.inProgress, slots)
}

// CheckSlots deals with lost and hidden slots after a change of who serves which slot. A replica that has become a master may have
// keys of slots that its old master has lost, and has not deleted any more. On a master that has become a replica, the failed moves
// end, whose cleaning the failover has interrupted.
func (m *Mover) CheckSlots() {
	m.ledger.kick()
	isReplica := m.View().Replica
	wasReplica := m.cleaner.follows.Swap(isReplica)
	if wasReplica && !isReplica {
		m.cleaner.lose(&allSlots, false)
	} else if isReplica != wasReplica || m.cleaner.owes(&allSlots) {
		m.cleaner.kick()
	}
}

// allSlots has every slot. Nobody changes it.
var allSlots = *rules.Set([]slot.Range{{First: 0, Last: slot.Count - 1}})

// do executes a command that cannot fail. It reports whether the command was executed.
func (cl *cleaner) do(db int, args ...[]byte) bool {
	return cl.whenThawed(func() { cl.execute(db, args...) })
}

// ask executes a command of no client in a database, and returns the reply. done is as for whenThawed.
func (cl *cleaner) ask(db int, args ...[]byte) (reply []byte, done bool) {
	done = cl.whenThawed(func() { reply = cl.execute(db, args...) })
	return reply, done
}

// whenThawed calls f under mu as soon as the data may change. It reports false, and does nothing, on a replica and when the server ends.
func (cl *cleaner) whenThawed(f func()) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for cl.frozen != 0 && !cl.replica {
		changed, ended := cl.changed, false
		cl.mu.Unlock()
		select {
		case <-changed:
		case <-cl.m.Stop:
			ended = true
		}
		cl.mu.Lock()
		if ended {
			return false
		}
	}
	if !cl.replica {
		f()
	}
	return !cl.replica
}

// execute executes a command of no client in a database. The caller holds mu.
func (cl *cleaner) execute(db int, args ...[]byte) (reply []byte) {
	cl.turnTo(db)
	return cl.work.Do(cl.named, args...)
}

// turnTo prepares work and named for a database. The caller holds mu.
func (cl *cleaner) turnTo(db int) {
	if cl.work == nil {
		cl.work, cl.named = cl.m.Engine.NewWorker(), cl.m.Engine.NewInternal()
		cl.named.Flags |= command.RemovesCopies
	}
	cl.named.DB = cl.m.Engine.KS.DB(db)
}

// isReplica reports whether the data are those of a master.
func (cl *cleaner) isReplica() bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.replica
}

// SetReplica says whether this server is a replica. It is called before the server becomes one: when it
// returns, the Mover does not change data any more.
func (m *Mover) SetReplica(on bool) {
	m.cleaner.change(func(cl *cleaner) { cl.replica = on })
	m.cleaner.kick()
}

// Freeze keeps the Mover from changing data for one more reason, a bit that the caller chooses. When it returns, no
// such change is under way.
func (m *Mover) Freeze(why uint32) { m.cleaner.change(func(cl *cleaner) { cl.frozen |= why }) }

// Thaw ends Freeze for a reason.
func (m *Mover) Thaw(why uint32) { m.cleaner.change(func(cl *cleaner) { cl.frozen &^= why }) }

// change sets whether the cleaner may change data, while it changes none.
func (cl *cleaner) change(set func(cl *cleaner)) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	set(cl)
	cl.still.Store(cl.frozen != 0)
	close(cl.changed)
	cl.changed = make(chan struct{})
}

// Close gives back what the Mover has when the server has ended.
func (m *Mover) Close() {
	m.cleaner.mu.Lock()
	defer m.cleaner.mu.Unlock()
	if m.cleaner.work != nil {
		m.cleaner.work.Close()
		m.cleaner.work = nil
	}
}

// hide hides slots or shows them, here, in the AOF and on the replicas.
func (cl *cleaner) hide(slots *slot.Set, on bool) {
	if *slots != (slot.Set{}) {
		cl.do(0, marker(slots, on)...)
	}
}

// marker returns the command that hides slots or shows them.
func marker(slots *slot.Set, on bool) [][]byte {
	words := [][]byte{[]byte(command.SlotsMarker), []byte("SHOW")}
	if on {
		words[1] = []byte("HIDE")
	}
	for _, w := range rules.Words(slots.Ranges()) {
		words = append(words, []byte(w))
	}
	return words
}

// veiled returns the hidden slots whose keys clients must see before commands use a View.
func (m *Mover) veiled(v *cluster.View) (slots slot.Set) {
	if hidden := m.Engine.KS.Hidden(); hidden != nil {
		moves := m.moves()
		slots = rules.Veiled(v, hidden, &moves)
	}
	return slots
}

// Veils reports whether Reveal has something to do before commands use a View.
func (m *Mover) Veils(v *cluster.View) bool { return m.veiled(v) != slot.Set{} }

// Reveal shows the keys of hidden slots that a View gives to this node, and is called before commands use the View. If the target
// of a move has failed right after it had taken the slots, they are still hidden on the replica that takes over. While the data
// are frozen Reveal does nothing, and the cleaner shows the keys later.
func (m *Mover) Reveal(v *cluster.View) {
	slots, cl := m.veiled(v), &m.cleaner
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if slots != (slot.Set{}) && cl.frozen == 0 && !cl.replica {
		cl.execute(0, marker(&slots, false)...)
	}
}

// firstUsed returns the first of the slots that has keys, -1 if none has. count is SlotLen of one database, or of all.
func (m *Mover) firstUsed(slots *slot.Set, count func(s int) int) int {
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		if m.slotLen(s, count) > 0 {
			return s
		}
	}
	return -1
}

// slotLen returns the number of keys of a slot. count is SlotLen of one database, or of all.
func (m *Mover) slotLen(s int, count func(s int) int) int {
	m.Engine.KS.Lock(s % keyspace.ShardCount)
	defer m.Engine.KS.Unlock(s % keyspace.ShardCount)
	return count(s)
}

// run is the goroutine of the cleaner.
func (cl *cleaner) run() {
	cl.whenThawed(func() {}) // a restarted master may still get other data from its replicas
	for {
		select {
		case <-cl.m.Stop:
			return
		case <-cl.wake:
		}
		cl.clean()
	}
}

// clean does what the cleaner is for, once.
func (cl *cleaner) clean() {
	l := rules.Lost{}
	l.Slots, l.Given = cl.take()
	l.View = cl.m.View()          // knows who has got the lost slots
	failed := cl.m.moves().Failed // their slots are hidden by now
	if hidden := cl.m.Engine.KS.Hidden(); hidden != nil {
		l.Hidden = *hidden
	}
	l.Moves = cl.m.moves()
	if l.View.Replica { // a replica loses the keys when its master deletes them
		cl.end(&slot.Set{}, &l.Given)
		cl.reportCleaned(failed)
		return
	}
	c := l.Chores(func(s int) bool { return cl.m.slotLen(s, cl.m.Engine.KS.SlotLen) > 0 })
	defer func() { cl.end(&c.Later, &l.Given) }()
	cl.hide(&c.Show, false)
	if c.MustBeSaved() {
		if _, err := cl.m.Node.ChangeSaved(func(*cluster.Machine) error { return nil }); err != nil { // an error has been logged
			c.Postpone(&l.Slots)
			time.AfterFunc(saveAgain, cl.kick)
		}
	}
	cl.hide(&c.Hide, true)
	for s := c.Delete.Next(0); s < slot.Count; s = c.Delete.Next(s + 1) {
		for db := range cl.m.Engine.KS.DBCount() {
			if !cl.delete(db, s) {
				return
			}
		}
	}
	cl.hide(&c.Delete, false)
	cl.reportCleaned(failed)
	cl.compare(l.View, &c.Compare, &c.Later)
}

// moves returns what moves have left to do for the cleaner.
func (m *Mover) moves() rules.Pending {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.machine.Pending()
}

// reportCleaned says that the keys of moves that have failed are deleted.
func (cl *cleaner) reportCleaned(links []rules.LinkID) {
	if len(links) > 0 {
		cl.m.step(rules.Cleaned{Links: links})
	}
}

// delete deletes the keys of a slot in a database, some at a time. It reports false if the server ends meanwhile,
// becomes a replica, or serves the slot.
func (cl *cleaner) delete(db, s int) bool {
	ks := cl.m.Engine.KS
	for !cl.m.ended() && !cl.serves(s) {
		request := [][]byte{[]byte("UNLINK")}
		ks.Lock(s % keyspace.ShardCount)
		ks.DB(db).ScanSlot(s, func(e keyspace.Entry) bool {
			request = append(request, append([]byte(nil), object.Key(e.Rec)...))
			return len(request) <= deleteAtOnce
		})
		ks.Unlock(s % keyspace.ShardCount)
		if len(request) == 1 {
			return true
		}
		if !cl.do(db, request...) {
			return false
		}
		runtime.Gosched()
	}
	return false
}

// serves reports whether this node serves a slot.
func (cl *cleaner) serves(s int) bool {
	v := cl.m.View()
	return v.Owner(s) == v.Self
}
