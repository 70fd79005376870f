package netloop

// When a round serves several connections, their short replies are written together at its end,
// as in Redis. The processor then runs first the loop's code and then the kernel's, instead of
// changing between them for each connection, and a client that has slept finds more than one
// reply when it wakes up (docs/design/event-loop.md). Delayed replies are written before any other output
// to one of their connections.

const (
	// roundNs is how long a reply may wait while requests of other connections are served. It is
	// checked between requests, so one long request can make the wait longer.
	roundNs = 100_000

	roundMax  = 16 << 10 // longest reply that is delayed
	roundFull = 64 << 10 // bytes of delayed replies that are written without waiting for the end of the round
)

// delayedReply is a reply that waits for the end of the round.
type delayedReply struct {
	c    *Conn
	end  int // end of the reply in Loop.delayedBytes; it begins where the one before ends
	sent int // bytes that the socket has taken already
}

// Reply is Send for a short reply that could not be sent while c was served: it is written together with other
// short replies, at the end of the round.
func (c *Conn) Reply(b []byte) {
	c.catchUp()
	if len(b) == 0 {
		return
	}
	if c.out != nil || len(b) > roundMax || c.loop.serving == c || c.flags&(flagClosing|flagCloseAfter) != 0 {
		c.Send(b)
		return
	}
	c.loop.delayReply(c, b)
}

// delayReply keeps a reply to c until the end of the round. reply is copied.
func (l *Loop) delayReply(c *Conn, reply []byte) {
	now := l.server.Mono()
	if len(l.delayed) == 0 {
		l.delayedSince = now
	}
	c.flags |= flagDelayed
	l.delayedBytes = append(l.delayedBytes, reply...)
	l.delayed = append(l.delayed, delayedReply{c: c, end: len(l.delayedBytes)})
	if now-l.delayedSince > roundNs || len(l.delayedBytes) >= roundFull {
		l.writeDelayed()
	}
}

// writeDelayed writes all delayed replies.
func (l *Loop) writeDelayed() {
	l.sendDelayed()
	begin := 0
	for _, r := range l.delayed {
		r.c.flags &^= flagDelayed
		begin += r.sent
		if begin < r.end {
			l.write(r.c, l.delayedBytes[begin:r.end])
		} else if r.c.sysSealed() > 0 {
			r.c.reportPending()
		}
		r.c.maybeFinish()
		begin = r.end
	}
	clear(l.delayed)
	l.delayed, l.delayedBytes = l.delayed[:0], l.delayedBytes[:0]
}

// catchUp writes the delayed reply to c, if there is one, so that later output follows it.
func (c *Conn) catchUp() {
	if c.flags&flagDelayed != 0 {
		c.loop.writeDelayed()
	}
}
