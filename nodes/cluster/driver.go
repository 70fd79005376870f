// Package cluster runs a node of a cluster: it has the connections, the disk and the time that the
// machine of package cluster decides about.
//
//	other nodes ◄──► links ──► driver.Core, Machine ──► writer, syncer: nodes.conf
//	                                               └──► worker: data, commands, subscribers, log
//
// Every connection has a goroutine that reads, and one that writes if needed. One mutex guards the machine; nobody
// holds it while waiting for a disk, a socket or the data. So a long command never keeps this node
// from answering others, and packets never delay commands.
package cluster

import (
	"context"
	"net"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/client/resolve"
	"kvorum/nodes/driver"
	"kvorum/nodes/probe"
	rules "kvorum/rules/cluster"
)

// Options are what a Driver needs from the server. Unless it says so, a function may be called by any
// goroutine, and must not call the Driver.
type Options struct {
	Machine *rules.Machine // configured; the Driver owns it from New on
	// NowMs returns the time of a clock that never jumps. It is never 0.
	NowMs func() int64
	// View returns what the machine must know of the data. It must not wait.
	View func() rules.ServerView
	// Write replaces the text of nodes.conf, without waiting for the disk. One call at a time.
	Write func(text []byte) error
	// Sync returns when the text that was written last is on disk. One call at a time; Write may be called
	// meanwhile.
	Sync func() error
	// Act changes the data, or who may change them, and returns when this is done. Calls of Act, Show
	// and Publish come one at a time, in order; Act may call the Driver.
	Act func(a rules.DataAction)
	// Show has commands use a View, and returns when no command uses an older one.
	Show func(v *rules.View)
	// ShowAlone has commands use a View while none runs. It must not wait, and reports whether that was all: if not,
	// Show follows.
	ShowAlone func(v *rules.View) bool
	// Locate tells where clients find this node: it is called before Show, and must not wait.
	Locate func(self *rules.Place)
	// Lease says until when, in the time of NowMs, clients may use the slots that the View gives to this node. It must not wait.
	Lease func(until int64)
	// Publish gives a message to the subscribers of this server.
	Publish func(m rules.Message)
	Log     *logx.Logger
	// Source returns the address from which connections are made (bind-source-addr), or "".
	Source func() string
	// Encrypt encrypts a connection that was made to another node, and EncryptAccepted one that another
	// node has made. They return conn if it is to stay as it is, and close it after an error. nil functions
	// encrypt nothing.
	Encrypt         func(ctx context.Context, conn net.Conn, host string) (net.Conn, error)
	EncryptAccepted func(ctx context.Context, conn net.Conn) (net.Conn, error)
	// Guard runs a goroutine of the program; nil runs it as it is.
	Guard func(run func())
	// RequestMax returns client-query-buffer-limit; nil stands for its default.
	RequestMax func() int64
	// KeepAlive is the period of TCP probes on connections that others have made; 0: none.
	KeepAlive func() time.Duration
	// SendBufferMax returns how many bytes may wait for one connection; 0: any number.
	SendBufferMax func() int64

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}

// Driver runs one node.
type Driver struct {
	o       Options
	machine *rules.Machine
	prober  probe.Prober

	mu        sync.Mutex // guards the fields below, and the machine
	core      *driver.Core[rules.ServerView, rules.Event, rules.Action]
	links     map[rules.LinkID]*busConn
	accepted  rules.LinkID  // number of connections that others have made
	ended     bool          // there are no connections any more
	hasten    chan struct{} // the timer has to check the machine's deadline
	sealed    bool          // nobody writes nodes.conf any more
	alone     bool          // no command runs during the present change
	settles   bool          // the goroutine that makes the present change does the jobs soon
	publishes bool          // the present change is a client's Pub/Sub message
	textLen   int           // length of the last text of nodes.conf

	jobs   jobs           // calls of functions of Options that may wait
	writes jobs           // calls of Write
	syncs  jobs           // calls of Sync
	groups sync.WaitGroup // goroutines other than those of connections
}

// New returns a Driver that does not run yet.
func New(o Options) *Driver {
	d := &Driver{o: o, machine: o.Machine, links: make(map[rules.LinkID]*busConn), hasten: make(chan struct{}, 1)}
	d.prober.Resolver, d.prober.Source = o.Resolver, o.Source
	d.jobs.init()
	d.writes.init()
	d.syncs.init()
	d.core = driver.New[rules.ServerView, rules.Event, rules.Action](o.Machine, world{d}, false)
	return d
}

// Run talks to the other nodes until stop is closed. listeners are the sockets of the bus; Run closes
// them.
func (d *Driver) Run(listeners []net.Listener, stop <-chan struct{}) {
	d.group(d.jobs.run)
	d.group(d.writes.run)
	d.group(d.syncs.run)
	d.mu.Lock()
	d.core.Change(d.o.NowMs(), func() { d.changeMachine(d.o.View(), d.machine.Begin) }, func(error) {}) // an error has been logged
	d.mu.Unlock()
	for _, l := range listeners {
		d.group(func() { d.accept(l) })
	}
	d.tick(stop)
	d.mu.Lock()
	d.ended = true // accept looks at it when its listener is closed
	for _, l := range listeners {
		_ = l.Close() // the process ends
	}
	for _, l := range d.links {
		l.close()
	}
	d.mu.Unlock()
	_ = d.SaveState() // an error has been logged
	d.mu.Lock()
	d.sealed = true
	d.mu.Unlock()
	d.writes.end()
	d.syncs.end()
	d.jobs.end()
	d.groups.Wait()
}

