package cluster

import (
	"math"
	"slices"

	"kvorum/rules/cluster/bus"
)

// A master that is cut off must have stopped taking writes when its replica becomes master. No clocks are compared:
//
//	master   ─ sends Ping ── takes writes for its node timeout ──┤ stops
//	voter         └─ answers ── waits for the same time ────────────┤ votes for the replica
//
// L1: a master takes writes until its node timeout has passed since it sent the newest Pings that a majority of the
// masters has answered. L2: every packet tells the node timeout of its sender. A master votes for a replica when this time has
// passed since it last answered the replica's master. L3: some answers do not count for L1, and say so: those of a master that
// has voted for the replica, from its vote until the election is over, and those to a master that is down, as long as one of
// its replicas may ask for votes.
//
// The replica needs votes of a majority, so at least one voter has answered the newest Pings that count for the old
// master. This voter has heard them after they were sent, and so votes after the old master has stopped.
//
// That needs both to count the same voters. If a partition cuts off two masters and the other one is replaced first, it goes on answering
// while its successor votes, so one shard counts on both sides. Both masters then take writes, until a node of the majority withholds
// its answers or the partition ends. A new voter could wait for a node timeout, but that would slow every second failover, and close only
// a part of the gap. With min-sync-replicas the old master acknowledges nothing.
//
// Nodes of Redis vote as soon as most masters have not heard the old master for their own node timeout. A master does not know
// when operators change this timeout everywhere. So one that was raised here counts for the answers of such nodes only later.
//
// COMPAT: cluster-lease: a master of Redis goes on until it has noticed by itself that it is cut off.

const (
	clockShare       = 50             // a master stops a 50th of the node timeout early, as clocks run at slightly different rates
	renewals         = 4              // a master asks for an answer four times per node timeout, so that one may come late
	renewalsMany     = 2              // a master of a large cluster asks twice per node timeout
	renewalChecks    = 8              // a master checks whether it needs answers eight times between two Pings to the same node
	raiseWait        = 3_600_000      // ms after which operators have raised the node timeout of all nodes of Redis, too
	propagationDelay = 1000           // ms after which all nodes know that one is down
	timeoutMax       = math.MaxUint32 // longest node timeout that a packet can tell, ms
)

// lease is for how long a master may take writes.
type lease struct {
	until    int64   // forever if nobody could replace this node without its vote
	reported int64   // value of until that the driver was told last
	renewAt  int64   // time of the next check of whom to ping
	ends     []int64 // memory that leaseEnd uses again
	since    int64   // answers to what this node has sent before this time do not count: it may have been replaced by then
	former   int64   // node timeout before it was raised, ms; 0: it was not
	raisedAt int64   // time at which it was raised
}

const forever = math.MaxInt64

// timeout returns the node timeout as packets tell it.
func (s *Settings) timeout() int64 { return min(s.Timeout, timeoutMax) }

// raise notes which node timeout counted before it was raised. It does nothing if the timeout was not shorter.
func (l *lease) raise(former, timeout, now int64) {
	if former >= timeout {
		return
	}
	if l.former == 0 || now-l.raisedAt >= raiseWait {
		l.former = former
	}
	l.former, l.raisedAt = min(l.former, former), now
}

// shortest returns the node timeout that nodes of Redis may still have: the shortest one that this node had lately.
func (l *lease) shortest(timeout, now int64) int64 {
	if l.former != 0 && now-l.raisedAt < raiseWait {
		return min(l.former, timeout)
	}
	return timeout
}

// leaseEnd returns the time at which this node has to stop taking writes. While it pauses writes for its replica, others vote for
// the replica without waiting: then the lease ends with the pause, in case that this process stands still until then.
func (m *Machine) leaseEnd() int64 {
	if m.yield.resignedAt != 0 && m.self.votes() {
		return 0
	}
	end := m.answersEnd()
	if m.manual.by != nil {
		end = min(end, m.manual.pausedTo)
	}
	return end
}

// leaseForCommands returns the lease that commands get. It is never extended while this node has no slots: a lease takes effect at once,
// but a View that takes slots away only when all running commands have ended. Until then the old View would serve the lost slots again.
func (m *Machine) leaseForCommands() int64 {
	if !m.HasSlots() {
		return min(m.lease.until, m.lease.reported)
	}
	return m.lease.until
}

