package frontend

import (
	"fmt"
	"strings"
	"sync"

	"kvorum/base/clock"
	"kvorum/base/quote"
	"kvorum/command"
	"kvorum/netloop"
)

// Clients that have called MONITOR.
//
//	loop that executes ─ line ─► pending of each monitor ─ Post ─► monitor's loop: Send
//
// A line is added to all monitors at once, while its command still holds its locks. So all
// monitors see the same order, which is also the order of the changes to the data. A loop that
// adds a line waits only for other loops that add lines. The monitor's loop takes all pending
// lines in one piece. If it does not do so in time, the monitor is closed.
//
// COMPAT: monitor-order: a line may reach a monitor after the reply to a later request of its
// own.

// monitorBytesMax limits the bytes that wait for a monitor's loop. client-output-buffer-limit
// limits the lines that wait for the monitor's socket.
const monitorBytesMax = 64 << 20

// monitors is the list of the clients that have called MONITOR.
type monitors struct {
	f    *Frontend
	mu   sync.Mutex
	list []*monitor
	line []byte // buffer for one line, reused
}

// monitor is a client that has called MONITOR. monitors.mu guards its fields, unless their
// comments say otherwise.
type monitor struct {
	cl      *Client // never changes
	pending []byte  // lines that the monitor's loop has not taken yet
	spare   []byte  // buffer that replaces pending when the loop takes it; used by the monitor's loop only
	posted  bool    // deliver has been posted to the monitor's loop
	lost    bool    // too many lines were pending: the connection will be closed
}

// StartMonitor implements command.ClientHost.
func (f *Frontend) StartMonitor(sess *command.Session) {
	c, ok := sess.Peer.(*netloop.Conn)
	if !ok {
		return
	}
	m := &f.monitors
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = append(m.list, &monitor{cl: c.Data.(*Client)})
	f.eng.Watch(true)
}

// StopMonitor implements command.ClientHost.
func (f *Frontend) StopMonitor(sess *command.Session) []byte {
	m := &f.monitors
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, mon := range m.list {
		if mon.cl.Session == sess {
			m.list = append(m.list[:i:i], m.list[i+1:]...)
			if len(m.list) == 0 {
				f.eng.Watch(false)
			}
			pending := mon.pending
			mon.pending = nil
			return pending
		}
	}
	return nil
}

// report is the engine's hook OnCommand. If the command is one of a monitor itself, tell returns
// the lines that belong behind the reply to it: its own line and everything that was pending.
func (m *monitors) report(sess *command.Session, spec *command.Spec, args [][]byte) (own []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.line = appendMonitorLine(m.line[:0], m.f.Clock.NowUs(), sess, spec, args)
	for _, mon := range m.list {
		if mon.lost {
			continue
		}
		mon.pending = append(mon.pending, m.line...)
		if mon.cl.Session == sess && sess.Task == nil {
			own = append(own, mon.pending...)
			mon.pending = mon.pending[:0]
			continue
		}
		if len(mon.pending) > monitorBytesMax {
			mon.pending, mon.lost = nil, true
		}
		if !mon.posted {
			mon.posted = true
			l := mon.cl.Conn.Loop()
			l.Post(func() { m.deliver(mon) })
		}
	}
	if cap(m.line) > scratchKept {
		m.line = nil
	}
	return own
}

// scratchKept is the largest buffer, in bytes, that is kept for reuse after a large command.
const scratchKept = 64 << 10

// deliver sends a monitor its pending lines. On its loop.
func (m *monitors) deliver(mon *monitor) {
	cl := mon.cl
	m.mu.Lock()
	mon.posted = false
	if cl.Task != nil && !cl.closed {
		m.mu.Unlock()
		return // the reply to the monitor's own command comes first; finish then calls deliverLate
	}
	lines := mon.pending
	mon.pending = mon.spare[:0]
	lost := mon.lost
	m.mu.Unlock()
	switch {
	case cl.closed || cl.Conn.Closing():
		// The monitor is gone, so its lines are dropped.
	case lost:
		cl.CloseOverLimit()
	case !cl.Muted():
		cl.NetOut += uint64(len(lines))
		cl.noteReplies(len(lines))
		cl.state.counts.add(0, 0, uint64(len(lines)))
		cl.noteUnasked(len(lines))
		if !cl.holdMessage(lines, borrowed) {
			cl.Conn.Send(lines)
		}
	}
	mon.spare = lines[:0]
	if cap(lines) > scratchKept {
		mon.spare = nil
	}
}

// deliverLate sends the lines that had to wait for the end of a monitor's long command.
func (m *monitors) deliverLate(cl *Client) {
	m.mu.Lock()
	var mine *monitor
	for _, mon := range m.list {
		if mon.cl == cl && !mon.posted && (len(mon.pending) > 0 || mon.lost) {
			mine = mon
		}
	}
	m.mu.Unlock()
	if mine != nil {
		m.deliver(mine)
	}
}

// appendMonitorLine appends the line of a command in the format of Redis.
func appendMonitorLine(b []byte, nowUs int64, sess *command.Session, spec *command.Spec, args [][]byte) []byte {
	from := "?:0"
	if sess.Flags&command.InScript != 0 {
		from = "lua"
	} else if p := sess.Peer; p != nil {
		from = p.RemoteAddr()
		if p.Unix() {
			from = "unix:" + strings.TrimSuffix(from, ":0")
		}
	}
	b = fmt.Appendf(b, "+%d.%06d [%d %s]", nowUs/clock.UsPerSec, nowUs%clock.UsPerSec, sess.DB.Index(), from)
	hidden := secrets(spec, args)
	for i, arg := range args {
		b = append(b, ' ')
		if hidden[i] {
			b = quote.Append(b, redacted)
			continue
		}
		b = quote.Append(b, arg)
	}
	return append(b, '\r', '\n')
}
