package repl

import (
	"slices"

	"kvorum/base/clock"
)

// PeerState is the state of a replica of this server.
type PeerState uint8

// The states of a replica, in their order.
const (
	PeerResting PeerState = iota // waiting before it may get all data again (backoff.go)
	PeerWaiting                  // waiting until the cut of a snapshot is made
	PeerTaking                   // being sent a snapshot
	PeerLoading                  // has the whole snapshot; the stream follows when it acknowledges it
	PeerOnline                   // being sent the stream
)

// Stage returns the state of a replica in the words of INFO.
//
// COMPAT: repl-stage: a replica that still loads its snapshot is not online.
func (p *Peer) Stage() string {
	switch {
	case p.State == PeerOnline:
		return "online"
	case p.State == PeerLoading, p.given && !p.eof:
		return "send_bulk"
	}
	return "wait_bgsave"
}

// keepaliveMs is the time between two empty lines to a waiting replica.
const keepaliveMs = 1000

// Peer is a replica or an observer of this server.
type Peer struct {
	ID    PeerID
	Info  PeerInfo
	State PeerState
	// Ack is the offset that the replica has applied, Synced the one up to which it has the stream
	// on disk, -1 if unknown.
	Ack, Synced int64
	AckMs       int64 // monotonic time when the replica last showed that it is there
	Old         bool  // the replica asked with SYNC, and never acknowledges

	since    int64  // when it began to wait for a snapshot
	snapshot uint64 // number of its snapshot
	from     int64  // offset of its snapshot
	given    bool   // sending the snapshot has begun
	eof      bool   // the snapshot for the replica ends with a mark and can be sent while it is made
	end      int64  // end of the stream at its last acknowledgement
	syncing  bool   // in a full synchronization: it has not loaded its data yet
	tooOld   uint64 // number of the last snapshot that the replica must not get; see PeerInfo.Fresh

	progress      progress // lag.go
	neverPromoted bool     // see SetPromotable
	member        string   // see IsMember
}

// snapshot is a snapshot for replicas that is being made.
type snapshot struct {
	number uint64
	begun  bool  // the moment that the snapshot shows has come
	offset int64 // stream offset of the moment that the snapshot shows
	filter string
}

// masterSide is the part of the machine that deals with replicas.
type masterSide struct {
	m           *Machine
	peers       []*Peer   // replicas and observers, in the order in which they came
	replicas    []*Peer   // peers without the observers
	snap        *snapshot // being made, or nil
	number      uint64    // number of the last snapshot
	failedAt    int64     // when a snapshot last failed
	pinged      int64     // when the last PING was added to the stream
	keepaliveAt int64     // when the last empty lines were sent
	tickedEnd   int64     // end of the stream at the last tick
	streamMoves bool      // the stream has moved between the last two ticks
	// idleSince is when the last replica left, -1 while there are replicas or if there never was
	// one.
	idleSince int64

	written writeTimes // lag.go
	pacing  pacing     // pace.go

	fullSyncs, partialSyncs, partialErrs int64
	trouble                              Trouble
	lost                                 []lostStream // replicas whose stream was lost, the most recent loss last
}

func (side *masterSide) init(m *Machine) { side.m, side.idleSince = m, -1 }

func (side *masterSide) find(id PeerID) *Peer {
	for _, p := range side.peers {
		if p.ID == id {
			return p
		}
	}
	return nil
}

// Errors in reply to PSYNC.
const (
	errFailoverToMaster = "-ERR PSYNC FAILOVER can't be sent to a master."
	errFailoverID       = "-ERR PSYNC FAILOVER replid must match my replid."
	errFailoverBound    = "-ERR PSYNC FAILOVER can't be sent to a member of a group with min-sync-replicas."
	errFailoverDiverged = "-ERR PSYNC FAILOVER can't be sent to a replica that has diverged."
	errFailingOver      = "-NOMASTERLINK Can't SYNC while failing over"
	errNoMasterLink     = "-NOMASTERLINK Can't SYNC while not connected with my master"
	errSnapshot         = "-ERR BGSAVE failed, replication can't continue"
)

// psync handles the request of a replica for the stream.
func (side *masterSide) psync(e Psync) {
	if side.find(e.Peer) != nil {
		return
	}
	if side.m.acceptsResignation(&e) {
		side.m.leave(func() { side.m.succeed(e) })
		return
	}
	side.m.resumeRecovery(e)
	if side.m.Recovering() {
		side.m.hold(e)
		return
	}
	side.answer(e)
}

