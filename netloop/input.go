package netloop

import (
	"math"
	"slices"

	"kvorum/netloop/region"
)

// How unconsumed input is kept.
//
// Input is read into the loop's buffer. What Serve leaves there, the beginning of a request,
// moves to a buffer of the connection that is just large enough. There are two ways to read the
// rest of the request:
//
//   - Prefix mode: a short beginning is copied to the front of the loop's buffer and the read
//     continues behind it. A stream of pipelined requests costs one read per 64 KiB and one
//     copy of a fraction of a request.
//   - Direct mode: if the beginning is long, or the rest is (need), the read goes to the
//     connection's own buffer. The kernel copies a large value straight to where Serve gets it.
//
// The buffer for direct mode grows towards need as input arrives: a client that announces 512 MB
// and sends nothing costs 64 KiB. Each step allocates growFactor times what has been received.
// Once a megabyte was received the factor is growFactorLarge: a client that sent so much will
// probably send the rest. On Linux a request that needs more than bufferLarge gets space for up to aheadMax
// bytes at once, in a region, whose memory is taken only as input arrives.
//
// Grants. A loop lets its connections have larger buffers than they need now, up to grantsMax
// bytes in all. A granted buffer has at least grantMin bytes, and space for the whole request if
// its need is at most growLarge: a value of half a megabyte is not copied while it arrives. The
// connection keeps the buffer when the request is complete, because a client that sends one
// request in parts usually sends the next one in parts too. TrimInput takes back buffers that
// were not used. When a loop has nothing left to grant, and for buffers larger than bufferLarge, the rules
// above hold.
//
// Only one connection of a loop, Loop.warm, keeps an empty buffer of more than grantCalm bytes, and the next one that needs a
// large buffer takes it. So clients that take turns use the same memory, which is still in the CPU's cache.

const (
	prefixMax = 16 << 10 // longest beginning of a request that is copied to the loop's buffer (prefix mode)
	directMin = 32 << 10 // needs of at least this size use direct mode, as with Redis's PROTO_MBULK_BIG_ARG
	bufferMin = 64 << 10 // smallest buffer in direct mode, unless need is smaller

	growFactor      = 2
	growFactorLarge = 4
	growLarge       = 1 << 20 // received bytes from which on growFactorLarge applies

	aheadMax  = 16 << 20 // longest request that gets a region at once: a region takes no memory before it is written to
	grantMin  = 16 << 10 // smallest granted buffer
	grantCalm = 32 << 10 // a granted buffer up to this size is not made smaller while its client is active
	grantsMax = 4 << 20  // bytes that a loop grants; a buffer from the cache may be larger than asked for and exceed it

	readMax      = 256 << 10 // most bytes of one read, so that other connections get their turn
	readAheadMax = 64 << 10  // portable: input that is read ahead for a connection that is parked or waits for its turn
)

// target returns the size of the next buffer in direct mode for a connection that has received
// have bytes and needs need (0 if unknown). It is at least 1.5 times have: need is the end of one
// argument only, and a request of thousands of arguments would be copied for each of them if its
// buffer grew by one argument at a time. From aheadMax on it is no more than that or need, because
// a larger step may not fit into a limited address space.
func target(have, need int) int {
	size := max(bufferMin, growFactor*have)
	if have >= growLarge {
		size = growFactorLarge * have
	}
	least := have + have/2
	if need >= least || need > have && have >= aheadMax {
		size = min(size, max(need, least))
	}
	return size
}

// freeSpace returns the free space in the buffer of c, at least one byte. The buffer grows if it is
// full.
func (c *Conn) freeSpace() []byte {
	if cap(c.in) == len(c.in) {
		c.move(c.in, target(len(c.in), c.need))
	}
	free := c.in[len(c.in):cap(c.in)]
	return free[:min(len(free), readMax)]
}

// keep makes rest the kept input of c. rest may lie in c.in.
func (c *Conn) keep(rest []byte) {
	switch {
	case len(rest) == 0:
		size := cap(c.in)
		c.emptyInput()
		if size >= bufferMin {
			c.reportKept()
		}
	case c.flags&flagClosing == 0:
		c.store(rest)
		c.reportKept()
	}
}

// inputGrew is called when input was added to the kept input but cannot be served yet.
func (c *Conn) inputGrew() {
	if c.loop.enforceMaxInput(c, c.in) {
		c.reportKept()
	}
}

