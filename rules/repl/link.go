package repl

import (
	"strconv"
	"strings"

	"kvorum/base/clock"
)

// LinkState is the state of the link to the master.
type LinkState uint8

// The states of a link, in their order.
const (
	LinkNone       LinkState = iota // the server has no master
	LinkConnect                     // the link must be connected
	LinkConnecting                  // the connection is being made (Dial)
	LinkPing                        // waiting for the reply to PING
	LinkHandshake                   // waiting for the replies to AUTH and REPLCONF
	LinkPsync                       // waiting for the reply to PSYNC
	LinkPayload                     // waiting for the line before the payload
	LinkTransfer                    // the payload is being received or loaded
	LinkConnected                   // the stream is being applied
)

// String returns the state in the words of ROLE.
func (s LinkState) String() string {
	switch s {
	case LinkNone:
		return "none"
	case LinkConnect:
		return "connect"
	case LinkConnecting:
		return "connecting"
	case LinkPing, LinkHandshake, LinkPsync:
		return "handshake"
	case LinkPayload, LinkTransfer:
		return "sync"
	case LinkConnected:
		return "connected"
	}
	return "unknown"
}

const (
	// retryMs is the time between two attempts to reach the master.
	//
	// COMPAT: repl-retry: the time is the same whatever made the last attempt fail.
	retryMs = 1000
	// quickRetryMs replaces it for a moment: see nextAttempt.
	quickRetryMs = 100
	// emptyRetryMs is the time between two requests to a master that has lost its data.
	emptyRetryMs = 10_000
	// ackMs is the time between two acknowledgements. Others that answer REPLCONF GETACK may come between them.
	ackMs = 1000
)

// ValkeyVersion is the version that a replica tells its master. Only Valkey wants to know it: from 9.0
// on it sends hashes with TTLs on fields only to a replica that can read them.
const ValkeyVersion = "9.1.0"

// step is a request of the handshake whose reply has not come yet.
type step uint8

const (
	stepAuth step = iota
	stepPort
	stepIP
	stepVersion
	stepCapa
	stepNodeID
)

// masterLink is the state of the link to the master, and what is known about the master's data.
type masterLink struct {
	host  string
	port  int
	state LinkState
	steps []step // requests without reply in LinkHandshake, in their order
	ended bool   // the connection has ended because of EndLink; state is what it was before
	// reversed: the replica has opened the present connection, and its master recovers over it (reverse.go).
	reversed bool

	peer       *introduction // what the server has said about itself in the last handshake; nil: nothing
	expects    string        // dataset ID of the master that was at this address; "": any server will do
	watched    bool          // Sentinels monitored this server when the link last worked
	remembered bool          // the master's address comes from the record, and has not worked since the start
	elsewhere  bool          // see Resync

	// cached: the data are the state of their history (Machine.id) at the end of the stream, so a
	// master may continue the stream there.
	cached bool
	// advancing: the data are being replaced by a later state of their own history.
	advancing bool
	// ownData: the data are from the time when this server was a master.
	ownData bool
	// synced: the present master has sent data or stream before.
	synced bool
	// keepOverEmpty: an empty master does not replace the data: see RefusesEmpty.
	keepOverEmpty bool
	stopped       bool   // the master has data that this replica cannot have, because of its settings
	valkey        bool   // the master has accepted REPLCONF version, as only Valkey does
	withoutPsync  bool   // the master does not know PSYNC, and so no acknowledgements
	id            string // replication ID of the payload
	offset        int64  // offset of the payload
	eof           bool   // the payload ends with a mark

	heard     int64  // when the master last sent something; all times are monotonic milliseconds
	acked     int64  // when the last acknowledgement was sent
	tried     int64  // when the last attempt to connect began
	downSince int64  // when the link was last lost, 0 if it never was up
	upSince   int64  // when the link last became LinkConnected
	delayMs   int64  // least wait before the next attempt, if longer than retryMs
	backoffMs int64  // last wait of backOff, 0 before the first one
	downMs    int64  // total time without link before downSince
	attempts  int    // attempts to connect since the link was last lost
	dialed    int    // attempts to connect to the present master
	reason    string // why the last attempt or link failed
	why       string // why the master last sent all data: WhyNew ...; "" if it has not
}