// answer handles a request for the stream that need not wait for a recovery.
func (side *masterSide) answer(e Psync) {
	if !e.Failover || e.Info.Observer {
		side.admit(e)
		return
	}
	side.m.notice("Failover request received for replid %s.", e.ID)
	switch {
	case !side.m.IsReplica():
		side.refuse(e, errFailoverToMaster)
	case e.ID != side.m.id:
		side.refuse(e, errFailoverID)
	case side.m.hasDiverged():
		side.refuse(e, errFailoverDiverged)
	case side.m.bound.on:
		side.refuse(e, errFailoverBound)
	default:
		side.m.leave(func() { side.takeOver(e) })
	}
}

// refuse answers a request for the stream with an error.
func (side *masterSide) refuse(e Psync, text string) { side.m.do(Refuse{e.Peer, text + "\r\n"}) }

// takeOver makes this server the master, and the server that asks for this its replica.
func (side *masterSide) takeOver(e Psync) {
	if e.Info.Identifies {
		side.m.swaps++
	}
	side.m.becomeMaster()
	side.m.notice("MASTER MODE enabled (failover request from '%s')", e.Info.Client)
	side.admit(e)
}

// admit gives a replica the rest of the stream, or all data, if this server is able to do so now.
func (side *masterSide) admit(e Psync) {
	switch {
	case side.m.site.Suspended:
		side.refuse(e, errSuspended)
		return
	// COMPAT: failover-return: no such refusal while this server still waits for a replica to catch
	// up.
	case side.m.failover.state == FailoverInProgress:
		side.refuse(e, errFailingOver)
		return
	case side.m.IsReplica() && side.m.link.state != LinkConnected && !side.m.lendsTo(&e.Info), side.m.withholdsFrom(&e.Info):
		side.refuse(e, errNoMasterLink)
		return
	}
	p := &Peer{ID: e.Peer, Info: e.Info, Synced: -1, AckMs: side.m.now, Old: e.Old, since: side.m.now}
	side.m.notice("Replica %s asks for synchronization", p.Name())
	if !e.Old && side.partial(p, e) {
		return
	}
	side.full(p)
}

// partial continues a replica's stream at its end, and reports false if that is impossible.
func (side *masterSide) partial(p *Peer, e Psync) bool {
	if !side.sharesStream(p, e) || !side.inReach(p, e) {
		if e.ID != "?" {
			side.partialErrs++
		}
		return false
	}
	side.partialSyncs++
	from := e.Offset - 1
	if p.Info.PSYNC2 {
		side.m.do(Reply{p.ID, "+CONTINUE " + side.m.id + "\r\n"})
	} else {
		side.m.do(Reply{p.ID, "+CONTINUE\r\n"})
	}
	side.m.notice("Partial resynchronization request from %s accepted. Sending %d bytes of backlog starting from offset %d.",
		p.Name(), side.m.view.End-from, e.Offset)
	side.add(p)
	side.online(p, from)
	return true
}

// sharesStream reports whether a replica's stream is the beginning of this server's stream.
func (side *masterSide) sharesStream(p *Peer, e Psync) bool {
	if e.ID == side.m.id || e.ID == side.m.id2 && e.Offset <= side.m.id2To {
		return true
	}
	if p.Info.Observer && side.m.descendsFrom(e.ID, e.Offset-1) {
		return true
	}
	switch {
	case e.ID == "?":
		side.m.notice("Full resync requested by replica %s", p.Name())
	case e.ID != side.m.id2:
		side.refused(WhyReplID)
		side.m.notice("Partial resynchronization not accepted: Replication ID mismatch (Replica asked for '%s', my replication IDs are '%s' and '%s')", e.ID, side.m.id, side.m.id2)
	default:
		side.refused(WhyAhead)
		side.m.notice("Partial resynchronization not accepted: Requested offset for second ID was %d, but I can reply up to %d", e.Offset, side.m.id2To)
	}
	return false
}

// inReach reports whether the rest of a replica's stream is still recorded.
func (side *masterSide) inReach(p *Peer, e Psync) bool {
	from := e.Offset - 1
	if side.m.kept && from >= side.m.view.Start && from <= side.m.view.End {
		return true
	}
	side.m.notice("Unable to partial resync with replica %s for lack of backlog (Replica request was: %d).", p.Name(), e.Offset)
	if from > side.m.view.End {
		side.refused(WhyAhead)
		side.m.warn("Warning: replica %s tried to PSYNC with an offset that is greater than the master replication offset.", p.Name())
	} else {
		side.tooFar(p, from)
	}
	return false
}

