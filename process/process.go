// Package process manages the operating system process of a long-running program: its signals,
// its pid file and title, running in the background, the supervisor that started it, and the
// report that it writes when it crashes.
//
//	Child ── configuration ─┬─ Spawn: the parent of a program in the background ends here
//	                        └─ New ── Begin ── Ready ── Stopping ── End
//
// Apart from this, a Lineage lets a new process take over from a running one (successor.go).
//
// Who may call what: Child, OwnArgs, Spawn, New, Begin and End are called one after the other by
// the goroutine that starts the program; other methods say in their comments if any goroutine may
// call them. A nil *Process stands for a program without a process of its own, as in tests: its
// methods do nothing.
//
// I1: signals are handled even if the program's goroutines hang. I2: a crash report ends after
// crashWait, whatever is broken.
//
// The package must not know what the program does: it calls the interface Program.
package process

import (
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/base/logx"
	"kvorum/config"
	"kvorum/netloop"
)

// Program is what the package must know of the program that runs in the process.
type Program interface {
	// Title returns the title that ps shows, in the form of proc-title-template. name is how the
	// program was started. ConfigMu is held.
	Title(name string) string
	// IsReplica reports whether the program is a replica: oom-score-adj-values has a value of its
	// own for replicas. Any goroutine.
	IsReplica() bool
	// ShutDown ends the program in the way that flags say (bits config.Shutdown...). It returns
	// false if the program continues. Any goroutine.
	ShutDown(flags int64) bool
	// Abandon removes temporary files of the program when the process is about to exit without a
	// shutdown. Any goroutine.
	Abandon()
	// CrashSections returns the program's parts of a crash report, in the order of the report.
	// crashed is the event loop whose goroutine crashed, or nil.
	CrashSections(crashed *netloop.Loop) []CrashSection
	// Loops returns the event loops that the watchdog watches.
	Loops() []*netloop.Loop
	// Stopped returns a channel that is closed when the program ends.
	Stopped() <-chan struct{}
}

// Options are what New needs.
type Options struct {
	Program      Program
	Version      string // version of kvorum, for the crash report
	RedisVersion string // the version of Redis that the program is compatible with
	Log          *logx.Logger
	Config       *config.Config
	ConfigMu     sync.Locker // guards Config once the program runs
	Args         []string    // arguments of the program, without its own name
	Supervisor   *Supervisor
	Daemon       *Daemon // nil unless the program was started to run in the background
}

// Process is the process of a program.
type Process struct {
	Options
	name          string    // how the program was started, without its arguments
	pidFile       string    // absolute path; "" if there is no pid file
	area          titleArea // memory that ps shows as the title
	title         string    // title that the process had after Begin
	oom           oomScore  // guarded by ConfigMu once running is set
	running       atomic.Bool
	readyNotified chan struct{} // closed when the supervisor was told that the program is ready
	signals       signalState
	crash         crashState
	watchdog      *watchdog
}

// New makes the Process of a program and registers its hooks for the directives about the
// process.
func New(o Options) *Process {
	p := &Process{
		Options: o, name: programName(o.Args), area: findTitleArea(), oom: oomScore{path: oomScoreFile},
		readyNotified: make(chan struct{}),
	}
	p.watchdog = newWatchdog(p)
	p.Config.OnChange(p.ApplyOOM)
	p.Config.OnChange(p.applyTitle)
	p.Config.OnChange(p.applySignals)
	p.Config.OnChange(p.applyCrash)
	p.Config.OnChange(p.applyWatchdog)
	return p
}

// programName returns how the program was started: the words of the command line before args.
func programName(args []string) string {
	own := os.Args[:max(len(os.Args)-len(args), 1)]
	return strings.Join(own, " ")
}

// Name returns how the program was started, without its arguments.
func (p *Process) Name() string { return p.name }

