package process

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"kvorum/base/logx"
)

// A program can be replaced while it runs: it starts its program file anew, and the two processes talk through a Line.
//
//	predecessor                              successor
//	Lineage.Start ─────────────────────────► NewLineage
//	what the successor needs to begin ─────► reads its configuration, listens
//	                                         Claim: pid file, forwarder, systemd
//	   ◄──────── ready, or why it is not ─── Ready or Fail
//	whatever else is handed over ──────────►
//	ends, or stays as the forwarder
//
// The successor finds the Line at descriptor 3, the socket to the forwarder (forwarder.go) at descriptor 4, and the path of the program
// file in the environment.

const (
	successorEnv       = "KVORUM_SUCCESSOR" // in the environment of a successor: the path of the program file
	forwarderEnv       = "KVORUM_KEEPER"    // set in the environment of a successor that has a forwarder
	successorLine      = 3                  // descriptor of the Line to the predecessor
	successorForwarder = 4                  // descriptor of the socket to the forwarder

	// SuccessorWait is the longest time that a successor may take until it is ready.
	SuccessorWait = 20 * time.Second
)

// startReport is the message by which a successor says whether it has started.
type startReport struct {
	Ready   bool   `json:"ready"`
	Problem string `json:"problem,omitempty"`
}

// Lineage is the place of this process among the processes that replace each other. One goroutine may use it.
type Lineage struct {
	// Predecessor is the line to the process that this one replaces; nil in the first process.
	Predecessor *Line
	// Forwarder is not nil if this process was started in the foreground and has been replaced.
	Forwarder *Forwarder

	program     string   // path of the program file
	toForwarder *os.File // nil unless another process is the forwarder
}

// NewLineage finds out how the process was started. It must be called at the start, before the program file can be replaced.
func NewLineage() (*Lineage, error) {
	program, kept := os.Getenv(successorEnv), os.Getenv(forwarderEnv) != ""
	if err := errors.Join(os.Unsetenv(successorEnv), os.Unsetenv(forwarderEnv)); err != nil {
		return nil, err
	}
	var status syscall.Stat_t
	if program == "" || syscall.Fstat(successorLine, &status) != nil || status.Mode&syscall.S_IFMT != syscall.S_IFSOCK {
		return &Lineage{program: programPath()}, nil
	}
	line, err := newLine(os.NewFile(successorLine, "predecessor"))
	if err != nil {
		return nil, err
	}
	l := &Lineage{Predecessor: line, program: program}
	if kept {
		syscall.CloseOnExec(successorForwarder)
		l.toForwarder = os.NewFile(successorForwarder, "keeper")
		go endWithForwarder(l.toForwarder)
	}
	return l, nil
}

// programPath returns the path by which the program was started. Symbolic links are not followed: an upgrade may change them.
func programPath() string {
	running, _ := os.Executable() // after an error Start finds no file, and says so
	named, err := exec.LookPath(os.Args[0])
	if err != nil {
		return running
	}
	a, errNamed := os.Stat(named)
	b, errRunning := os.Stat(running)
	if errNamed == nil && errRunning == nil && !os.SameFile(a, b) { // the program was given a name that is not its path
		return running
	}
	return absolute(named)
}

// Claim makes known that this process serves the clients from now on: in the pid file unless its path is "", and to the forwarder or to
// systemd.
func (l *Lineage) Claim(pidFile string, log *logx.Logger) error {
	if pidFile != "" {
		if err := overwrite(pidFile, fmt.Appendf(nil, "%d\n", os.Getpid())); err != nil {
			return err
		}
	}
	if l.toForwarder != nil {
		_ = binary.Write(l.toForwarder, binary.BigEndian, uint32(os.Getpid())) // without a forwarder the process is about to end
	} else if os.Getenv(notifySocketEnv) != "" {
		(&Supervisor{Log: log, Mode: superviseSystemd}).notify(fmt.Sprintf("MAINPID=%d\nREADY=1\n", os.Getpid()))
	}
	return nil
}

