package repl

import (
	"math"
	"net"
	"net/netip"
	"sync/atomic"

	"kvorum/base/capability"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/command"
	"kvorum/data/rdb"
	"kvorum/feed"
	"kvorum/frontend"
	"kvorum/netloop"
	"kvorum/resp"
	rules "kvorum/rules/repl"
)

// Replicas of this server. The connection of a replica stays on its event loop. The loop serves its
// requests (REPLCONF ACK), and copies the stream from the feed to its output as fast as the socket
// accepts it.

// streamAhead is how many bytes of the stream may wait in the output of one replica. The rest waits
// in the feed, once for all replicas.
const streamAhead = 256 << 10

// Filters for replicas that want only a part of a snapshot, or another form of it.
const (
	filterValkey    = "valkey"    // everything; hashes with TTLs on fields, and streams, in the form that Valkey 9 reads
	filterAll       = "none"      // neither keys nor functions
	filterFunctions = "functions" // only the libraries of functions
)

// replicaConn is the connection of a replica, or of a client that has asked for the stream.
type replicaConn struct {
	r    *Node
	id   rules.PeerID
	cl   *frontend.Client
	loop *netloop.Loop

	software capability.Peer // as far as the handshake tells it

	name         string // name of the replica in log lines; its next connection has the same name
	host         string // where the replica listens
	port         int    // 0 if the replica did not say
	newEnough    bool   // the replica understands all that this server sends, or wants no stream
	snapshotOnly bool   // the replica wants a snapshot without the stream behind it
	observer     bool   // the follower has no influence on what the stream contains
	backup       bool   // the observer is kvorum backup run
	keepsMoves   bool   // the replica understands CLUSTER SETSLOT in the stream
	valkey       bool   // see admitValkey
	keepsCopies  bool   // if promoted, the replica keeps the keys of an unfinished atomic slot migration
	streamHeld   bool   // the stream is being kept for this replica; only the driver's goroutine uses it

	// The mutex of the Node guards the following five.
	checked  capability.Capability // what the replica's version has been compared with
	askIn    int                   // calls of AskVersions until the replica is asked for its version
	askPause int                   // the value of askIn after the last question
	tooOld   string                // name and version of a replica that cannot follow; "" for others

	askedCompression bool  // see compression.go
	warnedOfJSON     bool  // see capabilities.go
	askPromotableAt  int64 // see pace.go

	backupLate bool // see BackupAck; guarded by the mutex of the Node

	// The following fields belong to the event loop.
	streamHold     *streamHold  // keeps the stream for the replica, in files or in memory
	cursor         *feed.Cursor // position in the stream in memory, nil while the replica gets the stream from files
	diskOffset     int64        // offset of the next byte from the files, while cursor is nil
	diskBuf        []byte       // buffer for reading the files
	streaming      bool         // the replica gets the stream
	acked          bool         // the replica has acknowledged something, so it has loaded its snapshot
	snapshotQueued bool         // the whole snapshot is in the output queue, or already sent
	snapshotSent   bool         // the whole snapshot is sent, or the replica needs none
	ackedUpTo      int64        // offset up to which the replica has acknowledged the stream
	ended          bool         // the connection has ended
	onSnapshotSent func()       // called once when the socket has accepted the end of the snapshot
	stuckSinceMs   int64        // monotonic time since which the socket accepts nothing of the snapshot, 0 if it does
	reversed       net.Conn     // the loop's end of the pipe of a reversed connection (reverse.go), else nil
	bytes          atomic.Int64 // memory of the connection at the last write to it
}

