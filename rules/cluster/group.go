package cluster

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
	"kvorum/rules/placement"
)

// With min-sync-replicas the nodes of a shard are a group, which decides who may be their master (package rules/quorum). The
// cluster decides when a replica tries, and tells the clients:
//
//	the master is down, or CLUSTER FAILOVER ─► LeadGroup ─► the group's election ─► votes of the masters ─► the slots
//
// A replica that leads its group has all confirmed writes, and the old master has stopped. So it asks for votes as in a forced
// failover, until it gets them.

const (
	leadAgainMs        = 1000 // time between two attempts of a replica to lead its group
	quorumLostTimeouts = 2    // node timeouts for which a master has lost its quorum before it calls itself down
	strangersMs        = 2000 // time after which a replica that has the setting has told its master so
	twinMs             = 2000 // time after which a replaced master has heard of its successor
)

// GroupView is what a node must know of its group.
type GroupView struct {
	InGroup           bool                   // the node belongs to a group
	Name              string                 // name of the group; the epochs of another one count from 1 again
	Epoch             uint64                 // epoch in which the node leads its group and may serve its slots; 0 if there is none
	Taken             *slot.Set              // with Epoch: slots that the group has taken from others, of which this node may not have heard
	OtherCandidate    bool                   // another member holds an election, or has won one
	FounderOnly       bool                   // the node has founded its group, which has never had another member
	MayLackWrites     bool                   // the node has the setting and no group, and its master may have one that has acknowledged writes
	Resigned          bool                   // the master has restarted, and waits for another member to take its place
	NoFailover        bool                   // no election could succeed without the master
	NotJoined         bool                   // the node has the setting and no group
	WrongNodeAtMaster bool                   // another node answers at the address of the node's master
	Shard             string                 // ID of the shard that the group names; "": none
	Leader            string                 // ID of the node that this one follows in its group, and hears; "": none
	IsMember          func(node string) bool // reports whether the node with an ID is a member; nil: none is
	// VotersIfQuorumLost is, on a master that too few members follow, how many members an election needs; otherwise 0.
	VotersIfQuorumLost int
	// Followers is, on a master of a group, how many other servers are members or about to become members.
	Followers int
	// Shape is the size of the group and its min-sync-replicas.
	Shape placement.Group
}

// grouping is what a node remembers of its group.
type grouping struct {
	servedIn     uint64 // epoch of the group in which this node has last been a master of the cluster
	served       string // name of that group
	askedAt      int64  // time of the last LeadGroup
	quorumLostAt int64  // time since which too few members follow this master; 0: enough do
	calledDownAt int64  // time at which this master last called itself down
	strangerAt   int64  // time since which a replica outside of the group may replace this master; 0: none may
	member       bool   // what this node has last told its shard in bus.Header.Member
	warned       bool   // the log has told of this replica
}

// GroupChanged says that ServerView.Group has changed. Change has to call it.
func (m *Machine) GroupChanged() {
	m.todo |= doElection
	m.announceMembership()
	m.yieldAfterGrace()
}

// announceMembership tells the replicas of the shard at once that this node has joined or left a group. It also keeps the flag nofailover
// on an outsider, so that no node counts on its promotion.
func (m *Machine) announceMembership() {
	if on := m.server.Group.InGroup; on != m.group.member {
		m.group.member = on
		m.pong(true, machine.Unsaved)
	}
	m.announce()
}

// isOutsider reports whether this replica lacks min-sync-replicas, while its master and another replica are a group. After a start it
// may hear only that replica.
func (m *Machine) isOutsider() bool {
	g, master := &m.server.Group, m.self.master
	if master == nil || g.InGroup || g.NotJoined {
		return false
	}
	isMember := func(n *Node) bool { return n != m.self && n.member }
	return (master.member || master.heardAt == 0) && slices.ContainsFunc(master.replicas, isMember)
}

// leadsGroup reports whether this replica has won an election that entitles it to its master's slots.
func (m *Machine) leadsGroup() bool {
	g := &m.server.Group
	if g.Epoch <= 1 || g.FounderOnly {
		return false // it leads no group, or one that it has founded, which has none of the shard's data
	}

	// A master that the cluster has just demoted still leads its old term for a moment. It would ask for the slots back.
	servedAlready := g.Epoch == m.group.servedIn && g.Name == m.group.served
	return !servedAlready && !m.inTransit()
}

