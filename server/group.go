package server

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/config"
	clusternode "kvorum/nodes/cluster"
	groupnode "kvorum/nodes/quorum"
	"kvorum/rules/cluster"
	"kvorum/rules/quorum"
)

// The server as a member of a group with min-sync-replicas.

// newGroup returns the server's part of its group.
func (s *Server) newGroup() *groupnode.Group {
	return groupnode.New(groupnode.Options{
		Engine: s.eng, Frontend: s.front, Repl: s.repl, Files: s.files, Clock: &s.clock, Log: s.log, Config: s.cfg, Stop: s.stop,
		Guard: func(run func()) { s.guard(nil, run) }, Demoting: s.groupDemotes, Changed: s.groupChanged, Trouble: s.slotsTrouble, Place: s.placeInCluster,
		Serving: s.Serving,
	})
}

// placeInCluster returns what the server is in its cluster.
func (s *Server) placeInCluster() (p quorum.Place) {
	if s.cluster == nil {
		return p
	}
	return clusternode.PlaceOf(s.cluster.Self().ID, s.cluster.latest.Load())
}

// slotsTrouble says why a node that is the master of its group refuses writes to some or all of its slots; "": it does not.
func (s *Server) slotsTrouble() string {
	if s.cluster == nil {
		return ""
	}
	if v := s.cluster.latest.Load(); v != nil && v.Replica {
		return "this node has won the election of its group, and waits for the votes of the cluster's masters. If most of them are down, run " +
			"CLUSTER FAILOVER TAKEOVER here"
	}
	return s.cluster.moves.Trouble()
}

// groupDemotes keeps a node from moving slots while its group has made it a replica.
func (s *Server) groupDemotes() {
	if c := s.cluster; c != nil {
		c.moves.Interrupt("A failover occurred during slot migration")
		c.moves.SetReplica(true)
	}
}

// groupChanged lets a node act on what its group has decided.
func (s *Server) groupChanged() {
	c := s.cluster
	if c == nil {
		return
	}
	c.moves.GroupChanged()
	c.wakeMoves()
	c.noteRefill()
	_ = c.Change(func(m *cluster.Machine) error { m.GroupChanged(); return nil }, false) // the function returns no error
	c.SettleSoon()
}

// wakeMoves lets a master move slots and delete their keys again, unless its group is against that.
func (c *clustering) wakeMoves() {
	if epoch, _ := c.moves.Opening(); (epoch != 0 || !c.s.group.On()) && !c.latest.Load().Replica && !c.s.eng.IsReplica() {
		c.moves.SetReplica(false)
	}
}

// ledgerGroup is the group as the mover of slots sees it.
type ledgerGroup struct {
	*groupnode.Group
	s *Server
}

// Open implements slotmove.Group.
func (g ledgerGroup) Open(epoch uint64, reason string) {
	if epoch != 0 {
		g.s.groupChanged()
	}
	g.Group.Open(epoch, reason)
}

// promiseLines calls line with the rows of INFO and CLUSTER INFO that say whether the promise of min-sync-replicas holds, and
// whether it would through a failover.
func (s *Server) promiseLines(p *groupnode.Durability, status *quorum.Status, line func(name string, value any)) {
	if p.Trouble == "" {
		line("sync_promise", "holds")
	} else {
		line("sync_promise", "broken")
		line("sync_promise_reason", p.Trouble)
	}
	line("sync_failover_possible", oneIf(!status.FailoverReadiness.NoFailover))
	var warnings []string
	if s.cluster != nil && s.cluster.hasStranger() {
		warnings = append(warnings, cluster.StrangerWarning)
	}
	if status.FailoverReadiness.Warning != "" {
		warnings = append(warnings, status.FailoverReadiness.Warning)
	}
	if len(warnings) > 0 {
		line("sync_warning", strings.Join(warnings, ". Also, "))
	}
}

// hasStranger reports whether a replica outside of this master's group may replace it.
func (c *clustering) hasStranger() (has bool) {
	c.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { has = m.HasStranger() })
	return has
}

// Promise implements command.ClusterHost.
func (c *clustering) Promise(line func(name string, value any)) {
	if c.s.group.On() {
		p, status := c.s.group.Durability()
		c.s.promiseLines(&p, status, line)
	}
}

// groupLines writes the rows of INFO replication about the group, if there is one.
func (r *report) groupLines() {
	if !r.s.group.On() {
		return
	}
	p, status := r.s.group.Durability()
	r.s.promiseLines(&p, status, r.line)
	if status.Rejoining {
		r.line("sync_rejoining", 1)
	}
	if r.setting(func(cfg *config.Config) any { return cfg.Bool("repl-fast-failover") }).(bool) {
		r.line("sync_fast_failover", 1)
	}
	r.line("sync_intact", oneIf(status.Intact))
	if status.WaitSuffices {
		r.line("sync_restart_wait_ms", status.RestartWait.LeftMs)
	}
	r.line("sync_id", status.ID)
	r.line("sync_group", shownName(&status.Group))
	r.line("sync_epoch", status.Epoch)
	if lists := status.Group.Lists; len(lists) > 0 {
		r.line("sync_replicas_needed", lists[len(lists)-1].K)
		r.line("sync_members_changing", oneIf(len(lists) > 1))
	}
	members := status.Group.DataMembers()
	r.line("sync_members", len(members))
	r.witnessLines(&status.Witness)
	if p.Confirmed != nil {
		r.line("sync_safe_offset", p.CommittedEnd)
		r.line("sync_waiting_ms", p.WaitingMs)
	}
	for n, mb := range members {
		r.line("sync_member"+strconv.Itoa(n), fmt.Sprintf("id=%s,ip=%s,port=%d%s", mb.ID, mb.At.Host, mb.At.Port, memberState(&p, status, mb.ID)))
	}
}

// shownName returns the name of a group for INFO. The whole name admits a connection above maxclients.
func shownName(g *quorum.Group) string { return cmp.Or(g.Name[:len(g.Name)/2], "none") }

// memberState returns what a master tells about a member beside its address.
func memberState(p *groupnode.Durability, status *quorum.Status, id string) string {
	switch {
	case p.Confirmed == nil:
		return ""
	case id == status.ID:
		return ",state=master"
	case slices.Contains(status.OnlineMembers, id):
		return ",state=online,offset=" + strconv.FormatInt(p.Confirmed[id], 10)
	}
	return ",state=away,offset=" + strconv.FormatInt(p.Confirmed[id], 10)
}
