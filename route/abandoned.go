package route

import "time"

// A client whose read timeout is over closes its connection, and goes on with a new one, perhaps at another proxy. If its request were
// still executed after the failover, it could overwrite a later write, or pop an element for nobody. One server executes requests in the
// order of their arrival or never, and only "never" can be kept by several proxies. So the requests of a client that has hung up are
// dropped while they wait for a master that is down. As long as the master is up they are executed: a client need not read its replies.

// outageMin is how long a request must have waited before it is dropped. A link that has ended is replaced sooner if its server is up.
const outageMin = 50 * time.Millisecond

// dropIfAbandoned disconnects a client that has hung up while its request waited for a master, and reports whether the client is gone.
// The time for which a move holds all requests does not count.
func (j *job) dropIfAbandoned() bool {
	if j.outage && !j.gone && j.loop.now()-max(j.since, j.branch.heldUntil) >= int64(outageMin) && j.conn.HungUp() {
		j.conn.Close()
		j.await(never, func() bool { return false }) // until session.closed
	}
	return j.gone
}

// pauseForMaster does what pause does for a request whose master is unavailable, and reports whether the client is still there.
func (j *job) pauseForMaster(try int, until int64, tried *layout) bool {
	j.outage = true
	j.pause(try, until, tried)
	return !j.dropIfAbandoned()
}