// AskStream implements command.ReplicationHost.
func (r *Node) AskStream(sess *command.Session, req command.StreamRequest) {
	c, ok := sess.Peer.(*netloop.Conn)
	if !ok {
		return
	}
	sess.Flags |= command.Replica
	c.SetNoDelay(!r.settings.Load().waitsForMore)
	id := rules.PeerID(sess.ID)
	info := rules.PeerInfo{
		Addr: c.RemoteAddr(), IP: sess.Replica.IP, Port: sess.Replica.Port,
		EOF: sess.Replica.EOF, PSYNC2: sess.Replica.PSYNC2, RDBOnly: sess.Replica.RDBOnly,
		Bound: sess.Replica.Kvorum && !sess.Replica.Ungrouped, Observer: sess.Replica.Observer, Standby: sess.Replica.Standby,
		Urgent: sess.Replica.Urgent, Identifies: sess.Replica.Identifies, Default: sess.User == r.eng.Users.Default(),
		Offer: r.offerOf(sess),
	}
	software := sess.Replica.Peer()
	isValkey9 := software.Has(capability.ValkeyFormats) && !software.Has(capability.RedisFormats)
	switch {
	case sess.Replica.Functions:
		info.Filter = filterFunctions
	case sess.Replica.Filtered:
		info.Filter = filterAll
	case isValkey9 && r.needed() != capability.None,
		(isValkey9 || sess.Replica.RDBOnly) && r.files.Dumps().Settings.Load().Version == rdb.VersionValkey:
		info.Filter = filterValkey
	}
	peer := rules.Peer{Info: info}
	host, port := peer.Address()
	rc := &replicaConn{
		r: r, id: id, cl: c.Data.(*frontend.Client), loop: c.Loop(),
		name: peer.Name(), host: host, port: port, software: software,
		newEnough:    sess.Replica.Kvorum || sess.Replica.RDBOnly || req.Old || info.Observer,
		snapshotOnly: sess.Replica.RDBOnly, observer: info.Observer, acked: req.Old,
		valkey:      software.Product == nodeinfo.Valkey && !sess.Replica.RDBOnly && !req.Old,
		keepsMoves:  sess.Replica.KeepsMoves() && !info.Observer,
		keepsCopies: !software.Has(capability.AtomicMigration) && !sess.Replica.RDBOnly && !info.Observer && port != 0,
	}
	rc.backup = info.Observer && sess.Name == client.BackupName
	if rc.backup {
		r.departed.setHadBackup(true)
	}
	r.warnOfOtherProduct(rc, isValkey9)
	if rc.valkey {
		info.Fresh = r.admitValkey(rc, &req)
	}
	if req.Old {
		rc.ackedUpTo = math.MaxInt64 // such a replica never acknowledges
	}
	r.mu.Lock()
	r.peers[id] = rc
	r.mu.Unlock()
	if !c.Unix() && port != 0 && !info.Observer {
		r.noteOwnAddress(splitAddress(c.LocalAddr()))
	}
	r.compareAddress(info.IP, info.Addr)
	if req.Failover {
		info.Client = c.Data.(*frontend.Client).Describe()
	}
	r.driver.Post(rules.Psync{Peer: id, Info: info, ID: req.ID, Offset: req.Offset, Failover: req.Failover, Old: req.Old})
}

// addressesMax is how many logged pairs of addresses are remembered.
const addressesMax = 256

// compareAddress logs, once for each pair, that a replica announces another address than the one
// from which it connects. If there is an address translation between them, the announced address
// may be unreachable.
func (r *Node) compareAddress(announced, from string) {
	said, err := netip.ParseAddr(announced)
	seen, seenErr := netip.ParseAddrPort(from)
	if err != nil || seenErr != nil || said.Unmap() == seen.Addr().Unmap() {
		return // a host name, a unix socket, or equal addresses
	}
	pair := [2]netip.Addr{said, seen.Addr()}
	r.mu.Lock()
	known := r.addresses[pair]
	if len(r.addresses) == addressesMax {
		clear(r.addresses)
	}
	r.addresses[pair] = true
	r.mu.Unlock()
	if !known {
		r.log.Warningf("A replica announces the address %s and connects from %s. Sentinel and clients are told the first: "+
			"if it cannot be reached there, its replica-announce-ip is wrong.", said, seen.Addr())
	}
}

// ReplicaAck implements command.ReplicationHost.
func (r *Node) ReplicaAck(sess *command.Session, offset, synced int64) {
	if c, ok := sess.Peer.(*netloop.Conn); ok {
		if rc := r.peer(rules.PeerID(sess.ID)); rc != nil {
			rc.ackedUpTo = max(rc.ackedUpTo, offset)
			if rc.onSnapshotSent != nil { // the acknowledgement came before the event that the socket has accepted everything
				rc.snapshotSent = true
				rc.allSent()
			}
			if !rc.acked {
				rc.acked = true
				c.Loop().Post(rc.pump) // the replica may have caught up
			}
		}
	}
	r.driver.Post(rules.Ack{Peer: rules.PeerID(sess.ID), Offset: offset, Synced: synced})
}

// Heard implements frontend.Replicas: a replica that is loading sends empty lines to show that it
// is there.
func (r *Node) Heard(cl *frontend.Client, in []byte) {
	if in[0] == '\n' || in[0] == '\r' {
		r.driver.Post(rules.Alive{Peer: rules.PeerID(cl.ID)})
	}
}

