package quorum

import "slices"

// In a cluster, the group of a node must be the one of its shard: whoever wins an election there gets the slots. A node that is moved to
// another shard leaves its group when its new master answers. It does not leave earlier, because it cannot tell such a move from a
// failover to a member that has joined while it was down. Until then it is in transit: it answers the members of its old group, but it
// neither stands for election nor follows their master. The transit ends when any version of the group lists its new master.

const reasonInTransit = "this node has been moved to another shard, and has not reached its master yet. To go on without that master, say SYNCGROUP LEAVE here first"

// listsNode reports whether a node of a cluster may be a member. Groups of earlier versions of kvorum name no nodes.
func (g *Group) listsNode(node string) bool {
	return slices.ContainsFunc(g.Members, func(mb Member) bool { return mb.Node == "" || mb.Node == node })
}

// isAnotherNode reports whether a group knows its members as nodes of a cluster, and this server is none of them, or no node. The cluster would
// never give it the slots, so it must not win an election there.
func (m *Machine) isAnotherNode(g *Group) bool { return !g.listsNode(m.view.Node) }

// checkTransit ends the transit if a version of this server's group lists the master that the cluster has given it.
func (m *Machine) checkTransit(g *Group) {
	if m.inTransit && m.assigned != "" && g.Name == m.state.Group.Name && g.listsNode(m.assigned) {
		m.inTransit = false
	}
}

// enterShard is called when a node has got the order to follow a master, and calls next. foreign says that the node does not have the
// data of that master's shard.
func (m *Machine) enterShard(foreign bool, next func()) {
	switch {
	case m.assigned == "" || !m.bound():
		next()
	case m.state.isLone(): // it has nothing to lose, and would win any election
		m.quit(func(master Address) {
			next()
			m.begin(master, false)
		})
	case foreign && !m.inTransit && !m.state.Group.listsNode(m.assigned):
		m.inTransit = true
		m.save(m.state, next, next)
	default:
		next()
	}
}