// isMember reports whether the group of this node lists a node.
func (m *Machine) isMember(n *Node) bool {
	lists := m.server.Group.IsMember
	return lists != nil && lists(n.ID.String())
}

// inTransit reports whether this replica has been moved to another shard, and is still in the group of the former one. Two shards may
// have one ID, because a soft reset of Redis keeps it. Then it shows by a member that serves other slots.
//
// Without this rule, a replica that wins an election in shard A and then gets CLUSTER REPLICATE would ask for the slots of shard B,
// with the data of A.
func (m *Machine) inTransit() bool {
	g, master := &m.server.Group, m.self.master
	if !g.InGroup || master == nil || m.isMember(master) {
		return false
	}
	return g.Shard != "" && g.Shard != m.self.Shard.String() || m.memberServes()
}

// memberServes reports whether a member of this node's group is a master with slots.
func (m *Machine) memberServes() bool {
	return slices.ContainsFunc(m.list, func(n *Node) bool { return n.votes() && m.isMember(n) })
}

// mayLackWrites reports whether this replica is outside of a group that its master may have.
//
// Without this rule, a replica that restarts without its group file while the master is down would be promoted as in a cluster without
// groups. The writes that another replica has acknowledged meanwhile would be lost.
func (m *Machine) mayLackWrites() bool {
	g := &m.server.Group
	if g.MayLackWrites || m.isOutsider() {
		return true
	}

	// The master had no group before this node's start. It may have formed one with another replica since.
	neverLinked := m.server.SilentMs < 0
	return g.NotJoined && neverLinked && len(m.self.master.replicas) > 1
}

// resolveShardCollision gives this master of a group a new shard ID if the sender of a packet is the master of another shard with the
// same one, as after a soft reset of Redis. Members tell by that ID whom they may follow. Two masters of one shard, as in a failover, claim
// the same slots, or one of them soon follows the other.
func (m *Machine) resolveShardCollision(n *Node) {
	g := &m.server.Group
	switch {
	case n.Shard != m.self.Shard || !n.is(bus.Master) || !m.self.votes() || g.Epoch == 0 || g.VotersIfQuorumLost > 0 || m.isMember(n),
		m.slots.outdated(n, m.packet.ConfigEpoch, (*slot.Set)(m.packet.Claims)) < slot.Count:
		n.twinAt = 0
	case n.twinAt == 0:
		n.twinAt = m.now
	case m.now-n.twinAt >= twinMs:
		n.twinAt, m.self.Shard = 0, m.newID()
		m.log(logx.LevelNotice, "Master %s has the shard ID of this master. The ID of this shard is %s now.", n.describe(), m.self.Shard)
		m.changed(0)
		m.pong(false, machine.Synced)
	}
}

// canReplace reports whether there is a point in replacing this replica's master. A master without slots may have keys of the first
// slot that comes to its shard, or its group may have taken that slot. So a group replaces it, unless the shard has another master.
// After a salvage the master is no member any more.
func (m *Machine) canReplace(master *Node) bool {
	return master.slotCount > 0 || m.server.Group.InGroup && (m.isMember(master) || m.leadsGroup()) && !m.memberServes()
}

// followLeader makes a member of a shard without slots follow the master that has won the election of its group. No claim tells of
// such a failover.
func (m *Machine) followLeader() {
	g, own := &m.server.Group, m.self.leader()
	if g.Leader == "" || g.Epoch != 0 || own.slotCount > 0 {
		return
	}
	if n := m.Find([]byte(g.Leader)); n != nil && n != own && n != m.self && n.is(bus.Master) && n.Shard == m.self.Shard {
		m.log(logx.LevelNotice, "Master %s has won the election of this shard's group. Reconfiguring myself as its replica.", n.describe())
		m.follow(n)
	}
}

// followGroup begins a forced failover on a replica that leads its group.
func (m *Machine) followGroup() {
	if master := m.self.master; master != nil && m.canReplace(master) && m.leadsGroup() && !m.manual.isReady() {
		m.log(logx.LevelNotice, "This replica is the master of its group now, and asks for the slots.")
		m.election = election{}
		m.manual.until, m.manual.ready, m.manual.unasked = m.now+unaskedMs, true, true
	}
}

