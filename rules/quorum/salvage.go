package quorum

import (
	"fmt"
	"slices"
	"strings"
)

// A salvage is an election that an operator forces when the quorum is lost for good. The members that answer suffice, however few they
// are, and become the whole group. It first only reports what it may lose, and goes on when the operator has accepted that.
//
// The operator accepts the loss of the members that do not answer, and of no others. So a salvage needs the promise of each survivor: each
// member that has answered for the last report of this server, or for an accepted salvage since. Only a new report gives a survivor up, since
// a repeated command, as from a script, is no new consent.

// survivor is a member that a salvage has counted on. After a restart it may have less data than it had then.
type survivor struct{ id, run string }

// countOn makes the sender of an answer a survivor, unless it is one.
func (m *Machine) countOn(a *Message) {
	if !slices.ContainsFunc(m.survivors, func(s survivor) bool { return s.id == a.ID }) {
		m.survivors = append(m.survivors, survivor{a.ID, a.Run})
	}
}

// reportSalvage tells the operator what a salvage may lose, and counts on the members on which that depends.
func (m *Machine) reportSalvage(own *Message) {
	c := m.campaign
	m.survivors = nil
	for i := range c.voters {
		if a := c.voters[i].answer; a != nil {
			m.countOn(a)
		}
	}
	m.endCampaign(c.salvageRisk(m, own))
}

// missingSurvivors returns the survivors without whose answer an accepted salvage cannot end its present round.
func (c *campaign) missingSurvivors(m *Machine) (missing []*voter) {
	if !c.accepted {
		return nil
	}
	for _, s := range m.survivors {
		v := c.voter(s.id)
		if v == nil || c.group.member(s.id) == nil { // the group has removed it since
			continue
		}
		if v.answer == nil || v.answer.Run != s.run {
			missing = append(missing, v)
		}
	}
	return missing
}

// lackingSurvivors says in words why an accepted salvage fails.
func (c *campaign) lackingSurvivors(m *Machine) string {
	var faults []string
	for _, v := range c.missingSurvivors(m) {
		switch {
		case v.answer != nil:
			faults = append(faults, fmt.Sprintf("%s has restarted", v.at))
		case v.reason != "":
			faults = append(faults, fmt.Sprintf("%s does not answer (%s)", v.at, v.reason))
		default:
			faults = append(faults, fmt.Sprintf("%s does not answer", v.at))
		}
	}
	return fmt.Sprintf("the salvage needs each member that has answered it before, and %s. SYNCGROUP SALVAGE reports what may be lost now, and "+
		"counts only on the members that answer then", strings.Join(faults, ", "))
}

// orderSalvage handles Salvage.
func (m *Machine) orderSalvage(e Salvage) {
	if !m.bound() {
		m.outcome(e.Call, "this server belongs to no group")
		return
	}
	if m.inTransit() {
		m.outcome(e.Call, reasonInTransit)
		return
	}
	if newer := m.newerOutsider(); newer != nil {
		m.outcome(e.Call, fmt.Sprintf("the group has continued without this server, and %s has newer data. Promote that server", newer.At))
		return
	}
	if m.campaign != nil && m.waitSuffices() { // a salvage that only reports must not cancel the failover that follows the wait
		m.following.volunteers = true
	}
	m.endCampaign("an operator has started another election")
	m.beginCampaign(campaign{salvage: true, accepted: e.Accepted, orders: []Call{e.Call}})
}

// newerOutsider returns the last poll of a server that has newer data than this master, and is not in its list of members; nil: there
// is none. No election here would ask that server.
func (m *Machine) newerOutsider() *Message {
	if m.leading == nil {
		return nil
	}
	own := m.message("")
	for i := range m.leading.followers {
		a := &m.leading.followers[i].last
		if m.state.Group.member(a.ID) == nil && m.isNewer(a, &own) && a.Group.member(own.ID) == nil && a.Promise.compare(own.Promise) > 0 {
			return a
		}
	}
	return nil
}

// noteOutsider keeps the request of a server of this group that is not in the list of members, as a new replica is. Such a server
// polls one member, and sends all a PreVote while it hears no master.
func (m *Machine) noteOutsider(a *Message) {
	m.outsiders = slices.DeleteFunc(m.outsiders, func(p follower) bool { return p.last.ID == a.ID || m.now-p.heardAt > silenceMs })
	if m.leading == nil && m.state.Group.member(a.ID) == nil {
		m.outsiders = append(m.outsiders, follower{last: *a, heardAt: m.now})
	}
}

