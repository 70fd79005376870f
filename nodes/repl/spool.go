package repl

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"syscall"

	"kvorum/data/snapshot"
	"kvorum/feed"
	"kvorum/netloop"
	"kvorum/process"
	rules "kvorum/rules/repl"
)

// A snapshot for replicas is written once, to a temporary file. Each replica gets it from
// there at its own pace, even while it is still being written. So a slow replica delays no other
// one, and a replica that comes late can still get the snapshot.

// COMPAT: repl-snapshot: this is done with repl-diskless-sync, too, so that replicas do not wait
// for each other.

const (
	// payloadChunk is how many bytes are read at a time when the system cannot send directly from
	// the file.
	payloadChunk = 128 << 10
	// turnBytesMax is how many bytes of a snapshot a replica gets before the other clients of its
	// event loop have their turn.
	turnBytesMax = 256 << 10
	// eofMarkLen is the length of the mark behind a snapshot whose size was unknown at the start.
	eofMarkLen = 40
)

// snapshotSpares: a snapshot always leaves at least one part in snapshotSpares of its size free on
// the disk, so that an AOF on this disk can grow until the snapshot is given up.
const snapshotSpares = 16

var (
	errSnapshotStopped = errors.New("no replica needs the snapshot any more")
	errSnapshotSpace   = errors.New("the disk is almost full, and so is memory")
)

// syncSnapshot is a snapshot for replicas.
type syncSnapshot struct {
	closeFile func(io.Closer)            // closes a file on another goroutine
	freeSpace func(spool) (int64, error) // free bytes on the disk of a file

	mu           sync.Mutex
	parts        []snapshotPart // files of the snapshot, in order; nil when they are closed
	snap         *snapshot.Snapshot
	stream       *streamHold // keeps the stream behind the cut until noNewReaders is set
	size         int64       // bytes written
	done         bool        // the snapshot is complete, or has failed
	failed       bool
	stopped      bool     // no replica needs it any more
	noNewReaders bool     // no further replica will be given the snapshot
	readers      int      // replicas that are being sent the snapshot
	waiting      []func() // called when more bytes are written, or at the end
}

// snapshotPart is a temporary file that contains the snapshot from an offset on, up to the
// next part. The first part is on disk. If the disk becomes full a second one is in memory.
type snapshotPart struct {
	from     int64
	file     *os.File
	owner    spool // closes file
	inMemory bool
}

// partAt returns the part that contains offset at, and the offset at which the next part begins.
func (p *syncSnapshot) partAt(at int64) (part snapshotPart, end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	end = math.MaxInt64
	i := len(p.parts) - 1
	for ; i > 0 && p.parts[i].from > at; i-- {
		end = p.parts[i].from
	}
	return p.parts[i], end
}

// store writes a piece of the snapshot at an offset. When the disk is full, the rest of the
// snapshot goes to memory, where a part must stay free as well.
func (p *syncSnapshot) store(b []byte, at int64) (int, error) {
	part, _ := p.partAt(at)
	if !part.inMemory {
		left, err := p.freeSpace(part.owner)
		if err != nil || left-int64(len(b)) >= at/snapshotSpares {
			n, err := part.file.WriteAt(b, at)
			if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
				return n, err
			}
		}
		file, err := netloop.MemoryFile("temp-sync-memory")
		if err != nil {
			return 0, errSnapshotSpace
		}
		part = snapshotPart{from: at, file: file, owner: file, inMemory: true}
		p.mu.Lock()
		p.parts = append(p.parts, part)
		p.mu.Unlock()
	}
	if free, total := process.FreeMemory(); total > 0 && free-int64(len(b)) < total/snapshotSpares {
		return 0, errSnapshotSpace
	}
	return part.file.WriteAt(b, at-part.from)
}

// Write implements io.Writer for the goroutine that makes the snapshot.
func (p *syncSnapshot) Write(b []byte) (int, error) {
	p.mu.Lock()
	if p.stopped {
		p.mu.Unlock()
		return 0, errSnapshotStopped
	}
	at := p.size
	p.mu.Unlock()
	n, err := p.store(b, at)
	p.mu.Lock()
	p.size += int64(n)
	wake := p.waiting
	p.waiting = nil
	p.mu.Unlock()
	for _, fn := range wake {
		fn()
	}
	return n, err
}

