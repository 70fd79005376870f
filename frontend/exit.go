package frontend

import "syscall"

// HoldShutdownClients keeps the sockets of the clients that have sent SHUTDOWN open until the process exits, as in Redis: a script goes
// on when its connection closes, and expects complete files. It is called just before Shutdown, and does not wait for the loops.
// A TLS client still gets the end of its session from Shutdown.
func (f *Frontend) HoldShutdownClients() {
	for _, state := range f.loops {
		state.loop.Post(func() {
			for _, cl := range state.roster.list {
				if !cl.closed && cl.LastCmd != nil && cl.LastCmd.Name == "shutdown" {
					holdUntilExit(cl.Conn.FD())
				}
			}
		})
	}
}

// holdUntilExit makes a copy of a descriptor that is never closed. If none is free, the socket closes with its connection.
func holdUntilExit(fd int) {
	syscall.ForkLock.RLock() // no child process may inherit the copy
	defer syscall.ForkLock.RUnlock()
	if copied, err := syscall.Dup(fd); err == nil {
		syscall.CloseOnExec(copied)
	}
}
