package frontend

import (
	"sync/atomic"

	"kvorum/command"
	"kvorum/command/conncmd"
)

// The memory of clients has three parts, which count differently:
//
//	                                                maxmemory   used_memory, default limit   maxmemory-clients, tot-mem
//	base     session, requests, Pub/Sub messages    yes         yes                          yes
//	replies  unsent, in the client's own memory     no          yes                          yes
//	blocks   unsent, deduplicated by netloop        no          once                         for each client
//
// COMPAT: unsent-replies: replies evict no keys. A burst of readers is over in a moment, but the cache would stay empty.

// footprint is the memory of a client in bytes.
type footprint struct{ base, replies, blocks int64 }

func (p footprint) total() int64 { return p.base + p.replies + p.blocks }

// footprints is the sum of Client.counted over the clients of a loop. It is written on the loop, and read anywhere.
type footprints struct{ base, replies, blocks atomic.Int64 }

// footprint returns the memory that a client takes now. On its loop.
func (cl *Client) footprint() footprint {
	own, blocks := cl.Conn.OutputBytes()
	base := conncmd.ClientBytes + cl.Conn.BufferBytes() - own - blocks + cl.Session.Bytes()
	if cl.local != nil {
		queued, _ := cl.local.Queued()
		base += queued
	}
	own += cl.held.bytes()
	if own > 0 && (cl.subscribed() || cl.Flags&command.Monitor != 0) {
		return footprint{base: int64(base + own), blocks: int64(blocks)}
	}
	return footprint{base: int64(base), replies: int64(own), blocks: int64(blocks)}
}

// Memory returns the bytes of memory that a client takes. On its loop.
func (cl *Client) Memory() int64 { return cl.footprint().total() }

// noteMemory updates the memory of a client in the sums of its loop. On its loop. Replicas are not
// part of the sums: their buffers are counted together with the replication stream, at one moment,
// so that no key is evicted because bytes moved from one to the other.
func (state *loopState) noteMemory(cl *Client, now footprint) {
	if cl.Flags&command.Replica != 0 {
		now = footprint{}
	}
	was := cl.counted
	if now == was {
		return
	}
	cl.counted = now
	state.memory.base.Add(now.base - was.base)
	state.memory.replies.Add(now.replies - was.replies)
	state.memory.blocks.Add(now.blocks - was.blocks)
	if now.replies > was.replies || now.blocks > was.blocks {
		state.f.Memory.noteReplyPeak()
	}
}

// BaseBytes returns the memory of all clients that counts towards maxmemory, as last noted.
func (m *ClientMemory) BaseBytes() (sum int64) {
	for _, state := range m.f.loops {
		sum += state.memory.base.Load()
	}
	return sum
}

// ReplyBytes returns the memory of all unsent replies, including those that long commands are making.
func (m *ClientMemory) ReplyBytes() int64 {
	sum := m.unfinished.Load()
	for _, state := range m.f.loops {
		sum += state.memory.replies.Load() + state.loop.BlockBytes()
	}
	return sum
}

// Bytes returns the memory of all clients.
func (m *ClientMemory) Bytes() int64 { return m.BaseBytes() + m.ReplyBytes() }

// charged returns the bytes that are compared with the ceiling.
func (m *ClientMemory) charged() int64 {
	if m.limit.Load() == 0 {
		return m.Bytes()
	}
	sum := m.unfinished.Load()
	for _, state := range m.f.loops {
		sum += state.memory.base.Load() + state.memory.replies.Load() + state.memory.blocks.Load()
	}
	return sum
}

// charged returns the client's part of ClientMemory.charged. On its loop.
func (cl *Client) charged() int64 {
	p := cl.footprint()
	if cl.state.f.Memory.limit.Load() == 0 {
		p.blocks = int64(cl.Conn.BlockShare())
	}
	return p.total() + cl.unfinished.Load()
}

func (m *ClientMemory) noteReplyPeak() { raise(&m.replyPeak, m.ReplyBytes()) }

// TakeReplyPeak returns the maximum of ReplyBytes since the last call.
func (m *ClientMemory) TakeReplyPeak() int64 { return max(m.replyPeak.Swap(0), m.ReplyBytes()) }