// end records that the snapshot is complete, or has failed.
func (p *syncSnapshot) end(err error) {
	p.mu.Lock()
	p.done, p.failed = true, err != nil
	wake := p.waiting
	p.waiting = nil
	p.release()
	p.mu.Unlock()
	for _, fn := range wake {
		fn()
	}
}

// release closes the files when no replica needs them any more. The caller holds p.mu.
func (p *syncSnapshot) release() {
	if p.done && p.noNewReaders && p.readers == 0 {
		for _, part := range p.parts {
			p.closeFile(part.owner)
		}
		p.parts = nil
	}
}

// ready returns how many bytes there are from an offset on. If there are none yet it returns 0, and
// wake is called when this has changed. At the end of the snapshot it returns io.EOF.
func (p *syncSnapshot) ready(at int64, wake func()) (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case at < p.size:
		return p.size - at, nil
	case !p.done:
		p.waiting = append(p.waiting, wake)
		return 0, nil
	case p.failed:
		return 0, errSnapshotStopped
	}
	return 0, io.EOF
}

// addReader is called for a replica before it reads the snapshot. Unless the replica wants only the
// snapshot, addReader returns a hold that keeps the stream behind the cut for it. Error:
// feed.ErrGone.
func (p *syncSnapshot) addReader(rc *replicaConn) (h *streamHold, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case rc.snapshotOnly:
		// The replica wants no stream, so it needs no hold.
	case p.stream == nil:
		return nil, feed.ErrGone
	default:
		if h, err = p.stream.share(rc.name); err != nil {
			return nil, err
		}
	}
	p.readers++
	return h, nil
}

// removeReader is called when a replica does not read the snapshot any more.
func (p *syncSnapshot) removeReader() {
	p.mu.Lock()
	p.readers--
	p.release()
	p.mu.Unlock()
}

// snapshots are the snapshots that a node makes for its replicas.
type snapshots struct {
	node  *Node
	tasks sync.WaitGroup // snapshots that are being written

	mu     sync.Mutex // guards the fields below
	list   map[uint64]*syncSnapshot
	ending bool // the server is about to stop: all snapshots must stop
}

// TakeSnapshot implements driver.Node.
func (s *snapshots) TakeSnapshot(number uint64, filter string, begun func(int64), ended func(bool)) {
	s.node.relayMessages() // replicas get the stream behind the snapshot
	p := &syncSnapshot{closeFile: s.closeAside, freeSpace: s.node.onDisk.freeOf()}
	file, err := s.node.files.SpoolFile()
	if err != nil {
		s.node.log.Warningf("Can't create the snapshot file for a full resync: %v", err)
		ended(false)
		return
	}
	p.parts = []snapshotPart{{file: file.File, owner: file}}
	s.mu.Lock()
	p.stopped = s.ending
	s.list[number] = p
	s.mu.Unlock()
	s.tasks.Add(1)
	go s.node.guard(func() {
		defer s.tasks.Done()
		err := s.write(p, filter, begun)
		if err != nil && !errors.Is(err, errSnapshotStopped) {
			s.node.log.Warningf("Error creating the snapshot for a full resync: %v", err)
		}
		p.end(err)
		ended(err == nil)
	})
}

// StopSnapshot implements driver.Node.
func (s *snapshots) StopSnapshot(number uint64) {
	s.mu.Lock()
	p := s.list[number]
	s.mu.Unlock()
	if p != nil {
		p.stop()
	}
	s.FreeSnapshot(number)
}

// stop ends the writing of a snapshot that no replica needs any more.
func (p *syncSnapshot) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	if p.snap != nil {
		p.snap.Cancel(errSnapshotStopped)
	}
}

// StopSnapshots stops all snapshots, and prevents new ones, because the event loops that do their
// work are about to end.
func (s *snapshots) StopSnapshots() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ending = true
	for _, p := range s.list {
		p.stop()
	}
}

// FreeSnapshot implements driver.Node.
func (s *snapshots) FreeSnapshot(number uint64) {
	s.mu.Lock()
	p := s.list[number]
	delete(s.list, number)
	s.mu.Unlock()
	if p != nil {
		p.mu.Lock()
		p.noNewReaders = true
		p.stream.release()
		p.stream = nil
		p.release()
		p.mu.Unlock()
	}
}