// connect begins an attempt to connect to the master.
func (m *Machine) connect() {
	if m.site.Suspended {
		return
	}
	m.notice("Connecting to MASTER %s:%d", m.link.host, m.link.port)
	m.dial()
}

// reconnect begins an attempt at once after the link was lost.
func (m *Machine) reconnect() {
	m.notice("Reconnecting to MASTER %s:%d", m.link.host, m.link.port)
	m.dial()
}

func (m *Machine) dial() {
	l := &m.link
	m.notice("MASTER <-> REPLICA sync started")
	l.state = LinkConnecting
	l.attempts++
	l.dialed++
	l.heard, l.tried, l.delayMs = m.now, m.now, 0
	l.reversed = m.reverse()
	if !l.reversed {
		m.do(Dial{l.host, l.port})
	}
}

// hangup closes the connection to the master, or ends an attempt to connect.
func (m *Machine) hangup() {
	if m.link.state > LinkConnect && !m.link.ended {
		m.do(Hangup{})
	}
	if m.link.state == LinkConnected {
		m.link.lost(m.now)
	}
	if m.link.state != LinkNone {
		m.link.state = LinkConnect
	}
	m.link.steps, m.link.ended = nil, false
}

// leave ends the link to the master, which the server is about to leave, and calls next when the link has ended. Only
// then the machine sees where the stream ends. Without a link, leave calls next at once.
func (m *Machine) leave(next func()) {
	if m.link.state <= LinkConnect {
		next()
		return
	}
	m.next = next
	m.do(EndLink{})
}

// linkEnded continues what leave has begun. A payload that is completely loaded replaces the old data first: if a replica
// is promoted because its master is gone, it must not return to the older data, or to no data, from before the
// synchronization.
func (m *Machine) linkEnded(e LinkEnded) {
	m.link.ended = true
	if e.Payload.Dropped {
		m.dataDropped()
	}
	if !e.Payload.OK || !m.loaded(e.Payload) {
		m.goOn()
	}
}

// goOn does what leave has put off.
func (m *Machine) goOn() {
	next := m.next
	m.next = nil
	next()
}

// lost records that a working link has ended.
func (l *masterLink) lost(nowMs int64) {
	l.downSince, l.attempts = nowMs, 0
	l.endBackoff(nowMs)
}

// fail ends an attempt to synchronize. Tick begins the next one later.
func (m *Machine) fail(reason string) {
	m.hangup()
	m.link.reason = reason
	m.link.tried = m.now
}

func (m *Machine) linkUp() {
	if m.link.state != LinkConnecting {
		return
	}
	m.notice("Non blocking connect for SYNC fired the event.")
	m.link.state = LinkPing
	m.link.heard = m.now
	m.do(Send{[]string{"PING"}})
}

func (m *Machine) linkLine(line string) {
	m.link.heard = m.now
	switch m.link.state {
	case LinkPing:
		m.pingReply(line)
	case LinkHandshake:
		m.handshakeReply(line)
	case LinkPsync:
		m.psyncReply(line)
	case LinkPayload:
		m.payloadHead(line)
	}
}

