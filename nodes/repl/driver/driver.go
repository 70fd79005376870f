// Package driver carries out the decisions of the machine in package repl. It owns the machine and
// the connection to the master. A Node, which is the server, does everything else.
//
//	commands, connections of replicas ─► Post ─► queue ─► Core, machine ─► todo ─► Node
//	link: bytes from the master ─────────┘         ▲                        │
//	                                               └──── results, first ────┘
//
// Actions may take long: data are replaced when no command runs, and a link has ended when its
// goroutine has. The machine hears of the next event only when all actions are done. If it went on
// meanwhile, it would decide by a stream that its own actions are about to change: it would take, for
// instance, the end of the old data for that of the new ones. Clients, connections of replicas and the
// link have goroutines of their own, so they go on meanwhile.
//
// Goroutines: run, which lets the machine decide and carries out the actions in order; and one
// goroutine for the link to the master, while there is a link. When run closes the link it waits for
// the link's goroutine. So this goroutine must never wait for anything that closing the link does
// not end.
//
// Any goroutine may call Post, Ask and Change. Call and Sync wait for the actions, so a goroutine must not
// call them inside a batch of the engine or while it holds a lock. Methods of Node are called by
// run, or by the link's goroutine where their docs say so; they may wait for exclusive access to
// the data.
//
// I1: actions are carried out one at a time, in the order of the machine. I2: after Hangup and EndLink
// neither the Node nor the machine gets anything more from the closed connection.
package driver

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/nodes/driver"
	"kvorum/rules/repl"
)

// Node is the server as replication sees it.
type Node interface {
	// View returns the state of the stream.
	View() repl.View
	// Refresh is called after each event, when everything that follows from it has been carried out, and at least every
	// two seconds.
	Refresh()
	// NowMs returns a monotonic time in milliseconds.
	NowMs() int64
	Log(level logx.Level, text string)

	// Reply, Refuse, Stream and Drop carry out the actions of package repl with these names, for
	// connections of replicas. So do StopSnapshot, FreeSnapshot and other methods below.
	Reply(peer repl.PeerID, text string)
	Refuse(peer repl.PeerID, text string)
	Stream(peer repl.PeerID, from int64)
	Drop(peer repl.PeerID)
	// TakeSnapshot begins a snapshot with the parts that filter selects. Any goroutine calls begun,
	// at most once, when the cut is made, and ended, exactly once, at the end.
	TakeSnapshot(number uint64, filter string, begun func(offset int64), ended func(ok bool))
	// GiveSnapshot sends a snapshot to a replica, and calls sent when the replica has all of it.
	GiveSnapshot(peer repl.PeerID, number uint64, eof bool, sent func())
	StopSnapshot(number uint64)
	FreeSnapshot(number uint64)
	Control(args []string)
	AcksChanged()
	// AskReplica asks a replica how much of the stream it has, and calls told once, from any goroutine.
	AskReplica(name, host string, port int, report func(repl.ReplicaAnswered))
	// Reverse turns the connection of a replica into one on which this server is the client. If the replica is gone, reads fail.
	Reverse(peer repl.PeerID) net.Conn
	// AdmitMaster returns a connection to this server on which its master, at a host, can ask for the stream. The link's goroutine calls it.
	AdmitMaster(host string) (net.Conn, error)
	// TurnedAway tells that the master at an address has refused the link because of its maxclients. The link's goroutine calls it.
	TurnedAway(address string)
	KeepStream()
	ResizeStream()
	ForgetStream()
	// Stopped is called at the end of Run.
	Stopped()

	// Load reads a snapshot from r, up to the end of r, and keeps it beside the present data. It
	// calls alive from time to time. It returns the event that describes the data. When ctx ends, reads from r fail, and Load must not wait for the network
	// any more; a snapshot that is complete by then is still loaded. After an error Load keeps
	// nothing, and only Loaded.Dropped is valid. The link's goroutine calls it.
	Load(ctx context.Context, r io.Reader, size int64, alive func()) (repl.Loaded, error)
	// Adopt replaces the data by those that Load has loaded. They are the state of the history id at an
	// offset of the stream. id is "" if other servers cannot continue the history.
	Adopt(offset int64, id string)
	// Discard drops the data that Load has loaded.
	Discard()
	// Apply executes the whole commands at the start of stream, a piece of the master's stream, and
	// adds them to this server's own stream. used is how many bytes it has executed; the next piece
	// begins with the bytes behind them. need is how many bytes the first command that is not whole
	// has, up to the end of the argument that is arriving; 0: unknown. asked says that the master
	// wants an acknowledgement. Apply may stop early, as if Hold had returned true. The link's
	// goroutine calls it.
	Apply(stream []byte) (used, need int, asked bool, err error)
	// Hold reports whether the stream must wait before it is executed. waiting is how many bytes
	// have been read but not executed. The link's goroutine calls it.
	Hold(waiting int) bool
	// Fit precedes BeginApply, and waits until adopted data are within the memory limit. That may take long: it calls alive from time to
	// time, and returns when ctx ends.
	Fit(ctx context.Context, alive func())
	// BeginApply is called before the first Apply of a connection, and EndApply after the last one.
	// The node may close conn at any time, but must not use it otherwise.
	BeginApply(conn net.Conn, fromValkey bool)
	EndApply()

	// MarkReplID tells the node the replication ID of the stream from its present end on, "" if the
	// data are not the state of a known history.
	MarkReplID(id string)

	PauseWrites()
	ResumeWrites()
	// Promoting announces RoleChanged(false) before Ask can show the new role. The goroutine that has changed the machine calls it with
	// the driver's mutex held, so it must not wait or call the driver.
	Promoting()
	RoleChanged(replica bool)
	AskToLead(host string, port int)
}