// group starts a goroutine that Run waits for.
func (d *Driver) group(run func()) {
	d.groups.Add(1)
	d.start(func() {
		defer d.groups.Done()
		run()
	})
}

func (d *Driver) start(run func()) {
	if d.o.Guard == nil {
		go run()
		return
	}
	go d.o.Guard(run)
}

// tick calls the machine whenever it is due.
func (d *Driver) tick(stop <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-timer.C:
		case <-d.hasten:
		}
		d.mu.Lock()
		now := d.o.NowMs()
		if now >= d.core.Deadline() {
			d.dropFull(now)
			d.core.Tick(now)
		}
		wait := d.core.Deadline() - now
		d.mu.Unlock()
		timer.Reset(time.Duration(max(wait, 1)) * time.Millisecond)
	}
}

// Read calls fn with the machine, which fn must not change, and with what the machine's methods need.
func (d *Driver) Read(fn func(m *rules.Machine, nowMs int64, s rules.ServerView)) {
	s := d.o.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	fn(d.machine, d.o.NowMs(), s)
}

// Change calls fn, which may change the machine, and carries out what follows. It returns the error of fn.
// Without one the caller calls Settle or SettleSoon. alone says that no command runs meanwhile, so that
// commands can use the new state at once.
func (d *Driver) Change(fn func(m *rules.Machine) error, alone bool) (err error) {
	s := d.o.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.alone, d.settles = alone, true
	d.core.DeferWrites(0)
	d.core.Change(d.o.NowMs(), func() { d.changeMachine(s, func() { err = fn(d.machine) }) }, nil)
	d.alone, d.settles = false, false
	if err != nil {
		d.SettleSoon()
	}
	return err
}

// changeMachine has the machine make a change, of which it decides what follows. The caller holds the mutex.
func (d *Driver) changeMachine(s rules.ServerView, fn func()) { d.machine.Change(d.o.NowMs(), s, fn) }

// Settle returns when commands use the present state, and nodes.conf has it. The disk has it soon
// afterwards, and other nodes learn nothing before that must not be lost.
func (d *Driver) Settle() {
	written := make(chan struct{})
	d.mu.Lock()
	d.settles = true
	d.core.AwaitWritten(d.o.NowMs(), func(error) { close(written) }) // an error has been logged
	d.settles = false
	d.mu.Unlock()
	d.jobs.flush()
	d.writes.flush()
	<-written
}

// AwaitWritten returns when nodes.conf has the present state, or cannot be written. Act may call it.
func (d *Driver) AwaitWritten() {
	written := make(chan struct{})
	d.mu.Lock()
	d.core.AwaitWritten(d.o.NowMs(), func(error) { close(written) }) // an error has been logged
	d.mu.Unlock()
	d.writes.wake()
	<-written
}

// loopBytes is the longest text that an event loop writes. It takes some 50 µs.
const loopBytes = 64 << 10

// SettleNow is Settle for an event loop, which must not wait for anything: neither for other goroutines, nor for a file
// that the disk is busy with. If it reports false Settle has to be called after all.
func (d *Driver) SettleNow() bool {
	d.mu.Lock()
	long := d.textLen > loopBytes
	d.mu.Unlock()
	if long || !d.jobs.idle() || !d.syncs.idle() || !d.writes.tryFlush() {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.core.IsWritten()
}

// SettleView returns when commands use the present state. nodes.conf gets it soon afterwards.
func (d *Driver) SettleView() {
	d.writes.wake()
	d.jobs.flush()
}

// SettleSoon has commands use the present state, and nodes.conf get it, without waiting for that.
func (d *Driver) SettleSoon() {
	d.jobs.wake()
	d.writes.wake()
}

// ChangeSaved is Change, and returns when the disk has the new state. done says that fn has had no error: then
// err is why the state cannot be saved.
func (d *Driver) ChangeSaved(fn func(m *rules.Machine) error) (done bool, err error) {
	saved := make(chan error, 1)
	d.mu.Lock()
	d.core.Change(d.o.NowMs(), func() { d.changeMachine(d.o.View(), func() { err = fn(d.machine) }) }, func(err error) { saved <- err })
	d.mu.Unlock()
	if err != nil {
		return false, err
	}
	err = <-saved
	d.jobs.flush()
	return true, err
}

// SaveState writes the state to disk again and returns when it is there, or why it cannot be saved.
func (d *Driver) SaveState() error {
	_, err := d.ChangeSaved(func(m *rules.Machine) error { m.SaveAgain(); return nil })
	return err
}

// Sleep stops all that the node does for the cluster: the others get no answers meanwhile. Only tests need it.
func (d *Driver) Sleep(how time.Duration) {
	d.mu.Lock()
	time.Sleep(how)
	d.mu.Unlock()
}

// Publish gives a message to the other nodes.
func (d *Driver) Publish(msg rules.Message) {
	s := d.o.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.publishes = true
	d.core.Change(d.o.NowMs(), func() { d.changeMachine(s, func() { d.machine.Publish(msg) }) }, nil)
	d.publishes = false
}

// Later has a function called in order with the machine's actions on the data, unless the Driver has ended. Any goroutine.
func (d *Driver) Later(job func()) { d.jobs.add(job, true) }

// Paused says that the writes are paused that PauseWrites was about.
func (d *Driver) Paused() {
	s := d.o.View()
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.o.NowMs()
	d.core.Change(now, func() { d.changeMachine(s, func() { d.machine.Paused(now, s) }) }, nil)
}