// full gives a replica all data, and then the stream.
func (side *masterSide) full(p *Peer) {
	side.fullSyncs++
	p.eof, p.syncing = p.Info.EOF && (side.m.cfg.DisklessSync || p.Info.Filter != ""), true
	p.State = PeerWaiting
	if p.Info.Fresh {
		p.tooOld = side.number
	}
	if len(side.peers) == 0 && !side.m.kept {
		side.m.freshID()
		side.m.notice("Replication backlog created, my new replication IDs are '%s' and '%s'", side.m.id, side.m.id2)
	}
	side.keep()
	side.add(p)
	if side.mustRest(p) {
		side.beginRest(p)
		return
	}
	side.attach(p)
}

// attach gives a waiting replica the snapshot that is being made, if it fits, or begins one.
func (side *masterSide) attach(p *Peer) {
	switch s := side.snap; {
	case s == nil:
		if side.mayWait() {
			side.m.notice("Delay next BGSAVE for diskless SYNC")
			return
		}
		side.takeSnapshot()
	case s.filter != p.Info.Filter, s.number <= p.tooOld:
		side.m.notice("Can't attach the replica to the current BGSAVE. Waiting for next BGSAVE for SYNC")
	case s.begun:
		side.giveSnapshot(p)
		if !p.eof {
			side.m.notice("Waiting for end of BGSAVE for SYNC")
		}
	}
}

// add adds a replica to the list.
func (side *masterSide) add(p *Peer) {
	side.peers = append(side.peers, p)
	side.idleSince = -1
	if !p.Info.Observer {
		side.replicas = append(side.replicas, p)
		side.m.idShared = true
	}
}

// keep begins to record the stream, unless it is recorded already.
func (side *masterSide) keep() {
	if !side.m.kept {
		side.m.kept = true
		side.m.do(KeepStream{})
	}
}

// mayWait reports whether the next snapshot should wait for more replicas.
func (side *masterSide) mayWait() bool {
	if !side.m.cfg.DisklessSync || side.m.cfg.DisklessDelay == 0 || side.m.bound.on { // writes may wait for this replica
		return false
	}
	waiting, online, oldest := 0, 0, side.m.now
	for _, p := range side.peers {
		if p.counts() {
			online++
		}
		if p.State != PeerWaiting {
			continue
		}
		if !p.eof || p.Info.Urgent {
			return false
		}
		waiting++
		oldest = min(oldest, p.since)
	}
	if online < side.m.cfg.MinReplicas { // COMPAT: repl-delay: Redis refuses writes for the whole delay, too.
		return false
	}
	return side.m.now-oldest < side.m.cfg.DisklessDelay && (side.m.cfg.DisklessMax == 0 || waiting < side.m.cfg.DisklessMax)
}

// takeSnapshot begins a snapshot for the replica that has waited longest, and for all others with
// the same filter.
func (side *masterSide) takeSnapshot() {
	target := "disk"
	filter := ""
	for _, p := range side.peers {
		if p.State == PeerWaiting {
			filter = p.Info.Filter
			if p.eof {
				target = "replicas sockets"
			}
			break
		}
	}
	side.m.notice("Starting BGSAVE for SYNC with target: %s", target)
	side.number++
	side.snap = &snapshot{number: side.number, filter: filter}
	side.m.do(TakeSnapshot{side.number, filter})
}

func (side *masterSide) snapshotBegun(e SnapshotBegun) {
	s := side.snap
	if s == nil || s.number != e.Snapshot {
		return
	}
	s.begun, s.offset = true, e.Offset
	for _, p := range side.peers {
		if p.State == PeerWaiting && p.Info.Filter == s.filter && s.number > p.tooOld {
			side.giveSnapshot(p)
		}
	}
}

// giveSnapshot assigns the snapshot to a replica. Its cut must be made: +FULLRESYNC names the
// offset.
func (side *masterSide) giveSnapshot(p *Peer) {
	s := side.snap
	p.State, p.snapshot, p.from = PeerTaking, s.number, s.offset
	if !p.Old {
		side.m.do(Reply{p.ID, fullResyncLine(side.m.id, s.offset)})
	}
	if p.eof {
		side.send(p)
	}
}

// send begins to send the snapshot. Without a mark at its end the length must be sent first, so the
// snapshot must be complete then.
func (side *masterSide) send(p *Peer) {
	p.given = true
	side.m.do(GiveSnapshot{p.ID, p.snapshot, p.eof})
}

