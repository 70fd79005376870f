package server_test

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
)

// threadStats returns the fields of /proc/PID/task/*/stat from the third one on, for each thread.
func threadStats(t *testing.T, pid int) (list [][]string) {
	t.Helper()
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		text := file(task)()
		if at := strings.LastIndex(text, ")"); at >= 0 { // the thread may have ended meanwhile
			list = append(list, strings.Fields(text[at+1:]))
		}
	}
	return list
}

// launchNice does what launch does, and gives the server a nice value, as nice(1) does.
func launchNice(t *testing.T, dir string, nice int, args ...string) *process {
	t.Helper()
	started := make(chan *process, 1)
	go func() {
		defer close(started)
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine, as its priority cannot be raised again
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, syscall.Gettid(), nice); err != nil {
			t.Error(err)
			return
		}
		started <- launch(t, dir, args...)
	}()
	p := <-started
	if p == nil {
		t.FailNow()
	}
	return p
}

// A server that was started with nice keeps its priority: its threads do not change their
// scheduling policy, and a thread that saves does not get a higher priority than the operator
// wants.
func TestNiceOfTheOperatorIsKept(t *testing.T) {
	const (
		own      = 10 // the operator's nice value
		niceAt   = 16 // index of the nice value in the fields of threadStats
		policyAt = 38
		plain    = 20 // getpriority returns 20 minus the nice value
	)
	if priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, 0); err != nil || priority < plain-own {
		t.Skip("cannot start a server with nice 10: the test itself runs with a higher value, which only root may lower")
	}
	dir := shortDir(t)
	p := launchNice(t, dir, own, "--save", "", "--io-threads", "128", "--rdb-key-save-delay", "1000000")
	c := dial(t, dir)
	c.Want("+OK", "SET", "a", "1")
	c.Want("+Background saving started", "BGSAVE")
	saver := func() bool {
		for _, stat := range threadStats(t, p.cmd.Process.Pid) {
			if stat[niceAt] == fmt.Sprint(own+5) {
				return true
			}
		}
		return false
	}
	wait.For(t, "the thread that saves is less urgent than the others", saver)
	for _, stat := range threadStats(t, p.cmd.Process.Pid) {
		if stat[niceAt] != fmt.Sprint(own) && stat[niceAt] != fmt.Sprint(own+5) || stat[policyAt] != "0" {
			t.Errorf("a thread has nice value %s and policy %s", stat[niceAt], stat[policyAt])
		}
	}
}
