package repl

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/clock"
	"kvorum/base/lineage"
)

// A master that restarts may have less than it had: everything since its last snapshot is missing, or the tail of its AOF. Replicas
// have this part of the stream. The master takes it from the replica that has most of it, before clients change the data:
//
//	seeking    the master asks its replicas how much they have, and holds their requests for the stream
//	fetching   the master follows the replica that has most, up to the end of what this replica has; then another
//	           replica may have more
//	idle       the server is a master, answers the held requests, and lets clients write. Until one does, a replica
//	           that comes late with more of the stream leads back to seeking
//
// The server has recorded the replication IDs of its last run. Only positions on that stream count, so their offsets can be compared.
// Files without such a position are older than all of them.
//
// The replica stays a replica. The master uses that replica's connection if it can (reverse.go), and else opens one. On that, a replica
// gives the stream only while its own link is up:
//
//	replica ── PSYNC ID 901 ──► master, whose AOF ends at 500      the request is held
//	replica ◄── +CONTINUE ID ── master                             the replica takes its link for up, and gets nothing
//	replica ◄── PSYNC ID 501 ── master                             a second connection, on which the master is the replica
//	replica ── 501 to 900 ────► master                             or all data, if the backlog does not reach back to 501
//
// A replica that has not noticed the failure yet holds its link for up, too. After a power failure this may last for as
// long as repl-timeout, so a master that only waited for requests would wait in vain.
//
// COMPAT: repl-lost-end: in Redis what the files lack is lost, although replicas have it.

// CapaUrgent is the capability by which a recovering master asks for a snapshot without repl-diskless-sync-delay.
const CapaUrgent = "kvorum-urgent"

const (
	// recoverMs is how long a master waits for replicas of which it knows nothing, and for progress of the one that gives
	// the missing part.
	recoverMs = 4000
	// promotionMs is how long a master that cannot recover waits for Sentinels to replace it. They begin after six seconds.
	promotionMs = 12000
	// reconnectMs is the time within which Sentinels and replicas connect to a server that has restarted.
	reconnectMs = 1500
	// inquireMs is the time between two questions to a replica.
	inquireMs = 200
	// quietMs is how long a replica that does not tell how much it has must send nothing until it has given everything.
	quietMs = 1000
	// unknownEnd is the end of such a replica.
	unknownEnd = math.MaxInt64
)

// recoveryState is the progress of a recovery.
type recoveryState uint8

const (
	recoveryNone recoveryState = iota
	recoveryIdle
	recoverySeeking
	recoveryFetching
)

// recovery is the search for the part of the stream that the files lack.
type recovery struct {
	state     recoveryState
	last      lineage.Position // the stream of the last run; its offset is unknownEnd
	late      bool             // the recovery has been idle, so clients may have written
	successor bool             // last and sources are those of a master that has resigned (resign.go)
	changes   uint64           // View.Changes when clients were last known to have changed nothing
	sources   []source         // replicas that may have more of this history
	held      []heldRequest    // requests for the stream that are not answered yet
	end       int64            // the server has that stream up to here; -1: nothing of it
	begun     int64            // monotonic time of the first Tick, 0 before
	from      string           // name of the replica that is followed, or awaited, because it has most; "" before
	target    int64            // the replica that is followed has the stream up to here, or unknownEnd
	moved     int64            // monotonic time at which this replica last gave something, or was asked for it
	asked     int64            // monotonic time at which it was asked
	gained    bool             // a replica has given something
	deadline  int64            // monotonic time until which writes wait for the replica from to connect
}

// source is a replica that may have more of the stream than the files.
type source struct {
	name     string
	end      int64 // the replica has the stream up to here; -1: nothing is known of it; unknownEnd: it does not tell
	final    bool  // end does not change any more
	linked   bool  // the replica takes its link for up, so it gives the stream to others
	writable bool  // its clients may have changed its data
	loading  bool  // the replica is loading its files
	asked    bool  // a question has been answered, or has failed
	asking   bool  // the answer to a question has not come yet
	askedAt  int64 // monotonic time of the last question
	refuses  bool  // the replica has not given what it has more
	logged   bool  // the log says why nothing is known of the replica
	closed   bool  // the replica has not accepted the connection of the last question
	reversed bool  // its own connection has been tried
	absent   bool  // it has more, but has not connected in time
	taken    bool  // it is linked to another running master
	reported bool  // the cluster bus has told its position (outage.go)
}

