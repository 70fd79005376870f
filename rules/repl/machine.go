package repl

import (
	"slices"
	"strings"

	"kvorum/base/lineage"
	"kvorum/internal/invariants"
	"kvorum/rules/machine"
	"kvorum/rules/outage"
)

// The contract that Core of package nodes/driver needs.
var _ machine.Machine[View, Event, Action] = (*Machine)(nil)

// IDLen is the length of a replication ID.
const IDLen = 40

// NoID is the second ID of a server that has only one history.
var NoID = strings.Repeat("0", IDLen)

// Config holds the settings that the machine needs. Times are in milliseconds.
type Config struct {
	Port          int    // port that this server announces to its master
	AnnounceIP    string // address that this server announces; "": the master uses the address of the connection
	MasterUser    string
	MasterAuth    string
	GroupPassword string // sent to a server that answers NOAUTH if MasterAuth is empty; "": none
	OwnPassword   string // requirepass if there is neither masterauth nor masteruser; see recoveryAuth
	DisklessSync  bool   // send snapshots while they are being made
	DisklessDelay int64  // wait so long for more replicas before a snapshot begins
	DisklessMax   int    // so many waiting replicas end this wait, 0: no number does
	MinReplicas   int    // min-replicas-to-write: with fewer, there is no such wait
	PingPeriod    int64  // between PINGs in the stream
	Timeout       int64  // a silent master or replica is given up
	BacklogTTL    int64  // keep the stream so long after the last replica has left, 0: for ever
	LagTarget     int64  // repl-lag-target, 0: writes are never paced
	KeepOverEmpty bool   // a master that comes back without data does not empty this replica
	FastFailover  bool   // repl-fast-failover
	DisklessLoad  bool   // only changes log lines

	NodeID func() string // returns the ID of this cluster node; nil outside of a cluster
	// MasterNode returns the ID of the master that the cluster has named at an address, else "". It is nil outside of a cluster.
	MasterNode func(host string, port int) string

	// Self and Offer return what the server tells its peers and its master. They are nil if it keeps no record.
	Self  func() Self
	Offer func() Offer
	// Standbys returns what the cluster knows of this shard's standbys. It is nil outside of a cluster.
	Standbys func() outage.Standbys
}

// Auth returns the request that logs this server in at its master, nil if none is needed.
func (c *Config) Auth() []string {
	switch {
	case c.MasterAuth == "":
		return nil
	case c.MasterUser == "":
		return []string{"AUTH", c.MasterAuth}
	}
	return []string{"AUTH", c.MasterUser, c.MasterAuth}
}

// Machine holds the replication state of one server.
type Machine struct {
	cfg   Config
	newID func() string
	now   int64
	// ticked is the time of the last Tick.
	ticked int64
	view   View     // what the last call has seen of the stream
	out    []Output // what is to be done since the last Take

	// History of the data.
	id, id2  string // present ID, and the one before
	id2To    int64  // a replica may ask for bytes up to this number with id2; -1: there is no id2
	idShared bool   // a replica knows id
	atRest   bool   // the server is about to stop
	pausing  bool   // the cluster has this master pause writes for a replica
	kept     bool   // the stream is recorded for replicas
	marked   string // ID of the last MarkReplID
	dropped  bool   // the data of this replica were deleted to free memory for those of its master, which have not come yet

	ancestors []lineage.Span   // IDs before id2, the oldest first (ancestors.go)
	identity  lineage.Identity // identity.go
	swaps     int              // see Swaps
	// sentinelsAt is when a Sentinel last monitored the server, or else when it started.
	sentinelsAt int64

	diverged FailedWrite // the write that the data of this replica lack; the zero value if they lack none

	master   masterSide
	link     masterLink // link to the master; link.host is "" if there is none
	next     func()     // what the server does when EndLink has closed the link; nil unless EndLink is under way
	failover failover
	recovery recovery
	lastRun  LastRun
	bound    binding
	site     Site
}

