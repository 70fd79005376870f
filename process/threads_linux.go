package process

import (
	"runtime"
	"syscall"
	"time"
)

const (
	// encoderNice is added to the nice value of threads that make and write files in the
	// background, so that threads which serve clients go first.
	encoderNice = 5
	niceMax     = 19
	// the system call getpriority(2) returns niceZero minus the nice value
	niceZero = 20
)

// StepBack lowers the priority of the calling goroutine's thread below the rest of the process.
// The goroutine keeps the thread until it ends. If the system refuses, the priority stays as it
// is.
func StepBack() {
	if shared.Load() {
		return
	}
	runtime.LockOSThread()
	priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, syscall.Getpid())
	if err != nil {
		return
	}
	nice := min(niceZero-priority+encoderNice, niceMax)
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, syscall.Gettid(), nice) // a refusal is ignored, as the comment above says
}

// SleepThread pauses the calling thread. A sleep of the goroutine might be a millisecond longer.
func SleepThread(d time.Duration) {
	left := syscall.NsecToTimespec(int64(d))
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
	}
}
