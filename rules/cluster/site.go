package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
	"kvorum/rules/outage"
)

// A cluster can span two sites (docs/design/standby-site.md). CLUSTER SITE changes the role of a node:
//
//	active ◄── ACTIVE, STANDBY ──► standby
//	any ── PROMOTE ──► promoting ── TAKEOVER on a node of its shard, then ACTIVE ──► active
//	any ── hears of a newer generation (fence.go) ──► fenced ── RESET ──► an empty standby
//
// Only an active node serves slots, campaigns, or is a member of a group. So a promotion ends all groups at the new site, and no election
// of an old one can reach it. A promoting node replicates only from a master of its own generation.

// siteStatus is what a node knows about its part in a site. Its role is Node.siteRole.
type siteStatus struct {
	fence    uint32    // the generation that has fenced this node; 0: none
	reported SiteState // what the last ChangeSite has said
	blank    bool      // the node has started without data, and has not got any since
	waited   bool      // it has waited for its standbys. Its files may have a position since, which does not show that it has data
	warned   bool      // the log has told that the node waits for its standbys
	loggedAt int64     // time of the last log line about an unknown node of a newer generation
	progress progress
	outage   outageState
	standbys outage.Standbys // as of the last watchOutage
}

// SiteState is what the role of a node means for the rest of the server. The zero value is that of an ordinary node.
type SiteState struct {
	Role      bus.SiteRole
	Suspended bool // the node neither receives nor sends a replication stream
	Copy      bool // see copy.go
}

// Withdrawn reports whether the node must not be a member of a group.
func (s SiteState) Withdrawn() bool { return s.Role != bus.SiteActive || s.Copy }

func (n *Node) isActive() bool  { return n.siteRole == bus.SiteActive }
func (n *Node) isStandby() bool { return n.siteRole == bus.SiteStandby }
func (n *Node) hasSite() bool   { return n.siteName != "" || !n.isActive() }

func (m *Machine) isFenced() bool { return m.self.siteRole == bus.SiteFenced }

// isSwitchingOver reports whether both sites have active nodes. Replica migration and balancing would work against the switchover.
func (m *Machine) isSwitchingOver() bool {
	return m.self.siteName != "" && slices.ContainsFunc(m.list, func(n *Node) bool {
		atOtherSite := n.siteName != "" && n.siteName != m.self.siteName
		return atOtherSite && n.isActive() && !n.unreachable()
	})
}

// SiteState returns the present state.
func (m *Machine) SiteState() SiteState {
	awaitsTakeover := m.self.siteRole == bus.SitePromoting && generationOf(m.self.leader().ConfigEpoch) < m.generation()
	return SiteState{Role: m.self.siteRole, Suspended: awaitsTakeover || m.isFenced() || m.IsCopy(), Copy: m.IsCopy()}
}

// reportSite has the server follow a change of the SiteState.
func (m *Machine) reportSite() {
	if state := m.SiteState(); state != m.site.reported {
		m.site.reported = state
		m.act(DataAction{Kind: ChangeSite, Site: state})
	}
}

// setSiteRole changes the role. No packet tells of it before the disk has it.
func (m *Machine) setSiteRole(role bus.SiteRole) {
	m.self.siteRole = role
	if role != bus.SiteFenced {
		m.site.fence = 0
	}
	if role != bus.SiteActive {
		m.endManual()
		m.election, m.voting.later = election{}, nil
		m.following = false // the group that the node leaves may have had another master
	}
	m.announce()
	m.changed(doState)
	m.out.seal = true
	m.pong(false, machine.Unsaved)
}

// learnSite takes over the role and the site that the sender of the present packet tells.
func (m *Machine) learnSite(n *Node) {
	name := n.siteName
	if reported := &m.packet.Placement; reported.Is(bus.Placed) {
		name = reported.Site
	}
	if n.siteRole != m.packet.SiteRole || n.siteName != name {
		n.siteRole, n.siteName = m.packet.SiteRole, name
		m.changed(doState)
		m.out.seal = true // after a power failure a master must still know its standbys
	}
}

// siteRefusal returns the error of a command that needs an active node, or nil.
func (m *Machine) siteRefusal() error {
	switch m.self.siteRole {
	case bus.SiteStandby:
		return errors.New("This node is a standby. Change sites with 'kvorum cluster site switchover', or after a disaster with 'kvorum cluster site promote'")
	case bus.SitePromoting:
		return errors.New("The promotion of this site has not finished. Run 'kvorum cluster site promote' again")
	case bus.SiteFenced:
		return errors.New(FencedReason)
	}
	return nil
}

var errNoSite = errors.New("This node has no cluster-site")

// Standby is CLUSTER SITE STANDBY.
func (m *Machine) Standby() error {
	switch {
	case m.self.isStandby():
		return nil
	case !m.self.isActive():
		return m.siteRefusal()
	case m.settings.Site == "":
		return errNoSite
	case m.self.votes():
		return errors.New("A master with slots cannot become a standby")
	case m.self.IsReplica() && (m.manual.until != 0 || m.leadsGroup()):
		return errors.New("A failover to this node is in progress")
	}
	m.log(logx.LevelNotice, "This node is a standby of site %s now.", m.settings.Site)
	m.setSiteRole(bus.SiteStandby)
	return nil
}