// heldRequest is a request of a replica. feigned says that the replica was told that its link is up: see feignLink.
type heldRequest struct {
	Psync
	feigned bool
}

// name returns the name of the replica.
func (q *heldRequest) name() string { return (&Peer{Info: q.Info}).Name() }

// source returns the replica with a name, nil if there is none. It is valid until sources changes.
func (r *recovery) source(name string) *source {
	if i := slices.IndexFunc(r.sources, func(s source) bool { return s.name == name }); i >= 0 {
		return &r.sources[i]
	}
	return nil
}

// offsetOn returns the offset of a position that is on the stream of the last run, else -1.
func (r *recovery) offsetOn(id string, offset int64) int64 {
	if !isOnStream(lineage.Position{ID: id, Offset: offset}, r.last) {
		return -1
	}
	return offset
}

// endOf returns up to which offset the replica of a request has the stream of the last run, else -1.
func (r *recovery) endOf(q *heldRequest) int64 {
	if !q.Info.PSYNC2 {
		return -1
	}
	return r.offsetOn(q.ID, q.Offset-1)
}

// mustConnect reports whether only the replica's own connection can tell what it has.
func (s source) mustConnect() bool {
	if s.final {
		return s.refuses && s.end == unknownEnd
	}
	return s.closed
}

// staysRefused reports whether a replica has not given what it has, and its new request offers no other way to get it.
func (s *source) staysRefused(q *heldRequest) bool {
	return s.refuses && (s.reversed || !q.Info.Offer.Reversible)
}

// LastRun is what a server has recorded before its restart.
type LastRun struct {
	Position lineage.Position // its offset counts only with Stopped
	Stopped  bool             // the server has shut down in order
	Complete bool             // the files have every acknowledged write
	Empty    bool             // they have no keys
	Replicas []string         // names of its last replicas
}

// Recover lets a master that has loaded its own files fetch what they lack. It is called before the first event, and after Restore if
// the files name a position.
func (m *Machine) Recover(view View, run LastRun) {
	m.view = view
	m.lastRun = run
	r := recovery{state: recoveryIdle, last: run.Position, changes: view.Changes}
	r.last.Offset = unknownEnd
	r.end = r.offsetOn(m.id2, m.id2To-1)
	switch {
	case m.IsReplica() || !run.Position.Known():
		return
	case run.Empty && r.end < 0 && !m.cfg.KeepOverEmpty: // a restart is meant to empty this cache
		return
	case run.Stopped && (run.Complete || r.end >= run.Position.Offset):
		return
	case run.Complete && r.end < 0: // a replica could have less
		return
	}

	for _, name := range run.Replicas {
		r.sources = append(r.sources, source{name: name, end: -1, askedAt: -inquireMs})
	}
	m.recovery = r
	if len(r.sources) > 0 || m.needsStandbys() {
		m.recovery.state = recoverySeeking
		m.do(PauseWrites{})
	}
}

// resumeRecovery begins to seek again if a replica comes late with more of the last run's stream, and no client has written yet.
func (m *Machine) resumeRecovery(e Psync) {
	r := &m.recovery
	if r.state != recoveryIdle || m.view.Changes != r.changes {
		return
	}
	q := heldRequest{Psync: e}
	if s := r.source(q.name()); s != nil && s.staysRefused(&q) {
		return
	}
	serves := !e.Info.Observer && e.Info.Port != 0
	leaving := m.atRest || m.pausing
	if serves && !leaving && r.offsetOn(e.ID, e.Offset-1) > r.end {
		r.state, r.late = recoverySeeking, true
		m.do(PauseWrites{})
	}
}

// Recovering reports whether the server looks for the part of its stream that its files lack. If it is a replica meanwhile, then only
// until it has this part.
func (m *Machine) Recovering() bool { return m.recovery.state > recoveryIdle }

// RecoveryResync reports whether a recovery is a full resync at present, and up to which offset its source has the stream.
func (m *Machine) RecoveryResync() (target int64, running bool) {
	transfers := m.link.state == LinkPayload || m.link.state == LinkTransfer
	return m.recovery.target, m.recovery.state == recoveryFetching && (transfers || m.dropped)
}