func (side *masterSide) snapshotEnded(e SnapshotEnded) {
	s := side.snap
	if s == nil || s.number != e.Snapshot {
		return
	}
	if e.OK {
		for _, p := range side.peers {
			if p.State == PeerTaking && p.snapshot == s.number && !p.given {
				side.send(p)
			}
		}
		// Replicas that come later get a new snapshot, which has less stream behind it.
		side.snap = nil
		side.m.do(FreeSnapshot{s.number})
		return
	}
	side.snap = nil
	side.m.do(FreeSnapshot{s.number})
	side.failedAt = side.m.now
	side.m.warn("SYNC failed. BGSAVE child returned an error")
	for _, p := range slices.Clone(side.peers) {
		if p.State == PeerTaking && p.snapshot == s.number || p.State == PeerWaiting && !s.begun && p.Info.Filter == s.filter {
			if p.State == PeerWaiting {
				side.m.do(Reply{p.ID, errSnapshot + "\r\n"})
			}
			side.noteLost(p)
			side.drop(p, "the snapshot could not be created")
		}
	}
}

func (side *masterSide) payloadSent(id PeerID) {
	p := side.find(id)
	if p == nil || p.State != PeerTaking {
		return
	}
	p.AckMs = side.m.now
	if p.Old || p.Info.RDBOnly {
		p.syncing = false // an old replica never acknowledges the snapshot
	}
	switch {
	case p.Info.RDBOnly:
		side.m.notice("RDB transfer completed, rdb only replica (%s) should be disconnected asap", p.Name())
		side.drop(p, "it has received what it requested")
	case p.eof:
		side.m.notice("Streamed RDB transfer with replica %s succeeded (socket). Waiting for REPLCONF ACK from replica to enable streaming", p.Name())
		p.State = PeerLoading
	default:
		side.online(p, p.from)
		side.m.notice("Synchronization with replica %s succeeded", p.Name())
	}
}

// payloadStuck drops a replica that has not read its snapshot for too long.
func (side *masterSide) payloadStuck(e PayloadStuck) {
	if p := side.find(e.Peer); p != nil && p.State == PeerTaking && side.m.now-e.SinceMs > side.m.cfg.Timeout {
		side.m.warn("Disconnecting timedout replica (full sync): %s", p.Name())
		side.drop(p, silence)
	}
}

// online sends a replica the stream from an offset on.
func (side *masterSide) online(p *Peer, from int64) {
	p.State = PeerOnline
	p.AckMs = side.m.now
	p.progress = progress{offset: from, atMs: side.m.now}
	side.m.do(Stream{p.ID, from})
}

func (side *masterSide) ack(e Ack) {
	p := side.find(e.Peer)
	if p == nil {
		return
	}
	p.AckMs = side.m.now
	p.Ack = max(p.Ack, e.Offset)
	p.Synced = max(p.Synced, e.Synced)
	p.syncing = false
	if !p.Info.Observer {
		side.m.do(AcksChanged{})
	}
	if p.State == PeerLoading {
		side.online(p, p.from)
		side.m.notice("Synchronization with replica %s succeeded", p.Name())
	}
	if p.State == PeerOnline {
		side.caughtUp(p)
		side.noteProgress(p)
		side.updatePace()
	}
	side.m.tickFailover()
}

func (side *masterSide) alive(id PeerID) {
	if p := side.find(id); p != nil {
		p.AckMs = side.m.now
	}
}

func (side *masterSide) peerGone(id PeerID) {
	r := &side.m.recovery
	r.held = slices.DeleteFunc(r.held, func(q heldRequest) bool { return q.Peer == id })
	p := side.find(id)
	if p == nil {
		return
	}
	side.m.notice("Connection with replica %s lost.", p.Name())
	side.forget(p, "connection lost")
}

// Reasons for dropping a replica.
const (
	silence   = "silent for longer than repl-timeout"
	idChanged = "the replication ID of this server has changed"
)

// drop closes the connection of a replica.
func (side *masterSide) drop(p *Peer, why string) {
	side.m.do(Drop{p.ID})
	side.m.notice("Connection with replica %s lost.", p.Name())
	side.forget(p, why)
}