// GiveSnapshot implements driver.Node.
func (s *snapshots) GiveSnapshot(id rules.PeerID, number uint64, eof bool, sent func()) {
	rc := s.node.peer(id)
	s.mu.Lock()
	p := s.list[number]
	s.mu.Unlock()
	if rc == nil {
		return
	}
	s.node.relayMessages() // the snapshot may have begun for an observer
	var hold *streamHold
	err := error(feed.ErrGone)
	if p != nil {
		hold, err = p.addReader(rc)
	}
	if err != nil {
		s.node.driver.Post(rules.StreamLost{Peer: id})
		return
	}
	rc.streamHeld = true
	g := &snapshotSender{rc: rc, p: p, sent: sent}
	if eof {
		g.mark = process.NewID()[:eofMarkLen]
	}
	rc.loop.Post(func() {
		rc.keepHold(hold)
		g.begin()
	})
}

// Wait waits until no snapshot is being written. StopSnapshots must be called before.
func (s *snapshots) Wait() { s.tasks.Wait() }

// Snapshotting reports whether a snapshot for replicas is being made.
func (s *snapshots) Snapshotting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.list {
		p.mu.Lock()
		busy := !p.done && !p.stopped
		p.mu.Unlock()
		if busy {
			return true
		}
	}
	return false
}

// snapshotSender sends a snapshot to a replica. All its methods run on the replica's event loop.
type snapshotSender struct {
	rc   *replicaConn
	p    *syncSnapshot
	mark string // mark behind the snapshot; "" if its size is sent in front instead
	at   int64  // offset of the next byte
	sent func() // called when the replica has been sent everything

	copies bool   // the system cannot send directly from the file
	buf    []byte // for copying
}

func (g *snapshotSender) begin() {
	head := "$EOF:" + g.mark + "\r\n"
	if g.mark == "" {
		g.p.mu.Lock()
		head = fmt.Sprintf("$%d\r\n", g.p.size)
		g.p.mu.Unlock()
	}
	g.rc.send([]byte(head))
	g.next()
}

// next sends as much as there is and as the socket accepts, up to turnBytesMax.
func (g *snapshotSender) next() {
	g.rc.stuckSinceMs = 0
	conn := g.rc.cl.Conn
	for left := int64(turnBytesMax); ; {
		switch {
		case g.rc.ended || conn.Closing(): // bytes for a closing connection would be lost
			g.p.removeReader()
			return
		case g.rc.streamHold != nil && g.rc.streamHold.isLost():
			g.p.removeReader()
			g.rc.lost()
			return
		case conn.PendingOut() > 0 && (!g.copies || conn.PendingOut() >= streamAhead):
			g.rc.stuckSinceMs = g.rc.r.NowMs()
			conn.Drained(g.next)
			return
		case left == 0:
			g.rc.loop.Post(g.next)
			return
		}
		n, err := g.p.ready(g.at, func() { g.rc.loop.Post(g.next) })
		switch {
		case err == io.EOF:
			if g.mark != "" {
				g.rc.send([]byte(g.mark))
			}
			g.p.removeReader()
			g.rc.snapshotQueued = true
			g.rc.stuckSinceMs, g.rc.onSnapshotSent = g.rc.r.NowMs(), g.sent
			conn.Drained(g.rc.allSent)
			return
		case err != nil:
			g.p.removeReader()
			g.rc.cl.End()
			return
		case n == 0:
			return
		}
		n, err = g.sendPart(min(n, left))
		if err != nil {
			g.p.removeReader()
			g.rc.cl.End()
			return
		}
		if n == 0 {
			g.rc.stuckSinceMs = g.rc.r.NowMs()
			conn.Writable(g.next)
			return
		}
		left -= n
	}
}

// sendPart sends up to n bytes of the snapshot, and returns how many the socket or the output queue
// has accepted.
func (g *snapshotSender) sendPart(n int64) (int64, error) {
	part, end := g.p.partAt(g.at)
	n = min(n, end-g.at)
	if !g.copies {
		sent, ok := g.rc.cl.Conn.SendFile(part.file, g.at-part.from, int(n))
		g.rc.count(sent)
		g.at += int64(sent)
		if ok {
			return int64(sent), nil
		}
		g.copies, g.buf = true, make([]byte, payloadChunk)
	}
	b := g.buf[:min(n, payloadChunk)]
	if _, err := part.file.ReadAt(b, g.at-part.from); err != nil {
		return 0, err
	}
	g.rc.send(b)
	g.at += int64(len(b))
	return int64(len(b)), nil
}