// Outdated reports whether a recovery is about to replace the data: a replica has more, or the first question to it is still open.
// One that accepts no connections gets the time to connect by itself.
func (m *Machine) Outdated() bool {
	r := &m.recovery
	return m.Recovering() && slices.ContainsFunc(r.sources, func(s source) bool {
		open := !s.asked && !s.final
		reconnects := s.mustConnect() && m.now < r.begun+reconnectMs
		return open || reconnects || (s.end > r.end && !s.refuses)
	})
}

// tickRecovery continues a recovery.
func (m *Machine) tickRecovery() {
	r := &m.recovery
	switch {
	case !m.Recovering() || m.atRest:
		// There is no recovery, or the server is about to stop.
	case r.state == recoverySeeking:
		if r.begun == 0 {
			r.begun = m.now
			m.notice("The data files may lack the last writes of this master. Writes are paused until the replicas have reported their offsets.")
		}
		m.inquire()
		m.seek()
	default:
		m.inquireUnasked()
		m.watchFetch()
	}
}

// inquire asks the replicas how much of the stream they have.
func (m *Machine) inquire() {
	for i := range m.recovery.sources {
		if s := &m.recovery.sources[i]; !s.asked || !s.final {
			m.ask(s)
		}
	}
}

// inquireUnasked asks the replicas that have connected during a fetch. When their turn comes, it is known whether they can be reached.
func (m *Machine) inquireUnasked() {
	for i := range m.recovery.sources {
		if s := &m.recovery.sources[i]; !s.asked {
			m.ask(s)
		}
	}
}

func (m *Machine) ask(s *source) {
	host, port := splitName(s.name)
	if s.asking || port == 0 || m.now-s.askedAt < inquireMs {
		return
	}
	s.asking, s.askedAt = true, m.now
	m.do(AskReplica{s.name, host, port})
}

// replicaAnswered handles the answer of a replica. If its link was up it may still have executed what had come before the failure,
// so its end is final when two answers name the same one.
func (m *Machine) replicaAnswered(e ReplicaAnswered) {
	r := &m.recovery
	s := r.source(e.Name)
	if s == nil {
		return
	}
	s.asking, s.asked, s.loading, s.closed = false, true, e.Loading, e.Closed
	s.writable = s.writable || e.Writable
	switch {
	case s.final, s.loading, s.taken:
		// The replica's end is settled, cannot be known yet, or belongs to another master.
	case e.Self:
		// A successor finds itself among the replicas of the master that has resigned. Any other server has been restarted at
		// its replica's former address. That replica is elsewhere now, and must get the time to connect.
		s.final = r.successor
	case e.OtherMaster != "":
		// Nothing is lost there: this server has started from a copy or a backup of that master's directory.
		m.notice("Replica %s is linked to a running master at %s. This server recovers nothing from it, unless it connects here.", s.name, e.OtherMaster)
		s.end, s.linked, s.taken = -1, false, true
	case e.Refused:
		m.notice("Replica %s does not report its replication offset (%s). Requesting the replication stream from it instead.", s.name, e.Reason)
		s.end, s.final, s.linked = unknownEnd, true, true
	case e.Reason != "":
		if !s.logged {
			m.notice("Replica %s is unreachable (%s). Writes are paused for it, for at most %d seconds.", s.name, e.Reason, recoverMs/clock.MsPerSec)
		}
		s.logged = true
	case r.offsetOn(e.ID, e.End) >= 0:
		s.final = !e.Linked || e.End == s.end
		s.end, s.linked = e.End, e.Linked
	}
}

// hold keeps a replica's request for the stream until the recovery is over.
func (m *Machine) hold(e Psync) {
	r := &m.recovery
	q := heldRequest{Psync: e}
	if e.Info.Observer { // it may have more of the stream, but serves nobody
		r.held = append(r.held, q)
		return
	}
	s := r.source(q.name())
	if s == nil {
		r.sources = append(r.sources, source{name: q.name()})
		s = &r.sources[len(r.sources)-1]
	}
	r.held = append(r.held, q)

	s.end, s.final = -1, true
	s.linked, s.taken, s.absent = false, false, false
	for i := range r.held { // replicas behind one NAT have the same name
		if other := &r.held[i]; other.name() == s.name {
			s.end = max(s.end, r.endOf(other))
		}
	}
	s.refuses, s.writable = s.staysRefused(&q), s.writable || q.Info.Offer.Writable
	if s.closed { // it may only have been down
		s.asked, s.closed = false, false
	}

	if r.state != recoveryFetching || r.from != s.name {
		return
	}
	r.target = s.end
	m.feignLink(&r.held[len(r.held)-1])
	untried := q.Info.Offer.Reversible && !s.reversed
	if untried && m.link.state < LinkPayload { // this server's own connection may never work
		r.moved, r.asked = m.now, m.now
		m.hangup()
		m.connect()
	}
}

