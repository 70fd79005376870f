package seccomp

import (
	"bytes"
	"errors"
	"os"
	"runtime"
	"sync"
	"syscall"
	"unsafe"
)

// ErrForbidden says that a system call must not be made.
var ErrForbidden = errors.New("forbidden by the seccomp filter of this process")

// verdicts has the result of Check for each call.
var verdicts = struct {
	sync.Mutex
	byCall map[uintptr]error
}{byCall: make(map[uintptr]error)}

// Check returns nil if none of the system calls kills the process; they may still fail. Each call must be harmless when
// all its arguments are -1.
//
// Under a filter, the first question about a call forks the process, which takes long if it is large: ask at the start.
func Check(calls ...uintptr) error {
	verdicts.Lock()
	defer verdicts.Unlock()
	for _, call := range calls {
		err, known := verdicts.byCall[call]
		if !known && filtered() {
			err = tryInChild(call)
		}
		verdicts.byCall[call] = err
		if err != nil {
			return err
		}
	}
	return nil
}

// filtered reports whether the process may have a filter.
func filtered() bool {
	status, _ := os.ReadFile("/proc/self/status") // without the file a filter cannot be ruled out
	return !bytes.Contains(status, []byte("\nSeccomp:\t0\n"))
}

// tryInChild makes a system call in a child process, and returns nil if the child survives.
func tryInChild(call uintptr) error {
	runtime.LockOSThread() // the signal mask belongs to the thread
	all, before := ^uint64(0), uint64(0)
	setSignalMask(&all, &before) // the child has no Go runtime that could handle a signal
	pid, e := forkAndCall(call)
	setSignalMask(&before, nil)
	runtime.UnlockOSThread()
	if e != 0 {
		return os.NewSyscallError("fork for a seccomp probe", e)
	}
	var status syscall.WaitStatus
	_, err := syscall.Wait4(int(pid), &status, syscall.WALL, nil)
	for err == syscall.EINTR {
		_, err = syscall.Wait4(int(pid), &status, syscall.WALL, nil)
	}
	if err != nil {
		return os.NewSyscallError("wait for a seccomp probe", err)
	}
	if !status.Exited() {
		return ErrForbidden
	}
	return nil
}

// setSignalMask is sigprocmask(SIG_SETMASK), which fails only for bad arguments.
func setSignalMask(mask, before *uint64) {
	const setMask = 2
	syscall.RawSyscall6(syscall.SYS_RT_SIGPROCMASK, setMask, uintptr(unsafe.Pointer(mask)), uintptr(unsafe.Pointer(before)), unsafe.Sizeof(*mask), 0, 0)
}

// forkAndCall starts a child that makes one system call and exits. The child is a copy of this thread alone, so it must not
// enter the runtime: no allocation, and no growth of the stack. It sends no SIGCHLD, so no other wait of this process reaps it.
//
//go:nosplit
//go:norace
func forkAndCall(call uintptr) (pid uintptr, e syscall.Errno) {
	pid, _, e = syscall.RawSyscall6(syscall.SYS_CLONE, 0, 0, 0, 0, 0, 0)
	if e != 0 || pid != 0 {
		return pid, e
	}
	const invalid = ^uintptr(0)
	syscall.RawSyscall6(syscall.SYS_PRCTL, syscall.PR_SET_DUMPABLE, 0, 0, 0, 0, 0) // no core dump
	syscall.RawSyscall6(call, invalid, invalid, invalid, invalid, invalid, invalid)
	for {
		syscall.RawSyscall6(syscall.SYS_EXIT_GROUP, 0, 0, 0, 0, 0, 0)
	}
}
