package admin

import (
	"slices"
	"strconv"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// With min-sync-replicas a master and its replicas are a group with its own list of members. add-node and del-node change the
// cluster, and then wait until the lists have followed, so that the next command of a script finds the groups as it expects them.

// syncGroup is what a master says about its group in INFO.
type syncGroup struct {
	master         *node
	nodeinfo.Group // Needed is 0 if the node leads no group
}

func isAway(member nodeinfo.Peer) bool { return member.State == "away" }

// replication returns that section of a node's INFO; it is empty after an error.
func (n *node) replication() nodeinfo.Status {
	info, _ := client.AskStatus(n.do, "replication")
	return info
}

// group returns the group that the node leads. A node that does not answer leads none.
func (n *node) group() syncGroup {
	if info := n.replication(); info.IsMaster() {
		return syncGroup{n, info.Group}
	}
	return syncGroup{master: n}
}

// memberID returns the ID that the node has in its group, "" if it has none or does not tell it.
func (n *node) memberID() string {
	if n.conn == nil {
		return ""
	}
	return n.replication().Group.MemberID
}

// has reports whether the group lists a member.
func (g *syncGroup) has(id string) bool {
	return slices.ContainsFunc(g.Members, func(m nodeinfo.Peer) bool { return m.ID == id })
}

// membership is the place of a node in the group of another one.
type membership struct {
	group  syncGroup
	member nodeinfo.Peer
}

// membershipOf returns the group of another master that lists a node, nil if there is none. All masters are asked, because the
// cluster still takes a member for a master if it was one when it failed. A node that is down is recognized by its address.
func (s *session) membershipOf(n *node) *membership {
	id := n.memberID()
	for _, master := range s.masters() {
		if master == n {
			continue
		}
		g := master.group()
		for _, m := range g.Members {
			if m.ID == id || n.conn == nil && isAway(m) && m.Host+":"+strconv.Itoa(m.Port) == n.address() {
				return &membership{g, m}
			}
		}
	}
	return nil
}

// checkCanLeave returns an error if the shard could acknowledge no writes without the member.
func (ms *membership) checkCanLeave(n *node) error {
	g := &ms.group
	if g.master.Slots.Len() == 0 && len(g.master.Importing) == 0 {
		return nil
	}
	// The removal of a member that is away stops nothing now, so then those count that may come back.
	replicas, away := -1, 0 // the master is a member, too
	for _, m := range g.Members {
		switch {
		case m.ID == ms.member.ID:
		case isAway(m) && !isAway(ms.member):
			away++
		default:
			replicas++
		}
	}
	if replicas >= g.Needed {
		return nil
	}
	advice := "First add a replica with add-node --replica --master-id " + g.master.ID + " and let it catch up, or lower min-sync-replicas on the master."
	if replicas+away >= g.Needed {
		advice += " If the members that are away come back, as after a failover, just run this command again."
	}
	return wire.Failf("Without %s the master %s would have %d working replicas, and min-sync-replicas is %d: it would refuse all writes. %s",
		n.address(), g.master.address(), replicas, g.Needed, advice)
}

// awaitLeft waits until the group no longer lists the member. Until then elections need its answer.
func (ms *membership) awaitLeft(s *session, n *node) error {
	master := ms.group.master
	if s.poll(formWaitMax, func() bool { g := master.group(); return !g.has(ms.member.ID) }) {
		return nil
	}
	return wire.Failf("Node %s has left the cluster, but the group of %s still lists it. Stop the node, and send SYNCGROUP FORGET %s to %s.",
		n.address(), master.address(), ms.member.ID, master.address())
}

// awaitMember waits until a new replica counts for its master, if both have min-sync-replicas. A large data set takes longer, which
// is no error.
func (s *session) awaitMember(replica, master *node) {
	if replica.memberID() == "" || master.group().Needed == 0 {
		return
	}
	// The replica gets another ID when it leaves its former group.
	if !s.poll(formWaitMax, func() bool { g := master.group(); return g.has(replica.memberID()) && !g.Changing }) {
		s.warn("*** Replica %s does not count for min-sync-replicas yet. 'kvorum cluster check' says why.\n", replica.address())
	}
}
