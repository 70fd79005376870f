package sim

import (
	clusternode "kvorum/nodes/cluster"
	groupnode "kvorum/nodes/quorum"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/quorum"
)

// Between the cluster and the group of one node, as in package server. No slots migrate, so the ledger is empty.

// leads returns the term that this server leads, once a version of its group is settled there; else the zero term.
func (g *group) leads() term {
	if !g.status.Established {
		return term{}
	}
	return term{g.status.Group.Name, g.status.Epoch}
}

// openSlots lets a new master of the group serve.
func (g *group) openSlots() {
	if t := g.leads(); t.epoch != 0 && t != g.opened {
		g.opened = t
		g.host.member.groupChanged()
		g.tracker.Open(t.epoch, "")
	}
}

// addTo adds the group to what the machine of the cluster sees. g may be nil.
func (g *group) addTo(s cluster.ServerView) cluster.ServerView {
	if g == nil {
		return s
	}
	epoch := uint64(0)
	if g.opened == g.leads() {
		epoch = g.opened.epoch
	}
	return clusternode.WithGroup(s, g.status, epoch, nil)
}

func (n *member) groupChanged() {
	n.change(func() error {
		if n.m.MayBeBlank() && hasKeys(n.data.log) {
			n.m.Refilled()
		}
		n.m.GroupChanged()
		return nil
	})
}

// actInGroup carries out an action of the cluster on a node with min-sync-replicas, and calls end. Changes of the role are orders to the
// group, for which the following actions wait.
func (n field) actInGroup(a cluster.DataAction, end func()) {
	g := n.data.group
	if a.Kind == cluster.FollowMaster {
		n.followed = a
	}

	switch {
	case a.Kind == cluster.FollowMaster && g.on():
		g.changeMaster(quorum.Address{Host: a.IP, Port: a.Port}, groupnode.FromCluster, !a.Same, end)
		return
	case a.Kind == cluster.BecomeMaster && g.on():
		g.changeMaster(quorum.Address{}, groupnode.FromCluster, true, end)
		return
	case a.Kind == cluster.LeaveGroup:
		g.order(func(call quorum.Call) quorum.Event { return quorum.Leave{Call: call, Alone: true, Flushes: a.Flushes} }, end)
		return
	case a.Kind == cluster.LeadGroup:
		g.post(quorum.Lead{Planned: a.Planned})
	case a.Kind == cluster.DismissNode:
		g.post(quorum.Dismiss{Node: a.Node.String()})
	case a.Kind == cluster.Flush:
		n.data.append([]byte{flushAll})
	case a.Kind == cluster.ChangeSite:
		n.act(a)
		g.withdraw(a.Site.Role != bus.SiteActive)
	default:
		n.act(a)
	}
	end()
}

func (n *member) nodeID() string { return n.m.Self().ID.String() }

// masterAt implements repl.Config.MasterNode.
func (n *member) masterAt(host string, port int) string {
	if n.followed.IP != host || n.followed.Port != port {
		return ""
	}
	return n.followed.Node.String()
}