// Driver runs a machine and carries out its actions.
type Driver struct {
	node Node

	mu      sync.Mutex // guards the following fields
	machine *repl.Machine
	core    *driver.Core[repl.View, repl.Event, repl.Action]
	view    repl.View // what the machine sees of the stream
	queue   []posted
	todo    []repl.Action // what the machine wants and run has not begun yet, in order

	wake  chan struct{} // there is something in queue or todo
	rests atomic.Bool   // the machine must be told when the stream moves
	ended chan struct{} // closed when run has ended
	link  *masterConn   // present link, or nil; only run uses it
	dial  Dialer
}

// posted is an event on its way to the machine.
type posted struct {
	event repl.Event
	link  *masterConn   // link that sent the event, nil if no link did; events of a closed link are ignored
	done  chan struct{} // closed when the event's actions are carried out; may be nil
}

// New returns a driver of a machine. It does nothing until Run is called.
func New(machine *repl.Machine, node Node, dial Dialer) *Driver {
	d := &Driver{machine: machine, node: node, dial: dial, wake: make(chan struct{}, 1), ended: make(chan struct{})}
	d.core = driver.New[repl.View, repl.Event, repl.Action](machine, world{d}, false)
	return d
}

// world is what the Core of a Driver acts on. Its methods are called with the mutex held.
type world struct{ *Driver }

// View implements driver.World.
func (w world) View() repl.View { return w.view }

// Do implements driver.World: it leaves the action to run.
func (w world) Do(a repl.Action) {
	if change, ok := a.(repl.RoleChanged); ok && !change.Replica {
		w.node.Promoting()
	}
	w.todo = append(w.todo, a)
}

// Write implements driver.World. Nobody calls it, because the machine has no state of its own on disk.
func (w world) Write() {}

// Sync implements driver.World. Nobody calls it, because nobody calls Write.
func (w world) Sync() {}

// Hasten implements driver.World. Run looks at the time of the next Tick after each change anyway.
func (w world) Hasten() {}

// Post gives the machine an event and does not wait.
func (d *Driver) Post(e repl.Event) { d.post(posted{event: e}) }

// Call gives the machine an event and waits until the actions that follow are carried out, or until
// the driver has ended.
func (d *Driver) Call(e repl.Event) {
	done := make(chan struct{})
	d.post(posted{event: e, done: done})
	select {
	case <-done:
	case <-d.ended:
	}
}

// Sync waits until all events posted so far are handled and their actions are carried out.
func (d *Driver) Sync() { d.Call(nil) }

// Ask calls fn, which may read the machine but must not change it, and must not wait for anything.
func (d *Driver) Ask(fn func(m *repl.Machine)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn(d.machine)
}

// Change calls fn, which may change the machine. Run carries out soon what follows.
func (d *Driver) Change(fn func(m *repl.Machine)) {
	d.mu.Lock()
	d.core.Change(d.node.NowMs(), func() { fn(d.machine) }, nil)
	d.mu.Unlock()
	d.rouse()
}

func (d *Driver) post(p posted) {
	d.mu.Lock()
	d.queue = append(d.queue, p)
	d.mu.Unlock()
	d.rouse()
}

// StreamMoves tells the driver that a replica is sent new parts of the stream. Any goroutine.
func (d *Driver) StreamMoves() {
	if d.rests.Load() && d.rests.CompareAndSwap(true, false) {
		d.Post(repl.StreamMoved{})
	}
}

