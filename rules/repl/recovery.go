package repl

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/clock"
)

// A master whose machine has failed may lack the end of its log: with appendfsync everysec the last second, which
// WAIT may have confirmed. Replicas have this part of the stream. After such a start the master takes it from the
// replica that has most of it, before clients change the data:
//
//	seeking    the master asks its replicas how much they have, and holds their requests for the stream
//	fetching   the master follows the replica that has most, up to the end of what this replica has; then another
//	           replica may have more
//	none       the server is a master, answers the held requests, and lets clients write
//
// The replica stays a replica. Real servers give the stream only while their own link is up:
//
//	replica ── PSYNC ID 901 ──► master, whose log ends at 500      the request is held
//	replica ◄── +CONTINUE ID ── master                             the replica takes its link for up, and gets nothing
//	replica ◄── PSYNC ID 501 ── master                             a second connection, on which the master is the replica
//	replica ── 501 to 900 ────► master                             or all data, if the backlog does not reach back to 501
//
// A replica that has not noticed the failure yet holds its link for up, too. After a power failure this may last for as
// long as repl-timeout, so a master that only waited for requests would wait in vain.
//
// COMPAT: repl-lost-end: in Redis what the log lacks is lost, although replicas have it.

const (
	// recoverMs is how long a master waits for replicas of which it knows nothing, and for progress of the one that gives
	// the missing part.
	recoverMs = 4000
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
	recoverySeeking
	recoveryFetching
)

// recovery is the search for the lost end of the log.
type recovery struct {
	state    recoveryState
	id       string        // ID of the history that the log continues
	sources  []source      // replicas that may have more of this history
	held     []heldRequest // requests for the stream that are not answered yet
	end      int64         // end of the stream at the last look
	begun    int64         // monotonic time of the first Tick, 0 before
	from     string        // name of the replica that is followed, or awaited, because it has most; "" before
	target   int64         // the replica that is followed has the history up to here, or unknownEnd
	moved    int64         // monotonic time at which this replica last gave something, or was asked for it
	deadline int64         // monotonic time until which writes wait for the replica from to connect
}