// forget removes a replica from the list, and stops its snapshot if no other replica needs it.
func (side *masterSide) forget(p *Peer, why string) {
	if p.syncing {
		side.syncFailed(p, why)
	}
	side.peers = slices.DeleteFunc(side.peers, func(other *Peer) bool { return other == p })
	side.replicas = slices.DeleteFunc(side.replicas, func(other *Peer) bool { return other == p })
	side.updatePace()
	if len(side.peers) == 0 {
		side.idleSince = side.m.now
	}
	if s := side.snap; s != nil && !side.wanted(s) {
		side.snap = nil
		side.m.do(StopSnapshot{s.number})
	}
}

// wanted reports whether any replica gets this snapshot or waits for it.
func (side *masterSide) wanted(s *snapshot) bool {
	for _, p := range side.peers {
		if p.State == PeerTaking && p.snapshot == s.number || p.State == PeerWaiting && p.Info.Filter == s.filter && s.number > p.tooOld {
			return true
		}
	}
	return false
}

// dropPeers disconnects all replicas, so that they come back and ask again.
func (side *masterSide) dropPeers() {
	for len(side.peers) > 0 {
		side.drop(side.peers[0], idChanged)
	}
}

// lagging reports whether any replica has not acknowledged the whole stream.
func (side *masterSide) lagging() bool {
	return slices.ContainsFunc(side.replicas, func(p *Peer) bool { return p.State == PeerOnline && p.Ack < side.m.view.End })
}

// mayAdd reports whether this server may add commands that concern no data to the stream.
func (side *masterSide) mayAdd() bool {
	m := side.m
	return !m.IsReplica() && len(side.peers) > 0 && m.failover.state == FailoverNone && !m.atRest && !m.pausing
}

// AckAfterFsync is the argument of REPLCONF GETACK that also asks for an fsync, and for another acknowledgement after it. Redis
// and Valkey ignore the argument.
const AckAfterFsync = "F"

// askAcks asks the replicas to acknowledge at once.
func (side *masterSide) askAcks(e AskAcks) {
	switch {
	case !side.mayAdd() || len(side.replicas) == 0:
		// The stream must not grow now, or nobody would answer.
	case e.Fsync:
		side.control("REPLCONF", "GETACK", AckAfterFsync)
	default:
		side.control("REPLCONF", "GETACK", "*")
	}
}

// tick does what has become due for replicas.
func (side *masterSide) tick() {
	side.streamMoves, side.tickedEnd = side.m.view.End != side.tickedEnd, side.m.view.End
	if side.m.now-side.pinged >= side.m.cfg.PingPeriod {
		side.pinged = side.m.now
		if side.mayAdd() {
			side.control("ping")
		}
	}
	if side.m.now-side.keepaliveAt >= keepaliveMs {
		side.keepaliveAt = side.m.now
		for _, p := range side.peers {
			if p.State <= PeerWaiting || p.State == PeerTaking && !p.given {
				side.m.do(Reply{p.ID, "\n"})
			}
		}
		for _, q := range side.m.recovery.held {
			if !q.feigned {
				side.m.do(Reply{q.Peer, "\n"})
			}
		}
	}
	side.dropSilent()
	side.tickLag()
	side.tickRests()
	side.tickSnapshot()
	side.tickBacklog()
}

// dropSilent drops replicas that have been silent for too long.
func (side *masterSide) dropSilent() {
	for _, p := range slices.Clone(side.peers) {
		if !p.Old && p.State >= PeerLoading && side.m.now-p.AckMs > side.m.cfg.Timeout {
			side.m.warn("Disconnecting timedout replica (streaming sync): %s", p.Name())
			side.drop(p, silence)
		}
	}
}

// tickSnapshot begins a snapshot if replicas wait for one.
func (side *masterSide) tickSnapshot() {
	if side.snap != nil || side.failedAt > 0 && side.m.now-side.failedAt < retryMs {
		return
	}
	for _, p := range side.peers {
		if p.State == PeerWaiting {
			if !side.mayWait() {
				side.takeSnapshot()
			}
			return
		}
	}
}

// tickBacklog stops recording the stream when there has been no replica for a long time. Later
// writes are in no stream, so the history ends too.
func (side *masterSide) tickBacklog() {
	if side.m.IsReplica() || side.m.bound.on || !side.m.kept || side.idleSince < 0 || side.m.cfg.BacklogTTL == 0 || side.m.now-side.idleSince < side.m.cfg.BacklogTTL {
		return
	}
	side.m.freshID()
	side.m.kept = false
	side.m.do(ForgetStream{})
	side.m.notice("Replication backlog freed after %d seconds without connected replicas.", side.m.cfg.BacklogTTL/clock.MsPerSec)
}