// betterPlace returns the request of a replica that is no member and has newer data than all members that answer; nil: there is none.
// An election never asks such a replica, so only a salvage on it keeps its data.
func (c *campaign) betterPlace(m *Machine, own *Message) (best *Message) {
	if m.restored {
		return nil
	}
	newest := c.newest(m, own)
	for i := range m.outsiders {
		p := &m.outsiders[i]
		if m.now-p.heardAt <= silenceMs && c.group.member(p.last.ID) == nil && m.isNewer(&p.last, newest) {
			best, newest = &p.last, &p.last
		}
	}
	return best
}

// salvageRisk says what a salvage may lose.
func (c *campaign) salvageRisk(m *Machine, own *Message) string {
	var absent []string
	for i := range c.voters {
		if v := &c.voters[i]; v.answer == nil {
			absent = append(absent, v.at.String())
		}
	}
	newest := c.newest(m, own)
	goOn := c.splitWarning(own) + "SYNCGROUP SALVAGE ACCEPT-LOSS makes this server the master of the members that answer"
	if w := m.restartWait(); w.LeftMs > 0 {
		goOn = "No salvage is needed: " + w.reason() + ". " + goOn
	}
	switch {
	case len(absent) == 0:
		return "all members answer, so an ordinary election is enough: REPLICAOF NO ONE, or CLUSTER FAILOVER FORCE"
	case m.restored:
		return fmt.Sprintf("%s will be removed from the group, which continues with the restored data of this server. %s", strings.Join(absent, " and "), goOn)
	case c.missingInSync(own) != nil:
		return fmt.Sprintf("%s. Those after offset %d of epoch %d are lost. Make sure that it is down: it would go on serving until it reaches "+
			"another member. %s", onlyCopy(c.missingInSync(own)), newest.Data.Start, newest.Data.Epoch.Number, goOn)
	case newest.Data.ReplID == "":
		return fmt.Sprintf("%s will be removed from the group. No member that answers has data of a known offset, so all acknowledged writes "+
			"may be lost. If a failed full resync has emptied a member, restart it first: it loads its own files then. %s", strings.Join(absent, " and "), goOn)
	case c.quorumResult(m, own) == certain && 2*len(absent) >= len(c.group.Members): // they may have excluded those that answer
		return fmt.Sprintf("%s will be removed from the group. The members that answer have all acknowledged writes, unless they were "+
			"unreachable earlier and the others continued without them. %s", strings.Join(absent, " and "), goOn)
	case c.quorumResult(m, own) == certain:
		return fmt.Sprintf("%s will be removed from the group. The members that answer have all writes acknowledged so far. %s", strings.Join(absent, " and "), goOn)
	}
	return fmt.Sprintf("%s will be removed from the group. The newest remaining data ends at offset %d of epoch %d. Writes acknowledged "+
		"after that are lost, and if the missing members still run somewhere, they may continue with another master. %s", strings.Join(absent, " and "), newest.Data.Start, newest.Data.Epoch.Number, goOn)
}

// knowsSettledNotes reports whether enough members have answered that one of them has the newest note that was settled (Q9). One
// that has not caught up since its start does not count: it may have been excluded long ago.
func (c *campaign) knowsSettledNotes(own *Message) bool {
	answers := func(id string) bool { a := c.answerOf(id, own); return a != nil && a.Complete }
	return c.group.hasVoters(answers)
}

// shrinkToVoters makes the members that have promised the whole group g, for the winner of a salvage or an exclusion.
func (c *campaign) shrinkToVoters(m *Machine, g *Group) {
	own := m.message("")
	l := List{K: m.cfg.K, IDs: []string{own.ID}}
	g.Members = []Member{{own.ID, m.ownAddress(), own.Node}}
	for i := range c.voters {
		if v := &c.voters[i]; v.answer != nil && v.answer.Standing != Witnesses {
			l.IDs, g.Members = append(l.IDs, v.id), append(g.Members, Member{v.id, v.at, v.answer.Node})
		}
	}
	if c.exclusion != nil { // nothing is committed before all of them know the new list; an ordinary change follows
		l.K = max(l.K, len(l.IDs)-1)
	}
	g.Lists = []List{l}
	c.salvageWitness(g, &own)
	if warning := c.splitWarning(&own); c.salvage && warning != "" {
		m.warn("%s", strings.TrimSpace(warning))
	}
	if c.salvage && !c.knowsSettledNotes(&own) { // an outdated note would claim slots that other shards have got since
		g.Note = ""
	}
}
