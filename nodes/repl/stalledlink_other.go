//go:build !linux

package repl

import "net"

// isRetransmitting reports false: only Linux tells.
func isRetransmitting(net.Conn) bool { return false }
