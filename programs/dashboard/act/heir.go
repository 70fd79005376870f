package act

import (
	"slices"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// A promoted replica's data become those of its group. What it lacks is found by asking the servers, because the picture may be from
// before a restart.

// lagFar is the lag in bytes that a plan names while a replica's link is up. Under load every replica is a little behind.
const lagFar = 1 << 20

// risksOfOtherData names how the data of a replica differ from those of the master that it may replace without catching up.
func (p *planner) risksOfOtherData(old, heir *survey.Node) {
	at := old.Position
	if old.State != survey.Silent { // the master is asked first, so that writes in between do not count as lag
		if info, err := p.info(p.ctx, old.Address); err == nil {
			at = info.Position
		}
	}
	own, err := p.info(p.ctx, heir.Address)
	if err != nil {
		p.riskOfUnreadHeir(heir)
		return
	}
	linked := own.Link.Up
	switch lag := at.Offset - own.Link.Offset; {
	case at.Known() && !own.Position.Continues(at.ID): // a common former ID is not enough: the master may have been restored
		p.risk("risk.heir.history", heir.Address, old.Address)
	case !at.Known() && own.Link.DownSec < 0:
		p.risk("risk.heir.unsynced", heir.Address, old.Address)
	case lag >= lagFar || lag > 0 && !linked:
		p.risk("risk.heir.lag", heir.Address, old.Address, num.HumanBytes(lag))
	case !linked && old.Works():
		p.risk("risk.heir.link", heir.Address, old.Address)
	}
}

// riskOfUnreadHeir says, once, that a replica has not told how much data it has.
func (p *planner) riskOfUnreadHeir(heir *survey.Node) {
	risk := text.Say("risk.heir.unread", heir.Address)
	if !slices.ContainsFunc(p.Risks, func(named text.Phrase) bool { return sameStep(named, risk) }) {
		p.Risks = append(p.Risks, risk)
	}
}

// checkCatchUp is for a failover in which the master pauses until the replica has its offset. It returns an error if the replica cannot
// catch up. Equal offsets do not prove equal data: a replica may be writable, or evict keys.
func (p *planner) checkCatchUp(old, heir *survey.Node) error {
	had, known := p.keysOf(old)
	own, err := p.info(p.ctx, heir.Address)
	switch {
	case err != nil || old.HasMember(heir): // the steps report the error; a member fetches what it lacks
	case !own.Link.Up:
		return text.Say("error.heir.link", heir.Address, old.Address)
	case known && own.Keys() < had-had/10:
		p.risksOfLostKeys(old, heir)
	}
	return nil
}

// sentinelHeirs returns the replicas among which Sentinels choose, and the one that they prefer: by priority, and only then by
// offset. The Sentinels have their own login, so a replica that refuses the dashboard's counts, too.
func (p *planner) sentinelHeirs(g *survey.Group) (heirs []*survey.Node, first *survey.Node) {
	var best nodeinfo.Link // of first
	for _, address := range p.answering(g.Replicas) {
		n := p.picture.Node(address)
		if n.Master != g.Master { // Sentinels do not know a replica's replica
			continue
		}
		info, _ := p.info(p.ctx, address) // empty after an error
		priority, offset := info.Link.Priority, info.Link.Offset
		if !info.IsReplica() && n.Works() && !n.Unwanted { // it refuses the person, or is a former master
			heirs = append(heirs, n)
		}
		if !info.IsReplica() || priority == 0 {
			continue
		}
		heirs = append(heirs, n)
		if first == nil || priority < best.Priority || (priority == best.Priority && offset > best.Offset) {
			first, best = n, info.Link
		}
	}
	return heirs, first
}

// riskOfRefusal warns if the link of every replica has been down for so long that a Redis Sentinel promotes none.
func (p *planner) riskOfRefusal(sentinel string, g *survey.Group) {
	v, err := reach.Once(p.ctx, sentinel, p.Login, "SENTINEL", "MASTER", watchedName(g))
	if err != nil {
		return // the failover's own step reports this
	}
	master := topology.ParseInstance(v)
	downMostMs := 10*master.DownAfterMs + master.DownMs
	heirs, _ := p.sentinelHeirs(g)
	isRecent := func(n *survey.Node) bool {
		info, _ := p.info(p.ctx, n.Address) // a replica that does not tell counts as recent
		return info.Link.DownSec*1000 <= downMostMs
	}
	if !slices.ContainsFunc(heirs, isRecent) {
		p.risk("risk.sentinel.refusal", g.Master)
	}
}

// openSlots returns the slots that each of some cluster nodes migrates or imports key by key.
func (p *planner) openSlots(asked []*survey.Node) [][]nodetable.OpenSlot {
	open := make([][]nodetable.OpenSlot, len(asked))
	reach.Each(len(asked), func(i int) {
		lines, _ := topology.AskNodes(p.at(p.ctx, asked[i].Address)) // none after an error; the other side may tell
		if own := lines.Myself(); own != nil {
			open[i] = slices.Concat(own.Migrating, own.Importing)
		}
	})
	return open
}

// riskOfOpenSlots warns if a cluster node is the source or the target of a key-by-key migration, which its heir does not know of: Redis 7
// does not replicate this state. heir is nil if the node is removed. The other side is asked, too, because the node may be down.
func (p *planner) riskOfOpenSlots(n, heir *survey.Node) {
	asked := p.picture.Where(func(o *survey.Node) bool {
		return o.ID != "" && o.State != survey.Silent && (o.Role == survey.Master || o == heir)
	})
	open := p.openSlots(asked)
	var involved, known slot.Set
	for i, o := range asked {
		for _, s := range open[i] {
			if o == heir {
				known.Add(s.Slot)
			} else if o == n || s.Peer == n.ID {
				involved.Add(s.Slot)
			}
		}
	}
	for i := range involved {
		involved[i] &^= known[i]
	}
	if involved.Len() > 0 {
		p.risk("risk.slots.open", n.Address, rangesText(&involved))
	}
}
