package netloop

// A client may send many requests whose replies are large, and take the replies slowly, or never. If
// all requests were served at once, the replies would fill the memory, and other clients would wait
// until all are made. So the handler may leave the requests of such a client for later (Later):
//
//	output: less than laterOut/2 bytes wait ──────┐
//	input:  laterIn bytes are kept ───────────────┼──► the kept requests are served
//	        the client has ended its stream ──────┘
//
// The second rule is for programs that send everything before they read anything: they would wait for
// the server, and the server for them.

const (
	laterOut = 4 << 20 // output that waits when requests begin to wait
	laterIn  = 1 << 20 // requests that wait
)

// Full reports whether so much output waits for c that its requests should be served later.
func (c *Conn) Full() bool { return c.out != nil && c.waitingOut() > laterOut && c.waitsForClient() }

// waitsForClient reports whether requests may wait until the client has taken its output. c is being
// served, or has kept input.
func (c *Conn) waitsForClient() bool {
	return c.out != nil && c.flags&flagEnded == 0 && c.InputBuffered() < laterIn
}

// wrote removes n bytes from the output queue, which have been written, and lets requests that waited for
// this be served.
func (c *Conn) wrote(n int) {
	c.out.advance(c.loop, n)
	if c.flags&flagLater != 0 && c.out.size < laterOut/2 {
		c.serveLater()
	}
}

// noLonger lets requests be served that may not wait any longer.
func (c *Conn) noLonger() {
	if c.flags&flagLater != 0 && !c.waitsForClient() {
		c.serveLater()
	}
}

// serveLater ends Later: the kept requests are served in the next round.
func (c *Conn) serveLater() {
	c.flags &^= flagLater
	c.loop.markReady(c)
}