// Answered implements frontend.Replicas. It disconnects a replica if one of its requests has a
// reply, because the reply would be in the middle of its stream.
func (r *Node) Answered(cl *frontend.Client, reply []byte) {
	name := "<unknown>"
	if cl.LastCmd != nil {
		name = cl.LastCmd.FullName()
	}
	cl.Task = nil
	if len(reply) > 0 && reply[0] == '-' {
		r.logSentError("master", "replica", reply, name)
	}
	r.log.Warningf("Replica generated a reply to command '%s', disconnecting it: %s", name, cl.Describe())
	cl.End()
}

// Gone implements frontend.Replicas.
func (r *Node) Gone(cl *frontend.Client) {
	id := rules.PeerID(cl.ID)
	if rc := r.forgetPeer(id); rc != nil {
		r.noteDeparture(rc)
		rc.end()
		r.driver.Post(rules.PeerGone{Peer: id})
	}
}

// forgetPeer removes a connection from the list and returns it, nil if it is not there.
func (r *Node) forgetPeer(id rules.PeerID) *replicaConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	rc := r.peers[id]
	delete(r.peers, id)
	if rc != nil && rc.valkey {
		r.eng.Feed.Unrestrict(capability.RedisJSON)
	}
	return rc
}

// peer returns the connection of a replica, nil if it is gone.
func (r *Node) peer(id rules.PeerID) *replicaConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.peers[id]
}

// Reply implements driver.Node.
func (r *Node) Reply(id rules.PeerID, text string) {
	if rc := r.peer(id); rc != nil {
		rc.loop.Post(func() { rc.send([]byte(text)) })
	}
}

// Refuse implements driver.Node.
func (r *Node) Refuse(id rules.PeerID, text string) {
	if rc := r.forgetPeer(id); rc != nil {
		rc.loop.Post(func() {
			rc.cl.Flags &^= command.Replica
			rc.cl.Conn.SetNoDelay(true)
			rc.cl.Conn.Send([]byte(text))
		})
	}
}

// sendPiece is how many bytes are sent at a time: event loops keep buffers of this size for reuse.
const sendPiece = 16 << 10

// send writes to the replica. Its event loop calls it.
func (rc *replicaConn) send(b []byte) {
	rc.count(len(b))
	for len(b) > 0 {
		n := min(len(b), sendPiece)
		rc.cl.Conn.Send(b[:n])
		b = b[n:]
	}
	rc.bytes.Store(rc.cl.Memory())
}

// count counts bytes that are sent to the replica. Its event loop calls it.
func (rc *replicaConn) count(n int) {
	rc.cl.NetOut += uint64(n)
	rc.r.sentBytes.Add(uint64(n))
}

// hold returns a cursor that keeps the stream from an offset on in memory for the replica. Any
// goroutine may call it; the event loop must then take the cursor.
func (rc *replicaConn) hold(from int64) (*feed.Cursor, error) {
	return rc.r.eng.Feed.NewCursor(from, feed.CursorOptions{Hold: true, Notify: rc.wake})
}

// How the stream is kept for a replica. While a replica receives and loads a snapshot, a streamHold
// keeps the stream behind the cut, which costs no memory. When the replica has acknowledged the
// snapshot and has caught up, its cursor keeps the stream in memory instead. The same holds for a
// replica that needed no snapshot. If the replica falls behind by more than the limit for replicas,
// a streamHold is used again.

// allSent reports, once, that the replica has been sent its whole snapshot. The event loop calls
// it.
func (rc *replicaConn) allSent() {
	rc.stuckSinceMs = 0
	if rc.onSnapshotSent != nil {
		rc.onSnapshotSent()
		rc.onSnapshotSent = nil
	}
}

// keepHold stores a hold in the connection. If the connection has ended meanwhile, it releases the
// hold, which nobody would release later. The event loop calls it.
func (rc *replicaConn) keepHold(h *streamHold) {
	if rc.ended {
		h.release()
		return
	}
	rc.streamHold = h
}

// keepCursor stores a cursor in the connection, or closes it if the connection has ended. The event
// loop calls it.
func (rc *replicaConn) keepCursor(c *feed.Cursor) {
	if rc.ended {
		c.Close()
		return
	}
	rc.cursor = c
}

// wake makes the event loop send what is new in the stream. Any goroutine.
func (rc *replicaConn) wake() { rc.loop.Post(rc.pump) }