// seek follows the replica that has most of the stream beyond what this server has. If none has more, or if a client has
// written since the start, the recovery ends.
func (m *Machine) seek() {
	awaitsStandbys := m.addStandbySources()
	r := &m.recovery
	best, known, loading := r.best(), true, false
	for i := range r.sources {
		s := &r.sources[i]
		known = known && s.final
		loading = loading || (s.loading && !s.final)
	}
	early := m.now < r.begun+recoverMs
	switch {
	case r.late && m.view.Changes != r.changes: // a write has slipped in before the pause
		m.endRecovery("a client's write")
		m.cancelRecovery()
	case awaitsStandbys:
		// A standby may still report more of the stream.
	case !known && early, loading && m.now < r.begun+m.cfg.Timeout:
		// A replica whose end is not final, or that still loads, may have more.
	case best == nil && early && slices.ContainsFunc(r.sources, source.mustConnect):
		// A replica may still connect, and only that would show what it has.
	case best == nil && m.awaitsPromotion():
		// Sentinels may still promote a replica that withholds what it has.
	case best == nil:
		m.endRecovery("")
	case best.linked || slices.ContainsFunc(r.held, func(q heldRequest) bool { return q.name() == best.name }):
		m.fetch(best)
	case early:
		// The best replica may still connect before a warning is warranted.
	case r.from != best.name:
		r.from, r.deadline = best.name, m.now+m.cfg.Timeout
		m.warn("Replica %s has %s that the data files lack, but has not connected to this server yet. Writes are paused "+
			"for it, for at most %d seconds. REPLICAOF NO ONE ends the wait and discards these changes.", best.name, r.lacks(best), m.cfg.Timeout/clock.MsPerSec)
	case m.now >= r.deadline:
		m.giveUp(best, "it has not connected to this server")
		best.end, best.refuses, best.absent = -1, false, true // it may still come
	}
}

// best returns the replica to ask next, nil if none has more than this server.
func (r *recovery) best() (best *source) {
	for i := range r.sources {
		if s := &r.sources[i]; s.end > r.end && !s.refuses && s.isBetterThan(best) {
			best = s
		}
	}
	return best
}

// isWithheld reports whether a replica has not given what it has more than this server.
func (r *recovery) isWithheld() bool {
	return slices.ContainsFunc(r.sources, func(s source) bool { return s.refuses && s.end > r.end })
}

// awaitsPromotion reports whether Sentinels get time to promote a replica that refuses to give what it has more. The end of the
// recovery would overwrite that replica at once.
func (m *Machine) awaitsPromotion() bool {
	r := &m.recovery
	limit := int64(reconnectMs)
	if m.view.Subscribed {
		limit = promotionMs
	}
	return r.isWithheld() && m.now < r.begun+limit
}

// isBetterThan reports whether s is asked before other, which may be nil. A writable replica comes last: by then a partial resync is
// likely, which brings none of its own changes.
func (s *source) isBetterThan(other *source) bool {
	switch {
	case other == nil:
		return true
	case s.writable != other.writable:
		return other.writable
	}
	return s.end > other.end
}

// lacks says for the log what a replica has more than this server.
func (r *recovery) lacks(s *source) string {
	if s.end == unknownEnd || r.end < 0 {
		return "writes"
	}
	return size(s.end-r.end) + " of writes"
}

// fetch follows a replica.
func (m *Machine) fetch(s *source) {
	r := &m.recovery
	r.state, r.from, r.target = recoveryFetching, s.name, s.end
	r.moved, r.asked = m.now, m.now
	if s.end != unknownEnd {
		m.notice("Replica %s has %s that the data files lack. Recovering them from it. To roll a master and its replicas back to a "+
			"backup, use kvorum restore.", s.name, r.lacks(s))
	}
	for i := range r.held {
		if q := &r.held[i]; q.name() == s.name {
			m.feignLink(q)
		}
	}
	host, port := splitName(s.name)
	m.becomeReplica(host, port)
	m.connect()
}