// source is a replica that may have more of the history than the log.
type source struct {
	name    string
	end     int64 // the replica has the history up to here; -1: nothing is known of it; unknownEnd: it does not tell
	final   bool  // end does not change any more
	linked  bool  // the replica takes its link for up, so it gives the stream to others
	asking  bool  // the answer to a question has not come yet
	askedAt int64 // monotonic time of the last question
	refuses bool  // the replica has not given what it has more
	told    bool  // the log says that the replica cannot be reached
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

// beginRecovery lets the server look for the lost end of its log, which ends at an offset of history id. replicas are
// the names of those that were connected when the server ended.
func (m *Machine) beginRecovery(id string, offset int64, replicas []string) {
	r := &m.recovery
	*r = recovery{state: recoverySeeking, id: id, end: offset}
	for _, name := range replicas {
		r.sources = append(r.sources, source{name: name, end: -1, askedAt: -inquireMs})
	}
	m.do(PauseWrites{})
}

// Recovering reports whether the server looks for the lost end of its log. If it is a replica meanwhile, then only
// until it has this part.
func (m *Machine) Recovering() bool { return m.recovery.state != recoveryNone }

// tickRecovery continues a recovery.
func (m *Machine) tickRecovery() {
	r := &m.recovery
	switch {
	case r.state == recoveryNone || m.atRest:
	case r.state == recoverySeeking:
		if r.begun == 0 {
			r.begun = m.now
			m.notice("Unclean shutdown detected: the tail of the AOF may be missing. Writes are paused until the replicas have reported their offsets.")
		}
		m.inquire()
		m.seek()
	default:
		m.watchFetch()
	}
}

// inquire asks the replicas how much of the history they have.
func (m *Machine) inquire() {
	for i := range m.recovery.sources {
		s := &m.recovery.sources[i]
		host, port := splitName(s.name)
		if s.final || s.asking || port == 0 || m.now-s.askedAt < inquireMs {
			continue
		}
		s.asking, s.askedAt = true, m.now
		m.do(AskReplica{s.name, host, port})
	}
}

// told handles the answer of a replica. If its link was up it may still have executed what had come before the failure,
// so its end is final when two answers name the same one.
func (m *Machine) told(e Told) {
	r := &m.recovery
	s := r.source(e.Name)
	if s == nil {
		return
	}
	s.asking = false
	switch {
	case s.final:
	case e.Refused:
		m.notice("Replica %s does not report its replication offset (%s). Requesting the replication stream from it instead.", s.name, e.Reason)
		s.end, s.final, s.linked = unknownEnd, true, true
	case e.Reason != "":
		if !s.told {
			m.notice("Replica %s is unreachable (%s). Writes are paused for it, for at most %d seconds.", s.name, e.Reason, recoverMs/clock.MsPerSec)
		}
		s.told = true
	case e.ID == r.id:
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
	s.end, s.final, s.linked = -1, true, false
	if e.ID == r.id && e.Info.PSYNC2 {
		s.end = e.Offset - 1
	}
	if r.state == recoveryFetching && r.from == s.name {
		r.target = s.end
		m.feignLink(&q)
	}
	r.held = append(r.held, q)
}

// seek follows the replica that has most of the history behind the end of the log. If none has more, or if the data have
// changed since the start, the recovery ends.
func (m *Machine) seek() {
	r := &m.recovery
	var best *source
	known := true
	for i := range r.sources {
		s := &r.sources[i]
		known = known && s.final
		if s.end > m.view.End && !s.refuses && (best == nil || s.end > best.end) {
			best = s
		}
	}
	early := m.now < r.begun+recoverMs
	switch {
	case !known && early:
	case best == nil || m.view.End != r.end:
		m.endRecovery()
	case best.linked || slices.ContainsFunc(r.held, func(q heldRequest) bool { return q.name() == best.name }):
		m.fetch(best)
	case early:
	case r.from != best.name:
		r.from, r.deadline = best.name, m.now+m.cfg.Timeout
		m.warn("Replica %s has %s of the replication stream that the AOF lacks, but has not connected to this server yet. Writes are paused "+
			"for it, for at most %d seconds. REPLICAOF NO ONE ends the wait and discards these changes.", best.name, size(best.end-m.view.End), m.cfg.Timeout/clock.MsPerSec)
	case m.now >= r.deadline:
		m.giveUp(best, "it has not connected to this server")
	}
}

// fetch follows a replica.
func (m *Machine) fetch(s *source) {
	r := &m.recovery
	r.state, r.from, r.target, r.moved = recoveryFetching, s.name, s.end, m.now
	if s.end != unknownEnd {
		m.notice("Replica %s has %s of the replication stream that the AOF lacks. Recovering the missing tail from it.", s.name, size(s.end-m.view.End))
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
// line, because it counts the bytes.
func (m *Machine) feignLink(q *heldRequest) {
	if q.ID == m.recovery.id && !q.feigned {
		q.feigned = true
		m.do(Reply{q.Peer, "+CONTINUE " + m.recovery.id + "\r\n"})
	}
}

// takesAnswer reports whether the answer of a replica to PSYNC promises the missing part of the history, or all data of
// this history. If not, the replica is asked again if it has only not heard yet that its link is up.
func (m *Machine) takesAnswer(line string) bool {
	r, f := &m.recovery, append(strings.Fields(line), "", "", "")
	offset, _ := strconv.ParseInt(f[2], 10, 64)
	switch {
	case f[1] == r.id && f[0] == "+CONTINUE":
		return true
	case f[1] == r.id && f[0] == "+FULLRESYNC" && offset > m.view.End:
		m.warn("The backlog of replica %s does not reach back to the end of the AOF. Starting a full resync from it; writes are paused until "+
			"it completes. REPLICAOF NO ONE ends the wait and discards what the AOF lacks.", r.from)
		return true
	case f[1] == r.id && f[0] == "+FULLRESYNC":
		r.source(r.from).end, r.target = offset, offset // the replica has no more than the log
	case f[0] != "-NOMASTERLINK" && f[0] != "-MASTERDOWN" && f[0] != "-LOADING":
		r.moved = m.now - recoverMs
	}
	m.fail(line)
	return false
}

// watchFetch ends the link when the replica has given everything, or nothing for a while. While all data are on their way
// only repl-timeout counts. If the data of the log had to make room for them, there is no way back.
func (m *Machine) watchFetch() {
	r, l := &m.recovery, &m.link
	if m.view.End > r.end || l.state == LinkPayload || l.state == LinkTransfer {
		r.end, r.moved = m.view.End, m.now
	}
	switch s := r.source(r.from); {
	case m.view.End >= r.target:
	case r.target == unknownEnd && l.state == LinkConnected && m.now-max(r.moved, l.upSince) >= quietMs:
		s.end = m.view.End
	case m.now-r.moved < recoverMs || m.dropped:
		return
	default:
		m.giveUp(s, l.reason)
	}
	m.leave(m.endFetch)
}

// endFetch makes the server a master again, and looks whether another replica has more.
func (m *Machine) endFetch() {
	m.hangup()
	m.resumeID() // the replica may have refused before the master named the old history
	m.becomeMaster()
	m.recovery.end, m.recovery.state = m.view.End, recoverySeeking
	m.seek()
}

// giveUp records that a replica does not give what it may have more than the log.
func (m *Machine) giveUp(s *source, why string) {
	s.refuses = true
	if why == "" {
		why = "it does not answer"
	}
	more := "writes that the AOF lacks"
	if s.end != unknownEnd {
		more = size(s.end-m.view.End) + " of " + more
	}
	m.warn("Replica %s may have %s, which this server could not recover (%s). If no other replica has these changes, they are lost. To "+
		"prevent this, the server must be able to connect to its replicas and to authenticate there with masteruser and masterauth.", s.name, more, why)
}

// endRecovery answers the held requests and lets clients write. Replicas whose link was feigned come back at once.
func (m *Machine) endRecovery() {
	held := m.recovery.held
	m.recovery = recovery{}
	m.notice("AOF tail recovery finished: the replication stream ends at offset %d.", m.view.End)
	for _, q := range held {
		if q.feigned {
			m.do(Drop{q.Peer})
		} else {
			m.master.psync(q.Psync)
		}
	}
	m.do(ResumeWrites{})
}

// cancelRecovery ends a recovery because the server gets another role. Replicas have to ask again.
func (m *Machine) cancelRecovery() {
	if !m.Recovering() {
		return
	}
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
