package up

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/process/child"
)

const (
	stopWaitMax = 60 * time.Second // longest wait for a node that neither exits nor makes progress with a save
	stopAgain   = time.Second      // pause between requests to end: a node that writes its first log refuses
	logBytesMax = 16 << 20         // a log over this size is set aside at the next start, in bytes
	tailBytes   = 2000             // end of a log that is shown when a node does not start
)

// node is a process of the deployment.
type node struct {
	spec
	dir    string
	first  []string   // directives of the deployment, for every node
	typed  []string   // directives of the user's command line
	kept   [][]string // directives of earlier starts
	args   []string   // directives of the user, for servers: typed, and those of kept that it does not replace
	mark   string     // value of markDirective in this run
	lock   *os.File   // every node inherits it
	cmd    *exec.Cmd
	done   chan struct{} // closed when the process has ended
	health healthConn
	seen   state     // newest answers of the node
	endsAt time.Time // when the end of the process was noticed
	down   bool      // the process has ended, and this was reported
	stays  bool      // the user has shut the node down

	passwordAt time.Time // when health.password last changed
	noConfig   bool      // the process does not support CONFIG GET
}

// start starts the process of a node.
func (n *node) start(s child.Starter) error {
	path, err := child.Self()
	if err != nil {
		return err
	}
	log, err := openLog(filepath.Join(n.dir, logFile))
	if err != nil {
		return err
	}
	defer log.Close()
	if err := os.Remove(filepath.Join(n.dir, endedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if n.role != isProxy { // a proxy has the password of the servers: see setProxyPassword
		if err := n.prepareConfig(); err != nil {
			return err
		}
		password, _ := directiveOf("requirepass", n.configPath(), n.directives())
		if err := n.usePassword(password); err != nil {
			return err
		}
	}
	n.cmd = &exec.Cmd{
		Path: path, Args: n.commandLine(), Dir: n.dir, Stdout: log, Stderr: log,
		ExtraFiles: []*os.File{n.lock}, SysProcAttr: child.EndsWithParent(),
	}
	if err := s.Start(n.cmd); err != nil {
		return fmt.Errorf("cannot start node %d: %w", n.port, err)
	}
	// Without this file, status does not name the process.
	_ = os.WriteFile(filepath.Join(n.dir, processFile), []byte(strconv.Itoa(n.cmd.Process.Pid)), 0o644)
	done := make(chan struct{})
	n.done, n.down, n.stays, n.noConfig = done, false, false, false
	cmd := n.cmd
	go func() {
		_ = cmd.Wait() // ProcessState has the result
		close(done)
	}()
	return nil
}

// commandLine returns the words that start the process of a node.
func (n *node) commandLine() []string {
	// The directory is an argument, too: an included file may name another one.
	own := []string{n.configPath(), "--dir", n.dir}
	var ring []string // io-uring is about the machine, so it holds for all programs
	for i := 1; i < len(n.args); i++ {
		if strings.EqualFold(n.args[i-1], "--io-uring") {
			ring = []string{"--io-uring", strings.ToLower(n.args[i])}
		}
	}
	switch n.role {
	case isProxy:
		return append([]string{"kvorum", "proxy", filepath.Join(n.dir, proxyFile)}, ring...)
	case isSentinel:
		return slices.Concat([]string{"kvorum", "sentinel"}, own, n.directives(), ring)
	}
	// An included file may say "daemonize yes", and a CONFIG REWRITE may have saved the one with which kvorum restore starts a server.
	return slices.Concat([]string{"kvorum", "server"}, own, n.directives(), []string{"--daemonize", "no"})
}

func openLog(path string) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > logBytesMax {
		if err := os.Rename(path, path+".old"); err != nil {
			return nil, err
		}
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
}

func (n *node) ended() bool {
	select {
	case <-n.done:
		return true
	default:
		return false
	}
}

// how says how the process has ended.
func (n *node) how() string {
	if status, ok := n.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return "was killed by " + cmp.Or(unix.SignalName(status.Signal()), status.Signal().String())
	}
	if code := n.cmd.ProcessState.ExitCode(); code != 0 {
		return fmt.Sprintf("exited with status %d", code)
	}
	return "was shut down"
}

// stop asks the process to end, and waits. A process that does not end in time is killed, and the result is true then.
func (n *node) stop(killNow <-chan struct{}) (killed bool) {
	if n.cmd == nil || n.cmd.Process == nil || n.done == nil || n.ended() {
		return false
	}
	n.health.close()
	terminate := func() {
		_ = n.cmd.Process.Signal(syscall.SIGTERM) // fails if the process has ended
		_ = n.cmd.Process.Signal(syscall.SIGCONT) // a paused process does not see other signals
	}
	if n.awaitExit(terminate, killNow) {
		return false
	}
	_ = n.cmd.Process.Kill() // fails if the process has ended
	<-n.done
	return !n.cmd.ProcessState.Success()
}

// logTail returns the end of the node's log.
func (n *node) logTail() string {
	b, err := os.ReadFile(filepath.Join(n.dir, logFile))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b[max(0, len(b)-tailBytes):]))
}
