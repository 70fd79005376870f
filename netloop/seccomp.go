package netloop

import (
	"bytes"
	"os"
)

// A seccomp filter may kill the process for a call of io_uring. A process cannot read its filter, and cannot try a call safely: the fork
// for a trial in a child may be fatal, too. So under any filter only the operator's word makes a program try io_uring.

// ringVariable is an environment variable whose value "yes" says that the filter does not kill for io_uring. It is for whoever installs
// the filter, such as a systemd unit: unlike an argument it does not override "io-uring no", and CONFIG REWRITE does not store it.
const ringVariable = "KVORUM_IO_URING"

// SeccompNotice is the log line for a program that does without io_uring because of a filter.
const SeccompNotice = "io_uring is not used because a seccomp filter is active. If the filter allows it, enable it with " +
	"--io-uring yes or " + ringVariable + "=yes."

// Safe returns the mode that this process is to use. If that is not m, the program should log SeccompNotice. Any goroutine may call it.
func (m IOUring) Safe() IOUring {
	if m == IOUringAuto && os.Getenv(ringVariable) != "yes" && filtered() {
		return IOUringNo
	}
	return m
}

// filtered reports whether the process is known to run under a seccomp filter.
func filtered() bool {
	status, _ := os.ReadFile("/proc/self/status") // only Linux has the file
	return bytes.Contains(status, []byte("\nSeccomp:\t2\n"))
}