// reportKept calls Config.Kept: c keeps input, or has served what was in a large buffer. It closes c instead
// if the input cannot grow as it has to.
func (c *Conn) reportKept() {
	if cap(c.in) > bufferLarge && c.flags&flagClosing == 0 && !c.canGrow() {
		c.loop.overflow(c, c.in)
	}
	if hook := c.loop.server.cfg.Kept; hook != nil && c.flags&flagClosing == 0 {
		hook(c.loop, c)
	}
}

// canGrow reports whether the address space has room for the next buffer of c, if it needs one soon. The question comes
// before the allocation, because a failed allocation on Go's heap ends the process.
func (c *Conn) canGrow() bool {
	have := cap(c.in)
	if have-len(c.in) >= readMax || c.need != 0 && c.need <= have {
		return true
	}
	return c.loop.buffers.regions.CanGrow(c.in, target(have, c.need))
}

// store keeps rest, which is not empty, in a buffer of c.
func (c *Conn) store(rest []byte) {
	size := len(rest)
	if size > prefixMax || c.need >= directMin {
		size = target(size, c.need)
	}
	n := cap(c.in)
	if n > 0 && &rest[:cap(rest)][cap(rest)-1] == &c.in[:n][n-1] && (c.granted == 0 || len(rest) > prefixMax) {
		n = cap(rest) // rest is the end of c.in: it can stay where it is
		if n <= 4*size || n <= bufferSmall || c.granted > 0 {
			c.in = rest
			return
		}
	}
	if n = cap(c.in); n >= len(rest) && (n <= 4*size || n <= bufferSmall || c.granted > 0) {
		c.in = append(c.in[:0], rest...)
		c.noteUse()
		return
	}
	c.move(rest, size)
}

// extend appends more to the kept input.
func (c *Conn) extend(more []byte) {
	if need := len(c.in) + len(more); need > cap(c.in) {
		size := need
		if need > prefixMax || c.need >= directMin {
			size = max(need, target(need, c.need))
		}
		c.move(c.in, size)
	}
	c.in = append(c.in, more...)
	c.noteUse()
}

// move copies input to a new buffer of at least size bytes, which becomes the kept input.
func (c *Conn) move(input []byte, size int) {
	if size > cap(input) && size > bufferLarge {
		if grown := c.loop.buffers.regions.Grow(input, size); grown != nil {
			c.in = grown
			return
		}
	}
	if c.need > bufferLarge {
		if r := c.loop.buffers.regions.Take(max(size, min(c.need, aheadMax))); r != nil {
			moved := append(r, input...)
			c.dropInput(c.need)
			c.in = moved
			return
		}
	}
	if size >= directMin {
		c.loop.reclaimWarm(c)
	}
	granted := max(size, grantMin)
	if c.need <= growLarge {
		granted = max(granted, c.need)
	}
	if granted > bufferLarge || c.loop.grantedBytes-int(c.granted)+granted > grantsMax {
		granted = 0
	}
	moved := append(c.loop.buffers.take(max(size, granted)), input...)
	c.dropInput(c.need)
	c.in = moved
	if granted > 0 {
		c.grant()
	}
}

// grant counts the buffer of c, which was not counted before, in Loop.grantedBytes.
func (c *Conn) grant() {
	c.granted = int32(cap(c.in))
	c.loop.grantedBytes += cap(c.in)
	c.usedKB = 0
	c.noteUse()
}

// noteUse updates usedKB with the present length of the input.
func (c *Conn) noteUse() { c.usedKB = max(c.usedKB, inKB(len(c.in))) }

// inKB returns bytes in KiB, rounded up, at most MaxUint16, which is more than any grant.
func inKB(bytes int) uint16 { return uint16(min((bytes+1023)>>10, math.MaxUint16)) }

// emptyInput is called when all kept input has been consumed. c keeps its buffer only if the
// buffer is granted and whole: input consumed from the front takes its part of the buffer with
// it.
func (c *Conn) emptyInput() {
	if cap(c.in) != int(c.granted) {
		c.dropInput(0)
		return
	}
	c.in, c.need = c.in[:0], 0
	if cap(c.in) > grantCalm {
		c.loop.reclaimWarm(c)
		c.loop.warm = c
	}
}

// reclaimWarm takes back the buffer of Loop.warm for the sake of another connection, unless it is in use again.
func (l *Loop) reclaimWarm(other *Conn) {
	c := l.warm
	l.warm = nil
	if c != nil && c != other && len(c.in) == 0 {
		c.dropInput(0)
		c.reportKept()
	}
}

// dropInput gives the buffer of c back, with the kept input in it; need is the new c.need.
func (c *Conn) dropInput(need int) {
	if c.in != nil {
		c.loop.buffers.put(c.in)
		c.in = nil
	}
	c.loop.grantedBytes -= int(c.granted)
	c.granted, c.need = 0, need
}

