package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/lineage"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/outage"
)

// A standby must know what a promotion would lose. A link that is up says nothing about that, and clocks of two sites may differ. So:
//
//	standby  ── pings at time T ──────────────────── reaches the position: it has all writes acknowledged before T
//	master        └─ answers with its position ──┘

// standbyPingMs is the time between two such pings.
const standbyPingMs = 250

// checkpoint is a position of the master that includes all writes before a time.
type checkpoint struct {
	unixMs   int64 // 0: there is none
	position lineage.Position
}

// progress is how far a standby has caught up.
type progress struct {
	reached, pending checkpoint
	pingedAt         int64
}

// askMasterPosition sends the pings of a standby.
func (m *Machine) askMasterPosition() {
	p, master := &m.site.progress, m.self.master
	if !m.self.isStandby() || master == nil {
		return
	}
	if master.pingSent == 0 && m.now-p.pingedAt >= standbyPingMs {
		p.pingedAt = m.now
		m.ping(master.out, bus.Ping)
	}
	m.wakeAt = min(m.wakeAt, max(p.pingedAt+standbyPingMs, m.now+tickMs))
}

// noteCheckpoint looks at the answer to a ping. A master that does not serve may have been replaced by one that has newer writes.
func (m *Machine) noteCheckpoint(l *busLink) {
	p, pending := &m.packet, &m.site.progress.pending
	if l.node != m.self.master || !m.self.hasSite() || l.asks == 0 {
		return
	}
	reachable := pending.unixMs != 0 && pending.position.SameStream(p.Position)
	if l.node.serving && p.Position.Known() && !reachable {
		*pending = checkpoint{m.unixMs(l.askedAt), lineage.Position{ID: p.Position.ID, Offset: p.Position.Offset}}
		m.noteProgress()
	}
}

func (m *Machine) noteProgress() {
	if p := &m.site.progress; m.covers(&p.pending) {
		p.reached, p.pending = p.pending, checkpoint{}
	}
}

// covers reports whether the present data include a checkpoint. After a restart or a full resync they may no longer do so.
func (m *Machine) covers(c *checkpoint) bool {
	if c.unixMs == 0 || m.data.foreign {
		return false
	}
	offset, ok := m.server.Position.Reach(c.position.ID)
	return ok && offset >= c.position.Offset
}

// SiteInfo is what INFO says about sites. nodeinfo.Site describes the fields.
type SiteInfo struct {
	SiteState
	Name                     string
	Generation, FencedBy     uint32
	Serves                   bool // the node is an active master with slots
	HasData                  bool
	CaughtUpMs, LagMs        int64
	Missing                  string
	Standbys, StandbysOnline int
	FencedPeers              []Address
	Awaited                  []outage.Standby
	WaitLeftMs               int64
}

// SiteInfo returns nil if the node has nothing to do with sites.
func (m *Machine) SiteInfo(now int64, s ServerView) *SiteInfo {
	if !m.self.hasSite() {
		return nil
	}
	m.observe(now, s)
	self := m.self
	info := &SiteInfo{
		SiteState: m.SiteState(), Name: self.siteName, Generation: m.generation(), FencedBy: m.site.fence, LagMs: -1,
		Serves: self.isActive() && self.votes(), HasData: !m.data.foreign && !m.site.blank && self.leader().votes(),
	}
	if reached := &m.site.progress.reached; !info.Serves && m.covers(reached) {
		info.CaughtUpMs, info.LagMs = reached.unixMs, max(s.UnixMs-reached.unixMs, 0)
	}

	missing := m.data.lacks.slots
	for i := range missing {
		missing[i] &= self.leader().slots[i]
	}
	info.Missing = rangesText(&missing)
	info.Awaited, info.WaitLeftMs = m.standbyWait()

	for _, r := range self.replicas {
		if r.isStandby() {
			info.Standbys++
			if r.heardAt != 0 && !r.unreachable() && !r.placement.Is(bus.Unsynced) {
				info.StandbysOnline++
			}
		}
	}
	for _, l := range m.links {
		if l.outdated.Port != 0 && !slices.Contains(info.FencedPeers, l.outdated) {
			info.FencedPeers = append(info.FencedPeers, l.outdated)
		}
	}
	slices.SortFunc(info.FencedPeers, func(a, b Address) int { return cmp.Or(strings.Compare(a.IP, b.IP), a.Port-b.Port) })
	return info
}

// rangesText returns "0-5,9-9".
func rangesText(slots *slot.Set) string {
	var parts []string
	for _, r := range slots.Ranges() {
		parts = append(parts, fmt.Sprintf("%d-%d", r.First, r.Last))
	}
	return strings.Join(parts, ",")
}

// SiteLines returns the reply of CLUSTER SITE NODES.
func (m *Machine) SiteLines() (b []byte) {
	for _, n := range m.list {
		if !n.is(bus.Handshake) {
			b = fmt.Appendln(b, strings.TrimSpace(fmt.Sprint(n.ID, " ", n.siteRole, " ", n.siteName)))
		}
	}
	return b
}

// appendSiteVars adds variables of nodes.conf. Redis would not load unknown fields in the lines of the nodes.
//
//	siteNodes ID:ROLE:NAME,...   siteFence GENERATION   siteCaughtUp UNIXMS:REPLID:OFFSET   siteWaited 1   siteCrashed 1
func (m *Machine) appendSiteVars(b []byte) []byte {
	before := " siteNodes "
	for _, n := range m.list {
		if n.hasSite() && !n.is(bus.Handshake) {
			b = fmt.Appendf(b, "%s%s:%s:%s", before, n.ID, n.siteRole, n.siteName)
			before = ","
		}
	}
	if m.site.fence != 0 {
		b = fmt.Appendf(b, " siteFence %d", m.site.fence)
	}
	if m.site.blank && m.site.waited {
		b = append(b, " siteWaited 1"...)
	}
	if m.site.outage.crashed {
		b = append(b, " siteCrashed 1"...)
	}
	if c := &m.site.progress.reached; c.unixMs != 0 {
		b = fmt.Appendf(b, " siteCaughtUp %d:%s:%d", c.unixMs, c.position.ID, c.position.Offset)
	}
	return b
}

// loadSiteVar reads what appendSiteVars has written, and reports whether it knows the name.
func (m *Machine) loadSiteVar(name, value string) (known bool, err error) {
	switch name {
	case "siteNodes":
		for entry := range strings.SplitSeq(value, ",") {
			fields := append(strings.SplitN(entry, ":", 3), "", "")
			role, ok := bus.ParseSiteRole(fields[1])
			if !ok {
				return true, fmt.Errorf("%q names no site role", entry)
			}
			if n := m.Find([]byte(fields[0])); n != nil {
				n.siteRole, n.siteName = role, fields[2]
			}
		}
	case "siteWaited":
		m.site.waited = true
	case "siteCrashed":
		m.site.outage.crashed = true
	case "siteFence":
		var fence uint64
		fence, err = strconv.ParseUint(value, 10, 32)
		m.site.fence = uint32(fence)
	case "siteCaughtUp":
		c := &m.site.progress.reached
		_, err = fmt.Sscan(strings.ReplaceAll(value, ":", " "), &c.unixMs, &c.position.ID, &c.position.Offset)
	default:
		return false, nil
	}
	return true, err
}
