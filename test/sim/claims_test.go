package sim

import (
	"bytes"
	"fmt"
	"slices"

	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// reach notes which masters the node can exchange packets with now.
func (n *member) reach() {
	for _, part := range n.view.Served() {
		if part.Master.Port == 0 { // another node has answered at its address
			continue
		}
		other := n.r.members[part.Master.Port-1000]
		if _, known := n.reached[other.id]; !known || other == n || other.up && !other.frozen && n.r.open(n.id, other.id) && n.r.open(other.id, n.id) {
			n.reached[other.id] = n.r.now
		}
	}
}

// checkAlone checks C3: a master that has not reached most masters for some time takes no writes. It may reach
// them one after the other, never all at once.
func (n *member) checkAlone() {
	if n.r.sync != nil { // nodes swap addresses there, by which reach knows them
		return
	}
	n.reach()
	if !n.view.OK || n.view.Replica {
		return
	}
	// The last packets may be on their way, and pings need half of the timeout.
	limit := 2*max(n.timeout, clusterTimeout) + 1000
	masters, reached := map[int]bool{}, 0
	for _, part := range n.view.Served() {
		if port := part.Master.Port; !masters[port] {
			masters[port] = true
			if n.r.now-n.reached[port-n.r.ports] <= limit {
				reached++
			}
		}
	}
	if reached <= len(masters)/2 {
		n.r.fail("C3: node %d takes writes and has reached %d of %d masters in the last %d ms", n.id, reached, len(masters), limit)
	}
}

// checkOnly checks C6: no other node takes writes for the same slots. Who forces a failover accepts that the old master goes
// on until it knows, or its time is over. Who promotes a site accepts that the old one goes on until it is fenced. With
// min-sync-replicas a replaced master may execute writes, but acknowledges none (G1).
func (n *member) checkOnly() {
	if !n.takesWrites() || n.r.now < n.r.forcedTo || n.r.noFence || n.r.sync != nil {
		return
	}
	for _, other := range n.r.members {
		if other == n || !other.takesWrites() || other.generation() != n.generation() || n.countsOtherVoter(other) {
			continue
		}
		for _, part := range n.view.Served() {
			if owner := other.view.Owner(part.First); part.Master == n.view.Self && owner == other.view.Self &&
				!n.moves.holds(part.First) && !other.moves.holds(part.First) {
				n.r.fail("C6: nodes %d and %d take writes for slot %d", n.id, other.id, part.First)
			}
		}
	}
}

// countsOtherVoter reports whether two masters disagree about a third shard's master, and both of these still act as that master. Then
// the shard counts twice, and the majorities of a lease and of an election need not overlap (package cluster, lease.go).
func (n *member) countsOtherVoter(other *member) bool {
	isThirdMaster := func(p *cluster.Place) bool {
		if p == nil {
			return false
		}
		third := n.r.member(p.ID)
		return third != nil && third != n && third != other && third.up && !third.view.Replica
	}
	return slices.ContainsFunc(n.view.Served(), func(part cluster.Served) bool {
		theirs := other.view.Owner(part.First)
		return isThirdMaster(part.Master) && isThirdMaster(theirs) && theirs.ID != part.Master.ID
	})
}

// checkView checks that commands use what the machine knows now.
func (n *member) checkView() {
	have, want := n.view, n.m.View()
	if !n.busy && (have.OK != want.OK || have.Replica != want.Replica || have.Shares != want.Shares || !slices.EqualFunc(have.Served(), want.Served(), sameOwner)) {
		n.r.fail("commands of node %d use an old view", n.id)
	}
}

// checkVote checks C1.
func (n field) checkVote(c *cable, packet []byte) {
	var p bus.Packet
	if ok, err := p.Parse(packet); !ok {
		n.r.fail("node %d sends a bad packet: %v", n.id, err)
	}
	if p.Type != bus.Vote {
		return
	}
	key, to := fmt.Sprint(p.Sender, " ", p.Epoch), fmt.Sprint(c.peer.owner.id)
	if before := n.r.voted[key]; before != "" && before != to {
		n.r.fail("C1: node %d votes for %s and %s in epoch %d", n.id, before, to, p.Epoch)
	}
	n.r.voted[key] = to
}

// checkHandover checks C5: a replica that was told to take over from a master that works has all its
// writes, and the master takes no more. Otherwise the newest writes may be lost.
func (n field) checkHandover() {
	master := n.master()
	if master == nil {
		return
	}
	if n.handover != 0 && master.starts == n.handover-1 {
		if master.takesWrites() || master.data.end() != master.pausedEnd || !bytes.Equal(n.data.log, master.data.log) {
			n.r.fail("C5: node %d takes over at offset %d, node %d is at %d, takes writes: %t", n.id, n.data.end(), master.id, master.data.end(), master.takesWrites())
		}
	} else {
		n.mayLose()
	}
	n.handover, n.promotedAt = 0, n.r.now
}

// mayLose notes that the newest writes to the slots of the node may be lost, since the node or its master has failed.
func (n *member) mayLose() {
	for s := range countedSlots {
		n.r.unsure[s] = n.r.unsure[s] || n.m.Self().OwnSlots().Has(s)
	}
}