// answersEnd returns the time until which most masters let this one take writes.
func (m *Machine) answersEnd() int64 {
	others := m.majority() - 1
	if others <= 0 || !m.self.votes() {
		return forever
	}
	ends := m.lease.ends[:0]
	for _, n := range m.list {
		if n != m.self && n.votes() && n.confirmed != 0 {
			ends = append(ends, n.confirmed+n.lets-n.lets/clockShare)
		}
	}
	m.lease.ends = ends
	if len(ends) < others {
		return 0
	}
	slices.Sort(ends)
	return ends[len(ends)-others]
}

// renewLease computes for how long this master may take writes, and asks others for more time.
func (m *Machine) renewLease() {
	l := &m.lease
	asks := m.self.votes() && (m.now >= l.renewAt || !m.health.ok)
	if asks {
		m.askMasters()
	}
	if asks || !m.large() || m.now >= l.until { // a scan of all nodes takes long
		l.until = m.leaseEnd()
	}
	if m.loss.unconfirmed && m.health.firstAt != 0 && (m.now < l.until || m.now-m.health.firstAt > undoTimeouts*m.settings.Timeout) {
		m.loss.unconfirmed, m.dirty = false, true
	}
	switch {
	case !m.health.ok:
		// The node takes no writes, so the end of the lease changes nothing.
	case m.now >= l.until:
		m.todo |= doState
	default:
		m.wakeAt = min(m.wakeAt, l.until)
	}
}

// askMasters pings so many masters that a majority has answered lately, and one more: the answer of a master stops counting when it
// fails over. It begins anywhere in the list, so that not all nodes ask the same ones.
func (m *Machine) askMasters() {
	parts := int64(renewals)
	if m.large() {
		parts = renewalsMany
	} else if m.hasFastGroup() {
		parts = fastRenewals
	}
	hasAnswered := func(n *Node) bool {
		return n.confirmed != 0 && m.now-n.confirmed < min(n.lets, m.settings.Timeout)/parts
	}
	missing, shortest := m.majority(), m.settings.Timeout
	for _, n := range m.list {
		if n == m.self || !n.votes() || n.confirmed == 0 {
			continue
		}
		shortest = min(shortest, n.lets)
		if hasAnswered(n) {
			missing--
		}
	}
	m.lease.renewAt = m.now + shortest/parts/renewalChecks
	if shortest < m.settings.Timeout {
		m.wakeAt = min(m.wakeAt, max(m.lease.renewAt, m.now+tickMs)) // the usual time between two checks is too long
	}
	m.pingMasters(missing, hasAnswered)
}

// pingMasters pings so many masters that neither owe an answer nor have given one.
func (m *Machine) pingMasters(missing int, hasAnswered func(*Node) bool) {
	if missing <= 0 {
		return
	}
	first := m.random.Intn(len(m.list))
	for i := 0; i < len(m.list) && missing > 0; i++ {
		n := m.list[(first+i)%len(m.list)]
		if n == m.self || !n.votes() || n.out == nil || !n.out.open || n.out.asks > 0 || hasAnswered(n) {
			continue
		}
		m.ping(n.out, bus.Ping)
		missing--
	}
}

// askCandidate pings a replica that is about to become a master, so that its answer counts from then on.
func (m *Machine) askCandidate(n *Node) {
	if n.out != nil && n.out.asks == 0 {
		m.ping(n.out, bus.Ping)
	}
}

// confirm notes that a node has answered the oldest of the Pings that were sent through a connection.
func (m *Machine) confirm(l *busLink) {
	if l.asks == 0 {
		return
	}
	if !m.packet.Withheld {
		m.confirmBy(l.node, l.askedAt, l.askedFor)
	}
	l.asks--
}

// confirmBy notes that a node lets this master take writes for some ms after the time at.
func (m *Machine) confirmBy(n *Node, at, ms int64) {
	if n.timeout == 0 {
		ms = min(ms, m.lease.shortest(m.settings.timeout(), m.now))
	}
	if at >= max(n.confirmed, m.lease.since) {
		n.confirmed, n.lets = at, ms
	}
}
