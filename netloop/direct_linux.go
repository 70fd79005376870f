//go:build !portable

package netloop

import "math"

// Large requests and replies bypass the loop's buffers: input in direct mode (input.go), output with WriteDirect.

// burstMax is the size in bytes of the longest request that is read in one turn, if it arrives fast enough. Its buffer is then filled,
// served and free again before the next connection needs one, so a loop needs few buffers, and they stay in the CPU's cache.
const burstMax = 4 << 20

// optionsHeadroom is how many bytes are read beyond a large argument, for short ones that follow it.
const optionsHeadroom = 1 << 10

// direct reports whether the next read goes to the connection's own buffer.
func (c *Conn) direct() bool {
	return len(c.in) > prefixMax || c.need >= directMin && len(c.in) > 0
}

// serveFresh serves input in the loop's memory, of a connection that has kept none.
func (l *Loop) serveFresh(c *Conn, input []byte) {
	c.bulky = len(input) >= ringBytesMax
	rest := l.serve(c, input)
	if len(rest) == 0 {
		return
	}
	c.keep(rest)
	// If a request was served, its reply must be written before a read can find the end of the stream.
	if len(rest) == len(input) && c.inBurst(len(input)) {
		l.readDirect(c)
	}
}

// readDirect reads into the buffer of c, and serves the input once it is as long as needed. It first reads only a little beyond a
// large argument: that usually ends the request, and what is read of the next one has to be copied.
func (l *Loop) readDirect(c *Conn) {
	if c.need >= directMin && cap(c.in) < directMin {
		c.move(c.in, target(len(c.in), c.need))
	}
	if c.need >= directMin && c.need > len(c.in) {
		incomplete := l.readUpTo(c, c.need+optionsHeadroom)
		if !incomplete || c.flags&flagUnread == 0 || c.Closing() {
			return
		}
	}
	l.readUpTo(c, math.MaxInt)
}

// readUpTo is readDirect for at most end bytes of input in all. It reports whether Serve has found that more arguments follow.
func (l *Loop) readUpTo(c *Conn, end int) (incomplete bool) {
	for {
		space := c.freeSpace()
		n := c.receive(space[:min(len(space), end-len(c.in))])
		if n == 0 {
			return false
		}
		c.in = c.in[:len(c.in)+n]
		c.noteUse()
		if len(c.in) >= c.need {
			break
		}
		c.inputGrew()
		if !c.inBurst(n) {
			return false
		}
	}
	have := len(c.in)
	c.keepAfterDirect(l.serve(c, c.in))
	return len(c.in) == have && c.need > have
}

// keepAfterDirect is keep for what Serve has left of the buffer of c. In a pipeline of large requests that is the beginning of the
// next one. It waits for its turn in a small buffer, so that other connections can use the large one meanwhile.
func (c *Conn) keepAfterDirect(rest []byte) {
	nextBegun := len(rest) > 0 && len(rest) <= prefixMax && c.need >= directMin
	if !nextBegun || cap(c.in) <= grantCalm {
		c.keep(rest)
		return
	}
	small := append(c.loop.buffers.take(len(rest)), rest...)
	c.dropInput(c.need)
	c.in = small
	c.reportKept()
}

// inBurst reports whether c is read again at once, after a read of n bytes that has left a request incomplete. Even if that read has
// emptied the socket, it has opened the TCP window for more.
func (c *Conn) inBurst(n int) bool {
	if c.Closing() || c.encrypted() { // decrypting megabytes would keep others waiting
		return false
	}
	return n >= directMin && len(c.in) < c.need && c.need <= burstMax
}

// CanWriteDirect reports whether WriteDirect may be called: c is being served, and all its earlier output is written or queued.
// A connection with TLS needs queued output, so that nothing is encrypted under the caller's lock.
func (c *Conn) CanWriteDirect() bool {
	if c.loop.serving != c || c.flags&flagDelayed != 0 || len(c.loop.Out) > 0 {
		return false
	}
	return c.out != nil || !c.encrypted()
}

// WriteDirect sends three parts of a reply, none of them empty, and returns how many bytes it has written or queued. It queues
// a long rest. The handler appends a short one to Loop.Out. An error is found when the rest is written. WriteDirect does not block,
// calls no hook and keeps no reference, so the caller may hold a lock that guards the bytes.
func (c *Conn) WriteDirect(head, body, tail []byte) int {
	l := c.loop
	if c.Closing() || l.server.silent.Load() {
		return 0
	}
	size, written := len(head)+len(body)+len(tail), 0
	if c.out == nil {
		written = c.writeParts(head, body, tail)
	}
	if size-written < blocksMin {
		return written
	}
	for _, part := range [...][]byte{head, body, tail} {
		n := min(written, len(part))
		c.queue().addReply(l, part[n:])
		written -= n
	}
	c.sysAwaitWritable()
	l.queuedDirect = true
	return size
}

// writeParts writes with one system call, and returns how many bytes the socket took.
func (c *Conn) writeParts(head, body, tail []byte) int {
	l := c.loop
	iov := l.iov[:3]
	for i, part := range [...][]byte{head, body, tail} {
		iov[i].Base = &part[0]
		iov[i].SetLen(len(part))
	}
	l.Writes++
	n := sendAll(c.fd, iov)
	clear(iov)
	return max(n, 0)
}
