package sentinel

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"kvorum/base/logx"
	"kvorum/command"
	rules "kvorum/rules/sentinel"
)

const (
	scriptsMax        = 256 // scripts that run or wait; when there are more, the one that has waited longest is dropped
	scriptsRunningMax = 16
	scriptTriesMax    = 10

	exitRetry  = 1  // exit status by which a script asks to be run again
	exitNotRun = 2  // reported for a file that cannot be executed
	forkFailed = 99 // reported as the signal if the system has no resources for another process
)

// script is a call of an operator's script. The mutex of the Driver guards it.
type script struct {
	args    []string // path and arguments
	running bool
	killed  bool        // the process has run for too long and was killed
	process *os.Process // nil while there is none
	at      int64       // time at which it began to run, or at which it may run (again)
	tries   int
}

// run has a script run beside the loop.
func (w world) run(s rules.Script) {
	w.scripts = append(w.scripts, &script{args: append([]string{s.Path}, s.Args...)})
	if len(w.scripts) > scriptsMax {
		if i := slices.IndexFunc(w.scripts, func(s *script) bool { return !s.running }); i >= 0 {
			w.scripts = slices.Delete(w.scripts, i, i+1)
		}
	}
	w.startScripts(w.now())
}

// startScripts starts the scripts that are due, oldest first, and kills those that have run for too
// long. The caller holds the mutex.
func (d *Driver) startScripts(nowMs int64) {
	running := 0
	for _, s := range d.scripts {
		if !s.running {
			continue
		}
		running++
		if s.process != nil && !s.killed && nowMs-s.at > d.machine.Timing().ScriptMaxRuntime {
			s.killed = true
			d.notify(logx.LevelWarning, "-script-timeout", fmt.Sprintf("%s %d", s.args[0], s.process.Pid))
			_ = s.process.Kill() // fails if the process has just ended
		}
	}
	for _, s := range d.scripts {
		if running < scriptsRunningMax && !s.running && s.at <= nowMs && !d.closed {
			running++
			s.running, s.at = true, nowMs
			s.tries++
			d.newScripts = append(d.newScripts, s)
		}
	}
	if len(d.newScripts) > 0 && !d.starting {
		d.starting = true
		d.start(d.startProcesses)
	}
}

// startProcesses is a goroutine that starts the processes of scripts one after the other, so that
// operators get notifications in the order of the events.
func (d *Driver) startProcesses() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.newScripts) > 0 {
		s := d.newScripts[0]
		d.newScripts = d.newScripts[1:]
		d.mu.Unlock()
		cmd := &exec.Cmd{Path: s.args[0], Args: s.args, Stdout: os.Stdout, Stderr: os.Stderr}
		err := cmd.Start()
		d.mu.Lock()
		if err == nil {
			s.process = cmd.Process
			if d.closed {
				_ = s.process.Kill() // fails if the process has just ended
			}
			d.notify(logx.LevelDebug, "+script-child", fmt.Sprint(cmd.Process.Pid))
		}
		d.start(func() { d.awaitScript(s, cmd, err) })
	}
	d.starting = false
}

// awaitScript is the goroutine of a running script. err says why it could not be started.
func (d *Driver) awaitScript(s *script, cmd *exec.Cmd, err error) {
	if err == nil {
		err = cmd.Wait()
	}
	status, signal := outcome(err)
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.process != nil {
		d.notify(logx.LevelDebug, "-script-child", fmt.Sprintf("%d %d %d", s.process.Pid, status, signal))
	}
	d.scriptEnded(s, status, signal)
	d.startScripts(d.now())
	d.wake()
}

// outcome returns the exit status of a process and the signal that ended it, 0 if none did. err is
// what the start or the end of the process returned.
func outcome(err error) (status, signal int) {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0, 0
	case errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.ENOMEM):
		return 0, forkFailed
	case !errors.As(err, &exit):
		return exitNotRun, 0
	}
	if state, ok := exit.Sys().(syscall.WaitStatus); ok && state.Signaled() {
		return 0, int(state.Signal())
	}
	return exit.ExitCode(), 0
}

// scriptEnded has a script run again later if it asks for it or was killed, else forgets it.
func (d *Driver) scriptEnded(s *script, status, signal int) {
	s.running, s.killed, s.process = false, false, nil
	if (signal != 0 || status == exitRetry) && s.tries < scriptTriesMax {
		s.at = d.now() + d.machine.Timing().ScriptRetryDelay<<(s.tries-1)
		return
	}
	if signal != 0 || status != 0 {
		d.notify(logx.LevelWarning, "-script-error", fmt.Sprintf("%s %d %d", s.args[0], signal, status))
	}
	d.scripts = slices.DeleteFunc(d.scripts, func(other *script) bool { return other == s })
}

// PendingScripts returns the operators' scripts that run or wait.
func (d *Driver) PendingScripts() []command.SentinelScript {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	pending := make([]command.SentinelScript, len(d.scripts))
	for i, s := range d.scripts {
		p := command.SentinelScript{Args: s.args, Retries: s.tries, TimeMs: max(s.at-now, 0)}
		if s.process != nil {
			p.Pid, p.TimeMs = s.process.Pid, now-s.at
		}
		pending[i] = p
	}
	return pending
}
