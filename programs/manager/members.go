package manager

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/slot"
	"kvorum/client"
)

// leastReplicas returns the master with the fewest replicas.
func (s *session) leastReplicas(except *node) *node {
	masters := slices.DeleteFunc(s.masters(), func(n *node) bool { return n == except })
	if len(masters) == 0 {
		return nil
	}
	return slices.MinFunc(masters, func(a, b *node) int { return cmp.Compare(a.replicas, b.replicas) })
}

// addNode is the command add-node.
func (s *session) addNode(words []string) error {
	added, err := parseAddress(words[0])
	if err != nil {
		return err
	}
	first, err := parseAddress(words[1])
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
	if err := s.inspect(true); err != nil {
		return err
	}
	var master *node
	if s.replica {
		if s.masterID != "" {
			if master = s.byID(s.masterID); master == nil {
				return fmt.Errorf("[ERR] No such master ID %s", s.masterID)
			}
		} else {
			master = s.leastReplicas(nil)
			s.printf("Automatically selected master %s\n", master.address())
		}
	}
	if err := s.admit(added); err != nil {
		added.close()
		return err
	}
	s.nodes = append(s.nodes, added)
	if s.dryRun {
		role := "a master without slots"
		if master != nil {
			role = "a replica of " + master.address()
		}
		s.wouldDo("%s would join the cluster as %s.", added.address(), role)
		return nil
	}
	if master == nil {
		if err := s.copyFunctions(first, added); err != nil {
			return err
		}
	}
	s.step(">>> Send CLUSTER MEET to node %s to make it join the cluster.\n", added.address())
	if err := s.meet(added, first); err != nil {
		return err
	}
	if master == nil {
		// The next command finds the node wherever it asks, and can give it slots.
		if err := s.await(func() bool { return s.joined() && added.serving() }); err != nil {
			return err
		}
	} else {
		if err := s.awaitJoin(); err != nil {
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

// serving reports whether a node accepts keys.
func (n *node) serving() bool {
	text, err := n.text("CLUSTER", "INFO")
	return err == nil && client.ParseInfo(text)["cluster_state"] == "ok"
}

// copyFunctions gives a new master the functions that the cluster has. A replica gets them from its master.
func (s *session) copyFunctions(from, to *node) error {
	s.step(">>> Getting functions from cluster\n")
	functions, err := from.text("FUNCTION", "DUMP")
	if reply, ok := err.(*replyError); ok {
		s.step(">>> Failed retrieving Functions from the cluster, skip this step as Redis version do not support function command (error = '%s')\n", reply.Text)
		return nil
	}
	if err != nil {
		return err
	}
	s.step(">>> Send FUNCTION LIST to %s to verify there is no functions in it\n", to.address())
	had, err := to.do("FUNCTION", "LIST")
	if err != nil {
		return err
	}
	if len(had.Elems) > 0 {
		return fmt.Errorf("[ERR] New node already contains functions and can not be added to the cluster. Use FUNCTION FLUSH and try again.")
	}
	s.step(">>> Send FUNCTION RESTORE to %s\n", to.address())
	_, err = to.do("FUNCTION", "RESTORE", functions)
	return err
}

// delNode is the command del-node.
func (s *session) delNode(words []string) error {
	first, err := parseAddress(words[0])
	if err != nil {
		return err
	}
	s.step(">>> Removing node %s from cluster %s\n", words[1], first.address())
	if err := s.open(first); err != nil {
		return err
	}
	gone := s.byID(words[1])
	down := gone == nil
	if down {
		gone = withID(s.lost, words[1])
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
		return fmt.Errorf("[ERR] No such node ID %s", words[1])
	case down && s.expectsFailover(gone):
		return fmt.Errorf("[ERR] Node %s does not answer, and none of its replicas has replaced it yet. Wait for the failover; "+
			"kvorum cluster check and the replicas' logs say what delays it.", gone.address())
	case !down && s.isNeededForElection(gone):
		return fmt.Errorf("[ERR] The master of %s does not answer, and the election of another one may need this member "+
			"(min-sync-replicas). Wait until its shard has a master.", gone.address())
	case gone.Slots.Len() > 0 && down:
		return fmt.Errorf("[ERR] Node %s does not answer, and nobody else serves its %d slots. Start it again. If its data is lost, fix "+
			"--fix-with-unreachable-masters gives the slots to other masters.", gone.address(), gone.Slots.Len())
	case gone.Slots.Len() > 0:
		return fmt.Errorf("[ERR] Node %s is not empty! Reshard data away and try again.", gone.address())
	}
	if err := s.checkNoImportedKeys(gone); err != nil {
		return err
	}
	if err := s.redirectMoves(gone); err != nil {
		return err
	}
	membership := s.membershipOf(gone)
	if membership != nil {
		if err := membership.checkCanLeave(gone); err != nil {
			return err
		}
	}
	if s.dryRun {
		s.wouldDo("all nodes would forget %s, and its replicas would follow other masters.", gone.address())
		return nil
	}
	if err := s.remove(gone); err != nil || membership == nil {
		return err
	}
	return membership.awaitLeft(gone)
}

// expectsFailover reports whether a replica should replace a master that is down. A group with min-sync-replicas does so also without
// slots: it may have taken some that no other node has heard of.
func (s *session) expectsFailover(gone *node) bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n.MasterID == gone.ID && (gone.Slots.Len() > 0 || n.memberID() != "")
	})
}

