package frontend

import (
	"time"

	"kvorum/command"
	"kvorum/config"
)

// While a long command reads one large value, its reply is sent in parts (engine: replyparts.go), so
// that only one part waits in memory. Messages and invalidations that arrive meanwhile wait for
// the end of the reply, as with every long command. A part is held like any other reply, and the next one is made when the client
// has taken it.

// replyPartTimeout is how long a client may take for one part of up to 4 MB. After this time the rest of
// the reply is copied, so that a client which never reads does not keep an engine worker for ever.
// A command that wants to change the key does not wait for it: the rest is copied at once then.
const replyPartTimeout = 10 * time.Minute

// crowdBytes is the memory of all unsent replies from which on those of long commands are deduplicated, which costs the loop a pass over
// them. It is also the most that is deduplicated at a time.
const crowdBytes = 16 << 20

// deduplicates reports whether size bytes of a reply that was not made by Serve are deduplicated.
func (m *ClientMemory) deduplicates(size int) bool {
	return size > heldShort && size <= crowdBytes && m.ReplyBytes() > crowdBytes
}

// awaitsTask reports whether the client waits for a long command, and not that command for the client to read.
func (cl *Client) awaitsTask() bool {
	unread := cl.Unfinished != nil && cl.Unfinished.Ahead > 0 && cl.Conn.PendingOut() > 0
	return cl.Task != nil && !unread
}

// sendsAhead reports whether the beginning of a client's reply may be sent while the rest is
// being written. On the client's loop, when the long command is about to begin.
func (cl *Client) sendsAhead() bool {
	if cl.Unfinished == nil || cl.Muted() || cl.recovers() {
		return false
	}
	mayAwaitAOF := cl.state.f.durable.on.Load() && wroteLast(cl.Session)
	return !mayAwaitAOF && cl.Flags&(command.Replica|command.Monitor|command.CloseAfterReply) == 0
}

// sender returns a function that sends parts of a reply of whole bytes; resp.Writer.Ahead
// describes it. It returns nil if the client may not have so much output waiting: then the reply
// is made as a whole, and the output limits close the client. On the goroutine of the command.
func (cl *Client) sender(class config.OutputClass, whole int) func([][]byte) <-chan bool {
	limit := &cl.state.f.outLimits.Load()[class]
	if limit.HardBytes != 0 && uint64(whole) >= limit.HardBytes || limit.SoftBytes != 0 && uint64(whole) >= limit.SoftBytes {
		return nil
	}
	return func(pieces [][]byte) <-chan bool {
		sent := make(chan bool, 2) // room for both senders: the timer and end
		late := time.AfterFunc(replyPartTimeout, func() { sent <- false })
		end := func() {
			late.Stop()
			sent <- true
		}
		if !cl.state.loop.Post(func() { cl.sendPart(pieces, end) }) {
			end()
		}
		return sent
	}
}

// sendPart sends a part of the reply of a long command. It calls end when the client has taken
// the part or has disconnected. On the client's loop.
func (cl *Client) sendPart(pieces [][]byte, end func()) {
	cl.replyDone()
	if cl.closed || cl.Conn.Closing() {
		end()
		return
	}
	f, size := cl.state.f, sizeOf(pieces)
	cl.sendReply(pieces, size, false)
	cl.midReply = cl.midReply || size > 0
	cl.LastSeen = f.Clock.NowMs() // it has taken the part before
	cl.Unfinished.Ahead += size
	cl.NetOut += uint64(size)
	cl.state.counts.add(0, 0, uint64(size))
	cl.noteReplies(size)
	if last := cl.held.last(); last.size > 0 {
		last.makeMore().rest.Drained(cl.state.loop, end)
	} else {
		cl.Conn.Drained(end)
	}
}
