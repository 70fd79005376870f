package route

import (
	"sync/atomic"

	"kvorum/netloop"
)

// What the proxy keeps from its clients: file descriptors for its backend connections, and memory.

// Replies to a client for which there is no file descriptor.
const (
	refusalOfRedis     = "-ERR max number of clients reached\r\n"
	refusalOfMemcached = "ERROR Too many open connections\r\n"
)

const (
	filesForFiles = 16 // for the log file, a reload, DNS, and the ports of statistics and metrics
	// linksPerServer is how many connections each event loop may need to each server, with one database, protocol and user.
	linksPerServer = 2
	// The configuration does not tell how many nodes a cluster has, or how many clients will block. For their connections
	// 1/spareFilesPart of the descriptors is kept, up to spareFilesMax.
	spareFilesPart = 8
	spareFilesMax  = 1024

	refusalLogNs = 60e9 // shortest time between two warnings about refused clients
)

// fileReserve decides how many file descriptors clients must leave. Any goroutine may use it.
type fileReserve struct {
	links    atomic.Int64 // connections to the servers of the configuration
	nextWarn atomic.Int64 // netloop.Server.Mono from which on a refusal is logged again
}

// plan takes the number of servers from the configuration.
func (r *fileReserve) plan(pools []PoolOptions, loops int) {
	servers := 0
	for i := range pools {
		servers += len(pools[i].Place.Servers)
	}
	r.links.Store(int64(servers * loops * linksPerServer))
}

// size implements netloop.Config.FileReserve.
func (r *fileReserve) size(limit int) int {
	return filesForFiles + int(r.links.Load()) + min(limit/spareFilesPart, spareFilesMax)
}

// refusal returns the reply to a client of the pool for which there is no file descriptor.
func (o *PoolOptions) refusal() string {
	if o.Memcached {
		return refusalOfMemcached
	}
	return refusalOfRedis
}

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