// isNeededForElection reports whether a node is a member of a group that has slots and no master. A reset would make it a lost disk.
func (s *session) isNeededForElection(n *node) bool {
	master := withID(s.lost, n.MasterID)
	return master != nil && master.Slots.Len() > 0 && n.memberID() != ""
}

// checkNoImportedKeys returns an error if a master without slots, or its replicas, have keys of a slot that is migrating to it. The
// source has deleted these keys.
func (s *session) checkNoImportedKeys(gone *node) error {
	for _, n := range s.nodes {
		if n.MasterID != gone.ID && (n != gone || n.IsReplica()) {
			continue
		}
		for _, open := range n.Importing {
			keys, err := n.count(open.Slot)
			if err != nil {
				return err
			}
			if keys > 0 {
				return fmt.Errorf("[ERR] Node %s is not empty: %s has %d keys of the migrating slot %d. Finish the migration first, "+
					"with kvorum cluster fix.", gone.address(), n.address(), keys, open.Slot)
			}
		}
	}
	return nil
}

// redirectMoves tells masters that still migrate keys to a replaced node who its successor is. Forgetting the node would close their
// slots, and hide the keys that have moved.
func (s *session) redirectMoves(gone *node) error {
	masters := s.masters()
	for _, source := range masters {
		for _, open := range source.Migrating {
			heir := slices.IndexFunc(masters, func(n *node) bool { return n != gone && isOpen(n.Importing, open.Slot) })
			if open.Peer != gone.ID || heir < 0 || s.dryRun {
				continue
			}
			s.step(">>> Slot %d goes on migrating to %s\n", open.Slot, masters[heir].address())
			if err := source.setSlots([]int{open.Slot}, "MIGRATING", masters[heir].ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// unknownNode is the reply of a node that has not heard of the one that it is to forget.
const unknownNode = "ERR Unknown node"

// remove makes all nodes forget one of them. Replicas of this node get another master.
func (s *session) remove(gone *node) error {
	s.step(">>> Sending CLUSTER FORGET messages to the cluster...\n")
	for _, n := range s.nodes {
		if n == gone {
			continue
		}
		if strings.EqualFold(n.MasterID, gone.ID) {
			master := s.leastReplicas(gone)
			if master == nil {
				return fmt.Errorf("[ERR] No master is left for the replica %s", n.address())
			}
			s.step(">>> %s as replica of %s\n", n.address(), master.address())
			if _, err := n.do("CLUSTER", "REPLICATE", master.ID); err != nil {
				return err
			}
			master.replicas++
		}
		_, err := n.do("CLUSTER", "FORGET", gone.ID)
		var reply *replyError
		if err != nil && !(errors.As(err, &reply) && strings.HasPrefix(reply.Text, unknownNode)) {
			return err
		}
	}
	for _, n := range s.lost {
		if n.ID != gone.ID {
			s.warn("*** Node %s does not answer, so it still knows the deleted node. If it comes back, and the deleted node with it, call the command again.\n", n.address())
		}
	}
	if gone.conn == nil {
		if err := gone.connect(s.options); err != nil {
			s.warn("*** The deleted node does not answer. Should it start again, CLUSTER RESET makes it forget the cluster.\n")
			return nil
		}
		defer gone.close()
	}
	s.step(">>> Sending CLUSTER RESET SOFT to the deleted node.\n")
	_, err := gone.do("CLUSTER", "RESET", "SOFT")
	return err
}
