package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/reach"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

// clusterView is a reply of CLUSTER NODES.
type clusterView struct {
	author *member
	epoch  int64 // cluster_current_epoch of the author
	lines  nodetable.Table
	own    ownView

	generation int64               // site_generation of the author
	sites      []nodeinfo.SiteNode // CLUSTER SITE NODES
}

// ownView is the part of a node's view that no other node can tell.
type ownView struct {
	id      string
	covered slot.Set // the slots that have a master, as far as the node knows
	open    []nodetable.OpenSlot
	moves   []move
	replica bool
	missed  []string // see missedIn

	standbyView nodetable.Table // of a standby: its whole view, by which it would be promoted
}

// move is a number of slots that a node gives to another one.
type move struct{ toID, slots string }

// askCluster adds the node's view to a report if it is due.
func (p *probe) askCluster(r *report) error {
	if r.cluster == nil {
		return nil // the node is loading its data
	}
	state := *r.cluster
	state.Group = nodeinfo.Group{} // CLUSTER NODES does not show it
	if !p.shouldAskLists(fmt.Sprintln(r.info.Role, r.info.Link.Host, r.info.Link.Port, r.info.Site.Role, r.info.Site.Standbys, state)) {
		return nil
	}
	v, err := p.conn.Do("CLUSTER", "NODES")
	if err != nil {
		return err
	}
	view := &clusterView{author: p.member, epoch: r.cluster.CurrentEpoch, generation: r.info.Site.Generation}
	view.lines, err = nodetable.Parse(string(v.Str))
	if err != nil {
		return fmt.Errorf("%s: %w", p.address, &client.ReplyError{Text: err.Error()})
	}
	view.lines = view.lines.Known()
	view.own.covered, view.own.missed = view.lines.Covered(), missedIn(view.lines)
	if n := view.lines.Myself(); n != nil {
		if n.Host == "" { // a node that has met nobody does not know its address
			n.Host, _ = reach.Split(p.address)
		}
		view.own.replica = n.IsReplica()
		view.own.id, view.own.open = n.ID, slices.Concat(n.Migrating, n.Importing)
		for _, open := range n.Migrating[:min(len(n.Migrating), movesMax)] {
			view.own.moves = append(view.own.moves, move{open.Peer, strconv.Itoa(open.Slot)})
		}
	}
	r.view = view
	if r.info.Site.IsStandby() {
		view.own.standbyView = view.lines
	}
	if r.info.Site.Role != "" {
		if err := p.askSites(view); err != nil {
			return err
		}
	}
	if r.info.IsMaster() && (r.info.Product == nodeinfo.Kvorum || r.info.Is(nodeinfo.Valkey, 9, 0)) {
		return p.askMoves(&view.own)
	}
	return nil
}

// movesMax bounds the open slots of a node that are shown as moving.
const movesMax = 8

// askMoves adds the moves of whole slots that a master has under way.
func (p *probe) askMoves(own *ownView) error {
	v, err := p.conn.Do("CLUSTER", "GETSLOTMIGRATIONS")
	if client.IsReply(err) {
		return nil // if the account may not ask, moves are seen when they have ended
	}
	for _, e := range v.Elems {
		if job := client.Fields(e); job["operation"] == "EXPORT" && !slices.Contains([]string{"success", "failed", "cancelled"}, job["state"]) {
			own.moves = append(own.moves, move{job["target_node"], job["slot_ranges"]})
		}
	}
	return err
}

// addressOf returns the address of a line. A node whose address is lost gets a name with the port 0, which nobody connects to.
func addressOf(n *nodetable.Node) string {
	if address := reach.Join(n.Host, strconv.Itoa(n.Port)); address != "" && !n.Is("noaddr") {
		return address
	}
	return fmt.Sprintf("%.8s:0", n.ID)
}

// gossipWithin is for how long cluster nodes may disagree about a node that has joined or left.
const gossipWithin = 5 * time.Second

