package frontend

import "sync/atomic"

// CLIENT LIST shows two numbers about the replies of a client: the most bytes of replies that
// were sent together (rbp, the peak), and the capacity for them (rbs). In Redis the capacity is the size
// of a buffer. Here there is no such buffer: the capacity is computed as Redis would size it, from
// the peak of the last seconds, at each visit of the sweep.

const (
	replyCapacityMin = 1 << 10
	replyCapacityMax = 16 << 10
)

// replyCapacities are the settings and counts of the reply capacities of all clients.
type replyCapacities struct {
	fixed          atomic.Bool  // capacities keep their sizes
	peakMs         atomic.Int64 // for how many ms a peak counts; below 0: for ever
	shrinks, grows atomic.Uint64
}

// noteReplies raises a client's peak to n bytes that are sent together. On the client's loop.
func (cl *Client) noteReplies(n int) {
	if n > int(cl.ReplyPeak) {
		cl.ReplyPeak = int32(min(n, int(cl.ReplyCapacity)))
	}
}

// fit gives a client the capacity that its peak needs; now is Unix ms. On its loop.
func (r *replyCapacities) fit(cl *Client, now int64) {
	if r.fixed.Load() {
		return
	}
	size, peak := cl.ReplyCapacity, cl.ReplyPeak
	switch {
	case size/2 >= replyCapacityMin && peak < size/2:
		cl.ReplyCapacity = max(replyCapacityMin, peak+1)
		r.shrinks.Add(1)
	case peak == size && size < replyCapacityMax:
		cl.ReplyCapacity = min(2*size, replyCapacityMax)
		r.grows.Add(1)
	}
	if keep := r.peakMs.Load(); keep >= 0 && now-cl.peakSince >= keep {
		cl.ReplyPeak, cl.peakSince = 0, now
	}
}

// KeepReplyPeaks implements command.ClientHost.
func (f *Frontend) KeepReplyPeaks(ms int64) { f.replyCapacities.peakMs.Store(ms) }

// FixReplyCapacities implements command.ClientHost.
func (f *Frontend) FixReplyCapacities(on bool) { f.replyCapacities.fixed.Store(on) }