// New returns the machine of a master with a new replication ID. newID returns a random ID of IDLen
// hexadecimal digits.
func New(cfg Config, newID func() string) *Machine {
	m := &Machine{cfg: cfg, newID: newID, id2: NoID, id2To: -1}
	m.id = newID()
	m.nameDataset()
	m.master.init(m)
	return m
}

// Follow makes the server a replica of the master in its configuration. It is called before the
// first event; the first Tick connects.
func (m *Machine) Follow(host string, port int) {
	m.link = masterLink{host: host, port: port, state: LinkConnect, tried: -retryMs}
	if m.identity.Dataset == m.id { // New has made it up for a master
		m.identity = lineage.Identity{}
	}
	m.do(RoleChanged{Replica: true})
}

// Restore sets the replication ID that the data had when they were saved. It is called before the first
// event and after Follow. The stream ends at offset or behind it. A replica can continue this
// history. A master begins a new one, which replicas of the old one can continue. recorded is the last position that the server
// has recorded, if any.
func (m *Machine) Restore(nowMs int64, id string, offset int64, recorded lineage.Position) {
	m.inheritAncestors(recorded, id)
	if m.IsReplica() {
		m.id = id
		m.link.cached, m.link.keepOverEmpty = true, true
	} else {
		m.id2, m.id2To = id, offset+1
		m.master.idleSince = nowMs
	}
	m.kept = true
	m.do(KeepStream{})
}

// Step handles an event. nowMs is a monotonic time in milliseconds.
func (m *Machine) Step(nowMs int64, view View, e Event) {
	m.see(nowMs, view)
	m.expectEnd(e)
	switch e := e.(type) {
	case Psync:
		m.master.psync(e)
	case Ack:
		m.master.ack(e)
	case IsMember:
		m.master.noteMember(e)
	case Alive:
		m.master.alive(e.Peer)
	case PeerGone:
		m.master.peerGone(e.Peer)
	case SnapshotBegun:
		m.master.snapshotBegun(e)
	case SnapshotEnded:
		m.master.snapshotEnded(e)
	case PayloadSent:
		m.master.payloadSent(e.Peer)
	case PayloadStuck:
		m.master.payloadStuck(e)
	case StreamLost:
		m.master.streamLost(e.Peer)
	case AskAcks:
		m.master.askAcks(e)
	case StreamMoved: // the View has shown it
	case ReplicaAnswered:
		m.replicaAnswered(e)
	case LinkUp:
		m.linkUp()
	case LinkLine:
		m.linkLine(e.Line)
	case LinkActive:
		m.link.heard = nowMs
	case AckAsked:
		m.ackAsked()
	case LinkDown:
		m.linkDown(e)
	case LinkEnded:
		m.linkEnded(e)
	case DataDropped:
		m.dataDropped()
	case Loaded:
		m.loaded(e)
	case Adopted:
		m.adopted()
	default:
		m.ordered(e)
	}
}

// ordered handles an event from an operator, from the server itself or from its group.
func (m *Machine) ordered(e Event) {
	switch e := e.(type) {
	case Bind:
		m.bind(e)
	case Promote:
		m.promote(e)
	case NameData:
		m.nameData()
	case ReplicaOf:
		m.replicaOf(e)
	case NoOne:
		m.noOne(e.By)
	case Failover:
		m.beginFailover(e)
	case AbortFailover:
		m.orderAbort()
	case Ending:
		m.ending(e.On, e.Waits)
	case Site:
		m.changeSite(e)
	case Pausing:
		m.pausing = e.On
	case Configured:
		m.configured(e.Config)
	default:
		invariants.Fail("repl: unknown event %T", e)
	}
}

// dataDropped notes that this replica has no data until those of its master have come.
func (m *Machine) dataDropped() {
	if m.IsReplica() { // a server that has left its master meanwhile has learned of the deletion from LinkEnded
		m.uncache()
		m.link.ownData, m.dropped = false, true
	}
}