// hasNodesOf reports whether two views list the same nodes.
func (v *clusterView) hasNodesOf(other *clusterView) bool {
	return len(v.lines) == len(other.lines) && !slices.ContainsFunc(v.lines, func(n nodetable.Node) bool { return other.lines.ByID(n.ID) == nil })
}

// maybeBelieve makes a view the one that is shown, unless there is reason to prefer the one before.
func (s *Survey) maybeBelieve(view *clusterView) {
	if view.author.info.CopyOf != "" {
		return // a clone takes itself for the original
	}
	old := s.view
	if old != nil && old.own.covered != (slot.Set{}) && view.own.covered == (slot.Set{}) && len(view.lines) == 1 && len(old.lines) > 1 {
		return // the node has been taken out of the cluster
	}
	if old != nil && old.own.covered == (slot.Set{}) && view.own.covered != (slot.Set{}) {
		old = nil // the view before came from a node which has not joined the cluster yet
	}
	if old != nil && old.generation != view.generation && old.overlaps(view) {
		if view.generation < old.generation {
			return // a promotion has left the node out
		}
		old = nil
	}
	if old != nil && old.author != view.author && old.author.state == Answers && s.members[old.author.address] == old.author {
		known := old.lines.ByID(view.own.id) != nil
		cutOff := !view.author.cluster.OK && old.author.cluster.OK
		unaware := !view.hasNodesOf(old) && time.Since(s.nodesChangedAt) < gossipWithin
		if !known || cutOff || unaware || view.epoch < old.epoch && time.Since(s.viewAt) < time.Minute {
			return
		}
	}
	if s.view != nil && !view.hasNodesOf(s.view) {
		s.nodesChangedAt = time.Now()
	}
	s.view, s.viewAt = view, time.Now()
}

// groupsOfCluster adds the shards of the cluster to an overview.
func (s *Survey) groupsOfCluster(p *Overview) {
	p.Cluster = true
	byID := map[string]*Node{}
	for i := range s.view.lines {
		line := &s.view.lines[i]
		n := p.Node(s.canonical(addressOf(line)))
		if n == nil || n.ID != "" && n.ID == n.member.own.id {
			continue // a node that was replaced by another one at its address stays in the lines for a while
		}
		byID[line.ID] = n
		n.ID, n.Failed, n.Role, n.Master, n.Slots, n.SlotCount = line.ID, line.Is("fail"), Master, "", nil, 0
		n.Announced = reach.At(line.Hostname, line.Port)
		served := line.Slots
		if n.State == Answers && n.member.own.id == line.ID { // the others are not told when a master gives a slot up
			for at := range served {
				served[at] &= n.member.own.covered[at]
			}
		}
		for _, r := range served.Ranges() {
			n.Slots = append(n.Slots, [2]int{r.First, r.Last})
		}
		n.SlotCount = served.Len()
	}
	for i := range s.view.lines {
		line := &s.view.lines[i]
		n := byID[line.ID]
		if n == nil {
			continue
		}
		if line.IsReplica() {
			n.Role = Replica
		} else {
			n.Link = ""
		}
		if master := byID[line.MasterID]; master != nil {
			n.Master = master.Address
		}
		for _, m := range n.member.own.moves {
			if to := byID[m.toID]; to != nil && n.State == Answers {
				p.Moves = append(p.Moves, Move{n.Address, to.Address, m.slots})
			}
		}
	}
}

// compareGroups orders shards by their first slot. Groups without slots come later, and superseded ones last.
func (p *Overview) compareGroups(a, b *Group) int {
	first := func(g *Group) int {
		switch n := p.Node(g.Master); {
		case len(n.Slots) > 0:
			return n.Slots[0][0]
		case n.supersededBy != nil:
			return slot.Count + 1
		}
		return slot.Count
	}
	return cmp.Compare(first(a), first(b))
}
