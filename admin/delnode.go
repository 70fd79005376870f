package admin

import (
	"errors"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/rules/placement"
)

// del-node makes all nodes forget one of them, and resets that one. Both steps can lose data: a reset empties a replica, and a source
// that forgets the target of a key-by-key migration closes the slot, which hides the keys that have moved.

// run makes the cluster forget a node.
func (op DelNode) run(s *session) error {
	first, err := parseAddress(op.Node)
	if err != nil {
		return err
	}
	s.step(">>> Removing node %s from cluster %s\n", op.ID, first.address())
	if err := s.open(first); err != nil {
		return err
	}
	s.includeStandbys()
	gone := s.byID(op.ID)
	down := gone == nil
	if down {
		gone = withID(s.unreachableNodes, op.ID)
	}
	if down && gone != nil { // the first node may not have heard yet who serves the slots now
		for number := range slot.Count {
			if s.ownerOf(number) != nil {
				gone.Slots.Remove(number)
			}
		}
	}
	switch {
	case gone == nil:
		return wire.Failf("No such node ID %s", op.ID)
	case down && s.expectsFailover(gone):
		return wire.Failf("Node %s does not answer, and none of its replicas has replaced it yet. Wait for the failover; "+
			"kvorum cluster check and the replicas' logs say what delays it.", gone.address())
	case !down && s.isNeededForElection(gone):
		return wire.Failf("The group of %s has no master, and an election may need this member's data (min-sync-replicas). "+
			"Wait until it has one; kvorum cluster check says what delays it. To discard the data, send the node CLUSTER RESET first.", gone.address())
	case gone.Slots.Len() > 0 && down:
		return wire.Failf("Node %s does not answer, and nobody else serves its %d slots. Start it again. If its data is lost, fix "+
			"--fix-with-unreachable-masters gives the slots to other masters.", gone.address(), gone.Slots.Len())
	case gone.Slots.Len() > 0:
		return wire.Failf("Node %s is not empty! Reshard data away and try again.", gone.address())
	}
	if err := s.checkNoImportedKeys(gone); err != nil {
		return err
	}
	if err := s.checkSourcesAnswer(); err != nil {
		return err
	}
	redirections, err := s.findRedirections(gone, down)
	if err != nil {
		return err
	}
	membership := s.membershipOf(gone)
	if membership != nil {
		if err := membership.checkCanLeave(gone); err != nil {
			return err
		}
	}
	planned := s.reviewRemoval(gone)
	if planned.Slots > 0 { // Execute compares with this later reading. A silent master delays it, for about as long as its failover takes
		return promotedMeanwhile(gone)
	}
	if s.DryRun {
		s.wouldDo("all nodes would forget %s, and its replicas would follow other masters.", gone.address())
		return nil
	}
	for _, r := range redirections {
		s.step(">>> Slot %d goes on migrating to %s\n", r.slot, r.successor.address())
		if err := r.source.setSlots([]int{r.slot}, "MIGRATING", r.successor.ID); err != nil {
			return err
		}
	}
	removal := Step{Changes: []*plan.Server{planned}, Do: func() error { return s.remove(gone) }}
	if _, err := Execute(removal, s.at); err != nil || membership == nil {
		return err
	}
	return membership.awaitLeft(s, gone)
}

// expectsFailover reports whether a replica should replace a master that is down. A group with min-sync-replicas does so also without
// slots: it may have keys of one that is migrating to it, or that it has taken and no other node has heard of.
func (s *session) expectsFailover(gone *node) bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		isCandidate := n.MasterID == gone.ID && !n.isStandby()
		return isCandidate && (gone.Slots.Len() > 0 || n.memberID() != "" && n.mayHoldData())
	})
}

