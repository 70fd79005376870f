package netloop

import (
	"bytes"
	"hash/crc32"
	"sync/atomic"
	"weak"
)

// Large replies wait for their sockets in reference-counted blocks, which are deduplicated by content. So a crowd that reads
// the same value costs one copy per loop, whatever the command, and nobody has to tell the loop when a value changes.
//
// Each socket takes another amount at once, so blocks are counted from the end of a reply:
//
//	client A   | written        | own | block 2 | block 1 | block 0 |
//	client B   | written                  | own | block 1 | block 0 |
//
// A block is looked up by its number and its checksum, and then compared in full, while it is in the CPU's cache.
//
//	B1  The bytes of a block do not change while a queue refers to it.
//	B2  A closed connection refers to no block.

const (
	blockSize = 32 << 10

	// blocksMin and blocksMax bound the size of the output that is put into blocks. Copying more would keep other connections waiting.
	blocksMin = 2 * blockSize
	blocksMax = 16 << 20
)

// block is a part of a reply that any number of queues of one loop hold.
type block struct {
	bytes   []byte
	key     uint64
	refs    int
	retired bool // a write to a closed connection may still read the bytes, so they are never overwritten
	self    weak.Pointer[block]
}

// blockStore has the blocks of a loop.
type blockStore struct {
	index map[uint64]*block     // blocks in use; of several with one key, the newest
	free  []weak.Pointer[block] // weak, as spares are
	bytes atomic.Int64          // memory of the blocks in use
}

// acquire returns a reference to a block with the given content.
func (s *blockStore) acquire(content []byte, number int) *block {
	if s.index == nil {
		s.index = make(map[uint64]*block)
	}
	key := uint64(number)<<32 | uint64(crc32.ChecksumIEEE(content))
	b := s.index[key]
	if b == nil || !bytes.Equal(b.bytes, content) {
		b = s.unused()
		b.bytes, b.key = append(b.bytes[:0], content...), key
		s.index[key] = b
		s.bytes.Add(blockSize)
	}
	b.refs++
	return b
}

// unused returns the block that was freed last, or a new one.
func (s *blockStore) unused() *block {
	for len(s.free) > 0 {
		last := len(s.free) - 1
		b := s.free[last].Value()
		s.free = s.free[:last]
		if b != nil {
			return b
		}
	}
	b := new(block)
	b.self = weak.Make(b)
	return b
}

// release drops a reference.
func (s *blockStore) release(b *block) {
	b.refs--
	if b.refs > 0 {
		return
	}
	s.bytes.Add(-blockSize)
	if s.index[b.key] == b {
		delete(s.index, b.key)
	}
	if !b.retired {
		s.free = append(s.free, b.self)
	}
}

// addReply is add for bytes that other connections may be waiting for, too.
func (q *outQueue) addReply(l *Loop, reply []byte) {
	if len(reply) < blocksMin {
		q.add(l, reply)
		return
	}
	own := len(reply) % blockSize
	q.add(l, reply[:own/2]) // halves fit into reusable chunks
	q.add(l, reply[own/2:own])
	for rest := reply[own:]; len(rest) > 0; rest = rest[blockSize:] {
		b := l.blocks.acquire(rest[:blockSize], len(rest)/blockSize-1)
		q.chunks = append(q.chunks, chunk{b: b.bytes, block: b, mem: chunkEntrySize, shared: true})
		q.size += blockSize
		q.capacity += chunkEntrySize
		q.blocks++
	}
}

// retireBlocks drops the references of a closed connection (B2). Its chunks stay readable.
func (q *outQueue) retireBlocks(l *Loop) {
	for i := q.head; q.blocks > 0; i++ {
		if c := &q.chunks[i]; c.block != nil {
			c.block.retired = true
			l.blocks.release(c.block)
			c.block = nil
			q.blocks--
		}
	}
}

// SendDeduplicated is Send for a part of a large reply that other connections may be waiting for, too. c is not being served.
func (c *Conn) SendDeduplicated(b []byte) {
	c.catchUp()
	if len(b) == 0 || c.Closing() {
		return
	}
	waited := c.waits()
	c.queue().addReply(c.loop, b)
	c.queued(waited)
}

// BlockBytes returns the memory of the loop's deduplicated output. Any goroutine may call it.
func (l *Loop) BlockBytes() int64 { return l.blocks.bytes.Load() }

// OutputBytes returns the part of BufferBytes that is output: memory of c alone, and the full size of its deduplicated blocks.
func (c *Conn) OutputBytes() (own, blocks int) {
	if c.out == nil {
		return 0, 0
	}
	return c.out.capacity + c.sysSealed(), c.out.blocks * blockSize
}

// BlockShare returns the part of Loop.BlockBytes that falls to c if each block is divided among its holders. It visits all output of c.
func (c *Conn) BlockShare() int { return c.out.blockShare() }

// blockShare is Conn.BlockShare for a queue, which may be nil.
func (q *outQueue) blockShare() (share int) {
	if q == nil {
		return 0
	}
	for _, chunk := range q.chunks[q.head:] {
		if chunk.block != nil {
			share += blockSize / chunk.block.refs
		}
	}
	return share
}