// Unread gives c the input that Detach has returned with its socket. The handler calls it in Open. The input is copied, and is
// served before anything that the socket has.
func (c *Conn) Unread(input []byte) {
	if len(input) > 0 {
		c.extend(input)
		c.loop.markReady(c)
	}
}

// lendMin is the size in bytes of the shortest input that LendInput lends.
const lendMin = 1 << 20

// LendInput leaves the input that Serve is looking at in its memory until ReturnInput, so that the handler
// need not copy a large request that it goes on with elsewhere. It returns false if the input is short.
// The handler calls it at most once, and parks c afterwards.
func (c *Conn) LendInput() bool {
	l := c.loop
	if len(c.in) < lendMin || l.serving != c {
		return false
	}
	if l.lent == nil {
		l.lent = make(map[*Conn][]byte)
	}
	l.lent[c], l.lends, c.in = c.in, true, nil
	c.dropInput(0)
	return true
}

// ReturnInput ends LendInput. It does nothing if c has lent no input.
func (c *Conn) ReturnInput() {
	if in := c.loop.lent[c]; in != nil {
		delete(c.loop.lent, c)
		c.loop.buffers.put(in)
	}
}

// TrimInput takes back granted memory that c does not use. An idle client loses all free space.
// An active one with a large buffer loses what exceeds the most that it used since the last call,
// if that is more than half of the buffer.
func (c *Conn) TrimInput(idle bool) {
	used := int(c.usedKB) << 10
	c.usedKB = inKB(len(c.in))
	switch {
	case c.granted == 0 || c.loop.serving == c:
		// c has no granted buffer, or Serve is looking at its input.
	case idle && len(c.in) == 0:
		c.dropInput(0)
	case idle && len(c.in) < cap(c.in):
		c.resize(len(c.in))
	case !idle && cap(c.in) > grantCalm && cap(c.in)/2 > used && c.need <= len(c.in):
		c.resize(max(used, grantMin))
	}
}

// resize moves the input to a new granted buffer of size bytes, which must be large enough.
func (c *Conn) resize(size int) {
	resized := append(make([]byte, 0, size), c.in...)
	c.dropInput(c.need)
	c.in = resized
	c.grant()
}

const (
	bufferSmall   = 4 << 10 // a cached buffer up to this size is given out for any smaller request
	bufferLarge   = 1 << 20 // larger buffers are left to the garbage collector; on Linux they are regions (package region)
	cacheBytesMax = 4 << 20 // cacheBytesMax and cacheCountMax limit the free buffers that a loop keeps
	cacheCountMax = 32
)

// bufferCache keeps a few free input buffers of a loop, so that values larger than the read
// buffer do not cost an allocation each.
type bufferCache struct {
	free    [][]byte
	bytes   int
	used    bool   // take was called since the last trim
	surplus spares // large buffers for which free had no space: over a real network, many requests are incomplete at a time
	regions region.Set
}

// take returns an empty buffer with a capacity of at least size bytes.
func (b *bufferCache) take(size int) []byte {
	b.used = true
	best := -1
	for i, buf := range slices.Backward(b.free) { // the newest is most likely in the CPU's cache
		if n := cap(buf); n >= size && (n <= 4*size || n <= bufferSmall) && (best < 0 || n < cap(b.free[best])) {
			best = i
		}
	}
	if best < 0 {
		if size > bufferLarge {
			if r := b.regions.Take(size); r != nil {
				return r
			}
		}
		if size >= bufferMin {
			if buf := b.surplus.find(size, 2*size); buf != nil {
				return buf
			}
		}
		return slices.Grow([]byte(nil), size)
	}
	buf := b.free[best]
	b.bytes -= cap(buf)
	b.free = slices.Delete(b.free, best, best+1)
	return buf[:0]
}

// put takes a buffer back; one that is too large or too many is left to the garbage collector.
func (b *bufferCache) put(buf []byte) {
	n := cap(buf)
	if b.regions.Put(buf) || n == 0 || n > bufferLarge {
		return
	}
	if b.bytes+n > cacheBytesMax || len(b.free) == cacheCountMax {
		if n >= bufferMin {
			b.surplus.put(buf)
		}
		return
	}
	b.free = append(b.free, buf[:0])
	b.bytes += n
}

// trim drops all free buffers if take has not been called since the last trim.
func (b *bufferCache) trim() {
	if !b.used {
		b.free, b.bytes = nil, 0
	}
	b.used = false
	b.regions.Trim()
}
