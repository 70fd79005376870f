package frontend

import (
	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/conncmd"
	"kvorum/config"
	"kvorum/netloop"
)

// replyFree is how much output a client may always have waiting. In Redis it is the buffer that
// every client has and that the limits do not count. A client that has not authenticated yet may
// have no more than this waiting, as in Redis 7.2.8.
const replyFree = 16 << 10

// outputLimits are the configured limits of each class of clients.
type outputLimits [config.ClassCount]config.OutputLimit

// applyOutputLimits is the hook of client-output-buffer-limit.
func (f *Frontend) applyOutputLimits() error {
	limits := outputLimits(f.Config.OutputLimits())
	f.outLimits.Store(&limits)
	return nil
}

// class returns the class whose output limits apply to a client. Monitors are normal clients.
func (cl *Client) class() config.OutputClass {
	switch {
	case cl.Flags&command.Replica != 0:
		return config.ClassReplica
	case cl.subscribed():
		return config.ClassPubSub
	}
	return config.ClassNormal
}

// replyGrown is called while a long command makes its reply on a goroutine of its own: the reply
// has size bytes by now. class is the client's class when the command began. It returns false if
// the reply is not wanted any more: the client has disconnected, or may not have so much output
// waiting. On the goroutine of the command.
func (cl *Client) replyGrown(class config.OutputClass, size int) (wanted bool) {
	f := cl.state.f
	f.Memory.unfinished.Add(int64(size) - cl.unfinished.Swap(int64(size)))
	f.Memory.noteReplyPeak()
	if cl.gone.Load() {
		return false
	}
	if limit := f.outLimits.Load()[class].HardBytes; limit != 0 && uint64(size) >= limit && class != config.ClassReplica {
		return false
	}
	if limit := f.Memory.ceiling(); limit != 0 && f.Memory.charged() > limit {
		f.Memory.evictSoon()
	}
	return true
}

// replyDone ends the count of an unfinished reply. On the client's loop, before the reply is
// queued.
func (cl *Client) replyDone() { cl.state.f.Memory.unfinished.Add(-cl.unfinished.Swap(0)) }

// pendingOut is a hook of netloop: size bytes of output wait for the socket of c.
func (f *Frontend) pendingOut(l *netloop.Loop, c *netloop.Conn, size int) {
	cl, ok := c.Data.(*Client)
	if !ok {
		return // the connection was refused and has no session
	}
	if f.Memory.limit.Load() != 0 && cl.overMemory() {
		return
	}
	if limit := f.Memory.ceiling(); limit != 0 && size > replyFree {
		cl.state.noteMemory(cl, cl.footprint())
		if cl.counted.total() > limit && evictable(cl.Session) {
			cl.evict() // deduplication must not let one client queue replies without end
		}
		cl.state.relieve(limit)
	}
	cl.checkOutput(size)
}

// checkOutput closes a client if more output waits for it than its class may have. Replicas are
// not checked here: their limit applies to the replication stream that waits for them. On the
// client's loop.
func (cl *Client) checkOutput(size int) {
	if cl.class() == config.ClassReplica {
		return
	}
	if cl.OverLimit(size) && !cl.Conn.Closing() {
		cl.CloseOverLimit()
	}
}

// OverLimit reports whether a client has too much output waiting, or has had more than the soft
// limit for too long. It notes since when the soft limit has been exceeded. Output that waits because it was
// held does not count towards a hard limit: the client has had no time to read it. A soft limit gives it that time.
//
// COMPAT: unasked-output: lines of MONITOR and invalidations have the limits of class pubsub.
func (cl *Client) OverLimit(bytes int) bool {
	f := cl.state.f
	limits, class, nowSec := f.outLimits.Load(), cl.class(), uint32(f.Clock.NowMs()/clock.MsPerSec)
	late := cl.Conn.LateOut()
	if class == config.ClassNormal && cl.unasked > 0 &&
		exceeds(&limits[config.ClassPubSub], &cl.unaskedSince, min(cl.unasked, bytes), late, nowSec) {
		return true
	}
	return exceeds(&limits[class], &cl.softSince, bytes, late, nowSec) ||
		bytes > replyFree && cl.Flags&command.Authenticated == 0 && !f.eng.Users.Open()
}

// exceeds reports whether bytes of output, late of which were held, exceed a limit at nowSec, in Unix seconds. *since is
// the second from which on the soft limit has been exceeded, 0 if it is not; exceeds updates it.
func exceeds(limit *config.OutputLimit, since *uint32, bytes, late int, nowSec uint32) bool {
	reaches := func(bytes int, limit uint64) bool { return limit != 0 && bytes > replyFree && uint64(bytes) >= limit }
	if !reaches(bytes, limit.SoftBytes) {
		*since = 0
	} else if *since == 0 {
		*since = nowSec
	} else if int64(int32(nowSec-*since)) > limit.SoftSeconds {
		return true
	}
	return reaches(bytes-late, limit.HardBytes)
}

// noteUnasked notes that a client is about to get n bytes that are not replies: lines of MONITOR,
// or invalidations. On its loop.
func (cl *Client) noteUnasked(n int) {
	cl.unasked = min(cl.unasked, cl.Conn.PendingOut()+cl.held.bytes()) + n // at most the pending and held output is still unsent
}

// CloseOverLimit logs a client that lets too much output wait, and ends its connection. On its
// loop.
func (cl *Client) CloseOverLimit() {
	cl.state.f.Log.Warningf("Client %s scheduled to be closed ASAP for overcoming of output buffer limits.", cl.Describe())
	cl.closeSlow()
}

// closeSlow ends and counts the connection of a client that lets too much output wait. On its
// loop.
func (cl *Client) closeSlow() {
	if !cl.Conn.Closing() {
		cl.state.f.stats.slow.Add(1)
	}
	cl.End()
}

// Describe returns the line of CLIENT LIST for a client. On its loop.
func (cl *Client) Describe() string {
	return conncmd.ClientLine(cl.Session, cl.state.f.Clock.NowMs(), cl.Conn.BufferBytes())
}

// DescribeSession returns the line of CLIENT LIST for a session, for the log. In a Task.
func (f *Frontend) DescribeSession(sess *command.Session) string {
	c, ok := sess.Peer.(*netloop.Conn)
	if !ok {
		return "internal"
	}
	line := ""
	cl := c.Data.(*Client)
	cl.state.run(func() { line = cl.Describe() })
	return line
}

// ForgetSoftLimit restarts the time that a client may be over the soft output limit. It is for a
// replica whose stream is kept on disk from now on. On its loop.
func (cl *Client) ForgetSoftLimit() { cl.softSince = 0 }

// OutputLimit returns the output limits of a class of clients. Any goroutine.
func (f *Frontend) OutputLimit(class config.OutputClass) config.OutputLimit {
	return f.outLimits.Load()[class]
}

// CloseFlooded implements command.ClientHost.
func (f *Frontend) CloseFlooded(sess *command.Session, size int) bool {
	c, ok := sess.Peer.(*netloop.Conn)
	if !ok {
		return false
	}
	cl := c.Data.(*Client)
	if !cl.OverLimit(size) {
		return false
	}
	cl.CloseOverLimit()
	return true
}