// feignLink tells a replica of the history that its link is up. From now on it must be sent nothing, not even an empty
// line, because it counts the bytes. A connection that can be reversed is kept for that.
func (m *Machine) feignLink(q *heldRequest) {
	if m.recovery.offsetOn(q.ID, q.Offset-1) >= 0 && !q.feigned && !q.Info.Offer.Reversible {
		q.feigned = true
		m.do(Reply{q.Peer, "+CONTINUE " + q.ID + "\r\n"})
	}
}

// recoveryAuth returns the AUTH request of a master without masterauth for a replica that wants a password; else nil. The master tries
// its own password, but only with a replica that has just shown that it knows it.
func (m *Machine) recoveryAuth(pingReply string) []string {
	r := &m.recovery
	knows := slices.ContainsFunc(r.held, func(q heldRequest) bool { return q.name() == r.from && q.Info.Default })
	if !knows || m.cfg.OwnPassword == "" || !strings.HasPrefix(pingReply, "-NOAUTH") {
		return nil
	}
	return []string{"AUTH", m.cfg.OwnPassword}
}

// takesAnswer reports whether the answer of a replica to PSYNC promises the missing part of the history, or all data of
// this history. If not, the replica is asked again if it has only not heard yet that its link is up.
func (m *Machine) takesAnswer(line string) bool {
	r, f := &m.recovery, append(strings.Fields(line), "", "", "")
	offset, _ := strconv.ParseInt(f[2], 10, 64)
	switch {
	case f[0] == "+CONTINUE" && r.last.Continues(f[1]):
		return true
	case f[0] == "+FULLRESYNC" && r.offsetOn(f[1], offset) > r.end:
		m.warn("The backlog of replica %s does not reach back to the data files. Starting a full resync from it; writes are paused until "+
			"it completes. REPLICAOF NO ONE ends the wait and discards what the files lack.", r.from)
		return true
	case f[0] == "+FULLRESYNC" && r.offsetOn(f[1], offset) >= 0:
		r.source(r.from).end, r.target = offset, offset // the replica has no more than the files
	case f[0] == "-NOAUTH" && m.cfg.OwnPassword != "": // recoveryAuth needs the replica to connect first
	case !isTransient(line):
		r.moved = m.now - recoverMs
	}
	m.fail(line)
	return false
}

// isTransient reports whether a replica that has refused the stream with an error will soon give it.
func isTransient(reply string) bool {
	code, _, _ := strings.Cut(reply, " ")
	return code == "-NOMASTERLINK" || code == "-MASTERDOWN" || code == "-LOADING"
}

// watchFetch ends the link when the replica has given everything, or nothing for a while. While all data are on their way
// only repl-timeout counts.
func (m *Machine) watchFetch() {
	r, l := &m.recovery, &m.link
	switch {
	case l.synced && m.view.End > r.end:
		r.end, r.moved, r.gained = m.view.End, m.now, true
	case l.state == LinkPayload || l.state == LinkTransfer:
		r.moved = m.now
	case l.state == LinkPsync && l.heard-l.tried > keepaliveMs: // the replica sends empty lines while it delays its snapshot
		r.moved = max(r.moved, l.heard)
	}
	switch s := r.source(r.from); {
	case r.end >= r.target && !m.dropped:
		// The replica has given everything.
	case r.target == unknownEnd && l.state == LinkConnected && m.now-max(r.moved, l.upSince) >= quietMs:
		s.end = r.end
	case m.now-r.moved < recoverMs && !m.hasHadItsChance(s):
		return
	case m.dropped:
		m.leave(m.fetchElsewhere)
		return
	default:
		m.giveUp(s, l.reason)
	}
	m.leave(m.endFetch)
}

// hasHadItsChance reports whether a replica has failed before it gave anything, and the time that all replicas share is over. So a
// restart takes no longer with ten unreachable replicas than with one.
func (m *Machine) hasHadItsChance(s *source) bool {
	r, l := &m.recovery, &m.link
	if m.dropped || m.now < r.begun+recoverMs || r.moved > r.asked {
		return false
	}
	refused := l.state == LinkConnect && !isTransient(l.reason)
	hopeless := l.state == LinkConnecting && s.closed && !l.reversed
	return refused || hopeless
}