// pingReply handles the reply to PING, which only shows that a server is there.
func (m *Machine) pingReply(line string) {
	if !strings.HasPrefix(line, "+") && !strings.HasPrefix(line, "-NOAUTH") && !strings.HasPrefix(line, "-NOPERM") &&
		!strings.HasPrefix(line, "-ERR operation not permitted") && !m.acceptsPingError(line) {
		m.warn("Error reply to PING from master: '%s'", line)
		m.fail("PING: " + line)
		return
	}
	m.notice("Master replied to PING, replication can continue...")
	m.link.state = LinkHandshake
	m.link.steps = m.link.steps[:0]
	c := &m.cfg
	if auth := m.recoveryAuth(line); auth != nil {
		m.handshake(stepAuth, auth...)
	} else if auth := c.AuthAfter(line); auth != nil && !m.link.reversed {
		m.handshake(stepAuth, auth...)
	}
	m.handshake(stepPort, "REPLCONF", "listening-port", strconv.Itoa(c.Port))
	if c.AnnounceIP != "" {
		m.handshake(stepIP, "REPLCONF", "ip-address", c.AnnounceIP)
	}
	m.handshake(stepCapa, m.capabilities()...)
	m.handshake(stepVersion, m.versionRequest()...)
	if c.NodeID != nil { // a Valkey master that shuts down names its successor by this ID
		m.handshake(stepNodeID, "REPLCONF", "set-cluster-node-id", c.NodeID())
	}
}

// CapaUngrouped is the capability by which a replica says that it belongs to no group. Members send no word of their own.
const CapaUngrouped = "kvorum-no-group"

// capabilities returns the request that announces them. Masters pass over words that they do not know.
func (m *Machine) capabilities() []string {
	request := []string{"REPLCONF", "capa", "eof", "capa", "psync2", "capa", "kvorum"}
	if !m.bound.on {
		request = append(request, "capa", CapaUngrouped)
	}
	return request
}

// versionRequest returns the request that names the version, and further capabilities. The request before it has no room for them: a
// server disconnects a client that sends more than ten words before it has authenticated, instead of replying NOAUTH.
func (m *Machine) versionRequest() []string {
	request := []string{"REPLCONF", "version", ValkeyVersion, "capa", CapaIdentity}
	if m.Recovering() {
		request = append(request, "capa", CapaUrgent)
	} else if offer := m.offer(); offer != "" {
		request = append(request, "capa", offer)
	}
	if m.site.Standby {
		request = append(request, "capa", CapaStandby)
	}
	return request
}

// handshake sends a request of the handshake.
func (m *Machine) handshake(s step, args ...string) {
	m.link.steps = append(m.link.steps, s)
	m.do(Send{args})
}

// handshakeReply handles a reply of the handshake. Only AUTH must succeed: old masters do not know
// the other requests.
func (m *Machine) handshakeReply(line string) {
	s := m.link.steps[0]
	m.link.steps = m.link.steps[1:]
	if s == stepVersion {
		m.link.valkey, m.link.peer = line == "+OK", parseIntroduction(line)
	}
	if strings.HasPrefix(line, "-") {
		switch s {
		case stepAuth:
			m.warn("Unable to AUTH to MASTER: %s", line)
			m.fail("AUTH: " + line + m.cfg.groupPasswordNote())
			return
		case stepPort:
			m.notice("(Non critical) Master does not understand REPLCONF listening-port: %s", line)
		case stepIP:
			m.notice("(Non critical) Master does not understand REPLCONF ip-address: %s", line)
		case stepCapa:
			m.notice("(Non critical) Master does not understand REPLCONF capa: %s", line)
		}
	}
	if len(m.link.steps) == 0 {
		m.endHandshake()
	}
}

// askStream asks the master for the rest of the stream, or for all data.
func (m *Machine) askStream() {
	id, offset := "?", int64(-1)
	if m.link.ownData && m.link.cached {
		m.resumeID()
	}
	switch {
	case m.hasDiverged():
		m.notice("Partial resynchronization not possible (this replica has diverged)")
	case m.link.cached:
		id, offset = m.id, m.view.End+1
		m.notice("Trying a partial resynchronization (request %s:%d).", id, offset)
	default:
		m.notice("Partial resynchronization not possible (no cached master)")
	}
	args := []string{"PSYNC", id, strconv.FormatInt(offset, 10)}
	if m.failover.state == FailoverInProgress {
		args = append(args, "FAILOVER")
		m.failover.asked = true
	}
	m.link.state, m.link.withoutPsync = LinkPsync, false
	m.do(Send{args})
}

