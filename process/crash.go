package process

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/netloop"
)

// The crash report. There are three ways to it:
//
//	a panic of a goroutine that Guard runs    report, then SIGABRT (SIGSEGV if the
//	                                          panic was a bad address)
//	a fatal signal from outside               report, then the same signal
//	an error of the runtime itself (two       the runtime writes the error and all
//	goroutines write to one map, no memory    stacks to standard error and, by
//	left), or a panic of another goroutine    SetCrashOutput, to the log; SIGABRT
//
// COMPAT: crash-report: no registers, no memory test, no arguments of clients.
//
// The process dies by the signal's default action, so that its parent sees the signal and the
// kernel writes a core file if it is configured to.
//
// When the report is written anything may be broken: a lock may be held for ever, an event loop
// may hang. So the report is written piece by piece, the most reliable piece first. A goroutine
// of its own writes it, and after crashWait the process ends even if the report is not complete.

const (
	levelReport = logx.LevelWarning

	crashWait   = 5 * time.Second // longest time for the whole report
	stacksBytes = 1 << 20         // longest text of stacks that is written, in bytes
)

// CrashSection is a part of a crash report that the program writes about itself.
type CrashSection struct {
	Heading string
	// Text returns the section. It must return soon, even if locks are held for ever.
	Text func() string
}

// crashState is what the configuration says about crashes, and the file that the runtime writes
// its own report to.
type crashState struct {
	enabled atomic.Bool // crash-log-enabled
	exit    atomic.Bool // use-exit-on-panic
	begun   atomic.Bool // a report is being written

	mu   sync.Mutex // guards file
	file *os.File   // the log file, opened for the runtime's own report; nil: it goes to standard error only
}

// applyCrash is the hook of crash-log-enabled and use-exit-on-panic.
func (p *Process) applyCrash() error {
	p.crash.enabled.Store(p.Config.Bool("crash-log-enabled"))
	p.crash.exit.Store(p.Config.Bool("use-exit-on-panic"))
	if os.Getenv("GOTRACEBACK") == "" {
		debug.SetTraceback("crash") // a crash of the runtime ends in SIGABRT, not in exit status 2
	}
	p.crash.followLog(p.Log.Path())
	return nil
}

// followLog makes the runtime write its crash report to the file that is the log now: log
// rotation may have moved the old one away. Only a regular file is kept open, because opening
// others may block; a file that was removed is closed. Any goroutine may call it.
func (c *crashState) followLog(path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, err := os.Stat(path)
	wanted := c.enabled.Load() && path != "" && err == nil && now.Mode().IsRegular()
	if c.file != nil {
		if have, err := c.file.Stat(); wanted && err == nil && os.SameFile(have, now) {
			return
		}
		_ = c.file.Close() // nothing was written, so an error does not matter
		c.file = nil
	}
	if wanted {
		if f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0); err == nil {
			c.file = f
		}
	}
	// On an error the runtime keeps its present output.
	_ = debug.SetCrashOutput(c.file, debug.CrashOptions{})
}

// Guard runs a goroutine of the program; l is the event loop if it is a loop's goroutine, else
// nil. A panic ends in a crash report; if p is nil, as in tests, Go reports it.
func (p *Process) Guard(l *netloop.Loop, run func()) {
	if p == nil {
		run()
		return
	}
	debug.SetPanicOnFault(true)
	defer func() {
		if reason := recover(); reason != nil {
			p.panicked(l, reason)
		}
	}()
	run()
}

// panicked reports a panic and ends the process. It must be called by the deferred function that
// recovered, while the stack of the panic is still there.
func (p *Process) panicked(l *netloop.Loop, reason any) {
	stack, place := debug.Stack(), panicPlace()
	sig := syscall.SIGABRT
	text := fmt.Sprint(reason)
	address, bad := badAddress(reason, text)
	if bad {
		sig = syscall.SIGSEGV
	}
	p.report(func() {
		switch message, broken := strings.CutPrefix(text, "invariant broken: "); {
		case bad:
			p.logSignal(sig)
			p.Log.Warningf("Accessing address: 0x%x", address)
			p.Log.Warningf("Crashed running the instruction at: %s: %s", place, text)
		case broken:
			p.Log.Warningf("=== ASSERTION FAILED ===")
			p.Log.Warningf("==> %s '%s' is not true", place, message)
		default:
			p.Log.Warningf("------------------------------------------------")
			p.Log.Warningf("!!! Software Failure. Press left mouse button to continue")
			p.Log.Warningf("Guru Meditation: %s #%s", text, place)
		}
	}, stack, l)
	if !bad && p.crash.exit.Load() {
		os.Exit(1)
	}
	p.die(sig)
}

