package proxy

import (
	"os"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/netloop"
	"kvorum/proxy/order"
)

// A server that other clients share cannot be made to wait for a slow one, so its replies wait in the proxy: the first megabytes in
// memory, the rest in a file without a name in the directory for temporary files.

// output returns where replies and messages go: the connection, or the file while replies wait there.
func (s *session) output() order.Output {
	if s.spool != nil {
		return s.spool
	}
	return s.conn
}

// connectOutput sets Out after spool or replies have changed.
func (s *session) connectOutput() {
	s.Out = s.output()
	if s.replies != repliesOn {
		s.Out = muted{s.Out}
	}
}

// setReplies turns the client's replies on or off. All earlier requests have theirs.
func (s *session) setReplies(mode replyMode) {
	s.replies = mode
	s.connectOutput()
	s.review()
}

// muted is the output of a client that wants no replies.
type muted struct{ order.Output }

// Reply implements order.Output.
func (muted) Reply([]byte) {}

// Send implements order.Output.
func (muted) Send([]byte) {}

// SendNow implements order.Output.
func (muted) SendNow([]byte) {}

// Give implements order.Output.
func (muted) Give([]byte) {}

// backlog returns the bytes of replies that wait for the client.
func (s *session) backlog() int {
	n := s.conn.PendingOut() + s.Held
	if s.spool != nil {
		n += int(s.spool.written - s.spool.read)
	}
	return n
}

const (
	spoolFrom  = 5 << 20     // bytes of output that wait in memory when the file begins
	spoolPiece = 512 << 10   // bytes that are taken from the file at a time
	spoolRetry = time.Minute // pause after a file could not be made
)

// pending is told how much output waits for a connection.
func (p *Proxy) pending(l *netloop.Loop, c *netloop.Conn, bytes int) {
	s, ok := c.Data.(*session)
	if !ok {
		return
	}
	if bytes > spoolFrom && s.spool == nil && l.Now >= s.loop.spoolAt {
		s.beginSpool()
	}
	s.limitOutput()
}

// limitOutput counts what waits for the client. If all clients of the loop together leave too much waiting, the one with the most is
// disconnected.
func (s *session) limitOutput() {
	if s.topics != nil {
		s.loopPool.channels.limit.check(s)
	}
	lp, now := s.loop, s.backlog()
	lp.waitingSum += int64(now - s.counted) // what clients have read since is taken out below
	s.counted = now
	if lp.waitingSum <= lp.proxy.outputMax {
		return
	}
	lp.waitingSum = 0
	var largest *session
	lp.net.Each(func(c *netloop.Conn) bool {
		if s, ok := c.Data.(*session); ok {
			s.counted = s.backlog()
			lp.waitingSum += int64(s.counted)
			if !s.noEvict && (largest == nil || s.counted > largest.counted) {
				largest = s
			}
		}
		return true
	})
	if lp.waitingSum > lp.proxy.outputMax && largest != nil && largest.counted > 0 {
		lp.proxy.log.Warningf("Client %s is disconnected: it does not read its replies, of which %d MB are buffered", largest.remote(), largest.counted>>20)
		lp.waitingSum -= int64(largest.counted)
		largest.conn.Close()
	}
}

// spool is the output of a client while its replies wait in a file.
type spool struct {
	client        *session
	file          *os.File
	read, written int64
	piece         []byte // memory for what is taken from the file; the connection has it until its output is drained
	keepOpen      bool   // what KeepOpen was told last
	closeAfter    bool   // CloseAfterWrite was called
}

// namelessFile returns a temporary file that ends when it is closed.
func namelessFile() (*os.File, error) {
	f, err := os.CreateTemp("", "kvorum-proxy-")
	if err == nil {
		_ = os.Remove(f.Name()) // a file that stays does no harm but take space
	}
	return f, err
}

// beginSpool sends the client's further replies to a file. If there can be none, they wait in memory.
func (s *session) beginSpool() {
	lp := s.loop
	f, err := namelessFile()
	if err != nil {
		lp.spoolAt = lp.now() + int64(spoolRetry)
		lp.proxy.log.Warningf("Replies for slow clients are buffered in memory, because no file can be created in %s: %s", os.TempDir(), logx.Reason(err))
		return
	}
	sp := &spool{client: s, file: f, keepOpen: !s.Idle() || s.job != nil && !s.waits()}
	s.spool = sp
	s.connectOutput()
	lp.net.Post(func() { // the caller may only look at the connection
		s.conn.KeepOpen(true)
		s.conn.Drained(sp.pump)
	})
}

// pump passes the next piece of the file on, or ends the file when the client has taken everything.
func (sp *spool) pump() {
	s := sp.client
	if s.spool != sp {
		return
	}
	if sp.read == sp.written {
		sp.remove()
		s.conn.KeepOpen(sp.keepOpen)
		if sp.closeAfter {
			s.conn.CloseAfterWrite()
		}
		return
	}
	if sp.piece == nil {
		sp.piece = make([]byte, spoolPiece)
	}
	piece := sp.piece[:min(sp.written-sp.read, spoolPiece)]
	if _, err := sp.file.ReadAt(piece, sp.read); err != nil {
		sp.fail(err)
		return
	}
	sp.read += int64(len(piece))
	if sp.read == sp.written {
		sp.read, sp.written = 0, 0 // the file is used again from its beginning
	}
	s.conn.Give(piece)
	s.conn.Drained(sp.pump)
}

// fail disconnects the client because its file cannot be used.
func (sp *spool) fail(err error) {
	if s := sp.client; !s.conn.Closing() {
		s.loop.proxy.log.Warningf("Client %s is disconnected: it does not read its replies, and they cannot be buffered in %s: %s", s.remote(), os.TempDir(), logx.Reason(err))
		s.conn.Close()
	}
}

// remove ends the file.
func (sp *spool) remove() {
	_ = sp.file.Close() // nobody needs what the file has
	sp.client.spool = nil
	sp.client.connectOutput()
}

// Send implements order.Output.
func (sp *spool) Send(b []byte) {
	s := sp.client
	if sp.closeAfter || s.conn.Closing() {
		return
	}
	if _, err := sp.file.WriteAt(b, sp.written); err != nil {
		sp.fail(err)
		return
	}
	sp.written += int64(len(b))
	if sp.written > 2*s.loop.proxy.outputMax { // the client reads, but never catches up
		sp.fail(syscall.EFBIG)
	}
	s.limitOutput()
}

// Reply implements order.Output.
func (sp *spool) Reply(b []byte) { sp.Send(b) }

// SendNow implements order.Output.
func (sp *spool) SendNow(b []byte) { sp.Send(b) }

// Give implements order.Output.
func (sp *spool) Give(b []byte) { sp.Send(b) }

// KeepOpen implements order.Output.
func (sp *spool) KeepOpen(on bool) { sp.keepOpen = on }

// Resume implements order.Output.
func (sp *spool) Resume() { sp.client.conn.Resume() }

// Close implements order.Output.
func (sp *spool) Close() { sp.client.conn.Close() }

// CloseAfterWrite implements order.Output.
func (sp *spool) CloseAfterWrite() { sp.closeAfter = true }
