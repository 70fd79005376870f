package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"kvorum/base/logx"
)

// A Go program cannot fork: the copy would have only one of its threads. So a server that is to
// run in the background starts its own binary again, with the same arguments and in a new
// session:
//
//	parent                              child
//	read configuration                  .
//	refuse it: status 1                 .
//	warn of the system                  .
//	start child ----------------------> read configuration, silently
//	wait                                pid file, sockets
//	   <------------- "ok" on fd 3 --- accepting connections
//	status 0                            serve
//
// COMPAT: daemonize-wait: Redis's parent ends as soon as it has forked, with status 0 even if the
// child then finds its port taken. Here the parent waits until the child accepts connections. If
// the child cannot start, it sends the reason instead of "ok", and the parent shows the reason and
// ends with status 1. After daemonWait the parent ends with
// status 0 and leaves the child running.
//
// The environment variable daemonEnv tells the child that it is one; the child removes it. What
// the parent has read from standard input is passed to the child on fd 4.

const (
	daemonEnv    = "KVORUM_DAEMON" // set in the environment of a process that was started to run in the background
	daemonStatus = 3               // descriptor on which the child says that it accepts connections
	daemonStdin  = 4               // descriptor from which the child reads what the parent has read from standard input

	daemonWait = 10 * time.Second // longest time that the parent waits for the child

	pidFileDefault = "/var/run/redis.pid" // pid file of a server in the background, if none is configured
)

// daemonReady is what the child sends to the parent when it accepts connections.
const daemonReady = "ok"

// Daemon is the connection of a program in the background to the parent that started it.
type Daemon struct {
	status *os.File
	// Stdin has what the parent has read from standard input; nil if the parent has not read it.
	Stdin *os.File
}

// Child returns the connection to the parent if this process was started to run in the
// background; nil if it was started in any other way.
func Child() (*Daemon, error) {
	kind := os.Getenv(daemonEnv)
	if kind == "" {
		return nil, nil
	}
	if err := os.Unsetenv(daemonEnv); err != nil {
		return nil, err
	}
	var status syscall.Stat_t
	if err := syscall.Fstat(daemonStatus, &status); err != nil || status.Mode&syscall.S_IFMT != syscall.S_IFIFO {
		return nil, nil // the variable was set by somebody else
	}
	syscall.CloseOnExec(daemonStatus)
	d := &Daemon{status: os.NewFile(daemonStatus, "status")}
	if kind == "stdin" {
		syscall.CloseOnExec(daemonStdin)
		d.Stdin = os.NewFile(daemonStdin, "stdin")
	}
	return d, nil
}

// Ready tells the parent that the program accepts connections; the parent then ends.
func (d *Daemon) Ready() {
	d.report(daemonReady)
}

// Fail tells the parent why the program cannot start; the parent shows the reason and ends. After the program was
// ready nobody listens any more.
func (d *Daemon) Fail(reason string) { d.report(reason) }

func (d *Daemon) report(text string) {
	_, _ = d.status.WriteString(text) // an error means that the parent has ended already
	_ = d.status.Close()              // the text is sent or it is not
}

// Spawn starts the child, waits until it accepts connections, and returns the exit status for the
// parent. dir is the working directory in which the parent was started. stdin is what the parent
// has read from standard input, or nil.
func Spawn(dir string, stdin []byte) (int, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 1, err
	}
	defer null.Close()
	status, childStatus, err := os.Pipe()
	if err != nil {
		return 1, err
	}
	defer status.Close()
	files, kind := []*os.File{null, null, null, childStatus}, "plain"
	var give *os.File
	if stdin != nil {
		take, pipe, err := os.Pipe()
		if err != nil {
			return 1, errors.Join(err, childStatus.Close())
		}
		defer take.Close()
		files, kind, give = append(files, take), "stdin", pipe
	}
	// The binary may have been replaced since the start: this link still leads to the running
	// one.
	path := "/proc/self/exe"
	if _, err := os.Lstat(path); err != nil {
		if path, err = os.Executable(); err != nil {
			return 1, errors.Join(err, childStatus.Close())
		}
	}
	const enter = 1 // access(2)
	if syscall.Access(dir, enter) != nil {
		dir = "" // after sudo -u the user may not enter the directory, and cannot have named files in it either
	}
	_, err = os.StartProcess(path, os.Args, &os.ProcAttr{
		Dir: dir, Env: append(os.Environ(), daemonEnv+"="+kind), Files: files,
		Sys: &syscall.SysProcAttr{Setsid: true},
	})
	_ = childStatus.Close() // only the child writes to the pipe
	if err != nil {
		return 1, err
	}
	if give != nil {
		// An error means that the child has ended; the read below notices it.
		_, _ = give.Write(stdin)
		_ = give.Close()
	}
	if err := status.SetReadDeadline(time.Now().Add(daemonWait)); err != nil {
		return 1, err
	}
	answer, err := io.ReadAll(status)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded) || string(answer) == daemonReady:
		return 0, nil
	case len(answer) == 0:
		return 1, errors.New("The daemonized server exited during startup; see its log file, if it has one.")
	}
	return 1, fmt.Errorf("The daemonized server failed to start: %s", answer)
}

// writePidFile writes the pid file if one is configured. A server in the background has one in
// any case.
func (p *Process) writePidFile() {
	path := p.Config.String("pidfile")
	if path == "" && p.Daemon != nil {
		path = pidFileDefault
		p.Config.SetPidFile(path)
	}
	if path == "" {
		return
	}
	// Make the path absolute: the working directory may change before the file is removed.
	p.pidFile = absolute(path)
	const mode = 0o666 // the umask removes permissions
	if err := os.WriteFile(path, fmt.Appendf(nil, "%d\n", os.Getpid()), mode); err != nil {
		p.Log.Warningf("Failed to write PID file: %s", logx.Reason(err))
	}
}

// removePidFile removes the pid file, unless it names another running process: a successor may have started since the port was closed.
func (p *Process) removePidFile() {
	if p.pidFile == "" {
		return
	}
	if pid, ok := readPidFile(p.pidFile); ok && pid != os.Getpid() && syscall.Kill(pid, 0) != syscall.ESRCH {
		return
	}
	p.Log.Noticef("Removing the pid file.")
	_ = os.Remove(p.pidFile) // fails if the file could not be written, and then there is nothing to remove
}

// readPidFile returns the process ID in a file.
func readPidFile(path string) (pid int, ok bool) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a read of a device or a pipe could block
		return 0, false
	}
	text, _ := os.ReadFile(path) // an empty text has no ID
	_, err := fmt.Sscan(string(text), &pid)
	return pid, err == nil
}

// absolute returns path as an absolute path. Unlike filepath.Abs it does not remove "..": behind
// a symbolic link the result would name another file.
func absolute(path string) string {
	if strings.HasPrefix(path, "/") {
		return path
	}
	dir, err := os.Getwd()
	if err != nil {
		return path
	}
	return dir + "/" + path
}
