package quorum

import (
	"fmt"
	"slices"

	"kvorum/rules/outage"
)

// In a cluster, whoever wins an election in the group of a shard gets its slots. So the group carries the ID of its shard, and:
//
//   - A node whose group is that of another shard is in transit. It answers the members of that group, but it neither stands for election
//     nor follows their master. It leaves the group when its new master answers, and not earlier: what it knows of shards may be outdated,
//     as after a failover to a member that has joined while it was down. A version of the group that lists its master shows that.
//   - A node joins only the group of the node that the cluster has given it, whoever answers at that address.
//   - A member gives its data up only for the master of another shard.
//   - A server that is no node of a cluster does not join such a group. Nor does a node that the cluster has forgotten.

const reasonInTransit = "this node has been moved to another shard, and has not reached its master yet. " +
	"If nobody has moved it, run CLUSTER REPLICATE here with the master of its former shard. To continue without its new master, run SYNCGROUP LEAVE here first"

// Place is what a server is in its cluster. All fields are empty if it is no node of one.
type Place struct {
	Node    string // ID of the server
	Shard   string // ID of its shard
	Replica bool
	Master  string // ID of its master; "" if it is a master, or does not know its master

	Standbys outage.Standbys        // see outage.go
	Knows    func(node string) bool // reports whether the cluster has a node; nil: that cannot be told
}

// ListsNode reports whether a node of a cluster is a member.
func (g *Group) ListsNode(node string) bool {
	return node != "" && slices.ContainsFunc(g.Members, func(mb Member) bool { return mb.Node == node })
}

// isOf reports whether a group may be that of a replica's shard. Earlier versions of kvorum do not name the shard.
func (g *Group) isOf(shard, master string) bool {
	return g.Shard == "" || g.Shard == shard || g.ListsNode(master)
}

// isAnotherNode reports whether a group knows its members as nodes of a cluster, and this server is none of them, or no node.
//
// Without this rule, a master that restarts without its nodes.conf would win the group's election under a new node ID. The cluster would
// never give it the slots, and the members, which hear a master, would not stand for election.
func (m *Machine) isAnotherNode(g *Group) bool {
	return !slices.ContainsFunc(g.Members, func(mb Member) bool { return mb.Node == "" || mb.Node == m.view.Node })
}

// isUnknownNode reports whether the sender of a message is a node that this server's cluster does not have.
//
// Without this rule, the nodes of a removed host that boots again would become members. Nothing would show them, and elections would
// need their answers after the host is turned off.
func (m *Machine) isUnknownNode(a *Message) bool {
	return a.Node != "" && m.view.Knows != nil && !m.view.Knows(a.Node)
}

// inTransit reports whether this node is a replica in another shard than that of its group.
//
// Without this rule, a replica that gets CLUSTER REPLICATE and cannot reach its new master at once would find the former one through its
// group. It would go on with the data of one shard as the replica of another.
func (m *Machine) inTransit() bool {
	p := &m.view.Place
	if !p.Replica || m.state.Group.isOf(p.Shard, p.Master) {
		return false
	}

	// This node's version of the group may be from before its master joined.
	listedElsewhere := p.Master != "" && m.listed == p.Master
	return !listedElsewhere
}

// noteListed checks whether another member's version of the group lists the master that the cluster has given this node.
func (m *Machine) noteListed(g *Group) {
	if g.Name == m.state.Group.Name && g.ListsNode(m.view.Master) {
		m.listed = m.view.Master
	}
}

// ownShard returns the shard that this master's group is to name.
func (m *Machine) ownShard() string {
	if m.view.Replica { // it has won an election, and waits for the slots
		return m.state.Group.Shard
	}
	return m.view.Shard
}

// leaveLoneGroup is called when a server has got the order to follow a master, and calls next. A node gives a group of its own up at
// once: it has nothing to lose there. The group of a founder that it has just joined also has one member, but is not its own: the
// founder may be adding this node's ID, and would wait for that ID for ever.
func (m *Machine) leaveLoneGroup(next func()) {
	own := m.state.isFounderOnly() && m.state.Group.member(m.state.ID) != nil
	if !m.view.Replica || !own {
		next()
		return
	}
	m.quit(func(master Address) {
		next()
		m.begin(master, false)
	})
}

// isImpostor reports whether the answer to a poll has come from outside this node's group, and from another node than the master that the
// cluster has given it. A master of the cluster has been given none, so it follows only members.
//
// Without this rule, a replica without a group would join that of whichever master has the address now, as after two pods have swapped
// theirs, and replace its data with those of another shard. And the owner of the slots would follow a replica that has won the group's
// election, and is moved to another shard before it gets the slots.
func (m *Machine) isImpostor(a *Message) bool {
	own := m.state.Group.Name
	switch {
	case a.Node == "" || m.view.Shard == "" && m.view.Master == "":
		return false
	case own != "" && a.Group.Name == own: // the group may know of a failover before the cluster
		return false
	case m.view.Master != "":
		return a.Node != m.view.Master
	}

	// A member that has only lost its group file leads nowhere, and may soon be back.
	return a.Group.Name != "" || own != "" && a.Left.Group == own
}

// impostorTrouble says why this node does not follow the sender of such an answer.
func (m *Machine) impostorTrouble(a *Message) string {
	if m.bound() && a.Left.Group == m.state.Group.Name {
		return fmt.Sprintf("%s has left the group%s", m.following.master, m.silentStep())
	}
	return fmt.Sprintf("another node of the cluster has the address of the master, %s%s", m.following.master, m.silentStep())
}

// isSameShard reports whether the group of a message's sender claims the shard of this server's group.
func (m *Machine) isSameShard(a *Message) bool {
	return a.Group.Shard != "" && a.Group.Shard == m.state.Group.Shard
}

// hasPlainMaster reports whether the master of this node had no group when it last answered.
func (m *Machine) hasPlainMaster() bool { return m.plain != "" && m.plain == m.view.Master }

// notePlain notes whether the master of a node has no group. It reports whether that is a change, which it saves: after a restart the node
// must still know that it may replace such a master without an election.
func (m *Machine) notePlain(e *Answered) bool {
	plain := ""
	if hasNoGroups(e) {
		plain = m.view.Master
	}
	if !m.cfg.Cluster || e.Reason != "" && plain == "" || plain == m.plain || plain != "" && m.bound() {
		return false
	}
	m.plain, m.following.waits = plain, false
	m.save(m.state, nothing, nothing)
	return true
}
