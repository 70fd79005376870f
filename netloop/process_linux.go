package netloop

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

// This file has system calls for the whole process, for which packages syscall and os/signal have
// no function. They are in this package because all raw system calls are; loops do not use them.

// cpuWords is the size of the kernel's set of processors in 64-bit words: room for 1024
// processors.
const cpuWords = 16

// CPUMax is the limit for the processor numbers that PinThreads takes: they must be below it.
const CPUMax = cpuWords * 64

// PinThreads lets all threads of the process, and all threads that they start later, run on the
// given processors only. The kernel ignores numbers of processors that the machine does not have.
// An error means that no processor was left, or that the process is not allowed to do this. Any
// goroutine may call it.
func PinThreads(cpus []int) error {
	var set [cpuWords]uint64
	for _, cpu := range cpus {
		if cpu >= 0 && cpu < CPUMax {
			set[cpu/64] |= 1 << (cpu % 64)
		}
	}
	return eachThread("sched_setaffinity", func(tid uintptr) syscall.Errno {
		_, _, e := syscall.RawSyscall(syscall.SYS_SCHED_SETAFFINITY, tid, unsafe.Sizeof(set), uintptr(unsafe.Pointer(&set)))
		return e
	})
}

// eachThread calls do, which changes a setting that new threads inherit, for all threads of the
// process.
func eachThread(what string, do func(tid uintptr) syscall.Errno) error {
	// A thread that was started while the list was read is in the list of the next round; its own
	// children inherit its setting.
	const rounds = 2
	for range rounds {
		tasks, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("netloop: threads: %w", err)
		}
		for _, task := range tasks {
			tid, err := strconv.Atoi(task.Name())
			if err != nil {
				continue
			}
			if e := do(uintptr(tid)); e != 0 && e != syscall.ESRCH {
				return fmt.Errorf("netloop: %s: %w", what, e)
			}
		}
	}
	return nil
}

// schedOther and schedBatch are scheduling policies of sched(7). Every process begins with
// schedOther.
const (
	schedOther = 0
	schedBatch = 3
)

// DefaultScheduling reports whether the process has the scheduling policy and the priority that
// every process begins with, which means that nobody has set others with nice, chrt or a unit of
// systemd. Any goroutine may call it.
func DefaultScheduling() bool {
	pid := syscall.Getpid()
	policy, _, e := syscall.RawSyscall(syscall.SYS_SCHED_GETSCHEDULER, uintptr(pid), 0, 0)
	const plain = 20 // what the system call returns for a nice value of 0
	priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, pid)
	return e == 0 && policy == schedOther && err == nil && priority == plain
}

// BatchThreads changes the scheduling of all threads of the process, and of those that they start
// later: a thread that wakes up no longer interrupts another process, but waits until that
// process sleeps or has used up its share. It is for servers with a loop for every processor.
// Otherwise their loops would take the processor from clients on the same machine at every
// request (docs/design/event-loop.md). Any goroutine may call it.
func BatchThreads() error {
	var priority int32 // the kernel demands 0 for this policy
	return eachThread("sched_setscheduler", func(tid uintptr) syscall.Errno {
		_, _, e := syscall.RawSyscall(syscall.SYS_SCHED_SETSCHEDULER, tid, schedBatch, uintptr(unsafe.Pointer(&priority)))
		return e
	})
}

// MemoryFile returns a file that has no path, lies in memory and is gone when it is closed. /proc
// shows it under name. Any goroutine may call it.
func MemoryFile(name string) (*os.File, error) {
	const closeOnExec = 1  // MFD_CLOEXEC
	number := uintptr(279) // number of the system call memfd_create on most machines
	if runtime.GOARCH == "amd64" {
		number = 319
	}
	text := append([]byte(name), 0)
	fd, _, e := syscall.Syscall(number, uintptr(unsafe.Pointer(&text[0])), closeOnExec, 0)
	if e != 0 {
		return nil, fmt.Errorf("netloop: memfd_create: %w", e)
	}
	return os.NewFile(fd, name), nil
}

// prSetTHPDisable is an operation of prctl(2).
const prSetTHPDisable = 41

// DisableTHP asks the kernel for no transparent huge pages in this process,
// whatever the system's setting. Any goroutine may call it.
func DisableTHP() error {
	if _, _, e := syscall.RawSyscall6(syscall.SYS_PRCTL, prSetTHPDisable, 1, 0, 0, 0, 0); e != 0 {
		return fmt.Errorf("netloop: prctl: %w", e)
	}
	return nil
}

// kernelAction is struct sigaction of rt_sigaction(2); all zero is SIG_DFL.
type kernelAction struct {
	handler, flags, restorer uintptr
	mask                     uint64
}

// sigSetBytes is the size of kernelAction.mask.
const sigSetBytes = 8

// dieWaitMs is how long DieBySignal waits for the signal to end the process.
const dieWaitMs = 2000

// DieBySignal ends the process by a signal as if the signal had never been handled. The parent
// process sees which signal it was, and the kernel writes a core file if it is configured to.
// DieBySignal returns only if sig does not end a process.
func DieBySignal(sig syscall.Signal) {
	runtime.LockOSThread()
	var action kernelAction
	syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&action)), 0, sigSetBytes, 0, 0)
	if syscall.Kill(syscall.Getpid(), sig) == nil {
		time.Sleep(dieWaitMs * time.Millisecond)
	}
	runtime.UnlockOSThread()
}