func (m *Machine) psyncReply(line string) {
	switch reason := m.forbidden(line); {
	case line == "": // the master is still preparing its answer
	case reason != "":
		m.notice("Rejecting the replication stream: %s", reason)
		m.fail(reason)
	case m.Recovering() && !m.takesAnswer(line):
		m.notice("The replica refuses to send the missing part of the replication stream: %s", line)
	case line == ReverseLine:
		m.serveMaster()
	case m.failover.state == FailoverInProgress && line == errFailoverToMaster:
		// The other server took over after an earlier request, whose answer was lost.
		//
		// COMPAT: failover-lost: this server does not become a second master then.
		m.completeFailover()
		m.askStream()
	case strings.HasPrefix(line, "+FULLRESYNC"):
		m.completeFailover()
		m.fullResync(line)
	case strings.HasPrefix(line, "+CONTINUE"):
		m.completeFailover()
		m.partialResync(line)
	case strings.HasPrefix(line, "-NOMASTERLINK"), strings.HasPrefix(line, "-LOADING"):
		m.notice("Master is currently unable to PSYNC but should be in the future: %s", line)
		if !m.failoverRefused() {
			m.fail(line)
		}
	default:
		m.noPsync(line)
	}
}

// fullResync handles +FULLRESYNC: a payload will replace all data.
func (m *Machine) fullResync(line string) {
	l := &m.link
	fields := strings.Fields(line)
	l.id, l.offset = "", 0
	if len(fields) >= 3 && len(fields[1]) == IDLen {
		l.id = fields[1]
		l.offset, _ = strconv.ParseInt(fields[2], 10, 64)
		m.notice("Full resync from master: %s:%d", l.id, l.offset)
		m.master.explainFull()
	} else {
		m.warn("Master replied with wrong +FULLRESYNC syntax.")
	}
	l.state = LinkPayload
}

// partialResync handles +CONTINUE: the master continues where this server's stream ends.
func (m *Machine) partialResync(line string) {
	m.notice("Successful partial resynchronization with master.")
	if f := strings.Fields(line); len(f) > 1 && len(f[1]) == IDLen && f[1] != m.id {
		m.continueAs(f[1])
		m.notice("Master replication ID changed to %s", m.id)
		m.master.dropPeers()
	}
	m.master.keep()
	m.notice("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.")
	m.connected()
	m.do(Apply{FromValkey: m.link.valkey})
}

// noPsync handles a master that does not know PSYNC or cannot answer it now.
func (m *Machine) noPsync(line string) {
	if !strings.HasPrefix(line, "-ERR") {
		m.warn("Unexpected reply to PSYNC from master: %s", line)
	} else {
		m.notice("Master does not support PSYNC or is in error state (reply: %s)", line)
	}
	if m.failoverRefused() {
		return
	}
	m.notice("Retrying with SYNC...")
	l := &m.link
	l.id, l.offset, l.withoutPsync, l.why = "", 0, true, ""
	l.state = LinkPayload
	m.do(Send{[]string{"SYNC"}})
}

// uncache records that the data are no longer a known state of a history.
func (m *Machine) uncache() {
	if m.link.cached {
		m.notice("Discarding previously cached master state.")
		m.link.cached = false
	}
}

// payloadHead handles the line before the payload.
func (m *Machine) payloadHead(line string) {
	where := "to disk"
	if m.cfg.DisklessLoad {
		where = "to parser"
	}
	switch {
	case line == "": // the snapshot is still being made
		return
	case strings.HasPrefix(line, "-"):
		m.warn("MASTER aborted replication with an error: %s", line[1:])
		m.fail(line)
		return
	case !strings.HasPrefix(line, "$"):
		m.warn("Bad protocol from MASTER, the first byte is not '$' (we received '%s'), are you sure the host and port are right?", line)
		m.fail("bad payload")
		return
	}
	m.link.state = LinkTransfer
	if mark, ok := strings.CutPrefix(line, "$EOF:"); ok && len(mark) >= IDLen {
		m.link.eof = true
		m.notice("MASTER <-> REPLICA sync: receiving streamed RDB from master with EOF %s", where)
		m.do(Receive{Mark: mark[:IDLen]})
		return
	}
	size, err := strconv.ParseInt(line[1:], 10, 64)
	if err != nil || size < 0 {
		m.warn("Bad protocol from MASTER, the first byte is not '$' (we received '%s'), are you sure the host and port are right?", line)
		m.fail("bad payload")
		return
	}
	m.link.eof = false
	m.notice("MASTER <-> REPLICA sync: receiving %d bytes from master %s", size, where)
	m.do(Receive{Size: size})
}

