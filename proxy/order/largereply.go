package order

import (
	"bytes"
	"slices"

	"kvorum/resp"
)

// Large replies that have to wait are held in pieces, which go to the client's connection as they are. So such a reply is in memory once,
// and the event loop does not copy many megabytes at a time. No piece ends within a line, because the cutter consumes only whole lines.

// pieceBytes is the size of a piece.
const pieceBytes = 1 << 20

// appendLarge does what append does, but doubles a large buffer. append adds a quarter, and so would copy a reply of many megabytes that
// comes in pieces five times over, while the event loop's other clients wait.
func appendLarge(to, b []byte) []byte {
	if size := len(to) + len(b); size > cap(to) && size > giveMin {
		to = append(make([]byte, 0, max(size, 2*len(to))), to...)
	}
	return append(to, b...)
}

// reserve begins a new piece if the entry holds much and has no space for size more bytes.
func (c *call) reserve(size int) {
	if len(c.held) >= giveMin && len(c.held)+size > cap(c.held) {
		c.pieces, c.held = append(c.pieces, c.held), make([]byte, 0, max(size, min(4*len(c.held), pieceBytes)))
	}
}

// join puts all that the entry holds into held.
func (c *call) join() {
	if c.pieces != nil {
		c.held, c.pieces = slices.Concat(append(c.pieces, c.held)...), nil
	}
}

// give sends bytes whose memory belongs to the connection from now on.
func (cl *Client) give(b []byte) {
	cl.Sent += uint64(len(b))
	cl.Out.Give(slices.Clip(b))
}

// sendLargeElements does what the Merge Elements and sendMerged do, if a part is held in pieces and all parts are arrays with an element
// for each key. It reports whether it has sent the reply.
func (cl *Client) sendLargeElements(s *Split) bool {
	if !slices.ContainsFunc(s.parts, func(part *call) bool { return part.pieces != nil }) {
		return false
	}
	keys, rest := make([]int, len(s.parts)), make([][][]byte, len(s.parts))
	for _, part := range s.Order {
		keys[part]++
	}
	for i, part := range s.parts {
		var isArray bool
		rest[i] = append(slices.Clone(part.pieces), part.held)
		if rest[i][0], isArray = bytes.CutPrefix(rest[i][0], resp.AppendArrayHead(nil, keys[i])); !isArray {
			return false
		}
	}
	for _, part := range s.parts {
		cl.Held -= part.heldBytes()
		part.pieces, part.held = nil, nil
	}
	short := resp.AppendArrayHead(nil, len(s.Order)) // short elements are collected here
	for _, part := range s.Order {
		var cutter resp.ReplyCutter
		for ended := false; !ended; {
			for len(rest[part][0]) == 0 {
				rest[part][0], rest[part] = nil, rest[part][1:]
			}
			piece, n := rest[part][0], 0
			n, ended, _ = cutter.Next(piece) // the ConnQueue has found the end of the array, so there is no error
			rest[part][0] = piece[n:]
			if len(short) > 0 && (n >= giveMin || len(short)+n > pieceBytes) {
				cl.give(short)
				short = nil
			}
			if n >= giveMin {
				cl.give(piece[:n])
			} else {
				short = appendLarge(short, piece[:n])
			}
		}
	}
	cl.give(short)
	return true
}

// heldBytes returns the size of all that the entry holds.
func (c *call) heldBytes() int {
	size := len(c.held)
	for _, piece := range c.pieces {
		size += len(piece)
	}
	return size
}