// KeepMoves reports whether there are replicas, and all of them understand CLUSTER SETSLOT in the stream. Any goroutine.
func (r *Node) KeepMoves() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	count := 0
	for _, rc := range r.peers {
		switch {
		case rc.snapshotOnly, rc.observer:
			// These followers never take over, so they do not count.
		case !rc.keepsMoves:
			return false
		default:
			count++
		}
	}
	return count > 0
}

// relayMessages lets Pub/Sub messages into the stream if a replica is connected. Observers have no subscribers. It is called
// when a follower is about to get data.
func (r *Node) relayMessages() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		if !rc.observer {
			r.eng.Feed.DropMessages(false)
			return
		}
	}
}

// Stream implements driver.Node.
func (r *Node) Stream(id rules.PeerID, from int64) {
	r.relayMessages()
	rc := r.peer(id)
	if rc == nil {
		return
	}
	var cursor *feed.Cursor
	var kept *streamHold
	if !rc.streamHeld {
		var err error
		if kept, err = r.onDisk.resumeHold(rc.name, from); err != nil {
			cursor, err = rc.hold(from)
		}
		if err != nil {
			r.Drop(id) // the stream is not kept any more, so the replica must ask again
			r.driver.Post(rules.PeerGone{Peer: id})
			return
		}
		rc.streamHeld = true
	}
	if rc.keepsMoves {
		r.opts.StreamBegins()
	}
	rc.loop.Post(func() {
		if cursor != nil {
			rc.keepCursor(cursor)
		}
		if kept != nil {
			rc.keepHold(kept)
		}
		rc.snapshotSent, rc.ackedUpTo = true, max(rc.ackedUpTo, from)
		rc.diskOffset, rc.streaming, rc.stuckSinceMs = from, true, 0
		rc.pump()
	})
}

// pump copies the stream to the output until the output is full or the stream ends. The event loop
// calls it.
func (rc *replicaConn) pump() {
	if rc.ended || !rc.streaming || rc.cl.Conn.Closing() { // bytes for a closing connection would be lost
		return
	}
	if rc.cursor == nil && !rc.fromDisk() {
		return
	}
	if rc.streamHold == nil && !rc.limitMemory() {
		return
	}
	rc.r.driver.StreamMoves()
	for rc.cl.Conn.PendingOut() < streamAhead {
		b, err := rc.cursor.Next()
		switch {
		case err != nil && rc.streamHold != nil: // memory no longer has these bytes, but the files do
			rc.diskOffset = rc.cursor.Offset()
			rc.cursor.Close()
			rc.cursor = nil
			rc.loop.Post(rc.pump)
			return
		case err != nil:
			rc.cl.End()
			return
		case len(b) == 0: // the cursor calls wake when there is more
			rc.caughtUp()
			return
		}
		rc.r.group.Sending(rc.cursor.Offset() + int64(len(b)))
		rc.send(b)
		rc.cursor.Advance(len(b))
	}
	rc.advanceHold(rc.cursor.Offset())
	rc.cl.Conn.Drained(rc.pump)
}

// caughtUp is called when a replica has been sent the whole stream. If the replica has acknowledged
// something, its cursor keeps the stream in memory from now on, and the hold is released. The event
// loop calls it.
func (rc *replicaConn) caughtUp() {
	if rc.streamHold == nil {
		return
	}
	rc.advanceHold(rc.cursor.Offset())
	if rc.acked && rc.cursor.Hold() == nil {
		rc.releaseHold()
	}
}

// limitMemory checks how much memory the stream for a slow replica takes. If it is more than the
// limit for replicas, the stream waits on disk until the replica has caught up. The backlog is in
// memory anyway, so that many bytes are never too much. If the disk cannot be used, limitMemory
// closes the connection and reports false. The event loop calls it.
//
// COMPAT: repl-slow: Redis closes the connection, so that the replica needs a full synchronization,
// after which it is as slow as before.
func (rc *replicaConn) limitMemory() bool {
	r, lag := rc.r, rc.cursor.Lag()
	if lag <= rc.r.settings.Load().backlog || !rc.cl.OverLimit(int(lag)) {
		return true
	}
	w, err := rc.r.onDisk.prepare(rc.cursor.Offset())
	if err == nil {
		rc.streamHold, err = rc.r.onDisk.hold(w, rc.name)
	}
	if err != nil {
		rc.r.driver.Post(rules.StreamLost{Peer: rc.id})
		rc.cl.CloseOverLimit()
		return false
	}
	rc.cursor.Release()
	rc.cl.ForgetSoftLimit()
	r.log.Warningf("Replica %s is lagging by %d bytes: buffering its replication stream on disk until it has caught up.", rc.name, lag)
	return true
}