// askGroup has this replica hold an election in its group, unless another one is ahead. Only an order overrules that: a leader that
// gets no votes would otherwise win its group back from the member that an operator has told to take over.
func (m *Machine) askGroup() {
	m.explain("Waiting for the election in the group of min-sync-replicas.")
	ordered := m.manual.isReady() && !m.manual.unasked
	ready := m.group.askedAt == 0 || m.now-m.group.askedAt >= leadAgainMs
	if ready && !m.inTransit() && (ordered || !m.server.Group.OtherCandidate) {
		m.group.askedAt = m.now
		m.act(DataAction{Kind: LeadGroup, Planned: m.manual.isPlanned()})
	}
}

// claimTaken gives this node, which takes over, the slots that its group has taken.
//
// Without this rule, a slot would stay with its former owner if the master imported it and failed before this node heard the claim. The
// writes that this shard has acknowledged for the slot would be out of reach.
func (m *Machine) claimTaken() {
	taken := m.server.Group.Taken
	if taken == nil {
		return
	}
	for s := taken.Next(0); s < slot.Count; s = taken.Next(s + 1) {
		if m.slots.owner[s] != m.self {
			m.assign(s, m.self)
		}
	}
}

// ShardSlots returns the slots of this node, or of its master, for use while the Machine stays as it is.
func (m *Machine) ShardSlots() *slot.Set { return m.self.leader().slots }

