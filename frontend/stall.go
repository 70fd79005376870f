package frontend

import (
	"math"
	"slices"
	"sync/atomic"
)

// A master with a stalled disk has executed and replicated the writes whose replies it holds. If it yields, its successor has them, and
// clients that got no reply would send them again. So during a stall each held reply notes the end of the replication stream:
//
//	the disk returns        the AOF releases the replies, as always
//	the server is demoted   only SettleStall does, up to the offset that the successor has. The other clients are disconnected
//
// A disk that fails, such as a full one, counts as stalled while replies wait for it.

// Stall says how the replies to writes are held.
type Stall uint32

// The values of Stall.
const (
	NoStall        Stall = iota
	Stalled              // the disk has stalled while the server was a master
	StalledToYield       // and a failover is to be expected, for which writes wait beyond min-sync-timeout
)

// stallState is a Stall that any goroutine may read.
type stallState struct{ atomic.Uint32 }

func (s *stallState) get() Stall { return Stall(s.Load()) }

// SetStall changes how replies are held. One goroutine at a time.
func (f *Frontend) SetStall(s Stall) {
	switch before := Stall(f.stall.Swap(uint32(s))); {
	case before == s:
		// The state has not changed.
	case before == NoStall:
		for _, state := range f.loops {
			state.loop.Post(state.noteOffsets)
		}
	default:
		f.wakeHolders()
	}
}

// noteOffsets calls noteOffset for the output that was held before the stall was noticed. On the loop.
func (state *loopState) noteOffsets() {
	for _, cl := range state.holders.list {
		for h := &cl.held; h != nil; h = h.more().next {
			state.f.noteOffset(h)
		}
	}
}

// noteOffset records how much of the stream a successor must have for some output, which has just grown.
func (f *Frontend) noteOffset(h *held) {
	offset := f.eng.Feed.Settle()
	if f.eng.IsReplica() { // the stream may be another master's by now
		offset = 0
	}
	h.makeMore().offset = offset
}

// awaitsSuccessor reports whether only SettleStall decides about a client's held output. aborted says that the group has ended the term
// in which it was made, which comes before the change of the role.
func (cl *Client) awaitsSuccessor(aborted bool) bool {
	f := cl.state.f
	return f.stall.get() != NoStall && cl.holdsWrite() && (aborted || f.eng.IsReplica())
}

// awaitsYield reports whether min-sync-timeout is suspended for a client's held output.
func (cl *Client) awaitsYield() bool {
	return cl.state.f.stall.get() == StalledToYield && cl.holdsWrite()
}

// holdsWrite reports whether a client's oldest held output has the reply to a write, and an offset.
func (cl *Client) holdsWrite() bool {
	return cl.held.size > 0 && cl.held.number != 0 && cl.held.more().offset != 0
}

// closeWhenSettled is CloseAfterWrite, but first lets the client have the replies that await the successor. On its loop.
func (cl *Client) closeWhenSettled() {
	cl.closedByServer = true
	if cl.awaitsSuccessor(false) {
		cl.held.makeMore().closes = true
		return
	}
	cl.Conn.CloseAfterWrite()
}

// SettleStall sends the held replies of a demoted master whose successor has its stream up to an offset, and disconnects the clients
// with later writes. It returns how many clients there were of both kinds. Not to be called on a loop.
func (f *Frontend) SettleStall(inherited int64) (answered, dropped int) {
	for _, state := range f.loops {
		state.run(func() {
			for _, cl := range slices.Clone(state.holders.list) {
				switch {
				case !cl.holdsWrite():
					// Without a held write there is nothing for the successor to confirm.
				case cl.settle(inherited):
					answered++
				default:
					dropped++
				}
			}
			state.releaseHeld()
		})
	}
	return answered, dropped
}

// settle does SettleStall for one client, and reports whether it has got all its output. On its loop.
func (cl *Client) settle(inherited int64) (answered bool) {
	f, closes := cl.state.f, cl.held.more().closes
	for cl.held.size > 0 && f.isInherited(cl.held.more(), inherited) {
		cl.sendOldestHeld()
	}
	answered = cl.held.size == 0
	switch {
	case !answered && cl.held.more().wait.Since != 0:
		cl.refuseHeld()
	case !answered || closes:
		cl.endWithoutHeld()
	}
	cl.held.listed = true // releaseHeld takes the client from the list
	return answered
}

// isInherited reports whether output may be sent because the successor has the stream up to an offset. That replaces the AOF and the
// commit, but not the lease: a write that has changed nothing may have run after the successor's first writes.
func (f *Frontend) isInherited(h *heldRare, inherited int64) bool {
	if h.offset == 0 || h.offset > inherited {
		return false
	}
	if h.wait.Since == 0 {
		return true
	}
	last := f.commits.lastTerm.Load()
	if last == nil {
		return false
	}
	m := *last
	m.Position = math.MaxUint64
	ok, _ := h.wait.Releasable(&m)
	return ok
}