// rouse lets Run look at queue and todo.
func (d *Driver) rouse() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// Run handles events until stop is closed. Then it closes the link.
func (d *Driver) Run(stop <-chan struct{}) {
	defer close(d.ended)
	d.handle(func(nowMs int64) { d.core.Change(nowMs, func() { d.machine.Begin(nowMs) }, nil) })
	timer := time.NewTimer(d.untilTick())
	defer timer.Stop()
	for {
		select {
		case <-stop:
			d.hangup()
			d.node.Stopped()
			return
		case <-timer.C:
			d.handle(d.core.Tick)
		case <-d.wake:
			d.carryOut() // what Change has left to do
			d.drain()
		}
		timer.Reset(d.untilTick())
	}
}

// soon is a time within which a Tick makes StreamMoved unnecessary.
const soon = 100 * time.Millisecond

// untilTick returns the time until the machine's next Tick. It asks the machine, and not the Core, because events such as
// acknowledgements also make the Tick later.
func (d *Driver) untilTick() time.Duration {
	d.mu.Lock()
	left := time.Duration(max(d.machine.Deadline()-d.node.NowMs(), 0)) * time.Millisecond
	d.mu.Unlock()
	if left <= soon {
		d.rests.Store(false)
	}
	return left
}

// drain handles the queued events.
func (d *Driver) drain() {
	for {
		d.mu.Lock()
		if len(d.queue) == 0 {
			d.mu.Unlock()
			return
		}
		p := d.queue[0]
		d.queue = d.queue[1:]
		d.mu.Unlock()
		if p.event != nil && (p.link == nil || p.link == d.link) {
			if _, ok := p.event.(repl.Loaded); ok {
				d.link.loaded = nil // from now on the machine decides what happens to the payload
			}
			d.handle(func(nowMs int64) { d.core.Step(nowMs, p.event) })
		}
		if p.done != nil {
			close(p.done)
		}
	}
}

// handle lets the machine decide something, and carries out what follows.
func (d *Driver) handle(decide func(nowMs int64)) {
	d.consult(decide)
	d.carryOut()
	d.node.Refresh()
}

// consult lets the machine see the present stream and decide something. Whoever moves the stream calls StreamMoves
// afterwards: so either the View has the new part, or StreamMoves posts an event.
func (d *Driver) consult(decide func(nowMs int64)) {
	d.rests.Store(true)
	view, now := d.node.View(), d.node.NowMs()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.view = view
	decide(now)
}

// carryOut does what the machine wants, in order. It tells the machine the result of an action at once.
func (d *Driver) carryOut() {
	for {
		d.mu.Lock()
		if len(d.todo) == 0 {
			d.mu.Unlock()
			return
		}
		a := d.todo[0]
		d.todo = slices.Delete(d.todo, 0, 1)
		d.mu.Unlock()
		if result := d.do(a); result != nil {
			d.consult(func(nowMs int64) { d.core.Step(nowMs, result) })
		}
	}
}

// do carries out an action. It returns the event that the action results in, nil if there is none or if it comes later.
func (d *Driver) do(a repl.Action) (result repl.Event) {
	n := d.node
	switch a := a.(type) {
	case repl.Log:
		n.Log(a.Level, a.Text)
	case repl.Reply:
		n.Reply(a.Peer, a.Text)
	case repl.Refuse:
		n.Refuse(a.Peer, a.Text)
	case repl.Stream:
		n.Stream(a.Peer, a.From)
	case repl.Drop:
		n.Drop(a.Peer)
	case repl.TakeSnapshot:
		n.TakeSnapshot(a.Snapshot, a.Filter, func(offset int64) {
			d.Post(repl.SnapshotBegun{Snapshot: a.Snapshot, Offset: offset})
		}, func(ok bool) { d.Post(repl.SnapshotEnded{Snapshot: a.Snapshot, OK: ok}) })
	case repl.GiveSnapshot:
		n.GiveSnapshot(a.Peer, a.Snapshot, a.EOF, func() { d.Post(repl.PayloadSent{Peer: a.Peer}) })
	case repl.StopSnapshot:
		n.StopSnapshot(a.Snapshot)
	case repl.FreeSnapshot:
		n.FreeSnapshot(a.Snapshot)
	case repl.Control:
		n.Control(a.Command)
	case repl.AcksChanged:
		n.AcksChanged()
	case repl.AskReplica:
		n.AskReplica(a.Name, a.Host, a.Port, func(answer repl.ReplicaAnswered) { d.Post(answer) })
	case repl.KeepStream:
		n.KeepStream()
	case repl.ResizeStream:
		n.ResizeStream()
	case repl.ForgetStream:
		n.ForgetStream()
	case repl.MarkReplID:
		n.MarkReplID(a.ID)
	case repl.PauseWrites:
		n.PauseWrites()
	case repl.ResumeWrites:
		n.ResumeWrites()
	case repl.AskToLead:
		n.AskToLead(a.Host, a.Port)
	case repl.RoleChanged:
		n.RoleChanged(a.Replica)
	default:
		return d.doLink(a)
	}
	return nil
}