// configured applies new settings.
func (m *Machine) configured(cfg Config) {
	m.cfg = cfg
	if m.kept {
		m.do(ResizeStream{})
	}
}

// expectEnd checks that no other event comes while EndLink closes the link to the master.
func (m *Machine) expectEnd(e Event) {
	if m.next == nil {
		return
	}
	switch e.(type) {
	case LinkEnded, Adopted:
		// The closing link causes these events itself.
	default:
		invariants.Fail("repl: event %T while the link to the master ends", e)
	}
}

// Tick does what has become due. It is called at the time that Deadline returns.
func (m *Machine) Tick(nowMs int64, view View) {
	m.see(nowMs, view)
	m.ticked = nowMs
	m.expectEnd(nil)
	m.tickRecovery()
	if m.next != nil {
		return // the link ends first
	}
	m.tickLink()
	m.master.tick()
	m.tickFailover()
}

// Take returns what is to be done since the last call of Take. The slice is valid until the next call of a method.
func (m *Machine) Take() []Output {
	outs := m.out
	if id := m.Saved(); id != m.marked {
		m.marked = id
		outs = slices.Insert(outs, 0, Output{Do: MarkReplID{id}})
	}
	m.out = outs[:0]
	return outs
}

// Version returns 0: the replication ID outlives the process together with the data, because MarkReplID and
// Adopt write it where it belongs in them.
func (m *Machine) Version() uint64 { return 0 }

// ending stops all additions to the stream (on), except for a GETACK if the server waits for
// replicas that do not have everything yet. A replica also closes its link, because otherwise its
// own replicas would have more than it saves; the link can be made again.
func (m *Machine) ending(on, waits bool) {
	if waits && m.master.lagging() {
		m.master.askAcks(AskAcks{})
	}
	m.atRest = on
	if on && m.IsReplica() {
		m.hangup()
		m.link.tried = -retryMs
	}
}

// IsReplica reports whether the server has a master.
func (m *Machine) IsReplica() bool { return m.link.host != "" }

// shiftID begins a new history that continues the present stream. The old ID stays valid up to
// here.
func (m *Machine) shiftID() {
	m.continueAs(m.newID())
	m.idShared = false
	m.notice("Setting secondary replication ID to %s, valid up to offset: %d. New replication ID is %s", m.id2, m.id2To, m.id)
}

// freshID begins a history that continues none.
func (m *Machine) freshID() {
	m.beginAs(m.newID())
	m.idShared = false
}

// ChangeID is for DEBUG CHANGE-REPL-ID.
//
// COMPAT: repl-change-id: a replica uses one ID towards its master and its own replicas.
func (m *Machine) ChangeID() { m.freshID() }

// replicaOf makes the server a replica of a master, which may replace an earlier master.
func (m *Machine) replicaOf(e ReplicaOf) {
	if !m.IsReplica() || e.Host != m.link.host || e.Port != m.link.port {
		m.leave(func() { m.changeMaster(e) })
		return
	}
	m.cancelRecovery()
	if m.RefusesMaster() && !e.KeepOverEmpty {
		m.notice("Accepting the dataset of master %s:%d even if it is empty or unrelated (user request from '%s')", e.Host, e.Port, e.By)
		m.link.keepOverEmpty, m.link.expects, m.link.delayMs = false, "", 0
	}
}

// changeMaster makes the server a replica of another master.
func (m *Machine) changeMaster(e ReplicaOf) {
	m.cancelRecovery()
	m.becomeReplica(e.Host, e.Port)
	m.link.keepOverEmpty = e.KeepOverEmpty
	m.connect()
	if e.By != "" {
		m.notice("REPLICAOF %s:%d enabled (user request from '%s')", e.Host, e.Port, e.By)
	}
}

