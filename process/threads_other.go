//go:build !linux

package process

import "time"

// StepBack does nothing: on this system threads have no priority of their own.
func StepBack() {}

// SleepThread pauses the calling goroutine.
func SleepThread(d time.Duration) { time.Sleep(d) }

// ThreadTimes returns ok = false: this system does not tell.
func ThreadTimes() (ran, waited int64, ok bool) { return 0, 0, false }
