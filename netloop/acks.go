package netloop

import "kvorum/netloop/sock"

// Acks returns what TCP knows about the acknowledgements of the output of c. That costs a system call.
func (c *Conn) Acks() sock.Acks {
	if c.Closing() {
		return sock.Acks{}
	}
	return c.sysAcks()
}

// Retransmissions returns how often in a row TCP has repeated output of c without an answer; 0 if that is not known. That costs a system call.
func (c *Conn) Retransmissions() int {
	if c.Closing() {
		return 0
	}
	return c.sysRetransmissions()
}