// Begin handles signals from now on, writes the pid file and shows the title. It must be called
// before the program listens.
func (p *Process) Begin() {
	p.handleSignals()
	p.pin()
	p.letClientsGoFirst()
	p.refuseHugePages()
	p.writePidFile()
	p.title = p.Program.Title(p.name)
	if p.Config.Bool("set-proc-title") {
		if err := p.showTitle(); err != nil {
			p.Log.Warningf("%s", err)
		}
	}
}

// Ready tells the supervisor, and the parent of a program in the background, that the program
// accepts connections. ConfigMu must not be held.
func (p *Process) Ready() {
	if p == nil {
		return
	}
	if p.Program.IsReplica() {
		p.Supervisor.notify("STATUS=Ready to accept connections in read-only mode. Waiting for MASTER <-> REPLICA sync\n")
	} else {
		p.Supervisor.notify("STATUS=Ready to accept connections\n")
	}
	p.Supervisor.notify("READY=1\n")
	close(p.readyNotified)
	p.ConfigMu.Lock()
	p.warnOfMemory()
	p.running.Store(true)
	_ = p.ApplyOOM()                        // an error has been logged; the program runs without it
	if p.Program.Title(p.name) != p.title { // changed by a CONFIG SET before running was set
		_ = p.applyTitle() // an error has been logged
	}
	p.ConfigMu.Unlock()
	if p.Daemon != nil {
		p.Daemon.Ready()
	}
}

// Stopping tells the supervisor that the program is ending. Any goroutine.
func (p *Process) Stopping() {
	if p != nil {
		p.Supervisor.notify("STOPPING=1\n")
	}
}

// NotifyStatus sets the text that systemctl status shows. It waits until the supervisor has been
// told that the program is ready. Any goroutine.
func (p *Process) NotifyStatus(status string) {
	if p == nil || p.Supervisor.Mode != superviseSystemd {
		return
	}
	select {
	case <-p.readyNotified:
		p.Supervisor.notify("STATUS=" + status + "\n")
	case <-p.Program.Stopped():
	}
}

// End removes the pid file. Scripts take that for the exit, so all other files must be complete.
func (p *Process) End() {
	if p != nil {
		p.removePidFile()
	}
}

// FollowLog keeps the runtime's crash output pointed at the log file, because log rotation moves files away. The program
// calls it about once a second.
func (p *Process) FollowLog() {
	if p == nil {
		return
	}
	if path := p.Log.Path(); path != "" {
		p.crash.followLog(path)
	}
}

// Supervised returns the kind of supervisor that the process has: process_supervised of INFO.
func (p *Process) Supervised() string {
	if p == nil {
		return superviseNo
	}
	return p.Supervisor.name()
}

// ApplyOOM sets how likely the kernel is to end this process when memory is short, by the
// configuration and the program's role. It is a hook of the configuration, and must be called
// when the role changes; ConfigMu is held.
func (p *Process) ApplyOOM() error {
	if p == nil || !p.running.Load() {
		return nil // Ready calls ApplyOOM again
	}
	const master, replica = 0, 1 // indexes in oom-score-adj-values; the third value is for child processes
	role := master
	if p.Program.IsReplica() {
		role = replica
	}
	if err := p.oom.apply(p.Config.EnumBits("oom-score-adj"), p.Config.OOMScoreValues()[role]); err != nil {
		p.Log.Warningf("%s", err)
		return errOOMScore
	}
	return nil
}

// applyTitle is the hook of the directives that appear in the title: address, port and template.
func (p *Process) applyTitle() error {
	if !p.running.Load() {
		return nil // Begin shows the title
	}
	if err := p.showTitle(); err != nil {
		p.Log.Warningf("%s", err)
		return errTitle
	}
	return nil
}

// errTitle is the error that CONFIG SET returns.
var errTitle = errors.New("failed to set process title")

func (p *Process) showTitle() error { return p.area.set(p.Program.Title(p.name)) }

// applyWatchdog is the hook of watchdog-period.
func (p *Process) applyWatchdog() error {
	p.watchdog.setPeriod(p.Config.Int("watchdog-period"))
	return nil
}
