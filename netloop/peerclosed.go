package netloop

import "kvorum/netloop/sock"

// PeerClosed reports whether the peer has closed or reset the connection, or has shut down its sending side: TCP does not tell these
// apart. It asks the kernel, so it also sees an end behind unread input, and one whose event the loop has not handled yet. That costs
// a system call.
func (c *Conn) PeerClosed() bool {
	return c.flags&(flagEnded|flagClosing) != 0 || sock.PeerClosed(int32(c.FD()))
}
