package backend

import "time"

// A write to a server costs the proxy and the server about as much as a dozen requests. So while pipelines keep arriving, the event loop
// coalesces their requests over several rounds. It never sleeps meanwhile: the first round without a new request sends them.

// coalesceFor is how long requests wait at most for those of later rounds.
const coalesceFor = 300 * time.Microsecond

// coalescedMax is the size in bytes at which a connection sends what it has coalesced.
const coalescedMax = 12 << 10

// coalescing has the connections of an event loop that have coalesced requests.
type coalescing struct {
	conns []*Conn
	since int64 // time of the oldest request
	fresh bool  // a request has come in this round
}

// Coalesce does what Send does, but lets the requests wait for those of the next rounds.
func (k *Conn) Coalesce(b []byte) {
	if k.state != ready || len(k.coalesced)+len(b) > coalescedMax {
		k.Send(b)
		return
	}
	lp := k.Backend.Group.Loop
	g := &lp.coalescing
	g.fresh = true
	if len(k.coalesced) == 0 {
		if len(g.conns) == 0 {
			g.since = lp.Net.Now
		}
		g.conns = append(g.conns, k)
	}
	k.coalesced = append(k.coalesced, b...)
}

// sendCoalesced sends the requests that the connection has coalesced.
func (k *Conn) sendCoalesced() {
	b := k.coalesced
	k.coalesced = b[:0]
	if k.state == ready {
		k.write(b)
	}
}

// KeepsCoalescing is called at the end of each round. It sends what the connections have coalesced, or reports that the loop is to look for
// more requests first.
func (lp *Loop) KeepsCoalescing(now int64) bool {
	g := &lp.coalescing
	if g.fresh && now-g.since < int64(coalesceFor) {
		g.fresh = false
		return true
	}
	for _, k := range g.conns {
		k.sendCoalesced()
	}
	clear(g.conns)
	g.conns, g.fresh = g.conns[:0], false
	return false
}
