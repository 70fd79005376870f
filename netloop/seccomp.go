package netloop

import (
	"bytes"
	"os"
)

// A seccomp filter may kill the process for a call that kvorum makes only to be faster: io_uring, thread priorities. A process cannot read
// its filter, and cannot try a call safely: the fork for a trial in a child may be fatal, too. So it only logs what to do, beforehand.

// SeccompNotice is the log line for a process that is Filtered.
const SeccompNotice = "A seccomp filter is active. If it kills this process (SIGSYS), make it return an error instead " +
	"(systemd: SystemCallErrorNumber=EPERM). If it forbids only io_uring, --io-uring no is enough."

// Filtered reports whether the process is known to run under a seccomp filter. Any goroutine may call it.
func Filtered() bool {
	status, _ := os.ReadFile("/proc/self/status") // only Linux has the file
	return bytes.Contains(status, []byte("\nSeccomp:\t2\n"))
}
