// Package slotmove moves slots between this server and others, as package rules/slotmove decides.
//
//	source: loops ─► snapshot ─► commands ─┐
//	        feed ─► changes of the slots ──┴─► connection ─► a client's session on the target
//
// The source sends commands that every server knows. On the target they run like those of a client, so
// its AOF and its replicas get them in the usual way; only the slots are hidden (keyspace.Hide), which a
// command of its own tells the AOF and the replicas.
//
// The keys of all databases move. A SELECT stands before commands for another database than the one before.
//
// The slots are copied in groups, each from a snapshot of one moment. Between two groups the changes of
// all groups so far are sent. So what waits to be sent is never more than what changes while one group is
// copied, however long the whole move takes.
//
// The machine of package rules/slotmove decides about every step:
//
//	messages, ended actions, time ─► driver.Core, Machine ─► a lane for each connection: data, claims, answers
//
// One mutex guards the machine; nobody holds it while waiting for the data, the disk or a socket.
//
// Goroutines: one for each connection while something is done for it, and one that reads the answers of a target; one
// while a group of slots is copied; one that deletes keys of hidden slots; one that keeps the ledger of min-sync-replicas.
package slotmove

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/engine"
	"kvorum/nodes/driver"
	"kvorum/process"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	rules "kvorum/rules/slotmove"
)

// Node is the node of the cluster that this server is: Driver of nodes/cluster.
type Node interface {
	Read(fn func(m *cluster.Machine, nowMs int64, s cluster.ServerView))
	Change(fn func(m *cluster.Machine) error) error
	ChangeSaved(fn func(m *cluster.Machine) error) (done bool, err error)
}

// Options are what a Mover needs from the server. The functions may be called by any goroutine outside of
// batches.
type Options struct {
	Engine *engine.Engine
	Table  *command.Table
	Clock  *clock.Clock
	Log    *logx.Logger
	Node   Node
	Group  Group
	Guard  func(run func()) // runs a goroutine of the server
	Stop   <-chan struct{}  // closed when the server ends
	// View returns who serves which slot.
	View func() *cluster.View
	// Hold lets requests for own slots wait, until it is called with nil. When it returns, no earlier one
	// runs any more.
	Hold func(slots *slot.Set)
	// Record has the changes of commands recorded, or does not need them any more. No command runs.
	Record func(on bool)
	// Secure returns when the AOF has all changes so far on disk, or there is none, and replicas have them, too. Without
	// all it does only what clients wait for, too (appendfsync always).
	Secure func(all bool)
	// Replicated returns true when the replicas that follow this master have all changes so far, or false after a timeout.
	Replicated func(timeout time.Duration) bool
	// Migrating is told that a move to or from this node begins. A handler calls it.
	Migrating func()
	// SaveDiverged writes commands to a diverged-*.aof file whose name ends with rest. SavesDiverged reports whether such files are wanted.
	SaveDiverged  func(rest string, commands []byte) (name string, err error)
	SavesDiverged func() bool
	// Dial connects to another server.
	Dial func(ctx context.Context, host string, port int, timeout time.Duration) (net.Conn, error)
	// Login returns the name and the password for other servers, "" without one.
	Login func() (user, password string)
	// TimeoutMs returns how long another server may be silent (repl-timeout).
	TimeoutMs func() int64
	// JobsMax returns how many ended moves are remembered (cluster-slot-migration-log-max-len).
	JobsMax func() int
	// LagMax is how many bytes of changes are kept for a target that lags, before its move fails; 0: any number.
	LagMax *atomic.Int64
}

// Mover moves slots. It implements command.MoveHost.
type Mover struct {
	Options

	mu       sync.Mutex // guards the fields below; commands wait for it, so its holder waits for nothing
	machine  *rules.Machine
	core     *driver.Core[rules.ServerView, rules.Event, rules.Action]
	inbound  map[rules.LinkID]*inbound  // connections that other nodes have made because of moves
	accepted rules.LinkID               // number of these connections so far
	barred   int                        // how often a source was kept from changing anything more
	outbound map[rules.LinkID]*outbound // moves from this node that are under way
	stops    rules.Stops
	wanted   *slot.Set      // slots whose requests are to wait; nil: none
	notices  []rules.Notice // lines for the log
	timer    *time.Timer    // calls tick when the machine is due

	owners *cluster.View // the newest that NoteOwners was given; nil before

	recorders int // moves from this node that read the changes of commands; changed while no command runs

	lateView atomic.Bool // for tests: commands learn late who serves which slot, as on a busy machine

	undecided atomic.Value // the last result of the machine's Undecided, for those who must not wait for mu
	running   atomic.Bool  // likewise: a move has not ended

	holdMu sync.Mutex
	held   *slot.Set // slots whose requests wait; guarded by holdMu

	cleaner cleaner
	ledger  ledger
	doubts  doubts
}

// New returns a Mover. Start must be called when the data are loaded, before any other method but Freeze and SetReplica.
func New(o Options) *Mover {
	m := &Mover{
		Options: o, machine: rules.New(),
		inbound: make(map[rules.LinkID]*inbound), outbound: make(map[rules.LinkID]*outbound),
	}
	m.core = driver.New[rules.ServerView, rules.Event, rules.Action](m.machine, world{m}, false)
	m.cleaner.init(m)
	m.ledger.init(m)
	return m
}

