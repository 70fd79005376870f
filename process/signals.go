package process

import (
	"context"
	"iter"
	"math"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/logx"
)

// What the signals do:
//
//	TERM, QUIT          shut down, as shutdown-on-sigterm says
//	INT                 shut down, as shutdown-on-sigint says
//	INT, once more      exit at once, with status 1
//	HUP, PIPE           nothing
//	ALRM                write the stacks of all goroutines to the log
//	SEGV, BUS, FPE, ILL, ABRT, TRAP, SYS, sent by another process:
//	                    write a crash report, and die of the signal
//
// COMPAT: signals: USR1 and USR2 end Redis, here they do nothing; ALRM ends Redis unless
// watchdog-period is in use; QUIT ends Redis at once, without a save; TRAP and SYS end Redis without
// a report.

// signalState is what the configuration says about signals. It is a copy for the goroutine that
// handles them, which must not wait for the lock of the configuration.
type signalState struct {
	onInt, onTerm atomic.Int64 // bits config.Shutdown...
	asked         atomic.Bool  // a signal has begun the shutdown
}

// fatalSignals end the process with a crash report.
var fatalSignals = []os.Signal{
	syscall.SIGSEGV, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGILL, syscall.SIGABRT,
	syscall.SIGTRAP, syscall.SIGSYS,
}

// CatchInterrupt returns a context that also ends with SIGINT or SIGTERM. These signals do not end the process until release is called.
func CatchInterrupt(ctx context.Context) (_ context.Context, release context.CancelFunc) {
	return signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
}

// Pause waits for some time, and reports false if the context ends before. Any goroutine may call it.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Forever is the timeout of a wait that only its context ends.
const Forever time.Duration = math.MaxInt64

// Polls yields the time since the loop began: at once, and again after each interval. It ends with ctx, or with the first turn that ends
// after the timeout. A wait within a cleanup, or within a change that must be finished, gets context.Background(). So does a
// program that does not catch Ctrl-C, which then ends it at once.
func Polls(ctx context.Context, interval, timeout time.Duration) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		for began := time.Now(); yield(time.Since(began)); {
			if time.Since(began) > timeout || !Pause(ctx, interval) {
				return
			}
		}
	}
}

// Until reports whether check returns true in one of the turns of Polls.
func Until(ctx context.Context, interval, timeout time.Duration, check func() bool) bool {
	for range Polls(ctx, interval, timeout) {
		if check() {
			return true
		}
	}
	return false
}

// QuitEnds lets SIGQUIT do what SIGTERM does in a program that has no Process: Go would write the stacks of all
// goroutines to the terminal.
func QuitEnds() {
	quits := make(chan os.Signal, 1)
	signal.Notify(quits, syscall.SIGQUIT)
	go func() {
		for range quits {
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM) // a process may always send signals to itself
		}
	}()
}

// signalQueue is how many signals may wait to be handled.
const signalQueue = 16

// handleSignals starts the goroutine that handles signals.
func (p *Process) handleSignals() {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	ch := make(chan os.Signal, signalQueue)
	signal.Notify(ch, append([]os.Signal{syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGINT, syscall.SIGALRM}, fatalSignals...)...)
	go p.Guard(nil, func() {
		for sig := range ch {
			p.signal(sig.(syscall.Signal))
		}
	})
}

// signal handles one signal.
func (p *Process) signal(sig syscall.Signal) {
	switch sig {
	case syscall.SIGTERM, syscall.SIGQUIT:
		name := "SIGTERM"
		if sig == syscall.SIGQUIT {
			name = "SIGQUIT"
		}
		p.Log.Signal(logx.LevelWarning, "Received "+name+" scheduling shutdown...")
		p.askedToEnd(p.signals.onTerm.Load())
	case syscall.SIGINT:
		// A second Ctrl+C: the user does not want to wait for the shutdown.
		if p.signals.asked.Load() {
			p.Log.Signal(logx.LevelWarning, "You insist... exiting now.")
			p.Program.Abandon()
			os.Exit(1)
		}
		p.Log.Signal(logx.LevelWarning, "Received SIGINT scheduling shutdown...")
		p.askedToEnd(p.signals.onInt.Load())
	case syscall.SIGALRM:
		p.Log.Log(levelReport, "\nReceived SIGALRM")
		logStacks(p.Log)
	default:
		p.killed(sig)
	}
}

// askedToEnd begins the shutdown on a goroutine of its own, because it may wait for replicas.
func (p *Process) askedToEnd(flags int64) {
	p.signals.asked.Store(true)
	go p.Guard(nil, func() {
		if !p.Program.ShutDown(flags) {
			p.signals.asked.Store(false)
		}
	})
}

// applySignals is the hook of shutdown-on-sigint and shutdown-on-sigterm.
func (p *Process) applySignals() error {
	p.signals.onInt.Store(p.Config.EnumBits("shutdown-on-sigint"))
	p.signals.onTerm.Store(p.Config.EnumBits("shutdown-on-sigterm"))
	return nil
}
