package process

import "sync/atomic"

// shared says that the process belongs to another program.
var shared atomic.Bool

// Share says that the process belongs to another program, such as a test. From then on this package keeps no file open, and
// StepBack changes the priority of no thread: it might be the main thread, which outlasts its goroutine.
func Share() { shared.Store(true) }