// loaded handles a loaded payload, and reports whether it replaces the old data. If so, Adopted follows.
func (m *Machine) loaded(e Loaded) (adopts bool) {
	l := &m.link
	if l.state != LinkTransfer {
		m.do(Discard{})
		return false
	}
	if !e.OK {
		m.fail(e.Reason) // the old data are still in use
		l.stopped = e.Here
		if e.Here || e.Unable {
			m.backOff("")
		}
		return false
	}
	if m.RefusesEmpty(e) {
		m.warn("Replication ID mismatch with master %s:%d, which has no data: this replica keeps its %d keys and retries every %d seconds. "+
			"To recover the data, promote this server: with SENTINEL FAILOVER, or without Sentinels with REPLICAOF NO ONE here and then "+
			"REPLICAOF there. To accept the empty dataset, run REPLICAOF %s %d here manually.", l.host, l.port, e.Kept, emptyRetryMs/clock.MsPerSec, l.host, l.port)
		m.do(Discard{})
		m.fail(ReasonEmpty)
		l.delayMs = emptyRetryMs
		return false
	}
	l.advancing = l.cached && l.id == m.id && l.offset >= m.view.End
	m.uncache()
	m.master.dropPeers()
	m.notice("MASTER <-> REPLICA sync: Flushing old data")
	m.do(Adopt{l.offset, l.id})
	return true
}

// adopted continues with the stream behind the payload, which has replaced the old data, unless the server leaves its
// master.
func (m *Machine) adopted() {
	l := &m.link
	m.beginAs(l.id)
	m.inheritAncestors(l.payloadPosition(), l.id)
	if l.id == "" {
		m.id = m.newID() // a master without PSYNC has no replication ID that others could continue
	}
	m.kept, m.dropped, m.diverged = true, false, FailedWrite{}
	m.do(KeepStream{})
	m.notice("MASTER <-> REPLICA sync: Finished with success")
	m.connected()
	l.cached, l.advancing = l.id != "", false
	if l.ended {
		m.goOn()
		return
	}
	m.do(Apply{})
	if l.eof {
		m.sendAck()
	}
}

// RefusesEmpty reports whether the payload must not replace this server's data because the master has
// probably lost its own. Nobody can see from an empty server whether it ever had data, so this is decided
// by who has chosen it:
//
//	a person, with REPLICAOF                            its data are wanted, even if there are none
//	a Sentinel, or the cluster for the same shard       it was chosen for data that it should have
//	nobody: the same master has come back, or this
//	replica has, with data of a known history           likewise
//
// An empty master that has had all of this server's stream is right: somebody has deleted the data.
//
// COMPAT: repl-empty-master: a master that lost its disk must not empty its replicas.
func (m *Machine) RefusesEmpty(e Loaded) bool {
	guarded := m.cfg.KeepOverEmpty && m.link.keepOverEmpty && !m.bound.on
	empties := e.Keys == 0 && e.Kept > 0
	continues := m.link.id == m.id || e.Later
	return guarded && empties && !continues
}

// connected records that from now on this server follows the master's stream.
func (m *Machine) connected() {
	l := &m.link
	l.state = LinkConnected
	l.cached, l.ownData, l.synced, l.keepOverEmpty = true, false, true, true
	l.heard, l.acked = m.now, m.now
	l.upSince, l.stopped, l.elsewhere = m.now, false, false
	l.remembered = false
	m.inheritIdentity()
	if l.downSince > 0 {
		l.downMs += m.now - l.downSince
	}
}

