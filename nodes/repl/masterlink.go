package repl

import (
	"bytes"
	"errors"
	"net"
	"strings"
	"sync/atomic"

	"kvorum/command"
	"kvorum/command/conncmd"
	"kvorum/engine"
)

// masterConn shows the link to the master as a client: CLIENT LIST shows it, and CLIENT KILL closes
// it. The link's goroutine executes the stream, so other goroutines see a copy of the session.
type masterConn struct {
	r       *Node
	conn    net.Conn
	id      uint64
	created int64
	start   int64 // offset of the first byte of the stream on this link

	stall stallWatch

	db       atomic.Int32
	seenMs   atomic.Int64
	netIn    atomic.Uint64 // bytes of the stream that were executed
	commands atomic.Uint64 // requests of the stream that were executed
	lastCmd  atomic.Pointer[command.Spec]
}

func (f *follower) newMasterConn(conn net.Conn) *masterConn {
	s := f.node.eng.NewInternal()
	m := &masterConn{r: f.node, conn: conn, id: s.ID, created: s.Created, start: f.node.eng.Feed.Offset()}
	m.note(f.apply.session, s.Created)
	return m
}

// note updates the copy of the session. The link's goroutine calls it.
func (m *masterConn) note(s *command.Session, nowMs int64) {
	m.db.Store(int32(s.DB.Index()))
	m.lastCmd.Store(s.LastCmd)
	m.seenMs.Store(nowMs)
}

// corruptShown is how many bytes of an invalid stream are logged.
const corruptShown = 128

// logCorrupt logs a protocol error of the master, with the part of the stream where it is. The
// link's goroutine calls it.
func (m *masterConn) logCorrupt(err error, rest []byte) {
	log := m.r.log
	if errors.Is(err, engine.ErrMasterInline) {
		log.Warningf("WARNING: Receiving inline protocol from master, master stream corruption? Closing the master connection and discarding the cached master.")
	}
	shown := bytes.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '.'
		}
		return r
	}, rest[:min(len(rest), corruptShown)])
	if m.r.eng.Settings().Config.Bool("hide-user-data-from-log") {
		shown = []byte("*redacted*")
	}
	log.Warningf("Protocol error (%s) from client: %s. Query buffer during protocol error: '%s'",
		strings.TrimPrefix(err.Error(), "Protocol error: "), conncmd.ClientLine(m.session(), m.r.clock.NowMs(), 0), shown)
}

// session returns the copy of the session.
func (m *masterConn) session() *command.Session {
	return &command.Session{
		ID: m.id, DB: m.r.ks.DB(int(m.db.Load())), Proto: 2, Peer: m,
		Created: m.created, LastSeen: m.seenMs.Load(), LastCmd: m.lastCmd.Load(),
		NetIn: m.netIn.Load(), Commands: m.commands.Load(),
		Flags: command.MasterLink | command.Authenticated,
	}
}

// MasterLink implements frontend.Replicas.
func (f *follower) MasterLink() *command.Session {
	if link := f.link.Load(); link != nil {
		return link.session()
	}
	return nil
}

// CloseLink implements frontend.Closer. The next read of the link's goroutine then fails.
func (m *masterConn) CloseLink() { m.conn.Close() }

// RemoteAddr and the methods below implement command.Peer.
func (m *masterConn) RemoteAddr() string { return m.conn.RemoteAddr().String() }

// LocalAddr returns the address of this server's end.
func (m *masterConn) LocalAddr() string { return m.conn.LocalAddr().String() }

// FD returns -1: the descriptor is not known.
func (m *masterConn) FD() int { return -1 }

// InputBuffered returns 0: the stream does not wait in an input buffer of a client.
func (m *masterConn) InputBuffered() int { return 0 }

// InputFree returns 0: there is no input buffer.
func (m *masterConn) InputFree() int { return 0 }

// PendingOut returns 0: acknowledgements are written at once.
func (m *masterConn) PendingOut() int { return 0 }

// PendingChunks returns 0: acknowledgements are written at once.
func (m *masterConn) PendingChunks() int { return 0 }

// Unix returns false: masters are always reached by TCP.
func (m *masterConn) Unix() bool { return false }

// Owner returns nil: the connection does not belong to an event loop.
func (m *masterConn) Owner() any { return nil }
