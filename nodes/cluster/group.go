package cluster

import (
	"kvorum/base/slot"
	rules "kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/quorum"
)

// All that the machines of the cluster and of the group (min-sync-replicas) know of each other. The server and test/sim share it.
//
//	cluster.View ──────── PlaceOf ─────► quorum.View
//	cluster.ServerView ◄── WithGroup ─── quorum.Status

// PlaceOf returns what the group must know of a node's role in its cluster. view is nil until the node has one.
func PlaceOf(id bus.ID, view *rules.View) quorum.Place {
	p := quorum.Place{Node: id.String()}
	if view == nil {
		return p
	}

	p.Shard = view.Shard.String()
	p.Replica = view.Replica
	p.Standbys = view.Standbys
	p.Knows = view.Knows
	if view.Master != nil {
		p.Master = view.Master.ID.String()
	}
	return p
}

// WithGroup adds to a ServerView what the cluster must know of the node's group. epoch is the one in which the node leads the group and has
// reconciled the migration ledger, else 0. taken are the slots that the ledger says the group has imported.
func WithGroup(s rules.ServerView, status *quorum.Status, epoch uint64, taken *slot.Set) rules.ServerView {
	group := &status.Group
	enabled := status.Standing != quorum.Off

	// A member that still loads its data has no Status of the machine yet. If it passed for a node without a group, a CLUSTER FAILOVER
	// at that time would promote it without an election.
	inGroup := group.Name != "" || status.Rejoining

	s.Group = rules.GroupView{
		InGroup:           inGroup,
		NotJoined:         enabled && !inGroup,
		Name:              group.Name,
		Shard:             group.Shard,
		IsMember:          group.ListsNode,
		Epoch:             epoch,
		Taken:             taken,
		Leader:            status.Leader,
		OtherCandidate:    status.OtherCandidate,
		FounderOnly:       status.FounderOnly,
		Resigned:          status.Resigned,
		NoFailover:        status.FailoverReadiness.NoFailover,
		MayLackWrites:     status.MayLackWrites,
		WrongNodeAtMaster: status.WrongNodeAtMaster,
		Followers:         len(group.Members) - 1 + status.Joining,
	}

	// While the members change there are two lists. The shape is that of the new one.
	if n := len(group.Lists); n > 0 {
		s.Group.Shape.Size = len(group.Members)
		s.Group.Shape.Needed = group.Lists[n-1].K
	}
	if status.QuorumLost {
		old := group.Lists[0]
		s.Group.VotersIfQuorumLost = len(old.IDs) - old.K
	}

	// A member gets missing writes back in an election, not by a recovery from its replicas.
	s.Recovering = s.Recovering && !inGroup
	return s
}