// overwrite gives a file another text. A reader never finds the file empty if it had a text before.
func overwrite(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.Write(text); err == nil {
		_ = f.Truncate(int64(len(text))) // fails for a device such as /dev/null
	}
	return errors.Join(err, f.Close())
}

// Ready tells the predecessor, if there is one, that this process accepts connections.
func (l *Lineage) Ready() { l.report(startReport{Ready: true}) }

// Fail tells the predecessor, if there is one, why this process cannot start.
func (l *Lineage) Fail(reason string) { l.report(startReport{Problem: reason}) }

func (l *Lineage) report(v startReport) {
	if l.Predecessor != nil {
		_ = l.Predecessor.Send(v, NoSocket) // an error means that the predecessor has ended
	}
}

// Successor is the process that replaces this one.
type Successor struct {
	*Line
	Pid int
	// Gone is closed when the successor has ended.
	Gone <-chan struct{}
}

// Start starts the program file with the arguments of this process, calls greet, and waits until the new process is ready. After an
// error, and when ctx ends before, the new process is gone, and the caller has to Claim again. foreground says that somebody may
// be waiting for the end of the first process, which therefore becomes the forwarder.
func (l *Lineage) Start(ctx context.Context, foreground bool, greet func(*Line) error) (s *Successor, err error) {
	var forwarder *Forwarder
	toForwarder := l.toForwarder
	if foreground && toForwarder == nil {
		if forwarder, toForwarder, err = newForwarder(); err != nil {
			return nil, err
		}
		defer toForwarder.Close()
	}
	if s, err = l.startWith(ctx, toForwarder, greet); forwarder != nil && err != nil {
		_ = forwarder.socket.Close() // err says what is wrong
	} else if forwarder != nil {
		forwarder.begin(s.Pid)
		l.Forwarder = forwarder
	}
	return s, err
}

// startWith is Start with the socket to the forwarder, nil if there is no forwarder.
func (l *Lineage) startWith(ctx context.Context, toForwarder *os.File, greet func(*Line) error) (*Successor, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	line, err := newLine(ours)
	if err != nil {
		return nil, errors.Join(err, theirs.Close())
	}
	attr := &os.ProcAttr{Env: append(os.Environ(), successorEnv+"="+l.program), Files: []*os.File{os.Stdin, os.Stdout, os.Stderr, theirs}}
	if toForwarder != nil {
		attr.Env, attr.Files = append(attr.Env, forwarderEnv+"=yes"), append(attr.Files, toForwarder)
	}
	child, err := os.StartProcess(l.program, os.Args, attr)
	_ = theirs.Close() // only the successor uses this end
	if err != nil {
		line.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, SuccessorWait, fmt.Errorf("%s is not ready after %v", l.program, SuccessorWait))
	defer cancel()
	keepLine := context.AfterFunc(ctx, line.Close)
	greetErr := greet(line) // a successor that has ended early may have said why
	var v startReport
	_, err = line.Receive(&v)
	if keepLine() && greetErr == nil && err == nil && v.Ready {
		pid, gone := child.Pid, make(chan struct{})
		_ = child.Release() // the forwarder, or the system, waits for the successor
		go func() {
			_, _ = line.Receive(&startReport{}) // the successor sends nothing more
			close(gone)
		}()
		return &Successor{Line: line, Pid: pid, Gone: gone}, nil
	}
	line.Close()
	_ = child.Kill() // fails if the process has ended
	state, err := child.Wait()
	switch {
	case v.Problem != "":
		return nil, errors.New(v.Problem)
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, err
	}
	return nil, fmt.Errorf("%s exited during startup: %s", l.program, state)
}

// socketPair returns two Unix sockets that are connected to each other.
func socketPair() (one, other *os.File, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	syscall.CloseOnExec(fds[0])
	syscall.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "socket"), os.NewFile(uintptr(fds[1]), "socket"), nil
}