// isNeededForElection reports whether a node is a member of a group that has data or slots, and no master. A reset would make it a lost
// disk. A server that answers for the master may have lost its files, or may wait for the election itself.
func (s *session) isNeededForElection(n *node) bool {
	own := n.replication()
	if !n.IsReplica() || own.Group.Size < 2 {
		return false
	}
	master := s.byID(n.MasterID)
	if master == nil {
		master = withID(s.unreachableNodes, n.MasterID)
	} else if its := master.replication(); its.IsMaster() && (its.Group.Name == own.Group.Name || own.Link.Up) {
		return false
	}
	return n.mayHoldData() || master != nil && master.Slots.Len() > 0
}

// mayHoldData reports whether a node has keys, imports a slot, or does not tell.
func (n *node) mayHoldData() bool {
	databases, err := n.databases()
	return err != nil || len(databases) > 0 || len(n.Importing) > 0
}

// checkNoImportedKeys returns an error if a master without slots, or its replicas, have keys of a slot that is migrating to it. The
// source has deleted these keys. The slot may be open at the source only: a promoted replica of Redis 7 does not know of the migration.
func (s *session) checkNoImportedKeys(gone *node) error {
	var migrating []nodetable.OpenSlot
	for _, source := range s.masters() {
		migrating = append(migrating, source.Migrating...)
	}
	for _, n := range s.nodes {
		if n.MasterID != gone.ID && (n != gone || n.IsReplica()) {
			continue
		}
		for _, open := range slices.Concat(n.Importing, migrating) {
			keys, err := n.count(open.Slot)
			if err != nil {
				return err
			}
			if keys > 0 {
				return wire.Failf("Node %s is not empty: %s has %d keys of the migrating slot %d. Finish the migration first, "+
					"with kvorum cluster fix.", gone.address(), n.address(), keys, open.Slot)
			}
		}
	}
	if gone.IsReplica() || gone.conn == nil {
		return nil
	}
	databases, err := gone.databases() // the slot may have been closed on this side only
	if len(databases) > 0 {
		return wire.Failf("Node %s is not empty: it has keys of slots that it does not own. kvorum cluster fix moves them to their "+
			"owners. If it is a replaced master with outdated keys, stop it instead, and call del-node again.", gone.address())
	}
	return err
}

// checkSourcesAnswer returns an error if a node with min-sync-replicas imports a slot whose owner does not answer. Nobody can tell which
// node the owner knows as its target, and it would close the slot if that one were forgotten.
func (s *session) checkSourcesAnswer() error {
	for _, n := range s.nodes {
		for _, open := range n.Importing {
			if s.ownerOf(open.Slot) == nil && n.memberID() != "" {
				return wire.Failf("Slot %d is migrating to the shard of %s, and its owner does not answer. Wait until it is back or has "+
					"failed over, and finish the migration with kvorum cluster fix.", open.Slot, n.address())
			}
		}
	}
	return nil
}

// redirection is an open slot whose target has been replaced by a failover.
type redirection struct {
	slot              int
	source, successor *node
}

// findRedirections returns the slots that masters still migrate to a node, and that another master imports. It returns an error if
// nobody has replaced a target that is down.
func (s *session) findRedirections(gone *node, down bool) (found []redirection, err error) {
	for _, source := range s.masters() {
		for _, open := range source.Migrating {
			if open.Peer != gone.ID {
				continue
			}
			importers := slices.DeleteFunc(s.masters(), func(n *node) bool {
				return n == gone || !isOpen(n.Importing, open.Slot) || down && !n.mayHaveReplaced(gone)
			})
			if len(importers) == 0 && slices.ContainsFunc(s.unreachableNodes, func(n *node) bool { return n.ID == gone.ID && n.repliedWithError }) {
				return nil, wire.Failf("Node %s refuses the connection or the login, and may have the only copy of keys of the migrating slot %d.",
					gone.address(), open.Slot)
			}
			if len(importers) == 0 && down && (source.memberID() != "" || !s.hasOtherTarget(source, gone, open.Slot)) {
				return nil, wire.Failf("Node %s does not answer, and its shard may have the only copy of keys of the migrating slot %d. "+
					"Start it again. If its data is lost, fix --fix-with-unreachable-masters closes the slot.", gone.address(), open.Slot)
			}
			if len(importers) == 0 {
				continue
			}
			successor, err := fullestNode(importers, open.Slot) // the others are left from aborted attempts
			if err != nil {
				return nil, err
			}
			found = append(found, redirection{open.Slot, source, successor})
		}
	}
	return found, nil
}

