package child

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// pollEvery is the time between two questions whether a server is ready.
const pollEvery = 5 * time.Millisecond

// Process is a running server, or one that has ended.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	log  *Log
}

// Start starts a server. log gets what it prints; it may hold the output of earlier processes.
func Start(cmd *exec.Cmd, log *Log) (*Process, error) {
	return StartWithErrorLog(cmd, log, log)
}

// StartWithErrorLog does what Start does, with one log for standard output and one for standard error.
func StartWithErrorLog(cmd *exec.Cmd, log, errorLog *Log) (*Process, error) {
	out, outEnded, err := log.openPipe()
	if err != nil {
		return nil, err
	}
	defer out.Close() // the process has a copy
	errOut, errEnded := out, outEnded
	if errorLog != log {
		if errOut, errEnded, err = errorLog.openPipe(); err != nil {
			return nil, err
		}
		defer errOut.Close() // the process has a copy
	}
	cmd.Stdout, cmd.Stderr = out, errOut
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, done: make(chan struct{}), log: log}
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		awaitPipes(cmd.WaitDelay, outEnded, errEnded)
		close(p.done)
	}()
	return p, nil
}

// awaitPipes waits until the children of an ended process have closed its pipes, too. A limit of 0 means no limit.
func awaitPipes(limit time.Duration, pipes ...<-chan struct{}) {
	var late <-chan time.Time
	if limit > 0 {
		late = time.After(limit)
	}
	for _, ended := range pipes {
		select {
		case <-ended:
		case <-late:
			return
		}
	}
}

// Pid returns the ID of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends a signal.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Alive reports whether the process runs.
func (p *Process) Alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// ExitCode returns the status with which the process has ended, -1 after a signal.
func (p *Process) ExitCode() int { return p.cmd.ProcessState.ExitCode() }

// Await waits until ready returns nil. It is an error if the process ends before, or if this takes longer than limit.
func (p *Process) Await(ctx context.Context, limit time.Duration, ready func() error) error {
	began := time.Now()
	for {
		err := ready()
		if err == nil {
			return nil
		}
		err = errors.Join(err, ctx.Err())
		if ctx.Err() != nil || time.Since(began) > limit || !p.Alive() {
			return fmt.Errorf("%s does not start: %w\n%s", p.cmd.Path, err, p.log.Tail())
		}
		time.Sleep(PollGap(time.Since(began)))
	}
}

// PollGap returns the time until the next poll of a process that has been awaited so long. It grows, because 200 polls a second
// take a noticeable share of the CPU from a server that loads its data.
func PollGap(awaited time.Duration) time.Duration { return max(pollEvery, awaited/50) }

// Kill ends the process by SIGKILL, without any warning.
func (p *Process) Kill() error {
	err := p.cmd.Process.Kill()
	<-p.done
	return err
}

// End ends the process by SIGTERM, or by SIGKILL if it has not ended after limit: then forced is true.
//
// Servers refuse to end while they write their first log, so they get SIGTERM again. If insists is false they get it only
// if they say that this was the reason.
func (p *Process) End(limit time.Duration, insists bool) (forced bool) {
	late := time.After(limit)
	again := time.NewTicker(time.Second)
	defer again.Stop()
	for sends := true; ; sends = insists || strings.Contains(p.log.Tail(), "Writing initial AOF, can't exit.") {
		if sends {
			_ = p.Signal(syscall.SIGTERM) // fails if the process has just ended
			_ = p.Signal(syscall.SIGCONT) // a paused process does not see other signals
		}
		select {
		case <-p.done:
			return false
		case <-late:
			_ = p.Kill() // fails if the process has just ended
			return true
		case <-again.C:
		}
	}
}