// RefusesMaster reports whether this server has refused the data at its master's address because there are none, or because they
// are unrelated. A repeated ReplicaOf accepts them.
func (m *Machine) RefusesMaster() bool {
	l := &m.link
	empty := l.keepOverEmpty && l.reason == ReasonEmpty
	unrelated := l.expects != "" && l.reason == ReasonUnrelated
	return l.state != LinkConnected && (empty || unrelated)
}

// becomeReplica changes the master without connecting to it yet.
func (m *Machine) becomeReplica(host string, port int) {
	was := m.IsReplica()
	left := m.link.state
	m.hangup()
	m.noteLeft(left)
	m.link = masterLink{host: host, port: port, state: LinkConnect, cached: m.link.cached, ownData: m.link.ownData, downSince: m.link.downSince, downMs: m.link.downMs,
		elsewhere: m.link.elsewhere || left == LinkConnected}
	if was { // COMPAT: repl-blocked: no RoleChanged follows, because the role is still the same
		return
	}
	m.link.ownData = true
	m.do(RoleChanged{Replica: true})
	if m.kept {
		// The data are the state of this server's own history at its end, so a server that has
		// continued this history can continue the stream.
		m.link.cached = true
		m.notice("Before turning into a replica, using my own master parameters to synthesize a cached master: I may be able to synchronize with the new master with just a partial transfer.")
	}
}

// resumeID returns to the previous ID of the history if no replica knows the present one and
// nothing has been written since the change: other servers may know the previous ID. Clients can
// write until RoleChanged is carried out, so this is decided only when the master is asked for the
// stream.
//
// COMPAT: repl-return: a server that was a master but wrote nothing asks its old master, or the
// server that took over from it, for the rest of the stream.
func (m *Machine) resumeID() {
	if m.isUnusedID() {
		m.remember(lineage.Span{ID: m.id, To: m.view.End}) // an observer may know this ID
		m.id, m.id2, m.id2To = m.id2, NoID, -1
		m.master.dropObservers()
	}
}

// isUnusedID reports whether the replication ID continues another one, has no part of the stream, and is known to no replica.
func (m *Machine) isUnusedID() bool { return !m.idShared && m.id2 != NoID && m.view.End < m.id2To }

// noteLeft logs the end of a link that was in state was.
func (m *Machine) noteLeft(was LinkState) {
	if was == LinkConnected {
		m.notice("Connection with master lost.")
		m.notice("Caching the disconnected master state.")
	}
}

// noOne handles REPLICAOF NO ONE.
func (m *Machine) noOne(by string) {
	if !m.IsReplica() {
		if m.Recovering() && by != "" { // the client does not want what the files lack
			m.endRecovery("REPLICAOF NO ONE")
			m.cancelRecovery()
		}
		return
	}
	m.leave(func() {
		m.cancelRecovery()
		m.becomeMaster()
		m.notice("MASTER MODE enabled (user request from '%s')", by)
		m.recoverAfterPromotion()
	})
}

// becomeMaster ends the link for good. Replicas are disconnected, so that they come back and learn
// the new ID.
func (m *Machine) becomeMaster() {
	left := m.link.state
	m.hangup()
	m.do(RoleChanged{Replica: false})
	m.noteLeft(left)
	if m.hasDiverged() {
		m.warn("This server becomes a master although it has diverged from its old master: %s. It lacks the writes from there on.", m.diverged.Reason)
	}
	partial := m.diverged.Partial && !m.link.cached // NameData may have given such data a replication ID of their own
	m.uncache()
	m.link, m.diverged = masterLink{}, FailedWrite{}
	switch {
	case m.dropped:
		m.dropped = false
		m.freshID()
		m.warn("The dataset was flushed for a full resync that did not complete. This server starts empty, with a new replication ID.")
	case partial:
		m.freshID() // no other server has these data at any offset
	default:
		m.shiftID()
	}
	m.nameDataset()
	m.master.dropPeers()
	m.master.idleSince = m.now
}