// unknownNode is the reply of a node that has not heard of the one that it is to forget.
const unknownNode = "ERR Unknown node"

// nextMaster chooses another master for a replica of gone. Standbys and other replicas are distributed separately.
func (s *session) nextMaster(replica, gone *node) *node {
	sites := s.askPlacement().Cluster
	if replica.isStandby() {
		masters := slices.DeleteFunc(sites, func(n placement.Node) bool { return n.MasterID != "" })
		sites = append(masters, s.standbyPlacement().Cluster...)
	}
	return s.chooseMaster(s.withoutLostReplicas(sites), replica, gone)
}

func promotedMeanwhile(gone *node) error {
	return wire.Failf("Node %s has become a master with slots meanwhile, and was not removed. "+
		"Send CLUSTER FAILOVER to one of its replicas, and call del-node again.", gone.address())
}

// remove takes a node out of the cluster. A running replica is reset first: until then a failover may promote it, and nodes that have
// forgotten a master lack its slots for a minute. A master is reset last, when its replicas follow others.
func (s *session) remove(gone *node) error {
	if !gone.IsReplica() || gone.conn == nil {
		if err := s.forgetEverywhere(gone); err != nil {
			return err
		}
		return s.resetDeleted(gone)
	}
	err := s.resetDeleted(gone)
	if client.IsReply(err, "ERR CLUSTER RESET can't be called with master") {
		return promotedMeanwhile(gone)
	}
	if err != nil {
		return err
	}
	return s.forgetEverywhere(gone)
}

// forgetEverywhere makes all nodes forget one of them. Replicas of this node get another master.
func (s *session) forgetEverywhere(gone *node) error {
	unnotified, begun := slices.Clone(s.unreachableNodes), false
	s.step(">>> Sending CLUSTER FORGET messages to the cluster...\n")
	for _, n := range s.nodes {
		if n == gone {
			continue
		}
		if strings.EqualFold(n.MasterID, gone.ID) {
			master := s.nextMaster(n, gone)
			if master == nil {
				return wire.Failf("No master is left for the replica %s", n.address())
			}
			s.step(">>> %s as replica of %s\n", n.address(), master.address())
			if _, err := n.do("CLUSTER", "REPLICATE", master.ID); err != nil {
				return err
			}
			n.MasterID = master.ID
		}
		_, err := n.do("CLUSTER", "FORGET", gone.ID)
		switch {
		case err == nil || client.IsReply(err, unknownNode):
			begun = true
		case begun && errors.Is(err, wire.ErrNoAnswer): // another run could not finish the removal: it would not find the ID
			n.close()
			unnotified = append(unnotified, n)
		default:
			return err
		}
	}
	for _, n := range unnotified {
		if n.ID != gone.ID {
			s.warn("*** Node %s does not answer, so it still knows the deleted node. If it comes back, and the deleted node with it, call the command again.\n", n.address())
		}
	}
	return nil
}

// resetDeleted makes a node forget the cluster, if it answers.
func (s *session) resetDeleted(gone *node) error {
	if gone.conn == nil {
		if err := gone.connect(&s.Options); err != nil {
			s.warn("*** The deleted node does not answer. Should it start again, CLUSTER RESET makes it forget the cluster.\n")
			return nil
		}
		defer gone.close()
		id, _ := gone.do("CLUSTER", "MYID") // after an error CLUSTER RESET reports the cause
		if len(id.Str) > 0 && string(id.Str) != gone.ID {
			s.warn("*** Another node answers at the address of the deleted one, and is left alone.\n")
			return nil
		}
	}
	s.step(">>> Sending CLUSTER RESET SOFT to the deleted node.\n")
	_, err := gone.do("CLUSTER", "RESET", "SOFT")
	return err
}
