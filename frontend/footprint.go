package frontend

import (
	"sync/atomic"

	"kvorum/command"
	"kvorum/command/conncmd"
)

// The memory of clients has four parts, which count differently:
//
//	                                                maxmemory   used_memory, default limit   maxmemory-clients
//	base     session, requests, Pub/Sub messages    yes         yes                          yes
//	replies  unsent, in the client's own memory     no          yes                          yes
//	blocks   unsent, deduplicated by netloop        no          once                         for each client
//	held     held, or unsent because it was held    no          yes; its blocks once         no
//
// COMPAT: unsent-replies: replies evict no keys. A burst of readers is over in a moment, but the cache would stay empty.
//
// The input of a writer that waits for lagging replicas (pace.go) counts as held, too. Such a client is not read any further.
//
// Held output would be in the sockets if it were not held, so no client and no key pays for it. Bounds: a client with held replies
// is not served. Above heldHigh, that also goes for publishers. Above ClientMemory.Share, even with maxmemory-clients, clients whose held
// output grows are closed (boundHeld).

// footprint is the memory of a client.
type footprint struct {
	base, replies int64 // bytes
	blocks, held  kib
}

// kib is an amount of memory in KiB, which takes less room in a Client than one in bytes.
type kib int32

func toKiB(bytes int) kib { return kib((bytes + 1<<10 - 1) >> 10) }

func (k kib) bytes() int64 { return int64(k) << 10 }

// total returns what maxmemory-clients counts.
func (p footprint) total() int64 { return p.base + p.replies + p.blocks.bytes() }

// footprints is the sum of Client.counted over the clients of a loop. It is written on the loop, and read anywhere.
type footprints struct{ base, replies, blocks, held atomic.Int64 }

// footprint returns the memory that a client takes now. On its loop.
func (cl *Client) footprint() (p footprint) {
	own, blocks := cl.Conn.OutputBytes()
	output := own + blocks
	p.base = int64(conncmd.ClientBytes + cl.Conn.BufferBytes() - output + cl.Session.Bytes())
	if cl.local != nil {
		queued, _ := cl.local.Queued()
		p.base += int64(queued)
	}
	held := 0
	if late := cl.Conn.LateOut(); late > 0 {
		part := float64(late) / float64(cl.Conn.PendingOut())
		held = int(float64(own) * part)
		own -= held
		blocks -= int(float64(blocks) * part)
	}
	for h := &cl.held; h != nil && h.size > 0; h = h.more().next {
		held += len(h.replies) + h.more().rest.OwnBytes()
	}
	if cl.Flags&command.Paced != 0 { // without the wait, the input would be in the replication stream
		input := cl.Conn.BufferBytes() - output
		p.base -= int64(input)
		held += input
	}
	p.replies, p.blocks, p.held = int64(own), toKiB(blocks), toKiB(held)
	if p.replies > 0 && (cl.subscribed() || cl.Flags&command.Monitor != 0) {
		p.base, p.replies = p.base+p.replies, 0
	}
	return p
}

// heldHigh is the memory of held output from which on the replies to clients that publish much are held too.
const heldHigh = 64 << 20

// holdsMuch reports whether the held output of all clients, without its blocks, takes more than heldHigh.
func (m *ClientMemory) holdsMuch() bool {
	sum := int64(0)
	for _, state := range m.f.loops {
		sum += state.memory.held.Load()
	}
	return sum > heldHigh
}

// boundHeld notes the memory of a client whose held output has grown. If that output is large, and all clients together take far more
// than their share of the memory, it closes the client. On its loop.
func (cl *Client) boundHeld() {
	if cl.Conn.Closing() {
		return
	}
	m := &cl.state.f.Memory
	cl.state.noteMemory(cl, cl.footprint())
	share := m.Share.Load()
	if share != 0 && cl.held.bytes() >= urgentMin && m.Bytes() > share+share/urgentShare && evictable(cl.Session) {
		cl.evict()
	}
}

// Memory returns the bytes of memory that a client takes. On its loop.
func (cl *Client) Memory() int64 {
	p := cl.footprint()
	return p.total() + p.held.bytes()
}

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
	state.memory.blocks.Add((now.blocks - was.blocks).bytes())
	state.memory.held.Add((now.held - was.held).bytes())
	if now.replies > was.replies || now.blocks > was.blocks || now.held > was.held {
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

// ReplyBytes returns the memory of all unsent replies, including those that long commands are making, and of held output.
func (m *ClientMemory) ReplyBytes() int64 {
	sum := m.unfinished.Load()
	for _, state := range m.f.loops {
		sum += state.memory.replies.Load() + state.memory.held.Load() + state.loop.BlockBytes()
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
	if cl.state.f.Memory.limit.Load() != 0 {
		return p.total() + cl.unfinished.Load()
	}
	blocks := cl.Conn.BlockShare()
	for h := &cl.held; h != nil; h = h.more().next {
		blocks += h.more().rest.BlockShare()
	}
	return p.base + p.replies + p.held.bytes() + int64(blocks) + cl.unfinished.Load()
}

func (m *ClientMemory) noteReplyPeak() { raise(&m.replyPeak, m.ReplyBytes()) }

// TakeReplyPeak returns the maximum of ReplyBytes since the last call.
func (m *ClientMemory) TakeReplyPeak() int64 { return max(m.replyPeak.Swap(0), m.ReplyBytes()) }