// sendAck tells the master how much of the stream is applied, and how much is on disk.
func (m *Machine) sendAck() {
	m.link.acked, m.link.watched = m.now, m.view.Sentinels
	if m.hasDiverged() { // LinkDown is on its way
		return
	}
	args := []string{"REPLCONF", "ACK", strconv.FormatInt(m.view.End, 10)}
	if m.view.Synced >= 0 {
		args = append(args, "FACK", strconv.FormatInt(m.view.Synced, 10))
	}
	m.do(Send{args})
}

// ackAsked answers the master's REPLCONF GETACK.
//
// COMPAT: repl-ack: the answer follows the execution of GETACK, so the offset includes the command
// itself.
func (m *Machine) ackAsked() {
	if m.link.state == LinkConnected {
		m.sendAck()
	}
}

// linkDown handles the end of a connection, or a failed attempt to connect.
func (m *Machine) linkDown(e LinkDown) {
	l := &m.link
	was := l.state
	if was <= LinkConnect {
		return
	}
	if m.isServingMaster() { // the master has ended its recovery
		m.reconnect()
		return
	}
	l.state, l.steps, l.reason = LinkConnect, nil, e.Reason
	l.tried = m.now
	if was != LinkConnected {
		m.warn("%s", lostText(was, e.Reason))
		m.repeatHandshake(was)
		return
	}
	l.lost(m.now)
	m.notice("Connection with master lost.")
	switch {
	case e.Failed:
		m.resyncAfterFailedWrite()
		return
	case e.Unable:
		m.uncache()
		m.backOff(" for a full resync")
		return
	case e.Here:
		l.stopped = true
		m.notice("Caching the disconnected master state.")
		m.backOff(" for a full resync")
		return
	}
	if e.Corrupt {
		m.uncache()
	} else {
		m.notice("Caching the disconnected master state.")
	}
	m.reconnect()
}

// lostText returns the log line for a connection that was lost before the stream began.
//
// COMPAT: repl-log: the line contains the reason.
func lostText(state LinkState, reason string) string {
	switch state {
	case LinkPing, LinkHandshake:
		return "Master did not respond to command during SYNC handshake: " + reason
	case LinkPsync:
		return "Master did not reply to PSYNC, will try later: " + reason
	case LinkPayload:
		return "I/O error reading bulk count from MASTER: " + reason
	case LinkTransfer:
		return "I/O error trying to sync with MASTER: " + reason
	}
	return "Error condition on socket for SYNC: " + reason
}

// tickLink reconnects, acknowledges, and ends a link whose master is silent.
func (m *Machine) tickLink() {
	l := &m.link
	silent := m.now-l.heard > m.cfg.Timeout
	switch {
	case l.state == LinkNone, l.state == LinkConnect && (m.atRest || m.bound.waits()):
		// There is no master, or no connecting now: the server is about to stop, or its group has not allowed it.
	case l.state == LinkConnect:
		if m.now >= l.nextAttempt(&m.cfg) {
			m.connect()
		}
	case l.state < LinkPayload && silent:
		m.warn("Timeout connecting to the MASTER...")
		m.fail("timeout")
	case l.state < LinkConnected && silent:
		m.warn("Timeout receiving bulk data from MASTER... If the problem persists try to set the 'repl-timeout' parameter in redis.conf to a larger value.")
		m.fail("timeout")
	case l.state == LinkConnected && silent:
		m.warn("MASTER timeout: no data nor PING received...")
		m.hangup()
		l.reason = "timeout"
		m.notice("Connection with master lost.")
		m.notice("Caching the disconnected master state.")
		m.reconnect()
	case l.state == LinkConnected && !l.withoutPsync && m.now >= l.nextAck():
		m.sendAck()
	}
}
