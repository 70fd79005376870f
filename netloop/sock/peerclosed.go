package sock

import "golang.org/x/sys/unix"

// PeerClosed reports whether the end of the peer's stream, or a reset, has reached a socket. It reads nothing.
func PeerClosed(fd int32) bool {
	polled := []unix.PollFd{{Fd: fd, Events: unix.POLLIN | pollEnded}}
	for {
		_, err := unix.Poll(polled, 0)
		if err != unix.EINTR {
			return polled[0].Revents&(pollEnded|unix.POLLHUP|unix.POLLERR) != 0
		}
	}
}
