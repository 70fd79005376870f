//go:build !linux

package repl

import "net"

// socketRetransmissions returns 0: only Linux tells.
func socketRetransmissions(*net.TCPConn) int { return 0 }