// Activate is CLUSTER SITE ACTIVE.
func (m *Machine) Activate() error {
	switch {
	case m.self.isActive():
		return nil
	case m.SiteState().Suspended:
		return m.siteRefusal()
	}
	m.log(logx.LevelNotice, "This node is active now.")
	m.health.minorityAt = 0 // nobody has been about to replace it
	m.setSiteRole(bus.SiteActive)
	return nil
}

// Promote is CLUSTER SITE PROMOTE.
func (m *Machine) Promote(generation uint32) error {
	switch least := max(m.generation(), m.site.fence); {
	case !m.self.hasSite():
		return errNoSite
	case generation < least:
		return fmt.Errorf("This node knows of generation %d, which is newer", least)
	case generation == m.generation():
		return nil
	}
	m.log(logx.LevelWarning, "This node is being promoted to generation %d. It ignores all nodes of older generations from now on.", generation)
	m.epoch = uint64(generation) << generationShift

	// Siblings that were promoted first have ignored this node's pongs, and would never ping again on the same connection.
	for _, id := range slices.Sorted(maps.Keys(m.links)) {
		m.hangUp(m.links[id])
	}
	m.setSiteRole(bus.SitePromoting)
	return nil
}

// TakeOverShard is CLUSTER SITE TAKEOVER.
func (m *Machine) TakeOverShard() error {
	isMaster, taken := m.self.is(bus.Master), !m.SiteState().Suspended
	switch {
	case isMaster && taken && m.generation() > 0:
		return nil
	case m.self.siteRole != bus.SitePromoting:
		return errors.New("This node is not being promoted")
	case !isMaster && m.self.master == nil:
		return errors.New("I'm a replica but my master is unknown to me")
	}
	m.log(logx.LevelNotice, "Taking over the shard for generation %d.", m.generation())
	m.loss.suspected, m.loss.unconfirmed, m.lease.since, m.site.blank = false, false, 0, false
	m.epoch = m.maxEpoch() + 1
	m.self.ConfigEpoch = m.epoch
	if !isMaster {
		m.manual.until, m.manual.ready = m.now+m.settings.ManualTimeout, true
		m.takeOver()
		return nil
	}
	m.act(DataAction{Kind: BecomeMaster}) // its group may have demoted it
	m.changed(doState)
	m.pong(false, machine.Synced)
	return nil
}

// ResetFenced ends CLUSTER SITE RESET, when the data have been saved and deleted.
func (m *Machine) ResetFenced() error {
	if !m.isFenced() {
		return ErrNotFenced
	}
	if err := m.Reset(true, false); err != nil {
		return err
	}
	m.setSiteRole(bus.SiteStandby)
	return nil
}

// leaveSite is the part of CLUSTER RESET that concerns sites.
func (m *Machine) leaveSite() {
	m.site = siteStatus{reported: m.site.reported}
	if !m.self.isActive() {
		m.loss.suspected, m.loss.unconfirmed, m.lease.since = false, false, 0
		m.setSiteRole(bus.SiteActive)
	}
}

// siteAllowsServing reports whether the cluster may count as working here, as far as sites are concerned.
func (m *Machine) siteAllowsServing() bool {
	if m.self.isStandby() {
		return !m.self.votes()
	}
	return m.self.isActive() && !m.awaitsStandby()
}

// awaitsStandby reports whether this master has lost data that a standby has, or may have. Its first key would have them overwritten.
func (m *Machine) awaitsStandby() bool {
	hasData := func(n *Node) bool {
		otherData := n.Offset > 0 && !n.position.SameStream(m.server.Position)
		return n.isStandby() && n.Shard == m.self.Shard && (n.heardAt == 0 || otherData)
	}
	return m.site.blank && m.self.votes() && slices.ContainsFunc(m.list, hasData)
}

// watchBlank notes when a node that has started without data has got those of its shard, or has begun to serve without.
func (m *Machine) watchBlank() {
	s, g := &m.site, &m.server.Group
	switch master := m.self.master; {
	case !s.blank:
		s.waited = false
	case master == nil && m.health.ok:
		s.blank = false
	case master != nil && m.server.Linked:
		s.blank = (g.InGroup || g.NotJoined) && !master.serving // a group also replicates while its master waits
	case !s.waited && g.InGroup && m.awaitsStandby():
		s.waited = true
		m.changed(0)
	case m.server.Recovering: // it may be fetching the data from a standby
	case !s.warned && m.now-m.health.firstAt > m.settings.Timeout && m.awaitsStandby():
		s.warned = true
		m.log(logx.LevelWarning, "This master has started without data, and serves nothing because a standby may have them. "+
			"Run 'kvorum cluster site promote' at the standby site. To start empty instead, CLUSTER FORGET the standbys of this shard.")
	}
}

// noteLoaded is the part of Adopt that concerns sites.
func (s *siteStatus) noteLoaded(loaded bool, has func(s int) bool) {
	s.outage.loaded = true
	s.blank = s.blank && (!loaded || s.waited)
	for i := 0; s.blank && s.waited && i < slot.Count; i++ {
		s.blank = !has(i)
	}
}

// MayBeBlank reports whether Refilled would make a difference.
func (m *Machine) MayBeBlank() bool { return m.site.blank && m.usesSites() }

// Refilled says that the node's group has given it keys.
func (m *Machine) Refilled() {
	m.site.blank = false
	m.todo |= doState
}
