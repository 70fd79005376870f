package server_test

import (
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

var exitingArgs = []string{"--pidfile", "pid", "--appendonly", "yes"}

// awaitRemoval returns as soon as a file is gone, or the process. It spins, because an exit takes only milliseconds.
func (p *process) awaitRemoval(path string) {
	for {
		if _, err := os.Lstat(path); err != nil {
			return
		}
		select {
		case <-p.done:
			return
		default:
			runtime.Gosched()
		}
	}
}

func TestFilesAreCompleteWhenAScriptSeesTheExit(t *testing.T) {
	for name, stop := range map[string]func(t *testing.T, p *process, dir string){
		"the pid file is gone": func(t *testing.T, p *process, dir string) {
			p.signal(t, syscall.SIGTERM)
			p.awaitRemoval(dir + "/pid")
		},
		"SHUTDOWN returns": func(t *testing.T, _ *process, dir string) {
			c := dial(t, dir)
			c.Send("SHUTDOWN")
			c.WantClosed()
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := shortDir(t)
			p := launch(t, dir, exitingArgs...)
			dial(t, dir).Want("+OK", "SET", "a", "1")
			files := func() string { return file(dir+"/kvorum-0.json")() + file(dir+"/pid")() }

			stop(t, p, dir)
			seen := files()
			p.exit(t)
			if final := files(); seen != final {
				t.Errorf("the script has seen\n%s\nand the server has left\n%s", seen, final)
			}
		})
	}
}

func TestStartWaitsForAServerThatNoLongerListens(t *testing.T) {
	dir := shortDir(t)
	old := launch(t, dir, exitingArgs...)
	dial(t, dir).Want("+OK", "SET", "a", "1")
	old.signal(t, syscall.SIGTERM)
	old.awaitRemoval(dir + "/s")
	_ = old.cmd.Process.Signal(syscall.SIGSTOP) // stands for a slow disk; fails if the process has exited already

	next := startProcess(t, dir, append([]string{"--port", "0", "--unixsocket", dir + "/s"}, exitingArgs...)...)
	awaitLog(t, next.stdout.Text, "Waiting for a server that is exiting|in use by another server|"+readyLine)
	_ = old.cmd.Process.Signal(syscall.SIGCONT)
	old.exit(t)
	if log := next.stdout.Text(); strings.Contains(log, "in use by another server") {
		t.Fatal(log)
	}
	awaitLog(t, next.stdout.Text, readyLine)
	dial(t, dir).Want(`"1"`, "GET", "a")
}

func TestExitLeavesThePidFileOfASuccessor(t *testing.T) {
	dir := shortDir(t)
	p := launch(t, dir, "--pidfile", "pid")
	if err := os.WriteFile(dir+"/pid", []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.signal(t, syscall.SIGTERM)
	p.exit(t)
	if text := file(dir + "/pid")(); text != "1\n" {
		t.Errorf("the pid file has %q", text)
	}
}
