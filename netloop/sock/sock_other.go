//go:build !linux

package sock

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// pollEnded is the event by which poll reports the end of the peer's stream.
const pollEnded = unix.POLLHUP

// Recv reads into b, which must not be empty. It returns the bytes read, 0 at the end of the
// stream, or -errno.
func Recv(fd int32, b []byte) int { return result(syscall.Read(int(fd), b)) }

// Send writes b, which must not be empty. It returns the bytes written or -errno.
func Send(fd int32, b []byte) int { return result(syscall.Write(int(fd), b)) }

// Retransmits is Retransmissions for a descriptor. Only Linux is asked.
func Retransmits(int32) int { return 0 }

// ReadAcks is AcksOf for a descriptor. Only Linux is asked.
func ReadAcks(int32) Acks { return Acks{} }
