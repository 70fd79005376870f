package proxy

import (
	"sync/atomic"

	"kvorum/netloop"
)

// What the proxy keeps from its clients: file descriptors for its backend connections, and memory.

const (
	// filesSpare is for the log file, a reload, DNS, the ports of statistics and metrics, and some private backend connections.
	filesSpare = 16

	refusalLogNs = 60e9 // shortest time between two warnings about refused clients
)

// fileReserve decides how many file descriptors clients must leave. Any goroutine may use it.
type fileReserve struct {
	conns    atomic.Int64 // backend connections that the event loops may need and have not opened
	nextWarn atomic.Int64 // netloop.Server.Mono from which on a refusal is logged again
}

// size implements netloop.Config.FileReserve.
func (r *fileReserve) size(int) int { return filesSpare + int(r.conns.Load()) }

// logRefusal implements netloop.Config.Refused.
func (p *Proxy) logRefusal() {
	now, next := p.net.Mono(), p.files.nextWarn.Load()
	if now >= next && p.files.nextWarn.CompareAndSwap(next, now+refusalLogNs) {
		p.log.Warningf("Refusing new clients: the remaining file descriptors are reserved for backend connections. Raise 'ulimit -n'")
	}
}

// logOverflow implements netloop.Config.Overflow.
func (p *Proxy) logOverflow(_ *netloop.Loop, c *netloop.Conn, input []byte) {
	p.log.Warningf("Closing the connection to %s: a request or reply of more than %d MB exceeds the input limit", c.RemoteAddr(), len(input)>>20)
}
