package sentinel

import (
	"context"
	"crypto/tls"
	"sync"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/client/resolve"
	"kvorum/config"
	"kvorum/netloop"
	"kvorum/nodes/probe"
	"kvorum/resp"
	rules "kvorum/rules/sentinel"
)

// exitStatus is the status with which SENTINEL SIMULATE-FAILURE ends the process.
const exitStatus = 99

// Options are what a Driver needs from the program. Functions may be called by any goroutine, and
// must not call the Driver unless they say so.
type Options struct {
	Machine *rules.Machine // configured; the Driver owns it from New on
	Log     *logx.Logger
	Clock   clock.Clock

	// Save writes the lines into the configuration file and returns when they are on disk. It may
	// take long. One call at a time.
	Save func(lines []config.Lines) error
	// Publish sends a message to the subscribers of a channel. It must not wait for anything.
	Publish func(channel, text string)
	// Exit ends the process at once. It may return in tests.
	Exit func(status int)
	// Source returns the address from which connections are made (bind-source-addr). "" or a nil
	// function leave it to the system.
	Source func() string
	// TLS returns the settings by which connections are encrypted, nil if they are not to be
	// (tls-replication). A nil function encrypts none.
	TLS func() *tls.Config
	// Guard runs a goroutine of the program; l is the event loop if it is a loop's goroutine, else
	// nil. nil runs the function without a guard.
	Guard func(l *netloop.Loop, run func())

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}

// Driver runs one Sentinel.
type Driver struct {
	o      Options
	net    *netloop.Server
	loop   *netloop.Loop
	log    logger
	names  names
	prober probe.Prober
	tasks  sync.WaitGroup // goroutines that start has started

	// These fields belong to the loop.
	replies  *resp.ReplyParser
	received rules.Received // event that the machine is told

	mu      sync.Mutex // guards the fields below
	machine Machine
	core    *Core
	links   links
	scripts []*script // in the order in which they were asked for

	newScripts []*script // running ones without a process yet
	starting   bool      // startProcesses runs
	closed     bool      // Close was called: no script or dial starts

	notices []rules.Notice
	exit    bool // the process must end when the notices have been told
}

// New returns a Driver that does not run yet. Its methods for commands may be called at once.
func New(o Options) (*Driver, error) {
	return newDriver(o, o.Machine)
}

// newDriver is New for any machine.
func newDriver(o Options, m Machine) (*Driver, error) {
	d := &Driver{o: o, machine: m, replies: resp.NewReplyParser(inputMax)}
	d.core = NewCore(m, world{d})
	server, err := netloop.New(netloop.Config{
		Host:  o.Resolver.Host(),
		Loops: 1, Guard: o.Guard, MaxInput: func(*netloop.Conn) int64 { return inputMax }, Rest: d.rest,
	}, handler{d})
	if err != nil {
		return nil, err
	}
	d.net, d.loop = server, server.Loops()[0]
	d.prober.Resolver, d.prober.Source = o.Resolver, o.Source
	d.log.init(o.Log)
	d.names.init(d.askSystem, d.start)
	d.links.open = make(map[rules.LinkID]*serverConn)
	return d, nil
}

// Run starts the machine and returns after stop was closed, when all connections are closed.
func (d *Driver) Run(stop <-chan struct{}) {
	d.mu.Lock()
	d.core.Change(d.now(), func() { d.machine.Begin(d.now()) }, nil)
	d.mu.Unlock()
	d.start(d.log.run)
	d.net.Start()
	<-stop
	_ = d.net.Shutdown(context.Background()) // fails only if its context ends
	d.report()
	d.log.stop()
}

// Close kills the scripts that still run, and waits for saves and dials. It is for processes that continue after the Sentinel,
// and is called after Run has returned, or instead of Run.
func (d *Driver) Close() {
	_ = d.net.Shutdown(context.Background()) // fails only if its context ends
	d.mu.Lock()
	d.closed, d.newScripts = true, nil
	for _, s := range d.scripts {
		if s.process != nil {
			_ = s.process.Kill() // fails if the process has just ended
		}
	}
	d.mu.Unlock()
	d.tasks.Wait()
}

// start runs a goroutine of the program.
func (d *Driver) start(run func()) {
	d.tasks.Add(1)
	go func() {
		defer d.tasks.Done()
		if d.o.Guard == nil {
			run()
			return
		}
		d.o.Guard(nil, run)
	}()
}

// now returns the machine's time, which begins at 1 because 0 means "never" there.
func (d *Driver) now() int64 { return d.o.Clock.MonoNs()/clock.NsPerMs + 1 }

// Read calls fn, which must neither change the machine nor wait.
func (d *Driver) Read(fn func(m *rules.Machine, nowMs int64)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn(d.o.Machine, d.now())
}

// Apply calls fn, which may change the machine, and carries out what follows from the change
// without waiting for the disk.
func (d *Driver) Apply(fn func(m *rules.Machine, nowMs int64)) { d.change(fn, nil) }

// Change calls fn, which may change the machine, carries out what follows from the change, and
// returns when the new state is on disk, or why it cannot be saved.
func (d *Driver) Change(fn func(m *rules.Machine, nowMs int64)) error {
	saved := make(chan error, 1)
	d.change(fn, func(err error) { saved <- err })
	return <-saved
}

func (d *Driver) change(fn func(m *rules.Machine, nowMs int64), done func(err error)) {
	d.mu.Lock()
	now := d.now()
	d.core.Change(now, func() { fn(d.o.Machine, now) }, done)
	d.mu.Unlock()
	d.wake()
}

// wake lets the loop do what a call from another goroutine has left to do.
func (d *Driver) wake() { d.loop.Post(func() {}) }

// report tells the operators what has happened since the last call.
func (d *Driver) report() {
	d.mu.Lock()
	notices, exit := d.notices, d.exit
	d.notices, d.exit = nil, false
	d.mu.Unlock()
	for _, n := range notices {
		if !n.LogOnly && n.Level > logx.LevelDebug {
			d.o.Publish(n.Type, n.Text)
		}
	}
	d.log.add(notices)
	if exit {
		d.log.then(func() { d.o.Exit(exitStatus) })
	}
}

// notify tells the operators of an event.
func (d *Driver) notify(level logx.Level, event, text string) {
	d.notices = append(d.notices, rules.Notice{Level: level, Type: event, Text: text})
}
