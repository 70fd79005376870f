package admin

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/rules/placement"
)

// withoutLostReplicas leaves out the replicas that are down.
func (s *session) withoutLostReplicas(sites placement.Cluster) placement.Cluster {
	return slices.DeleteFunc(sites, func(n placement.Node) bool { return n.MasterID != "" && s.byID(n.ID) == nil })
}

// chooseMaster returns the master that a replica should follow, nil if there is none. except may be nil.
func (s *session) chooseMaster(sites placement.Cluster, replica, except *node) *node {
	var masters []string
	for _, n := range s.masters() {
		if n != except {
			masters = append(masters, n.ID)
		}
	}
	return s.byID(plan.Assign(sites, []string{replica.ID}, masters, len(sites))[replica.ID])
}

// run lets an empty node join the cluster.
func (op AddNode) run(s *session) error {
	added, err := parseAddress(op.New)
	if err != nil {
		return err
	}
	first, err := parseAddress(op.Node)
	if err != nil {
		return err
	}
	s.step(">>> Adding node %s to cluster %s\n", added.address(), first.address())
	if err := s.open(first); err != nil {
		return err
	}
	if err := s.awaitAgreement(); err != nil {
		return err
	}
	if err := s.inspect(true); err != nil && !(errors.Is(err, errFailed) && op.Replica && s.mayAddReplicaToOpenSlots()) {
		return err
	}
	var master *node
	if op.Replica && op.MasterID != "" {
		master = s.byID(op.MasterID)
		if master == nil {
			return wire.Failf("No such master ID %s", op.MasterID)
		}
	}
	if err := cmp.Or(s.admit(added), s.checkSiteOf(added)); err != nil {
		added.close()
		return err
	}
	sites := s.askPlacement()
	sites.add(added)
	if op.Replica {
		master = s.placeReplica(sites.Cluster, added, master)
	} else if risk := plan.ShapeRisk(sites.Cluster, len(s.masters())+1); risk != "" {
		s.warn("[WARNING] Once this master has slots, losing one %s can stop the cluster. %s\n", sites.Level(), risk)
	}
	s.nodes = append(s.nodes, added)
	if master != nil {
		s.reviewReplica(added.ID, master.ID)
	}
	if s.DryRun {
		role := "a master without slots"
		if master != nil {
			role = "a replica of " + master.address()
		}
		s.wouldDo("%s would join the cluster as %s.", added.address(), role)
		return nil
	}
	return s.enroll(added, s.nodes[0], master)
}

// enroll makes a node join the cluster of first, as a replica unless master is nil.
func (s *session) enroll(added, first, master *node) error {
	if master == nil {
		if err := s.copyFunctions(first, added); err != nil {
			return err
		}
	}
	s.step(">>> Send CLUSTER MEET to node %s to make it join the cluster.\n", added.address())
	if err := s.meet(added, first); err != nil {
		return err
	}
	s.copySharedEntries(first, added)
	next := time.Now().Add(meetAgain)
	joined := func() bool {
		if s.joined() {
			return true
		}
		s.dropSilent(added, master)
		s.meetAnew(added, &next)
		return false
	}
	if master == nil {
		// The next command finds the node wherever it asks, and can give it slots.
		if err := s.await(func() bool { return joined() && added.serving() }); err != nil {
			return err
		}
	} else {
		if err := s.awaitJoin(func() bool { return joined() && s.agree() }); err != nil {
			return err
		}
		s.step(">>> Configure node as replica of %s.\n", master.address())
		if _, err := added.do("CLUSTER", "REPLICATE", master.ID); err != nil {
			return err
		}
		added.MasterID = master.ID
		s.countReplicas()
		if s.awaitReplicas() != nil {
			s.warn("*** New node added, without the data of its master.\n")
			return nil
		}
		s.awaitMember(added, master)
	}
	s.good("[OK] New node added correctly.\n")
	return nil
}

// dropSilent handles nodes whose connections have broken. It connects anew, or else counts them as lost, unless they are needed.
func (s *session) dropSilent(needed ...*node) {
	for _, n := range slices.Clone(s.nodes) {
		if _, err := n.view(); err == nil || client.IsReply(err) {
			continue
		}
		if again := (&node{Node: n.Node}); again.connect(&s.Options) == nil {
			n.conn = again.conn
		} else if !slices.Contains(needed, n) && len(s.nodes) > 2 {
			s.warn("*** Node %s has stopped answering. It hears of the new node when it is back.\n", n.address())
			s.nodes, s.unreachableNodes = without(s.nodes, n), append(s.unreachableNodes, n)
		}
	}
}

// placeReplica returns the master of a new replica, which it chooses unless the user has. It warns if the shard would still depend on the
// replica's host or zone.
func (s *session) placeReplica(sites placement.Cluster, added, master *node) *node {
	sites = s.withoutLostReplicas(sites)
	if master == nil {
		master = s.chooseMaster(sites, added, nil)
		s.printf("Automatically selected master %s\n", master.address())
	}
	replica, shard, level := sites.ByID(added.ID), sites.ByID(master.ID), sites.Level()
	replica.MasterID = master.ID
	shard.Group.Size++
	for _, risk := range sites.Verdict(level).Risks {
		crowded := risk.Cause == placement.NoCopy || risk.Inside > 1
		if risk.Master == shard.Name && risk.Domain == replica.Domain(level) && crowded {
			s.warn("[WARNING] %s\n", risk)
		}
	}
	return master
}

// mayAddReplicaToOpenSlots reports whether add-node --replica goes on although slots are open. With min-sync-replicas, a shard may need
// the replica to finish their migration.
func (s *session) mayAddReplicaToOpenSlots() bool {
	hasSetting := func(n *node) bool { return n.memberID() != "" }
	return slices.ContainsFunc(s.masters(), hasSetting) && s.covered().Len() == slot.Count && s.agree()
}

// serving reports whether a node accepts keys.
func (n *node) serving() bool {
	info, err := client.AskClusterStatus(n.do)
	return err == nil && info.OK
}

// copySharedEntries gives a new node the shared entries of the cluster. The other nodes may not know a password that it accepts.
func (s *session) copySharedEntries(from, to *node) {
	if info, _ := client.AskStatus(from.do, "kvorum"); info.Shared.Digest == "" { // other servers have no such section
		return
	}
	s.step(">>> Send the shared entries to %s\n", to.address())
	entries, err := from.do("SHARED", "DUMP")
	if err == nil {
		_, err = to.do("SHARED", "DUMP") // a server that lacks the command would quote the entries in its error, with their secrets
	}
	if err == nil {
		_, err = to.do("SHARED", "MERGE", string(entries.Str))
	}
	if err != nil {
		s.warn("*** The new node may lack the shared users and settings: %s. Run kvorum shared status before it gets slots or clients.\n", client.Reason(err))
	}
}
