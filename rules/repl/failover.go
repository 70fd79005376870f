package repl

import (
	"strings"
)

// A coordinated failover: clients stop writing until a replica has the whole stream, then the
// master and this replica swap their roles.

// AbortWaitMs is how long FAILOVER ABORT waits for the answer of a replica that has been asked to take over.
const AbortWaitMs = 5000

// FailoverState is the progress of a failover.
type FailoverState uint8

// The states.
const (
	FailoverNone       FailoverState = iota
	FailoverWaiting                  // wait until a replica has the whole stream
	FailoverInProgress               // the replica has been asked to take over
)

// String returns the state in the words of INFO.
func (s FailoverState) String() string {
	switch s {
	case FailoverWaiting:
		return "waiting-for-sync"
	case FailoverInProgress:
		return "failover-in-progress"
	}
	return "no-failover"
}

// Address is where a replica takes requests.
type Address struct {
	Host string
	Port int
}

// failover is the running failover.
type failover struct {
	state    FailoverState
	host     string // address of the chosen replica; "": any replica
	port     int
	force    bool  // after the deadline the replica takes over without the whole stream
	deadline int64 // monotonic time in milliseconds, 0: none
	asked    bool  // PSYNC FAILOVER has been sent, so the replica may be a master already
	abortAt  int64 // time at which FAILOVER ABORT stops waiting for the answer; 0: nobody has aborted

	successors []Address // see Failover
}

// FailoverState returns the progress of the failover.
func (m *Machine) FailoverState() FailoverState { return m.failover.state }

// CheckFailover returns why FAILOVER cannot begin, or "" if it can. The text is the reply without
// "-ERR ".
func (m *Machine) CheckFailover(f Failover) string {
	switch {
	case m.failover.state != FailoverNone:
		return "FAILOVER already in progress."
	case m.IsReplica(), m.Recovering():
		return "FAILOVER is not valid when server is a replica."
	case len(m.master.replicas) == 0:
		return "FAILOVER requires connected replicas."
	case f.Force && (f.TimeoutMs == 0 || f.Host == ""):
		return "FAILOVER with force option requires both a timeout and target HOST and IP."
	case f.Host == "" && m.bound.on && len(f.Successors) == 0:
		return "FAILOVER requires a connected replica with min-sync-replicas."
	case f.Host == "":
		return ""
	}
	p := m.replicaAt(f.Host, f.Port)
	switch {
	case p == nil:
		return "FAILOVER target HOST and PORT is not a replica."
	case p.State != PeerOnline:
		return "FAILOVER target replica is not online."
	case !m.maySucceed(p, f.Successors, true):
		return "FAILOVER target replica does not have min-sync-replicas."
	}
	return ""
}

// maySucceed reports whether a replica can replace this master. A link may have another address than the group knows, as after CONFIG SET
// replica-announce-ip. So any replica may be a successor that has no link under its address. That guess counts only if the operator
// has named the replica, or no successor is certain.
func (m *Machine) maySucceed(p *Peer, successors []Address, named bool) bool {
	unlinked := 0
	for _, at := range successors {
		switch m.replicaAt(at.Host, at.Port) {
		case p:
			return true
		case nil:
			unlinked++
		}
	}
	return !m.bound.on || unlinked > 0 && (named || unlinked == len(successors))
}

// replicaAt returns the replica with an address, or nil.
func (m *Machine) replicaAt(host string, port int) *Peer {
	for _, p := range m.master.replicas {
		if ip, at := p.Address(); strings.EqualFold(ip, host) && at == port {
			return p
		}
	}
	return nil
}

func (m *Machine) beginFailover(f Failover) {
	if f.Host != "" {
		m.notice("FAILOVER requested to %s:%d.", f.Host, f.Port)
	} else {
		m.notice("FAILOVER requested to any replica.")
	}
	m.cancelRecovery()
	m.failover = failover{state: FailoverWaiting, host: f.Host, port: f.Port, force: f.Force, successors: f.Successors}
	if f.TimeoutMs > 0 {
		m.failover.deadline = m.now + f.TimeoutMs
	}
	m.do(PauseWrites{})
	m.do(Control{[]string{"REPLCONF", "GETACK", "*"}})
}

