package netloop

// Delivered reports whether the peer's kernel is known to have acknowledged all output of c. The peer's process need not have read it.
// That costs a system call.
func (c *Conn) Delivered() bool {
	bytes, known := c.sysUnacknowledged()
	return known && bytes == 0 && c.PendingOut() == 0 && !c.Closing()
}

// Retransmissions returns how often in a row TCP has repeated output of c without an answer; 0 if that is not known. That costs a system call.
func (c *Conn) Retransmissions() int {
	if c.Closing() {
		return 0
	}
	return c.sysRetransmissions()
}