// limitCheckMs is the time between two checks of all replicas.
const limitCheckMs = 200

// checkLimits checks all replicas: nothing is sent to one that has stopped reading, but the stream
// that is kept for it grows. end is the end of the stream. The driver's goroutine calls it.
func (r *Node) checkLimits(nowMs, end int64) {
	if nowMs-r.limitsAt < limitCheckMs {
		return
	}
	r.limitsAt = nowMs
	r.onDisk.expire(nowMs, max(r.eng.UsedMemory(), streamLagMax))
	keepUp := false
	r.driver.Ask(func(m *rules.Machine) { keepUp = m.KeepUp(end) })
	if keepUp {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		rc.loop.Post(func() {
			switch {
			case rc.ended:
				// The connection has ended since the Post.
			case rc.streaming && rc.cursor != nil && rc.streamHold == nil:
				rc.limitMemory()
			case rc.stuckSinceMs > 0:
				r.driver.Post(rules.PayloadStuck{Peer: rc.id, SinceMs: rc.stuckSinceMs})
			}
		})
	}
}

// fromDisk sends the part of the stream that memory no longer has, and reports whether the replica
// can continue in memory. The event loop calls it.
func (rc *replicaConn) fromDisk() bool {
	for rc.cl.Conn.PendingOut() < streamAhead {
		cursor, err := rc.r.eng.Feed.NewCursor(rc.diskOffset, feed.CursorOptions{Notify: rc.wake})
		if err == nil {
			rc.cursor, rc.diskBuf = cursor, nil
			return true
		}
		if rc.diskBuf == nil {
			rc.diskBuf = make([]byte, payloadChunk)
		}
		n, err := rc.r.onDisk.read(rc.diskBuf, rc.diskOffset)
		if err != nil {
			rc.lost()
			return false
		}
		rc.r.group.Sending(rc.diskOffset + int64(n))
		rc.send(rc.diskBuf[:n])
		rc.diskOffset += int64(n)
		rc.advanceHold(rc.diskOffset)
	}
	rc.cl.Conn.Drained(rc.pump)
	return false
}

// lost closes the connection of a replica whose stream could not be kept. The event loop calls it.
func (rc *replicaConn) lost() {
	rc.r.log.Warningf("The replication stream that a replica needs is no longer available, it needs a full resync: %s", rc.cl.Describe())
	rc.r.driver.Post(rules.StreamLost{Peer: rc.id})
	rc.cl.End()
}

// advanceHold releases the part of the stream that the replica has acknowledged. What was only sent
// may still get lost with the connection. The event loop calls it.
func (rc *replicaConn) advanceHold(sent int64) {
	if rc.streamHold != nil {
		rc.streamHold.advance(min(sent, rc.ackedUpTo))
	}
}

// releaseHold releases the stream that is kept for the replica. The event loop calls it.
func (rc *replicaConn) releaseHold() {
	rc.streamHold.release()
	rc.streamHold = nil
}

// end releases everything that the connection holds. The event loop calls it. If the replica was
// sent its whole snapshot, the stream behind it is kept for some time (streamretention.go). The
// connection may end before Drained has reported that the socket accepted the last bytes, so the
// output queue is checked, too.
func (rc *replicaConn) end() {
	rc.ended = true
	if rc.reversed != nil {
		rc.reversed.Close()
	}
	if rc.streamHold != nil && (rc.snapshotSent || rc.snapshotQueued && rc.cl.Conn.PendingOut() == 0) {
		rc.streamHold.keepWhileAway(rc.r.NowMs() + rc.r.settings.Load().timeoutMs)
		rc.streamHold = nil
	}
	rc.releaseHold()
	if rc.cursor != nil {
		rc.cursor.Close()
		rc.cursor = nil
	}
}

// Drop implements driver.Node.
func (r *Node) Drop(id rules.PeerID) {
	if rc := r.forgetPeer(id); rc != nil {
		rc.loop.Post(func() {
			rc.end()
			rc.cl.Conn.CloseAfterWrite()
		})
	}
}

// commandBytes encodes a command.
func commandBytes(args []string) []byte { return resp.AppendCommandStrings(nil, args...) }