// tickFailover checks whether a replica has the whole stream, and whether the deadline has passed.
func (m *Machine) tickFailover() {
	o := &m.failover
	if o.state == FailoverInProgress && m.bound.on && m.now >= o.deadline {
		m.abortFailover("Failover target has not won an election")
	}
	if o.abortAt != 0 && m.now >= o.abortAt {
		m.warn("Failover target %s:%d has not answered. If it has been promoted, there are two masters now: check its ROLE.", o.host, o.port)
		m.abortFailover(abortedManually)
	}
	if o.state != FailoverWaiting {
		return
	}
	if o.deadline > 0 && m.now >= o.deadline {
		if !o.force {
			m.abortFailover("Replica never caught up before timeout")
			return
		}
		m.notice("FAILOVER to %s:%d time out exceeded, failing over.", o.host, o.port)
		m.handOver(o.host, o.port)
		return
	}
	for _, p := range m.master.replicas {
		ip, port := p.Address()
		if p.State == PeerOnline && p.Ack >= m.view.End && m.maySucceed(p, o.successors, o.host != "") && (o.host == "" || strings.EqualFold(ip, o.host) && port == o.port) {
			m.notice("Failover target %s:%d is synced, failing over.", ip, port)
			m.handOver(ip, port)
			return
		}
	}
}

// handOver makes this server a replica of the server that shall take over.
func (m *Machine) handOver(host string, port int) {
	if m.bound.on {
		m.askToLead(host, port)
		return
	}
	m.failover.state = FailoverInProgress
	m.failover.host, m.failover.port = host, port
	m.becomeReplica(host, port)
	m.link.keepOverEmpty = true
	m.connect()
}

// Swaps returns how often FAILOVER has swapped this server's role with that of a server which remembers its role over a restart. If
// only one of the two did, restarts could make each the replica of the other.
func (m *Machine) Swaps() int { return m.swaps }

// completeFailover is called when a master accepts PSYNC. If that was the request to take over, the roles are swapped.
func (m *Machine) completeFailover() {
	if m.failover.state == FailoverInProgress && m.link.peer != nil {
		m.swaps++
	}
	m.endFailover()
}

// endFailover ends a successful failover.
func (m *Machine) endFailover() {
	if m.failover.state == FailoverNone {
		return
	}
	m.failover = failover{}
	m.do(ResumeWrites{})
}

// failoverRefused aborts a failover whose target refused to take over. It reports false if no
// target has been asked.
func (m *Machine) failoverRefused() bool {
	if m.failover.state != FailoverInProgress {
		return false
	}
	m.abortFailover("Failover target rejected psync request")
	return true
}

// AbortError returns why FAILOVER ABORT has nothing to abort, or "" if there is a failover.
func (m *Machine) AbortError() string {
	if m.failover.state == FailoverNone {
		return "No failover in progress."
	}
	return ""
}

const abortedManually = "Failover manually aborted"

// orderAbort handles FAILOVER ABORT. A request to take over cannot be withdrawn, so once it is sent, the replica's answer decides which
// of the two is the master. The link repeats the request if it breaks.
//
// COMPAT: failover-abort: Redis becomes a master again at once, even if the replica has been promoted.
func (m *Machine) orderAbort() {
	switch o := &m.failover; {
	case !o.asked:
		m.abortFailover(abortedManually)
	case o.abortAt == 0:
		m.notice("FAILOVER ABORT waits for the answer of %s:%d, which has already been asked to take over.", o.host, o.port)
		o.abortAt = m.now + AbortWaitMs
	}
}

func (m *Machine) abortFailover(why string) {
	if m.failover.state == FailoverNone {
		return
	}
	if m.failover.host != "" {
		m.notice("FAILOVER to %s:%d aborted: %s", m.failover.host, m.failover.port, why)
	} else {
		m.notice("FAILOVER to any replica aborted: %s", why)
	}
	m.revert()
}

// revert makes this server a master again after a failover that failed.
func (m *Machine) revert() {
	was := m.failover.state
	m.failover = failover{}
	if was == FailoverInProgress && m.IsReplica() {
		// COMPAT: failover-refused: replicas stay connected, because the stream has the same replication ID.
		m.hangup()
		m.link = masterLink{}
		m.do(RoleChanged{Replica: false})
	}
	m.do(ResumeWrites{})
}
