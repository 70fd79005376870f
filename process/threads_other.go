//go:build !linux

package process

import "time"

// StepBack does nothing: on this system threads have no priority of their own.
func StepBack() {}

// SleepThread pauses the calling goroutine.
func SleepThread(d time.Duration) { time.Sleep(d) }