// ShardNodes returns the IDs of the nodes of a shard that are not down.
func (m *Machine) ShardNodes(shard bus.ID) (ids []bus.ID) {
	for _, n := range m.list {
		if n.Shard == shard && !n.IsDown() {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// OpenSlots returns the slots whose keys move one by one, by the node at the other end.
func (m *Machine) OpenSlots() (leaving, coming map[bus.ID]*slot.Set) {
	byNode := func(moves map[int]*Node) map[bus.ID]*slot.Set {
		sets := make(map[bus.ID]*slot.Set)
		for s, n := range moves {
			if sets[n.ID] == nil {
				sets[n.ID] = new(slot.Set)
			}
			sets[n.ID].Add(s)
		}
		return sets
	}
	return byNode(m.slots.migrating), byNode(m.slots.importing)
}

// ServedElsewhereSince reports whether another shard serves a slot under a newer epoch than the given one.
func (m *Machine) ServedElsewhereSince(s int, epoch uint64) bool {
	owner := m.slots.owner[s]
	return owner != nil && owner.Shard != m.self.Shard && owner.ConfigEpoch > epoch
}

// ServedByShardOf reports whether the node with an ID, or another one of its shard, serves a slot.
func (m *Machine) ServedByShardOf(s int, id []byte) bool {
	n, owner := m.Find(id), m.slots.owner[s]
	return n != nil && owner != nil && (owner == n.leader() || owner.Shard == n.Shard)
}

// forgetEndedMoves lets a member that follows its master forget the moves of slots that have changed hands. The stream may not tell
// it: an election may come between the claim and CLUSTER SETSLOT NODE.
func (m *Machine) forgetEndedMoves() {
	o := &m.slots
	if open := len(o.migrating) + len(o.importing); open > 0 && m.server.Group.InGroup && m.server.Group.Epoch == 0 && m.self.master != nil {
		o.keepMoves(m.self.master)
		if len(o.migrating)+len(o.importing) < open {
			m.changed(doState)
		}
	}
}

// successorInGroup returns the master that has replaced this member's master, or this member, once that one has no slots left; else nil. The
// last slot may go to another shard, if it has moved just before the failover. The successor may have joined the group while this node was
// down. But if a member serves slots, a master outside of the group is of another shard with the same ID. Where the members are not
// known as nodes, claimant comes first: the master that has just taken the last slots.
func (m *Machine) successorInGroup(claimant *Node) (successor *Node) {
	if !m.server.Group.InGroup || m.self.leader().slotCount > 0 {
		return nil
	}
	anyMember := m.memberServes()
	for _, n := range m.list {
		if n != m.self && n.Shard == m.self.Shard && n.votes() && m.isMember(n) == anyMember && successor != claimant {
			successor = n
		}
	}
	return successor
}

// NewestEpoch returns the largest epoch that this node knows.
func (m *Machine) NewestEpoch() uint64 { return m.maxEpoch() }

// Restore has the new master of a group claim slots that the group has taken, and all its slots under no epoch before the given one.
// A replica does so when it takes over.
func (m *Machine) Restore(taken *slot.Set, epoch uint64) {
	if epoch > m.epoch {
		m.epoch = epoch
		m.changed(0)
	}
	if taken.Len() > 0 || m.self.ConfigEpoch < epoch {
		m.ClaimSlots(taken, epoch)
	}
}

// EndImports ends the moves that bring keys of some slots to this node one by one.
func (m *Machine) EndImports(slots *slot.Set) {
	for s := range m.slots.importing {
		if slots.Has(s) {
			delete(m.slots.importing, s)
			m.changed(doState)
		}
	}
}

// Reopen has the new master of a group go on with a move that its predecessor has begun: state is SlotMigrates or SlotImports, and id
// names the node at the other end. A replica keeps the move when it takes over, unless the slot has changed hands.
func (m *Machine) Reopen(s int, state SlotState, id []byte) {
	moves, n := m.slots.importing, m.Find(id)
	if state == SlotMigrates {
		moves = m.slots.migrating
	}
	if n == nil || n.leader() == m.self.leader() || !m.self.IsReplica() && (m.slots.owner[s] == m.self) != (state == SlotMigrates) {
		return
	}
	moves[s] = n.leader()
	m.changed(doState)
}

// StrangerWarning says what is wrong while HasStranger reports true.
const StrangerWarning = "a replica of this master does not have min-sync-replicas, and may be promoted without the last acknowledged writes. " +
	"Give it 'cluster-replica-no-failover yes'"

// watchStrangers checks whether this master has more replicas that may take over than its group has. The other masters would vote for
// such a replica, and no member can keep them from it.
func (m *Machine) watchStrangers() {
	g, candidates := &m.group, 0
	for _, r := range m.self.replicas {
		if !r.is(bus.NoFailover | bus.Down | bus.MaybeDown) {
			candidates++
		}
	}
	switch {
	case m.server.Group.Epoch == 0 || !m.self.votes() || candidates <= m.server.Group.Followers:
		g.strangerAt, g.warned = 0, false
	case g.strangerAt == 0:
		g.strangerAt = m.now
	case !g.warned && m.now-g.strangerAt >= strangersMs:
		g.warned = true
		m.log(logx.LevelWarning, "The durability guarantee of min-sync-replicas is at risk: %s.", StrangerWarning)
	}
}

// HasStranger reports whether a replica outside of this master's group may replace the master.
func (m *Machine) HasStranger() bool { return m.group.warned }

// resign calls this master down if its members work, and do not reach it. They can go on without it.
//
// Without this rule, a partition between a master and its replicas alone would stop writes for as long as it lasts: the master commits
// nothing, and the other masters, which still reach it, see no failure.
func (m *Machine) resign() {
	g, voters := &m.group, m.server.Group.VotersIfQuorumLost
	if voters == 0 || !m.self.votes() || !m.electionPossible(voters) {
		g.quorumLostAt = 0
		return
	}
	if g.quorumLostAt == 0 {
		g.quorumLostAt = m.now
	}

	waitedEnough := m.now-g.quorumLostAt > quorumLostTimeouts*m.settings.Timeout
	calledDownLately := m.now-g.calledDownAt < lossRepeat
	if !waitedEnough || calledDownLately {
		return
	}

	if g.calledDownAt < g.quorumLostAt {
		m.log(logx.LevelWarning, "The replicas of this master are up but cannot reach it. It reports itself as failed to trigger a failover.")
	}
	g.calledDownAt = m.now
	m.callDown(m.self)
}

// electionPossible reports whether this master knows that enough of its replicas work. In a minority it would not learn of their failure,
// and its FAIL message would arrive only when the network is back.
func (m *Machine) electionPossible(voters int) bool {
	return m.self.working() >= voters && m.mastersHeard() >= m.majority()
}

// isPlanned reports whether a healthy master has paused its writes for this failover. One that yields has paused them, too, but its disk
// may not let it answer the group's election.
func (f *manual) isPlanned() bool { return f.requested && f.offset >= 0 }