// Start deals with what earlier moves have left behind, and lets new ones begin.
func (m *Mover) Start() {
	m.mu.Lock()
	m.timer = time.AfterFunc(0, func() { m.Guard(m.tick) })
	m.mu.Unlock()
	go m.Guard(m.cleaner.run)
	go m.Guard(m.ledger.run)
	m.cleaner.kick()
}

// nowMs returns the machine's time, which begins at 1 because 0 means "never" there.
func (m *Mover) nowMs() int64 { return m.Clock.MonoNs()/clock.NsPerMs + 1 }

// step gives the machine an event.
func (m *Mover) step(e rules.Event) {
	m.mu.Lock()
	m.core.Step(m.nowMs(), e)
	m.unlock()
}

// change calls fn, which may change the machine, and carries out what follows.
func (m *Mover) change(fn func(r *rules.Machine)) {
	m.mu.Lock()
	now := m.nowMs()
	m.core.Change(now, func() { m.machine.Change(now, world{m}.View(), func() { fn(m.machine) }) }, nil)
	m.unlock()
}

// tick lets the machine do what is due.
func (m *Mover) tick() {
	m.mu.Lock()
	m.core.Tick(m.nowMs())
	world{m}.Hasten()
	m.unlock()
}

// unlock gives the mutex back, and writes into the log what the machine has to say.
func (m *Mover) unlock() {
	m.undecided.Store(m.machine.Undecided())
	m.running.Store(m.machine.Conflict() != nil)
	notices := m.notices
	m.notices = nil
	m.mu.Unlock()
	for _, n := range notices {
		m.Log.Log(n.Level, n.Text)
	}
}

// Jobs implements command.MoveHost.
func (m *Mover) Jobs() []rules.Job {
	end := m.Engine.Feed.Offset()
	m.mu.Lock()
	defer m.mu.Unlock()
	jobs := m.machine.Jobs()
	out := make([]rules.Job, len(jobs))
	for i, j := range jobs {
		out[i] = *j
		link, ok := j.Link()
		if x := m.outbound[link]; ok && x != nil {
			out[i].LagBytes = x.lag(end)
		}
	}
	return out
}

// Exports implements command.MoveHost.
func (m *Mover) Exports(s int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.machine.Exports(s)
}

// Running reports whether a move to or from this node has not ended. It does not wait. Any goroutine.
func (m *Mover) Running() bool { return m.running.Load() }

// Conflict implements command.MoveHost.
func (m *Mover) Conflict() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.machine.Conflict()
}

// Prevent implements command.MoveHost.
func (m *Mover) Prevent(what string, on bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch what {
	case "prevent-pause":
		m.stops.Pause = on
	case "prevent-failover":
		m.stops.Take = on
	case "delay-failover":
		m.stops.Late = on
	case "delay-view":
		m.lateView.Store(on)
	default:
		return false
	}
	return true
}

// lateView is a delay that tests can order.
const lateView = 20 * time.Millisecond

// DelayView waits before commands learn who serves which slot, if a test wants this.
func (m *Mover) DelayView() {
	if m.lateView.Load() {
		time.Sleep(lateView)
	}
}

// record has the changes of commands recorded for one more move from this node, or one less. No command
// runs.
func (m *Mover) record(on bool) {
	if on {
		m.recorders++
	} else {
		m.recorders--
	}
	m.Record(m.recorders > 0)
}

// useHolds returns when exactly the requests wait that the machine wants to wait.
func (m *Mover) useHolds() {
	m.holdMu.Lock()
	defer m.holdMu.Unlock()
	m.mu.Lock()
	wanted := m.wanted
	m.mu.Unlock()
	if wanted != m.held {
		m.held = wanted
		m.Hold(wanted)
	}
}

// newName returns a random name for a move.
func newName() bus.ID {
	id, _ := bus.ParseID(process.NewID()) // always has the form of an ID
	return id
}

// self returns the ID of this node.
func (m *Mover) self() (id bus.ID) {
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) { id = c.Self().ID })
	return id
}

// Begin implements command.MoveHost.
func (m *Mover) Begin(orders []rules.Order) error {
	self := m.self()
	m.change(func(r *rules.Machine) {
		for _, o := range orders {
			r.Begin(newName(), self, o)
		}
	})
	m.Migrating()
	return nil
}

// Cancel implements command.MoveHost.
func (m *Mover) Cancel() (err error) {
	m.change(func(r *rules.Machine) { err = r.Cancel() })
	return err
}

// Interrupt ends all moves to and from this node that can still be given up, because the server is about
// to change its role or to keep its data as they are. When it returns, no other node changes data here.
func (m *Mover) Interrupt(reason string) {
	m.mu.Lock()
	barred := m.barred
	m.core.Step(m.nowMs(), rules.Interrupted{Reason: reason})
	barred = m.barred - barred
	m.unlock()
	if barred > 0 {
		m.Engine.Exclusive(func() {}) // commands of the sources that run now are done afterwards
	}
}

// NoteOwners ends the moves to this node whose source has lost the slots since the last call.
func (m *Mover) NoteOwners(v *cluster.View) {
	in := func(v *cluster.View) func(int) bus.ID {
		return func(s int) (id bus.ID) {
			if owner := v.Owner(s); owner != nil {
				id = owner.ID
			}
			return id
		}
	}
	m.change(func(r *rules.Machine) {
		was := cmp.Or(m.owners, v)
		if was.Number <= v.Number {
			m.owners = v
			r.NoteOwners(in(was), in(v))
		}
	})
}

// ended reports whether the server is about to end.
func (m *Mover) ended() bool {
	select {
	case <-m.Stop:
		return true
	default:
		return false
	}
}
