package proxy

import "time"

// A write to a server costs the proxy and the server about as much as a dozen requests. So while pipelines keep arriving, the event loop
// gathers their requests over several rounds. It never sleeps meanwhile: the first round without a new request sends them.

// gatherFor is how long requests wait at most for those of later rounds.
const gatherFor = 300 * time.Microsecond

// gatheredMax is the size in bytes at which a link sends what it has gathered.
const gatheredMax = 12 << 10

// gathering is the links of an event loop that have gathered requests.
type gathering struct {
	links []*link
	since int64 // time of the oldest request
	fresh bool  // a request has come in this round
}

// gather does what send does, but lets the requests wait for those of the next rounds.
func (k *link) gather(b []byte) {
	if k.state != ready || len(k.gathered)+len(b) > gatheredMax {
		k.send(b)
		return
	}
	lp := k.peer.group.loop
	g := &lp.gathering
	if g.fresh = true; len(k.gathered) == 0 {
		if len(g.links) == 0 {
			g.since = lp.net.Now
		}
		g.links = append(g.links, k)
	}
	k.gathered = append(k.gathered, b...)
}

// sendGathered sends the requests that the link has gathered.
func (k *link) sendGathered() {
	b := k.gathered
	if k.gathered = b[:0]; k.state == ready {
		k.write(b)
	}
}

// keepsCoalescing is called at the end of each round. It sends what the links have gathered, or reports that the loop is to look for
// more requests first.
func (lp *backendLoop) keepsCoalescing(now int64) bool {
	g := &lp.gathering
	if g.fresh && now-g.since < int64(gatherFor) {
		g.fresh = false
		return true
	}
	for _, k := range g.links {
		k.sendGathered()
	}
	clear(g.links)
	g.links, g.fresh = g.links[:0], false
	return false
}