// killed handles a fatal signal that another process has sent. It does not return.
func (p *Process) killed(sig syscall.Signal) {
	if p.crash.enabled.Load() {
		p.report(func() { p.logSignal(sig) }, nil, nil)
	}
	p.die(sig)
}

// logSignal logs which signal ends the process.
func (p *Process) logSignal(sig syscall.Signal) {
	p.Log.Warningf("Redis %s crashed by signal: %d, si_code: 0 (kvorum %s)", p.RedisVersion, sig, p.Version)
}

// die ends the process by a signal, so that its parent sees the signal.
func (p *Process) die(sig syscall.Signal) {
	if p.Daemon != nil {
		_ = os.Remove(p.pidFile) // as in Redis, only a server in the background removes its pid file here
	}
	netloop.DieBySignal(sig)
	const signaled = 128 // a shell reports a process that died by a signal as this number plus the signal's
	os.Exit(signaled + int(sig))
}

// badAddress reports whether a panic came from access to invalid memory, and at which address.
func badAddress(reason any, text string) (address uintptr, bad bool) {
	if fault, ok := reason.(interface{ Addr() uintptr }); ok {
		return fault.Addr(), true
	}
	return 0, strings.Contains(text, "invalid memory address")
}

// panicPlace returns the file and line where the panic began that is being recovered.
func panicPlace() string {
	const depth = 64
	pcs := make([]uintptr, depth)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(1, pcs)])
	seen := false
	for {
		f, more := frames.Next()
		switch {
		case f.Function == "runtime.gopanic":
			seen = true
		case seen && !strings.HasPrefix(f.Function, "runtime.") && !strings.HasSuffix(f.Function, "invariants.Fail"):
			return filepath.Base(f.File) + ":" + strconv.Itoa(f.Line)
		}
		if !more {
			return "?:0"
		}
	}
}

// report writes the crash report. head writes its first lines; stack is the stack of the
// goroutine that crashed; l is its event loop, or nil. If another goroutine crashes meanwhile,
// its call blocks until the process ends.
func (p *Process) report(head func(), stack []byte, l *netloop.Loop) {
	if !p.crash.begun.CompareAndSwap(false, true) {
		select {}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { _ = recover() }() // a crash while the report is written cuts it off
		p.Log.Raw(levelReport, "\n\n=== REDIS BUG REPORT START: Cut & paste starting from here ===\n")
		head()
		if p.crash.enabled.Load() {
			p.Log.Raw(levelReport, "\n------ STACK TRACE ------\n"+string(stack)+"\n")
			p.Log.Raw(levelReport, string(allStacks())+"\n------ STACK TRACE DONE ------\n")
			for _, s := range p.Program.CrashSections(l) {
				p.Log.Raw(levelReport, "\n------ "+s.Heading+" ------\n"+s.Text())
			}
		}
		p.Log.Raw(levelReport, reportEnd)
	}()
	select {
	case <-done:
	case <-time.After(crashWait):
	}
}

const reportEnd = "\n" +
	"=== REDIS BUG REPORT END. Make sure to include from START to END. ===\n" +
	"\n" +
	"       Please report the crash to the project that you got kvorum from,\n" +
	"       with all of the above, after checking it for confidential data.\n" +
	"\n" +
	"  Suspect RAM error? Use kvorum server --test-memory to verify it.\n" +
	"\n" +
	"  Some other issues could be detected by kvorum server --check-system\n"

// allStacks returns the stacks of all goroutines, at most stacksBytes.
func allStacks() []byte {
	b := make([]byte, stacksBytes)
	return bytes.TrimSpace(b[:runtime.Stack(b, true)])
}

// logStacks logs the stacks of all goroutines; the program continues.
func logStacks(log *logx.Logger) {
	log.Raw(levelReport, "\n------ STACK TRACE ------\n"+string(allStacks())+"\n\n------ STACK TRACE DONE ------\n")
}
