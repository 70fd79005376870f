package repl

import (
	"strconv"
	"strings"
)

// A server with min-sync-replicas belongs to a group, and package rules/quorum says whose data it may take, and when it becomes
// a master. It knows better than this package whether a master has the data that it should have.

// electMs is how long a master waits for the election of the replica to which it hands over.
const electMs = 5000

// binding is what the group allows.
type binding struct {
	on      bool   // the server belongs to a group
	replID  string // the only replication ID that the server may take; "": none
	least   int64  // the server takes no snapshot from before this offset
	retried bool   // see repeatHandshake
}

// waits reports whether the server must not connect to its master.
func (b *binding) waits() bool { return b.on && b.replID == "" }

// lendsTo reports whether a member without a master link gives its data to a replica. They may be outdated, as after a start from an
// old snapshot. A candidate of the group checks that; a backup tool or an ordinary replica would replace newer data with them.
// Any replica gives them to its own master over a reversed connection.
func (m *Machine) lendsTo(p *PeerInfo) bool {
	if m.isServingMaster() {
		return p.Urgent
	}
	if m.lendsAsStandby(p) {
		return true
	}
	return m.bound.waits() && m.link.cached && p.Bound && !p.Observer
}

// acceptsPingError reports whether the handshake continues after an error reply to PING. A candidate or a recovering master
// needs the data of a server that may have no master link, or a full disk. That server refuses PING, but not PSYNC.
func (m *Machine) acceptsPingError(line string) bool {
	hasData := strings.HasPrefix(line, "-MASTERDOWN") || strings.HasPrefix(line, "-MISCONF")
	return hasData && (m.bound.on || m.Recovering())
}

// FollowBound does what Follow does for a member of a group, which takes no data until Bind.
func (m *Machine) FollowBound(host string, port int) {
	m.Follow(host, port)
	m.bound.on = true
}

// bind handles Bind.
func (m *Machine) bind(e Bind) {
	m.bound = binding{on: !e.Any, replID: e.ReplID, least: e.Least}
	m.endFailover()
	l := &m.link
	fits := e.Any || l.state <= LinkConnect ||
		l.state <= LinkPsync && e.ReplID != "" || l.state == LinkConnected && m.id == e.ReplID || l.state < LinkConnected && l.state > LinkPsync && l.id == e.ReplID
	connect := func() {
		if l.state == LinkConnect && !m.bound.waits() && !m.atRest {
			m.connect()
		}
	}
	if m.IsReplica() && l.host == e.Host && l.port == e.Port && fits && !m.Recovering() {
		connect()
		return
	}
	m.leave(func() {
		m.cancelRecovery()
		m.becomeReplica(e.Host, e.Port)
		connect()
	})
}

// repeatHandshake reconnects at once, once per Bind, if the master has closed the connection during the handshake. A Sentinel
// disconnects all clients of the server that it promotes, just when the members connect, and nothing is committed until one is back.
func (m *Machine) repeatHandshake(lostIn LinkState) {
	b := &m.bound
	interrupted := lostIn >= LinkPing && lostIn <= LinkPsync
	mayConnect := b.on && !b.waits() && !m.atRest
	if interrupted && mayConnect && !b.retried {
		b.retried = true
		m.connect()
	}
}

// promote handles Promote.
func (m *Machine) promote(e Promote) {
	m.bound = binding{on: !e.Alone}
	m.leave(func() {
		m.cancelRecovery()
		if m.IsReplica() {
			m.becomeMasterOf(e.ReplID)
		}
		if !m.kept && !e.Alone {
			m.freshID()
			m.master.keep()
		}
	})
}

// becomeMasterOf is becomeMaster with a replication ID that the group has chosen; "": with a random one.
func (m *Machine) becomeMasterOf(id string) {
	random := m.newID
	if id != "" {
		m.newID = func() string { return id }
	}
	m.becomeMaster()
	m.newID = random
}

// nameData handles NameData.
func (m *Machine) nameData() {
	m.freshID()
	m.master.dropPeers()
	m.master.keep()
	m.link.cached, m.dropped = true, false
}

// forbidden returns why the group does not allow what a master answers to PSYNC, "" if it does.
func (m *Machine) forbidden(line string) string {
	if !m.bound.on || line == "" {
		return ""
	}

	f := append(strings.Fields(line), "", "", "")
	full, id := f[0] == "+FULLRESYNC", f[1]
	offset, _ := strconv.ParseInt(f[2], 10, 64)
	goesBack := offset < m.bound.least || id == m.id && offset < m.view.End

	switch {
	case !full && f[0] != "+CONTINUE":
		// The fallback to SYNC would bring data without any replication ID.
		return line
	case id != m.bound.replID:
		// The link reconnects without asking the group. If the master has restarted empty, or another server has its address, a full
		// resync would replace writes that this member has acknowledged.
		return "the master has a different replication ID than the group agreed on"
	case full && goesBack:
		// A master that has restarted from an old file has the right ID, and only a beginning of the stream.
		return "the master has lost part of its replication stream"
	}
	return ""
}

// askToLead has the replica to which this master hands over hold an election. Bind ends the failover.
func (m *Machine) askToLead(host string, port int) {
	m.failover = failover{state: FailoverInProgress, host: host, port: port, deadline: m.now + electMs}
	m.do(AskToLead{host, port})
}

// AuthAfter returns the AUTH request for a server that has answered PING with a line, nil if none is needed. Every member of a
// group must be able to authenticate at the others, also a first master that nobody has given masterauth. Such a member sends its
// own password, but only to a server that asks for one.
func (c *Config) AuthAfter(pingReply string) []string {
	if c.GroupPassword != "" && strings.HasPrefix(pingReply, "-NOAUTH") {
		return []string{"AUTH", c.GroupPassword}
	}
	return c.Auth()
}

// groupPasswordNote returns what is added to the reason of a failed AUTH.
func (c *Config) groupPasswordNote() string {
	if c.GroupPassword == "" {
		return ""
	}
	return " (this server has sent its own requirepass: set masterauth, and masteruser for an ACL user)"
}

// IsBound reports whether the server belongs to a group.
func (m *Machine) IsBound() bool { return m.bound.on }
