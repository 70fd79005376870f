package backend

import (
	"time"

	"golang.org/x/sys/unix"
)

// roundTrip returns the shortest time that the system has lately measured for the way to the other end of a TCP connection and back; 0
// for other connections. The average would include the time for which the server has held its acknowledgments back.
func roundTrip(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond
}