// fetchElsewhere goes on after the loaded data were dropped for a full resync that has failed. That happens only if the disk cannot
// stage it. An empty master would overwrite its files, so the replicas are tried in turn, without a limit.
func (m *Machine) fetchElsewhere() {
	r := &m.recovery
	if !m.dropped { // the payload has arrived after all
		m.endFetch()
		return
	}
	m.warn("The full resync from replica %s has failed, and the loaded data had made room for it. This server keeps trying its replicas. "+
		"To load its own files instead, kill it and start it again.", r.from)
	next := r.source(r.from)
	next.refuses = true
	if r.best() == nil {
		for i := range r.sources {
			r.sources[i].refuses = false
		}
	}
	m.fetch(cmp.Or(r.best(), next))
}

// endFetch makes the server a master again, and checks whether another replica has more.
func (m *Machine) endFetch() {
	r := &m.recovery
	if m.link.synced {
		r.gained = r.gained || m.view.End > r.end
		r.end = m.view.End
	}
	m.hangup()
	m.resumeID() // the replica may have refused before the master named the old replication ID
	m.becomeMaster()
	r.state, r.changes = recoverySeeking, m.view.Changes
	m.seek()
}

// giveUp records that a replica does not give what it may have more than the files.
func (m *Machine) giveUp(s *source, why string) {
	s.refuses = true
	if why == "" {
		why = "it does not answer"
	}
	advice := ""
	if !s.reversed {
		advice = " To prevent this, the server must be able to connect to its replicas and to authenticate there with masteruser and masterauth."
	}
	m.warn("Replica %s may have %s that the data files lack, which this server could not recover (%s). If no other replica has them, they "+
		"are lost, except for its diverged-* files.%s", s.name, m.recovery.lacks(s), why, advice)
}

// endRecovery answers the held requests and lets clients write. Replicas whose link was feigned come back at once.
// cancelledBy is what has cut the recovery short, else "".
func (m *Machine) endRecovery(cancelledBy string) {
	r := &m.recovery
	held := r.held
	r.state, r.held, r.from, r.changes = recoveryIdle, nil, "", m.view.Changes
	m.logOutcome(cancelledBy)
	for _, q := range held {
		if q.feigned {
			m.do(Drop{q.Peer})
		} else {
			m.master.answer(q.Psync)
		}
	}
	m.do(ResumeWrites{})
}

// logOutcome says how the recovery has ended.
func (m *Machine) logOutcome(cancelledBy string) {
	r := &m.recovery
	serves := "the data of its own files"
	if r.gained {
		serves = "what it has recovered"
	}
	rest := fmt.Sprintf("This master serves %s, up to offset %d.", serves, m.view.End)
	unheard := slices.ContainsFunc(r.sources, func(s source) bool { return s.absent || (!s.final && !s.taken) })

	switch {
	case cancelledBy != "":
		m.warn("Recovery from the replicas was cancelled by %s. %s", cancelledBy, rest)
	case r.isWithheld():
		m.warn("Recovery from the replicas failed: a replica may have later writes. %s", rest)
	case unheard:
		m.warn("Recovery from the replicas ended without the data of some, which may have later writes. %s", rest)
	default:
		m.notice("Recovery from the replicas finished. %s", rest)
	}
}

// cancelRecovery ends a recovery because the server gets another role. Replicas have to ask again.
func (m *Machine) cancelRecovery() {
	if !m.Recovering() {
		m.recovery = recovery{}
		return
	}
	m.notice("Recovery from the replicas was cancelled: this server has been given its role.")
	for _, q := range m.recovery.held {
		if q.feigned {
			m.do(Drop{q.Peer})
		} else {
			m.do(Refuse{q.Peer, errNoMasterLink + "\r\n"})
		}
	}
	if m.IsReplica() {
		m.resumeID()
	}
	m.recovery = recovery{}
	m.do(ResumeWrites{})
}

// splitName returns the address in the name of a replica. The port is 0 if the replica has not told it.
func splitName(name string) (host string, port int) {
	colon := strings.LastIndexByte(name, ':')
	port, err := strconv.Atoi(name[colon+1:])
	if err != nil {
		port = 0
	}
	return name[:max(colon, 0)], port
}
